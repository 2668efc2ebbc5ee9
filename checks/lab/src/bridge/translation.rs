//! Converts messages and states of real nodes to those of the model.
//!
//! Only bytes differ. A command of a real node is a put whose value is the model's command. A snapshot of a real node
//! contains its key-value store; in the model, it contains the applied entries.

use std::sync::Arc;

use raftlab_check::story::{self, Story};
use raftlab_core::{Body, Command, Entry, LogId, Message, Names, NodeId, Payload};
use raftlab_model::{Bounds, Event, Tick, decode_state, encode_state};
use raftlab_node::kv::{self, Bytes, Operation, Store};

/// Key of all puts.
const KEY: &[u8] = b"key";

/// Size of an entry in a snapshot of the model.
const ENTRY_BYTES: usize = raftlab_model::ENTRY_BYTES;

/// Converts the bytes of real nodes to those of the model.
#[derive(Debug)]
pub struct Translation {
    /// Maximum size of a snapshot chunk in bytes: of a real node, and of the model.
    chunk: (usize, usize),
    /// Snapshots taken so far.
    snapshots: Vec<SnapshotPair>,
}

/// A snapshot in both forms.
#[derive(Debug)]
struct SnapshotPair {
    last: LogId,
    real: Arc<[u8]>,
    model: Arc<[u8]>,
}

/// Returns the request to a real node for a proposal of the model.
pub fn put(value: &Command) -> kv::Command {
    let (key, value) = (Bytes(KEY.into()), Bytes(Arc::clone(&value.0)));
    kv::Command::Execute { request: None, operation: Operation::Put { key, value } }
}

/// Returns the key of all puts.
pub fn key() -> Bytes {
    Bytes(KEY.into())
}

impl Translation {
    /// Creates a translation for a trace. The chunk size for real nodes is chosen so that a snapshot has as many chunks
    /// as in the model.
    pub fn of(bounds: &Bounds, story: &Story) -> Translation {
        let in_model = bounds.max_chunk * ENTRY_BYTES;
        let chunk_size = |(state, chunks): (Arc<[u8]>, usize)| real_snapshot(&state).len().div_ceil(chunks);
        let taken = story.steps.iter().filter_map(|step| match &step.at {
            Some((id, Event::Tick(Tick::Compact))) => {
                let snapshot = story::server(&step.after, *id).raft.snapshot()?;
                let chunks = snapshot.state.len().div_ceil(in_model).max(1);
                Some((Arc::clone(&snapshot.state), chunks))
            }
            _ => None,
        });
        let real = taken.map(chunk_size).max().unwrap_or(in_model);
        Translation { chunk: (real.max(1), in_model), snapshots: Vec::new() }
    }

    /// Returns the maximum size of a snapshot chunk of a real node.
    pub fn chunk_bytes(&self) -> usize {
        self.chunk.0
    }

    /// Records a snapshot: `real` is the state after `entries`.
    pub fn record_snapshot(&mut self, last: LogId, real: &Arc<[u8]>, entries: &[Entry]) {
        let model = encode_state(entries).into();
        self.snapshots.push(SnapshotPair { last, real: Arc::clone(real), model });
    }

    /// Converts a real node's message to that of the model.
    pub fn message(&self, message: &Message) -> Message {
        let mut translated = message.renamed(self);
        match &mut translated.body {
            Body::InstallSnapshot { last, offset, length, .. } => {
                (*offset, *length) = (self.offset(*last, *offset), self.offset(*last, *length));
            }
            Body::SnapshotReply { last, held } => *held = self.offset(*last, *held),
            _ => {}
        }
        translated
    }

    /// Converts an offset in the snapshot up to `last`: whole chunks, or its full length.
    fn offset(&self, last: LogId, bytes: u64) -> u64 {
        let is_all = |snapshot: &&SnapshotPair| snapshot.last == last && snapshot.real.len() as u64 <= bytes;
        if let Some(snapshot) = self.snapshots.iter().find(is_all) {
            return snapshot.model.len() as u64;
        }
        bytes / self.chunk.0 as u64 * self.chunk.1 as u64
    }

    /// Converts a chunk of a known snapshot.
    fn chunk(&self, bytes: &[u8]) -> Option<&[u8]> {
        let both = self
            .snapshots
            .iter()
            .flat_map(|snapshot| snapshot.real.chunks(self.chunk.0).zip(snapshot.model.chunks(self.chunk.1)));
        both.into_iter().find(|(real, _)| *real == bytes).map(|(_, model)| model)
    }
}

impl Names for Translation {
    fn node(&self, id: NodeId) -> NodeId {
        id
    }

    fn command(&self, command: &Command) -> Command {
        match kv::Command::decode(command) {
            Ok(kv::Command::Execute { operation: Operation::Put { value, .. }, .. }) => Command(value.0),
            _ => command.clone(),
        }
    }

    /// Converts the state in a snapshot. Unknown bytes stay as they are, so that the difference remains visible.
    fn state(&self, state: &[u8]) -> Arc<[u8]> {
        if let Some(snapshot) = self.snapshots.iter().find(|snapshot| *snapshot.real == *state) {
            return Arc::clone(&snapshot.model);
        }
        let chunks = state.chunks(self.chunk.0).map(|bytes| self.chunk(bytes).unwrap_or(bytes));
        chunks.collect::<Vec<_>>().concat().into()
    }
}

/// Returns the snapshot of a real node for a snapshot of the model.
fn real_snapshot(state: &[u8]) -> Vec<u8> {
    let mut store = Store::default();
    for entry in decode_state(state) {
        let payload = match &entry.payload {
            Payload::Command(value) => Payload::Command(put(value).encode()),
            other => other.clone(),
        };
        store.apply(&Entry { payload, ..entry });
    }
    store.snapshot()
}
