//! Consequences of each fault: the next leader, the time until a restarted server answers, a new configuration. And the
//! results of the whole run.

use raftlab_api::event::EventKind;
use raftlab_common::format::{duration, enumerated, float, grouped, latency, seconds};
use raftlab_scenario::{Command, Expect, Expected, ExpectedOutcome, Fault, Proposal};
use raftlab_viewer::stream::Kind;
use raftlab_workload::operation::Action;

use super::causes::{Cause, Effect, names};
use super::failovers::Failover;
use super::phases::Requests;
use super::{Analysis, Replay};
use crate::monitoring::roles::{Leadership, leader_at};
use crate::monitoring::{EventLine, Span};
use crate::record::fault_windows::FaultWindow;
use crate::record::measured::{Measurement, whole};
use crate::record::{Change, ChangeKind, Record, ServerFailure};
use crate::recording::SAMPLES_EVERY_US;

/// Maximum time between a membership change and a server's report of the new
/// configuration, in microseconds.
const MEMBERS_WITHIN_US: u64 = 5_000_000;

/// Factor and least time in microseconds by which the median latency must rise to be worth telling.
const SLOWDOWN_FACTOR: u64 = 5;
const SLOWDOWN_MIN_US: u64 = 20_000;

/// Number of faults after which the search for such a rise ends. Each needs a pass over the whole history.
const SLOWDOWNS_TRIED_MAX: usize = 10;

/// Returns the most important results of a run, as at most two sentences without a full stop. What the scenario expected
/// comes first, because that is its subject.
pub fn results(record: &Record, analysis: &Analysis, replay: Option<&Replay>) -> Vec<String> {
    // Each helper below returns a sentence if it applies to this run. Only the first two sentences are kept, so the
    // order is their priority. `truncation` and `steady` each appear twice, because their priority varies. A log
    // truncation ranks high if the scenario expects one. A time with one steady leader ranks high if it follows a
    // remedy: the scenario's last intervention, such as moving a log off a slow disk.
    let truncation = replay.and_then(first_truncation);
    let expects_truncation =
        expected(record).any(|(_, expect)| matches!(expect.what, Expected::Truncated(_)));
    let steady = steady_leader(record);

    // What the scenario is about.
    let mut results = Vec::new();
    results.extend(read_latencies(record));
    results.extend(read_rates(record));
    results.extend(blocked_write(record, analysis));
    results.extend(failed_request(record, analysis));
    if expects_truncation {
        results.extend(truncation.clone());
    }
    results.extend(expected_value(record, analysis));
    if let Some(steady) = &steady
        && steady.is_remedy
    {
        results.push(steady.text.clone());
    }

    // What else has happened to the cluster.
    results.extend(long_outage(record, analysis));
    results.extend(first_failover(record, analysis));
    results.extend(failed_proposal(record, analysis));
    results.extend(slowdown(record, analysis));
    if !expects_truncation {
        results.extend(truncation);
    }
    results.extend(last_installed_snapshot(record));
    results.extend(change_of_members(analysis));
    results.extend(absent_voters(record, analysis));

    // What can be said of almost any run: what followed its faults, and that the servers agree.
    let has_outage = analysis
        .outages
        .iter()
        .any(|outage| outage.is_notable(record));
    match &analysis.fault_windows[..] {
        _ if has_outage || !results.is_empty() => {}
        [] => {}
        [only] => results.push(format!(
            "`{}`: {}",
            only.change,
            followed(record, analysis, only.index)
        )),
        _ => results.push("No fault has caused an outage".into()),
    }
    if let Some(steady) = steady
        && !steady.is_remedy
    {
        results.push(steady.text);
    }
    results.extend(replay.and_then(same_entries_applied));

    // An outage at the end has a sentence of its own, which comes first.
    results.truncate(2 - usize::from(analysis.final_outage(record).is_some()));
    results
}

fn first_truncation(replay: &Replay) -> Option<String> {
    let mut events = replay.events.list.iter();
    let truncation = events.find(|event| event.kind == Kind::Truncate)?;
    Some(truncation.label.clone())
}

