//! Builds the report at the end of a search.

use stateright::Expectation;

use super::Search;
use crate::api::error::Error;
use crate::api::report::{Coverage, Distribution, Level, Limit, PANIC, Progress, Report, Spilled};
use crate::api::system::{Action, Discovery, Erased, System};
use crate::compile::sort::sort_short;
use crate::compile::typed::TypedModel;
use crate::search::path::NumberedPath;

/// Result of a search, before it becomes a [`Report`]: states and steps on its paths are still numbers.
pub(crate) struct Numbered {
    pub progress: Progress,
    pub full_states: u64,
    pub symmetry: usize,
    pub premise_pairs: (u64, u64),
    pub depth: u32,
    pub limit: Option<Limit>,
    pub discoveries: Vec<NumberedDiscovery>,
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
    pub path: NumberedPath,
    /// Message of the panic. `None` for a property.
    pub message: Option<String>,
}

/// Function that finds the violation of the named property without reductions, guided by some actions.
type FindAgain<'f, S> = &'f dyn Fn(&str, Vec<Action<S>>) -> Result<Vec<Action<S>>, Error>;

impl Numbered {
    /// Returns the final report. Translates the paths to actions, and confirms them with stateright's own model.
    ///
    /// With reductions, `find_again` does that for a violation.
    pub fn report<S: System>(
        self,
        model: &TypedModel<Erased<S>>,
        find_again: FindAgain<S>,
    ) -> Result<Report<S>, Error> {
        let mut discoveries = Vec::new();
        for NumberedDiscovery { property: index, path, message } in self.discoveries {
            let property = model.properties.list.get(index);
            let is_violation = property.is_none_or(|property| property.expectation == Expectation::Always);
            let property = property.map_or(PANIC, |property| property.name);
            let path = match (model.tables.reductions.any(), is_violation) {
                (false, _) => model.actions(&path, index)?,
                (true, true) => find_again(property, model.guide_along(&path))?,
                (true, false) => model.unconfirmed_actions(&path),
            };
            discoveries.push(Discovery { property, is_violation, path, message });
        }
        sort_short(&mut discoveries, |a, b| b.is_violation.cmp(&a.is_violation));
        Ok(Report {
            progress: self.progress,
            full_states: self.full_states,
            symmetry: self.symmetry,
            reductions: model.tables.reductions,
            premise_pairs: self.premise_pairs,
            depth: self.depth,
            limit: self.limit,
            discoveries,
            unchecked: Vec::new(),
            levels: self.levels,
            coverage: self.coverage,
            missed_states_expected: self.missed_states_expected,
            peak_bytes: self.peak_bytes,
            spilled: self.spilled,
            distribution: self.distribution,
        })
    }
}

impl<const W: usize> Search<'_, W> {
    /// Returns the discoveries of this process, each with its path.
    pub fn discoveries(&self) -> Result<Vec<NumberedDiscovery>, Error> {
        let mut discoveries = Vec::new();
        for (property, last) in self.found.iter().enumerate() {
            let (path, message) = match last {
                Some(last) => (self.path(last)?, last.panic.clone()),
                None if self.initial >> property & 1 == 1 => (NumberedPath::default(), None),
                None => continue,
            };
            discoveries.push(NumberedDiscovery { property, path, message });
        }
        Ok(discoveries)
    }

    /// Returns the result of the search. The first worker must have the counts of all threads.
    pub fn report(self, discoveries: Vec<NumberedDiscovery>) -> Numbered {
        let (progress, group, tally) = (self.progress(), self.machine.group.len(), &self.workers[0].tally);
        let coverage = self.machine.kinds.iter().enumerate().map(|(at, kind)| {
            let (taken, first_depth) = (tally.taken[at], self.first_depths[at]);
            Coverage { kind, enabled: taken + tally.no_ops[at], taken, first_depth }
        });
        Numbered {
            missed_states_expected: missed(progress.states, group, self.exact),
            depth: self.levels.iter().rfind(|level| level.states > 0).map_or(0, |level| level.depth),
            full_states: if group > 1 { tally.full } else { progress.states },
            symmetry: group,
            premise_pairs: (0, 0),
            limit: self.limit,
            discoveries,
            coverage: coverage.collect(),
            levels: self.levels,
            peak_bytes: self.peak_bytes.max(progress.bytes),
            spilled: self.files.as_ref().map(|files| files.counts),
            progress,
            distribution: self.settings.cluster.is_some().then_some(self.distribution),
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
    let (states, group) = (states as f64, group as f64);
    let bits = match (exact, group > 1.0) {
        (true, false) => return 0.0,
        (true, true) => 108,
        (false, _) => 64,
    };
    states * states / 2.0 / 2f64.powi(bits) * group * group / (2.0 * group - 1.0)
}
