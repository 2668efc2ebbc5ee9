//! In generated scenarios with all kinds of fault, a report says only what its run has shown.

mod oracle;

use std::ops::Range;

use raftlab_runner::record::Fact;
use raftlab_runner::{Record, Report, Setup, simulate};
use raftlab_scenario::Scenario;
use rayon::prelude::*;

/// Plays a scenario without journals, which the analysis does not read.
fn report(scenario: Scenario) -> Report {
    let setup = Setup {
        is_recorded: false,
        ..Setup::new(scenario)
    };
    Report::of(simulate(setup).unwrap().record, None, None)
}

/// Returns the step of the scenario in which the change with this `index` was made.
fn step_of(record: &Record, index: usize) -> usize {
    let change = Fact::Change(record.changes[index].clone());
    let before = record.log.iter().take_while(|entry| entry.fact != change);
    let steps = before.filter_map(|entry| match entry.fact {
        Fact::Step(step) => Some(step),
        _ => None,
    });
    steps.last().unwrap()
}

/// Repeats a run without the faults that are blamed for one of its outages. Returns whether an outage of at least half that length
/// returns, with the description of the first one. Returns `None` if nothing is blamed.
fn repeated_without_cause(seed: u64, first: &Report) -> Option<(bool, String)> {
    let Report {
        record, analysis, ..
    } = first;
    let blamed = analysis
        .outages
        .iter()
        .filter(|outage| outage.cause.is_some() && outage.is_notable(record));
    let blamed: Vec<_> = blamed.collect();
    let outage = blamed.get(usize::try_from(seed).ok()? % blamed.len().max(1))?;

    let mut scenario = record.setup.scenario.clone()?;
    let faults = outage.cause.as_ref()?.faults.iter();
    let steps: Vec<_> = faults
        .map(|index| scenario.statements[step_of(record, *index)].line)
        .collect();
    scenario
        .statements
        .retain(|statement| !steps.contains(&statement.line));

    let again = report(scenario).analysis.outages;
    let common = again
        .iter()
        .filter_map(|other| other.span.within(outage.span));
    let has_returned = 2 * common
        .map(raftlab_runner::monitoring::Span::us)
        .sum::<u64>()
        >= outage.span.us();
    let now = again.iter().find(|other| other.span.overlaps(outage.span));
    let now = now.map_or("", |other| &other.why);
    Some((
        has_returned,
        format!("seed {seed}: {}; now: {now}", outage.describe(record)),
    ))
}

fn assert_truth(seeds: Range<u64>) {
    let play = |seed| {
        let report = report(Scenario::parse("generated", &oracle::scenario(seed, 3)).unwrap());
        let falsehoods = oracle::falsehoods(&report).into_iter();
        let falsehoods: Vec<_> = falsehoods
            .map(|what| format!("seed {seed}: {what}"))
            .collect();
        (falsehoods, repeated_without_cause(seed, &report))
    };
    let (falsehoods, repeated): (Vec<_>, Vec<_>) = seeds.into_par_iter().map(play).unzip();

    let repeated: Vec<_> = repeated.into_iter().flatten().collect();
    let returned: Vec<_> = repeated
        .iter()
        .filter(|(has_returned, _)| *has_returned)
        .collect();
    for (_, outage) in &returned {
        println!("{outage}");
    }
    println!(
        "Without their causes, {} of {} outages return.",
        returned.len(),
        repeated.len()
    );
    assert!(
        falsehoods.concat().is_empty(),
        "{}",
        falsehoods.concat().join("\n")
    );
    assert!(!repeated.is_empty() && 10 * returned.len() <= repeated.len());
}

#[test]
fn reports_agree_with_their_records() {
    assert_truth(0..100);
}

#[test]
#[ignore = "takes a minute"]
fn reports_agree_with_their_records_in_2000_runs() {
    assert_truth(10_000..12_000);
}
