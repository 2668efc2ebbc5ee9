//! The checks of a run that need only its record.

use std::collections::BTreeMap;

use raftlab_judge::history::HistoryReport;
use raftlab_judge::journals::brief;
use raftlab_node::role::Role;
use raftlab_observe::Sample;
use raftlab_units::format::{grouped, seconds};
use raftlab_units::micros;
use raftlab_viewer::Verdict;

use super::{Analysis, Check, CheckResult, Replay, clusters, excuses};
use crate::record::{Change, Fact, Record, Samples, ServerFailure};
use crate::recording::REQUEST_TIMEOUT;

/// Returns the results of all checks but that of the scenario.
pub fn all(
    record: &Record,
    analysis: &Analysis,
    replay: Option<&Replay>,
    history: Option<&HistoryReport>,
) -> Vec<CheckResult> {
    let mut results = vec![shutdown(record)];
    match replay {
        Some(replay) => results.extend(replay.checks.iter().cloned()),
        None => results
            .push(Check::Replay.result(Verdict::Incomplete, "the servers recorded no journals")),
    }
    results.extend(violations(record));
    // A session of the web lab may have no clients.
    let has_clients = record.has_clients();
    results.extend(has_clients.then(|| {
        match history {
            Some(history) => Check::Linearizability.result(history.verdict, &history.summary),
            None => Check::Linearizability
                .result(Verdict::Incomplete, "the clients' history was not checked"),
        }
    }));
    results.extend(clusters::backups(record));
    results.extend([leaders(record), terms(record)]);
    results.extend((record.setup.samples != Samples::None).then(|| commits(record)));
    results.push(faults(record));
    results.extend(has_clients.then(|| acknowledged(analysis, history)));
    results.extend(answers(record));
    results.extend([processes(record, analysis), panics(record)]);
    results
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
            Fact::ImpossibleReply(message) => (Check::Replies, message),
            Fact::DamagedSnapshot(message) => (Check::Snapshots, message),
            _ => return None,
        };
        Some(check.result(
            Verdict::Violated,
            format!("{message}, at {}", time(record, entry.at_us)),
        ))
    })
}

/// Checks that each term has at most one leader, by the servers' events and samples.
fn leaders(record: &Record) -> CheckResult {
    let check = Check::Property("one leader per term");
    let clusters = record.clusters();
    // For each cluster, term and leader: when it was first seen, and by which other server.
    let mut seen: BTreeMap<_, BTreeMap<&str, (u64, Option<&str>)>> = BTreeMap::new();
    let mut see = |term: u64, leader, (at_us, witness)| {
        let cluster = clusters
            .iter()
            .position(|cluster| cluster.period_us.contains(&at_us));
        seen.entry((cluster, term))
            .or_default()
            .entry(leader)
            .or_insert((at_us, witness));
    };
    for line in &record.monitoring.events {
        let event = &line.event;
        if line.role() == Some(Role::Leader) {
            see(event.term, &event.server, (line.at_us, None));
        } else if let Some(leader) = line.leader() {
            see(event.term, leader, (line.at_us, Some(&event.server)));
        }
    }
    for sample in record
        .monitoring
        .samples
        .iter()
        .filter(|sample| sample.role == Some(Role::Leader))
    {
        see(
            sample.term.unwrap_or(0),
            &sample.server,
            (sample.at_us, None),
        );
    }
    if let Some(((_, term), leaders)) = seen.iter().find(|(_, leaders)| leaders.len() > 1) {
        let led = leaders.iter().map(|(leader, (at_us, witness))| {
            let witness =
                witness.map_or(String::new(), |witness| format!(" according to {witness}"));
            format!("{leader} led{witness} at {}", time(record, *at_us))
        });
        let led: Vec<_> = led.collect();
        return check.result(
            Verdict::Violated,
            format!("term {term} has {} leaders: {}", led.len(), led.join(", ")),
        );
    }
    match seen.len() {
        0 => check.result(Verdict::Vacuous, "no leader was ever elected"),
        terms => check.passed(format!("{terms} terms with a leader")),
    }
}

