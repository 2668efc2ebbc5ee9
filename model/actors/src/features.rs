//! The table of the model's features. Coverage, the drawing of random worlds and the suites all read it, so a new
//! feature needs only its row.

pub mod draws;
mod events;
mod variants;

use std::sync::LazyLock;

use raftlab_common::random::Rng;
use raftlab_core::{Body, Role};

use self::Evidence::{Reached, Taken};
pub use self::events::MixEvent;
pub use self::variants::{SHORTEST_LEASE, Variant};
use crate::bounds::{Bounds, Disk, NetworkKind};
use crate::event::{Event, Fault, Reconfiguration, Tick};
use crate::kind::Kind;
use crate::server::Server;
#[allow(clippy::wildcard_imports, reason = "the table uses many witnesses")]
use crate::witness::*;

/// An event or a feature of a real cluster. Any two of them can be combined.
pub(crate) struct Feature {
    /// Name in reports.
    pub name: &'static str,
    /// Returns whether a world allows it.
    pub is_allowed: fn(&Bounds) -> bool,
    /// How an exhaustive search knows that it was used.
    pub evidence: Evidence,
    /// Returns whether a step of a random search uses it.
    pub is_used: fn(&TakenStep) -> bool,
    /// The ways in which a random world varies it. Without any, it comes with the terms or with another feature.
    draws: &'static [Draw],
    /// The forms in which a suite lets it meet each other feature.
    variants: &'static [Variant],
    /// The event by which it takes part in the mixes and the series. `None` for a setting, or for what only follows from other events.
    event: Option<&'static MixEvent>,
}

/// A way to add a feature to a random world.
pub struct Draw {
    /// Place among all draws. It fixes the worlds that a seed gives, so a new draw comes last.
    rank: usize,
    /// Relative frequency. Features that change the log, the voters or the disk interact with most others.
    pub weight: usize,
    /// Changes the bounds.
    pub add: fn(&mut Bounds, &mut Rng),
}

/// The sign that an exhaustive search has used a feature which its world allows.
#[derive(Clone, Copy, Debug)]
pub enum Evidence {
    /// It has taken an action of this kind.
    Taken(Kind),
    /// It has reached this situation.
    Reached(&'static Witness),
}

/// A step that has changed its server, or has sent a new message.
pub struct TakenStep<'a> {
    /// The server before the step.
    pub before: &'a Server,
    /// The event.
    pub event: &'a Event,
    /// The server after the step.
    pub after: &'a Server,
    /// True if the step delivers a message that has arrived before.
    pub is_duplicate: bool,
    /// True if it delivers a message for the first time, after a later one of the same sender.
    pub is_late: bool,
    /// True if the servers' clocks do not all show the same time.
    pub clocks_differ: bool,
}

