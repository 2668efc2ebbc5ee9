//! Searches all states of one real server, and checks each of its steps against the rules.
//!
//! The server is a `Driver` with a disk. It has no cluster around it: in each state, it gets every well-formed input
//! within the [`Row`]'s bounds, also those that no correct peer would send, and it can crash.
//!
//! A step that leaves the bounds is still checked, but the search does not go on from there. Peers with the same state
//! count as one, because the core treats all names alike: the searches of whole clusters test that.

mod host;
mod inputs;

use std::fmt;
use std::sync::Arc;

use raftlab_core::{Command, Config, Entry, Features, Input, Limits, Names, NodeId, Role, Rule, Voters};
use raftlab_explorer::{Explorer, Plain, explore_model};
use stateright::{Model, Property};

pub use self::host::{Broken, Event, Host, PREMISES};

/// The server under test.
const ME: NodeId = NodeId(1);

/// Bounds of one search.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// Number of voters at the start.
    pub voters: u64,
    /// Highest term.
    pub terms: u64,
    /// Highest index.
    pub entries: u64,
    /// What else can happen.
    pub with: &'static [Extra],
}

/// Something that a [`Row`] allows beyond elections, replication and crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extra {
    /// One more server can join, and any can leave.
    Changes,
    /// Compaction, and snapshots of two chunks.
    Snapshots,
    /// Pre-vote, check-quorum and leadership transfers.
    PreVote,
    /// One more step can wait behind any write, and the state machine can survive a crash. Without this, only candidates and
    /// leaders go on during a write.
    Queue,
    /// Two more steps can wait behind any write, so the driver joins their effects.
    LongQueue,
}

use Extra::{Changes, LongQueue, PreVote, Queue, Snapshots};

/// The rows of the default check.
pub const QUICK: &[Row] = &[
    Row { voters: 3, terms: 3, entries: 2, with: &[] },
    Row { voters: 5, terms: 2, entries: 2, with: &[] },
    Row { voters: 7, terms: 2, entries: 1, with: &[] },
    Row { voters: 3, terms: 2, entries: 1, with: &[PreVote] },
    Row { voters: 3, terms: 2, entries: 1, with: &[Queue] },
    Row { voters: 3, terms: 2, entries: 1, with: &[Changes] },
    Row { voters: 3, terms: 1, entries: 2, with: &[Changes] },
    Row { voters: 2, terms: 2, entries: 2, with: &[Snapshots] },
    Row { voters: 1, terms: 2, entries: 1, with: &[Changes, Snapshots] },
    // With two entries, one can follow a snapshot.
    Row { voters: 1, terms: 1, entries: 2, with: &[Changes, Snapshots] },
    Row { voters: 2, terms: 1, entries: 2, with: &[Snapshots, Queue] },
];

/// The rows of the deep tier.
pub const DEEP: &[Row] = &[
    Row { voters: 3, terms: 4, entries: 3, with: &[] },
    Row { voters: 5, terms: 3, entries: 2, with: &[] },
    Row { voters: 7, terms: 2, entries: 2, with: &[] },
    Row { voters: 3, terms: 2, entries: 2, with: &[PreVote] },
    Row { voters: 3, terms: 2, entries: 2, with: &[Queue] },
    Row { voters: 3, terms: 2, entries: 2, with: &[Changes] },
    Row { voters: 3, terms: 2, entries: 2, with: &[Snapshots] },
    Row { voters: 2, terms: 2, entries: 1, with: &[Changes, Snapshots] },
    Row { voters: 2, terms: 2, entries: 1, with: &[Snapshots, Queue] },
    Row { voters: 2, terms: 1, entries: 2, with: &[Snapshots, LongQueue] },
];

/// One server as a model. An action is the index of an event.
pub struct OneServer {
    row: Row,
    config: Arc<Config>,
    events: Vec<Event>,
}

/// New names for the peers that vote at the start: the first of the list becomes n2, and so on.
struct Order(Vec<NodeId>);

impl Names for Order {
    fn node(&self, id: NodeId) -> NodeId {
        self.0.iter().zip(2..).find(|(old, _)| **old == id).map_or(id, |(_, new)| NodeId(new))
    }

    fn command(&self, command: &Command) -> Command {
        command.clone()
    }
}

