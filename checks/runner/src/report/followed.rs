//! Consequences of each fault: the next leader, the time until a restarted server answers, a new configuration. And the
//! results of the whole run.

use raftlab_node::event::EventKind;
use raftlab_node::operation::Action;
use raftlab_observe::roles::leader_at;
use raftlab_scenario::{Command, Expect, Expected, ExpectedOutcome, Fault, Proposal};
use raftlab_units::format::{duration, grouped, latency, seconds};
use raftlab_viewer::stream::Kind;

use super::failovers::Failover;
use super::{Analysis, Replay};
use crate::record::measured::{Row, whole};
use crate::record::{Change, ChangeKind, Record};

/// Maximum time between a membership change and a server's report of the new
/// configuration, in microseconds.
const MEMBERS_WITHIN_US: u64 = 5_000_000;

/// Returns the most important results of a run, as at most two sentences without a full stop. What the scenario expected
/// comes first, because that is its subject.
pub fn results(record: &Record, analysis: &Analysis, replay: Option<&Replay>) -> Vec<String> {
    let mut events = replay.iter().flat_map(|replay| &replay.events.list);
    let truncated = events
        .find(|event| event.kind == Kind::Truncate)
        .map(|event| event.label.clone());
    let failovers: Vec<_> = analysis
        .failovers
        .iter()
        .filter(|failover| failover.fault.is_some())
        .collect();
    let failover = failovers.first().map(|failover| {
        let next = failover.next.as_ref().zip(failover.took_us());
        let next = next.map_or(String::new(), |(next, took)| {
            format!("; {} leads {} later", next.server, duration(took))
        });
        let all = failovers.len();
        let all = if all > 1 {
            format!(", the first of {all} failovers")
        } else {
            String::new()
        };
        format!(
            "{} loses leadership: {}{next}{all}",
            failover.server, failover.cause
        )
    });
    let installed = record
        .monitoring
        .events
        .iter()
        .rfind(|line| matches!(line.event.kind, EventKind::Restored { .. }));
    let installed = installed.map(|line| format!("{} {}", line.event.server, line.event));
    let configuration = match &analysis.configurations[..] {
        [first, .., last]
            if (&first.members.voters, &first.members.learners)
                != (&last.members.voters, &last.members.learners) =>
        {
            Some(format!("{} becomes {}", first.members, last.members))
        }
        _ => None,
    };
    let median = |row: &Row| {
        Some(latency(
            row.interval(|sample| Some(sample.read_p50_ms))?.mean * 1000.0,
        ))
    };
    let rate = |row: &Row| {
        Some(whole(
            row.interval(|sample| Some(sample.operations_per_second))?
                .mean,
        ))
    };
    let expects_truncation =
        expected(record).any(|(_, expect)| matches!(expect.what, Expected::Truncated(_)));
    let (truncated, side_effect) = if expects_truncation {
        (truncated, None)
    } else {
        (None, truncated)
    };
    let (steady, is_remedy) = steady(record).unzip();
    let all = [
        measured(record, "Median of reads", |clients| clients == 1, median),
        measured(
            record,
            "Reads per second of several clients",
            |clients| clients > 1,
            rate,
        ),
        failed(record, analysis),
        halted(record, analysis),
        truncated,
        value(record, analysis),
        steady.clone().filter(|_| is_remedy == Some(true)),
        failover,
        side_effect,
        installed,
        configuration,
    ];
    let mut results: Vec<_> = all.into_iter().flatten().collect();
    if results.is_empty()
        && let Some(window) = analysis.fault_windows.first()
    {
        results.push(format!(
            "`{}`: {}",
            window.change,
            followed(record, analysis, window.index)
        ));
    }
    results.extend(steady.filter(|_| is_remedy == Some(false)));
    results.extend(replay.and_then(applied));
    results.truncate(2);
    results
}

/// Formats `figure` for each read-only measurement whose number of clients satisfies `has`.
fn measured(
    record: &Record,
    what: &str,
    has: fn(u32) -> bool,
    figure: fn(&Row) -> Option<String>,
) -> Option<String> {
    let rows = record
        .measured
        .rows
        .iter()
        .filter(|row| row.load.reads.1 == 0 && has(row.load.clients));
    let figures: Vec<_> = rows
        .filter_map(|row| Some(format!("{} {}", row.name, figure(row)?)))
        .collect();
    (!figures.is_empty()).then(|| format!("{what}: {}", figures.join(", ")))
}

