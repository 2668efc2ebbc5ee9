//! What a replay is given: the journals, and facts about the run that they do not contain.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::PathBuf;

use raftlab_actors::Weakening;
use raftlab_api::peers::Peers;
use raftlab_core::{Rule, ServerId};
use raftlab_replica::store::{SESSIONS_MAX, Store};
use raftlab_replica::telemetry::journal::Record;

/// One incarnation of a server: the server, and the number of its process, from 1.
pub type IncarnationId = (ServerId, u64);

/// The journals of all servers of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Journals {
    /// Records in memory, as a [`Recorder`](super::Recorder) keeps them: the incarnations of each server, in order. They need no end
    /// record.
    Records(BTreeMap<ServerId, Vec<Vec<Record>>>),
    /// A directory with one file for each incarnation. The files are read record by record, so they can be of any size.
    Directory(PathBuf),
}

/// Facts about a run that its journals do not contain.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Options {
    /// Server processes that were killed: their journals have no end record.
    pub killed: BTreeSet<IncarnationId>,
    /// True if the servers may still be running, so that their journals need no end record.
    pub is_running: bool,
    /// Number of processes that each server is known to have had. Each must have a journal.
    pub starts: BTreeMap<ServerId, u64>,
    /// Servers that were deliberately started with other initial voters. For them, this is not an error: the run shows
    /// its consequences.
    pub edited: BTreeSet<ServerId>,
    /// Keys whose writes the report lists.
    pub keys: BTreeSet<String>,
    /// True if hosts have deliberate bugs. If so, disks and messages are not compared with the journals: the run shows
    /// the consequences of the bugs.
    pub has_host_bugs: bool,
    /// Servers whose disk was deliberately replaced by an empty one or an old copy. Starting from that disk violates
    /// nothing, as long as the server exchanges no message with the others and cannot commit alone.
    pub replaced_disks: BTreeSet<ServerId>,
    /// A Raft rule that the servers ran without. The replay must disable it too, to get the same outputs.
    pub without: Option<Rule>,
    /// Maximum number of sessions in the servers' stores; `None` for that of real servers.
    pub sessions_max: Option<NonZeroUsize>,
    /// Times of the faults in microseconds, on the clock of the run. The report has the commits before and after each.
    pub faults: BTreeSet<u64>,
    /// Time in microseconds from which the viewer shows every step. Before it, the viewer shows only key steps, such as
    /// elections. With `None`, it shows every step of a short run, and the key steps of a long one.
    pub all_events_from: Option<u64>,
    /// True if the events before that time lack only heartbeats and their replies.
    pub keeps_changes: bool,
    /// Outages of links, which tell the events which of two equal messages has arrived.
    pub outages: Outages,
    /// True to leave the figures and the viewer's events out of the report, which is faster.
    pub is_verdict_only: bool,
}

impl Options {
    /// Returns the options for a run whose servers had a deliberate defect: a disabled Raft rule, or a host bug.
    pub fn weakened(weakening: Option<Weakening>) -> Options {
        match weakening {
            Some(Weakening::Rule(rule)) => Options {
                without: Some(rule),
                ..Options::default()
            },
            Some(Weakening::HostBug(_)) => Options {
                has_host_bugs: true,
                ..Options::default()
            },
            None => Options::default(),
        }
    }

    /// Returns the store that every server starts with.
    pub(super) fn empty_store(&self) -> Store {
        Store::new(self.sessions_max.unwrap_or(SESSIONS_MAX), Peers::default())
    }
}

/// Periods in which a link is cut or its receiver is down, by sender and receiver. Times are in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outages(pub BTreeMap<(ServerId, ServerId), Vec<Range<u64>>>);

impl Outages {
    /// Returns whether a message that is on its way during `flight` meets an outage.
    pub fn has_lost(&self, from: ServerId, to: ServerId, flight: Range<u64>) -> bool {
        let Some(outages) = self.0.get(&(from, to)) else {
            return false;
        };
        outages
            .iter()
            .any(|outage| outage.start < flight.end && flight.start < outage.end)
    }
}
