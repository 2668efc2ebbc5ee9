//! The states that wait to be expanded.
//!
//! Threads number their new states in blocks, so a set of states is a short list of ranges.

use std::ops::Range;

/// Maximum number of states that a thread takes at once.
const UNIT_STATES: u32 = 256;

/// The numbers of the states of the current and the next level.
#[derive(Default)]
pub(super) struct Frontier {
    /// States of the level that is being expanded, in units for the threads.
    current: Vec<Range<u32>>,
    /// States that the next level will expand.
    next: Vec<Range<u32>>,
}

impl Frontier {
    pub fn current(&self) -> &[Range<u32>] {
        &self.current
    }

    pub fn next(&self) -> &[Range<u32>] {
        &self.next
    }

    /// Returns whether the next level has nothing to expand.
    pub fn is_empty(&self) -> bool {
        self.next.is_empty()
    }

    pub fn set_next(&mut self, states: Vec<Range<u32>>) {
        self.next = states;
    }

    /// Makes the next level the current one, and returns its states.
    pub fn advance(&mut self) -> Vec<Range<u32>> {
        self.current = split_into_units(&std::mem::take(&mut self.next));
        self.current.clone()
    }
}

/// Splits ranges into parts of at most [`UNIT_STATES`] states.
pub(super) fn split_into_units(ranges: &[Range<u32>]) -> Vec<Range<u32>> {
    let mut units = Vec::new();
    for range in ranges {
        for start in range.clone().step_by(UNIT_STATES as usize) {
            units.push(start..range.end.min(start.saturating_add(UNIT_STATES)));
        }
    }
    units
}

/// Returns the number of states in these ranges.
pub(super) fn count_states(ranges: &[Range<u32>]) -> u64 {
    ranges
        .iter()
        .map(|range| u64::from(range.end - range.start))
        .sum()
}
