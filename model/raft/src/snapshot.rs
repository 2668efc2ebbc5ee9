//! Snapshots of the model: the state of the state machine, encoded as bytes.
//!
//! The encoded state is the list of all applied entries, each in the same number of bytes. A snapshot is therefore
//! correct if and only if it contains exactly the entries of the log that it replaces, and properties can still read
//! a log below its base. The bytes are their own [reference](Snapshot::reference).
//!
//! In a real system, two snapshots have unrelated bytes, so chunks of both make up neither. Here an older snapshot would
//! be a prefix of a newer one. So each entry carries a mark of its snapshot, and decodes as garbage in another one.

use std::borrow::Cow;
use std::sync::Arc;

use raftlab_core::{
    Chunk, ChunkToSend, Command, Entry, Index, Input, Log, LogId, Membership, Message, Names, NodeId,
    Payload, Raft, Snapshot, Term, Voters,
};

use crate::state_machine::renamed_value;

/// Size of an applied entry in a Raft snapshot: one byte each for the term and the kind of payload, four for the payload.
/// The index follows from the position. One more byte marks the snapshot. The rest is padding, so
/// that a window holds as many chunks as entries.
#[expect(clippy::cast_possible_truncation, reason = "the constant is small")]
pub const ENTRY_BYTES: usize = Entry::OVERHEAD_BYTES as usize;

/// Position of the mark among the bytes of an entry.
const MARK_AT: usize = 6;

const NOOP: u8 = 0;
const COMMAND: u8 = 1;
const MEMBERSHIP: u8 = 2;

/// The bytes of a leader's snapshots that a host holds for its core. A crash loses them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Received {
    /// Bytes so far of the snapshot that is arriving.
    part: Vec<u8>,
    /// Snapshot that has arrived completely and is not durable yet, as one chunk.
    whole: Option<Arc<Chunk>>,
}

impl Received {
    /// Adds a chunk. Returns the inputs that follow for the core: a host answers in order, so an earlier snapshot is
    /// completed first. The last chunk is answered by [`complete`](Received::complete).
    pub(crate) fn add(&mut self, chunk: &Chunk) -> [Option<Input>; 2] {
        let earlier = self.complete();
        if chunk.offset == 0 {
            self.part.clear();
        }
        self.part.extend_from_slice(&chunk.data);
        if chunk.is_last() {
            let data = std::mem::take(&mut self.part).into();
            self.whole = Some(Chunk { offset: 0, data, ..chunk.clone() }.into());
        }
        [earlier, (!chunk.is_last()).then(|| chunk.stored())]
    }

    /// Returns whether a whole snapshot waits to become durable.
    pub fn is_complete(&self) -> bool {
        self.whole.is_some()
    }

    /// Returns the input that confirms the whole snapshot, if one waits.
    pub(crate) fn complete(&mut self) -> Option<Input> {
        self.whole.take().map(|whole| whole.completed(Arc::clone(&whole.data)))
    }

    /// Returns the input that abandons the whole snapshot, if one waits.
    pub(crate) fn fail(&mut self) -> Option<Input> {
        self.whole.take().map(|whole| whole.failed())
    }

    /// Drops the bytes of a transfer that the core has given up. They would only make equal states differ.
    pub(crate) fn drop_unless_incoming(&mut self, raft: &Raft) {
        if raft.incoming().is_none() {
            self.part.clear();
        }
    }

    pub(crate) fn renamed(&self, names: &impl Names) -> Received {
        let whole = self.whole.as_ref().map(|whole| whole.renamed(names).into());
        Received { part: names.state(&self.part).to_vec(), whole }
    }
}

/// Takes a snapshot of the entries up to `through`, and returns the input that compacts the log with it.
pub(crate) fn take(raft: &Raft, through: Index) -> Input {
    let entries = whole(raft.snapshot().map(AsRef::as_ref), raft.log());
    let state = encode(&entries[..entries.partition_point(|entry| entry.id.index <= through)]);
    Input::Compact { through, length: state.len() as u64, reference: state.into() }
}

/// Reads a chunk from its snapshot, and returns the receiver and the message.
pub(crate) fn read(chunk: &ChunkToSend) -> (NodeId, Message) {
    let position = |bytes| usize::try_from(bytes).unwrap_or(usize::MAX);
    // The snapshot of a recorded run is not its own reference. Its missing bytes count as no-ops.
    let bytes =
        chunk.snapshot.reference.iter().copied().skip(position(chunk.offset)).chain(std::iter::repeat(0));
    (chunk.to, chunk.message(bytes.take(position(chunk.length)).collect()))
}

/// Encodes the state of a state machine that applied `entries`, starting at index 1.
pub fn encode(entries: &[Entry]) -> Vec<u8> {
    entries.iter().flat_map(|entry| encoded(entry, mark_of(entries.len()))).collect()
}

