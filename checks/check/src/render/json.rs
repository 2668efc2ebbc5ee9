//! The report of a run as JSON. Most of it serializes itself, and this adds the raw counts of its searches.

use raftlab_actors::{FeatureSet, Property, Violation};
use raftlab_search::{Method, SearchResult};
use raftlab_suites::second_opinion::{Answer, Answers, SecondOpinion};
use serde_json::{Value, json};

use crate::cli::engine_name;
use crate::report::job::{JobReport, Source};
use crate::report::of_run::Report;

/// Returns the contents of `report.json`.
pub(crate) fn of_run(report: &Report) -> Value {
    let mut json = json!(report);
    let jobs = |is_wanted: fn(&Source) -> bool| {
        let wanted = report.jobs.iter().filter(move |job| is_wanted(&job.source));
        wanted.map(of_job)
    };
    json["checks"] = jobs(|job| matches!(job, Source::World { .. })).collect();
    json["always"] = jobs(|job| matches!(job, Source::Always(_))).collect();
    json["steps"] = jobs(|job| matches!(job, Source::Server(..))).collect();
    let samples = jobs(|job| matches!(job, Source::Sample(_)));
    let (named, random): (Vec<_>, Vec<_>) = samples.partition(|job| job["name"].is_string());
    json["samples"] = named.into();
    json["random"] = json!(random.first());
    json["stateright"] = report.second_opinions.iter().map(of_opinion).collect();
    json
}

fn of_job(job: &JobReport) -> Value {
    let trace = job.evidence.map(|evidence| &evidence.path);
    let mut json = match &job.source {
        Source::World {
            bounds,
            method,
            result,
            hints,
        } => {
            let mut json = result.map_or(json!({"error": job.explanation}), |result| {
                counts(result, method)
            });
            json["name"] = json!(job.name);
            json["world"] = json!(job.subject);
            json["bounds"] = json!(bounds);
            json["hints"] = json!(hints);
            json["trace"] = json!(trace);
            json
        }
        Source::Always(bounds) => json!({"bounds": bounds, "states": job.count.0, "trace": trace}),
        Source::Sample(sample) => {
            let mut json = json!(sample);
            if let Some(found) = sample.found {
                json["violation"] = json!({
                    "property": found.violation.property.name,
                    "world": found.bounds.to_string(),
                    "bounds": found.bounds,
                    "steps": found.violation.steps(),
                    "trace": trace,
                });
            }
            json
        }
        Source::Server(result, _) => {
            let broken: Value = result.broken().iter().map(|broken| broken.name).collect();
            json!({"bounds": job.subject, "states": job.count.0, "broken": broken})
        }
    };
    json["verdict"] = json!(job.verdict);
    json["seconds"] = json!(job.seconds);
    for command in &job.commands {
        json[&command.label] = json!(command.text);
    }
    json
}

/// Returns the method and the counts of a search. The engine's [`Report`](raftlab_engine::Report) explains them.
fn counts(result: &SearchResult, method: &Method) -> Value {
    let report = &result.report;
    let actions = result.actions().map(|(kind, counts)| {
        json!({"name": kind.name(), "enabled": counts.enabled, "taken": counts.taken, "first_depth": counts.first_depth})
    });
    let separate = result.separate.as_ref().map(|separate| {
        let names: Value = separate.properties.iter().map(|property| property.name).collect();
        json!({"properties": names, "states": separate.states, "complete": separate.limit.is_none()})
    });
    let processes = report.distribution.as_ref().map(|shared| {
        json!({
            "count": shared.processes,
            "split_depth": shared.split_depth,
            "asked": shared.queries,
            "bytes": shared.bytes,
            "imbalance": shared.imbalance(),
        })
    });
    // The engine counts a violation as a limit that has stopped the search, but the JSON report does not.
    let limit = result.limit().filter(|_| result.violation.is_none());

    json!({
        "engine": engine_name(method.engine),
        "unreduced": result.setup.unreduced,
        "separate": separate,
        "threads": method.threads,
        "symmetry": report.symmetry,
        "reductions": report.reductions,
        "lost_reductions": result.lost_reductions,
        "premise_pairs": report.premise_pairs,
        "drops_dead": result.setup.removes_dead(),
        "kept": result.setup.kept.descriptions(),
        "dropped_pairs": report.dropped_pairs,
        "assumptions": result.assumptions(),
        "told_apart_by": if method.is_exact() { "states" } else { "fingerprints" },
        "states": report.progress.states,
        "states_full": report.full_states,
        "generated": report.progress.generated,
        "depth": report.depth,
        "peak_bytes": report.peak_bytes,
        "missed_states_expected": report.missed_states_expected,
        "spilled": report.spilled,
        "processes": processes,
        "limit": limit.map(|limit| format!("{limit:?}").to_lowercase()),
        "is_endless": result.is_endless,
        "properties": properties(result),
        "ruled_out": FeatureSet::ALL.without(result.features()).names().collect::<Value>(),
        "unreached_bounds": result.unreached_bounds,
        "complete_to_depth": result.complete_depth,
        "actions": actions.collect::<Value>(),
        "levels": report.levels,
    })
}

/// Returns the results for all properties, then for all watched situations.
fn properties(result: &SearchResult) -> Value {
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

/// Returns the results of stateright's own checker and of our engine in the small world of a main property.
fn of_opinion(opinion: &SecondOpinion) -> Value {
    let of_search = |answer| match answer {
        Answer::Holds(states) => json!({"holds_in_states": states}),
        Answer::Fails(steps) => json!({"fails_after": steps}),
        Answer::Vacuous | Answer::Unknown => Value::Null,
    };
    let of_searches = |answers: Answers| {
        json!({
            "stateright": of_search(answers.stateright),
            "raftlab": of_search(answers.same_states),
            "raftlab_unreduced": of_search(answers.unreduced),
            "raftlab_reduced": of_search(answers.reduced),
        })
    };
    json!({
        "name": opinion.check.property.name,
        "world": opinion.check.small,
        "rule": opinion.check.rule,
        "with_rule": of_searches(opinion.with_rule),
        "without_rule": of_searches(opinion.without_rule),
    })
}
