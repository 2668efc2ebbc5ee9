//! Output of a [`Driver`](super::Driver): the work that its host must do.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::chunk::{Chunk, ChunkToSend};
use crate::config::Limits;
use crate::durable::{Persisted, Snapshot, Write};
use crate::effects::{Input, ReadAt};
use crate::log::Entry;
use crate::message::{Body, Message};
use crate::types::{Index, ReadId, ServerId};

/// Everything that a host must do now. The fields are independent, and may be carried out on different threads.
#[must_use = "the host must write the batch, send the messages, and apply the entries"]
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Output {
    /// Messages to send, in order. The network may lose, duplicate and reorder them.
    pub messages: Vec<(ServerId, Message)>,
    /// Writes for the log. There is no further batch until this one is confirmed.
    pub batch: Option<Batch>,
    /// Work for the state machine, in order.
    pub apply: Vec<Apply>,
    /// Reads that this server will not answer, because it is no longer the leader.
    pub refused: Vec<ReadId>,
    /// Parts of this server's snapshot to read and send.
    pub chunks_to_send: Vec<ChunkToSend>,
    /// Parts of the leader's snapshot to store, in order.
    pub chunks_to_store: Vec<Chunk>,
}

/// Work for the state machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Apply {
    /// Replace the whole state by this snapshot.
    Restore(Arc<Snapshot>),
    /// Apply this committed entry.
    Entry(Entry),
    /// Answer this read from the current state.
    Read(ReadAt),
    /// Save the current state, which includes the entry at this index. That may take long, while further entries are
    /// applied. Then pass in [`Input::Compact`], or call [`snapshot_failed`](super::Driver::snapshot_failed).
    TakeSnapshot(Index),
}

/// Writes that must reach the disk together. Only by carrying them out does the host get their confirmation.
#[must_use = "the server makes no progress until this batch is written and confirmed"]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Batch {
    pub(crate) writes: Vec<Write>,
    pub(crate) confirmation: Persisted,
}

impl Batch {
    pub(super) fn new(writes: Vec<Write>, confirmation: Persisted) -> Batch {
        Batch {
            writes,
            confirmation,
        }
    }

    /// Returns the writes, in order. There is at least one.
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// Carries out the writes, and returns the input that confirms them. `disk` must return only when they would
    /// survive a crash.
    ///
    /// # Errors
    ///
    /// Returns the error of `disk`. Then the server must stop: it no longer knows what is on its disk.
    pub fn write<E>(self, disk: impl FnOnce(&[Write]) -> Result<(), E>) -> Result<Input, E> {
        disk(&self.writes).map(|()| Input::Persisted(self.confirmation))
    }
}

impl Output {
    /// Returns whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        *self == Output::default()
    }

    /// Adds a message. If it continues the last message to the same server, and both fit into one, they are joined.
    pub(super) fn send(&mut self, to: ServerId, message: Message, limits: &Limits) {
        let last = self
            .messages
            .iter_mut()
            .rev()
            .find(|(receiver, _)| *receiver == to);
        if !last.is_some_and(|(_, last)| join(last, &message, limits)) {
            self.messages.push((to, message));
        }
    }
}

/// Merges `later` into `earlier` if both are `AppendEntries` of the same term, and the entries of `later` start where
/// those of `earlier` end. Returns whether it merged them.
///
/// The result is a message that the leader could have sent in place of the later one.
fn join(earlier: &mut Message, later: &Message, limits: &Limits) -> bool {
    let (
        Body::AppendEntries {
            prev,
            entries,
            commit,
            round,
        },
        Body::AppendEntries {
            prev: start,
            entries: more,
            commit: later_commit,
            round: later_round,
        },
    ) = (&mut earlier.body, &later.body)
    else {
        return false;
    };

    let end = entries.last().map_or(*prev, |last| last.id);
    let size: u64 = entries.iter().chain(more).map(Entry::size).sum();
    let fits = entries.len() + more.len() <= limits.message_entries && size <= limits.message_bytes;
    // If one of the messages has no entries, the result is no larger than the other, so the limits do not matter.
    let joins = earlier.term == later.term
        && end == *start
        && (fits || entries.is_empty() || more.is_empty());

    if joins {
        entries.extend_from_slice(more);
        *commit = *later_commit;
        *round = *later_round;
    }
    joins
}
