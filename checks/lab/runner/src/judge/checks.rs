//! The checks of a run that need only its record.

use std::collections::BTreeMap;

use raftlab_common::format::{counted, grouped};
use raftlab_common::{Verdict, micros};
use raftlab_judge::clients::HistoryReport;
use raftlab_judge::journals::{brief, write_fingerprint};
use raftlab_scenario::REQUEST_TIMEOUT;
use raftlab_workload::operation::{Action, Operation, Outcome};

use super::analysis::Analysis;
use super::check::{Check, CheckResult, time, unseen};
use super::replayed::Replay;
use super::{counters, expected_failures};
use crate::monitoring::roles::Leadership;
use crate::monitoring::{EventLine, Span};
use crate::record::{Change, Fact, Record, Samples, ServerFailure, describe_gap};

/// Returns the results of all checks but that of the scenario.
pub fn all(
    record: &Record,
    analysis: &Analysis,
    replay: Option<&Replay>,
    history: Option<&HistoryReport>,
) -> Vec<CheckResult> {
    // The checks of the clients' history are left out if there are no clients, as in some sessions of the course.
    let has_clients = record.has_clients();
    let mut results = vec![shutdown(record)];

    // Safety, by the journals and by the clients' history.
    if let Some(replay) = replay {
        results.extend(replay.checks.iter().cloned());
    } else {
        let message = "the servers recorded no journals";
        results.push(Check::Replay.result(Verdict::Incomplete, message));
    }
    results.extend(violations(record));
    if has_clients {
        results.push(linearizability(history));
    }
    results.extend(confirmed_writes(record, replay));

    // Safety, by what monitoring has seen.
    results.push(leaders(record, analysis));
    results.push(counters::terms(record));
    if record.setup.samples != Samples::None {
        results.push(counters::commits(record));
    }

    // Whether the run has tested anything, and whether its processes behaved.
    results.push(faults(record));
    if has_clients {
        results.push(acknowledged(record, analysis, history));
    }
    results.extend(answers(record));
    results.push(processes(record, analysis));
    results.push(panics(record));
    results
}

fn linearizability(history: Option<&HistoryReport>) -> CheckResult {
    let check = Check::Linearizability;
    match history {
        Some(history) => check.result(history.verdict, &history.summary),
        None => check.result(Verdict::Incomplete, "the clients' history was not checked"),
    }
}

/// Checks that each write that was confirmed to a client is in the committed log at the end of the run. Returns `None`
/// if the check does not apply, for example because no write was confirmed.
fn confirmed_writes(record: &Record, replay: Option<&Replay>) -> Option<CheckResult> {
    let check = Check::ConfirmedWrites;
    let confirmed: Vec<_> = record.history.iter().filter_map(confirmed_write).collect();
    if confirmed.is_empty() {
        return None;
    }
    let Some(surviving) = replay.and_then(|replay| replay.surviving_writes.as_ref()) else {
        // The summary of a run without a scenario says that no write was lost, so such a run is incomplete without this
        // check. A scenario promises only its expectations, and can do without.
        let unknown = check.result(Verdict::Incomplete, "the committed log is not known");
        return record.setup.scenario.is_none().then_some(unknown);
    };

    let lost_keys = keys_of_lost_writes(&confirmed, surviving);
    let counts = format!(
        "{} confirmed, {} lost",
        grouped(confirmed.len() as u64),
        grouped(lost_keys.len() as u64)
    );
    match lost_keys.first() {
        // After a violation, such as the loss of all disks, the servers' logs may contradict each other. That no write
        // is missing then proves nothing.
        None if replay.is_some_and(Replay::is_violated) => None,
        None => Some(check.passed(counts)),
        // Without an orderly shutdown, a write may be missing only from the servers' journals, and not from their logs.
        Some(_) if !record.is_ended() => {
            Some(check.result(Verdict::Incomplete, "the journals may lack the last ones"))
        }
        Some(key) => {
            let message = format!("{counts}; the first is to the key `{key}`");
            Some(check.result(Verdict::Violated, message))
        }
    }
}

