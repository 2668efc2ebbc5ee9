//! Consequences of each fault: the next leader, the time until a restarted server answers, a new configuration. And the
//! results of the whole run.

use raftlab_node::event::EventKind;
use raftlab_observe::roles::leader_at;
use raftlab_units::format::{duration, grouped, latency, seconds};
use raftlab_viewer::stream::Kind;

use super::Validation;
use super::failovers::Failover;
use super::findings::Findings;
use crate::run::fault_windows::{FaultKind, ends};
use crate::run::files::FaultLine;
use crate::run::measured::{Row, whole};
use crate::run::read::Run;
use crate::scenario::{Command, Expect, Expected, ExpectedOutcome, Fault, Proposal};
use raftlab_judge::history::Action;

/// Maximum time between the line of a membership change in `faults.jsonl` and a server's report of the new
/// configuration, in microseconds.
const MEMBERS_WITHIN_US: u64 = 5_000_000;

/// Returns the most important results of a run, as at most two sentences without a full stop. What the scenario expected
/// comes first, because that is its subject.
pub fn results(run: &Run, findings: &Findings, validation: Option<&Validation>) -> Vec<String> {
    let mut events = validation.iter().flat_map(|own| &own.events.list);
    let truncated = events.find(|event| event.kind == Kind::Truncate).map(|event| event.label.clone());
    let failovers: Vec<_> = findings.failovers.iter().filter(|own| own.fault.is_some()).collect();
    let failover = failovers.first().map(|own| {
        let next = own.next.as_ref().zip(own.took_us());
        let next = next.map_or(String::new(), |(next, took)| {
            format!("; {} leads {} later", next.server, duration(took))
        });
        let all = failovers.len();
        let all = if all > 1 { format!(", the first of {all} failovers") } else { String::new() };
        format!("{} loses leadership: {}{next}{all}", own.server, own.cause)
    });
    let installed = run.events.iter().rfind(|own| matches!(own.event.kind, EventKind::Restored { .. }));
    let installed = installed.map(|own| format!("{} {}", own.event.server, own.event));
    let configuration = match &findings.configurations[..] {
        [first, .., last] if first.members != last.members => {
            Some(format!("{} becomes {}", first.members, last.members))
        }
        _ => None,
    };
    let median = |row: &Row| latency(row.read_p50_us.mean);
    let rate = |row: &Row| whole(row.operations_per_second.mean);
    let expects_truncation = expected(run).any(|(_, expect)| matches!(expect.what, Expected::Truncated(_)));
    let (truncated, side_effect) = if expects_truncation { (truncated, None) } else { (None, truncated) };
    let (steady, is_remedy) = steady(run).unzip();
    let all = [
        measured(run, "Median of reads", |clients| clients == 1, median),
        measured(run, "Reads per second of several clients", |clients| clients > 1, rate),
        failed(run),
        halted(run),
        truncated,
        value(run, findings),
        steady.clone().filter(|_| is_remedy == Some(true)),
        failover,
        side_effect,
        installed,
        configuration,
    ];
    let mut results: Vec<_> = all.into_iter().flatten().collect();
    if results.is_empty()
        && let Some(window) = findings.fault_windows.first()
    {
        results.push(format!("`{}`: {}", window.text, followed(run, findings, window.fault)));
    }
    results.extend(steady.filter(|_| is_remedy == Some(false)));
    results.extend(validation.and_then(applied));
    results.truncate(2);
    results
}

/// Formats `figure` for each read-only measurement whose number of clients satisfies `has`.
fn measured(run: &Run, what: &str, has: fn(u32) -> bool, figure: fn(&Row) -> String) -> Option<String> {
    let rows = run.measured.iter().flat_map(|own| &own.rows);
    let rows = rows.filter(|row| row.writes == 0 && has(row.clients));
    let figures: Vec<_> = rows.map(|row| format!("{} {}", row.name, figure(row))).collect();
    (!figures.is_empty()).then(|| format!("{what}: {}", figures.join(", ")))
}

/// Returns the expectations of the scenario, in order. There are none if the run did not meet all of them.
fn expected(run: &Run) -> impl Iterator<Item = (usize, &Expect)> {
    let is_met = run
        .scenario
        .as_ref()
        .is_some_and(|own| own.stopped.is_none() && own.expectations.iter().all(|outcome| outcome.holds));
    let steps = run.steps.iter().enumerate().filter(move |_| is_met);
    steps.filter_map(|(at, step)| match step {
        Command::Expect(expect) => Some((at, expect)),
        _ => None,
    })
}

