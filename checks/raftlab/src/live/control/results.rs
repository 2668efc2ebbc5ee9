//! What the clients have experienced in a run in which every guarantee held, in plain sentences.

use std::collections::BTreeSet;

use raftlab_common::Verdict;
use raftlab_monitoring::seconds;
use raftlab_runner::Report;
use raftlab_runner::report::failovers::Failover;
use raftlab_runner::report::{Check, RunVerdict};
use raftlab_workload::operation::{Action, Outcome};

/// Returns a sentence each about the writes, the history and the longest outage.
pub fn of(report: &Report) -> Vec<String> {
    let history = "The history is linearizable: clients saw what one server could have shown.";
    vec![writes(report), history.to_string(), outage(report)]
}

/// Returns whether the run passes every check, except that a fault has had no effect.
pub fn has_only_idle_faults(report: &Report) -> bool {
    let RunVerdict {
        verdict, checks, ..
    } = &report.verdict;
    let mut failed = checks.iter().filter(|result| !result.is_good());
    *verdict == Verdict::Vacuous && failed.all(|result| result.check == Check::Faults)
}

/// Counts the confirmed writes, and looks for each of them in the log that the servers have committed.
fn writes(report: &Report) -> String {
    let mut confirmed = Vec::new();
    for operation in &report.record.history {
        let value = match (&operation.action, &operation.outcome) {
            (Action::Put(value), Outcome::Done) => Some(value),
            (Action::Delete, Outcome::Done) => None,
            (Action::Cas { value, .. }, Outcome::Swapped) => value.as_ref(),
            _ => continue,
        };
        confirmed.push((&operation.key, value));
    }
    let counted = match confirmed.len() {
        0 => return "No write was confirmed.".into(),
        1 => "1 write was confirmed".to_string(),
        count => format!("{count} writes were confirmed"),
    };

    let replay = report.replay.as_ref();
    let Some(log) = replay.and_then(|replay| replay.writes.as_ref()) else {
        return format!("{counted}.");
    };
    let committed = log.iter().map(|write| (&write.key, write.value.as_ref()));
    let committed: BTreeSet<_> = committed.collect();
    confirmed.retain(|write| !committed.contains(write));
    match confirmed.len() {
        0 => format!("{counted}, and none was lost."),
        missing => format!("{counted}, but the committed log lacks {missing}."),
    }
}

/// A leader that is cut off calls itself leader for a while, so an outage counts from the fault that has caused it.
fn outage(report: &Report) -> String {
    let analysis = &report.analysis;
    let failovers = analysis.failovers.iter().filter_map(Failover::took_us);
    let longest = seconds(failovers.fold(analysis.longest_outage_us(), u64::max));

    // The servers do not all stop at the same moment, so every run ends with an instant without a leader.
    if analysis.failovers.is_empty() && longest < 0.5 {
        return "The cluster was never without a leader.".into();
    }
    format!("The longest outage was {longest:.1} s without a working leader.")
}