/// Describes the longest outage, unless it is no more than a change of leader, or a restart.
fn long_outage(record: &Record, analysis: &Analysis) -> Option<String> {
    let outage = analysis.longest_past_outage(record)?;
    let is_failover = |cause: &Cause| {
        let mut failovers = analysis.failovers.iter();
        failovers.any(|failover| failover.faults == cause.faults && failover.next.is_some())
            && cause.effect < Effect::SlowMajority
            && outage.unused_majority.is_none()
    };
    let is_restart = |cause: &Cause| {
        let is_part = |index: &usize| {
            matches!(
                record.command_of(&record.changes[*index]),
                Some(Command::Restart { .. })
            )
        };
        cause.faults.iter().all(is_part)
    };
    let is_told = outage
        .cause
        .as_ref()
        .is_some_and(|cause| is_failover(cause) || is_restart(cause));
    (!is_told).then(|| outage.describe(record))
}

/// Describes the first change of leader that a fault has caused. An orderly restart is no such fault.
fn first_failover(record: &Record, analysis: &Analysis) -> Option<String> {
    let is_caused = |failover: &&Failover| {
        let cause = failover.fault.map(|index| &record.changes[index]);
        cause
            .is_some_and(|cause| !cause.is_stop() && cause.failure() != Some(ServerFailure::NoStop))
    };
    let caused: Vec<_> = analysis.failovers.iter().filter(is_caused).collect();
    let first = caused.first()?;

    let successor = match (&first.next, first.took_us()) {
        // The old leader led until the election, so there is no time without a leader to report.
        (Some(next), Some(0)) => format!("; {} takes over", next.server),
        (Some(next), Some(took_us)) => {
            format!("; {} leads {} later", next.server, duration(took_us))
        }
        _ => String::new(),
    };
    let others = match caused.len() {
        1 => String::new(),
        count => format!(", the first of {count} failovers"),
    };
    Some(format!(
        "{} loses leadership: {}{successor}{others}",
        first.server, first.cause
    ))
}

/// Describes the first request for a change that was made only once, and has failed.
fn failed_proposal(record: &Record, analysis: &Analysis) -> Option<String> {
    let has_given_up = |transfer: &Change| {
        let mut later = record
            .monitoring
            .events
            .iter()
            .filter(|line| line.at_us >= transfer.at_us);
        is_transfer(transfer)
            && later.any(|line| matches!(line.event.kind, EventKind::TransferFailed { .. }))
    };
    let mut changes = record.changes.iter().enumerate();
    let (index, request) = changes.find(|(index, change)| {
        change.fault().is_some() && (refusal(record, *index).is_some() || has_given_up(change))
    })?;
    let consequence = followed(record, analysis, index);
    Some(format!("After `{request}`, {consequence}"))
}

/// Describes the first time at which the clients' latency has risen sharply, and names the slow disks and links that have
/// been added then. A fault whose delay is much shorter than the rise is not named.
fn slowdown(record: &Record, analysis: &Analysis) -> Option<String> {
    let delay_us = |window: &FaultWindow| match window.change.fault()? {
        Fault::Disk { fault, .. } => Some(1000.0 * (fault.sync_delay_ms + fault.sync_jitter_ms)),
        Fault::Link { fault, .. } => Some(1000.0 * (fault.delay_ms + fault.jitter_ms)),
        _ => None,
    };
    let healthy = Span::new(
        record.start_us,
        analysis.fault_windows.first()?.span.from_us,
    );
    let before_us = Requests::of(record, healthy).p50_us?;

    let windows = analysis.fault_windows.iter();
    let delays =
        windows.filter(|window| delay_us(window).is_some_and(|us| us >= float(SLOWDOWN_MIN_US)));
    delays.clone().take(SLOWDOWNS_TRIED_MAX).find_map(|first| {
        // The period ends with the next change, but not with those of the same moment.
        let together_us = first.span.from_us + SAMPLES_EVERY_US;
        let next = record
            .changes
            .iter()
            .find(|change| change.at_us > together_us);
        let period = Span::new(
            first.span.from_us,
            next.map_or(record.end_us, |next| next.at_us),
        );
        let after_us = Requests::of(record, period).p50_us?;
        if after_us < SLOWDOWN_FACTOR * before_us || after_us < before_us + SLOWDOWN_MIN_US {
            return None;
        }

        let is_named = |window: &&FaultWindow| {
            (first.span.from_us..=together_us).contains(&window.span.from_us)
                && delay_us(window).is_some_and(|us| 10.0 * us >= float(after_us))
        };
        let faults: Vec<_> = delays
            .clone()
            .filter(is_named)
            .map(|window| window.index)
            .collect();
        let (before, after) = (duration(before_us), duration(after_us));
        (!faults.is_empty()).then(|| {
            format!(
                "After {}, the median latency is {after} instead of {before}",
                names(record, &faults)
            )
        })
    })
}