/// Names a request that the scenario expected to fail.
fn failed(run: &Run) -> Option<String> {
    expected(run).find_map(|(_, expect)| {
        let Expected::Outcome { name, outcome: ExpectedOutcome::Failed } = &expect.what else { return None };
        let (_, request) = run.requests.iter().find(|(own, _)| own == name)?;
        let what = if request.action == Action::Get { "read" } else { "write" };
        Some(format!("The {what} of {} fails", request.key))
    })
}

/// Names a write that the scenario expected to get no answer because of a partition, and not because of a crash.
fn halted(run: &Run) -> Option<String> {
    let faults = || run.faults.iter().filter(|line| FaultKind::of(line).is_some());
    let is_partition =
        |line: &FaultLine| matches!(line.fault, Some(Fault::Partition { .. } | Fault::Isolate(_)));
    let cut = &faults().next().filter(|_| faults().all(is_partition))?.text;
    expected(run).find_map(|(_, expect)| {
        let Expected::Outcome { name, outcome: ExpectedOutcome::Unknown } = &expect.what else { return None };
        let (_, request) = run.requests.iter().find(|(own, _)| own == name)?;
        let Action::Put(value) = &request.action else { return None };
        Some(format!("After `{cut}`, the minority cannot commit {} = {value}", request.key))
    })
}

/// Describes a value that the scenario expected on all servers. If the leader crashed after the write was confirmed, the
/// value has survived that. A single read can show only the survival.
fn value(run: &Run, findings: &Findings) -> Option<String> {
    let values = expected(run).filter_map(|(_, expect)| match &expect.what {
        Expected::Value { key, value: Some(value), at: None } => Some((key, value, true)),
        Expected::Outcome { name, outcome: ExpectedOutcome::Read(Some(value)) } => {
            Some((&run.requests.iter().find(|(own, _)| own == name)?.1.key, value, false))
        }
        _ => None,
    });
    let (key, value, is_everywhere) = values.last()?;
    let put = Action::Put(value.clone());
    let written = run.requests.iter().find(|(_, own)| own.key == *key && own.action == put);
    let confirmed_us = written.filter(|(_, own)| own.is_done()).and_then(|(_, own)| own.end_us)?;
    let crashes = findings.failovers.iter().filter_map(|own| run.faults.get(own.fault?));
    let mut crashes = crashes.filter(|fault| FaultKind::of(fault) == Some(FaultKind::Down));
    let crash = crashes.find(|fault| fault.at_us() > confirmed_us);
    let survives = crash.map(|crash| format!("survives `{}`", crash.text));
    let result = survives.or_else(|| is_everywhere.then(|| "on all servers".to_string()))?;
    Some(format!("{key} = {value} {result}"))
}

/// Describes the longest time for which the scenario expected one leader, and the change before it. Also returns whether
/// that change is a remedy: it is the last one, and does not simply heal the cluster.
fn steady(run: &Run) -> Option<(String, bool)> {
    let steady = expected(run).filter(|(_, expect)| expect.what == Expected::SameLeader);
    let (at, Expect { within, .. }) = steady.max_by_key(|(_, expect)| expect.within)?;
    let change = run.steps[..at].iter().rfind(|step| matches!(step, Command::Fault(_) | Command::Member(_)));
    // Leave out a kill: a stable new leader after a crash is not worth a headline.
    let change = change.filter(|step| !matches!(step, Command::Fault(Fault::Kill(_))))?;
    let is_change = |step: &Command| matches!(step, Command::Fault(fault) if *fault != Fault::Heal);
    let is_remedy = is_change(change) && !run.steps[at..].iter().any(is_change);
    Some((format!("One leader for {} s after `{change}`", within.as_secs_f64()), is_remedy))
}

/// Describes how many servers have applied the same entries.
fn applied(validation: &Validation) -> Option<String> {
    let servers = || validation.figures.servers.values();
    let longest = servers().max_by_key(|own| own.applied)?;
    let same = servers().filter(|own| own.digest == longest.digest).count();
    let entries = match longest.applied {
        1 => "entry".to_string(),
        applied => format!("{} entries", grouped(applied)),
    };
    (same > 1).then(|| format!("{same} servers apply the same {entries}"))
}