/// Returns the expectations of the scenario, in order. There are none if the run did not meet all of them.
fn expected(record: &Record) -> impl Iterator<Item = (usize, &Expect)> {
    let is_met =
        record.stopped.is_none() && record.expectations.iter().all(|checked| checked.holds);
    let steps = record.setup.commands().enumerate().filter(move |_| is_met);
    steps.filter_map(|(at, step)| match step {
        Command::Expect(expect) => Some((at, expect)),
        _ => None,
    })
}

/// Names a request that the scenario expected to fail.
fn failed(record: &Record, analysis: &Analysis) -> Option<String> {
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
        Some(format!("The {what} of {} fails", request.key))
    })
}

/// Names a write that the scenario expected to get no answer because of a partition, and not because of a crash.
fn halted(record: &Record, analysis: &Analysis) -> Option<String> {
    let mut faults = analysis.fault_windows.iter().map(|window| &window.change);
    let is_partition = |change: &Change| {
        matches!(
            change.fault(),
            Some(Fault::Partition { .. } | Fault::Isolate(_))
        )
    };
    let cut = faults.clone().next().filter(|_| faults.all(is_partition))?;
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
        Some(format!(
            "After `{cut}`, the minority cannot commit {} = {value}",
            request.key
        ))
    })
}

/// Describes a value that the scenario expected on all servers. If the leader crashed after the write was confirmed, the
/// value has survived that. A single read can show only the survival.
fn value(record: &Record, analysis: &Analysis) -> Option<String> {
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
    let written = analysis
        .requests
        .iter()
        .find(|(_, request)| request.key == *key && request.action == put);
    let confirmed_us = written
        .filter(|(_, request)| request.is_done())
        .and_then(|(_, request)| request.end_us)?;
    let crashes = analysis
        .failovers
        .iter()
        .filter_map(|failover| record.changes.get(failover.fault?));
    let mut crashes = crashes.filter(|fault| fault.is_down());
    let crash = crashes.find(|fault| fault.at_us > confirmed_us);
    let survives = crash.map(|crash| format!("survives `{crash}`"));
    let result = survives.or_else(|| is_everywhere.then(|| "on all servers".to_string()))?;
    Some(format!("{key} = {value} {result}"))
}

/// Describes the longest time for which the scenario expected one leader, and the change before it. Also returns whether
/// that change is a remedy: it is the last one, and does not simply heal the cluster.
fn steady(record: &Record) -> Option<(String, bool)> {
    let steady = expected(record).filter(|(_, expect)| expect.what == Expected::SameLeader);
    let (at, Expect { within, .. }) = steady.max_by_key(|(_, expect)| expect.within)?;
    let steps: Vec<_> = record.setup.commands().collect();
    let change = steps[..at]
        .iter()
        .copied()
        .rfind(|step| matches!(step, Command::Fault(_) | Command::Member(_)));
    // Leave out a kill: a stable new leader after a crash is not worth a headline.
    let change = change.filter(|step| !matches!(step, Command::Fault(Fault::Kill(_))))?;
    let is_change = |step: &Command| matches!(step, Command::Fault(fault) if *fault != Fault::Heal);
    let is_remedy = is_change(change) && !steps[at..].iter().copied().any(is_change);
    Some((
        format!("One leader for {} s after `{change}`", within.as_secs_f64()),
        is_remedy,
    ))
}

