//! The notes about the search of one world, and the explanation of its verdict.

use raftlab_actors::budgets::UnreachedBound;
use raftlab_common::Verdict;
use raftlab_common::format::{counted, grouped, size};
use raftlab_engine::{Growth, Report};
use raftlab_search::{Engine, Method, RaftSystem, SearchResult};
use raftlab_traces::gallery::counted_states;

use super::note::{Note, quoted_names};
use crate::cli::engine_name;
use crate::run::WorldResult;

/// Says how a world was searched and, unless that has found a violation, what it has not reached.
pub(super) fn notes(world: &WorldResult) -> Vec<Note> {
    let mut notes = vec![Note::list("world", [world.bounds()])];
    let Ok(result) = &world.result else {
        return notes;
    };
    let method = &world.job.method;
    notes.extend([
        Note::list("search", effort(result, method)),
        Note::list("method", engine(result, method)).detail(),
        Note::list("", reductions(result, method)).detail(),
        Note::list("", figures(&result.report)).detail(),
    ]);
    notes.extend(resources(&result.report));
    if result.violation.is_some() {
        return notes;
    }

    // Only a complete search can show that a bound is out of reach.
    let unreached = &result.unreached_bounds;
    if result.report.is_complete() && !unreached.is_empty() {
        notes.push(Note::list("bounds", unreached.iter().map(unreached_bound)));
    }
    for (label, is_reached) in [("reached", true), ("missed", false)] {
        let mut situations = result.witnesses.clone();
        situations.retain(|(_, depth)| depth.is_some() == is_reached);
        if !situations.is_empty() {
            notes.push(Note::list(label, situations.iter().map(|(name, _)| name)).detail());
        }
    }
    notes
}

fn unreached_bound(bound: &UnreachedBound) -> String {
    let highest = bound
        .highest
        .map_or_default(|highest| format!(" (at most {highest})"));
    format!(
        "{} <= {} was never reached{highest}",
        bound.name, bound.limit
    )
}

/// Describes the method of a search, and how much it has done, as the items of a list.
fn effort(result: &SearchResult, method: &Method) -> Vec<String> {
    let report = &result.report;
    let seconds = format!("{:.1} s", report.progress.elapsed.as_secs_f64());
    let mut items = vec![
        counted_states(report.progress.states, report.full_states),
        format!("depth {}", report.depth),
        seconds,
    ];
    if method.engine != Engine::Raftlab {
        items.push(engine_name(method.engine).into());
    }
    if result.setup.unreduced {
        items.push("no reductions".into());
    }
    items
}

/// Describes the engine and its settings.
fn engine(result: &SearchResult, method: &Method) -> [String; 3] {
    let symmetry = match result.report.symmetry {
        1 if !result.setup.unreduced && !result.setup.tolerated().symmetry => {
            "no symmetry reduction (a property does not tolerate it)"
        }
        1 => "no symmetry reduction",
        _ => "symmetry reduction",
    };
    let threads = counted(method.threads, "thread");
    [engine_name(method.engine).into(), threads, symmetry.into()]
}

/// Names the reductions that were used besides symmetry, and says why term order was not. Two searches have the same
/// counts if their bounds, their symmetry and this list are the same.
fn reductions(result: &SearchResult, method: &Method) -> Vec<String> {
    let SearchResult { report, setup, .. } = result;
    let dead = if setup.removes_dead() {
        "dead messages dropped"
    } else {
        "all messages kept"
    };
    let mut items = vec![dead.to_string()];
    for kind in setup.kept.descriptions() {
        items.push(format!("the core reacts to {kind}, so it is kept"));
    }
    if report.reductions.replies_at_once {
        items.push("immediate replies".to_string());
    }

    if report.reductions.term_order {
        items.push("one term after another".to_string());
    } else if report.reductions.any() && method.reductions.term_order {
        let why = setup.why_not_in_term_order();
        let why = why.unwrap_or("it fails with this core");
        items.push(format!("no term order: {why}"));
    }
    items
}

/// Describes the work and the memory of a search.
fn figures(report: &Report<RaftSystem>) -> [String; 3] {
    [
        format!("{} steps", grouped(report.progress.generated)),
        format!("{} states/s", grouped(report.progress.rate())),
        size(report.peak_bytes as u64),
    ]
}

/// Says what a search has moved to disk, and how its processes have shared it.
fn resources(report: &Report<RaftSystem>) -> impl Iterator<Item = Note> {
    let mut lines = Vec::new();
    if let Some(spilled) = &report.spilled {
        lines.push(format!(
            "moved to disk {} times · {} fingerprints · {} written · {} read",
            spilled.runs,
            grouped(spilled.fingerprints),
            size(spilled.written),
            size(spilled.read)
        ));
    }

    if let Some(distribution) = &report.distribution {
        let divided = match distribution.split_depth {
            Some(depth) => format!(
                "divided from depth {depth} · {} lookups · {} sent · imbalance {:.2}",
                grouped(distribution.queries),
                size(distribution.bytes),
                distribution.imbalance()
            ),
            None if report.is_complete() => "too few states to divide".to_string(),
            None => "stopped before the states were divided, so there is no checkpoint".to_string(),
        };
        lines.push(format!("{} processes · {divided}", distribution.processes));
    }
    lines.into_iter().map(|line| Note::list("", [line]))
}

/// Explains the verdict of a search in one sentence.
pub(super) fn explanation(world: &WorldResult) -> String {
    let result = match &world.result {
        Ok(result) => result,
        Err(failure) => return failure.to_string(),
    };
    let verdict = result.verdict();
    let Some(violation) = &result.violation else {
        return match verdict {
            Verdict::Incomplete => why_incomplete(result),
            Verdict::Vacuous => why_vacuous(result),
            _ => verdict.explanation().to_string(),
        };
    };

    let property = violation.name();
    let steps = violation.steps();
    let shortest = if violation.shortest {
        " (the shortest way)"
    } else {
        ""
    };
    match steps {
        // A schedule starts where the execution ends.
        0 if violation.property.is_liveness() => {
            format!("“{property}” fails from the initial state")
        }
        _ if violation.property.is_liveness() => {
            format!("“{property}” fails from the state after step {steps}")
        }
        _ => format!("“{property}” is violated in step {steps}{shortest}"),
    }
}

/// Says why a search has stopped, and how far it got.
pub(super) fn why_incomplete(result: &SearchResult) -> String {
    if !result.undecided().is_empty() {
        let names = quoted_names(result.undecided());
        return format!("no violation so far, but the separate search for {names} has given up");
    }

    let text = format!("no violation so far; {}", result.ending());
    let growing: Vec<_> = result
        .report
        .growing
        .iter()
        .map(Growth::to_string)
        .collect();
    if result.is_endless && !growing.is_empty() {
        return format!("{text}: {}", growing.join("; "));
    }

    match result.complete_depth {
        Some(depth) if result.has_real_depths() => {
            format!("{text}. All executions of up to {depth} steps were checked")
        }
        Some(depth) => format!(
            "{text}. The search has reached depth {depth}, but only with --unreduced does that cover all executions of this length"
        ),
        None => text,
    }
}

/// Says what a vacuous search has missed.
fn why_vacuous(result: &SearchResult) -> String {
    let witnesses = result
        .missed_witnesses()
        .map(|witness| witness.name.to_string());
    let actions = result
        .actions()
        .filter(|(_, counts)| counts.taken == 0)
        .map(|(kind, _)| format!("the action “{}”", kind.name()));
    let missed: Vec<_> = witnesses.chain(actions).collect();
    format!(
        "no violation, but this never happened: {}",
        missed.join("; ")
    )
}
