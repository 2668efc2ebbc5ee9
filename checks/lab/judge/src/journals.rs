//! Checks recorded runs: replays the journals of all servers through the core.
//!
//! **Problem.** The checker proves things about the core. A real process adds disks, timers and threads around it, and
//! may run an old binary. Did it still do what the core does?
//!
//! **Idea.** The core is a pure function. Each server records every input of its core in a journal, with a fingerprint
//! of the output. Replaying the inputs must produce the same outputs; otherwise the process has *diverged* from the
//! core. All processes of one machine share a clock, so the journals can be merged in the order of real time. That
//! gives a whole cluster after each step: cores, disks and applied entries, as the model has them
//! ([`Observed`](raftlab_actors::Observed)). The model's own properties are checked on it; `properties.rs` says which
//! ones, and when.
//!
//! **Example.** n3 restarts, and its disk has lost the vote for n1. The report says:
//!
//! ```text
//! DIVERGED: n3, incarnation 2, step 0: on start: the disk holds term 1, no vote, …
//! VIOLATED one vote per term: n3, incarnation 2, step 0: on start: n3 changes its vote from n1 to nobody
//! ```
//!
//! # Checks between journals
//!
//! - An *incarnation* is one process of a server, from start to end. It must start with a disk that the previous one
//!   can have left: all confirmed writes, and possibly the first part of an unconfirmed batch.
//! - Every message that a server received must be in its sender's journal.
//! - Every server needs all its journals, complete and from its first start on. If anything is missing, the result is
//!   an error: nothing is proved.
//!
//! # Limits
//!
//! Whether clients got correct responses is for [`linearizable`](crate::linearizable) to decide. A journal that
//! was truncated exactly between two records looks like that of a process killed there, if the process is listed as
//! killed. It is noticed only if a later message or the next incarnation depends on what is missing.

pub mod applied_log;
mod brief;
mod cluster_checks;
mod events;
mod figures;
mod follow;
mod periods;
pub mod properties;
mod read;
mod recorder;
mod report;
pub mod run;
pub mod sent_messages;
pub mod server;
mod state_machine;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::path::PathBuf;

use raftlab_actors::{Server, Weakening};
use raftlab_api::peers::Peers;
use raftlab_core::{Rule, ServerId};
use raftlab_replica::store::{SESSIONS_MAX, Store};
use raftlab_replica::telemetry::journal::Record;

pub use self::brief::brief;
pub use self::events::{
    AnsweredChange, Events, Outages, decode_commands, describe_command, is_generated, readable,
};
pub use self::figures::{Commit, Figures, ServerFigures};
pub use self::follow::Follower;
pub use self::properties::{CheckedProperty, When, when};
pub use self::read::{IncarnationId, Position};
pub use self::recorder::Recorder;
pub use self::report::{FindingKind, ReplayFinding, Report, Totals};
use self::run::Run;
pub use self::writes::write_fingerprint;

/// The journals of all servers of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Journals {
    /// Records in memory, as a [`Recorder`] keeps them: the incarnations of each server, in order. They need no end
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
    fn empty_store(&self) -> Store {
        Store::new(self.sessions_max.unwrap_or(SESSIONS_MAX), Peers::default())
    }
}

/// Replays and checks journals. Never panics, whatever they contain.
pub fn judge(journals: &Journals, options: &Options) -> Report {
    let mut run = Run::new(options);
    let stopped = run.replay(journals).err();
    run.report(stopped)
}

/// Replays journals, and returns the final state of each server in the form of the model. Unsynced writes count as
/// written. A server that is not in `running` is returned as it is after a restart.
///
/// # Errors
///
/// Returns the reason if the journals cannot be replayed to their end.
pub fn last_servers(
    journals: &Journals,
    options: &Options,
    running: &[ServerId],
) -> Result<Vec<Server>, ReplayFinding> {
    let mut run = Run::new(&Options {
        is_verdict_only: true,
        ..options.clone()
    });
    run.replay(journals)?;
    Ok(run.model_servers(running))
}
