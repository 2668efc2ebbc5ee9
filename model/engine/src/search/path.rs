//! Paths as the search stores them. Only the model can turn them into actions.

use super::candidate::StepId;

/// A step, as far as the search knows it. The first hop of a path leads to an initial state.
pub(crate) enum Hop {
    /// The step with this id.
    Via(StepId),
    /// A step to the state with these words.
    To(Vec<u32>),
}
