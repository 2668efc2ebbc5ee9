//! Counters: states, steps, and actions of each kind.

use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};

/// Numbers of states and of steps.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub states: u64,
    pub steps: u64,
}

/// Counters that all threads of a process share.
#[derive(Default)]
pub(crate) struct Totals {
    /// Number of states found so far.
    states: AtomicU64,
    /// Number of steps taken so far.
    steps: AtomicU64,
    /// Correction to add to `states` to get the number of used slots (words) in the table of known states. It can be
    /// negative (modulo 2^64), such as after states were moved to disk.
    ///
    /// Slots are also used by the states of other processes whose fingerprints this one owns, and by states that still
    /// have to be compared with those on disk. A state whose fingerprint another process owns uses no slot.
    other_words: AtomicU64,
}

impl Totals {
    /// Creates counters that start at `counts`, for a table with this many used slots.
    pub fn new(counts: Counts, words: u64) -> Totals {
        Totals {
            states: counts.states.into(),
            steps: counts.steps.into(),
            other_words: words.wrapping_sub(counts.states).into(),
        }
    }

    #[inline]
    pub fn counts(&self) -> Counts {
        Counts {
            states: self.states.load(Ordering::Relaxed),
            steps: self.steps.load(Ordering::Relaxed),
        }
    }

    /// Returns the number of used slots in the table of known states. While threads update the counters, their sum can
    /// be negative for a moment, which counts as 0.
    #[inline]
    pub fn words(&self) -> u64 {
        let states = self.states.load(Ordering::Relaxed);
        let words = states.wrapping_add(self.other_words.load(Ordering::Relaxed));
        words.cast_signed().max(0).cast_unsigned()
    }

    /// Counts new `states`, and `others`: new words in the table that are not known to be new states of this process.
    #[inline]
    pub(crate) fn add_words(&self, states: u64, others: u64) {
        self.states.fetch_add(states, Ordering::Relaxed);
        self.other_words.fetch_add(others, Ordering::Relaxed);
    }

    /// Moves a thread's count of steps to the totals.
    #[inline]
    pub fn take_steps(&self, tally: &mut Tally) {
        self.steps
            .fetch_add(std::mem::take(&mut tally.generated), Ordering::Relaxed);
    }

    /// Counts new states that need no new slot: they have one already, or it is in another process.
    pub fn confirm(&self, states: u64) {
        self.states.fetch_add(states, Ordering::Relaxed);
        self.other_words.fetch_sub(states, Ordering::Relaxed);
    }
}

/// Counters of one thread.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    /// Number of steps that are not yet in the [`Totals`].
    pub generated: u64,
    /// Number of new states.
    pub fresh: u64,
    /// Number of new states, with symmetric ones counted separately. Only counted if there is symmetry.
    pub full: u64,
    /// Number of actions that stateright lists but does not count as steps, by kind.
    pub no_ops: Vec<u64>,
    /// Number of steps, by kind of action.
    pub taken: Vec<u64>,
    /// Number of steps in which the actor neither changes nor sends, by kind of action.
    pub idle: Vec<u64>,
}

impl Tally {
    /// Creates counters for this many kinds, all 0.
    pub fn new(kinds: usize) -> Tally {
        Tally {
            no_ops: vec![0; kinds],
            taken: vec![0; kinds],
            idle: vec![0; kinds],
            ..Tally::default()
        }
    }

    /// Adds the counts of `other`, and resets it.
    pub fn absorb(&mut self, other: &mut Tally) {
        let empty = Tally::new(other.taken.len());
        let other = std::mem::replace(other, empty);

        self.generated += other.generated;
        self.fresh += other.fresh;
        self.full += other.full;
        for (sum, count) in self.no_ops.iter_mut().zip(other.no_ops) {
            *sum += count;
        }
        for (sum, count) in self.idle.iter_mut().zip(other.idle) {
            *sum += count;
        }
        for (sum, count) in self.taken.iter_mut().zip(other.taken) {
            *sum = sum.wrapping_add(count);
        }
    }

    /// Counts a step.
    #[inline]
    pub(crate) fn count_step(&mut self, kind: u8) {
        let taken = &mut self.taken[usize::from(kind)];
        *taken = taken.wrapping_add(1);
    }

    /// Subtracts a step that is included in precomputed counts (a `Summary`), but cannot be taken in this state. These
    /// counts may be added later, so counters wrap around.
    pub(crate) fn uncount_step(&mut self, kind: u8) {
        let taken = &mut self.taken[usize::from(kind)];
        *taken = taken.wrapping_sub(1);
    }
}
