//! Counters of one thread: states, steps, and actions of each kind.

use crate::machine::Summary;

/// Counters of one thread.
#[derive(Clone, Debug, Default)]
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
        Tally { no_ops: vec![0; kinds], taken: vec![0; kinds], ..Tally::default() }
    }

    /// Adds the counts of `other`, and resets it.
    pub fn absorb(&mut self, other: &mut Tally) {
        let none = Tally::new(other.taken.len());
        let Tally { generated, fresh, full, no_ops, taken } = std::mem::replace(other, none);
        self.generated += generated;
        self.fresh += fresh;
        self.full += full;
        self.no_ops.iter_mut().zip(no_ops).for_each(|(sum, count)| *sum += count);
        self.taken.iter_mut().zip(taken).for_each(|(sum, count)| *sum = sum.wrapping_add(count));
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
            let count = if listed(cause) { times * u64::from(count) } else { 0 };
            self.no_ops[usize::from(kind)] += count;
        }
    }
}
