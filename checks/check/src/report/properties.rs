//! The result for each property in one world, and the gaps in the search's coverage.

use raftlab_actors::{Property, UnreachedBound};
use raftlab_suites::main_checks::MAIN_CHECKS;
use raftlab_suites::search::SearchResult;
use raftlab_terminal::console::Console;
use serde_json::{Value, json};

use super::{Detail, listed};

/// Properties that always get a line of their own, besides the four main ones.
const WELL_KNOWN: [&str; 3] = [
    "Log Matching",
    "State Machine Safety",
    "Linearizability of reads",
];

/// Returns the lines for a search that has found no violation.
pub(super) fn lines(result: &SearchResult, detail: Detail, console: &Console) -> Vec<String> {
    let mut lines = Vec::new();
    if detail != Detail::Problems {
        // Only a complete search can show that a property holds, or that a bound is out of reach.
        if result.is_complete() {
            lines.extend(property_lines(result, detail, console));
        }
        lines.extend(situations(&result.witnesses));
        if result.is_complete() {
            lines.push(unreached_bounds(&result.unreached_bounds));
        }
        lines.push(super::ruled_out(&result.setup.bounds));
    }

    for witness in &result.setup.witnesses {
        if result.is_complete() && !result.has_reached(witness) {
            lines.push(format!(
                "  {} witness never reached: {}",
                console.yellow("✗"),
                witness.name
            ));
        }
    }
    lines
}

fn property_lines(result: &SearchResult, detail: Detail, console: &Console) -> Vec<String> {
    let mut shown: Vec<_> = MAIN_CHECKS.iter().map(|main| main.property).collect();
    let mut others = Vec::new();
    for property in result.setup.judged() {
        if shown.iter().any(|main| main.name == property.name) {
            continue;
        }
        if detail == Detail::Verbose
            || property.is_liveness()
            || WELL_KNOWN.contains(&property.name)
        {
            shown.push(property);
        } else {
            others.push(property);
        }
    }

    let tick = console.green("✔");
    let mut lines = Vec::new();
    for property in shown {
        let (mark, outcome) = if !result.has_reached(property.exercised_by()) {
            ("–", "not exercised in this world")
        } else if property.is_liveness() {
            (&*tick, "holds once faults stop")
        } else {
            (&*tick, "holds")
        };
        lines.push(format!("  {mark} {:33}  {outcome}", property.name));
    }

    if !others.is_empty() {
        let exercised = others
            .iter()
            .filter(|property| result.has_reached(property.exercised_by()))
            .count();
        lines.push(format!("    {exercised} of {} other safety properties were exercised, and hold (-v lists them)", others.len()));
    }
    lines
}

/// Lists the situations that were reached, and those that were not.
pub(crate) fn situations(watched: &[(&str, Option<usize>)]) -> Vec<String> {
    let mut lines = Vec::new();
    for (label, is_reached) in [("reached", true), ("not reached:", false)] {
        let matching = watched
            .iter()
            .filter(|(_, depth)| depth.is_some() == is_reached);
        let names: Vec<_> = matching.map(|(name, _)| *name).collect();
        if !names.is_empty() {
            lines.push(listed(label, &names));
        }
    }
    lines
}

fn unreached_bounds(bounds: &[UnreachedBound]) -> String {
    if bounds.is_empty() {
        return listed("bounds", &["each bound on terms and events was reached"]);
    }
    let describe = |&UnreachedBound {
                        name,
                        limit,
                        highest,
                    }| match highest {
        Some(highest) => format!("{name} <= {limit} was never reached (at most {highest})"),
        None => format!("{name} <= {limit} was never reached"),
    };
    listed("bounds", &bounds.iter().map(describe).collect::<Vec<_>>())
}

/// Returns the results for all properties, then for all watched situations.
pub(super) fn json(result: &SearchResult) -> Value {
    let of_property = |property: &Property| {
        let violation = result
            .violation
            .as_ref()
            .filter(|violation| violation.property.name == property.name);
        json!({
            "name": property.name,
            "kind": if property.is_liveness() { "liveness" } else { "always" },
            "violated": violation.is_some(),
            "exercised": result.has_reached(property.exercised_by()),
            "depth": violation.map(|violation| violation.execution.steps.len()),
        })
    };
    let of_situation = |&(name, depth): &(&str, Option<usize>)| {
        json!({
            "name": name,
            "kind": "sometimes",
            "required": result.setup.requires(name),
            "reached": depth.is_some(),
            "depth": depth,
        })
    };

    let situations = result.witnesses.iter().map(of_situation);
    result
        .setup
        .judged()
        .map(of_property)
        .chain(situations)
        .collect()
}
