//! Searches all states of one real server, and checks each of its steps against the obligations.
//!
//! The server is a `Driver` with a disk. It has no cluster around it: in each state, it gets every well-formed input
//! within the [`Row`]'s bounds, also those that no correct peer would send, and it can crash.
//!
//! A step that leaves the bounds is still checked, but the search does not go on from there. Peers with the same state
//! count as one, because the core treats all names alike: the searches of whole clusters test that.
//!
//! [`bursts`] checks the same server far beyond these bounds, but only on a sample of inputs.

pub mod bursts;
mod host;
mod inputs;
mod lease;
mod symmetry;

use std::fmt;
use std::sync::Arc;

use raftlab_core::{
    Config, Entry, Features, Input, Lease, Limits, NodeId, ReadId, ReadMode, Role, Rule, Span,
    Voters,
};
use raftlab_explorer::{Explorer, Plain, explore_model};
use stateright::{Model, Property};

pub use self::host::{Broken, Event, Host, PREMISES};

/// The server under test.
const ME: NodeId = NodeId(1);
/// Number of reads that can wait at the same time.
const READS_MAX: u64 = 2;
/// Highest round of heartbeats in a term.
const ROUNDS_MAX: u64 = 2;
/// Sizes that a server derives from packets of 1,500 bytes. A test in `raftlab-judge` keeps them up to date.
const MESSAGE_BYTES: u64 = 1_208;
const CHUNK_BYTES: u64 = 1_133;
/// Distance between numbers that look equal if they are cut to 32 bits or fewer, or are used to select a bit.
const FAR: u64 = 1 << 32;
/// Lease with which a server starts, and a shorter one with which it can restart.
const LEASES: [Lease; 2] = [
    Lease {
        promise: Span(4),
        drift: Span(1),
    },
    Lease {
        promise: Span(2),
        drift: Span(1),
    },
];

/// Bounds of one search.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// Number of voters at the start.
    pub voters: u64,
    /// Highest term.
    pub terms: u64,
    /// Highest index.
    pub entries: u64,
    /// Events and features beyond elections, replication and crashes.
    pub with: &'static [Extra],
}

/// Something that a [`Row`] allows beyond elections, replication and crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extra {
    /// One more server can join, and any can leave.
    Changes,
    /// One more server can join, and the server under test can leave. That is a part of [`Changes`], and much cheaper.
    Join,
    /// Two more servers can join, and an operator can ask for any configuration. The server gets none from a leader.
    AnyRequest,
    /// Compaction, and snapshots of two chunks.
    Snapshots,
    /// Each chunk is stored before the next input arrives. This narrows [`Snapshots`].
    FastChunks,
    /// Pre-vote, check-quorum and leadership transfers.
    PreVote,
    /// One more step can wait behind any write, and the state machine can survive a crash. Without this, only candidates and
    /// leaders go on during a write.
    Queue,
    /// Two more steps can wait behind any write, so the driver joins their effects.
    LongQueue,
    /// Reads by `ReadIndex`: two at a time, and two rounds of heartbeats in a term.
    Reads,
    /// Reads through the log.
    LogReads,
    /// Leases, with a clock that moves once, promises of three lengths, transfers, and restarts with other settings.
    Leases,
    /// Ids that are 2^32 apart. Terms and rounds can also jump by that much, once.
    LargeNumbers,
    /// The [`Limits`] of a server whose packets have 1,500 bytes. Otherwise a window has room for two entries, and never grows.
    DefaultLimits,
}

use Extra::{
    AnyRequest, Changes, DefaultLimits, FastChunks, Join, LargeNumbers, Leases, LogReads,
    LongQueue, PreVote, Queue, Reads, Snapshots,
};

/// The settings with which `raftlab-server` starts if it gets no options.
pub const SHIPPED: &[Extra] = &[PreVote, Queue, Reads, DefaultLimits];