/// Names the voters that a working cluster does without at the end of the run.
fn absent_voters(record: &Record, analysis: &Analysis) -> Option<String> {
    let (voters, faults) = analysis
        .conditions(record)
        .absent_voters(record.stopping_us().saturating_sub(1));

    // The loss of a leader has a sentence of its own.
    let is_told = |index: &usize| {
        analysis
            .failovers
            .iter()
            .any(|failover| failover.fault == Some(*index))
    };
    if faults.iter().all(is_told) || analysis.final_outage(record).is_some() {
        return None;
    }
    Some(format!(
        "After {}, the cluster works without {}",
        names(record, &faults),
        enumerated(voters)
    ))
}

fn last_installed_snapshot(record: &Record) -> Option<String> {
    let mut events = record.monitoring.events.iter();
    let line = events.rfind(|line| matches!(line.event.kind, EventKind::Restored { .. }))?;
    Some(format!("{} {}", line.event.server, line.event))
}

/// Describes the first configuration and the last, if their members differ, and a larger one in between.
fn change_of_members(analysis: &Analysis) -> Option<String> {
    let all = &analysis.configurations;
    let first = &all.first()?.members;
    let last = &all.last()?.members;

    let most_voters = all.iter().map(|step| step.members.voters.len()).max()?;
    if most_voters > first.voters.len().max(last.voters.len()) {
        return Some(format!(
            "{first} grows to {most_voters} voters, and shrinks to {last}"
        ));
    }
    let differs = first.voters != last.voters || first.learners != last.learners;
    differs.then(|| format!("{first} becomes {last}"))
}

/// Lists the median latency of each read-only measurement with one client.
fn read_latencies(record: &Record) -> Option<String> {
    let median = |row: &Measurement| {
        let interval = row.interval(|sample| Some(sample.read_p50_ms))?;
        Some(latency(interval.mean * 1000.0))
    };
    measured(record, "Median of reads", |clients| clients == 1, median)
}

/// Lists the throughput of each read-only measurement with several clients.
fn read_rates(record: &Record) -> Option<String> {
    let rate = |row: &Measurement| {
        let interval = row.interval(|sample| Some(sample.operations_per_second))?;
        Some(whole(interval.mean))
    };
    let title = "Reads per second of several clients";
    measured(record, title, |clients| clients > 1, rate)
}

/// Formats `figure` for each read-only measurement whose number of clients `is_wanted`.
fn measured(
    record: &Record,
    title: &str,
    is_wanted: fn(u32) -> bool,
    figure: fn(&Measurement) -> Option<String>,
) -> Option<String> {
    let mut figures = Vec::new();
    for row in &record.measured.rows {
        let (_, writes) = row.load.reads;
        if writes == 0
            && is_wanted(row.load.clients)
            && let Some(figure) = figure(row)
        {
            figures.push(format!("{} {figure}", row.name));
        }
    }
    (!figures.is_empty()).then(|| format!("{title}: {}", figures.join(", ")))
}

/// Returns the expectations of the scenario, each with its position among the commands.
///
/// There are none if the run did not meet all of them.
fn expected(record: &Record) -> impl Iterator<Item = (usize, &Expect)> {
    let is_met =
        record.stopped.is_none() && record.expectations.iter().all(|checked| checked.holds);
    let commands = record.setup.commands().enumerate();
    commands.filter_map(move |(position, command)| match command {
        Command::Expect(expect) if is_met => Some((position, expect)),
        _ => None,
    })
}

