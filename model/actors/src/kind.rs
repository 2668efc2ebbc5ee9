//! The kinds of action, by which bounds limit them.

use raftlab_core::Features;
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
