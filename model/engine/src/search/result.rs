//! Builds the report at the end of a search.

use raftlab_common::sort::sort_short;

use super::Search;
use crate::api::error::Error;
use crate::api::exploration::Explorable;
use crate::api::growth::Growth;
use crate::api::reductions::Reductions;
use crate::api::report::{
    Coverage, Discovery, Distribution, Level, Limit, PANIC, Progress, Report, Spilled,
};
use crate::search::facts::{PropertyList, PropertySet};
use crate::search::path::Hop;
use crate::search::tally::Tally;

/// Depth from which a search that ends at its depth limit is examined for fields that grow.
const SUSPICIOUS_DEPTH: u32 = 100;
/// Number of paths to the deepest states that are examined for fields that grow.
const SAMPLED_PATHS: usize = 16;
/// Number of steps of such a path that are examined.
const SAMPLED_STEPS: u32 = 3000;

/// Result of a search, before it becomes a [`Report`]: states and steps on its paths are still numbers.
#[derive(Default)]
pub(crate) struct Numbered {
    pub progress: Progress,
    pub full_states: u64,
    pub symmetry: usize,
    pub depth: u32,
    pub limit: Option<Limit>,
    pub discoveries: Vec<NumberedDiscovery>,
    /// Paths to some of the deepest states, if the search may be endless.
    pub deepest: Vec<Vec<Hop>>,
    pub growing: Vec<Growth>,
    pub levels: Vec<Level>,
    pub coverage: Vec<Coverage>,
    pub missed_states_expected: f64,
    pub peak_bytes: usize,
    pub spilled: Option<Spilled>,
    pub distribution: Option<Distribution>,
}

/// A discovery: the finding of a property, or a panic of the model's code, with the path that leads there.
pub(crate) struct NumberedDiscovery {
    /// Index of the property. That of a panic is after the last property.
    pub property: usize,
    pub hops: Vec<Hop>,
    /// Message of the panic. `None` for a property.
    pub message: Option<String>,
}

impl NumberedDiscovery {
    /// Returns the discovery with the actions of its path.
    pub fn with_path<S: Explorable>(
        &self,
        properties: &PropertyList,
        path: Vec<S::Action>,
    ) -> Discovery<S> {
        let name = properties.names.get(self.property).copied();
        Discovery {
            property: name.unwrap_or(PANIC),
            is_violation: name.is_none() || properties.always.contains(self.property),
            path,
            is_shortest: true,
            message: self.message.clone(),
        }
    }

    /// Returns an error unless the last state of the path confirms the discovery. `findings` gets the properties to
    /// skip, and returns the others that this state violates or reaches. A panic is accepted without a test.
    pub fn confirm(&self, findings: impl FnOnce(PropertySet) -> PropertySet) -> Result<(), Error> {
        let all_others = PropertySet(!(1 << self.property));
        if self.message.is_none() && findings(all_others).is_empty() {
            return Err(Error::Unconfirmed("the property has another result".into()));
        }
        Ok(())
    }
}

impl<S: Explorable> Default for Report<S> {
    fn default() -> Self {
        Numbered::default().report(Vec::new())
    }
}

impl Numbered {
    /// Returns whether the search has run out of time or memory, or was interrupted. It must then end at once, without
    /// testing what its reductions have assumed.
    pub(crate) fn must_end(&self) -> bool {
        matches!(
            self.limit,
            Some(Limit::Time | Limit::Memory | Limit::Interrupt)
        )
    }

    /// Returns the final report.
    pub fn report<S: Explorable>(self, mut discoveries: Vec<Discovery<S>>) -> Report<S> {
        // Put the violations first.
        sort_short(&mut discoveries, |a, b| b.is_violation.cmp(&a.is_violation));

        Report {
            progress: self.progress,
            full_states: self.full_states,
            symmetry: self.symmetry,
            reductions: Reductions::NONE,
            premise_pairs: (0, 0),
            dropped_pairs: 0,
            depth: self.depth,
            limit: self.limit,
            discoveries,
            growing: self.growing,
            levels: self.levels,
            coverage: self.coverage,
            missed_states_expected: self.missed_states_expected,
            peak_bytes: self.peak_bytes,
            spilled: self.spilled,
            distribution: self.distribution,
        }
    }
}

impl<const W: usize, C: Send + Sync> Search<'_, W, C> {
    /// Returns the discoveries of this process in single states and steps, each with its path.
    pub(super) fn discoveries(&self) -> Result<Vec<NumberedDiscovery>, Error> {
        let mut discoveries = Vec::new();
        for (property, last) in self.findings.last_steps() {
            let mut hops = self.states.path(last.parent, self.levels.depth())?;
            hops.push(Hop::Via(last.via));
            discoveries.push(NumberedDiscovery {
                property,
                hops,
                message: last.panic.clone(),
            });
        }
        Ok(discoveries)
    }

    /// Returns paths to some states of the last complete level, if the search may be endless.
    pub(super) fn deepest_paths(&self) -> Result<Vec<Vec<Hop>>, Error> {
        let may_be_endless = match self.limits.reached() {
            None | Some(Limit::Violation) => false,
            Some(Limit::Depth) => self.levels.depth() >= SUSPICIOUS_DEPTH,
            Some(_) => true,
        };
        if !may_be_endless {
            return Ok(Vec::new());
        }

        let units = self.frontier.current();
        let distance = units.len().div_ceil(SAMPLED_PATHS).max(1);
        let depth = self.levels.depth();
        let skipped = depth.saturating_sub(SAMPLED_STEPS);
        units
            .iter()
            .step_by(distance)
            .map(|unit| self.states.path_prefix(unit.start, skipped, depth))
            .collect()
    }

    /// Completes the discoveries in `found` with the statistics of the search. `tally` has the counts of all threads
    /// and processes.
    pub(super) fn report(&self, found: Numbered, tally: &Tally) -> Numbered {
        let progress = self.progress();
        let symmetry = self.facts.symmetry;
        let compares_states = self.states.is_exact();
        let is_distributed = self.settings.cluster.is_some();

        Numbered {
            missed_states_expected: missed(progress.states, symmetry, compares_states),
            depth: self.levels.deepest(),
            full_states: if symmetry > 1 {
                tally.full
            } else {
                progress.states
            },
            symmetry,
            limit: self.limits.reached(),
            coverage: self.levels.coverage(tally),
            levels: self.levels.finished().to_vec(),
            peak_bytes: self.limits.peak_bytes().max(progress.bytes),
            spilled: self.states.spilled(),
            progress,
            distribution: is_distributed.then(|| self.peers.distribution().clone()),
            ..found
        }
    }
}

/// Estimates how many states were missed because of a fingerprint collision: the number of pairs of states, divided
/// by 2^bits.
///
/// Without symmetry, exact mode compares states and misses none. With symmetry it compares at least 108 bits: the
/// check fingerprint (64), half of the fingerprint (32), and the bucket, of which there are at least 2^12.
///
/// Under symmetry a fingerprint is the minimum over all permutations. Minima are not uniformly distributed and
/// collide more often, hence the last factor.
#[expect(clippy::cast_precision_loss, reason = "an estimate")]
fn missed(states: u64, group: usize, exact: bool) -> f64 {
    let states = states as f64;
    let group = group as f64;
    let bits = match (exact, group > 1.0) {
        (true, false) => return 0.0,
        (true, true) => 108,
        (false, _) => 64,
    };
    states * states / 2.0 / 2f64.powi(bits) * group * group / (2.0 * group - 1.0)
}
