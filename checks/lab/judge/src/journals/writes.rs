//! Lists the committed writes to some keys, whichever client sent them.

use std::collections::{BTreeSet, HashSet};

use raftlab_core::{Entry, Payload, Sequence, SessionId};
use raftlab_replica::store::{Applied, Bytes, Command, Operation, Response, Store};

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

        let text = |bytes: &Bytes| String::from_utf8_lossy(&bytes.0).into_owned();
        let key = text(operation.key());
        if !self.keys.contains(&key) {
            return;
        }
        if let Some(request) = request {
            let is_new = self.executed.insert((request.session, request.sequence));
            if !is_new {
                return;
            }
        }

        let (value, is_conditional) = match &operation {
            Operation::Put { value, .. } => (Some(text(value)), false),
            Operation::Delete { .. } => (None, false),
            Operation::CompareAndSwap { value, .. } => (value.as_ref().map(text), true),
        };
        let has_effect = Some(matches!(response, Response::Done { .. }));
        self.list.push(LoggedWrite {
            key,
            value,
            is_conditional,
            has_effect,
            between_us: (at_us, at_us),
        });
    }
}
