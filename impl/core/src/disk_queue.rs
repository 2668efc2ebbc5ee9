//! Queue for the effects that must wait until a disk write has finished.
//!
//! **Problem.** A server continues to process inputs while its disk writes. Some effects depend on writes that are not
//! on disk yet, and the state machine needs everything in order.
//!
//! **Idea.** Everything that must wait is collected. Whenever the disk is free, it gets all of that as one batch (group
//! commit). When the batch is on disk, its effects happen.
//!
//! **Rule.** Two kinds of effects may happen before earlier writes are on disk:
//!
//! - **Early messages of a leader** ([`Effects::take_at_once`], dissertation 10.2.1).
//! - **Committed entries and reads**, if their step writes nothing and sends no message that depends on a write. A
//!   committed entry is on the disks of a majority. The leader counts its own disk only after the write. So the state
//!   machine may apply an entry before this server's disk has it: after a crash, both start again from the disk.
//!
//! The state machine still receives all entries in order. A follower sends a reply with every commit, so all its
//! commits wait. A leader's commits do not wait, and it was elected only after its disk had finished everything before.
//!
//! Later entries can overtake a read that waits for the disk. The read then sees them, which is still linearizable.

use core::convert::Infallible;

use crate::effects::{Effects, Outbox};

/// Effects of one server that wait for its disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct DiskQueue {
    /// Effects collected since the disk got its last batch. They form the next batch.
    pub(crate) waiting: Option<Effects>,
    /// True if the disk is writing a batch.
    pub(crate) writing: bool,
}

impl DiskQueue {
    /// Takes the effects of a step. Returns them if they may happen now, and keeps them otherwise.
    ///
    /// Take [`Effects::take_at_once`] and the public fields first: here, they would wait for the disk, or be lost.
    pub fn release_or_keep(&mut self, effects: Effects) -> Outbox {
        if !effects.waits_for_disk() {
            let Ok(outbox) = effects.persist(|_| Ok::<(), Infallible>(()));
            return outbox;
        }
        match &mut self.waiting {
            Some(waiting) => waiting.merge(effects),
            None => self.waiting = Some(effects),
        }
        Outbox::default()
    }

    /// Returns everything that waits, as the next batch to write. `None` if the disk is busy or nothing waits. Call
    /// [`finish`](DiskQueue::finish) when the batch is on disk, and then release its effects.
    pub fn next_batch(&mut self) -> Option<Effects> {
        if self.writing {
            return None;
        }
        let batch = self.waiting.take()?;
        self.writing = true;
        Some(batch)
    }

    /// Records that the disk has finished its batch.
    pub fn finish(&mut self) {
        self.writing = false;
    }

    /// Returns the effects that wait for the next batch, if there are any.
    pub fn waiting(&self) -> Option<&Effects> {
        self.waiting.as_ref()
    }

    /// Returns whether the disk is writing a batch.
    pub fn is_writing(&self) -> bool {
        self.writing
    }
}
