//! Judges a run in which an operator has saved backups, or has begun new clusters.
//!
//! A restore gives up the writes after its backup, so such a run is not linearizable as a whole. These rules hold instead:
//!
//! 1. The history of each cluster is linearizable. That of a restored one begins with the values in its backup.
//! 2. A backup has every write that was acknowledged while its server was up to date, or a later value of that key.
//! 3. The journals of each cluster satisfy the properties of Raft.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_common::Verdict;
use raftlab_common::format::seconds;
use raftlab_judge::history::HistoryReport;
use raftlab_judge::journals::{Options, brief};
use raftlab_workload::operation::{Action, Operation, Outcome};

use super::{Check, CheckResult, Replay};
use crate::cluster::measure;
use crate::record::clusters::{Backup, ClusterLife};
use crate::record::{Fact, Record};
use crate::simulated::PATIENT_TIMEOUT;

/// Returns the options for the journals of one cluster, from those of the whole run.
pub fn options(record: &Record, cluster: &ClusterLife, of_run: &Options) -> Options {
    let mut options = Options {
        is_restored: cluster.backup.is_some(),
        never_started: record.servers.keys().copied().collect(),
        replaced_disks: BTreeSet::new(),
        // `killed` and `starts` count incarnations over the whole run, so they do not fit one cluster. They are not
        // needed either: only simulated runs have several clusters, and their journals are complete.
        killed: BTreeSet::new(),
        starts: BTreeMap::new(),
        keys: BTreeSet::new(),
        ..of_run.clone()
    };

    for change in &record.changes {
        if !cluster.period_us.contains(&change.at_us) {
            continue;
        }
        let Some(server) = change.server else {
            continue;
        };
        if change.is_start() {
            options.never_started.remove(&server);
        }
        if change.replaces_disk() {
            options.replaced_disks.insert(server);
        }
    }
    options
}

/// Joins the replays of all clusters into one, with a single result for each check. The figures and events are those of
/// the first cluster that fails a check, or else those of the last cluster.
pub fn join_replays(replays: Vec<Replay>) -> Replay {
    let mut checks: Vec<CheckResult> = Vec::new();
    let mut details = Vec::new();
    let mut shown = Replay::default();

    for (number, replay) in (1..).zip(replays) {
        for result in &replay.checks {
            let result = CheckResult {
                message: of_cluster(number, &result.message),
                ..result.clone()
            };
            match checks.iter_mut().find(|known| known.check == result.check) {
                Some(known) if replaces(result.verdict, known.verdict) => *known = result,
                Some(_) => {}
                None => checks.push(result),
            }
        }
        details.extend(replay.details.iter().map(|line| of_cluster(number, line)));
        if !shown.checks.iter().any(|result| is_failure(result.verdict)) {
            shown = replay;
        }
    }
    Replay {
        checks,
        details,
        writes: None,
        ..shown
    }
}

/// Checks the history of each cluster with `judge`, and joins the results.
pub fn judge_histories(
    record: &Record,
    judge: impl Fn(Vec<Operation>) -> HistoryReport,
) -> Option<HistoryReport> {
    let mut joined: Option<HistoryReport> = None;
    for (number, cluster) in (1..).zip(record.clusters()) {
        let mut report = judge(history_of(record, &cluster));
        if is_failure(report.verdict) {
            report.summary = of_cluster(number, &report.summary);
        }
        if joined
            .as_ref()
            .is_none_or(|known| replaces(report.verdict, known.verdict))
        {
            joined = Some(report);
        }
    }

    // Count operations and writes in the record. The reports of the clusters also count the puts that stand for the
    // values of a backup, which no client has sent.
    let is_write = |operation: &&Operation| operation.is_done() && operation.action != Action::Get;
    let writes = record.history.iter().filter(is_write).count() as u64;
    joined.map(|report| HistoryReport {
        operations: record.history.len() as u64,
        writes,
        ..report
    })
}

/// Checks that each backup is complete. Returns `None` if the run has saved none.
pub fn backups(record: &Record) -> Option<CheckResult> {
    let clusters = record.clusters();
    let mut count = 0;
    for entry in &record.log {
        let Fact::Backup(backup) = &entry.fact else {
            continue;
        };
        count += 1;

        let history = history_of(record, clusters.get(backup.cluster)?);
        if let Some(problem) = first_wrong_value(backup, entry.at_us, &history) {
            let time = seconds(record.since_start(entry.at_us));
            let message = format!("the backup of {} at {time} {problem}", backup.server);
            return Some(Check::Backups.result(Verdict::Violated, brief(&message)));
        }
    }
    let restores = clusters
        .iter()
        .filter(|cluster| cluster.backup.is_some())
        .count();
    (count > 0).then(|| Check::Backups.passed(format!("{count} saved, {restores} restored")))
}

