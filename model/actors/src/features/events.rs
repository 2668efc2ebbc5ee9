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
}

pub(super) const ELECTION: MixEvent = MixEvent {
    add: |bounds| {
        bounds.max_timeouts = bounds.max_timeouts.map(|timeouts| timeouts + 1);
        bounds.max_term += 1;
    },
    witnesses: &[SECOND_LEADER],
};

pub(super) const WRITE: MixEvent = MixEvent {
    add: |bounds| bounds.max_proposals += 1,
    witnesses: &[COMMAND_COMMITTED],
};

pub(super) const HEARTBEAT: MixEvent = MixEvent {
    add: |bounds| bounds.max_heartbeats += 1,
    witnesses: &[],
};

pub(super) const CRASH: MixEvent = MixEvent {
    add: |bounds| bounds.max_crashes += 1,
    witnesses: &[LEADER_CRASHED],
};

pub(super) const RETRY: MixEvent = MixEvent {
    add: |bounds| bounds.max_retries += 1,
    witnesses: &[],
};

pub(super) const CHANGE: MixEvent = MixEvent {
    add: |bounds| bounds.max_config_changes += 1,
    witnesses: &[CHANGE_COMMITTED],
};

pub(super) const COMPACTION: MixEvent = MixEvent {
    add: |bounds| bounds.max_compactions += 1,
    witnesses: &[LOG_COMPACTED],
};

pub(super) const READ: MixEvent = MixEvent {
    add: |bounds| bounds.max_reads += 1,
    witnesses: &[READ_ANSWERED],
};

pub(super) const TRANSFER: MixEvent = MixEvent {
    add: |bounds| {
        bounds.max_transfers += 1;
        bounds.max_term += 1;
    },
    witnesses: &[SECOND_LEADER],
};
