//! Random walks that a system chooses by itself.

use crate::api::error::Error;
use crate::api::exploration::Explorable;
use crate::api::report::Discovery;

/// The random walks of a system that knows better than the engine which steps lead somewhere.
pub trait Guide<S: Explorable> {
    /// Takes one more walk, and returns the totals of all so far.
    fn walk(&mut self) -> Tally;

    /// Returns what the walks have found, at most once for each property.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unconfirmed`] if a violation does not happen again.
    fn discoveries(&self) -> Result<Vec<Discovery<S>>, Error>;
}

/// Totals of the walks of a [`Guide`].
#[derive(Clone, Copy, Debug)]
pub struct Tally {
    /// Number of steps.
    pub steps: u64,
    /// Number of steps of the longest execution.
    pub depth: usize,
    /// True if a property was violated, or a step has panicked.
    pub has_violation: bool,
}