/// Describes how many servers have applied the same entries.
fn applied(replay: &Replay) -> Option<String> {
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
pub fn followed(record: &Record, analysis: &Analysis, at: usize) -> String {
    let Some(fault) = record.changes.get(at) else {
        return String::new();
    };
    match fault {
        _ if fault.is_start() => started(record, fault),
        _ if fault.is_reconfiguration() => changed(record, analysis, fault),
        _ if fault.is_repair() => healed(analysis, at, fault),
        _ if fault.fault_kind().is_some() => hit(record, analysis, at, fault),
        _ => String::new(),
    }
}

fn hit(record: &Record, analysis: &Analysis, at: usize, fault: &Change) -> String {
    let Some(leader) = leader_at(&analysis.leaderships, fault.at_us) else {
        return "no leader then".into();
    };
    let is_caused = |failover: &&Failover| {
        failover.fault == Some(at) && failover.is_direct && failover.term == leader.term
    };
    if let Some(failover) = analysis.failovers.iter().find(is_caused) {
        let next = failover
            .next
            .as_ref()
            .map_or("no new leader".to_string(), |next| {
                let took = duration(next.span.from_us.saturating_sub(fault.at_us));
                format!("{} leads term {} after {took}", next.server, next.term)
            });
        return format!("{} led term {}; {next}", leader.server, leader.term);
    }
    let window = analysis
        .fault_windows
        .iter()
        .find(|window| window.index == at);
    let until = window.map_or(record.end_us, |window| window.span.until_us);
    let is_replaced = analysis
        .leaderships
        .iter()
        .any(|led| led.term > leader.term && led.span.from_us <= until);
    let stayed =
        leader.span.until_us > fault.at_us && leader.span.until_us >= until && !is_replaced;
    let word = if stayed {
        "stayed leader"
    } else {
        "was leader"
    };
    format!("{} {word} in term {}", leader.server, leader.term)
}

/// Describes when a started server answered, and when it had every entry that was committed at its start.
fn started(record: &Record, fault: &Change) -> String {
    let after = || {
        record
            .monitoring
            .samples
            .iter()
            .filter(|sample| sample.at_us >= fault.at_us)
    };
    let samples = || after().filter(|sample| fault.is_at(&sample.server));
    let Some(first) = samples().find(|sample| sample.reachable) else {
        return "never answered".into();
    };
    let answered = format!("answers after {}", duration(first.at_us - fault.at_us));
    let before = record
        .monitoring
        .samples
        .iter()
        .filter(|sample| sample.at_us <= fault.at_us);
    let committed = before.filter_map(|sample| sample.commit).max().unwrap_or(0);
    let next = record
        .changes
        .iter()
        .find(|next| next.at_us > fault.at_us && next.server == fault.server && next.is_down());
    let until = next.map_or(u64::MAX, |next| next.at_us);
    let caught_up =
        samples().find(|sample| sample.commit >= Some(committed) && sample.at_us < until);
    let committed = grouped(committed);
    match caught_up {
        Some(there) => {
            format!(
                "{answered}, catches up to index {committed} after {}",
                duration(there.at_us - fault.at_us)
            )
        }
        None => format!("{answered}, never catches up to index {committed}"),
    }
}

fn changed(record: &Record, analysis: &Analysis, fault: &Change) -> String {
    if matches!(
        fault.kind,
        ChangeKind::Transferred | ChangeKind::Injected(Fault::Propose(Proposal::MoveLeader(_)), _)
    ) {
        let mut later = analysis
            .leaderships
            .iter()
            .filter(|led| led.span.from_us >= fault.at_us);
        let next = later.find(|led| fault.is_at(&led.server));
        return next.map_or("was not elected".into(), |led| {
            format!(
                "{} leads term {} after {}",
                led.server,
                led.term,
                duration(led.span.from_us - fault.at_us)
            )
        });
    }
    let events = || {
        record
            .monitoring
            .events
            .iter()
            .filter(|line| matches!(line.event.kind, EventKind::Members { .. }))
    };
    let before = events()
        .rfind(|line| line.at_us <= fault.at_us && line.at_us + MEMBERS_WITHIN_US >= fault.at_us);
    let after = || {
        events()
            .find(|line| line.at_us > fault.at_us && line.at_us <= fault.at_us + MEMBERS_WITHIN_US)
    };
    match before.or_else(after) {
        Some(line) => format!(
            "{}, at {}",
            line.event,
            seconds(record.since_start(line.at_us))
        ),
        None => "no server reported a new configuration".into(),
    }
}

fn healed(analysis: &Analysis, at: usize, fault: &Change) -> String {
    let ended = analysis.fault_windows.iter().filter(|window| {
        window.index < at && window.span.until_us == fault.at_us && window.is_ended_by(fault)
    });
    let ended: Vec<String> = ended
        .map(|window| format!("`{}` after {}", window.change, duration(window.span.us())))
        .collect();
    if ended.is_empty() {
        "there was nothing to heal".into()
    } else {
        format!("ends {}", ended.join(", "))
    }
}
