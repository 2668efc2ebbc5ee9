//! Counters of a search. The threads of a search share the model, so all counters are atomic.

use std::array;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use raftlab_core::Set;
use raftlab_core::{Body, Features};
use stateright::actor::ActorModelAction;

use crate::bounds::{Bounds, Disk, NetworkKind};
use crate::event::{Action, Fault, Tick};
use crate::listed::listed;

listed! {
    /// Kinds of actions. A search counts actions by kind, to enforce its bounds and to report coverage.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Kind {
        /// A message arrives.
        Deliver = "deliver",
        /// The first message of a queue is lost.
        Lose = "lose",
        /// An election timer fires.
        Timeout = "timeout",
        /// A leader sends heartbeats.
        Heartbeat = "heartbeat",
        /// A leader resends entries.
        Retry = "retry",
        /// A leader tells its followers of a commit.
        Announce = "announce",
        /// A follower's leader-contact timer fires.
        Contact = "lose-contact",
        /// A leader checks whether it still hears from a majority.
        Quorum = "check-quorum",
        /// A leader is asked to transfer leadership.
        Transfer = "transfer",
        /// A leader abandons a leadership transfer.
        Abandon = "abandon-transfer",
        /// A leader is asked to change the configuration.
        Change = "change",
        /// A server takes a snapshot and compacts its log.
        Compact = "compact",
        /// A received chunk is stored.
        Store = "store",
        /// A snapshot cannot be written.
        FailSnapshot = "fail-snapshot",
        /// A client proposes a command.
        Propose = "propose",
        /// A client retries a command.
        Resend = "resend",
        /// A client reads.
        Read = "read",
        /// A clock advances.
        Clock = "tick",
        /// A disk finishes its pending writes.
        Sync = "sync",
        /// A host handles two inputs with one output.
        Group = "group",
        /// A vote that was checked earlier is granted.
        Grant = "grant",
        /// A server crashes and restarts.
        Crash = "crash",
        /// A fault that only a host bug causes.
        Fault = "fault",
    }
}

/// Counters of one search.
#[derive(Debug)]
pub struct Counters {
    enabled: [AtomicU64; Kind::ALL.len()],
    taken: [AtomicU64; Kind::ALL.len()],
    violated: Vec<AtomicU32>,
    seen: Vec<AtomicU32>,
    /// Highest value of each budget in any state so far.
    spent: Vec<AtomicU32>,
    depth: AtomicU32,
    expanded: AtomicU64,
    stopped: AtomicBool,
}

/// The kinds of message that have arrived, with one bit for each of [`Body::NAMES`].
#[derive(Debug, Default)]
pub(crate) struct Deliveries(AtomicU64);

/// Names of some kinds of message, from [`Body::NAMES`].
pub type MessageKinds = Set<&'static str>;

/// Placeholder for the search depth of a violation or witness that has not been found.
const NEVER: u32 = u32::MAX;

impl Kind {
    /// Returns the kind of an action.
    pub fn of(action: &Action) -> Kind {
        match action {
            ActorModelAction::Deliver { .. } => Kind::Deliver,
            ActorModelAction::Drop(_) => Kind::Lose,
            ActorModelAction::Timeout(_, tick) => Kind::of_tick(*tick),
            ActorModelAction::SelectRandom { random, .. } => Kind::of_fault(*random),
            ActorModelAction::Crash(_) | ActorModelAction::Recover(_) => Kind::Fault,
        }
    }

    fn of_tick(tick: Tick) -> Kind {
        match tick {
            Tick::Election => Kind::Timeout,
            Tick::Heartbeat => Kind::Heartbeat,
            Tick::Retry | Tick::RetryOne(_) => Kind::Retry,
            Tick::Announce => Kind::Announce,
            Tick::Store => Kind::Store,
            Tick::FailSnapshot => Kind::FailSnapshot,
            Tick::Group => Kind::Group,
            Tick::Contact => Kind::Contact,
            Tick::Quorum => Kind::Quorum,
            Tick::Transfer(_) => Kind::Transfer,
            Tick::Abandon => Kind::Abandon,
            Tick::Change(_) => Kind::Change,
            Tick::Compact => Kind::Compact,
            Tick::Propose => Kind::Propose,
            Tick::Resend(_) => Kind::Resend,
            Tick::Read(_) => Kind::Read,
            Tick::Clock => Kind::Clock,
            Tick::Sync => Kind::Sync,
            Tick::Grant => Kind::Grant,
        }
    }

    fn of_fault(fault: Fault) -> Kind {
        match fault {
            Fault::Crash { .. } => Kind::Crash,
            Fault::Tear
            | Fault::Corrupt
            | Fault::Wipe
            | Fault::FailWrite
            | Fault::FailApply
            | Fault::Pause => Kind::Fault,
        }
    }