/// The server's default settings, with snapshots.
const SHIPPED_WITH_SNAPSHOTS: &[Extra] =
    &[PreVote, Queue, Reads, DefaultLimits, Snapshots, FastChunks];

/// The rows of the default check.
pub const QUICK: &[Row] = &[
    Row {
        voters: 3,
        terms: 3,
        entries: 2,
        with: &[],
    },
    Row {
        voters: 5,
        terms: 2,
        entries: 2,
        with: &[],
    },
    Row {
        voters: 7,
        terms: 2,
        entries: 1,
        with: &[],
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 1,
        with: &[PreVote],
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 1,
        with: &[Queue],
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 1,
        with: &[Changes],
    },
    Row {
        voters: 3,
        terms: 1,
        entries: 2,
        with: &[Changes],
    },
    Row {
        voters: 2,
        terms: 2,
        entries: 2,
        with: &[Snapshots],
    },
    Row {
        voters: 1,
        terms: 2,
        entries: 1,
        with: &[Changes, Snapshots],
    },
    // With two entries, one can follow a snapshot.
    Row {
        voters: 1,
        terms: 1,
        entries: 2,
        with: &[Changes, Snapshots],
    },
    Row {
        voters: 2,
        terms: 1,
        entries: 2,
        with: &[Snapshots, Queue],
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 1,
        with: &[Reads],
    },
    Row {
        voters: 5,
        terms: 1,
        entries: 1,
        with: &[Reads],
    },
    Row {
        voters: 3,
        terms: 1,
        entries: 3,
        with: &[LogReads],
    },
    Row {
        voters: 3,
        terms: 1,
        entries: 1,
        with: SHIPPED,
    },
    Row {
        voters: 2,
        terms: 2,
        entries: 1,
        with: SHIPPED,
    },
    Row {
        voters: 2,
        terms: 1,
        entries: 1,
        with: SHIPPED_WITH_SNAPSHOTS,
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 2,
        with: &[Join],
    },
    Row {
        voters: 2,
        terms: 1,
        entries: 2,
        with: &[Join, Reads],
    },
    Row {
        voters: 1,
        terms: 2,
        entries: 2,
        with: &[Join, Snapshots, FastChunks],
    },
    Row {
        voters: 1,
        terms: 1,
        entries: 3,
        with: &[AnyRequest],
    },
    Row {
        voters: 3,
        terms: 1,
        entries: 1,
        with: &[Reads, Leases],
    },
    Row {
        voters: 2,
        terms: 1,
        entries: 1,
        with: &[PreVote, Reads, Leases],
    },
    Row {
        voters: 2,
        terms: 2,
        entries: 1,
        with: &[Reads, Leases],
    },
    Row {
        voters: 2,
        terms: 1,
        entries: 1,
        with: &[Join, Reads, Leases],
    },
    Row {
        voters: 5,
        terms: 1,
        entries: 1,
        with: &[Reads, LargeNumbers],
    },
];

/// The rows of the deep tier.
pub const DEEP: &[Row] = &[
    Row {
        voters: 5,
        terms: 3,
        entries: 2,
        with: &[],
    },
    Row {
        voters: 7,
        terms: 2,
        entries: 2,
        with: &[],
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 2,
        with: &[PreVote],
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 2,
        with: &[Queue],
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 2,
        with: &[Snapshots],
    },
    Row {
        voters: 2,
        terms: 2,
        entries: 1,
        with: &[Snapshots, Queue],
    },
    Row {
        voters: 2,
        terms: 1,
        entries: 2,
        with: &[Snapshots, LongQueue],
    },
    Row {
        voters: 1,
        terms: 2,
        entries: 2,
        with: &[Join, Snapshots],
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 2,
        with: &[Reads],
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 1,
        with: SHIPPED,
    },
    Row {
        voters: 3,
        terms: 1,
        entries: 2,
        with: &[Changes, Reads],
    },
    // With four voters, a majority has two followers, whose promises can differ.
    Row {
        voters: 4,
        terms: 1,
        entries: 1,
        with: &[Reads, Leases],
    },
];