/// Describes the consequence of a fault or change, by its index in [`Run::faults`]. May be empty.
pub fn followed(run: &Run, findings: &Findings, at: usize) -> String {
    let Some(fault) = run.faults.get(at) else { return String::new() };
    match fault.verb.as_str() {
        "start" => started(run, fault),
        "member" => changed(run, findings, fault),
        "heal" => healed(run, findings, at, fault),
        _ if FaultKind::of(fault).is_some() => hit(run, findings, at, fault),
        _ => String::new(),
    }
}

fn hit(run: &Run, findings: &Findings, at: usize, fault: &FaultLine) -> String {
    let Some(leader) = leader_at(&findings.leaderships, fault.at_us()) else {
        return "no leader then".into();
    };
    let cause = format!("`{}`", fault.text);
    let is_own = |own: &&Failover| own.fault == Some(at) && own.cause == cause && own.term == leader.term;
    if let Some(failover) = findings.failovers.iter().find(is_own) {
        let next = failover.next.as_ref().map_or("no new leader".to_string(), |next| {
            let took = duration(next.span.from_us.saturating_sub(fault.at_us()));
            format!("{} leads term {} after {took}", next.server, next.term)
        });
        return format!("{} led term {}; {next}", leader.server, leader.term);
    }
    let window = findings.fault_windows.iter().find(|window| window.fault == at);
    let until = window.map_or(run.end_us, |window| window.span.until_us);
    let is_replaced =
        findings.leaderships.iter().any(|own| own.term > leader.term && own.span.from_us <= until);
    let stayed = leader.span.until_us > fault.at_us() && leader.span.until_us >= until && !is_replaced;
    let word = if stayed { "stayed leader" } else { "was leader" };
    format!("{} {word} in term {}", leader.server, leader.term)
}

/// Describes when a started server answered, and when it had every entry that was committed at its start.
fn started(run: &Run, fault: &FaultLine) -> String {
    let after = || run.samples.iter().filter(|own| own.at_us >= fault.at_us());
    let own = || after().filter(|own| Some(&own.server) == fault.server.as_ref());
    let Some(first) = own().find(|own| own.reachable) else { return "never answered".into() };
    let answered = format!("answers after {}", duration(first.at_us - fault.at_us()));
    let before = run.samples.iter().filter(|own| own.at_us <= fault.at_us());
    let committed = before.filter_map(|own| own.commit).max().unwrap_or(0);
    let next = run.faults.iter().find(|next| {
        next.at_us() > fault.at_us()
            && next.server == fault.server
            && FaultKind::of(next) == Some(FaultKind::Down)
    });
    let until = next.map_or(u64::MAX, FaultLine::at_us);
    let caught_up = own().find(|own| own.commit >= Some(committed) && own.at_us < until);
    let committed = grouped(committed);
    match caught_up {
        Some(there) => {
            format!(
                "{answered}, catches up to index {committed} after {}",
                duration(there.at_us - fault.at_us())
            )
        }
        None => format!("{answered}, never catches up to index {committed}"),
    }
}

fn changed(run: &Run, findings: &Findings, fault: &FaultLine) -> String {
    if matches!(fault.fault, Some(Fault::Propose(Proposal::MoveLeader(_)))) {
        let mut later = findings.leaderships.iter().filter(|own| own.span.from_us >= fault.at_us());
        let next = later.find(|own| Some(&own.server) == fault.server.as_ref());
        return next.map_or("was not elected".into(), |own| {
            format!(
                "{} leads term {} after {}",
                own.server,
                own.term,
                duration(own.span.from_us - fault.at_us())
            )
        });
    }
    let events = || run.events.iter().filter(|own| matches!(own.event.kind, EventKind::Members { .. }));
    let before =
        events().rfind(|own| own.at_us <= fault.at_us() && own.at_us + MEMBERS_WITHIN_US >= fault.at_us());
    let after =
        || events().find(|own| own.at_us > fault.at_us() && own.at_us <= fault.at_us() + MEMBERS_WITHIN_US);
    match before.or_else(after) {
        Some(own) => format!("{}, at {}", own.event, seconds(own.at_us.saturating_sub(run.start_us))),
        None => "no server reported a new configuration".into(),
    }
}

fn healed(run: &Run, findings: &Findings, at: usize, fault: &FaultLine) -> String {
    let ended = findings.fault_windows.iter().filter(|window| {
        window.fault < at
            && window.span.until_us == fault.at_us()
            && ends(window, &run.faults[window.fault], fault)
    });
    let ended: Vec<String> =
        ended.map(|window| format!("`{}` after {}", window.text, duration(window.span.us()))).collect();
    if ended.is_empty() { "there was nothing to heal".into() } else { format!("ends {}", ended.join(", ")) }
}
