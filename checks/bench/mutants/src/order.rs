//! Chooses the next search for each mutant: the one that will probably catch it soonest, judging by earlier results.

use std::collections::{BTreeMap, BTreeSet};

use crate::journal::Journal;
use crate::judge::{Trial, World};
use mutants::list::Mutant;

/// Number of mutants of a file that were judged in a world, and how many of them it caught.
#[derive(Clone, Copy, Default)]
struct Record {
    judged: u32,
    caught: u32,
}

/// Returns the next world for each mutant that is neither caught nor judged in all worlds. `all` are the mutants that
/// earlier results may be about.
pub fn next_searches<'a>(
    mutants: &[&'a Mutant],
    all: &[Mutant],
    worlds: &'a [World],
    journal: &Journal<Trial>,
) -> Vec<(&'a Mutant, &'a World)> {
    let records = records(all, journal);
    // Estimates the chance that a world catches a mutant, per second of search, from how it did on other mutants of the
    // same file. The small constants give an untried world a chance of 10 %, and avoid a division by zero.
    let gain = |mutant: &Mutant, world: &World| {
        let record = records
            .get(&(mutant.file.as_str(), &world.name()))
            .copied()
            .unwrap_or_default();
        let chance = (f64::from(record.caught) + 0.1) / (f64::from(record.judged) + 1.0);
        chance / (world.seconds + 0.2)
    };

    let caught = crate::caught(journal.results());
    let judged: BTreeSet<(&str, &str)> = journal
        .results()
        .map(|trial| (trial.mutant.as_str(), trial.world.as_str()))
        .collect();

    let mut searches = Vec::new();
    for &mutant in mutants {
        if caught.contains(mutant.name.as_str()) {
            continue;
        }
        let untried = worlds.iter().filter(|world| {
            world.differing.contains(&mutant.number)
                && !judged.contains(&(mutant.name.as_str(), &world.name()))
        });
        if let Some(best) = untried.max_by(|a, b| gain(mutant, a).total_cmp(&gain(mutant, b))) {
            searches.push((mutant, best));
        }
    }
    searches
}

/// Counts the results of all builds, by the mutant's file and the world.
fn records<'a>(
    all: &'a [Mutant],
    journal: &'a Journal<Trial>,
) -> BTreeMap<(&'a str, &'a str), Record> {
    let files: BTreeMap<&str, &str> = all
        .iter()
        .map(|mutant| (mutant.name.as_str(), mutant.file.as_str()))
        .collect();

    let mut records: BTreeMap<(&str, &str), Record> = BTreeMap::new();
    for trial in journal.history().chain(journal.results()) {
        if let Some(file) = files.get(trial.mutant.as_str()) {
            let record = records.entry((file, &trial.world)).or_default();
            record.judged += 1;
            record.caught += u32::from(trial.verdict.is_caught());
        }
    }
    records
}
