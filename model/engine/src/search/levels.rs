//! The depth of a search, and the statistics of its levels.

use serde::{Deserialize, Serialize};

use super::tally::{Counts, Tally};
use crate::api::report::{Coverage, Level};

/// The levels that a search has begun. A checkpoint contains these fields, in this order.
#[derive(Serialize, Deserialize)]
pub(super) struct Levels {
    /// Distance from the initial states to those that are being found now.
    depth: u32,
    /// Counts before the current level.
    before: Counts,
    finished: Vec<Level>,
    /// Depth of the first state that each kind of action led to.
    first_depths: Vec<Option<u32>>,
}

impl Levels {
    /// Creates the statistics for a model with this many kinds of actions.
    pub fn new(kinds: usize) -> Levels {
        Levels {
            depth: 0,
            before: Counts::default(),
            finished: Vec::new(),
            first_depths: vec![None; kinds],
        }
    }

    pub fn depth(&self) -> u32 {
        self.depth
    }

    pub fn finished(&self) -> &[Level] {
        &self.finished
    }

    /// Begins the next level. `counts` are those of the search so far.
    pub fn begin(&mut self, counts: Counts) {
        self.depth += 1;
        self.before = counts;
    }

    /// Finishes the current level. `counts` and `tally` cover the search so far.
    pub fn finish(&mut self, counts: Counts, tally: &Tally) {
        for (first_depth, &taken) in self.first_depths.iter_mut().zip(&tally.taken) {
            if first_depth.is_none() && taken > 0 {
                *first_depth = Some(self.depth);
            }
        }

        let generated = counts.steps - self.before.steps;
        if generated > 0 {
            self.finished.push(Level {
                depth: self.depth,
                states: counts.states - self.before.states,
                generated,
            });
        }
    }

    /// Returns how many of all `states` were found in the current level, or 0 if it is finished.
    pub fn states_in_progress(&self, states: u64) -> u64 {
        match self.finished.last() {
            Some(level) if level.depth == self.depth => 0,
            _ => states - self.before.states,
        }
    }

    /// Returns the depth of the deepest state in a finished level.
    pub fn deepest(&self) -> u32 {
        let last = self.finished.iter().rfind(|level| level.states > 0);
        last.map_or(0, |level| level.depth)
    }

    /// Returns the statistics for each kind of action.
    pub fn coverage(&self, tally: &Tally) -> Vec<Coverage> {
        let of_kind = |index: usize| Coverage {
            enabled: tally.taken[index] + tally.no_ops[index],
            taken: tally.taken[index],
            idle: tally.idle[index],
            first_depth: self.first_depths[index],
        };
        (0..self.first_depths.len()).map(of_kind).collect()
    }
}

#[cfg(feature = "distributed")]
impl Levels {
    pub fn first_depths(&self) -> &[Option<u32>] {
        &self.first_depths
    }

    /// Takes over the first depths of another process where they are lower.
    pub fn merge_first_depths(&mut self, others: &[Option<u32>]) {
        for (first_depth, other) in self.first_depths.iter_mut().zip(others) {
            *first_depth = first_depth.iter().chain(other).min().copied();
        }
    }
}
