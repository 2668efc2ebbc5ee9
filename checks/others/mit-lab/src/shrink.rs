//! Makes a failing scenario short.
//!
//! The faults that the course's tester never injects go first, if the failure can do without them: see [`without_extras`].
//!
//! Then delta debugging removes the flags and lines that the failure does not need. Removing a line shifts everything
//! that follows, so the failure often vanishes although the line had nothing to do with it. Therefore a shorter scenario
//! is also tried with other seeds.
//!
//! What the reader has to follow is the trace, though, and few lines can still make a long one. So then the scenario is
//! changed at random, and each change is kept that makes the trace shorter.
//!
//! The effort is counted in runs, so the result is the same on every machine, however busy it is.

use std::time::Duration;

use raftlab_scenario::{Command, Scenario};
use raftlab_worlds::shrink::shrink_with;
use rayon::prelude::*;

use crate::judge::{self, Outcome, Problem};
use crate::plan::{Detail, LENIENT, with_seed};
use crate::random::{Dice, Extra};
use crate::record::Record;
use crate::solution::Solution;
use crate::trace::Trace;

/// Number of runs for delta debugging, and again for random changes.
const PHASE_RUNS: usize = 500;

/// Number of other seeds with which a scenario is tried without extra faults.
const SEEDS_WITHOUT_EXTRAS: usize = 100;

/// A run that ends in a busy loop takes seconds, so it counts as this many.
const BUSY_LOOP_COST: usize = 100;

/// Number of statements that always stay: `up` and `seed`.
const HEAD: usize = 2;

/// Number of random changes that are tried at once.
const BATCH: usize = 16;

/// A trace of so many steps is easy to read, and is given up after the first batch that does not improve it.
const SHORT_TRACE: usize = 15;

/// Number of batches in a row without an improvement after which a longer trace is given up.
const PATIENCE: usize = 30;

/// Size to which a larger cluster is reduced.
const SERVERS_MIN: usize = 3;

/// A function that is called before each run. Once it returns false, the best scenario so far is the result.
pub type GoesOn<'a> = &'a (dyn Fn() -> bool + Sync);

struct Shrinker<'a> {
    solution: &'a Solution,
    problem: &'a Problem,
    goes_on: GoesOn<'a>,
    /// Number of runs that the present phase has left.
    runs_left: usize,
    dice: Dice,
    best: Scenario,
}

/// Returns a scenario that fails in the same way, with as few of the extra faults as possible.
pub fn without_extras(
    solution: &Solution,
    scenario: Scenario,
    problem: &Problem,
    goes_on: GoesOn,
) -> Scenario {
    let mut shrinker = Shrinker::new(solution, scenario, problem, goes_on);
    shrinker.remove_extras();
    shrinker.best
}

/// Returns a short scenario that fails in the same way.
pub fn shrink(
    solution: &Solution,
    scenario: Scenario,
    problem: &Problem,
    goes_on: GoesOn,
) -> Scenario {
    let mut shrinker = Shrinker::new(solution, scenario, problem, goes_on);
    shrinker.runs_left = PHASE_RUNS;
    for other_seeds in [0, 3, 15] {
        shrinker.remove_flags(4 * other_seeds);
        shrinker.remove_lines(other_seeds);
    }

    // A short scenario fails far more often, so it may do without what the long one seemed to need.
    shrinker.remove_extras();

    shrinker.runs_left = PHASE_RUNS;
    shrinker.shorten_trace();

    // The lines that end the faults may be gone, so even a correct solution may not meet what is still expected.
    let mut best = shrinker.best;
    let expects = best
        .statements
        .iter()
        .any(|statement| matches!(statement.command, Command::Expect(_)));
    if let Command::Up { flags, .. } = &mut best.statements[0].command
        && expects
        && !problem.is_expectation()
    {
        flags.extend([LENIENT, "true"].map(String::from));
    }
    best
}

