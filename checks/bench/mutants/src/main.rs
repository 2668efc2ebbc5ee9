//! Measures how many small changes of the Raft core `check` notices: its mutation score.
//!
//! 1. `cargo-mutants` lists the changes (`list.rs`).
//! 2. One copy of the core contains all of them, and an environment variable selects one (`switches.rs`, `copy.rs`).
//! 3. Each world of the standard checks is explored once with the correct core. This shows which changes make a
//!    difference there.
//! 4. These worlds are explored again with each mutant, until one of them catches it (`judge.rs`). The world that will
//!    probably do so soonest comes first (`order.rs`).
//! 5. With `--lab`, all of them also run in the simulator (`lab.rs`).

mod copy;
mod journal;
mod judge;
mod lab;
mod order;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::hash::{DefaultHasher, Hasher};
use std::path::{Path, PathBuf};
use std::thread::available_parallelism;

use anyhow::Result;
use clap::Parser;
use mutants::equivalent;
use mutants::list::Mutant;

use self::journal::Journal;
use self::judge::{Checker, Trial, World};
use self::lab::{Detection, InLab, Seed};

/// Path of the list of equivalent mutants. It is not compiled in, because a change of this program rebuilds the mutated copy.
const EQUIVALENT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/equivalent.txt");

/// Counts how many small changes to the Raft core `check` notices
///
/// You can interrupt the command. The next run continues where it stopped, unless the core or the checks have changed.
#[derive(Debug, Parser)]
struct Flags {
    /// Seed for the random choice of mutants
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of mutants to test
    #[arg(long, default_value_t = 200)]
    count: usize,
    /// Instead of a random sample, test the mutants that have this text in their name or in the name of their file
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// Leave out mutants that an earlier version of the checks has caught
    #[arg(long)]
    missed: bool,
    /// Explore only worlds with at most this many states, to get a first impression quickly
    #[arg(long, value_name = "N", default_value_t = u64::MAX, hide_default_value = true)]
    max_states: u64,
    /// For comparison, also run `raftlab random` with 300 seeds on each mutant
    #[arg(long)]
    lab: bool,
    /// Number of mutants to test at once [default: number of cores]
    #[arg(long, value_name = "N")]
    threads: Option<usize>,
    /// Directory for results and for the mutated copy
    #[arg(short, long, value_name = "DIR", default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../target/mutants"))]
    out: PathBuf,
}

fn main() -> Result<()> {
    let flags = Flags::parse();
    fs::create_dir_all(&flags.out)?;
    let dir = flags.out.canonicalize()?;
    let threads = flags
        .threads
        .unwrap_or_else(|| available_parallelism().map_or(1, usize::from));

    let copied = copy::write(&dir)?;
    let equivalent = equivalent::parse(&fs::read_to_string(EQUIVALENT)?, &copied.mutants)?;
    let program = copy::build(&dir, "raftlab-check", "check")?;
    let build = fingerprint(&program)?;
    let checker = Checker {
        program,
        dir: dir.join("reports"),
    };
    let worlds = worlds(&checker, &dir, build, flags.max_states, threads)?;

    let mut journal: Journal<Trial> = Journal::open(&dir.join("results.jsonl"), build)?;
    let drawn = draw(&copied.mutants, &flags);
    let mut mutants = drawn.clone();
    mutants.retain(|mutant| !equivalent.contains_key(&mutant.name));
    if flags.missed {
        let caught: BTreeSet<&str> = caught(journal.history());
        mutants.retain(|mutant| !caught.contains(mutant.name.as_str()));
    }

    // Each round gives every mutant that is not caught yet one more search.
    loop {
        let tasks = order::next_searches(&mutants, &copied.mutants, &worlds, &journal);
        if tasks.is_empty() {
            break;
        }
        println!("{} mutants are not caught yet", tasks.len());
        let search = |(mutant, world)| checker.judge(mutant, world);
        journal.add_all(threads, tasks, search, |_, trial| {
            if trial.verdict.is_caught() {
                println!("    {}: {}  {}", trial.world, trial.what, trial.mutant);
            }
        })?;
    }

    let results = table::results(&mutants, journal.results(), &worlds);
    let in_lab = if flags.lab {
        random(&mutants, &dir, threads)?
    } else {
        BTreeMap::new()
    };
    let equivalent_count = drawn
        .iter()
        .filter(|mutant| equivalent.contains_key(&mutant.name))
        .count();
    println!(
        "\n{} of {} mutants, {equivalent_count} of them equivalent",
        drawn.len(),
        copied.mutants.len()
    );
    print!("{}", table::summary(&results, &in_lab));
    Ok(())
}

