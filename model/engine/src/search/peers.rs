//! The other processes of a distributed exploration, as one search sees them.

use super::tally::Counts;
use crate::api::report::Distribution;

/// The progress of the other processes, as of the last synchronization. A search that runs alone has none.
#[derive(Default)]
pub(super) struct Peers {
    /// Counts of all other processes together.
    counts: Counts,
    /// Number of states that this process had at that time.
    states_here: u64,
    distribution: Distribution,
}

impl Peers {
    /// Returns the counts of all processes together, given those of this one.
    pub fn total(&self, here: Counts) -> Counts {
        Counts {
            states: here.states + self.counts.states,
            steps: here.steps + self.counts.steps,
        }
    }

    /// Estimates how many states all processes have now. It assumes that each has found as many as this one since the
    /// last synchronization.
    pub(crate) fn estimate_states(&self, here: Counts) -> u64 {
        // Until the states are divided, all processes find the same ones.
        if self.distribution.split_depth.is_none() {
            return self.total(here).states;
        }
        let others = self.distribution.processes.saturating_sub(1) as u64;
        let new_here = here.states.saturating_sub(self.states_here);
        self.total(here).states + new_here * others
    }

    /// Records the counts of `all` processes together, and the part of them that this one has contributed.
    #[cfg(feature = "distributed")]
    pub(crate) fn synchronize(&mut self, all: Counts, here: Counts) {
        self.counts = Counts {
            states: all.states - here.states,
            steps: all.steps - here.steps,
        };
        self.states_here = here.states;
    }

    /// Returns the statistics for the report.
    pub fn distribution(&self) -> &Distribution {
        &self.distribution
    }

    pub(crate) fn distribution_mut(&mut self) -> &mut Distribution {
        &mut self.distribution
    }
}