/// Returns the key of each `confirmed` write (a key and its new value) that is missing from the committed log.
/// `surviving` has the fingerprint of each write in that log.
fn keys_of_lost_writes<'a>(
    confirmed: &[(&'a str, Option<&str>)],
    surviving: &[u64],
) -> Vec<&'a str> {
    // Equal writes have the same fingerprint, so count them: each entry may account for only one confirmed write.
    let mut unclaimed: BTreeMap<u64, u64> = BTreeMap::new();
    for fingerprint in surviving {
        *unclaimed.entry(*fingerprint).or_default() += 1;
    }

    let mut lost_keys = Vec::new();
    for &(key, value) in confirmed {
        match unclaimed.get_mut(&write_fingerprint(key, value)) {
            Some(entries @ 1..) => *entries -= 1,
            _ => lost_keys.push(key),
        }
    }
    lost_keys
}

/// Returns the key and the new value, if the operation is a write that was confirmed.
pub fn confirmed_write(operation: &Operation) -> Option<(&str, Option<&str>)> {
    let value = match (&operation.action, &operation.outcome) {
        (Action::Put(value), Outcome::Done) => Some(value.as_str()),
        (Action::Delete, Outcome::Done) => None,
        (Action::Cas { value, .. }, Outcome::Swapped) => value.as_deref(),
        _ => return None,
    };
    Some((&operation.key, value))
}

fn shutdown(record: &Record) -> CheckResult {
    if record.is_ended() {
        return Check::Shutdown.passed(format!(
            "complete after {:.1} s",
            record.seconds(record.end_us)
        ));
    }
    let message = "the run was not shut down with `raftlab down`: the last events may be missing";
    Check::Shutdown.result(Verdict::Incomplete, message)
}

/// Returns a result for each violation that was seen while the servers ran.
fn violations(record: &Record) -> impl Iterator<Item = CheckResult> {
    record.log.iter().filter_map(|entry| {
        let (check, message) = match &entry.fact {
            Fact::FailedAudit(message) => (Check::Audit, message),
            Fact::ImpossibleReply(message) => (Check::Replies, message),
            Fact::FalseStatus(message) => (Check::Status, message),
            Fact::DamagedSnapshot(message) => (Check::Snapshots, message),
            Fact::FailedRecovery(message) => (Check::Recovery, message),
            _ => return None,
        };
        Some(check.result(
            Verdict::Violated,
            format!("{message}, at {}", time(record, entry.at_us)),
        ))
    })
}

/// Checks that each term has at most one leader, by the servers' own account and by that of their followers.
fn leaders(record: &Record, analysis: &Analysis) -> CheckResult {
    let check = Check::Property("one leader per term");

    // Keep the first claim about each leader, by term.
    let mut terms: BTreeMap<u64, BTreeMap<&str, String>> = BTreeMap::new();
    for Leadership { server, term, span } in &analysis.timeline.leaderships {
        let claim = format!("{server} led at {}", time(record, span.from_us));
        terms
            .entry(*term)
            .or_default()
            .entry(server)
            .or_insert(claim);
    }
    for EventLine { at_us, event, .. } in &record.monitoring.events {
        if let Some(leader) = event.leader() {
            let claim = format!(
                "{leader} led according to {} at {}",
                event.server,
                time(record, *at_us)
            );
            terms
                .entry(event.term)
                .or_default()
                .entry(leader)
                .or_insert(claim);
        }
    }

    if let Some((term, leaders)) = terms.iter().find(|(_, leaders)| leaders.len() > 1) {
        let claims: Vec<_> = leaders.values().cloned().collect();
        let message = format!(
            "term {term} has {} leaders: {}",
            claims.len(),
            claims.join(", ")
        );
        return check.result(Verdict::Violated, message);
    }
    match terms.len() {
        0 => check.result(Verdict::Vacuous, "no leader was ever elected"),
        count => check.passed(format!("{count} terms with a leader")),
    }
}

/// Checks that every process started, ran and stopped as it was told, unless a fault kept it from that.
fn processes(record: &Record, analysis: &Analysis) -> CheckResult {
    let check = Check::Processes;
    if let Some(failure) = expected_failures::unexplained_failure(record, &analysis.fault_windows) {
        let message = format!("{failure}, at {}", time(record, failure.at_us));
        return match gap_before_timeout(record, failure) {
            Some(gap) => check.result(
                Verdict::Incomplete,
                format!("{message}, but {}", describe_gap(gap)),
            ),
            None => check.result(Verdict::Error, message),
        };
    }

    if let Some(message) = counters::unknown_restart(record) {
        return check.result(Verdict::Error, message);
    }
    if record.monitoring.samples.is_empty() && record.setup.samples != Samples::None {
        return unseen(check);
    }

    let is_end = |change: &Change| change.failure() == Some(ServerFailure::Ended);
    if record.changes.iter().any(is_end) {
        check.passed("only injected faults ended processes")
    } else {
        check.passed("no process ended by itself")
    }
}