/// Returns the names of the mutants that were caught.
fn caught<'a>(trials: impl Iterator<Item = &'a Trial>) -> BTreeSet<&'a str> {
    trials
        .filter(|trial| trial.verdict.is_caught())
        .map(|trial| trial.mutant.as_str())
        .collect()
}

/// Runs `raftlab random` on these mutants. Returns the outcome for each of them, by name.
fn random(mutants: &[&Mutant], dir: &Path, threads: usize) -> Result<BTreeMap<String, Detection>> {
    let program = copy::build(dir, "raftlab", "raftlab")?;
    let build = fingerprint(&program)?;

    // A first run of each seed, with the correct core, shows which mutants can make a difference in it.
    let mut seed_journal: Journal<Seed> = Journal::open(&dir.join("seeds.jsonl"), build)?;
    let untried_seeds = (1..=lab::SEEDS)
        .filter(|number| seed_journal.results().all(|seed| seed.number != *number))
        .collect();
    seed_journal.add_all(
        threads,
        untried_seeds,
        |number| lab::run_correct(&program, number, dir),
        |_, _| (),
    )?;
    let mut seeds: Vec<&Seed> = seed_journal.results().collect();
    seeds.sort_by_key(|seed| seed.number);

    // Then run the seeds with each mutant that has no result yet.
    let mut journal: Journal<InLab> = Journal::open(&dir.join("lab.jsonl"), build)?;
    let mut open = mutants.to_vec();
    open.retain(|mutant| journal.results().all(|result| result.name != mutant.name));
    let count = open.len();
    let work = |mutant: &Mutant| {
        Ok(InLab {
            name: mutant.name.clone(),
            outcome: lab::run(&program, mutant.number, &seeds, dir)?,
        })
    };
    journal.add_all(threads, open, work, |done, result| {
        println!(
            "{done} of {count}  raftlab random: {}",
            result.outcome.name()
        );
    })?;
    Ok(journal
        .results()
        .map(|result| (result.name.clone(), result.outcome))
        .collect())
}

/// Returns the mutants to test: those that `--name` selects, or a random sample.
fn draw<'a>(mutants: &'a [Mutant], flags: &Flags) -> Vec<&'a Mutant> {
    if let Some(text) = &flags.name {
        return mutants
            .iter()
            .filter(|mutant| mutant.name.contains(text) || mutant.file.contains(text))
            .collect();
    }
    let mut drawn: Vec<&Mutant> = mutants.iter().collect();
    fastrand::Rng::with_seed(flags.seed).shuffle(&mut drawn);
    drawn.truncate(flags.count);
    drawn
}

/// Explores all worlds of at most `max_states` states with the correct core, unless this build has done so. A world
/// that was too large for an earlier build is not tried again.
fn worlds(
    checker: &Checker,
    dir: &Path,
    build: u64,
    max_states: u64,
    threads: usize,
) -> Result<Vec<World>> {
    let mut journal: Journal<World> = Journal::open(&dir.join("worlds.jsonl"), build)?;
    let mut open = checker.worlds()?;
    open.retain(|(check, number)| {
        let is_same = |world: &World| world.check == *check && world.number == *number;
        let earlier = journal.history().filter(|world| is_same(world)).last();
        let is_large = earlier.is_some_and(|world| world.states > max_states);
        !is_large && !journal.results().any(is_same)
    });

    let count = open.len();
    let explore = |(check, number): (String, usize)| checker.explore(check, number);
    journal.add_all(threads, open, explore, |done, world| {
        println!(
            "{done} of {count}  {} {} explored with the correct core",
            world.check, world.number
        );
    })?;

    Ok(journal
        .results()
        .filter(|world| world.states <= max_states)
        .cloned()
        .collect())
}

fn fingerprint(file: &Path) -> Result<u64> {
    let mut hasher = DefaultHasher::new();
    hasher.write(&fs::read(file)?);
    Ok(hasher.finish())
}
