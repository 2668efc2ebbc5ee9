//! Explores a thousand random systems in every configuration, and compares states, steps and verdicts with a naive
//! search.
//!
//! The naive search compares whole states, level by level and kind by kind. `random_systems.rs` compares another
//! naive search with stateright.
//!
//! All of this is one test, because generating the systems takes longer than exploring them.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use crate::support::random_system::{STATES_MAX, TableModel, for_each_system};
use crate::support::survey::{Survey, reported, survey};
use proptest::prelude::TestCaseError;
use proptest::{prop_assert, prop_assert_eq};
use raftlab_engine::{Exploration, Limit, Mode, Report, Spill, explore};

/// One in this many systems is also explored in parts, with checkpoints.
const IN_PARTS_PERIOD: u32 = 4;

fn fingerprints(seed: u64) -> Mode {
    Mode::Fingerprints { seed }
}

/// Explores the whole system, and compares the report.
fn compare<'a>(
    model: &'a TableModel,
    expected: &Survey,
    name: &str,
    configure: impl Fn(Exploration<'a, TableModel>) -> Exploration<'a, TableModel>,
) -> Result<(), TestCaseError> {
    let report = configure(explore(model).keep_going()).run();
    let report = report.map_err(|error| TestCaseError::fail(error.to_string()))?;
    check(&report, expected, name)
}

fn check(report: &Report<TableModel>, expected: &Survey, name: &str) -> Result<(), TestCaseError> {
    prop_assert!(report.is_complete(), "{}", name);
    prop_assert_eq!(&reported(report), expected, "{}", name);
    let (states, generated) = sums(expected);
    prop_assert_eq!(
        (report.progress.states, report.progress.generated),
        (states, generated),
        "{}",
        name
    );
    prop_assert_eq!(report.full_states, states);
    let deepest = expected
        .levels
        .iter()
        .rposition(|level| level.0 > 0)
        .unwrap_or(0);
    prop_assert_eq!(report.depth as usize, deepest, "{}", name);
    Ok(())
}

/// Returns the numbers of distinct states and of generated states, over all levels.
fn sums(survey: &Survey) -> (u64, u64) {
    survey
        .levels
        .iter()
        .fold((0, 0), |sums, level| (sums.0 + level.0, sums.1 + level.1))
}

#[test]
fn random_systems_match_a_naive_search_in_some_cases() {
    compare_random_systems(50);
}

#[test]
#[ignore = "takes minutes"]
fn random_systems_match_a_naive_search_in_all_cases() {
    compare_random_systems(1_000);
}

/// Explores this many random systems in every configuration. Each report must equal the result of a naive search.
fn compare_random_systems(systems: u32) {
    let directory =
        std::env::temp_dir().join(format!("raftlab-engine-{}-{systems}", std::process::id()));
    let explored = Cell::new(0_u32);
    let resumed = Cell::new(0);

    for_each_system(systems, |system| {
        let model = system.model();
        let expected = survey(&model, None);
        let (states, generated) = sums(&expected);

        // Test the reference itself first, against a second naive search that was written independently.
        let counts = system.counts(STATES_MAX).expect("the systems are small");
        prop_assert_eq!(
            (states, generated),
            (counts.unique as u64, counts.generated as u64)
        );

        compare(&model, &expected, "exact, one thread", |exploration| {
            exploration.threads(1)
        })?;
        compare(&model, &expected, "exact, three threads", |exploration| {
            exploration.threads(3)
        })?;
        compare(&model, &expected, "fingerprints", |exploration| {
            exploration.threads(1).mode(fingerprints(1))
        })?;
        compare(&model, &expected, "fingerprints again", |exploration| {
            exploration.threads(2).mode(fingerprints(2))
        })?;
        // The smallest table in memory makes the search move states to disk as early as possible.
        let spill = Spill::new(&directory).slots_max(0);
        compare(&model, &expected, "spilling", |exploration| {
            exploration.threads(2).spill(spill.clone())
        })?;

        // Some systems are also explored in about four parts, each of which resumes the checkpoint of the one before.
        explored.set(explored.get() + 1);
        if explored.get().is_multiple_of(IN_PARTS_PERIOD) {
            for mode in [Mode::Exact, fingerprints(5)] {
                let states_per_part = (states / 4).max(10);
                let report = in_parts(&model, mode, states_per_part, &directory)?;
                // Part 0 leaves a checkpoint if the system is too large to be finished in that part.
                let has_checkpoint = directory.join("0").join("checkpoint").exists();
                resumed.set(resumed.get() + usize::from(has_checkpoint));
                let _ = std::fs::remove_dir_all(&directory);
                check(&report, &expected, "in parts")?;
            }
        }
        Ok(())
    });

    // Enough systems must have needed a second part, or resuming was hardly tested.
    assert!(
        resumed.get() > systems as usize / 5,
        "only {} explorations were resumed",
        resumed.get()
    );
}

/// Explores in parts: stops after every `part` states, writes a checkpoint, and resumes it in a new exploration.
fn in_parts(
    model: &TableModel,
    mode: Mode,
    part: u64,
    directory: &Path,
) -> Result<Report<TableModel>, TestCaseError> {
    let mut parts = 0;
    loop {
        let directory_of = |part: u64| directory.join(part.to_string());
        let mut exploration = explore(model)
            .keep_going()
            .threads(1 + usize::from(parts % 2 == 1))
            .mode(mode)
            .checkpoint(directory_of(parts), Duration::from_secs(60))
            .max_states(part * (parts + 1));
        if parts > 0 {
            exploration = exploration.resume(directory_of(parts - 1));
        }

        let report = exploration
            .run()
            .map_err(|error| TestCaseError::fail(error.to_string()))?;
        match report.limit {
            None => return Ok(report),
            Some(limit) => prop_assert_eq!(limit, Limit::States),
        }
        parts += 1;
    }
}
