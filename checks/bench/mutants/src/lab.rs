//! Random executions, for comparison: `lab random` on each mutant.

use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::judge::{exit_within, with_memory_limit};

/// Seeds for each mutant. They run in parts, because the first few catch most mutants.
const SEEDS: [RangeInclusive<u32>; 6] = [1..=1, 2..=4, 5..=16, 17..=48, 49..=128, 129..=300];

/// Maximum duration of `lab random` for its start, and for each seed.
const LIMIT: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(1));

/// Exit codes of `lab random` that stand for a violation: of safety, liveness, determinism, linearizability, or of the
/// journals' replay.
const VIOLATIONS: [i32; 5] = [12, 13, 22, 23, 24];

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
    /// Returns the word for it in tables.
    pub fn name(self) -> &'static str {
        match self {
            Outcome::Caught => "caught",
            Outcome::NoVerdict => "no verdict",
            Outcome::Missed => "missed",
        }
    }
}

/// Runs all seeds with this mutant, until one does not pass. Mutant 0 is the correct core. `dir` is for reports.
pub fn run(program: &Path, mutant: usize, dir: &Path) -> Result<Outcome> {
    for seeds in SEEDS {
        let count = seeds.end() - seeds.start() + 1;
        let mut random = with_memory_limit(program);
        random.args(["random", "--seeds", &count.to_string(), "--seed", &seeds.start().to_string()]);
        random.args(["--no-shrink", "--quiet"]).current_dir(dir);
        random.env("MUTANT", mutant.to_string()).env("RAYON_NUM_THREADS", "1");
        match exit_within(&mut random, LIMIT.0 + LIMIT.1 * count)? {
            Some(0) => {}
            Some(code) if VIOLATIONS.contains(&code) => return Ok(Outcome::Caught),
            _ => return Ok(Outcome::NoVerdict),
        }
    }
    Ok(Outcome::Missed)
}