/// Checks that the term of a server never decreases, not even by a restart, unless its disk was replaced.
fn terms(record: &Record) -> CheckResult {
    let check = Check::Property("terms never decrease");
    let (events, samples) = (&record.monitoring.events, &record.monitoring.samples);
    // Our servers report a term before it is durable, so the end of a process may take it back. The replay of the journals
    // knows which term was durable, and without journals the run is incomplete.
    let may_lose_term = |change: &&Change| {
        change.replaces_disk()
            || change.begins_cluster()
            || (record.setup.system.is_none() && (change.crashed.is_some() || change.is_stop()))
    };
    let losses: Vec<_> = record.changes.iter().filter(may_lose_term).collect();
    let on_disk = |(server, at_us, term)| {
        let affects_server = |change: &Change| change.is_at(server) || change.begins_cluster();
        let mut before = losses
            .iter()
            .filter(|change| change.at_us <= at_us && affects_server(change));
        let count = before.clone().count();
        // A reading at the very moment of a loss may be from either side of it.
        before
            .all(|change| change.at_us < at_us)
            .then_some(((server, count), at_us, term))
    };
    let reported = events
        .iter()
        .map(|line| (line.event.server.as_str(), line.at_us, line.event.term));
    let answered = samples
        .iter()
        .filter_map(|sample| Some((sample.server.as_str(), sample.at_us, sample.term?)));
    // Events and samples arrive on different connections, and may overtake each other. So each list is checked by itself.
    match decrease(reported.filter_map(on_disk)).or_else(|| decrease(answered.filter_map(on_disk)))
    {
        Some(((server, _), at_us, before, after)) => {
            let message = format!(
                "{server} went from term {before} to term {after} at {}",
                time(record, at_us)
            );
            check.result(Verdict::Violated, message)
        }
        None if events.is_empty() && samples.is_empty() => unseen(check),
        None => {
            let [events, samples] =
                [events.len(), samples.len()].map(|count| grouped(count as u64));
            check.passed(format!("in {events} events and {samples} samples"))
        }
    }
}

/// Returns the first value that is lower than the one before it: whose it is, its time, and both values.
fn decrease<Whose: Ord + Copy>(
    mut readings: impl Iterator<Item = (Whose, u64, u64)>,
) -> Option<(Whose, u64, u64, u64)> {
    let mut last = BTreeMap::new();
    readings.find_map(|(whose, at_us, value)| {
        last.insert(whose, value)
            .filter(|before| value < *before)
            .map(|before| (whose, at_us, before, value))
    })
}

/// Checks that commitIndex never decreases while a process runs. After a restart it starts from the snapshot.
fn commits(record: &Record) -> CheckResult {
    let check = Check::Property("commitIndex never decreases");
    let is_decrease = |(before, after): &(&Sample, &Sample)| {
        after.commit < before.commit
            && !is_another_process(before, after)
            && !is_ended_between(record, before, after)
    };
    if let Some((before, after)) =
        successive(record, |sample| sample.commit.is_some()).find(is_decrease)
    {
        let [from, to] = [before, after].map(|sample| sample.commit.unwrap_or(0));
        let message = format!(
            "{} went from {from} to {to} at {}",
            after.server,
            time(record, after.at_us)
        );
        return check.result(Verdict::Violated, message);
    }
    if record
        .monitoring
        .samples
        .iter()
        .all(|sample| sample.commit.is_none())
    {
        return unseen(check);
    }
    check.passed("in the samples of every incarnation")
}

/// Returns each sample that `counts` together with the previous one of its server.
fn successive(
    record: &Record,
    counts: fn(&Sample) -> bool,
) -> impl Iterator<Item = (&Sample, &Sample)> {
    let mut last = BTreeMap::new();
    let samples = record
        .monitoring
        .samples
        .iter()
        .filter(move |sample| counts(sample));
    samples.filter_map(move |sample| Some((last.insert(&sample.server, sample)?, sample)))
}

/// Returns whether the server was restarted between two samples: a process's CPU time never decreases.
fn is_another_process(before: &Sample, after: &Sample) -> bool {
    after
        .cpu_seconds
        .zip(before.cpu_seconds)
        .is_some_and(|(after, before)| after < before)
}

/// Returns whether the server was killed, stopped or started between two samples. A stopping server may still answer once.
fn is_ended_between(record: &Record, before: &Sample, after: &Sample) -> bool {
    let mut between = record
        .changes
        .iter()
        .filter(|change| (before.at_us..=after.at_us).contains(&change.at_us));
    between.any(|change| change.is_at(&before.server) && (change.is_down() || change.is_start()))
}

