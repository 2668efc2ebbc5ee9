//! What the verdict excuses, and by which injected fault. `checks/PROPERTIES.md` has the whole list.

use raftlab_node::chaos::DiskFault;
use raftlab_node::event::EventKind;
use raftlab_node::wal::Damage;
use raftlab_scenario::{DataFault, Fault};

use super::Analysis;
use crate::record::fault_windows::{FaultKind, FaultWindow};
use crate::record::{Change, Record, ServerFailure};
use crate::simulated::spec;

/// Returns the first failure of a server that no injected fault explains.
pub fn unexplained_failure<'a>(record: &'a Record, analysis: &Analysis) -> Option<&'a Change> {
    let is_unexplained = |index: &usize| {
        record.changes[*index]
            .failure()
            .is_some_and(|how| !is_explained(record, analysis, *index, how))
    };
    (0..record.changes.len())
        .find(is_unexplained)
        .map(|index| &record.changes[index])
}

/// Returns whether a fault was injected by the time `at_us`, by the run or by another program, or a rule is disabled.
pub fn has_faults(record: &Record, at_us: u64) -> bool {
    let is_fault = |change: &Change| {
        let is_copy = matches!(change.fault(), Some(Fault::Data(_, DataFault::Copy)));
        change.is_harmful() && change.failure().is_none() && !is_copy
    };
    let mut events = record.monitoring.events.iter();
    record
        .changes
        .iter()
        .any(|change| change.at_us <= at_us && is_fault(change))
        || events
            .any(|line| line.at_us <= at_us && matches!(line.event.kind, EventKind::Fault { .. }))
        || spec::weakening(&record.setup.flags).is_some()
}

/// Returns whether a fault explains the failure with this index among the changes.
fn is_explained(record: &Record, analysis: &Analysis, index: usize, how: ServerFailure) -> bool {
    let failure = &record.changes[index];
    // A new cluster has new disks.
    let cluster_start = record.changes[..index]
        .iter()
        .rposition(Change::begins_cluster)
        .unwrap_or(0);
    let before = &record.changes[cluster_start..index];
    let (is_simulated, is_foreign) = (record.setup.is_simulated(), record.setup.system.is_some());
    let windows = analysis.fault_windows.iter();
    let mut in_force =
        windows.filter(|window| window.index < index && window.span.covers(failure.at_us));
    let is_here =
        |window: &FaultWindow, kind| window.kind == kind && window.change.server == failure.server;
    let has_bad_disk = || {
        has_failed_write(before, failure, is_simulated) || has_damaged_log(record, before, failure)
    };
    match how {
        // A real server may not answer in time if its disk is slow. If it exits instead, that is another change.
        ServerFailure::NoStart => {
            let stalls = |change: &Change| {
                matches!(
                    change.fault(),
                    Some(Fault::Disk {
                        fault: DiskFault { stall: true, .. },
                        ..
                    })
                )
            };
            has_bad_disk()
                || in_force.any(|window| {
                    is_here(window, FaultKind::Disk) && (!is_simulated || stalls(&window.change))
                })
        }
        // Another system's leader first tries to transfer leadership, and waits for servers that it cannot reach.
        ServerFailure::NoStop => in_force.any(|window| {
            is_here(window, FaultKind::Disk)
                || is_here(window, FaultKind::Pause)
                || (is_foreign && window.kind != FaultKind::Clock)
        }),
        ServerFailure::Ended => has_bad_disk(),
        ServerFailure::Unexplained => false,
    }
}

/// Returns whether a `fail-write` is waiting for the server. It ends one process. Only a simulated disk keeps it over a
/// restart.
fn has_failed_write(before: &[Change], failure: &Change, is_simulated: bool) -> bool {
    let is_failed_write = |change: &Change| matches!(change.fault(), Some(Fault::FailWrite(_)));
    let is_relevant = |change: &&Change| {
        let is_used_up =
            change.failure() == Some(ServerFailure::Ended) || (change.is_start() && !is_simulated);
        change.fault() == Some(&Fault::Heal)
            || (change.server == failure.server && (is_failed_write(change) || is_used_up))
    };
    before
        .iter()
        .rfind(is_relevant)
        .is_some_and(is_failed_write)
}

/// Returns whether the server's log was damaged and the server has not run since, or its disk was replaced and it has
/// not followed a leader since. A server need not notice a damaged snapshot before its next start.
fn has_damaged_log(record: &Record, before: &[Change], failure: &Change) -> bool {
    let is_rot =
        |change: &Change| matches!(change.fault(), Some(Fault::Data(_, DataFault::Rot(_))));
    let damaged = before.iter().rfind(|change| {
        change.server == failure.server && (is_rot(change) || change.replaces_disk())
    });
    damaged.is_some_and(|damaged| {
        let mut noticeable_from = damaged.at_us;
        if matches!(
            damaged.fault(),
            Some(Fault::Data(_, DataFault::Rot(Damage::Snapshot)))
        ) {
            let is_next_start = |change: &&Change| {
                change.server == failure.server && change.is_start() && change.at_us > damaged.at_us
            };
            noticeable_from = before
                .iter()
                .find(is_next_start)
                .map_or(u64::MAX, |start| start.at_us);
        }

        let is_since = |at_us| noticeable_from < at_us && at_us < failure.at_us;
        let samples = record
            .monitoring
            .samples
            .iter()
            .filter(|sample| is_since(sample.at_us));
        let mut answers =
            samples.filter(|sample| sample.reachable && failure.is_at(&sample.server));
        // A run without samples still has the events.
        let mut events = record
            .monitoring
            .events
            .iter()
            .filter(|line| is_since(line.at_us));
        !answers.any(|sample| is_rot(damaged) || sample.leader.is_some())
            && !events.any(|line| failure.is_at(&line.event.server) && line.leader().is_some())
    })
}