/// Names a request that the scenario expected to fail.
fn failed_request(record: &Record, analysis: &Analysis) -> Option<String> {
    expected(record).find_map(|(_, expect)| {
        let Expected::Outcome {
            name,
            outcome: ExpectedOutcome::Failed,
        } = &expect.what
        else {
            return None;
        };
        let request = analysis.request(name)?;
        let what = if request.action == Action::Get {
            "read"
        } else {
            "write"
        };
        let reason = request
            .reason
            .as_ref()
            .map_or(String::new(), |reason| format!(": {reason}"));
        Some(format!("The {what} of {} fails{reason}", request.key))
    })
}

/// Names a write that the scenario expected to get no answer because of a partition, and not because of a crash.
fn blocked_write(record: &Record, analysis: &Analysis) -> Option<String> {
    let is_partition = |window: &FaultWindow| {
        matches!(
            window.change.fault(),
            Some(Fault::Partition { .. } | Fault::Isolate(_))
        )
    };
    if !analysis.fault_windows.iter().all(is_partition) {
        return None;
    }

    expected(record).find_map(|(_, expect)| {
        let Expected::Outcome {
            name,
            outcome: ExpectedOutcome::Unknown,
        } = &expect.what
        else {
            return None;
        };
        let request = analysis.request(name)?;
        let Action::Put(value) = &request.action else {
            return None;
        };
        let mut windows = analysis.fault_windows.iter();
        let cut = &windows
            .rfind(|window| window.span.covers(request.start_us))?
            .change;
        Some(format!(
            "After `{cut}`, the minority cannot commit {} = {value}",
            request.key
        ))
    })
}

/// Describes the last value that the scenario expected, on all servers or as the result of a read. If a leader crashed
/// after the write of that value was confirmed, the text says that the value survived the crash. Otherwise there is a
/// text only for a value that was expected on all servers.
fn expected_value(record: &Record, analysis: &Analysis) -> Option<String> {
    // Each item is a key, its value, and whether the value was expected on all servers.
    let values = expected(record).filter_map(|(_, expect)| match &expect.what {
        Expected::Value {
            key,
            value: Some(value),
            at: None,
        } => Some((key, value, true)),
        Expected::Outcome {
            name,
            outcome: ExpectedOutcome::Read(Some(value)),
        } => Some((&analysis.request(name)?.key, value, false)),
        _ => None,
    });
    let (key, value, is_everywhere) = values.last()?;

    let put = Action::Put(value.clone());
    let mut requests = analysis.requests.iter().map(|(_, request)| request);
    let write = requests.find(|request| request.key == *key && request.action == put)?;
    if !write.is_done() {
        return None;
    }
    let confirmed_us = write.end_us?;

    let mut causes = analysis
        .failovers
        .iter()
        .filter_map(|failover| record.changes.get(failover.fault?));
    match causes.find(|cause| cause.is_down() && cause.at_us > confirmed_us) {
        Some(crash) => Some(format!("{key} = {value} survives `{crash}`")),
        None if is_everywhere => Some(format!("{key} = {value} on all servers")),
        None => None,
    }
}

/// A time for which the scenario expected one leader.
struct SteadyLeader {
    /// Description of that time, and of the change before it.
    text: String,
    /// True if that change is a remedy: it is the last one, and does not simply heal the cluster.
    is_remedy: bool,
}

/// Returns the longest time for which the scenario expected one leader after a change.
fn steady_leader(record: &Record) -> Option<SteadyLeader> {
    let steady = expected(record).filter(|(_, expect)| expect.what == Expected::SameLeader);
    let (position, expect) = steady.max_by_key(|(_, expect)| expect.within)?;
    let commands: Vec<_> = record.setup.commands().collect();
    let (earlier, later) = commands.split_at(position);

    let change = earlier
        .iter()
        .rfind(|command| matches!(command, Command::Fault(_) | Command::Member(_)))?;
    // A stable new leader after a crash is not worth a headline.
    if matches!(change, Command::Fault(Fault::Kill(_))) {
        return None;
    }

    let is_intervention =
        |command: &&Command| matches!(command, Command::Fault(fault) if *fault != Fault::Heal);
    let seconds = expect.within.as_secs_f64();
    Some(SteadyLeader {
        text: format!("One leader for {seconds} s after `{change}`"),
        is_remedy: is_intervention(change) && !later.iter().any(is_intervention),
    })
}

