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
    let caught = crate::caught(journal.results());
    let judged: BTreeSet<(&str, &str)> = journal
        .results()
        .map(|trial| (trial.mutant.as_str(), trial.world.as_str()))
        .collect();
    // Estimated chance that this world catches the mutant, per second of search.
    let gain = |mutant: &Mutant, world: &World| {
        let record = records
            .get(&(mutant.file.as_str(), &world.name()))
            .copied()
            .unwrap_or_default();
        (f64::from(record.caught) + 0.1) / (f64::from(record.judged) + 1.0) / (world.seconds + 0.2)
    };
    let next = |mutant: &&'a Mutant| {
        let is_open = |world: &&World| {
            world.differing.contains(&mutant.number)
                && !judged.contains(&(mutant.name.as_str(), &world.name()))
        };
        let open = worlds.iter().filter(is_open);
        let best = open.max_by(|one, other| gain(mutant, one).total_cmp(&gain(mutant, other)));
        best.map(|world| (*mutant, world))
    };
    mutants
        .iter()
        .filter(|mutant| !caught.contains(mutant.name.as_str()))
        .filter_map(next)
        .collect()
}
