//! The first steps of a long execution, without their states.
//!
//! Each state has whole logs. If the logs grow, keeping all states takes memory in proportion to the square of the steps.

use raftlab_actors::BrokenGuarantee;

use super::Execution;
use crate::stream::Drawing;

/// What remains of the steps before [`Execution::initial`]: enough for [`Execution::stream`] and [`Execution::ending`].
#[derive(Clone, Debug, Default)]
pub struct Forgotten {
    pub(crate) drawing: Drawing,
    /// The first guarantee that these steps break, with the number of the step.
    pub(super) broken: Option<(usize, BrokenGuarantee)>,
}

impl Forgotten {
    /// Returns the number of these steps.
    pub fn count(&self) -> usize {
        self.drawing.events.len()
    }
}

impl Execution {
    /// Returns the number of all steps, forgotten or not.
    pub fn step_count(&self) -> usize {
        self.forgotten.count() + self.steps.len()
    }

    /// Forgets the oldest `count` steps.
    pub(crate) fn forget(&mut self, count: usize) {
        let broken = self.first_broken(count);
        let mut drawing = std::mem::take(&mut self.forgotten.drawing);
        drawing.add(self, count);
        self.forgotten = Forgotten { drawing, broken };

        if let Some(last) = self.steps.drain(..count).next_back() {
            self.initial = last.after;
        }
    }
}
