//! Counters: states, steps, and actions of each kind.

use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};

use crate::compile::machine::Summary;

/// Counters that all threads of a process share.
#[derive(Default)]
pub(crate) struct Totals {
    /// Number of states found so far.
    pub claimed: AtomicU64,
    /// Number of steps taken so far.
    pub generated: AtomicU64,
    /// Correction to add to `claimed` to get the number of used slots (words) in the table of known states. It can be
    /// negative (modulo 2^64), such as after states were moved to disk.
    ///
    /// Slots are also used by fingerprints that were looked up for or by other processes, and by states that still have
    /// to be compared with those on disk.
    pub other_words: AtomicU64,
}

impl Totals {
    /// Returns the numbers of states and of steps.
    pub fn counts(&self) -> (u64, u64) {
        (
            self.claimed.load(Ordering::Relaxed),
            self.generated.load(Ordering::Relaxed),
        )
    }

    /// Returns the number of used slots in the table of known states. While threads update the counters, their sum can
    /// be negative for a moment, which counts as 0.
    pub fn words(&self) -> u64 {
        let words = self
            .claimed
            .load(Ordering::Relaxed)
            .wrapping_add(self.other_words.load(Ordering::Relaxed));
        words.cast_signed().max(0).cast_unsigned()
    }

    /// Sets all counters: the numbers of states and of steps, and the number of used slots.
    pub fn set(&mut self, (claimed, generated): (u64, u64), words: u64) {
        let other_words = words.wrapping_sub(claimed).into();
        *self = Totals {
            claimed: claimed.into(),
            generated: generated.into(),
            other_words,
        };
    }

    /// Counts states that were in the table already, and turned out to be new.
    pub fn confirm(&self, states: u64) {
        self.claimed.fetch_add(states, Ordering::Relaxed);
        self.other_words.fetch_sub(states, Ordering::Relaxed);
    }
}

/// Counters of one thread.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub generated: u64,
    pub fresh: u64,
    /// Number of new states, with symmetric ones counted separately. Only counted if there is symmetry.
    pub full: u64,
    /// Number of actions that stateright lists but does not count as steps, by kind.
    pub no_ops: Vec<u64>,
    /// Number of steps, by kind of action.
    pub taken: Vec<u64>,
}

impl Tally {
    /// Creates counters for this many kinds, all 0.
    pub fn new(kinds: usize) -> Tally {
        Tally {
            no_ops: vec![0; kinds],
            taken: vec![0; kinds],
            ..Tally::default()
        }
    }

    /// Adds the counts of `other`, and resets it.
    pub fn absorb(&mut self, other: &mut Tally) {
        let none = Tally::new(other.taken.len());
        let Tally {
            generated,
            fresh,
            full,
            no_ops,
            taken,
        } = std::mem::replace(other, none);
        self.generated += generated;
        self.fresh += fresh;
        self.full += full;
        self.no_ops
            .iter_mut()
            .zip(no_ops)
            .for_each(|(sum, count)| *sum += count);
        self.taken
            .iter_mut()
            .zip(taken)
            .for_each(|(sum, count)| *sum = sum.wrapping_add(count));
    }

    /// Counts a step.
    #[inline]
    pub fn count_step(&mut self, kind: u8) {
        let taken = &mut self.taken[usize::from(kind)];
        *taken = taken.wrapping_add(1);
    }

    /// Subtracts a step that is included in precomputed counts (a `Summary`), but cannot be taken in this state. These
    /// counts may be added later, so counters wrap around.
    pub fn uncount_step(&mut self, kind: u8) {
        let taken = &mut self.taken[usize::from(kind)];
        *taken = taken.wrapping_sub(1);
    }

    /// Adds the action counts of `summary`, multiplied by `times`. `listed` returns whether the budgets still allow an
    /// action with a given cause.
    pub fn count(&mut self, summary: &Summary, times: u64, listed: impl Fn(Option<u8>) -> bool) {
        self.generated += times * u64::from(summary.self_loops);
        for &(kind, count) in &summary.unconditional {
            let taken = &mut self.taken[usize::from(kind)];
            *taken = taken.wrapping_add(times * u64::from(count));
        }
        for &(kind, cause, count) in &summary.no_ops {
            let count = if listed(cause) {
                times * u64::from(count)
            } else {
                0
            };
            self.no_ops[usize::from(kind)] += count;
        }
    }
}