/// Returns the gap in which the timeout of a server's start or stop has expired, if the failure is such a timeout.
fn gap_before_timeout(record: &Record, failure: &Change) -> Option<Span> {
    if !matches!(
        failure.failure()?,
        ServerFailure::NoStart | ServerFailure::NoStop
    ) {
        return None;
    }
    // The lab notices an expired timeout as soon as it runs again.
    let noticed_us = record.log[record.position_in_log(failure)?].at_us;
    let second_before = Span::new(noticed_us.saturating_sub(1_000_000), noticed_us);
    record
        .gaps
        .iter()
        .copied()
        .find(|gap| gap.overlaps(second_before))
}

/// Checks that every injected fault fired.
fn faults(record: &Record) -> CheckResult {
    let check = Check::Faults;
    let is_fault = |change: &Change| change.fault_kind().is_some();
    if !record.is_ended() && record.changes.iter().any(is_fault) {
        let message = "how often each fault fired is counted only at the end";
        return check.result(Verdict::Incomplete, message);
    }

    let counts = record.fired.as_deref().unwrap_or_default();
    let idle = record.idle_faults();
    if counts.is_empty() {
        check.passed("there is none whose effect is counted")
    } else if idle.is_empty() {
        check.passed(format!("all {} fired", counts.len()))
    } else {
        let message = format!("never fired: {}", idle.join(", "));
        check.result(Verdict::Vacuous, message)
    }
}

/// Checks that a write was acknowledged. Otherwise there was nothing to lose.
fn acknowledged(
    record: &Record,
    analysis: &Analysis,
    history: Option<&HistoryReport>,
) -> CheckResult {
    // Count the writes in the history, because the counts of a load lack the single operations of a scenario. If the
    // run's own clients have no acknowledged write, take those of other clients, from the servers' logs.
    let writes = history.map(|history| match history.writes {
        0 => history.added.iter().filter(|write| write.is_done()).count() as u64,
        writes => writes,
    });
    let in_history = record
        .history
        .iter()
        .filter(|operation| operation.is_done())
        .count() as u64;
    let done = in_history
        .max(analysis.clients.done)
        .max(writes.unwrap_or(0));
    if done == 0 || writes == Some(0) {
        let missing = if done == 0 { "operation" } else { "write" };
        let message =
            format!("no {missing} was acknowledged, so the run proves nothing about lost data");
        return Check::Acknowledged.result(Verdict::Vacuous, message);
    }

    Check::Acknowledged.passed(counted(grouped(done), "operation"))
}

/// Checks that no write timed out before anything was done to the cluster. Such a write does not violate
/// linearizability, which allows any outcome for it, but no fault explains it. Returns `None` if there is none.
fn answers(record: &Record) -> Option<CheckResult> {
    // Clients stop retrying a little before their timeout, so nine tenths of it already count as a timeout.
    let patience_us = micros(REQUEST_TIMEOUT) * 9 / 10;
    let timeouts = record.history.iter().filter_map(|operation| {
        let gave_up_us = operation.gave_up_us?;
        let waited_us = gave_up_us.saturating_sub(operation.start_us);
        (waited_us >= patience_us && !record.is_held_up(operation)).then_some(gave_up_us)
    });
    let at_us = timeouts.min()?;

    let first_change = record.changes.first();
    let is_changed = first_change.is_some_and(|change| change.at_us <= at_us);
    if is_changed || expected_failures::has_faults(record, at_us) {
        return None;
    }
    let message = format!(
        "a write timed out at {}, before any fault was injected: see the servers' logs",
        time(record, at_us)
    );
    Some(Check::Answers.result(Verdict::Incomplete, message))
}

fn panics(record: &Record) -> CheckResult {
    match &record.panics[..] {
        [] if !record.is_ended() => {
            Check::Panics.result(Verdict::Incomplete, "the logs are read only at the end")
        }
        [] if record
            .log
            .iter()
            .any(|entry| matches!(entry.fact, Fact::LogMissing(_))) =>
        {
            Check::Panics.result(
                Verdict::Incomplete,
                "unknown, because the log of a server is gone",
            )
        }
        [] => Check::Panics.passed("none in the server logs"),
        [first, ..] => Check::Panics.result(
            Verdict::Error,
            format!("{} in all; {}", record.panics.len(), brief(first)),
        ),
    }
}
