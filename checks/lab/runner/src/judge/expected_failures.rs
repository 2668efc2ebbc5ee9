//! Expected failures under injected faults. Any other failure of a server is an error.

use raftlab_api::chaos::Damage;
use raftlab_api::event::EventKind;
use raftlab_scenario::{DataFault, Fault};

use crate::monitoring::{EventLine, Sample};
use crate::record::fault_windows::{FaultKind, FaultWindow};
use crate::record::{Change, Record, ServerFailure};

/// Returns the first failure of a server that no injected fault explains.
pub fn unexplained_failure<'a>(record: &'a Record, windows: &[FaultWindow]) -> Option<&'a Change> {
    for (index, change) in record.changes.iter().enumerate() {
        if let Some(how) = change.failure()
            && !is_explained(record, windows, index, how)
        {
            return Some(change);
        }
    }
    None
}

/// Returns whether a fault was injected by the time `at_us`, by the run or by another program, or a rule is disabled.
pub fn has_faults(record: &Record, at_us: u64) -> bool {
    let is_injected = record.changes.iter().any(|change| {
        let is_copy = matches!(change.fault(), Some(Fault::Data(_, DataFault::Copy)));
        change.at_us <= at_us && change.is_harmful() && change.failure().is_none() && !is_copy
    });
    let is_reported = record
        .monitoring
        .events
        .iter()
        .any(|line| line.at_us <= at_us && matches!(line.event.kind, EventKind::Fault { .. }));
    is_injected || is_reported || record.given.weakening.is_some()
}

/// Returns whether an injected fault explains the failure of a server. `index` is the position of that failure in
/// [`Record::changes`], and `how` its kind.
fn is_explained(
    record: &Record,
    windows: &[FaultWindow],
    index: usize,
    how: ServerFailure,
) -> bool {
    let failure = &record.changes[index];
    let is_simulated = record.setup.is_simulated();
    let is_foreign = record.setup.system.is_some();

    let has_bad_disk = damage_behind(record, index).is_some();
    let mut in_force = windows
        .iter()
        .filter(|window| window.index < index && window.span.covers(failure.at_us));
    let is_here =
        |window: &FaultWindow, kind| window.kind == kind && window.change.server == failure.server;

    match how {
        ServerFailure::NoStart => {
            // A stalled disk keeps any server from starting. A real server may also fail to answer in time if its disk
            // is only slow. (If it exits instead, that is recorded as a failure of its own.)
            let blocks_start = |window: &FaultWindow| {
                is_here(window, FaultKind::Disk) && (!is_simulated || window.change.is_stall())
            };
            has_bad_disk || in_force.any(blocks_start)
        }
        ServerFailure::NoStop => in_force.any(|window| {
            // Before it stops, a leader of another system tries to transfer leadership, and waits for servers that it
            // cannot reach. So a fault at any server can delay it, unless that fault is in a clock.
            let blocks_transfer = is_foreign && window.kind != FaultKind::Clock;
            is_here(window, FaultKind::Disk) || is_here(window, FaultKind::Pause) || blocks_transfer
        }),
        ServerFailure::Ended => has_bad_disk,
        ServerFailure::Unexplained => false,
    }
}

/// Returns the index of the fault of a disk that has made a server fail, if one has. `index` is that of the failure.
pub fn damage_behind(record: &Record, index: usize) -> Option<usize> {
    let (before, failure) = (&record.changes[..index], &record.changes[index]);
    failed_write(before, failure, record.setup.is_simulated())
        .or_else(|| damaged_log(record, before, failure))
}

/// Returns the `fail-write` that was still pending at the server when it failed. The fault is used up once it has
/// ended a process. A restart also clears it, except on a simulated disk.
fn failed_write(before: &[Change], failure: &Change, is_simulated: bool) -> Option<usize> {
    for (index, change) in before.iter().enumerate().rev() {
        if change.fault() == Some(&Fault::Heal) {
            return None;
        }
        if change.server != failure.server {
            continue;
        }
        if matches!(change.fault(), Some(Fault::FailWrite(_))) {
            return Some(index);
        }
        let is_used_up =
            change.failure() == Some(ServerFailure::Ended) || (change.is_start() && !is_simulated);
        if is_used_up {
            return None;
        }
    }
    None
}

/// Returns the fault in the server's data that explains its `failure`. `before` are the changes that precede it.
///
/// There are two such faults, and each explains a failure only until the server has shown that it works:
///
/// - Its files were damaged (`rot-disk`). A server finds that by itself, so any answer shows that it works.
/// - Its disk was emptied, or replaced by an old copy. Only its peers can tell it so, and it answers until they do. So
///   it has to know a leader to show that it works.
fn damaged_log(record: &Record, before: &[Change], failure: &Change) -> Option<usize> {
    let is_rot =
        |change: &Change| matches!(change.fault(), Some(Fault::Data(_, DataFault::Rot(_))));
    let of_server = || {
        before
            .iter()
            .filter(|change| change.server == failure.server)
    };
    let index = before.iter().rposition(|change| {
        change.server == failure.server && (is_rot(change) || change.replaces_disk())
    })?;
    let damage = &before[index];

    // A running server need not notice a damaged snapshot, so that damage counts only from its next start.
    let is_in_snapshot = matches!(
        damage.fault(),
        Some(Fault::Data(_, DataFault::Rot(Damage::Snapshot)))
    );
    let noticeable_from_us = if is_in_snapshot {
        let next_start =
            of_server().find(|change| change.is_start() && change.at_us > damage.at_us);
        next_start.map_or(u64::MAX, |start| start.at_us)
    } else {
        damage.at_us
    };

    // Look for a sign that the server has worked between that time and the failure. Look in the events too, because a
    // run may have no samples.
    let is_between = |at_us| noticeable_from_us < at_us && at_us < failure.at_us;
    let sample_shows_work = |sample: &Sample| {
        let has_answered =
            is_between(sample.at_us) && sample.reachable && failure.is_at(&sample.server);
        has_answered && (is_rot(damage) || sample.leader.is_some())
    };
    let event_shows_work = |line: &EventLine| {
        is_between(line.at_us) && failure.is_at(&line.event.server) && line.event.leader().is_some()
    };
    let has_worked = record.monitoring.samples.iter().any(sample_shows_work)
        || record.monitoring.events.iter().any(event_shows_work);
    (!has_worked).then_some(index)
}