impl<'a> Shrinker<'a> {
    fn new(
        solution: &'a Solution,
        scenario: Scenario,
        problem: &'a Problem,
        goes_on: GoesOn<'a>,
    ) -> Shrinker<'a> {
        Shrinker {
            solution,
            problem,
            goes_on,
            runs_left: 0,
            dice: Dice::new(0),
            best: scenario,
        }
    }

    /// Makes the candidate the best scenario if it fails, with its own seed or with one of so many others.
    fn adopt_if_failing(&mut self, candidate: &Scenario, other_seeds: usize) -> Option<()> {
        let other_seeds = other_seeds.min(self.runs_left.checked_sub(self.cost())? / self.cost());
        let mut variants = vec![candidate.clone()];
        variants.extend((0..other_seeds).map(|_| self.reseeded(candidate)));

        let fails = |variant: &Scenario| self.failure(variant, Detail::Verdict).is_some();
        let position = variants.par_iter().position_first(fails);
        self.spend(position.unwrap_or(other_seeds) + 1);
        self.best = variants.swap_remove(position?);
        Some(())
    }

    fn cost(&self) -> usize {
        match self.problem {
            Problem::BusyLoop => BUSY_LOOP_COST,
            _ => 1,
        }
    }

    /// Counts runs against the present phase.
    fn spend(&mut self, runs: usize) {
        self.runs_left = self.runs_left.saturating_sub(runs * self.cost());
    }

    /// Removes all extra faults, or else as many as possible.
    fn remove_extras(&mut self) {
        let extras = Extra::all_in(&self.best);
        let singles = extras.chunks(1).filter(|_| extras.len() > 1);
        for removed in std::iter::once(&extras[..]).chain(singles) {
            if Extra::all_in(&self.best).is_empty() {
                return;
            }
            self.runs_left = SEEDS_WITHOUT_EXTRAS + 1;
            self.adopt_if_failing(&Extra::remove(removed, &self.best), SEEDS_WITHOUT_EXTRAS);
        }
    }

    fn reseeded(&mut self, scenario: &Scenario) -> Scenario {
        with_seed(scenario, self.dice.below(1_000_000))
    }

    fn remove_lines(&mut self, other_seeds: usize) {
        shrink_with(self.best.statements[HEAD..].to_vec(), |_, part| {
            let mut shorter = self.best.clone();
            shorter.statements.drain(HEAD + part.start..HEAD + part.end);
            self.adopt_if_failing(&shorter, other_seeds)?;
            Some(self.best.statements[HEAD..].to_vec())
        });
    }

    fn remove_flags(&mut self, other_seeds: usize) {
        let (servers, words) = self.best.founding();
        shrink_with(words.chunks(2).collect(), |flags, part| {
            let fewer = [&flags[..part.start], &flags[part.end..]].concat();
            let mut simpler = self.best.clone();
            simpler.statements[0].command = Command::Up {
                servers,
                flags: fewer.concat(),
            };
            self.adopt_if_failing(&simpler, other_seeds)?;
            Some(fewer)
        });
    }

    /// Tries random changes, and keeps those after which the trace is shorter.
    fn shorten_trace(&mut self) {
        let mut steps = self.trace_length(&self.best).unwrap_or(usize::MAX);
        let mut batches_in_vain = 0;
        while self.runs_left >= BATCH * self.cost() {
            self.spend(BATCH);
            let candidates: Vec<_> = (0..BATCH).filter_map(|_| self.changed()).collect();
            let failing = candidates
                .into_par_iter()
                .filter_map(|candidate| Some((self.trace_length(&candidate)?, candidate)));
            let shortest = failing.min_by_key(|(length, _)| *length);

            // An equally long trace is taken, too, because it may be easier to shorten.
            batches_in_vain += 1;
            if let Some((length, candidate)) = shortest.filter(|(length, _)| *length <= steps) {
                if length < steps {
                    batches_in_vain = 0;
                }
                steps = length;
                self.best = candidate;
            }

            let patience = if steps <= SHORT_TRACE { 1 } else { PATIENCE };
            if batches_in_vain >= patience {
                break;
            }
        }
    }

    /// Returns the best scenario with a random change: a line less, a shorter wait, fewer servers, or another seed.
    fn changed(&mut self) -> Option<Scenario> {
        let mut scenario = self.best.clone();
        let positions: Vec<_> = (HEAD..scenario.statements.len()).collect();
        let is_large = scenario.founding().0 > SERVERS_MIN as u64;

        if is_large && self.dice.below(2) == 0 {
            scenario = self.with_fewer_servers(&scenario)?;
        } else if positions.is_empty() || self.dice.below(4) == 0 {
            return Some(self.reseeded(&scenario));
        } else {
            let position = self.dice.pick(&positions);
            match &mut scenario.statements[position].command {
                Command::Wait(time) if time.as_millis() >= 4 => {
                    *time = Duration::from_millis(u64::try_from(time.as_millis() / 2).ok()?);
                }
                _ => drop(scenario.statements.remove(position)),
            }
        }

        let keeps_seed = self.dice.below(2) == 0;
        Some(if keeps_seed {
            scenario
        } else {
            self.reseeded(&scenario)
        })
    }

    /// Returns the scenario for some of its servers, which are numbered anew. Lines about only the others are left out.
    fn with_fewer_servers(&mut self, scenario: &Scenario) -> Option<Scenario> {
        let (servers, flags) = scenario.founding();
        let kept = &self.dice.shuffled_names(servers)[..SERVERS_MIN];
        let rename = |word: &str| {
            let is_server_list = word
                .strip_prefix('n')
                .is_some_and(|rest| rest.starts_with(char::is_numeric));
            if !is_server_list {
                return Some(word.to_string());
            }
            let positions = word
                .split(',')
                .filter_map(|name| kept.iter().position(|other| other == name));
            let names: Vec<_> = positions
                .map(|position| format!("n{}", position + 1))
                .collect();
            (!names.is_empty()).then(|| names.join(","))
        };

        let mut lines = vec![format!("up {SERVERS_MIN} {}", flags.join(" "))];
        for statement in &scenario.statements[1..] {
            let line = statement.command.to_string();
            let words: Option<Vec<_>> = line.split(' ').map(rename).collect();
            lines.extend(words.map(|words| words.join(" ")));
        }
        Scenario::parse(&scenario.name, &lines.join("\n")).ok()
    }

    /// Plays a scenario. If it has the problem, returns its record, the problem, and the number of entries up to that.
    fn failure(&self, scenario: &Scenario, detail: Detail) -> Option<(Record, Problem, usize)> {
        if !(self.goes_on)() {
            return None;
        }
        let record = self.solution.play(scenario, detail).ok()?;
        let edition = self.solution.checkout().edition;
        match judge::scenario(&record, scenario, edition).ok()? {
            Outcome::Failed(found, length) if found.is_like(self.problem) => {
                Some((record, found, length))
            }
            _ => None,
        }
    }

    fn trace_length(&self, scenario: &Scenario) -> Option<usize> {
        let (record, problem, length) = self.failure(scenario, Detail::Trace)?;
        Some(Trace::new(&record, length, &problem).steps.len())
    }
}