/// All features, in the order of reports.
#[rustfmt::skip]
pub(crate) const FEATURES: &[Feature] = &[
    Feature {
        name: "leader changes",
        is_allowed: Bounds::allows_second_leader,
        evidence: Reached(SECOND_LEADER),
        is_used: |step| step.elects_later_leader(),
        draws: &[],
        variants: &[],
        event: Some(&events::ELECTION),
    },
    Feature {
        name: "split votes",
        is_allowed: Bounds::allows_split_votes,
        evidence: Reached(RIVAL_CANDIDATES),
        is_used: |step| step.meets_rival_candidate(),
        draws: &[],
        variants: &[],
        event: None,
    },
    Feature {
        name: "commands",
        is_allowed: |bounds| bounds.max_proposals > 0,
        evidence: Taken(Kind::Propose),
        is_used: |step| step.is(Tick::Propose),
        draws: &[Draw { rank: 0, weight: 3, add: draws::commands }],
        variants: &[],
        event: Some(&events::WRITE),
    },
    Feature {
        name: "heartbeats",
        is_allowed: |bounds| bounds.max_heartbeats > 0,
        evidence: Taken(Kind::Heartbeat),
        is_used: |step| step.is(Tick::Heartbeat),
        draws: &[Draw { rank: 4, weight: 2, add: draws::heartbeats }],
        variants: &[],
        event: Some(&events::HEARTBEAT),
    },
    Feature {
        name: "crashes",
        is_allowed: |bounds| bounds.max_crashes > 0,
        evidence: Taken(Kind::Crash),
        is_used: |step| matches!(step.event, Event::Fault(Fault::Crash { .. })),
        draws: &[Draw { rank: 1, weight: 3, add: draws::crashes }, Draw { rank: 15, weight: 1, add: draws::durable_state_machine }],
        variants: &[variants::RESTARTS],
        event: Some(&events::CRASH),
    },
    Feature {
        name: "unsynced writes",
        is_allowed: |bounds| bounds.disk == Disk::Buffered,
        evidence: Taken(Kind::Sync),
        is_used: |step| !step.before.is_synced() && !step.is(Tick::Sync),
        draws: &[Draw { rank: 5, weight: 2, add: draws::buffered_disk }],
        variants: &[variants::SLOW_DISK],
        event: None,
    },
    Feature {
        name: "duplicated messages",
        is_allowed: |bounds| bounds.network == NetworkKind::Set,
        evidence: Taken(Kind::Deliver),
        is_used: |step| step.is_duplicate,
        draws: &[Draw { rank: 17, weight: 1, add: draws::other_network }],
        variants: &[],
        event: None,
    },
    Feature {
        name: "reordered messages",
        is_allowed: |bounds| bounds.network != NetworkKind::Ordered,
        evidence: Taken(Kind::Deliver),
        is_used: |step| step.is_late,
        draws: &[],
        variants: &[],
        event: None,
    },
    Feature {
        name: "retransmissions",
        is_allowed: |bounds| bounds.max_retries > 0,
        evidence: Taken(Kind::Retry),
        is_used: |step| matches!(step.event, Event::Tick(Tick::Retry | Tick::RetryOne(_))),
        draws: &[Draw { rank: 12, weight: 1, add: draws::retries }],
        variants: &[],
        event: Some(&events::RETRY),
    },
    Feature {
        name: "retransmissions to one follower alone",
        is_allowed: |bounds| bounds.max_retries > 0 && bounds.single_retries,
        evidence: Taken(Kind::Retry),
        is_used: |step| matches!(step.event, Event::Tick(Tick::RetryOne(_))),
        draws: &[],
        variants: &[],
        event: None,
    },
    Feature {
        name: "batching",
        is_allowed: |bounds| bounds.max_entries > 1,
        evidence: Reached(TWO_ENTRIES_MISSING),
        is_used: |step| matches!(step.message(), Some(Body::AppendEntries { entries, .. }) if entries.len() > 1),
        draws: &[Draw { rank: 10, weight: 2, add: draws::batching }],
        variants: &[],
        event: None,
    },
    Feature {
        name: "pipelining",
        is_allowed: |bounds| bounds.max_window > 1,
        evidence: Reached(TWO_ENTRIES_IN_FLIGHT),
        is_used: |step| step.shows(TWO_ENTRIES_IN_FLIGHT),
        draws: &[Draw { rank: 11, weight: 1, add: draws::pipelining }],
        variants: &[variants::PIPELINING],
        event: None,
    },
    Feature {
        name: "new servers",
        is_allowed: Bounds::allows_joining,
        evidence: Reached(LEARNER_JOINED),
        is_used: |step| step.shows(LEARNER_JOINED),
        draws: &[],
        variants: &[],
        event: None,
    },
    Feature {
        name: "removals",
        is_allowed: |bounds| bounds.max_config_changes > 0 && !bounds.only_adds,
        evidence: Reached(VOTER_LEFT),
        is_used: |step| matches!(step.event, Event::Tick(Tick::Change(Reconfiguration::Remove(_)))),
        draws: &[Draw { rank: 2, weight: 3, add: draws::membership_changes }],
        variants: &[variants::MEMBERSHIP],
        event: Some(&events::CHANGE),
    },
    Feature {
        name: "removed servers that join again",
        is_allowed: |bounds| bounds.max_config_changes > 1 && bounds.returning_servers,
        evidence: Reached(VOTER_RETURNED),
        is_used: |step| step.shows(VOTER_RETURNED),
        draws: &[],
        variants: &[],
        event: None,
    },
    Feature {
        name: "log compaction",
        is_allowed: |bounds| bounds.max_compactions > 0,
        evidence: Reached(LOG_COMPACTED),
        is_used: |step| step.shows(LOG_COMPACTED),
        draws: &[],
        variants: &[],
        event: Some(&events::COMPACTION),
    },
    Feature {
        name: "installed snapshots",
        is_allowed: |bounds| bounds.max_compactions > 0,
        evidence: Reached(SNAPSHOT_INSTALLED),
        is_used: |step| step.shows(SNAPSHOT_INSTALLED),
        draws: &[Draw { rank: 3, weight: 3, add: draws::snapshots }],
        variants: &[variants::SNAPSHOTS],
        event: None,
    },
    Feature {
        name: "reads",
        is_allowed: |bounds| bounds.max_reads > 0,
        evidence: Reached(READ_ANSWERED),
        is_used: |step| step.shows(READ_ANSWERED),
        draws: &[Draw { rank: 6, weight: 2, add: draws::reads }],
        variants: &[variants::INDEX_READS, variants::LOG_READS],
        event: Some(&events::READ),
    },
    Feature {
        name: "leases",
        is_allowed: |bounds| bounds.lease().is_some(),
        evidence: Reached(READ_WITHOUT_ROUND),
        is_used: |step| step.answers_from_lease(),
        draws: &[Draw { rank: 7, weight: 2, add: draws::leases }, Draw { rank: 16, weight: 1, add: draws::restarts_with_other_reads }],
        variants: &[variants::LEASE_READS],
        event: None,
    },
    Feature {
        name: "clock skew",
        is_allowed: |bounds| bounds.lease().is_some() && bounds.max_ticks > 0 && bounds.max_skew > 0,
        evidence: Taken(Kind::Clock),
        is_used: |step| step.clocks_differ && step.message().is_some(),
        draws: &[],
        variants: &[],
        event: None,
    },
    Feature {
        name: "client retries",
        is_allowed: |bounds| bounds.max_resends > 0,
        evidence: Taken(Kind::Resend),
        is_used: |step| matches!(step.event, Event::Tick(Tick::Resend(_))),
        draws: &[Draw { rank: 14, weight: 1, add: draws::client_retries }],
        variants: &[variants::RETRIES],
        event: None,
    },
    Feature {
        name: "leadership transfers",
        is_allowed: |bounds| bounds.max_transfers > 0,
        evidence: Taken(Kind::Transfer),
        is_used: |step| step.message() == Some(&Body::TimeoutNow),
        draws: &[Draw { rank: 9, weight: 2, add: draws::transfers }],
        variants: &[variants::TRANSFERS],
        event: Some(&events::TRANSFER),
    },
    Feature {
        name: "pre-vote",
        is_allowed: |bounds| bounds.features.pre_vote,
        evidence: Taken(Kind::Timeout),
        is_used: |step| step.shows(PRE_VOTE_WON),
        draws: &[Draw { rank: 8, weight: 2, add: draws::pre_vote }],
        variants: &[variants::PRE_VOTE],
        event: None,
    },
    Feature {
        name: "check-quorum",
        is_allowed: |bounds| bounds.features.check_quorum,
        evidence: Taken(Kind::Quorum),
        is_used: |step| step.is(Tick::Quorum),
        draws: &[Draw { rank: 13, weight: 1, add: draws::check_quorum }],
        variants: &[variants::CHECK_QUORUM],
        event: None,
    },
];

