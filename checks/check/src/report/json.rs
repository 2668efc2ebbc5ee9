//! The results of `check` and `check run` as JSON.

use std::path::Path;

use raftlab_actors::FeatureSet;
use raftlab_engine::{Coverage, Distribution, Level, Spilled};
use raftlab_search::{Method, SearchResult, Separate};
use serde_json::{Value, json};

use super::text::trace_of;
use super::world::{is_exact, kept, total};
use super::{allowances, changed_core, guided, main_properties, one_server, properties};
use crate::cli::engine_name;
use crate::plan::Hint;
use crate::run::{Results, WorldResult};

/// Returns the contents of `report.json`. `trace` is the path of the counterexample.
pub(crate) fn of_run(run: &Results, trace: Option<&Path>) -> Value {
    let totals = total(&run.worlds);
    let checks: Value = run
        .worlds
        .iter()
        .map(|world| of_world(run, world, trace))
        .collect();
    let (samples, random): (Vec<_>, Vec<_>) = run
        .samples
        .iter()
        .partition(|report| report.job.sample.is_some());
    json!({
        "schema": "raftlab-check/4",
        "rerun": run.plan.request.rerun(),
        "without": run.plan.without.map(|rule| rule.name),
        "allowed": allowances::json(run),
        "core": changed_core::json(run),
        "seconds": run.seconds,
        "states": totals.states,
        "states_full": totals.full_states,
        "checks": checks,
        "hints": hints_json(&run.hints()),
        "random": random.first().map(|random| guided::result_json(random, trace)),
        "samples": samples.iter().map(|sample| guided::result_json(sample, trace)).collect::<Value>(),
        "steps": run.servers.iter().map(one_server::json).collect::<Value>(),
        "stateright": run.second_opinions.iter().map(main_properties::opinion_json).collect::<Value>(),
        "main_properties": run.main.iter().map(main_properties::json).collect::<Value>(),
    })
}

/// Returns the result of a world as JSON.
/// The engine's [`Report`](raftlab_engine::Report) explains the counts.
fn of_world(run: &Results, world: &WorldResult, trace: Option<&Path>) -> Value {
    let mut json = match &world.result {
        Ok(result) => counts(result, &world.job.method),
        Err(failure) => json!({"error": failure.message}),
    };
    json["name"] = json!(world.suite().name);
    json["world"] = json!(world.bounds().to_string());
    json["bounds"] = json!(world.bounds());
    json["rerun"] = json!(run.plan.request_for(&world.job.world).rerun());
    json["hints"] = hints_json(&run.hints_for(world));
    json["verdict"] = json!(world.verdict());
    json["trace"] = json!(trace_of(world.verdict(), trace).map(Path::to_string_lossy));
    json
}

/// Returns the commands of hints by their labels.
pub(crate) fn hints_json(hints: &[Hint]) -> Value {
    hints
        .iter()
        .map(|hint| (hint.label, hint.request.to_string()))
        .collect()
}

/// Returns the JSON fields about a search: its method, its counts and its coverage.
fn counts(result: &SearchResult, method: &Method) -> Value {
    let report = &result.report;
    let levels: Value = report.levels.iter().map(level_json).collect();
    let actions: Value = result.actions().map(action_json).collect();

    // The engine counts a violation as a limit that has stopped the search, but the JSON report does not.
    let limit = result.limit().filter(|_| result.violation.is_none());

    json!({
        "engine": engine_name(method.engine),
        "unreduced": result.setup.unreduced,
        "separate": result.separate.as_ref().map(separate_json),
        "threads": method.threads,
        "symmetry": report.symmetry,
        "reductions": report.reductions,
        "lost_reductions": result.lost_reductions,
        "premise_pairs": report.premise_pairs,
        "drops_dead": result.setup.removes_dead(),
        "kept": kept(result),
        "dropped_pairs": report.dropped_pairs,
        "assumptions": result.assumptions(),
        "told_apart_by": if is_exact(method) { "states" } else { "fingerprints" },
        "states": report.progress.states,
        "states_full": report.full_states,
        "generated": report.progress.generated,
        "depth": report.depth,
        "seconds": report.progress.elapsed.as_secs_f64(),
        "peak_bytes": report.peak_bytes,
        "missed_states_expected": report.missed_states_expected,
        "spilled": report.spilled.as_ref().map(spilled_json),
        "processes": report.distribution.as_ref().map(processes_json),
        "limit": limit.map(|limit| format!("{limit:?}").to_lowercase()),
        "is_endless": result.is_endless,
        "properties": properties::json(result),
        "ruled_out": FeatureSet::ALL.without(result.features()).names().collect::<Value>(),
        "unreached_bounds": result.unreached_bounds,
        "complete_to_depth": result.complete_depth,
        "actions": actions,
        "levels": levels,
    })
}

fn separate_json(separate: &Separate) -> Value {
    let names: Value = separate
        .properties
        .iter()
        .map(|property| property.name)
        .collect();
    json!({"properties": names, "states": separate.states, "complete": separate.limit.is_none()})
}

fn level_json(level: &Level) -> Value {
    json!({"depth": level.depth, "states": level.states, "generated": level.generated})
}

fn action_json(action: &Coverage) -> Value {
    json!({
        "name": action.kind,
        "enabled": action.enabled,
        "taken": action.taken,
        "first_depth": action.first_depth,
    })
}

fn spilled_json(spilled: &Spilled) -> Value {
    json!({
        "runs": spilled.runs,
        "fingerprints": spilled.fingerprints,
        "written": spilled.written,
        "read": spilled.read,
    })
}

fn processes_json(distribution: &Distribution) -> Value {
    json!({
        "count": distribution.processes,
        "split_depth": distribution.split_depth,
        "asked": distribution.queries,
        "bytes": distribution.bytes,
        "imbalance": distribution.imbalance(),
    })
}
