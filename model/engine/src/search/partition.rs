//! The interface between worker threads and the other processes: which process owns a fingerprint, and queues for
//! candidates that their owners must look up.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread::Thread;

use parking_lot::Mutex;

use crate::search::candidate::Candidate;
use crate::search::known::table_key;
use raftlab_common::random::mix;

/// Number of candidates that a thread collects before their owners are asked. Every exchange wakes several threads in
/// each process, so small batches are slow.
pub(crate) const QUERY_BATCH: usize = 1 << 14;
/// Maximum number of candidates that may wait for an answer before threads stop expanding states. Timely buffers
/// without a limit, so this is what bounds the memory when other processes are slower.
const PENDING_MAX: usize = 8 * QUERY_BATCH;
/// A process remembers `2^RECENT_BITS` of the fingerprints that it has asked for, in 4 MiB.
const RECENT_BITS: u32 = 19;

/// Candidates in the order in which one thread has found them. Neighbours in this order share most of their parts, so
/// they are expanded faster if they stay together.
pub(crate) type Batch<const W: usize> = Vec<Candidate<W>>;

/// Ownership of fingerprints, and the queues of one process.
pub(crate) struct Partition<const W: usize> {
    processes: usize,
    /// Fingerprints that this process has recently asked for. Each has one slot, and replaces what is there. To forget
    /// one only costs a query, because its owner calls a fingerprint new only once.
    recent: Box<[AtomicU64]>,
    /// Candidates whose owners must be asked.
    outgoing: Mutex<Vec<Batch<W>>>,
    /// States that are new, as confirmed by the processes that own their fingerprints.
    fresh: Mutex<VecDeque<Batch<W>>>,
    /// Number of candidates that wait for an answer from their owner.
    waiting: AtomicUsize,
    /// The thread that exchanges messages with the other processes (it runs the timely dataflow).
    pump: Thread,
}

impl<const W: usize> Partition<W> {
    /// Creates the partition among this many `processes`. Must be called by the thread that runs the dataflow.
    pub fn new(processes: usize) -> Partition<W> {
        Partition {
            processes,
            recent: (0..1 << RECENT_BITS).map(|_| AtomicU64::new(0)).collect(),
            outgoing: Mutex::default(),
            fresh: Mutex::default(),
            waiting: AtomicUsize::new(0),
            pump: std::thread::current(),
        }
    }

    /// Returns the process that owns a fingerprint. It is determined by other bits than the position in the table, so
    /// that the fingerprints of one process fill its table evenly.
    #[inline]
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the product's high half is below the number of processes"
    )]
    pub fn owner(&self, fingerprint: u64) -> usize {
        ((u128::from(mix(fingerprint)) * self.processes as u128) >> 64) as usize
    }

    /// Returns whether this process remembers that it has asked for a fingerprint.
    #[inline]
    pub fn was_asked(&self, fingerprint: u64) -> bool {
        // The word 0 marks an empty slot, so the fingerprint 0 is stored as 1.
        self.recent_slot(fingerprint).load(Ordering::Relaxed) == fingerprint.max(1)
    }

    #[inline]
    fn recent_slot(&self, fingerprint: u64) -> &AtomicU64 {
        &self.recent[(table_key(fingerprint) >> (u64::BITS - RECENT_BITS)) as usize]
    }

    /// Adds a possibly new state to the `batch` of a thread. A full batch is put into the queue.
    #[inline]
    pub fn query(&self, batch: &mut Batch<W>, candidate: &Candidate<W>) {
        let slot = self.recent_slot(candidate.fingerprint);
        slot.store(candidate.fingerprint.max(1), Ordering::Relaxed);

        batch.push(*candidate);
        if batch.len() == QUERY_BATCH {
            self.send(batch);
            batch.reserve(QUERY_BATCH);
        }
    }

    /// Moves all candidates of a `batch` to the queue.
    pub fn send(&self, batch: &mut Batch<W>) {
        if !batch.is_empty() {
            self.waiting.fetch_add(batch.len(), Ordering::Relaxed);
            self.outgoing.lock().push(std::mem::take(batch));
        }
        self.wake();
    }

    /// Wakes the thread that runs the dataflow.
    pub fn wake(&self) {
        self.pump.unpark();
    }

    /// Removes and returns the batches whose owners must be asked.
    pub(crate) fn take_outgoing(&self) -> Vec<Batch<W>> {
        std::mem::take(&mut self.outgoing.lock())
    }

    /// Handles the answers about a batch of `asked` candidates. `fresh` contains those that are new.
    pub fn answered(&self, asked: usize, fresh: Batch<W>) {
        self.fresh.lock().push_back(fresh);
        self.waiting.fetch_sub(asked, Ordering::Relaxed);
    }

    /// Removes and returns candidates that their owners have confirmed to be new.
    pub(crate) fn take_fresh(&self) -> Option<Batch<W>> {
        self.fresh.lock().pop_front()
    }

    /// Returns whether threads must wait before they expand more states.
    pub(crate) fn has_too_many_pending(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > PENDING_MAX
    }
}
