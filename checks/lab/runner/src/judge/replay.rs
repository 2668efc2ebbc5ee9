//! Checks the journals of a run by replaying them through the core, and the clients' history for linearizability.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_common::Verdict;
use raftlab_core::ServerId;
use raftlab_judge::clients::{self, HistoryReport, OtherClients};
use raftlab_judge::journals::{self, FindingKind, Options, Outages};
use raftlab_judge::linearizable::Limits;
use raftlab_scenario::{Fault, KEY_PREFIX};
use raftlab_workload::operation::{Action, Operation};

use super::check::{Check, CheckResult};
use super::replayed::Replay;
use super::{counters, disk_logs};
use crate::record::fault_windows::fault_windows;
use crate::record::{Journals, Record, measured};

impl Replay {
    /// Checks the journals of a run. Returns `None` if there are none.
    pub fn new(record: &Record, journals: &Journals, options: &Options) -> Option<Replay> {
        match journals {
            Journals::None => None,
            Journals::Inputs(inputs) => Some(Replay::of(journals::judge(inputs, options))),
            Journals::Disks(logs) => Some(disk_logs::check(record, logs, &options.keys)),
        }
    }

    /// Summarizes the report of a replay.
    pub fn of(report: journals::Report) -> Replay {
        let journals::Totals {
            servers,
            incarnations,
            steps,
            ..
        } = report.totals;
        let summary = format!(
            "{}: {servers} servers, {incarnations} incarnations, {steps} steps",
            report.summary()
        );
        let mut checks = overall_checks(&report, &summary);
        let mut details = vec![summary];
        details.extend(report.findings.iter().map(ToString::to_string));

        for checked in &report.properties {
            let check = Check::Property(checked.property.name);
            match checked.holds() {
                Some(true) => checks.push(check.passed(checked.details())),
                Some(false) => checks.push(check.result(Verdict::Violated, checked.details())),
                None => details.push(format!("· {check}: not judged, {}", checked.details())),
            }
        }

        Replay {
            checks,
            details,
            figures: report.figures,
            events: report.events,
            writes: report.writes,
            surviving_writes: report.surviving_writes,
        }
    }
}

/// Returns the results of the checks that are about the journals as a whole.
fn overall_checks(report: &journals::Report, summary: &str) -> Vec<CheckResult> {
    let first_finding = |kind| report.findings.iter().find(|finding| finding.kind == kind);
    let mut checks = Vec::new();

    // The first violation is the cause of the others. If an event shows it, that has the better description.
    if let Some(finding) = first_finding(FindingKind::Violated) {
        let mut events = report.events.list.iter();
        let shown = events.find_map(|event| event.violation.as_ref());
        let message = shown.map_or(&finding.message, |violation| &violation.text);
        checks.push(Check::Replay.result(Verdict::Violated, message));
    } else if report.findings.is_empty() {
        checks.push(Check::Replay.result(report.verdict, summary));
    }

    // Report a journal that diverges or was refused under a check of its own, so that a violation which the scenario
    // expects does not explain it.
    if let Some(finding) = first_finding(FindingKind::Diverged) {
        checks.push(Check::Journals.result(Verdict::Violated, finding.to_string()));
    }
    if let Some(finding) = first_finding(FindingKind::Refused) {
        checks.push(Check::Journals.result(Verdict::Error, finding.to_string()));
    }
    checks
}

/// Returns what the replay must know besides the journals: the faults, which incarnations were started or killed, and
/// which servers were started with other initial voters.
pub fn options(record: &Record) -> Options {
    Options {
        keys: shared_keys(record),
        ..options_without_keys(record)
    }
}

/// Returns the [`options`] that do not depend on the clients' history, which can be long.
pub(crate) fn options_without_keys(record: &Record) -> Options {
    let mut options = Options::weakened(record.given.weakening);
    options.sessions_max = record.given.sessions_max;
    options.is_running = !record.is_ended();
    options.starts = certain_starts(record);
    options.outages = outages(record);

    for change in &record.changes {
        if change.fault_kind().is_some() {
            options.faults.insert(change.at_us);
        }
        let Some(server) = change.server else {
            continue;
        };
        if let Some(incarnation) = change.crashed {
            options.killed.insert((server, incarnation));
        }
        if matches!(change.fault(), Some(Fault::EditCluster { .. })) {
            options.edited.insert(server);
        }
        if change.replaces_disk() {
            options.replaced_disks.insert(server);
        }
    }
    options
}

/// Counts the processes of each server that must have left a journal: those that have answered. Any other may have been
/// ended before it opened one.
fn certain_starts(record: &Record) -> BTreeMap<ServerId, u64> {
    let answers = counters::sampled(record, |sample| sample.term);
    let processes: BTreeSet<_> = answers
        .iter()
        .map(|answer| (answer.server, answer.process))
        .collect();
    let count = |server: &ServerId| {
        let name = server.to_string();
        processes.iter().filter(|(other, _)| *other == name).count() as u64
    };
    record
        .servers
        .keys()
        .map(|server| (*server, count(server)))
        .collect()
}

/// Returns when each link lost its messages, because it was cut or its receiver was down.
fn outages(record: &Record) -> Outages {
    let mut outages = Outages::default();
    for window in fault_windows(record) {
        let mut links = window.cut_ids(record);
        if let Some(receiver) = window.change.server
            && window.change.is_down()
        {
            links.extend(record.servers.keys().map(|sender| (*sender, receiver)));
        }
        for link in links {
            let periods = outages.0.entry(link).or_default();
            periods.push(window.span.from_us..window.span.until_us);
        }
    }
    outages
}

/// Returns the keys of a run's history that other clients may have written. Any program can reach real servers; the only
/// other clients of simulated ones are those of `measure`.
fn shared_keys(record: &Record) -> BTreeSet<String> {
    let is_simulated = record.setup.is_simulated();
    let keys = record.history.iter().map(|operation| &operation.key);
    let shared: BTreeSet<_> = keys
        .filter(|key| !is_simulated || key.starts_with(measured::KEY_PREFIX))
        .collect();
    shared.into_iter().cloned().collect()
}

/// Checks the history of a run's clients. The replay knows the writes of other clients.
pub fn history(record: &Record, replay: Option<&Replay>) -> HistoryReport {
    // A write is unique if no other client can have written the same value. A person may repeat a failed write by hand
    // with another program, but will not guess the values of a scenario or a load.
    let is_unique = |operation: &Operation| {
        let writes_value = matches!(
            operation.action,
            Action::Put(_) | Action::Cas { value: Some(_), .. }
        );
        writes_value && (record.setup.scenario.is_some() || operation.key.starts_with(KEY_PREFIX))
    };
    let keys = shared_keys(record);
    let others = OtherClients {
        keys: &keys,
        log: replay.and_then(|replay| replay.writes.as_deref()),
        is_unique: &is_unique,
    };
    clients::judge(record.history.clone(), &others, Limits::default())
}
