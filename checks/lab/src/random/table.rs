//! `lab random --without`: the number of seeds until a disabled rule or a host bug leads to a violation.

use std::time::Duration;

use raftlab_checker::gallery::{self, Counterexample};
use raftlab_cli::console::{Console, fit};
use raftlab_model::Weakening;
use raftlab_units::suggest::unknown;
use raftlab_units::{Failure, exit};
use rayon::prelude::*;

use super::RandomArgs;
use super::judge::{Finding, run};
use super::plan::Plan;
use raftlab_runner::simulated::host_bugs::{simulated, why_impossible};

/// Number of seeds that run at the same time.
const CHUNK: u64 = 8;

/// Prints how many seeds it takes to detect each disabled rule or injected bug in `names`, or `all` of them.
///
/// # Errors
///
/// If a name is unknown, or the simulator cannot have the bug.
pub fn without(names: &[String], args: &RandomArgs, console: &Console) -> Result<u8, Failure> {
    let counterexamples = if names == ["all"] {
        gallery::all().filter(|counterexample| counterexample.name != "figure-8").collect()
    } else {
        names.iter().map(|name| named(name)).collect::<Result<Vec<_>, _>>()?
    };
    let print = |name: &str, seeds: &str, property: &str| {
        console.print(&fit(&format!("{name:30} {seeds:>6}  {property}\n")));
    };
    print("weakening", "seeds", "violated in the simulator");
    let (mut found, mut tried) = (0, 0);
    for Counterexample { name, weakening, .. } in counterexamples {
        if why_impossible(*weakening).is_some() {
            print(name, "–", "not simulated");
            continue;
        }
        tried += 1;
        match first(*weakening, args.seeds, args.lasts) {
            Some((seed, finding)) => {
                found += 1;
                print(name, &seed.to_string(), &finding.property);
            }
            None => print(name, &format!(">{}", args.seeds), "not found"),
        }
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
