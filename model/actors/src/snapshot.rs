//! Snapshots of the model: the state of the state machine, encoded as bytes.
//!
//! The encoded state is the list of all applied entries, each in the same number of bytes. A snapshot is therefore
//! correct if and only if it contains exactly the entries of the log that it replaces, and properties can still read
//! a log below its base. The bytes are their own [reference](Snapshot::reference).
//!
//! In a real system, two snapshots have unrelated bytes, so chunks of both make up neither. Here an older snapshot would
//! be a prefix of a newer one. So each entry carries a mark of its snapshot, and decodes as garbage in another one. Two
//! servers may also write the same state as different bytes, so in a chunk each entry names its sender, too.

use std::borrow::Cow;
use std::sync::Arc;

use raftlab_core::{
    Chunk, ChunkToSend, Command, Entry, Index, Input, Log, LogId, Membership, Message, Names,
    Payload, Raft, ServerId, Snapshot, Term, Voters,
};

use crate::state_machine::renamed_value;

/// Size of an applied entry in a Raft snapshot: one byte each for the term and the kind of payload, four for the payload.
/// The index follows from the position. Two more bytes name the snapshot and its writer, and one has the high bits of
/// the term. The rest is padding, so that a window holds as many chunks as entries.
#[expect(clippy::cast_possible_truncation, reason = "the constant is small")]
pub const ENTRY_BYTES: usize = Entry::OVERHEAD_BYTES as usize;

/// Position of the mark among the bytes of an entry.
const MARK_AT: usize = 6;
/// Position of the number of the server that sent an entry in a chunk. It is 0 in a snapshot that is intact.
const WRITER_AT: usize = 7;

const NOOP: u8 = 0;
const COMMAND: u8 = 1;
const MEMBERSHIP: u8 = 2;

/// The chunks of a leader's snapshots that a host holds for its core. A crash loses them.
///
/// As in a real server, chunks wait in a queue for the disk, and the core goes on meanwhile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Received {
    /// Bytes stored so far of the snapshot that is arriving.
    part: Vec<u8>,
    /// Chunks that wait for the disk, oldest first.
    waiting: Vec<Chunk>,
}

impl Received {
    /// Adds chunks to the queue.
    pub fn add(&mut self, chunks: Vec<Chunk>) {
        self.waiting.extend(chunks);
    }

    /// Returns the chunks that wait for the disk, oldest first.
    pub fn waiting(&self) -> &[Chunk] {
        &self.waiting
    }

    /// Stores the oldest chunk, if one waits, and returns the input that confirms it.
    pub fn store(&mut self) -> Option<Input> {
        let chunk = self.take_oldest()?;
        if chunk.offset == 0 {
            self.part.clear();
        }
        self.part.extend_from_slice(&chunk.data);
        if !chunk.is_last() {
            return Some(chunk.stored());
        }

        // The snapshot is complete. Mark the entries from the sender of its first chunk as intact, by clearing their
        // writer. Entries from any other sender keep theirs, and will decode as garbage.
        let mut state = std::mem::take(&mut self.part);
        let first_writer = state.get(WRITER_AT).copied();
        for writer in writers(&mut state) {
            if Some(*writer) == first_writer {
                *writer = 0;
            }
        }
        Some(chunk.completed(state.into()))
    }

    /// Fails to store the oldest chunk, if one waits, and returns the input that says so. The rest of its snapshot gets
    /// no answer.
    pub fn fail(&mut self) -> Option<Input> {
        let failed = self.take_oldest()?.failed();
        let rest = self
            .waiting
            .iter()
            .take_while(|chunk| chunk.offset > 0)
            .count();
        self.waiting.drain(..rest);
        Some(failed)
    }

    fn take_oldest(&mut self) -> Option<Chunk> {
        if self.waiting.is_empty() {
            return None;
        }
        Some(self.waiting.remove(0))
    }