/// The rows of the long tier. They do not fit into the time of the deep tier: on two cores, they took 46, 122, 38 and 52 s.
pub const LONG: &[Row] = &[
    Row {
        voters: 3,
        terms: 4,
        entries: 3,
        with: &[],
    },
    Row {
        voters: 3,
        terms: 2,
        entries: 2,
        with: &[Changes],
    },
    Row {
        voters: 2,
        terms: 2,
        entries: 1,
        with: &[Changes, Snapshots],
    },
    // With two entries, a round of heartbeats can follow a change.
    Row {
        voters: 2,
        terms: 1,
        entries: 2,
        with: &[Join, Reads, Leases],
    },
];

/// One server as a model. An action is the index of an event.
pub struct OneServer {
    row: Row,
    config: Arc<Config>,
    events: Vec<Event>,
}

impl Row {
    /// Returns the settings of the server under test.
    ///
    /// # Panics
    ///
    /// Panics if the row has no voter.
    pub fn config(&self) -> Config {
        let reads = if self.has(Leases) {
            ReadMode::Lease(LEASES[0])
        } else if self.has(LogReads) {
            ReadMode::Log
        } else {
            ReadMode::Index
        };
        let features = Features {
            pre_vote: self.has(PreVote),
            check_quorum: self.has(PreVote),
            reads,
            ..Features::default()
        };

        let window = 2 * Entry::OVERHEAD_BYTES;
        let small = Limits {
            chunk_bytes: 1,
            window_bytes_min: window,
            window_bytes_max: window,
            ..Limits::default()
        };
        let shipped = Limits {
            message_bytes: MESSAGE_BYTES,
            chunk_bytes: CHUNK_BYTES,
            ..Limits::default()
        };
        let limits = if self.has(DefaultLimits) {
            shipped
        } else {
            small
        };

        let config =
            Config::new(ME, Voters::new(self.initial_voters())).expect("the row has a voter");
        config
            .with(features)
            .with_limits(limits)
            .expect("the limits are valid")
    }

    fn initial_voters(&self) -> impl Iterator<Item = NodeId> + use<> {
        let distance = if self.has(LargeNumbers) { FAR } else { 1 };
        (0..self.voters).map(move |position| NodeId(ME.0 + position * distance))
    }

    /// Returns the numbers up to `max`. With large numbers, also returns those that follow a jump.
    fn numbers(&self, max: u64) -> impl Iterator<Item = u64> + use<> {
        let after_jump = self.has(LargeNumbers).then_some(FAR..=FAR + max);
        (0..=max).chain(after_jump.into_iter().flatten())
    }

    /// Returns the server that can join, if the row has one.
    fn newcomer(&self) -> Option<NodeId> {
        (self.has(Changes) || self.has(Join)).then_some(NodeId(self.voters + 1))
    }

    fn has(&self, extra: Extra) -> bool {
        self.with.contains(&extra)
    }

    /// Returns the number of steps that can wait behind a write.
    fn queue(&self) -> usize {
        if self.has(LongQueue) {
            2
        } else {
            self.has(Queue).into()
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.voters == 1 { "" } else { "s" };
        write!(
            f,
            "{} voter{plural} · terms <= {} · entries <= {}",
            self.voters, self.terms, self.entries
        )?;

        let mut extras = self.with;
        if let Some(others) = extras.strip_prefix(SHIPPED) {
            f.write_str(" · default settings")?;
            extras = others;
        }

        for extra in extras {
            f.write_str(match extra {
                Changes => " · changes",
                Join => " · new member",
                AnyRequest => " · any requested configuration",
                Leases => " · leases",
                LargeNumbers => " · large numbers",
                Snapshots => " · snapshots",
                FastChunks => " (fast)",
                PreVote => " · pre-vote",
                Queue => " · disk queue",
                LongQueue => " · long queue",
                Reads => " · reads",
                LogReads => " · log reads",
                DefaultLimits => " · default limits",
            })?;
        }
        Ok(())
    }
}

impl OneServer {
    /// Creates the model of a row, optionally with a disabled rule of the core.
    ///
    /// # Panics
    ///
    /// Panics if the row has no voter.
    pub fn new(row: Row, without: Option<Rule>) -> OneServer {
        let config = without.into_iter().fold(row.config(), Config::without);
        OneServer {
            row,
            events: inputs::all(&row),
            config: config.into(),
        }
    }

