//! The events of which small executions consist: how each adds to the bounds of a world, and how to see that it has had
//! its effect.

use crate::bounds::Bounds;
use crate::witness::{
    CHANGE_COMMITTED, COMMAND_COMMITTED, LEADER_CRASHED, LOG_COMPACTED, READ_ANSWERED,
    SECOND_LEADER, Witness,
};

/// Something that can happen to a cluster with a stable leader, at any moment.
#[derive(Debug)]
pub struct MixEvent {
    /// Lets it happen once more in a world.
    pub add: fn(&mut Bounds),
    /// Situations that it leads to, whatever else happens in its world.
    pub witnesses: &'static [&'static Witness],
    /// The worlds in which it happens again and again: the fewest servers on which it does something, with each of its
    /// settings. Each has a number of times, up to 8, with which the world stays below 6,000 states.
    pub series: &'static [(&'static str, u32)],
}

pub(super) const ELECTION: MixEvent = MixEvent {
    add: |bounds| {
        bounds.max_timeouts = bounds.max_timeouts.map(|timeouts| timeouts + 1);
        bounds.max_term += 1;
    },
    witnesses: &[SECOND_LEADER],
    series: &[
        ("2 servers", 5),
        ("2 servers · buffered disk", 3),
        ("2 servers · check-quorum", 3),
        ("2 servers · pre-vote · check-quorum", 3),
        ("2 servers · disregard-votes · check-quorum", 3),
    ],
};

pub(super) const WRITE: MixEvent = MixEvent {
    add: |bounds| bounds.max_proposals += 1,
    witnesses: &[COMMAND_COMMITTED],
    series: &[
        ("1 server", 8),
        ("2 servers", 8),
        ("2 servers · entries per message <= 4", 8),
        ("2 servers · window <= 4", 4),
        ("2 servers · buffered disk", 5),
        ("2 servers · resends <= 1", 8),
    ],
};

pub(super) const HEARTBEAT: MixEvent = MixEvent {
    add: |bounds| bounds.max_heartbeats += 1,
    witnesses: &[],
    series: &[
        ("2 servers", 8),
        ("2 servers · check-quorum", 8),
        (
            "2 servers · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
            3,
        ),
    ],
};

pub(super) const CRASH: MixEvent = MixEvent {
    add: |bounds| bounds.max_crashes += 1,
    witnesses: &[LEADER_CRASHED],
    series: &[
        ("1 server · terms <= 9 · timeouts <= 8", 8),
        ("1 server · terms <= 5 · timeouts <= 4 · buffered disk", 4),
        (
            "1 server · terms <= 9 · timeouts <= 8 · durable state machine",
            8,
        ),
        ("2 servers · terms <= 2 · timeouts <= 1", 8),
    ],
};

pub(super) const RETRY: MixEvent = MixEvent {
    add: |bounds| bounds.max_retries += 1,
    witnesses: &[],
    series: &[
        ("2 servers · commands <= 2", 8),
        ("2 servers · commands <= 2 · nonduplicating network", 4),
    ],
};

pub(super) const CHANGE: MixEvent = MixEvent {
    add: |bounds| bounds.max_config_changes += 1,
    witnesses: &[CHANGE_COMMITTED],
    series: &[
        ("2 servers", 8),
        ("2 servers · 1 initial voters", 8),
        ("2 servers · removed servers return", 4),
    ],
};

pub(super) const COMPACTION: MixEvent = MixEvent {
    add: |bounds| bounds.max_compactions += 1,
    witnesses: &[LOG_COMPACTED],
    series: &[
        ("1 server · commands <= 8", 8),
        ("2 servers · commands <= 4 · retries <= 1", 4),
        ("2 servers · commands <= 4 · kept entries <= 2", 4),
        (
            "2 servers · commands <= 3 · retries <= 1 · automatic compaction",
            3,
        ),
    ],
};

pub(super) const READ: MixEvent = MixEvent {
    add: |bounds| bounds.max_reads += 1,
    witnesses: &[READ_ANSWERED],
    series: &[
        ("2 servers", 8),
        ("2 servers · log reads", 8),
        (
            "2 servers · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
            4,
        ),
    ],
};

pub(super) const TRANSFER: MixEvent = MixEvent {
    add: |bounds| {
        bounds.max_transfers += 1;
        bounds.max_term += 1;
    },
    witnesses: &[SECOND_LEADER],
    series: &[
        ("2 servers", 8),
        ("2 servers · pre-vote", 8),
        ("2 servers · check-quorum", 8),
        (
            "2 servers · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
            2,
        ),
    ],
};
