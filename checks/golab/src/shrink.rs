//! Makes a failing scenario short.
//!
//! Removing a line shifts everything that follows, so the failure often vanishes although the line had nothing to do
//! with it. Therefore a shorter scenario is also tried with other seeds.

use std::cell::Cell;
use std::time::{Duration, Instant};

use raftlab_checker::shrink::shrink_with;
use raftlab_scenario::{Command, Scenario};
use rayon::prelude::*;

use crate::judge::{self, Outcome, Problem};
use crate::plan::{Detail, with_seed};
use crate::solution::Solution;
use crate::trace::Trace;

/// Time after which the shortest scenario so far is good enough.
const TIME_MAX: Duration = Duration::from_secs(10);

/// Number of statements that always stay: `up` and `seed`.
const HEAD: usize = 2;

struct Shrinker<'a> {
    solution: &'a Solution,
    problem: &'a Problem,
    deadline: Instant,
    unused_seed: Cell<u64>,
}

/// Returns a short scenario that fails in the same way.
pub fn shrink(solution: &Solution, mut scenario: Scenario, problem: &Problem) -> Scenario {
    let shrinker = Shrinker {
        solution,
        problem,
        deadline: Instant::now() + TIME_MAX,
        unused_seed: Cell::new(1),
    };
    for other_seeds in [0, 3, 15] {
        scenario = shrinker.without_flags(scenario, 4 * other_seeds);
        scenario = shrinker.without_lines(scenario, other_seeds);
    }
    shrinker.with_shortest_trace(&scenario).unwrap_or(scenario)
}

impl Shrinker<'_> {
    /// Returns the scenario with its own seed, and with so many others. Returns nothing once the time is up.
    fn variants(&self, scenario: &Scenario, other_seeds: u64) -> Vec<Scenario> {
        if Instant::now() > self.deadline {
            return Vec::new();
        }
        let first = self.unused_seed.get();
        self.unused_seed.set(first + other_seeds);
        let seeds = scenario
            .seed()
            .into_iter()
            .chain(first..first + other_seeds);
        seeds.map(|seed| with_seed(scenario, seed)).collect()
    }

    /// Returns the first of those variants that fails.
    fn failing(&self, scenario: &Scenario, other_seeds: u64) -> Option<Scenario> {
        let (solution, problem) = (self.solution, self.problem);
        let variants = self.variants(scenario, other_seeds).into_par_iter();
        variants.find_first(|variant| {
            steps_to_failure(solution, variant, problem, Detail::Verdict).is_some()
        })
    }

    fn without_lines(&self, mut best: Scenario, other_seeds: u64) -> Scenario {
        shrink_with(best.statements[HEAD..].to_vec(), |_, part| {
            let mut shorter = best.clone();
            shorter.statements.drain(HEAD + part.start..HEAD + part.end);
            best = self.failing(&shorter, other_seeds)?;
            Some(best.statements[HEAD..].to_vec())
        });
        best
    }

    fn without_flags(&self, mut best: Scenario, other_seeds: u64) -> Scenario {
        let (servers, words) = best.founding();
        shrink_with(words.chunks(2).collect(), |flags, part| {
            let fewer = [&flags[..part.start], &flags[part.end..]].concat();
            let mut simpler = best.clone();
            simpler.statements[0].command = Command::Up {
                servers,
                flags: fewer.concat(),
            };
            best = self.failing(&simpler, other_seeds)?;
            Some(fewer)
        });
        best
    }

    fn with_shortest_trace(&self, scenario: &Scenario) -> Option<Scenario> {
        let (solution, problem) = (self.solution, self.problem);
        let failing = self
            .variants(scenario, 40)
            .into_par_iter()
            .filter_map(|variant| {
                Some((
                    steps_to_failure(solution, &variant, problem, Detail::Trace)?,
                    variant,
                ))
            });
        failing
            .min_by_key(|(steps, _)| *steps)
            .map(|(_, variant)| variant)
    }
}

/// Returns the length of a scenario's trace, if the scenario has the problem.
fn steps_to_failure(
    solution: &Solution,
    scenario: &Scenario,
    problem: &Problem,
    detail: Detail,
) -> Option<usize> {
    let record = solution.play(scenario, detail).ok()?;
    match judge::scenario(&record, scenario, solution.checkout().edition).ok()? {
        Outcome::Failed(found, length) if found.is_like(problem) => {
            Some(Trace::new(&record, length, &found).steps.len())
        }
        _ => None,
    }
}