    /// Returns the search, to which limits can be added.
    pub fn explorer(&self) -> Explorer<'_, Plain<OneServer>> {
        explore_model(self).representative(symmetry::representative)
    }

    /// Returns each event of a path, with the server after it. A step that panics leaves the server as it was.
    pub fn replay(&self, path: &[usize]) -> Vec<(&Event, Host)> {
        let mut host = Host::new(&self.config);
        let mut steps = Vec::new();
        for &action in path {
            if let Ok(Some(next)) = raftlab_explorer::catch_panic(|| self.next_state(&host, action))
            {
                host = next;
            }
            steps.push((&self.events[action], host.clone()));
        }
        steps
    }
}

/// Returns the lowest id that no waiting read has.
fn unused_read_id(host: &Host) -> Option<ReadId> {
    let is_waiting = |id: &ReadId| {
        let Some(reads) = host.raft().reads() else {
            return false;
        };
        let is_in_round = reads
            .open
            .as_ref()
            .is_some_and(|open| open.reads.contains(id));
        is_in_round || reads.waiting.contains(id) || reads.logged.iter().any(|read| read.id == *id)
    };
    (1..=READS_MAX).map(ReadId).find(|id| !is_waiting(id))
}

impl Model for OneServer {
    type State = Host;
    type Action = usize;

    fn init_states(&self) -> Vec<Host> {
        vec![Host::new(&self.config)]
    }

    fn actions(&self, host: &Host, actions: &mut Vec<usize>) {
        let is_follower = matches!(host.raft().role(), Role::Follower { .. });
        let waits_for_write = is_follower && host.is_writing() && self.row.queue() == 0;
        let waits_for_chunk = host.has_chunks() && self.row.has(FastChunks);
        let takes_input = !waits_for_write && !waits_for_chunk;

        // Twins are peers that the server cannot tell from an earlier peer. Leave out their messages, which would lead
        // to the same states as those of that peer, apart from the names.
        let twins = if takes_input {
            symmetry::twins(host)
        } else {
            Vec::new()
        };

        for (action, event) in self.events.iter().enumerate() {
            let is_possible = match event {
                Event::Sync | Event::Crash { .. } | Event::RestartWith(_) => true,
                Event::Store | Event::FailToStore => !waits_for_write,
                Event::Input(Input::Receive { from, .. }) => takes_input && !twins.contains(from),
                Event::Input(Input::Read(id)) => takes_input && Some(*id) == unused_read_id(host),
                Event::Input(_) | Event::Wait | Event::SkipRounds => takes_input,
            };
            if is_possible {
                actions.push(action);
            }
        }
    }

    fn next_state(&self, host: &Host, action: usize) -> Option<Host> {
        host.after(&self.events[action])
    }

    fn within_boundary(&self, host: &Host) -> bool {
        let raft = host.raft();
        let row = &self.row;
        let round = raft.reads().map_or(0, |reads| reads.round.0);
        let is_small = row.numbers(row.terms).any(|term| term == raft.term().0)
            && raft.log().last().index.0 <= row.entries
            && row.numbers(ROUNDS_MAX).any(|number| number == round);

        // A violation must be reported even if its step has left the bounds.
        !host.broken.is_empty() || (is_small && host.is_queue_within(row.queue()))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always("each step meets the obligations", |_, host| {
                host.broken.is_empty()
            }),
            Property::<Self>::sometimes("a leader commits a full log", |model, host| {
                host.raft().is_leader() && host.raft().commit().0 == model.row.entries
            }),
        ]
    }
}
