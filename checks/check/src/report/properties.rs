//! The result for each property in one world, and the gaps in the search's coverage.

use raftlab_actors::Violation;
use raftlab_actors::budgets::UnreachedBound;
use raftlab_actors::main_properties::SINGLE_STEP_MEMBERSHIP;
use raftlab_actors::witness::READ_AFTER_WRITE;
use raftlab_actors::{Property, Tolerates};
use raftlab_search::SearchResult;
use raftlab_suites::main_checks::MainCheck;
use raftlab_terminal::console::Console;
use serde_json::{Value, json};

use super::text::{Detail, listed, missing_features};

/// Returns the lines for a search that has found no violation. `named` are the properties that the user has asked for.
pub(super) fn lines(
    result: &SearchResult,
    named: &[&'static Property],
    detail: Detail,
    console: &Console,
) -> Vec<String> {
    let mut lines = Vec::new();
    if detail != Detail::Problems {
        // Only a complete search can show that a property holds, or that a bound is out of reach.
        if result.is_complete() || !result.undecided().is_empty() {
            lines.extend(property_lines(result, named, detail, console));
            lines.extend(unreached_bounds(&result.unreached_bounds));
        } else {
            lines.push(checked(result, detail));
        }
        if detail == Detail::Verbose {
            lines.extend(situations(result));
        }
        lines.push(missing_features(result.features(), detail));
    }

    if result.is_complete() {
        let cross = console.yellow("✗");
        for witness in result.missed_witnesses() {
            lines.push(format!("  {cross} witness never reached: {}", witness.name));
        }
    }
    lines
}

/// Splits the properties of a search into those that are worth naming, and the others.
fn by_importance(result: &SearchResult, detail: Detail) -> [Vec<&'static Property>; 2] {
    let setup = &result.setup;
    let is_important = |property: &&Property| {
        let is_about_reads = property
            .witness
            .is_some_and(|witness| witness.name == READ_AFTER_WRITE.name);
        detail == Detail::Verbose
            || !setup.focus.is_empty()
            || MainCheck::of(property).is_some()
            || property.tolerates != Tolerates::ALL
            || (is_about_reads && setup.bounds.max_reads > 0)
    };
    let (important, others) = setup.judged().partition(is_important);
    [important, others]
}

/// Returns the line that names the properties of an unfinished search.
fn checked(result: &SearchResult, detail: Detail) -> String {
    let [important, others] = by_importance(result, detail);
    let mut names: Vec<_> = important
        .iter()
        .map(|property| property.name.to_string())
        .collect();
    if !others.is_empty() {
        names.push(format!("{} others (-v lists them)", others.len()));
    }
    listed("checked", &names)
}

/// Returns a line for each important property of a complete search, and one for all others.
fn property_lines(
    result: &SearchResult,
    named: &[&'static Property],
    detail: Detail,
    console: &Console,
) -> Vec<String> {
    let [mut important, others] = by_importance(result, detail);

    // A world without membership changes does not check this main property. Unless the user has `named` the properties
    // to check, list it anyway, to show that it was not exercised.
    if named.is_empty() && result.setup.bounds.max_config_changes == 0 {
        important.push(&SINGLE_STEP_MEMBERSHIP);
    }

    let tick = console.green("✔");
    let mut lines = Vec::new();
    for property in important {
        let (mark, outcome) = match result.has_exercised(property) {
            _ if result.setup.allowed.has(property.name) => ("–", "allowed not to hold"),
            Some(false) => ("–", "not exercised in this world"),
            _ if !result.has_verified(property) => ("…", "not decided in this world"),
            _ if property.is_liveness() => (&*tick, "holds on one fair schedule"),
            Some(true) => (&*tick, "exercised, and holds"),
            // A property without a witness cannot tell whether it was exercised.
            None => (&*tick, "holds"),
        };
        lines.push(format!("  {mark} {:33}  {outcome}", property.name));
    }

    if !others.is_empty() {
        let exercised = others
            .iter()
            .filter(|property| result.has_exercised(property) == Some(true));
        lines.push(format!(
            "    {} other properties hold, and {} are known to be exercised (see -v)",
            others.len(),
            exercised.count()
        ));
    }
    lines
}

/// Lists the situations that were reached, and those that were not.
fn situations(result: &SearchResult) -> Vec<String> {
    let mut lines = Vec::new();
    for (label, is_reached) in [("reached", true), ("missed", false)] {
        let matching = result
            .witnesses
            .iter()
            .filter(|(_, depth)| depth.is_some() == is_reached);
        let names: Vec<_> = matching.map(|(name, _)| *name).collect();
        if !names.is_empty() {
            lines.push(listed(label, &names));
        }
    }
    lines
}

/// Returns the line that names the bounds which no execution has reached, if there are any.
fn unreached_bounds(bounds: &[UnreachedBound]) -> Option<String> {
    let describe = |&UnreachedBound {
                        name,
                        limit,
                        highest,
                    }| match highest {
        Some(highest) => format!("{name} <= {limit} was never reached (at most {highest})"),
        None => format!("{name} <= {limit} was never reached"),
    };
    let items: Vec<_> = bounds.iter().map(describe).collect();
    (!items.is_empty()).then(|| listed("bounds", &items))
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
            "exercised": result.has_exercised(property),
            "depth": violation.map(Violation::steps),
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
