//! The interface between worker threads and the other processes: which process owns a fingerprint, and queues for
//! candidates that another process must look up.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::Thread;

use parking_lot::Mutex;

use crate::search::candidate::Candidate;
use crate::store::hash::mix;

/// Maximum number of fingerprints in one query (8 kB).
const QUERY_BATCH: usize = 1024;
/// Maximum number of candidates that may wait for an answer before threads stop expanding states. Timely buffers
/// without a limit, so this is what bounds the memory when other processes are slower.
const PENDING_MAX: usize = 1 << 17;

/// Ownership of fingerprints, and the queues of one process.
pub(crate) struct Partition<const W: usize> {
    process: usize,
    processes: usize,
    /// Batches of candidates that another process must look up, each with the index of that process.
    outgoing: Mutex<Vec<(usize, Vec<Candidate<W>>)>>,
    /// States that are new, as confirmed by the process that owns their fingerprint.
    fresh: Mutex<Vec<Vec<Candidate<W>>>>,
    /// Number of candidates that wait for an answer from their owner.
    waiting: AtomicUsize,
    /// The thread that exchanges messages with the other processes (it runs the timely dataflow).
    pump: Thread,
}

/// Possibly new states that one thread has collected but not yet queued, by the process that must look them up.
pub(crate) type Queries<const W: usize> = Vec<Vec<Candidate<W>>>;

impl<const W: usize> Partition<W> {
    /// Creates the partition for `process`. Must be called by the thread that runs the dataflow.
    pub fn new(process: usize, processes: usize) -> Partition<W> {
        Partition {
            process,
            processes,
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

    /// Returns the owner of a fingerprint if it is another process.
    #[inline]
    pub fn remote_owner(&self, fingerprint: u64) -> Option<usize> {
        Some(self.owner(fingerprint)).filter(|&owner| owner != self.process)
    }

    /// Adds a possibly new state to the next query to process `owner`, which knows whether it is new.
    #[inline]
    pub fn query(&self, queries: &mut Queries<W>, owner: usize, candidate: &Candidate<W>) {
        queries.resize_with(self.processes, Vec::new);
        let of_owner = &mut queries[owner];
        of_owner.push(*candidate);
        if of_owner.len() == QUERY_BATCH {
            let batch = std::mem::replace(of_owner, Vec::with_capacity(QUERY_BATCH));
            self.send(owner, batch);
        }
    }

    /// Puts all remaining candidates of a thread into the queue.
    pub fn flush_queries(&self, queries: &mut Queries<W>) {
        for (owner, of_owner) in queries.iter_mut().enumerate() {
            if !of_owner.is_empty() {
                self.send(owner, std::mem::take(of_owner));
            }
        }
    }

    fn send(&self, owner: usize, candidates: Vec<Candidate<W>>) {
        self.waiting.fetch_add(candidates.len(), Ordering::Relaxed);
        self.outgoing.lock().push((owner, candidates));
        self.wake();
    }

    /// Wakes the thread that runs the dataflow.
    pub fn wake(&self) {
        self.pump.unpark();
    }

    /// Removes and returns the batches of candidates to look up, each with the index of the process that owns them.
    pub fn take_outgoing(&self) -> Vec<(usize, Vec<Candidate<W>>)> {
        std::mem::take(&mut self.outgoing.lock())
    }

    /// Handles the answer to a query with `asked` candidates. `fresh` contains those that are new.
    pub fn answered(&self, asked: usize, fresh: Vec<Candidate<W>>) {
        if !fresh.is_empty() {
            self.fresh.lock().push(fresh);
        }
        self.waiting.fetch_sub(asked, Ordering::Relaxed);
    }

    /// Removes and returns candidates that their owner confirmed to be new.
    pub fn take_fresh(&self) -> Option<Vec<Candidate<W>>> {
        self.fresh.lock().pop()
    }

    /// Returns whether threads must wait before they expand more states.
    pub fn has_too_many_pending(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > PENDING_MAX
    }
}