/// Checks that every process started, ran and stopped as it was told, unless a fault kept it from that.
fn processes(record: &Record, analysis: &Analysis) -> CheckResult {
    let check = Check::Processes;
    if let Some(failure) = excuses::unexplained_failure(record, analysis) {
        return check.result(
            Verdict::Error,
            format!("{failure}, at {}", time(record, failure.at_us)),
        );
    }
    let mut answers = successive(record, |sample| sample.reachable);
    if let Some((_, after)) = answers.find(|(before, after)| {
        is_another_process(before, after) && !is_ended_between(record, before, after)
    }) {
        let message = format!(
            "{} restarted before {} without a command",
            after.server,
            time(record, after.at_us)
        );
        return check.result(Verdict::Error, message);
    }
    if record.monitoring.samples.is_empty() && record.setup.samples != Samples::None {
        return unseen(check);
    }
    let has_ended = record
        .changes
        .iter()
        .any(|change| change.failure() == Some(ServerFailure::Ended));
    check.passed(if has_ended {
        "only injected faults ended processes"
    } else {
        "no process ended by itself"
    })
}

/// Checks that every injected fault fired.
fn faults(record: &Record) -> CheckResult {
    if !record.is_ended()
        && record
            .changes
            .iter()
            .any(|change| change.fault_kind().is_some())
    {
        return Check::Faults.result(
            Verdict::Incomplete,
            "how often each fault fired is counted only at the end",
        );
    }
    let counts = record.fired.as_deref().unwrap_or_default();
    let idle: Vec<_> = counts
        .iter()
        .filter(|count| count.fired == 0)
        .map(|count| count.fault.as_str())
        .collect();
    match (idle.as_slice(), counts.len()) {
        ([], 0) => Check::Faults.passed("no faults injected"),
        ([], all) => Check::Faults.passed(format!("all {all} fired")),
        _ => Check::Faults.result(
            Verdict::Vacuous,
            format!("never fired: {}", idle.join(", ")),
        ),
    }
}

fn acknowledged(analysis: &Analysis, history: Option<&HistoryReport>) -> CheckResult {
    // Single operations of a scenario are in the history, but not in the seconds of a load.
    let writes = history.map(|history| match history.writes {
        0 => history.added.iter().filter(|write| write.is_done()).count() as u64,
        writes => writes,
    });
    let done = analysis.clients.done.max(writes.unwrap_or(0));
    if done == 0 || writes == Some(0) {
        let missing = if done == 0 { "operation" } else { "write" };
        let message =
            format!("no {missing} was acknowledged, so the run proves nothing about lost data");
        return Check::Acknowledged.result(Verdict::Vacuous, message);
    }
    let writes = writes.map_or(String::new(), |writes| {
        format!(", {} of them writes", grouped(writes))
    });
    Check::Acknowledged.passed(format!("{} operations{writes}", grouped(done)))
}

/// Returns a result only if a write timed out before anything was done to the cluster. The history allows any outcome for
/// such a write, but nothing explains it.
fn answers(record: &Record) -> Option<CheckResult> {
    // Clients stop retrying a little before their timeout.
    let patience_us = micros(REQUEST_TIMEOUT) * 9 / 10;
    let timeouts = record.history.iter().filter_map(|operation| {
        operation
            .gave_up_us
            .filter(|at_us| at_us.saturating_sub(operation.start_us) >= patience_us)
    });
    let is_changed = |at_us| {
        record
            .changes
            .first()
            .is_some_and(|change| change.at_us <= at_us)
    };
    let at_us = timeouts
        .min()
        .filter(|at_us| !is_changed(*at_us) && !excuses::has_faults(record, *at_us))?;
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
        [] => Check::Panics.passed("none in the server logs"),
        [first, ..] => Check::Panics.result(
            Verdict::Error,
            format!("{} in all; {}", record.panics.len(), brief(first)),
        ),
    }
}

/// Returns the result of a check for which there is no data.
fn unseen(check: Check) -> CheckResult {
    check.result(Verdict::Vacuous, "no server ever answered")
}

/// Formats a moment as the time since the start of the run.
fn time(record: &Record, at_us: u64) -> String {
    seconds(record.since_start(at_us))
}
