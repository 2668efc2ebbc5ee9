//! Prepares the servers on the stage for a search with snapshots.
//!
//! A real snapshot contains the key-value store. A snapshot of the model lists the applied entries, and has four bytes for
//! each command.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use raftlab_actors::{Server, encode_state};
use raftlab_core::{Command, Names, ServerId, Snapshot};

/// Highest term in which a search can start. A snapshot has one byte for each term, and the search needs some more terms.
const TERM_MAX: u64 = 240;

/// Converts simulated servers, so that the model can work with their snapshots. Returns `None` if a term is too high
/// for that.
///
/// A real snapshot contains the key-value store, whereas the model's lists the applied entries, with one byte for a
/// term and four for a command. So each command gets a short name, such as `#1`, and each snapshot is built anew.
pub fn in_model_format(servers: &[Server]) -> Option<Vec<Server>> {
    if servers
        .iter()
        .any(|server| server.raft().term().0 > TERM_MAX)
    {
        return None;
    }

    // All translations share the number of each command, so that a command gets the same name on every server.
    let command_numbers = RefCell::default();
    let commands_only = Translation {
        numbers: &command_numbers,
        snapshot: None,
    };

    // The model remembers every entry that a server has applied, even a compacted one. Every snapshot covers a prefix
    // of the longest of these histories, so its commands are renamed only once.
    let longest_history = servers
        .iter()
        .map(|server| &server.ghosts.applied)
        .max_by_key(|applied| applied.len());
    let applied: Vec<_> = longest_history
        .into_iter()
        .flatten()
        .map(|entry| entry.renamed(&commands_only))
        .collect();

    // Rename the commands of each server, and replace its snapshot by the prefix of `applied` that the snapshot covers.
    let mut translated = Vec::new();
    for server in servers {
        let snapshot = server.raft().snapshot().map(|real| {
            let covered = applied.partition_point(|entry| entry.id.index <= real.last.index);
            EncodedSnapshot {
                real,
                state: encode_state(&applied[..covered]).into(),
            }
        });
        let config = Arc::new(server.raft().config().clone());
        let translation = Translation {
            numbers: &command_numbers,
            snapshot,
        };
        translated.push(server.renamed(config, &translation));
    }
    Some(translated)
}

/// A server's snapshot, and its state in the model's format.
struct EncodedSnapshot<'a> {
    real: &'a Snapshot,
    state: Arc<[u8]>,
}

/// Replacements for the commands and the snapshot of one server.
struct Translation<'a> {
    /// Number of each command, the same for all servers.
    numbers: &'a RefCell<BTreeMap<Command, usize>>,
    snapshot: Option<EncodedSnapshot<'a>>,
}

impl Names for Translation<'_> {
    fn id(&self, id: ServerId) -> ServerId {
        id
    }

    fn command(&self, command: &Command) -> Command {
        let mut numbers = self.numbers.borrow_mut();
        let next = numbers.len() + 1;
        let number = *numbers.entry(command.clone()).or_insert(next);

        // A name must fit into four bytes. Beyond `#999`, use four hexadecimal digits, which are enough for the longest
        // session.
        let name = if number < 1000 {
            format!("#{number}")
        } else {
            format!("{number:04X}")
        };
        Command::new(name.as_bytes())
    }

    fn snapshot_length(&self, length: u64) -> u64 {
        self.snapshot
            .as_ref()
            .map_or(length, |snapshot| snapshot.state.len() as u64)
    }

    fn state(&self, state: &[u8]) -> Arc<[u8]> {
        match &self.snapshot {
            Some(snapshot) if *snapshot.real.reference == *state => Arc::clone(&snapshot.state),
            // The chunks of an unfinished transfer are lost, like messages on their way.
            _ => Arc::default(),
        }
    }
}