    /// Drops the bytes of a transfer that the core has given up. They would only make equal states differ.
    pub(crate) fn drop_unless_incoming(&mut self, raft: &Raft) {
        if raft.incoming().is_none() && self.waiting.is_empty() {
            self.part.clear();
        }
    }

    pub(crate) fn renamed(&self, names: &impl Names) -> Received {
        let waiting = self
            .waiting
            .iter()
            .map(|chunk| chunk.renamed(names))
            .collect();
        Received {
            part: names.state(&self.part).to_vec(),
            waiting,
        }
    }
}

/// Takes a snapshot of the entries up to `through`, and returns the input that compacts the log with it.
pub(crate) fn take(raft: &Raft, through: Index) -> Input {
    let entries = whole(raft.snapshot().map(AsRef::as_ref), raft.log());
    let count = entries.partition_point(|entry| entry.id.index <= through);
    let state = encode(&entries[..count]);
    Input::Compact {
        through,
        length: state.len() as u64,
        reference: state.into(),
    }
}

/// Reads a chunk from the snapshot of the server `from`, and returns the receiver and the message.
pub(crate) fn read(from: ServerId, chunk: &ChunkToSend) -> (ServerId, Message) {
    let offset = usize::try_from(chunk.offset).unwrap_or(usize::MAX);
    let length = usize::try_from(chunk.length).unwrap_or(usize::MAX);

    // The snapshot of a recorded run is not its own reference. Its missing bytes count as no-ops.
    let bytes = chunk.snapshot.reference.iter().copied().skip(offset);
    let mut data: Vec<_> = bytes.chain(std::iter::repeat(0)).take(length).collect();

    for writer in writers(&mut data) {
        *writer = u8::try_from(from.0).unwrap_or(u8::MAX);
    }
    (chunk.to, chunk.message(data.into()))
}

/// Returns the byte of each entry that names its writer.
fn writers(state: &mut [u8]) -> impl Iterator<Item = &mut u8> {
    state.iter_mut().skip(WRITER_AT).step_by(ENTRY_BYTES)
}

/// Encodes the state of a state machine that applied `entries`, starting at index 1.
pub fn encode(entries: &[Entry]) -> Vec<u8> {
    entries
        .iter()
        .flat_map(|entry| encoded(entry, [mark_of(entries.len()), 0]))
        .collect()
}

/// Returns the mark of a snapshot with this many entries. It is never 0, which fits every snapshot.
fn mark_of(entries: usize) -> u8 {
    u8::try_from(entries % 255 + 1).unwrap_or_default()
}

/// Encodes one entry. `marks` has the mark of its snapshot, and its writer.
fn encoded(entry: &Entry, marks: [u8; 2]) -> Vec<u8> {
    let (kind, payload) = match &entry.payload {
        Payload::Noop => (NOOP, [0; 4]),
        Payload::Command(command) => (COMMAND, pad(&command.0)),
        Payload::Membership(members) => {
            let [a, b] = bits(members.voters().iter()).to_be_bytes();
            let [c, d] = bits(members.learners()).to_be_bytes();
            (MEMBERSHIP, [a, b, c, d])
        }
    };

    let [term, high_term, ..] = entry.id.term.0.to_le_bytes();
    let padding = [0; ENTRY_BYTES - WRITER_AT - 2];
    [&[term, kind][..], &payload, &marks, &[high_term], &padding].concat()
}

/// Returns the entries that led to an encoded state.
pub fn decode(state: &[u8]) -> Vec<Entry> {
    let mut entries = decode_any(state);

    // An entry from another snapshot, or from another writer, decodes as garbage.
    let intact = [[0, 0], [mark_of(entries.len()), 0]];
    for (entry, marks) in entries.iter_mut().zip(marks(state)) {
        if !intact.contains(&marks) {
            entry.payload = Payload::Command(Command::new(b"?"));
        }
    }
    entries
}

