//! Builds the report at the end of a search.

use std::sync::atomic::Ordering;

use super::Search;
use crate::api::error::Error;
use crate::api::explorer::Explorable;
use crate::api::growth::Growth;
use crate::api::notes::Assumption;
use crate::api::reductions::Reductions;
use crate::api::report::{
    Claim, Coverage, Discovery, Distribution, Ending, Level, Limit, PANIC, Progress, Report,
    Spilled,
};
use crate::compile::property::PropertyList;
use crate::compile::sort::sort_short;
use crate::search::liveness::{Counterexample, Graph};
use crate::search::path::Hop;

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
    pub cut_off: Vec<(&'static str, usize)>,
    pub assumptions: Vec<Assumption>,
    pub is_repeated: bool,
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
#[derive(Default)]
pub(crate) struct NumberedDiscovery {
    /// Index of the property. That of a panic is after the last property.
    pub property: usize,
    pub hops: Vec<Hop>,
    pub ending: Ending,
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
        let (property, claim) = *properties
            .claims
            .get(self.property)
            .unwrap_or(&(PANIC, Claim::Always));
        Discovery {
            property,
            is_violation: claim != Claim::Sometimes,
            initial: 0,
            path,
            is_shortest: !matches!(claim, Claim::Eventually | Claim::AlwaysReachable),
            ending: self.ending,
            message: self.message.clone(),
        }
    }

    /// Returns whether the last state agrees with the discovery. `findings` evaluates a bit set of properties there.
    pub fn is_confirmed(
        &self,
        properties: &PropertyList,
        findings: impl FnOnce(u64) -> u64,
    ) -> bool {
        let bit = 1 << self.property;
        self.message.is_some() || findings(bit) == bit & !properties.goals
    }
}

impl<S: Explorable> Default for Report<S> {
    fn default() -> Self {
        Numbered::default().report(&PropertyList::default(), Vec::new())
    }
}

impl Numbered {
    /// Returns the final report.
    pub fn report<S: Explorable>(
        self,
        properties: &PropertyList,
        mut discoveries: Vec<Discovery<S>>,
    ) -> Report<S> {
        sort_short(&mut discoveries, |a, b| b.is_violation.cmp(&a.is_violation));
        Report {
            properties: properties.claims.clone(),
            progress: self.progress,
            full_states: self.full_states,
            symmetry: self.symmetry,
            reductions: Reductions::NONE,
            premise_pairs: (0, 0),
            dropped_pairs: 0,
            depth: self.depth,
            limit: self.limit,
            discoveries,
            unchecked: Vec::new(),
            cut_off: self.cut_off,
            assumptions: self.assumptions,
            differences: Vec::new(),
            is_repeated: self.is_repeated,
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
    pub fn discoveries(&self) -> Result<Vec<NumberedDiscovery>, Error> {
        let mut discoveries = Vec::new();
        for (property, last) in self.found.iter().enumerate() {
            let Some(last) = last else { continue };
            let mut hops = self.path(last.parent, 0)?;
            hops.push(Hop::Via(last.via));
            discoveries.push(NumberedDiscovery {
                property,
                hops,
                ending: Ending::Open,
                message: last.panic.clone(),
            });
        }
        Ok(discoveries)
    }

    /// Decides the properties of the state graph, as far as it is known. Returns only discoveries and cut-off paths.
    pub fn decide(&self) -> Result<Numbered, Error> {
        let (properties, mut decided) = (self.facts.properties, Numbered::default());
        let Some(first) = self.levels.first().filter(|_| properties.goals != 0) else {
            return Ok(decided);
        };
        let (logs, states): (Vec<_>, _) = (
            self.workers.iter().map(|worker| &worker.log).collect(),
            self.all_states(),
        );
        let graph = Graph::new(
            &logs,
            &states,
            usize::try_from(first.states).unwrap_or(usize::MAX),
        );
        let words = self.facts.system_words;
        let differ = |a, b| self.records.read(a)[..words] != self.records.read(b)[..words];
        for (property, &(name, claim)) in properties
            .claims
            .iter()
            .enumerate()
            .filter(|(_, of)| of.1.needs_graph())
        {
            let misses = |at| self.goals.get(at).load(Ordering::Relaxed) >> property & 1 == 0;
            match graph.decide(claim, &misses, &differ) {
                (
                    Some(Counterexample {
                        from,
                        steps,
                        ending,
                    }),
                    _,
                ) => {
                    let mut hops = self.path(from, 0)?;
                    hops.extend(steps.iter().map(|edge| {
                        Hop::To(self.records.read(edge.to).to_vec(), Some(edge.class))
                    }));
                    decided.discoveries.push(NumberedDiscovery {
                        property,
                        hops,
                        ending,
                        message: None,
                    });
                }
                (None, paths) => decided.cut_off.extend((paths > 0).then_some((name, paths))),
            }
        }
        Ok(decided)
    }

    /// Returns paths to some states of the last complete level, if the search may be endless.
    pub fn deepest(&self) -> Result<Vec<Vec<Hop>>, Error> {
        if matches!(self.limit, None | Some(Limit::Violation | Limit::Depth)) {
            return Ok(Vec::new());
        }
        let sample = self
            .last_level
            .iter()
            .step_by(self.last_level.len().div_ceil(SAMPLED_PATHS).max(1));
        sample
            .map(|range| self.path(range.start, self.depth.saturating_sub(SAMPLED_STEPS)))
            .collect()
    }

    /// Adds the counts to what the search has `found`. The first worker must have the counts of all threads.
    pub fn report(self, found: Numbered) -> Numbered {
        let (progress, group, tally) =
            (self.progress(), self.facts.symmetry, &self.workers[0].tally);
        let coverage = self.facts.kinds.iter().enumerate().map(|(at, kind)| {
            let (taken, first_depth) = (tally.taken[at], self.first_depths[at]);
            Coverage {
                kind,
                enabled: taken + tally.no_ops[at],
                taken,
                first_depth,
            }
        });
        Numbered {
            assumptions: self
                .trusts_checkpoint()
                .then_some(Assumption::SameModel)
                .into_iter()
                .collect(),
            missed_states_expected: missed(
                progress.states,
                group,
                self.exact && !self.facts.needs_steps,
            ),
            depth: self
                .levels
                .iter()
                .rfind(|level| level.states > 0)
                .map_or(0, |level| level.depth),
            full_states: if group > 1 {
                tally.full
            } else {
                progress.states
            },
            symmetry: group,
            limit: self.limit,
            coverage: coverage.collect(),
            levels: self.levels,
            peak_bytes: self.peak_bytes.max(progress.bytes),
            spilled: self.files.as_ref().map(|files| files.counts),
            progress,
            distribution: self.settings.cluster.is_some().then_some(self.distribution),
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
    let (states, group) = (states as f64, group as f64);
    let bits = match (exact, group > 1.0) {
        (true, false) => return 0.0,
        (true, true) => 108,
        (false, _) => 64,
    };
    states * states / 2.0 / 2f64.powi(bits) * group * group / (2.0 * group - 1.0)
}
