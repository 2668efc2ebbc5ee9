//! `lab random --without`: the number of seeds until a disabled rule or a host bug leads to a violation.
//!
//! The table also shows the counterexample of the model checker, and whether the judges of live runs find a violation when
//! real nodes replay it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use raftlab_check::console::{Console, fit};
use raftlab_check::failure::Failure;
use raftlab_check::gallery::{self, Counterexample};
use raftlab_check::nearest::unknown;
use raftlab_check::trace::Trace;
use raftlab_check::verdict::exit;
use raftlab_model::Weakening;
use rayon::prelude::*;

use super::RandomArgs;
use super::host_bugs::{is_possible, simulated};
use super::judge::{Finding, run};
use super::plan::Plan;
use crate::bridge::{BridgedTrace, GALLERY, Outcome, bridge};

/// Number of seeds that run at the same time.
const CHUNK: u64 = 8;

/// A row of the table.
struct Row {
    counterexample: &'static Counterexample,
    simulated: Simulated,
    checked: Option<Checked>,
}

/// Result of the search for a violation in the simulator.
enum Simulated {
    /// The simulator cannot have this bug.
    Absent,
    /// No violation was found.
    NotFound,
    /// This seed, counted from 1, has a violation.
    Found(u64, Finding),
}

/// The model checker's counterexample, and the result of replaying it on real nodes.
struct Checked {
    steps: usize,
    property: String,
    /// True if the real nodes violate the same property without the rule. An error says why they cannot replay the
    /// trace.
    live: Result<bool, String>,
}

/// Prints how many seeds it takes to detect each disabled rule or injected bug in `names`, or `all` of them.
///
/// # Errors
///
/// If a name is unknown, the simulator cannot have the bug, or a counterexample cannot be read.
pub fn without(names: &[String], args: &RandomArgs, console: &Console) -> Result<u8, Failure> {
    let counterexamples = if names == ["all"] {
        gallery::all().filter(|counterexample| counterexample.name != "figure-8").collect()
    } else {
        names.iter().map(|name| named(name)).collect::<Result<Vec<_>, _>>()?
    };
    let head = ("weakening", "seeds", "violated in the simulator", "violated in the model", "real nodes");
    console.print(&fit(&line(head.0, head.1, head.2, head.3, head.4)));
    let (mut found, mut tried) = (0, 0);
    for counterexample in counterexamples {
        let simulated = match counterexample.weakening {
            Weakening::HostBug(bug) if !is_possible(bug) => Simulated::Absent,
            way => first(way, args.seeds, args.lasts)
                .map_or(Simulated::NotFound, |(seed, finding)| Simulated::Found(seed, finding)),
        };
        tried += u64::from(!matches!(simulated, Simulated::Absent));
        found += u64::from(matches!(simulated, Simulated::Found(..)));
        let row = Row { counterexample, simulated, checked: checked(counterexample.name)? };
        console.print(&fit(&row.line(args.seeds)));
    }
    console.print(&format!(
        "{found} of {tried} weakenings were detected in the simulator, within {} seeds\n",
        args.seeds
    ));
    Ok(if found == tried { exit::OK } else { exit::INCOMPLETE })
}

fn named(name: &str) -> Result<&'static Counterexample, Failure> {
    let known = || gallery::all().filter(|counterexample| counterexample.name != "figure-8");
    let Some(found) = known().find(|counterexample| counterexample.name == name) else {
        let names: Vec<_> = known().map(|counterexample| counterexample.name).chain(["all"]).collect();
        return Err(Failure::usage(unknown("rule", name, names)));
    };
    simulated(found).map(|_| found)
}

/// Returns the first seed with a violation, counted from 1, and the violation.
fn first(way: Weakening, seeds: u64, lasts: Duration) -> Option<(u64, Finding)> {
    let mut at = 1;
    while at <= seeds {
        let chunk: Vec<u64> = (at..(at + CHUNK).min(seeds + 1)).collect();
        let runs: Vec<_> =
            chunk.par_iter().map(|seed| (*seed, run(&Plan::new(*seed, lasts), Some(way)).1)).collect();
        let is_found = |finding: &Finding| ![exit::UNDECIDED, exit::INTERNAL].contains(&finding.exit);
        let found = runs.into_iter().find_map(|(seed, finding)| Some((seed, finding.filter(is_found)?)));
        if found.is_some() {
            return found;
        }
        at += CHUNK;
    }
    None
}

/// Replays the model checker's counterexample on real nodes, if its file exists.
fn checked(name: &str) -> Result<Option<Checked>, Failure> {
    let path = Path::new(GALLERY).join(format!("{name}.trace"));
    let Ok(text) = fs::read_to_string(&path) else { return Ok(None) };
    let wrong = |error: &dyn std::fmt::Display| Failure::data(format!("{}: {error}", path.display()));
    let trace: Trace = text.parse().map_err(|error| wrong(&error))?;
    let bridged = bridge(&trace).map_err(|error| wrong(&error))?;
    let BridgedTrace { property, outcome, .. } = &bridged;
    let live = match outcome {
        Outcome::Irreproducible(why) => Err(why.to_string()),
        Outcome::Replayed(_) => Ok(bridged.failure().is_none()),
    };
    Ok(Some(Checked { steps: trace.steps.len(), property: property.clone(), live }))
}

impl Row {
    fn line(&self, seeds: u64) -> String {
        let (count, property) = match &self.simulated {
            Simulated::Found(seed, Finding { property, .. }) => (seed.to_string(), property.as_str()),
            Simulated::NotFound => (format!(">{seeds}"), "not found"),
            Simulated::Absent => ("–".into(), "not simulated"),
        };
        let (checker, live) = match &self.checked {
            None => (format!("no {GALLERY}/{}.trace here", self.counterexample.name), "–".to_string()),
            Some(Checked { steps, property, live }) => {
                let live = match live {
                    Ok(true) => "found".into(),
                    Ok(false) => "NOT FOUND".into(),
                    Err(why) => format!("not replayed: {why}"),
                };
                (format!("{property}, {steps} steps"), live)
            }
        };
        line(self.counterexample.name, &count, property, &checker, &live)
    }
}

fn line(name: &str, seeds: &str, property: &str, checker: &str, live: &str) -> String {
    format!("{name:30} {seeds:>6}  {property:56} {checker:66} {live}\n")
}