/// Describes how many servers have applied the same entries.
fn same_entries_applied(replay: &Replay) -> Option<String> {
    let servers = || replay.figures.servers.values();
    let longest = servers().max_by_key(|server| server.applied)?;
    let same = servers()
        .filter(|server| server.digest == longest.digest)
        .count();
    let entries = match longest.applied {
        1 => "entry".to_string(),
        applied => format!("{} entries", grouped(applied)),
    };
    (same > 1).then(|| format!("{same} servers apply the same {entries}"))
}

/// Describes the consequence of a fault or change, by its index in [`Record::changes`]. May be empty.
pub fn followed(record: &Record, analysis: &Analysis, index: usize) -> String {
    let Some(change) = record.changes.get(index) else {
        return String::new();
    };
    if let Some(refusal) = refusal(record, index) {
        refusal.to_string()
    } else if change.is_start() {
        after_start(record, change)
    } else if is_transfer(change) {
        after_transfer(record, analysis, change)
    } else if change.is_reconfiguration() {
        after_membership_change(record, change)
    } else if change.is_repair() {
        after_repair(analysis, index, change)
    } else if change.fault_kind().is_some() {
        after_fault(record, analysis, index, change)
    } else {
        String::new()
    }
}

/// Returns the refusal of the change at `index` in [`Record::changes`], if that is a request and has one.
fn refusal(record: &Record, index: usize) -> Option<&Change> {
    let request @ Fault::Propose(proposal) = record.changes[index].fault()? else {
        return None;
    };
    let later = record.changes[index + 1..].iter();
    let mut until_repeated = later.take_while(|change| change.fault() != Some(request));
    until_repeated.find(|change| {
        matches!(&change.kind, ChangeKind::Refused { proposal: refused, .. } if refused == proposal)
    })
}

fn is_transfer(change: &Change) -> bool {
    change.kind == ChangeKind::Transferred
        || matches!(
            change.fault(),
            Some(Fault::Propose(Proposal::MoveLeader(_)))
        )
}

/// Describes what a fault did to the server that was leader then. `fault` is at `index` in [`Record::changes`].
fn after_fault(record: &Record, analysis: &Analysis, index: usize, fault: &Change) -> String {
    let caused_outage = analysis.outages.iter().find(|outage| {
        let is_cause = outage
            .cause
            .as_ref()
            .is_some_and(|cause| cause.faults.contains(&index));
        is_cause && outage.is_notable(record)
    });
    let outage = caused_outage.map(|outage| {
        format!(
            "an outage of {}: {}",
            duration(outage.span.us()),
            outage.why(record)
        )
    });
    let Some(leader) = leader_at(&analysis.leaderships, fault.at_us) else {
        return outage.unwrap_or("no leader then".into());
    };

    // If this fault has deposed the leader, say how long the cluster took to elect a successor. The fault must be the
    // direct cause: it took the leader's followers away, and did not only make one candidate time out.
    let is_caused = |failover: &&Failover| {
        failover.fault == Some(index) && failover.is_direct && failover.term == leader.term
    };
    if let Some(failover) = analysis.failovers.iter().find(is_caused) {
        let successor = match &failover.next {
            Some(next) => {
                let took = duration(next.span.from_us.saturating_sub(fault.at_us));
                format!("{} leads term {} after {took}", next.server, next.term)
            }
            None => "no new leader".to_string(),
        };
        return format!("{} led term {}; {successor}", leader.server, leader.term);
    }

    if let Some(outage) = outage {
        return outage;
    }

    // The fault did not depose the leader. But something else may have, while the fault was in force.
    let window = analysis
        .fault_windows
        .iter()
        .find(|window| window.index == index);
    let healed_us = window.map_or(record.end_us, |window| window.span.until_us);
    // A window can have length zero, so the first comparison does not follow from the second.
    let keeps_role = leader.span.until_us > fault.at_us && leader.span.until_us >= healed_us;
    // A leader that is cut off can keep its role although another server was elected.
    let is_replaced = analysis
        .leaderships
        .iter()
        .any(|led| led.term > leader.term && led.span.from_us <= healed_us);

    let Leadership { server, term, .. } = leader;
    if is_replaced || !keeps_role {
        // The leadership ended for another reason, so say only who led when the fault was injected.
        format!("{server} was leader in term {term}")
    } else {
        format!("{server} stayed leader in term {term}")
    }
}