impl Row {
    /// Returns the number of steps that can wait behind a write.
    fn queue(&self) -> usize {
        if self.with.contains(&LongQueue) { 2 } else { self.with.contains(&Queue).into() }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.voters == 1 { "" } else { "s" };
        write!(f, "{} voter{plural} · terms <= {} · entries <= {}", self.voters, self.terms, self.entries)?;
        let names = ["changes", "snapshots", "pre-vote", "disk queue", "long queue"];
        self.with.iter().try_for_each(|extra| write!(f, " · {}", names[*extra as usize]))
    }
}

impl OneServer {
    /// Creates the model of a row, optionally with a disabled rule of the core.
    ///
    /// # Panics
    ///
    /// Panics if the row has no voter.
    pub fn new(row: Row, without: Option<Rule>) -> OneServer {
        let (is_on, window) = (row.with.contains(&PreVote), 2 * Entry::OVERHEAD_BYTES);
        let limits = Limits {
            chunk_bytes: 1,
            window_bytes_min: window,
            window_bytes_max: window,
            ..Limits::default()
        };
        let config = Config::new(ME, Voters::new((1..=row.voters).map(NodeId)))
            .and_then(|config| config.with_limits(limits));
        let config = config.expect("a voter").with(Features {
            pre_vote: is_on,
            check_quorum: is_on,
            ..Features::default()
        });
        let events = inputs::all(&row, config.initial_membership());
        OneServer { row, events, config: without.into_iter().fold(config, Config::without).into() }
    }

    /// Returns the search, to which limits can be added.
    pub fn explorer(&self) -> Explorer<'_, Plain<OneServer>> {
        explore_model(self).representative(|host| host.renamed(&sorted_peers(host)))
    }

    /// Returns each event of a path, with the server after it. A step that panics leaves the server as it was.
    pub fn replay(&self, path: &[usize]) -> Vec<(&Event, Host)> {
        let mut host = Host::new(&self.config);
        let step = |&at: &usize| {
            if let Ok(Some(next)) = raftlab_explorer::catch_panic(|| self.next_state(&host, at)) {
                host = next;
            }
            (&self.events[at], host.clone())
        };
        path.iter().map(step).collect()
    }
}

/// Sorts the peers by what the server knows of them.
fn sorted_peers(host: &Host) -> Order {
    let raft = host.raft();
    let mut peers: Vec<_> = raft.config().initial_membership().servers().skip(1).collect();
    peers.sort_by_key(|&peer| {
        let has_replied = match raft.role() {
            Role::PreCandidate { votes } | Role::Candidate { votes } => votes.contains(&peer),
            Role::Leader { quorum, .. } => quorum.heard.contains(&peer),
            Role::Follower { leader, .. } => *leader == Some(peer),
        };
        (raft.progress(peer), has_replied, raft.voted_for() == Some(peer), raft.membership().standing(peer))
    });
    Order(peers)
}

/// Returns the peers that can change names with an earlier one, without any change to the server.
fn twins(host: &Host) -> Vec<NodeId> {
    let Order(peers) = sorted_peers(host);
    let sorted = host.renamed(&Order(peers.clone()));
    let is_twin = |&at: &usize| {
        let mut swapped = peers.clone();
        swapped.swap(at - 1, at);
        host.renamed(&Order(swapped)) == sorted
    };
    (1..peers.len()).filter(is_twin).map(|at| peers[at]).collect()
}

impl Model for OneServer {
    type State = Host;
    type Action = usize;

    fn init_states(&self) -> Vec<Host> {
        vec![Host::new(&self.config)]
    }

    fn actions(&self, host: &Host, actions: &mut Vec<usize>) {
        let is_follower = matches!(host.raft().role(), Role::Follower { .. });
        let waits = is_follower && host.is_writing() && self.row.queue() == 0;
        let twins = if waits { Vec::new() } else { twins(host) };
        actions.extend((0..self.events.len()).filter(|&at| match &self.events[at] {
            Event::Sync | Event::Crash { .. } => true,
            Event::Input(Input::Receive { from, .. }) => !waits && !twins.contains(from),
            _ => !waits,
        }));
    }

    fn next_state(&self, host: &Host, at: usize) -> Option<Host> {
        host.after(&self.events[at])
    }

    fn within_boundary(&self, host: &Host) -> bool {
        let (raft, row) = (host.raft(), self.row);
        let is_small = raft.term().0 <= row.terms && raft.log().last().index.0 <= row.entries;
        !host.broken.is_empty() || is_small && host.is_queue_within(row.queue())
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always("each step obeys the rules", |_, host| host.broken.is_empty()),
            Property::<Self>::sometimes("a leader commits a full log", |model, host| {
                host.raft().is_leader() && host.raft().commit().0 == model.row.entries
            }),
        ]
    }
}