/// Returns the mark and the writer of each entry.
fn marks(state: &[u8]) -> impl Iterator<Item = [u8; 2]> {
    state.chunks(ENTRY_BYTES).map(|bytes| {
        [MARK_AT, WRITER_AT].map(|offset| bytes.get(offset).copied().unwrap_or_default())
    })
}

/// Returns the entries in some bytes, whichever snapshots they are from.
fn decode_any(state: &[u8]) -> Vec<Entry> {
    let mut entries = Vec::new();
    for (index, bytes) in (1..).zip(state.chunks(ENTRY_BYTES)) {
        let &[term, kind, a, b, c, d, ..] = bytes else {
            continue;
        };
        let high_term = bytes.get(WRITER_AT + 1).copied().unwrap_or_default();
        let term = u16::from_le_bytes([term, high_term]);
        entries.push(Entry {
            id: LogId::new(Term(term.into()), Index(index)),
            payload: decode_payload(kind, [a, b, c, d]),
        });
    }
    entries
}

fn decode_payload(kind: u8, bytes: [u8; 4]) -> Payload {
    match kind {
        NOOP => Payload::Noop,
        COMMAND => Payload::Command(command(bytes)),
        _ => {
            let voters = Voters::new(servers(u16::from_be_bytes([bytes[0], bytes[1]])));
            let learners = servers(u16::from_be_bytes([bytes[2], bytes[3]]));
            Payload::Membership(Membership::of(voters).with_learners(learners).into())
        }
    }
}

/// Returns the configurations among the entries of an encoded state.
pub fn memberships(state: &[u8]) -> Vec<Arc<Membership>> {
    let changes = decode(state)
        .into_iter()
        .filter_map(|entry| match entry.payload {
            Payload::Membership(members) => Some(members),
            Payload::Noop | Payload::Command(_) => None,
        });
    changes.collect()
}

/// Returns an encoded state, or a chunk of one, with its servers renamed. A chunk must contain whole entries.
pub(crate) fn renamed(state: &[u8], rename: impl Fn(ServerId) -> ServerId) -> Vec<u8> {
    let mut entries = decode_any(state);
    for entry in &mut entries {
        entry.payload = match &entry.payload {
            Payload::Noop => Payload::Noop,
            Payload::Command(command) => Payload::Command(renamed_value(command, &rename)),
            Payload::Membership(members) => {
                let voters = Voters::new(members.voters().iter().map(&rename));
                let learners = members.learners().map(&rename);
                Payload::Membership(Membership::of(voters).with_learners(learners).into())
            }
        };
    }

    // Writer 0 marks an intact entry, and is not the name of a server.
    let rename_writer = |writer: u8| {
        if writer == 0 {
            0
        } else {
            u8::try_from(rename(ServerId(writer.into())).0).unwrap_or(writer)
        }
    };
    entries
        .iter()
        .zip(marks(state))
        .flat_map(|(entry, [mark, writer])| encoded(entry, [mark, rename_writer(writer)]))
        .collect()
}

/// Decodes a command, which is a letter followed by a number.
fn command(bytes: [u8; 4]) -> Command {
    let end = bytes
        .iter()
        .position(|byte| *byte == 0)
        .unwrap_or(bytes.len());
    Command::new(&bytes[..end])
}

fn pad(bytes: &[u8]) -> [u8; 4] {
    assert!(
        bytes.len() <= 4,
        "{bytes:?} is too long for a command of this model"
    );
    let mut four = [0; 4];
    four[..bytes.len()].copy_from_slice(bytes);
    four
}

/// Encodes a set of servers: the bit with a server's number is set.
fn bits(servers: impl Iterator<Item = ServerId>) -> u16 {
    servers.fold(0, |bits, id| bits | (1 << id.0))
}

/// Decodes a set of servers that [`bits`] has encoded.
fn servers(bits: u16) -> impl Iterator<Item = ServerId> {
    (0..16)
        .filter(move |number| bits & (1 << number) != 0)
        .map(ServerId)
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