/// Returns the mark of a snapshot with this many entries. It is never 0, which fits every snapshot.
fn mark_of(entries: usize) -> u8 {
    u8::try_from(entries % 255 + 1).unwrap_or_default()
}

fn encoded(entry: &Entry, mark: u8) -> Vec<u8> {
    let (kind, carried) = match &entry.payload {
        Payload::Noop => (NOOP, [0; 4]),
        Payload::Command(command) => (COMMAND, pad(&command.0)),
        Payload::Membership(members) => {
            let [a, b] = bits(members.voters().iter()).to_be_bytes();
            let [c, d] = bits(members.learners()).to_be_bytes();
            (MEMBERSHIP, [a, b, c, d])
        }
    };
    let term = u8::try_from(entry.id.term.0).unwrap_or(u8::MAX);
    [&[term, kind][..], &carried, &[mark], &[0; ENTRY_BYTES - MARK_AT - 1]].concat()
}

/// Returns the entries that led to an encoded state.
pub fn decode(state: &[u8]) -> Vec<Entry> {
    let mut entries = decode_any(state);
    let own = mark_of(entries.len());
    for (entry, _) in entries.iter_mut().zip(marks(state)).filter(|(_, mark)| ![0, own].contains(mark)) {
        entry.payload = Payload::Command(Command::new(b"?"));
    }
    entries
}

fn marks(state: &[u8]) -> impl Iterator<Item = u8> {
    state.chunks(ENTRY_BYTES).map(|bytes| bytes.get(MARK_AT).copied().unwrap_or_default())
}

/// Returns the entries in some bytes, whichever snapshots they are from.
fn decode_any(state: &[u8]) -> Vec<Entry> {
    let decoded = |(at, bytes): (usize, &[u8])| {
        let &[term, kind, a, b, c, d, ..] = bytes else { return None };
        let payload = match kind {
            NOOP => Payload::Noop,
            COMMAND => Payload::Command(command([a, b, c, d])),
            _ => {
                let voters = Voters::new(servers(u16::from_be_bytes([a, b])));
                let learners = servers(u16::from_be_bytes([c, d]));
                Payload::Membership(Membership::of(voters).with_learners(learners).into())
            }
        };
        Some(Entry { id: LogId::new(Term(term.into()), Index(at as u64 + 1)), payload })
    };
    state.chunks(ENTRY_BYTES).enumerate().filter_map(decoded).collect()
}

/// Returns the configurations among the entries of an encoded state.
pub fn memberships(state: &[u8]) -> Vec<Arc<Membership>> {
    let changes = decode(state).into_iter().filter_map(|entry| match entry.payload {
        Payload::Membership(members) => Some(members),
        Payload::Noop | Payload::Command(_) => None,
    });
    changes.collect()
}

/// Returns an encoded state, or a chunk of one, with its servers renamed. A chunk must contain whole entries.
pub(crate) fn renamed(state: &[u8], node: impl Fn(NodeId) -> NodeId) -> Vec<u8> {
    let mut entries = decode_any(state);
    for entry in &mut entries {
        entry.payload = match &entry.payload {
            Payload::Noop => Payload::Noop,
            Payload::Command(command) => Payload::Command(renamed_value(command, &node)),
            Payload::Membership(members) => {
                let voters = Voters::new(members.voters().iter().map(&node));
                Payload::Membership(
                    Membership::of(voters).with_learners(members.learners().map(&node)).into(),
                )
            }
        };
    }
    entries.iter().zip(marks(state)).flat_map(|(entry, mark)| encoded(entry, mark)).collect()
}

/// Decodes a command, which is a letter followed by a number.
fn command(bytes: [u8; 4]) -> Command {
    let end = bytes.iter().position(|byte| *byte == 0).unwrap_or(bytes.len());
    Command::new(&bytes[..end])
}

fn pad(bytes: &[u8]) -> [u8; 4] {
    assert!(bytes.len() <= 4, "{bytes:?} is too long for a command of this model");
    let mut four = [0; 4];
    four[..bytes.len()].copy_from_slice(bytes);
    four
}

fn bits(servers: impl Iterator<Item = NodeId>) -> u16 {
    servers.fold(0, |bits, id| bits | 1 << id.0)
}

fn servers(bits: u16) -> impl Iterator<Item = NodeId> {
    (0..16).filter(move |at| bits >> at & 1 == 1).map(NodeId)
}

/// Returns the entries of a log, preceded by those that its snapshot replaced.
pub fn whole<'a>(snapshot: Option<&Snapshot>, log: &'a Log) -> Cow<'a, [Entry]> {
    match snapshot {
        None => Cow::Borrowed(log.entries()),
        Some(snapshot) => {
            let mut entries = decode(&snapshot.reference);
            entries.extend_from_slice(log.entries());
            Cow::Owned(entries)
        }
    }
}