    /// Returns whether the bounds allow actions of this kind, so that a search is expected to take one. If the search
    /// takes none, its result is weaker than the bounds suggest.
    pub fn is_allowed_by(self, bounds: &Bounds) -> bool {
        match self {
            Kind::Deliver => bounds.servers > 1,
            Kind::Timeout => bounds.max_elections() != Some(0) && bounds.max_timeouts != Some(0),
            Kind::Lose => bounds.network == NetworkKind::Ordered,
            Kind::Heartbeat => bounds.max_heartbeats > 0,
            Kind::Retry => bounds.max_retries > 0,
            Kind::Contact => {
                // With clocks, the leader-contact timer fires as part of `Clock`.
                let Features {
                    pre_vote,
                    disregard_votes,
                    ..
                } = bounds.features;
                (pre_vote || disregard_votes) && bounds.lease().is_none()
            }
            Kind::Read => bounds.max_reads > 0,
            Kind::Clock => bounds.lease().is_some() && bounds.max_ticks > 0,
            Kind::Quorum => bounds.features.check_quorum,
            Kind::Transfer | Kind::Abandon => bounds.max_transfers > 0,
            Kind::Change => bounds.max_config_changes > 0,
            Kind::Compact => bounds.max_compactions > 0,
            Kind::Propose => bounds.max_proposals > 0,
            Kind::Resend => bounds.max_resends > 0,
            Kind::Sync => bounds.disk == Disk::Buffered,
            Kind::Crash => bounds.max_crashes > 0,
            Kind::FailSnapshot => bounds.max_failed_snapshots > 0,
            Kind::Group => bounds.max_groups > 0,
            // No bound guarantees that these happen. For example, a world with compaction may never send a snapshot,
            // and a core that announces each commit at once needs no commit timer.
            Kind::Store | Kind::Announce | Kind::Grant | Kind::Fault => false,
        }
    }
}

impl Deliveries {
    pub fn note(&self, body: &Body) {
        let position = Body::NAMES.iter().position(|name| *name == body.name());
        let bit = position.map_or(0, |position| 1 << position);
        // Threads that only read do not slow each other down.
        if self.0.load(Ordering::Relaxed) & bit == 0 {
            self.0.fetch_or(bit, Ordering::Relaxed);
        }
    }

    pub fn kinds(&self) -> impl Iterator<Item = &'static str> {
        let bits = self.0.load(Ordering::Relaxed);
        let names = Body::NAMES.iter().enumerate();
        names.filter_map(move |(position, name)| (bits >> position & 1 == 1).then_some(*name))
    }
}

impl Counters {
    pub(crate) fn new(properties: usize, witnesses: usize, budgets: usize) -> Counters {
        Counters {
            enabled: array::from_fn(|_| AtomicU64::new(0)),
            taken: array::from_fn(|_| AtomicU64::new(0)),
            violated: (0..properties).map(|_| AtomicU32::new(NEVER)).collect(),
            seen: (0..witnesses).map(|_| AtomicU32::new(NEVER)).collect(),
            spent: (0..budgets).map(|_| AtomicU32::new(0)).collect(),
            depth: AtomicU32::new(0),
            expanded: AtomicU64::new(0),
            stopped: AtomicBool::new(false),
        }
    }

    pub(crate) fn note_expanded(&self) {
        self.expanded.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn note_enabled(&self, kind: Kind) {
        self.enabled[kind as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn note_taken(&self, kind: Kind, depth: u32) {
        self.taken[kind as usize].fetch_add(1, Ordering::Relaxed);
        self.depth.fetch_max(depth, Ordering::Relaxed);
    }

    /// Records the counters of the bounds in a state that the search has reached.
    pub fn note_spent(&self, spent: &[u32]) {
        for (highest, used) in self.spent.iter().zip(spent) {
            if *used > highest.load(Ordering::Relaxed) {
                highest.fetch_max(*used, Ordering::Relaxed);
            }
        }
    }

    pub(crate) fn most_spent(&self) -> Vec<u32> {
        self.spent
            .iter()
            .map(|highest| highest.load(Ordering::Relaxed))
            .collect()
    }

    pub(crate) fn note_seen(&self, witness: usize, depth: u32) {
        self.seen[witness].fetch_min(depth, Ordering::Relaxed);
    }

    pub(crate) fn is_seen(&self, witness: usize) -> bool {
        self.seen[witness].load(Ordering::Relaxed) != NEVER
    }

    /// Records a violation. Returns whether it is the first one of this property.
    pub(crate) fn note_violation(&self, property: usize, depth: u32) -> bool {
        self.violated[property].fetch_min(depth, Ordering::Relaxed) == NEVER
    }

    /// Makes the search end as soon as it asks for more actions.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Lets the model list actions again, so that the path to a violation can be replayed.
    pub fn resume(&self) {
        self.stopped.store(false, Ordering::Relaxed);
    }

    /// Returns whether the search is stopped.
    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }

    /// Returns how often actions of this kind were possible, and how often one was taken.
    pub fn coverage(&self, kind: Kind) -> (u64, u64) {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        (
            load(&self.enabled[kind as usize]),
            load(&self.taken[kind as usize]),
        )
    }

    /// Returns the lowest depth at which a witness was seen, in steps from the initial state. `None` if it was never
    /// seen. `witness` is its position in [`Setup::watched`](crate::Setup::watched).
    pub(crate) fn seen_at(&self, witness: usize) -> Option<u32> {
        Some(self.seen[witness].load(Ordering::Relaxed)).filter(|depth| *depth != NEVER)
    }

    /// Returns the lowest depth at which a property was violated, in steps from the initial state. `None` if it never
    /// was. `property` is its position in [`Setup::judged`](crate::Setup::judged).
    pub fn violated_at(&self, property: usize) -> Option<u32> {
        Some(self.violated[property].load(Ordering::Relaxed)).filter(|depth| *depth != NEVER)
    }

    /// Returns the number of expanded states: those whose possible actions were listed.
    pub fn expanded(&self) -> u64 {
        self.expanded.load(Ordering::Relaxed)
    }

    /// Returns the depth of the deepest state so far, in steps from the initial state.
    pub fn depth(&self) -> u32 {
        self.depth.load(Ordering::Relaxed)
    }
}
