//! Judges what the clients of a run saw.

use std::collections::BTreeSet;

use raftlab_common::Verdict;

use crate::history::{Action, History, HistoryError, LoggedWrite, Operation};
use crate::linearizable::{self, Evidence, Limits, Linearizability};

/// Facts about clients whose operations are not in the history.
#[derive(Clone, Copy)]
pub struct OtherClients<'a> {
    /// Keys that they may have written.
    pub keys: &'a BTreeSet<String>,
    /// All committed writes to these keys. `None` if the servers' logs are incomplete.
    pub log: Option<&'a [LoggedWrite]>,
    /// Returns whether no other client would write the same value as this operation.
    pub is_unique: &'a dyn Fn(&Operation) -> bool,
}

/// The result of judging a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryReport {
    /// Verdict. It is vacuous if no operation completed.
    pub verdict: Verdict,
    /// Result in one sentence, or the reason why there is none.
    pub summary: String,
    /// Number of operations in the history.
    pub operations: u64,
    /// Number of acknowledged writes.
    pub writes: u64,
    /// Operations that contradict each other, if the history is not linearizable.
    pub evidence: Option<Evidence>,
    /// Writes that were added from the servers' logs, because other clients may have sent them.
    pub added: Vec<Operation>,
}

/// Completes `operations` with the writes of other clients, and checks that the result is linearizable.
pub fn judge(operations: Vec<Operation>, others: &OtherClients, limits: Limits) -> HistoryReport {
    let is_acknowledged_write =
        |operation: &&Operation| operation.is_done() && operation.action != Action::Get;
    let mut report = HistoryReport {
        verdict: Verdict::Error,
        summary: String::new(),
        operations: operations.len() as u64,
        writes: operations.iter().filter(is_acknowledged_write).count() as u64,
        evidence: None,
        added: Vec::new(),
    };

    // A history without a completed operation proves nothing, and a malformed one cannot be checked.
    let mut history = match History::new(operations) {
        Ok(history) => history,
        Err(error) => {
            report.verdict = match error {
                HistoryError::Empty | HistoryError::NothingDone(_) => Verdict::Vacuous,
                HistoryError::Invalid(..) => Verdict::Error,
            };
            report.summary = error.to_string();
            return report;
        }
    };
    if let Some(log) = others.log {
        report.added = history.complete(log, others.is_unique);
    }

    // Without the servers' logs, a violation on a key that other clients use may be due to a write that is missing.
    let result = match linearizable::judge(&history, limits) {
        Linearizability::NotLinearizable { key, .. }
            if others.log.is_none() && others.keys.contains(&key) =>
        {
            let why = "other clients may have written it, and only complete journals show that";
            Linearizability::Undecided { key, why }
        }
        result => result,
    };

    report.verdict = result.verdict();
    report.summary = result.to_string();
    match result {
        Linearizability::NotLinearizable { evidence, .. } => report.evidence = Some(evidence),
        Linearizability::Linearizable if !report.added.is_empty() => {
            report.summary += ", with further writes from the servers' logs";
        }
        _ => {}
    }
    report
}