/// Describes when a started server answered, and when it had every entry that was committed at its start.
fn after_start(record: &Record, start: &Change) -> String {
    let samples = &record.monitoring.samples;
    let since_start = || {
        samples
            .iter()
            .filter(|sample| sample.at_us >= start.at_us && start.is_at(&sample.server))
    };
    let Some(first_answer) = since_start().find(|sample| sample.reachable) else {
        return "never answered".into();
    };
    let answered = format!(
        "answers after {}",
        duration(first_answer.at_us - start.at_us)
    );

    let before = samples.iter().filter(|sample| sample.at_us <= start.at_us);
    let committed = before.filter_map(|sample| sample.commit).max().unwrap_or(0);

    // Count the server as caught up only if that happens before this process ends.
    let end = record.changes.iter().find(|change| {
        change.at_us > start.at_us && change.server == start.server && change.is_down()
    });
    let end_us = end.map_or(u64::MAX, |end| end.at_us);
    let caught_up =
        since_start().find(|sample| sample.commit >= Some(committed) && sample.at_us < end_us);

    let committed = grouped(committed);
    match caught_up {
        Some(sample) => {
            let took = duration(sample.at_us - start.at_us);
            format!("{answered}, catches up to index {committed} after {took}")
        }
        None => format!("{answered}, never catches up to index {committed}"),
    }
}

/// Describes when the target of a leadership transfer was elected, or that the leader gave up before.
fn after_transfer(record: &Record, analysis: &Analysis, transfer: &Change) -> String {
    let mut leaderships = analysis.leaderships.iter();
    let elected =
        leaderships.find(|led| led.span.from_us >= transfer.at_us && transfer.is_at(&led.server));

    let is_failure = |line: &&EventLine| {
        let is_about_target = matches!(&line.event.kind, EventKind::TransferFailed { successor } if transfer.is_at(successor));
        let is_before_election = elected.is_none_or(|led| line.at_us < led.span.from_us);
        is_about_target && transfer.at_us <= line.at_us && is_before_election
    };
    if let Some(EventLine { event, .. }) = record.monitoring.events.iter().find(is_failure) {
        return format!("{} {event}", event.server);
    }

    let Some(led) = elected else {
        return "was not elected".into();
    };
    let took = duration(led.span.from_us - transfer.at_us);
    format!("{} leads term {} after {took}", led.server, led.term)
}

/// Describes the configuration that results from a membership change. That is the last one that a server reported
/// shortly before the change was recorded, or else the first one shortly after.
fn after_membership_change(record: &Record, change: &Change) -> String {
    let reports = || {
        record.monitoring.events.iter().filter(|line| {
            matches!(line.event.kind, EventKind::Members { .. })
                && line.at_us.abs_diff(change.at_us) <= MEMBERS_WITHIN_US
        })
    };
    let last_before = reports().rfind(|line| line.at_us <= change.at_us);
    let Some(line) = last_before.or_else(|| reports().next()) else {
        return "no server reported a new configuration".into();
    };
    format!(
        "{}, at {}",
        line.event,
        seconds(record.since_start(line.at_us))
    )
}

/// Lists the faults that a repair has ended.
fn after_repair(analysis: &Analysis, index: usize, repair: &Change) -> String {
    let mut ended = Vec::new();
    for window in &analysis.fault_windows {
        if window.index < index
            && window.span.until_us == repair.at_us
            && window.is_ended_by(repair)
        {
            let lasted = duration(window.span.us());
            ended.push(format!("`{}` after {lasted}", window.change));
        }
    }

    if ended.is_empty() {
        "there was nothing to heal".into()
    } else {
        format!("ends {}", ended.join(", "))
    }
}
