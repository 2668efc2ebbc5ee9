//! Random executions, for comparison: `lab random` on each mutant.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::judge::{differing, exit_within, with_memory_limit};

/// Number of seeds for each mutant.
pub const SEEDS: u32 = 300;

/// Maximum duration of `lab random` with one seed. The correct core takes less than a second.
const LIMIT: Duration = Duration::from_secs(15);

/// Exit codes of `lab random` that stand for a violation: of safety, liveness, determinism, linearizability, or of the
/// journals' replay.
const VIOLATIONS: [i32; 5] = [12, 13, 22, 23, 24];

/// A seed, and its run with the correct core.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Seed {
    /// The seed.
    pub number: u32,
    /// Numbers of the mutants that may behave differently from the correct core in this run.
    differing: BTreeSet<usize>,
}

/// Result of `lab random` for one mutant.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InLab {
    /// Name of the mutant.
    pub name: String,
    /// Outcome of its runs.
    pub outcome: Outcome,
}

/// Outcome of all seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// A run violated a property.
    Caught,
    /// The program failed, or ran out of time or memory.
    NoVerdict,
    /// All runs passed.
    Missed,
}

impl Outcome {
    /// Returns the name of the outcome, as tables print it.
    pub fn name(self) -> &'static str {
        match self {
            Outcome::Caught => "caught",
            Outcome::NoVerdict => "no verdict",
            Outcome::Missed => "missed",
        }
    }
}

/// Runs one seed with the correct core, which must pass. `dir` is for reports.
pub fn run_correct(program: &Path, number: u32, dir: &Path) -> Result<Seed> {
    let differing = differing(random(program, number, dir), &dir.join(format!("reports/seed-{number}.txt")));
    Ok(Seed {
        number,
        differing: differing.with_context(|| format!("lab random --seeds 1 --seed {number}"))?,
    })
}

/// Runs the seeds in which this mutant makes a difference, until one does not pass.
pub fn run(program: &Path, mutant: usize, seeds: &[&Seed], dir: &Path) -> Result<Outcome> {
    for seed in seeds.iter().filter(|seed| seed.differing.contains(&mutant)) {
        match exit_within(random(program, seed.number, dir).env("MUTANT", mutant.to_string()), LIMIT)? {
            Some(0) => {}
            Some(code) if VIOLATIONS.contains(&code) => return Ok(Outcome::Caught),
            _ => return Ok(Outcome::NoVerdict),
        }
    }
    Ok(Outcome::Missed)
}

fn random(program: &Path, seed: u32, dir: &Path) -> Command {
    let mut random = with_memory_limit(program);
    random.args(["random", "--seeds", "1", "--seed", &seed.to_string(), "--no-shrink", "--quiet"]);
    random.current_dir(dir).env("RAYON_NUM_THREADS", "1");
    random
}