/// Compares a backup that was saved at `taken_us` with the history of its cluster. Describes the first key whose value
/// in the backup the history cannot explain, if there is one.
fn first_wrong_value(backup: &Backup, taken_us: u64, history: &[Operation]) -> Option<String> {
    // Check every key that the backup has, and every key that was written. Skip the keys of measurements, because their
    // writes are not in the history.
    let mut writes_by_key: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for key in backup.values.keys() {
        if !key.starts_with(measure::KEY_PREFIX) {
            writes_by_key.insert(key, Vec::new());
        }
    }
    for operation in history {
        if operation.action != Action::Get && operation.start_us <= taken_us {
            writes_by_key
                .entry(&operation.key)
                .or_default()
                .push(operation);
        }
    }

    for (key, writes) in writes_by_key {
        let found = backup.values.get(key);

        // The backup must have the last write that was acknowledged while its server was up to date, or a later one.
        let is_required = |write: &&&Operation| {
            let has_effect = matches!(write.outcome, Outcome::Done | Outcome::Swapped);
            let is_in_time = write
                .end_us
                .is_some_and(|end_us| end_us <= backup.complete_until_us);
            has_effect && is_in_time
        };
        let last_required = writes
            .iter()
            .filter(is_required)
            .max_by_key(|write| write.start_us);

        // The value may come from any write, except a successful one that ended before the required write began. Even a
        // failed write is possible, because the log of a stopped server may have entries that were never committed.
        let is_overwritten = |write: &Operation| {
            write.is_done()
                && last_required.is_some_and(|required| write.end_us < Some(required.start_us))
        };
        let has_source = writes
            .iter()
            .any(|write| value_written(write) == found && !is_overwritten(write));
        let is_unwritten = found.is_none() && last_required.is_none();
        if has_source || is_unwritten {
            continue;
        }

        let found = found.map_or("nothing".to_string(), |value| format!("{value:?}"));
        return Some(match last_required {
            Some(required) => {
                format!("has {found} for {key}, but the server had the acknowledged {required}")
            }
            None => format!("has {found} for {key}, which no client wrote"),
        });
    }
    None
}

/// Returns the value that a write leaves if it takes effect; `None` if it deletes the key.
fn value_written(write: &Operation) -> Option<&String> {
    match &write.action {
        Action::Put(value) => Some(value),
        Action::Cas { value, .. } => value.as_ref(),
        Action::Delete | Action::Get => None,
    }
}

/// Returns the history of one cluster: a put for each value of the backup that it was restored from, and then the
/// clients' operations that may have reached it.
fn history_of(record: &Record, cluster: &ClusterLife) -> Vec<Operation> {
    let from_us = cluster.period_us.start;
    let until_us = cluster.period_us.end;
    let is_first_cluster = from_us == 0;

    // The values of the backup count as the writes of one more client.
    let unused_client = record
        .history
        .iter()
        .map(|operation| operation.client + 1)
        .max()
        .unwrap_or(0);
    let mut history = Vec::new();
    for (key, value) in cluster.backup.iter().flat_map(|backup| &backup.values) {
        let put = Action::Put(value.clone());
        history.push(Operation::new(
            unused_client,
            key.clone(),
            put,
            (from_us, from_us),
            Outcome::Done,
        ));
    }

    for operation in &record.history {
        // Skip operations outside the cluster's period. A client whose load was stopped records an unknown outcome at
        // once, but may go on retrying, so such an operation counts as in progress until the longest timeout.
        let timeout_us = operation.start_us + PATIENT_TIMEOUT.0;
        let last_attempt_us = operation
            .gave_up_us
            .map(|gave_up_us| gave_up_us.max(timeout_us));
        let end_us = operation.end_us.or(last_attempt_us).unwrap_or(u64::MAX);
        if operation.start_us > until_us || (end_us <= from_us && !is_first_cluster) {
            continue;
        }

        // An operation that began in an earlier cluster reaches this one only after the restore.
        let mut operation = operation.clone();
        if !is_first_cluster {
            operation.start_us = operation.start_us.max(from_us + 1);
            operation.gave_up_us = last_attempt_us;
        }

        // If the response came from a later cluster, it says nothing about this one. An earlier attempt at a write may
        // have taken effect here too, so its outcome is unknown. A read counts as failed.
        if end_us > until_us && operation.is_done() {
            let outcome = if operation.action == Action::Get {
                Outcome::Failed
            } else {
                Outcome::Unknown
            };
            let period_us = (operation.start_us, until_us);
            operation = Operation::new(
                operation.client,
                operation.key,
                operation.action,
                period_us,
                outcome,
            );
        }
        history.push(operation);
    }
    history
}

fn of_cluster(number: usize, text: &str) -> String {
    format!("cluster {number}: {text}")
}

fn is_failure(verdict: Verdict) -> bool {
    !matches!(verdict, Verdict::Verified | Verdict::Vacuous)
}

/// Returns whether a later cluster's verdict says more about the run than the one so far. A cluster that did nothing,
/// because it was soon replaced, does not make the run vacuous.
fn replaces(later: Verdict, so_far: Verdict) -> bool {
    so_far == Verdict::Vacuous || (is_failure(later) && so_far.worse(later) != so_far)
}
