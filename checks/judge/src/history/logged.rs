//! Completes a history with the writes of other clients, which only the servers' logs know.
//!
//! Any program can write to a running cluster, and a read of such a write must not look like a violation. A log does not
//! name the client, so the writes of each value to each key are counted. If the log has no more of them than the history
//! has acknowledged, all are the history's operation. Otherwise all of them are added. An acknowledged write may then appear
//! twice, which is harmless: both copies can take effect at the same moment.

use std::collections::BTreeMap;

use super::{Action, History, Operation, Outcome};

/// A put, delete or compare-and-swap in the servers' log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedWrite {
    /// Key.
    pub key: String,
    /// New value; `None` for a delete.
    pub value: Option<String>,
    /// True for a compare-and-swap.
    pub is_conditional: bool,
    /// Whether the write took effect; `None` if the log does not show that.
    pub has_effect: Option<bool>,
    /// Earliest and latest time at which it took effect, in microseconds on the clock of the history.
    pub between_us: (u64, u64),
}

/// Key, new value, and whether the write is conditional. A log cannot distinguish writes with equal signatures.
type Signature<'a> = (&'a str, Option<&'a str>, bool);

impl LoggedWrite {
    fn signature(&self) -> Signature<'_> {
        (&self.key, self.value.as_deref(), self.is_conditional)
    }
}

impl History {
    /// Adds the writes in `log` that the history cannot account for, and returns them. `log` must have every committed
    /// write to the history's keys.
    ///
    /// `is_unique` says whether no other client would write the same value. If such a write failed and is in the log
    /// nevertheless, it is not added: a read of its value remains a violation.
    pub fn complete(
        &mut self,
        log: &[LoggedWrite],
        is_unique: impl Fn(&Operation) -> bool,
    ) -> Vec<Operation> {
        let mut surplus: BTreeMap<Signature<'_>, i64> = BTreeMap::new();
        for write in log {
            *surplus.entry(write.signature()).or_default() += 1;
        }
        let is_counted = |operation: &&Operation| {
            operation.is_done() || (operation.outcome == Outcome::Failed && is_unique(operation))
        };
        for counted in self
            .operations
            .iter()
            .filter(is_counted)
            .filter_map(signature)
        {
            *surplus.entry(counted).or_default() -= 1;
        }
        surplus.retain(|_, count| *count > 0);
        let client = self
            .operations
            .iter()
            .map(|operation| operation.client.saturating_add(1))
            .max()
            .unwrap_or(0);
        let added = log.iter().filter(|write| {
            write.has_effect != Some(false) && surplus.contains_key(&write.signature())
        });
        let added = added.map(|write| {
            let action = write.value.clone().map_or(Action::Delete, Action::Put);
            let outcome = if write.has_effect.is_some() {
                Outcome::Done
            } else {
                Outcome::Unknown
            };
            Operation::new(client, write.key.clone(), action, write.between_us, outcome)
        });
        let added: Vec<_> = added.collect();
        // A write with an unknown outcome is among the added ones if it took effect. It must not take effect twice.
        let is_replaced = |operation: &Operation| {
            operation.outcome == Outcome::Unknown
                && signature(operation).is_some_and(|written| surplus.contains_key(&written))
        };
        let kept = self
            .operations
            .iter()
            .filter(|operation| !is_replaced(operation));
        self.operations = kept.chain(&added).cloned().collect();
        added
    }
}

/// Returns the signature of a write, or `None` for a read.
fn signature(operation: &Operation) -> Option<Signature<'_>> {
    match &operation.action {
        Action::Get => None,
        Action::Put(value) => Some((&operation.key, Some(value), false)),
        Action::Delete => Some((&operation.key, None, false)),
        Action::Cas { value, .. } => Some((&operation.key, value.as_deref(), true)),
    }
}
