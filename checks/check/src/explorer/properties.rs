//! The Explorer's list of properties: the four main ones, the others together, and the main witnesses.

use raftlab_actors::witness::{ENTRY_COMMITTED, ENTRY_REPLICATED, LEADER_STEPPED_DOWN};
use raftlab_actors::{Property, Witness, label};
use raftlab_common::Verdict;
use raftlab_search::SearchResult;
use raftlab_suites::main_checks::MAIN_CHECKS;
use raftlab_traces::browse;
use raftlab_traces::execution::Execution;
use stateright::Expectation;

use super::steps::first_violation;
use super::world::World;

/// Situations that are too ordinary to be listed.
const ORDINARY: [&Witness; 3] = [ENTRY_REPLICATED, ENTRY_COMMITTED, LEADER_STEPPED_DOWN];

/// A line as stateright's page expects it: kind, name, and the path to a counterexample or example. We add the result.
pub type Row = (Expectation, &'static str, Option<String>, &'static str);

/// Returns the list for a world, with the `result` of its search if there has been one, and the `verdict` of `check run`
/// on that.
pub fn rows(world: &World, result: Option<&SearchResult>, verdict: Verdict) -> Vec<Row> {
    let mut rows = property_rows(world, result, verdict);
    rows.extend(situation_rows(world, result));
    rows
}

/// Returns a row for each main property, and for any other property that is in the world's focus or was violated.
fn property_rows(world: &World, result: Option<&SearchResult>, verdict: Verdict) -> Vec<Row> {
    let complete = result.filter(|_| matches!(verdict, Verdict::Verified | Verdict::Vacuous));
    let violation = result.and_then(|result| result.violation.as_ref());

    // If `is_violated`, the path `start`, at which the page opens, is a recorded counterexample. No search is needed.
    let counterexample = if world.is_violated {
        browse::follow(&world.model, &world.start)
    } else {
        violation.map(Execution::of_violation)
    };

    // The focus lists the only properties that a search checks, as in a world with a disabled rule. If there is no
    // focus, all safety properties are checked.
    let focus = &world.setup.focus;
    let checks_all = focus.is_empty();
    let mut listed: Vec<_> = MAIN_CHECKS.iter().map(|main| main.property).collect();
    let violated = violation.map(|violation| violation.property);
    for other in focus.iter().copied().chain(violated) {
        if listed.iter().all(|known| known.name != other.name) {
            listed.push(other);
        }
    }

    // One row for each listed property. Only a complete search can show that a property holds.
    let mut rows = Vec::new();
    for property in listed {
        let path = counterexample
            .as_ref()
            .and_then(|execution| path_to_violation(world, execution, property));
        let is_checked = checks_all || focus.iter().any(|other| other.name == property.name);
        let is_found = violated.is_some_and(|violated| violated.name == property.name);
        let outcome = match complete {
            _ if path.is_some() || is_found => "✗ violated",
            _ if !is_checked => "not checked",
            Some(result) if result.has_exercised(property) == Some(false) => "not exercised",
            Some(_) if verdict == Verdict::Vacuous => "VACUOUS",
            Some(_) => "✔ holds",
            None => "undecided",
        };
        rows.push((Expectation::Always, property.name, path, outcome));
    }
    if checks_all && complete.is_some() {
        rows.push((
            Expectation::Always,
            "all other safety properties",
            None,
            "no violation",
        ));
    }
    rows
}

/// Returns a row for each notable situation, with the path to an example if the search has found one.
fn situation_rows(world: &World, result: Option<&SearchResult>) -> Vec<Row> {
    let is_complete = result.is_some_and(SearchResult::is_complete);
    let mut rows = Vec::new();
    for Witness { name, .. } in world.setup.bounds.situations() {
        if ORDINARY.iter().any(|ordinary| ordinary.name == *name) {
            continue;
        }
        let example = result.and_then(|result| result.report.discovery(name));
        let path = example.and_then(|example| path(world, example.path.iter().map(label)));
        let outcome = match example {
            Some(_) => "✔ example",
            None if is_complete => "unreachable",
            None => "not found yet",
        };
        rows.push((Expectation::Sometimes, *name, path, outcome));
    }
    rows
}

/// Returns the path to the first state of an execution that violates `property`.
fn path_to_violation(
    world: &World,
    execution: &Execution,
    property: &'static Property,
) -> Option<String> {
    let steps = first_violation(&world.model, execution, property)?;
    path(
        world,
        execution.steps[..steps]
            .iter()
            .map(|step| step.label.clone()),
    )
}

/// Returns the [path](browse::path) of these steps, in the form that the page expects.
fn path(world: &World, labels: impl Iterator<Item = String>) -> Option<String> {
    let path = browse::path(&world.model, labels).ok()?;
    Some(path.trim_start_matches('/').to_string())
}
