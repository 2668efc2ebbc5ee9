//! Completes a history with the writes of other clients, which only the servers' logs know.
//!
//! Any program can write to a running cluster, and a read of such a write must not look like a violation. A log does not
//! name the client, so the writes of each value to each key are counted. If the log has no more of them than the history
//! has acknowledged, all are the history's operation. Otherwise all of them are added. An acknowledged write may then appear
//! twice, which is harmless: both copies can take effect at the same moment.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, History, LoggedWrite, Operation, Outcome};

/// The parts of a write that a log records. Writes with equal signatures cannot be told apart in the log.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Signature<'a> {
    key: &'a str,
    value: Option<&'a str>,
    is_conditional: bool,
}

impl LoggedWrite {
    fn signature(&self) -> Signature<'_> {
        Signature {
            key: &self.key,
            value: self.value.as_deref(),
            is_conditional: self.is_conditional,
        }
    }

    /// Returns the write as an operation of `client`.
    fn operation(&self, client: u64) -> Operation {
        let action = self.value.clone().map_or(Action::Delete, Action::Put);
        let outcome = match self.has_effect {
            Some(_) => Outcome::Done,
            None => Outcome::Unknown,
        };
        Operation::new(client, self.key.clone(), action, self.between_us, outcome)
    }
}

impl History {
    /// Adds the writes in `log` that the history cannot account for, and returns them. `log` must have every committed
    /// write to the history's keys.
    ///
    /// A log does not name clients, so writes are matched by their *signature*: key, value and kind. For example, if
    /// the log has `x=1` twice and the history once, another client wrote one of them. Both are added, because the log
    /// does not show which one.
    ///
    /// `is_unique` says whether an operation writes a value that no other client would write. If such an operation
    /// failed and is in the log nevertheless, it is not added, so a read of its value remains a violation.
    pub fn complete(
        &mut self,
        log: &[LoggedWrite],
        is_unique: impl Fn(&Operation) -> bool,
    ) -> Vec<Operation> {
        // Find the writes that the log has more often than the history accounts for.
        let mut surplus: BTreeMap<Signature<'_>, i64> = BTreeMap::new();
        for write in log {
            *surplus.entry(write.signature()).or_default() += 1;
        }
        for operation in &self.operations {
            // A failed write of a unique value is counted too, so that a copy in the log does not pass for another
            // client's write.
            let is_counted = operation.is_done()
                || (operation.outcome == Outcome::Failed && is_unique(operation));
            if is_counted
                && let Some(count) =
                    signature(operation).and_then(|written| surplus.get_mut(&written))
            {
                *count -= 1;
            }
        }
        surplus.retain(|_, count| *count > 0);

        // Attribute all logged writes with these signatures to a new client, unless they are known to have had no
        // effect.
        let clients = self.operations.iter().map(|operation| operation.client);
        let new_client = clients.max().map_or(0, |last| last.saturating_add(1));
        let added: Vec<_> = log
            .iter()
            .filter(|write| write.has_effect != Some(false))
            .filter(|write| surplus.contains_key(&write.signature()))
            .map(|write| write.operation(new_client))
            .collect();

        // If a write with an unknown outcome took effect, it is in the log, and has just been added from there. Remove
        // the original, so that it cannot take effect twice.
        let in_log = log.iter().map(LoggedWrite::signature);
        let in_surplus: BTreeSet<_> = in_log
            .filter(|written| surplus.contains_key(written))
            .collect();
        self.operations.retain(|operation| {
            operation.outcome != Outcome::Unknown
                || signature(operation).is_none_or(|written| !in_surplus.contains(&written))
        });
        self.operations.extend_from_slice(&added);
        added
    }
}

/// Returns the signature of a write, or `None` for a read.
fn signature(operation: &Operation) -> Option<Signature<'_>> {
    let value = match &operation.action {
        Action::Get => return None,
        Action::Put(value) => Some(value.as_str()),
        Action::Delete => None,
        Action::Cas { value, .. } => value.as_deref(),
    };
    Some(Signature {
        key: &operation.key,
        value,
        is_conditional: matches!(operation.action, Action::Cas { .. }),
    })
}
