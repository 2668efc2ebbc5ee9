//! The choice of the steps that are tested for determinism and symmetry.
//!
//! **Problem.** Such a test runs an actor's code twice more, so testing all steps triples the time of a small search. A
//! plain sample would miss a rare message.
//!
//! **Idea.** Steps are divided into [sorts](crate::System::sort). The first steps of each sort are all tested, and later
//! ones less and less often. Explorations of the same code share one sample, so each tests mainly what is new in it.

use std::sync::atomic::{AtomicBool, Ordering};

use dashmap::DashMap;

/// Number of tests of one sort after which its steps are tested half as often.
const TESTS_PER_HALVING: u32 = 16;
/// Number of halvings after which the rate stays as it is: one in 64 steps.
const HALVINGS_MAX: u32 = 6;

/// The steps that are tested for determinism and symmetry. The default is a sample with steps of every sort.
#[derive(Debug, Default)]
pub struct AuditSample {
    /// Number of tested steps of each sort.
    tested: DashMap<u64, u32, foldhash::fast::FixedState>,
    is_complete: AtomicBool,
}

impl AuditSample {
    /// Includes every step from now on.
    pub fn include_all(&self) {
        self.is_complete.store(true, Ordering::Relaxed);
    }

    /// Returns whether every step is included.
    pub fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Relaxed)
    }

    /// Returns whether a step of this `sort` must be tested, and counts it if so. `hash` is that of the step.
    pub(crate) fn includes(&self, sort: u64, hash: u64) -> bool {
        let tested = self.tested.get(&sort).map_or(0, |tested| *tested);
        let halvings = (tested / TESTS_PER_HALVING).min(HALVINGS_MAX);
        let is_drawn = hash.is_multiple_of(1 << halvings);
        if is_drawn && halvings < HALVINGS_MAX {
            *self.tested.entry(sort).or_default() += 1;
        }
        is_drawn || self.is_complete()
    }
}