/// The features that only refine another one. Short reports leave them out.
pub(crate) const REFINEMENTS: [&str; 2] = [
    "retransmissions to one follower alone",
    "removed servers that join again",
];

const EACH_RANK_ONCE: &str = "the ranks count from 0, without a gap or a repetition";

/// The draws of all features, by rank.
pub static DRAWS: LazyLock<Vec<&Draw>> = LazyLock::new(|| {
    let draws = || FEATURES.iter().flat_map(|row| row.draws);
    let ranked = |rank| {
        draws()
            .find(|draw| draw.rank == rank)
            .expect(EACH_RANK_ONCE)
    };
    (0..draws().count()).map(ranked).collect()
});

/// The variants of all features, by rank.
pub static VARIANTS: LazyLock<Vec<&Variant>> = LazyLock::new(|| {
    let variants = || FEATURES.iter().flat_map(|row| row.variants);
    let ranked = |rank| {
        variants()
            .find(|variant| variant.rank == rank)
            .expect(EACH_RANK_ONCE)
    };
    (0..variants().count()).map(ranked).collect()
});

/// Returns the draws of the features that a world allows.
pub fn draws_of(bounds: &Bounds) -> Vec<&'static Draw> {
    let allowed = FEATURES.iter().filter(|row| (row.is_allowed)(bounds));
    allowed.flat_map(|row| row.draws).collect()
}

/// Returns the events of all features, in the order of the table.
pub fn mix_events() -> impl Iterator<Item = &'static MixEvent> {
    FEATURES.iter().filter_map(|row| row.event)
}

impl TakenStep<'_> {
    fn is(&self, tick: Tick) -> bool {
        *self.event == Event::Tick(tick)
    }

    fn message(&self) -> Option<&Body> {
        match self.event {
            Event::Deliver { message, .. } => Some(&message.body),
            Event::Tick(_) | Event::Fault(_) => None,
        }
    }

    /// Returns whether this step shows a `witness` that reads one step.
    fn shows(&self, witness: &Witness) -> bool {
        matches!(witness.seen, Seen::Step(seen) if seen(self.before, self.after))
    }

    /// Returns whether the server becomes leader, and has an entry from an earlier leader.
    fn elects_later_leader(&self) -> bool {
        let raft = self.before.raft();
        !raft.is_leader() && self.after.raft().is_leader() && raft.log().last().index.0 > 0
    }

    /// Returns whether a candidate gets a vote request for its own term.
    fn meets_rival_candidate(&self) -> bool {
        let raft = self.before.raft();
        matches!(self.message(), Some(Body::RequestVote { .. }))
            && matches!(raft.role(), Role::Candidate { .. })
            && self.after.raft().term() == raft.term()
    }

    /// Returns whether a leader with leases answers a read in the step in which it arrives.
    fn answers_from_lease(&self) -> bool {
        matches!(self.event, Event::Tick(Tick::Read(_)))
            && self.shows(READ_ANSWERED)
            && self.before.raft().config().lease().is_some()
    }
}
