//! Random executions, for comparison: `raftlab random` on each mutant.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::judge::{differing, exit_within, with_memory_limit};

/// Number of seeds for each mutant.
pub const SEEDS: u32 = 300;

/// Maximum duration of `raftlab random` with one seed. The correct core takes less than a second.
const LIMIT: Duration = Duration::from_secs(15);

/// Exit codes of `raftlab random` that stand for a violation of safety or liveness.
const VIOLATIONS: [i32; 2] = [12, 13];

/// A seed, and its run with the correct core.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Seed {
    /// The seed.
    pub number: u32,
    /// Numbers of the mutants that may behave differently from the correct core in this run.
    differing: BTreeSet<usize>,
}

/// Result of `raftlab random` for one mutant.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InLab {
    /// Name of the mutant.
    pub name: String,
    /// Outcome of its runs.
    pub outcome: Detection,
}

/// Outcome of all seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Detection {
    /// A run violated a property.
    Caught,
    /// The program failed, or ran out of time or memory.
    NoVerdict,
    /// All runs passed.
    Missed,
}

impl Detection {
    /// Returns the name of the outcome, as tables print it.
    pub fn name(self) -> &'static str {
        match self {
            Detection::Caught => "caught",
            Detection::NoVerdict => "no verdict",
            Detection::Missed => "missed",
        }
    }
}

/// Runs one seed with the correct core, which must pass. `dir` is for reports.
pub fn run_correct(program: &Path, number: u32, dir: &Path) -> Result<Seed> {
    let file = dir.join(format!("reports/seed-{number}.txt"));
    let differing = differing(random(program, number, dir), &file)
        .with_context(|| format!("raftlab random --seeds 1 --seed {number}"))?;
    Ok(Seed { number, differing })
}

/// Runs the seeds in which this mutant makes a difference, until one does not pass.
pub fn run(program: &Path, mutant: usize, seeds: &[&Seed], dir: &Path) -> Result<Detection> {
    for seed in seeds.iter().filter(|seed| seed.differing.contains(&mutant)) {
        let mut command = random(program, seed.number, dir);
        command.env("MUTANT", mutant.to_string());
        match exit_within(&mut command, LIMIT)? {
            Some(0) => {}
            Some(code) if VIOLATIONS.contains(&code) => return Ok(Detection::Caught),
            _ => return Ok(Detection::NoVerdict),
        }
    }
    Ok(Detection::Missed)
}

fn random(program: &Path, seed: u32, dir: &Path) -> Command {
    let mut random = with_memory_limit(program);
    random.args(["random", "--seeds", "1", "--seed", &seed.to_string()]);
    random.args(["--no-shrink", "--quiet"]);
    random.current_dir(dir).env("RAYON_NUM_THREADS", "1");
    random
}
