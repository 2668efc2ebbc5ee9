//! Checks the journals of a run by replaying them through the core, and the clients' history for linearizability.

use std::collections::BTreeSet;

use raftlab_judge::history::{self, HistoryReport, LoggedWrite, OtherClients};
use raftlab_judge::journals::{self, Events, Figures, FindingKind, Options};
use raftlab_judge::linearizable::Limits;
use raftlab_node::operation::{Action, Operation};
use raftlab_scenario::{Fault, KEY_PREFIX};
use raftlab_viewer::Verdict;

use super::{Check, CheckResult, clusters, observed};
use crate::cluster::measure;
use crate::record::fault_windows::fault_windows;
use crate::record::{Journals, Record, ServerFailure};
use crate::simulated::spec;

/// Result of replaying the journals through the core, or of checking the logs of another system's servers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Replay {
    /// Results of the checks: of the journals as a whole, and of each property that was evaluated.
    pub checks: Vec<CheckResult>,
    /// Details for people: a summary, every finding, and the properties that were never evaluated.
    pub details: Vec<String>,
    /// Terms, applied entries and advances of commitIndex.
    pub figures: Figures,
    /// Events for the viewer.
    pub events: Events,
    /// Committed writes to the keys that other clients may write. `None` if the journals could not be read to their end.
    pub writes: Option<Vec<LoggedWrite>>,
}

impl Replay {
    /// Checks the journals of a run. Returns `None` if there are none.
    pub fn new(record: &Record, journals: &Journals, options: &Options) -> Option<Replay> {
        match journals {
            Journals::None => None,
            Journals::Inputs(_) | Journals::Clusters(_) => {
                Replay::of_clusters(judge(record, journals, options))
            }
            Journals::Disks(logs) => Some(observed::check(record, logs, &options.keys)),
        }
    }

    /// Summarizes the reports of all clusters of a run. Returns `None` if there are none.
    pub fn of_clusters(reports: Vec<journals::Report>) -> Option<Replay> {
        let mut replays: Vec<_> = reports.into_iter().map(Replay::of).collect();
        if replays.len() > 1 {
            Some(clusters::join_replays(replays))
        } else {
            replays.pop()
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
        let first = |kind| report.findings.iter().find(|finding| finding.kind == kind);
        // The first violation is the cause of the others.
        let told = report
            .events
            .list
            .iter()
            .find_map(|event| Some(&event.violation.as_ref()?.text));
        let mut checks = Vec::new();
        match first(FindingKind::Violated) {
            Some(finding) => {
                checks.push(
                    Check::Replay.result(Verdict::Violated, told.unwrap_or(&finding.message)),
                );
            }
            None if report.findings.is_empty() => {
                checks.push(Check::Replay.result(report.verdict, &summary))
            }
            None => {}
        }
        // An expected violation does not excuse these.
        for (kind, verdict) in [
            (FindingKind::Diverged, Verdict::Violated),
            (FindingKind::Refused, Verdict::Error),
        ] {
            checks.extend(
                first(kind).map(|finding| Check::Journals.result(verdict, finding.to_string())),
            );
        }
        let mut details: Vec<_> = [summary]
            .into_iter()
            .chain(report.findings.iter().map(ToString::to_string))
            .collect();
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
        }
    }

    /// Returns whether the replay ended early, because a journal is missing or damaged.
    pub fn is_cut_short(&self) -> bool {
        let has = |verdict| self.checks.iter().any(|result| result.verdict == verdict);
        has(Verdict::Error) && !has(Verdict::Violated)
    }
}

/// Replays the inputs of raftlab's cores. Returns a report for each cluster of the run, or none for other journals.
pub fn judge(record: &Record, journals: &Journals, options: &Options) -> Vec<journals::Report> {
    match journals {
        Journals::Inputs(inputs) => vec![journals::judge(inputs, options)],
        Journals::Clusters(all) => {
            let judge = |(inputs, cluster)| {
                journals::judge(inputs, &clusters::options(record, &cluster, options))
            };
            all.iter().zip(record.clusters()).map(judge).collect()
        }
        Journals::None | Journals::Disks(_) => Vec::new(),
    }
}

/// Returns what the replay must know besides the journals: the faults, which incarnations were started or killed, and
/// which servers were started with other initial voters.
pub fn options(record: &Record) -> Options {
    let mut options = Options {
        keys: shared_keys(record),
        ..Options::weakened(spec::weakening(&record.setup.flags))
    };
    options.sessions_max = spec::sessions_max(&record.setup.flags);
    options.has_host_bugs |= spec::procedure_bug(&record.setup.flags).is_some();
    let mut started = BTreeSet::new();
    for change in &record.changes {
        options
            .faults
            .extend(change.fault_kind().map(|_| change.at_us));
        let Some(server) = change.server else {
            continue;
        };
        options
            .killed
            .extend(change.crashed.map(|incarnation| (server, incarnation)));
        options
            .edited
            .extend(matches!(change.fault(), Some(Fault::EditCluster { .. })).then_some(server));
        options
            .replaced_disks
            .extend(change.replaces_disk().then_some(server));
        if change.is_start() {
            started.insert(server);
        } else if matches!(
            change.failure(),
            Some(ServerFailure::Ended | ServerFailure::NoStart)
        ) {
            // The process may have ended before it opened a journal.
            started.remove(&server);
        } else if change.is_stop() || change.crashed.is_some() {
            started.remove(&server);
            *options.starts.entry(server).or_default() += 1;
        }
    }
    for window in fault_windows(record) {
        let down = window.change.server.filter(|_| window.change.is_down());
        let to_down = record
            .servers
            .keys()
            .filter_map(|from| Some((*from, down?)));
        for link in to_down.chain(window.cut_ids(record)) {
            options
                .outages
                .0
                .entry(link)
                .or_default()
                .push(window.span.from_us..window.span.until_us);
        }
    }
    options.is_running = !record.is_ended();
    for server in started.into_iter().filter(|_| record.is_ended()) {
        *options.starts.entry(server).or_default() += 1;
    }
    options
}

/// Returns the keys of a run's history that other clients may have written. Any program can reach real servers; the only
/// other clients of simulated ones are those of `measure`.
fn shared_keys(record: &Record) -> BTreeSet<String> {
    let is_simulated = record.setup.is_simulated();
    let keys = record.history.iter().map(|operation| &operation.key);
    let shared: BTreeSet<_> = keys
        .filter(|key| !is_simulated || key.starts_with(measure::KEY_PREFIX))
        .collect();
    shared.into_iter().cloned().collect()
}

/// Checks the history of a run's clients. The replay knows the writes of other clients.
pub fn history(record: &Record, replay: Option<&Replay>) -> HistoryReport {
    // A person may repeat a failed write with another program, but does not guess the values of a scenario or a load.
    let is_unique = |operation: &Operation| {
        matches!(
            operation.action,
            Action::Put(_) | Action::Cas { value: Some(_), .. }
        ) && (record.setup.scenario.is_some() || operation.key.starts_with(KEY_PREFIX))
    };
    let (keys, log) = (
        shared_keys(record),
        replay.and_then(|replay| replay.writes.as_deref()),
    );
    let others = OtherClients {
        keys: &keys,
        log,
        is_unique: &is_unique,
    };
    let judge = |operations| history::judge(operations, &others, Limits::default());

    let has_one_cluster = record.clusters().len() == 1;
    let joined = if has_one_cluster {
        None
    } else {
        clusters::judge_histories(record, judge)
    };
    joined.unwrap_or_else(|| judge(record.history.clone()))
}
