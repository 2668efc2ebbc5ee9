//! Builds the report at the end of a search.

use stateright::Expectation;

use super::Search;
use crate::error::Error;
use crate::path::{NumberedPath, Paths};
use crate::report::{Coverage, Distribution, Level, Limit, PANIC, Progress, Report, Spilled};
use crate::system::{Discovery, System};
use crate::typed::TypedModel;
use crate::worker::Worker;

/// Result of a search, before it becomes a [`Report`]: states and steps on its paths are still numbers.
pub(crate) struct Numbered {
    pub progress: Progress,
    pub full_states: u64,
    pub symmetry: usize,
    pub depth: u32,
    pub limit: Option<Limit>,
    pub findings: Vec<Finding>,
    pub levels: Vec<Level>,
    pub coverage: Vec<Coverage>,
    pub missed_states_expected: f64,
    pub peak_bytes: usize,
    pub spilled: Option<Spilled>,
    pub distribution: Option<Distribution>,
}

/// A discovery: the finding of a property, or a panic of the model's code, with the path that leads there.
pub(crate) struct Finding {
    /// Index of the property, or `None` if the model's code panics.
    pub property: Option<usize>,
    pub path: NumberedPath,
    /// Message of the panic. `None` for a property.
    pub message: Option<String>,
}

impl Numbered {
    /// Returns the final report. Translates the paths to actions, and confirms them with stateright's own model.
    pub fn report<S: System>(self, model: &TypedModel<S>) -> Result<Report<S>, Error> {
        let discovery = |finding: Finding| {
            let Finding { property, path, message } = finding;
            let own = property.map(|at| &model.properties.list[at]);
            // A finding in the initial state needs no confirmation.
            let path = if path.is_empty() { Vec::new() } else { model.actions(&path, property)? };
            Ok(Discovery {
                property: own.map_or(PANIC, |own| own.name),
                is_violation: own.is_none_or(|own| own.expectation == Expectation::Always),
                path,
                message,
            })
        };
        let mut discoveries = self.findings.into_iter().map(discovery).collect::<Result<Vec<_>, Error>>()?;
        discoveries.sort_by_key(|discovery| !discovery.is_violation);
        Ok(Report {
            progress: self.progress,
            full_states: self.full_states,
            symmetry: self.symmetry,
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
    pub fn report(self) -> Result<Numbered, Error> {
        let mut findings = Vec::new();
        for (at, found) in self.found.iter().enumerate() {
            let path = match found {
                Some(found) => self.machine.path(&self.paths(), found)?,
                None if self.initial >> at & 1 == 1 => Vec::new(),
                None => continue,
            };
            findings.push(Finding { property: Some(at), path, message: None });
        }
        if let Some((found, message)) = &self.panic {
            let path = self.machine.path(&self.paths(), found)?;
            findings.push(Finding { property: None, path, message: Some(message.clone()) });
        }
        Ok(self.report_of(findings, None))
    }

    /// Returns the links from states to their parents, to reconstruct paths.
    pub fn paths(&self) -> Paths<'_, W> {
        Paths { records: &self.records, exact: self.exact, depth: self.depth }
    }

    /// Returns the result of the search, with these findings.
    pub fn report_of(mut self, findings: Vec<Finding>, distribution: Option<Distribution>) -> Numbered {
        self.peak_bytes = self.peak_bytes.max(self.bytes());
        let progress = self.progress();
        let group = self.machine.group.len();
        let full: u64 = self.workers.iter().map(|worker| worker.tally.full).sum();
        let full_states = if group > 1 { full } else { progress.states };
        Numbered {
            missed_states_expected: missed(progress.states, group, self.exact),
            depth: self
                .levels
                .iter()
                .filter(|level| level.states > 0)
                .map(|level| level.depth)
                .max()
                .unwrap_or(0),
            full_states,
            symmetry: group,
            limit: self.limit,
            findings,
            coverage: self.coverage(),
            levels: self.levels,
            peak_bytes: self.peak_bytes,
            spilled: self.files.as_ref().map(|files| files.counts),
            progress,
            distribution,
        }
    }

    fn coverage(&self) -> Vec<Coverage> {
        let kinds = self.machine.kinds.iter().enumerate();
        let sum = |of: &dyn Fn(&Worker<'_, W>) -> u64| self.workers.iter().map(of).sum::<u64>();
        let of = |(at, &kind): (usize, &&'static str)| {
            let taken = sum(&|worker| worker.tally.taken[at]);
            let no_ops = sum(&|worker| worker.tally.no_ops[at]);
            Coverage { kind, enabled: taken + no_ops, taken, first_depth: self.first_depths[at] }
        };
        kinds.map(of).collect()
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
