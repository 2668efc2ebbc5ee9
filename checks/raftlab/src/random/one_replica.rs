//! Samples the executions of one replica, without a cluster around it.
//!
//! Its messages and timeouts come from the [sampler of one server](raftlab_one_server::sample), with real commands
//! and snapshots in them. Its writes, jobs and their results finish in any order that a real process allows, and its
//! limits are so small that a few entries reach them. [`SingleReplica`] checks each step.
//!
//! A replica has open files and cannot be copied. So each walk starts from an empty disk, and not from a kept state as
//! those of the core do. The [`WITNESSES`] show that the walks reach the rare situations all the same.

mod events;
mod witnesses;

use std::collections::BTreeSet;

use raftlab_common::panics::{catch_panic, located_panic_message};
use raftlab_common::shrink::shrink;
use raftlab_runner::judge::Check;
use raftlab_sim::Violation;
use raftlab_sim::single_replica::{Event, SingleReplica, SingleReplicaSettings};

use self::events::Events;
use self::witnesses::Before;
pub use self::witnesses::{WITNESSES, Witness};

/// Number of events in a walk.
const WALK_LENGTH: usize = 1000;

/// Number of events after which other kinds of event become frequent.
const PHASE_LENGTH: usize = 50;

/// A walk in which the replica has done nothing wrong.
#[derive(Clone, Debug, Default)]
pub struct Walk {
    /// Number of checked events.
    pub events: u64,
    /// Names of the [`WITNESSES`] that it has reached.
    pub witnesses: BTreeSet<&'static str>,
}

/// A walk whose last event is a violation, or a panic.
#[derive(Clone, Debug)]
pub struct FailedWalk {
    /// The check that has failed.
    pub check: Check,
    /// The problem in one sentence: the expected and the actual value, or the file and line of the panic.
    pub message: String,
    /// The events since the first start.
    pub events: Vec<Event>,
}

/// Takes the walk of a seed. That needs some tens of milliseconds, and up to some seconds more if it fails.
///
/// # Errors
///
/// Returns the first violation, without the events that are not needed for it.
pub fn walk(seed: u64) -> Result<Walk, FailedWalk> {
    let (settings, mut source) = Events::new(seed);
    let draw = |single: &SingleReplica, number: usize| {
        if number.is_multiple_of(PHASE_LENGTH) {
            source.begin_phase();
        }
        match WALK_LENGTH - number {
            0 => None,
            1 => Some(Event::Settle),
            _ => Some(source.next(single)),
        }
    };
    play(&settings, draw).map_err(|failed| shortened(&settings, failed))
}

/// Starts a replica, and gives it the events that `next` returns for their numbers.
fn play(
    settings: &SingleReplicaSettings,
    mut next: impl FnMut(&SingleReplica, usize) -> Option<Event>,
) -> Result<Walk, FailedWalk> {
    let mut events = Vec::new();
    let result = catch_panic(|| {
        let mut single = SingleReplica::start(settings.clone())?;
        let mut walk = Walk::default();
        while let Some(event) = next(&single, events.len()) {
            let before = Before::new(&single, &event);
            events.push(event.clone());
            single.handle(&event)?;
            walk.events += 1;
            walk.witnesses.extend(before.witnesses(single.replica()));
        }
        Ok(walk)
    });

    let (check, message) = match result {
        Ok(Ok(walk)) => return Ok(walk),
        Ok(Err(Violation::Audit(message))) => (Check::Audit, message),
        Ok(Err(Violation::Status(message))) => (Check::Status, message),
        Ok(Err(Violation::Reply(message))) => (Check::Replies, message),
        Ok(Err(Violation::Snapshot(message))) => (Check::Snapshots, message),
        Ok(Err(Violation::Recovery(message))) => (Check::Recovery, message),
        Err(panic) => (Check::Panics, located_panic_message(&*panic)),
    };
    Err(FailedWalk {
        check,
        message,
        events,
    })
}

/// Removes the events without which the same check still fails.
fn shortened(settings: &SingleReplicaSettings, mut failed: FailedWalk) -> FailedWalk {
    shrink(failed.events.clone(), |events| {
        match play(settings, |_, number| events.get(number).cloned()) {
            Err(shorter) if shorter.check == failed.check => {
                failed = shorter;
                true
            }
            _ => false,
        }
    });
    failed
}
