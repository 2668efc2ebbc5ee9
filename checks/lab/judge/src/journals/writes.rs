//! The committed writes, whichever client sent them: those to some keys in full, and a fingerprint of all that survive.

use std::collections::{BTreeSet, HashSet};

use raftlab_core::{Entry, Payload, Sequence, SessionId, Term};
use raftlab_replica::store::{Applied, Bytes, Command, Operation, Response, Store};
use raftlab_workload::operation::abridged;

use super::applied_log::fingerprint;
use crate::history::LoggedWrite;

/// A state machine that applies the cluster's log once, and notes the writes to some keys.
#[derive(Debug, Default)]
pub struct Writes {
    keys: BTreeSet<String>,
    store: Store,
    /// Requests that were executed. The store has its own table, but a bug there must not look like another client.
    executed: HashSet<(SessionId, Sequence)>,
    /// The writes, in the order of the log.
    pub list: Vec<LoggedWrite>,
}

impl Writes {
    /// Creates an empty list for these keys. `store` is the servers' initial store.
    pub fn new(keys: BTreeSet<String>, store: Store) -> Writes {
        Writes {
            keys,
            store,
            ..Writes::default()
        }
    }

    /// Applies the next entry, and lists it if it writes one of the keys. `at_us` is the time at which a server first
    /// applied it. That counts as the moment of the write: no read that ended earlier can have seen the write, and
    /// every read that starts later must see it.
    pub fn apply(&mut self, entry: &Entry, at_us: u64) {
        if self.keys.is_empty() {
            return;
        }

        // The store applies every entry, but only the first execution of a client operation is of interest here.
        let Applied::Done {
            response,
            is_repeated: false,
        } = self.store.apply(entry)
        else {
            return;
        };
        let Payload::Command(command) = &entry.payload else {
            return;
        };
        let Ok(Command::Execute { request, operation }) = Command::decode(command) else {
            return;
        };

        let key = text(operation.key());
        if !self.keys.contains(&key) {
            return;
        }

        // If a bug in the store executes a retry again, list the write only once. A second copy would pass for another
        // client's write, and hide the bug.
        if let Some(request) = request {
            let is_new = self.executed.insert((request.session, request.sequence));
            if !is_new {
                return;
            }
        }

        let has_effect = Some(matches!(response, Response::Done { .. }));
        self.list.push(LoggedWrite {
            key,
            value: new_value(&operation),
            is_conditional: matches!(operation, Operation::CompareAndSwap { .. }),
            has_effect,
            between_us: (at_us, at_us),
        });
    }
}

/// The log that the state machines have applied, as the latest leaders have left it.
///
/// In a correct cluster, no applied entry is ever replaced. If one is, its write is lost, and no longer counts here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SurvivingLog {
    /// Term of each entry from index 1 on, and the [fingerprint](write_fingerprint) of its write.
    entries: Vec<(Term, Option<u64>)>,
}

impl SurvivingLog {
    /// Takes note of an entry that a server has applied.
    pub(super) fn apply(&mut self, entry: &Entry) {
        let position = usize::try_from(entry.id.index.0.saturating_sub(1)).unwrap_or(usize::MAX);
        let term = entry.id.term;

        // An entry of a later term replaces the one at its index, and all after it.
        if self
            .entries
            .get(position)
            .is_some_and(|(known, _)| *known < term)
        {
            self.entries.truncate(position);
        }
        let is_from_deposed_leader = self.entries.last().is_some_and(|(last, _)| term < *last);
        if position == self.entries.len() && !is_from_deposed_leader {
            self.entries.push((term, write_in(entry)));
        }
    }

    /// Returns the fingerprints of all writes.
    pub fn writes(&self) -> Vec<u64> {
        self.entries
            .iter()
            .filter_map(|(_, write)| *write)
            .collect()
    }
}

/// Returns the fingerprint of a write. Its value is `None` for a delete.
pub fn write_fingerprint(key: &str, value: Option<&str>) -> u64 {
    fingerprint(&(key, value))
}

/// Returns the fingerprint of the write in an entry, if it has one.
fn write_in(entry: &Entry) -> Option<u64> {
    let Payload::Command(command) = &entry.payload else {
        return None;
    };
    let Ok(Command::Execute { operation, .. }) = Command::decode(command) else {
        return None;
    };
    Some(write_fingerprint(
        &text(operation.key()),
        new_value(&operation).as_deref(),
    ))
}

/// Returns the value that an operation writes, as a history has it. `None` if it deletes its key.
fn new_value(operation: &Operation) -> Option<String> {
    let value = match operation {
        Operation::Put { value, .. } => value,
        Operation::Delete { .. } => return None,
        Operation::CompareAndSwap { value, .. } => value.as_ref()?,
    };
    Some(abridged(text(value)))
}

fn text(bytes: &Bytes) -> String {
    String::from_utf8_lossy(&bytes.0).into_owned()
}
