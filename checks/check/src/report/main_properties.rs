//! The screen of `check`: a row for each main property, and a line for each other result.

use std::collections::BTreeSet;

use raftlab_actors::Bounds;
use raftlab_actors::features::mix_events;
use raftlab_common::Verdict;
use raftlab_common::format::{counted, enumerated, grouped};
use raftlab_proof::OBLIGATIONS;
use raftlab_search::Engine;
use raftlab_suites::catalogue::{SERVER_DEFAULTS, Tier, mixes};
use raftlab_suites::main_checks::MainCheck;
use raftlab_suites::samples::Subject;
use raftlab_suites::second_opinion::{Answer, Answers, SecondOpinion};
use raftlab_terminal::console::wrap_list;
use serde_json::{Value, json};

use super::guided;
use crate::cli::engine_name;
use crate::run::{MainResult, Results, WorldResult};

/// Column in which the features of a row start.
const FEATURES_COLUMN: usize = 57;

/// The line above the rows.
pub(crate) const HEADING: &str =
    "  exhaustive search       servers terms writes crashes   features, other limits\n";

/// The line below the rows. A test compares its faults with their bounds.
pub(crate) const FAULTS: &str =
    "  Numbers are maxima. Any message can be lost, delayed, reordered or duplicated.\n";

/// How much of its subject a result covers.
#[derive(Clone, Copy)]
pub(super) enum Extent {
    /// All states within the bounds.
    Exhaustive,
    Sample,
}

impl Extent {
    pub fn name(self) -> &'static str {
        match self {
            Extent::Exhaustive => "exhaustive",
            Extent::Sample => "sample",
        }
    }
}

/// Returns the row. It starts with the `mark` of a success only if the property holds, and fails without its rule.
pub(crate) fn row(main: &MainResult, mark: &str) -> String {
    let outcome = match main.failure {
        Some((property, steps)) => format!("{property} fails in {steps} steps"),
        None if main.verdict == Verdict::Incomplete => "the search has not finished".into(),
        None => "it holds, too: this shows nothing".into(),
    };
    let mark = if main.failure.is_some() && !main.is_allowed {
        mark
    } else {
        "–"
    };
    if main.is_allowed {
        return format!(
            "{mark} {:24}allowed not to hold\n",
            main.check.property.name
        );
    }
    let other_world = if main.refuted_in == main.bounds {
        String::new()
    } else {
        format!(
            "    {:22}{}\n",
            "in a smaller world:",
            cells(&main.refuted_in)
        )
    };

    let MainCheck { property, rule, .. } = main.check;
    format!(
        "{mark} {:24}{}\n    without the rule {rule}, {outcome}\n{other_world}",
        property.name,
        cells(&main.bounds)
    )
}

pub(super) fn json(main: &MainResult) -> Value {
    json!({
        "name": main.check.property.name,
        "holds_in": main.bounds,
        "rule": main.check.rule,
        "fails_in": main.refuted_in,
        "fails": main.failure.map(|(property, _)| property),
        "fails_after": main.failure.map(|(_, steps)| steps),
        "engine": engine_name(main.engine),
        "given_steps": main.check.given_steps(main.engine),
    })
}

/// Returns the cells of a world in the table, from its servers to its features.
fn cells(bounds: &Bounds) -> String {
    // The last cell has all that the other cells do not imply.
    let plain = Bounds {
        servers: bounds.servers,
        max_term: bounds.max_term,
        max_proposals: bounds.max_proposals,
        max_crashes: bounds.max_crashes,
        ..Bounds::default()
    };
    let features = bounds.allowed_features().without(plain.allowed_features());
    let mut others: Vec<_> = features.names().map(String::from).collect();
    if bounds.max_config_changes > 0 {
        others.push(counted(bounds.max_config_changes, "change"));
    }
    others.extend(
        bounds
            .max_timeouts
            .map(|timeouts| counted(timeouts, "election")),
    );
    if bounds.has_stable_leader {
        others.push("n1 leads at first".into());
    }
    if others.is_empty() {
        others.push("none".into());
    }

    format!(
        "{:>7} {:>5} {:>6} {:>7}   {}",
        bounds.servers,
        bounds.max_term,
        bounds.max_proposals,
        bounds.max_crashes,
        wrap_list(&others.join(" · "), FEATURES_COLUMN)
    )
}

/// Describes the worlds with the most servers, leaving out those that have no more terms, writes or crashes than another.
fn largest_clusters(worlds: &[&Bounds]) -> String {
    let servers = worlds
        .iter()
        .map(|bounds| bounds.servers)
        .max()
        .unwrap_or(0);
    let sizes: BTreeSet<[u64; 3]> = worlds
        .iter()
        .filter(|bounds| bounds.servers == servers)
        .map(|bounds| {
            [
                bounds.max_term,
                bounds.max_proposals.into(),
                bounds.max_crashes.into(),
            ]
        })
        .collect();
    let is_exceeded = |size: &[u64; 3]| {
        let covers = |other: &[u64; 3]| other.iter().zip(size).all(|(other, own)| other >= own);
        sizes.iter().any(|other| other != size && covers(other))
    };

    let describe = |[terms, writes, crashes]: &[u64; 3]| {
        let crash_noun = if *crashes == 1 { "crash" } else { "crashes" };
        format!(
            "{}, {}, {crashes} {crash_noun}",
            counted(terms, "term"),
            counted(writes, "write")
        )
    };
    let largest: Vec<_> = sizes
        .iter()
        .rev()
        .filter(|size| !is_exceeded(size))
        .map(describe)
        .collect();
    format!(
        "Those of {servers} servers have up to {}",
        largest.join("; or ")
    )
}

/// Returns the results of stateright's own checker and of our engine in the small world of a main property.
pub(super) fn opinion_json(opinion: &SecondOpinion) -> Value {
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

/// Says in one sentence what the mixes of a `tier` cover.
fn mixes_covered(tier: Tier) -> String {
    let sizes = mixes::sizes(tier).iter().map(|size| {
        let limit = if size.new_terms_max < size.events {
            format!(" (up to {} with a new term)", size.new_terms_max)
        } else {
            String::new()
        };
        format!("{} events{limit} on {} servers", size.events, size.servers)
    });
    format!(
        "safety in every mix of {} with a stable leader, out of {} kinds such as writes, reads, crashes and elections",
        enumerated(sizes),
        mix_events().count()
    )
}

/// Returns a sentence about each result of a verified run besides the main properties.
pub(super) fn other_results(run: &Results) -> Vec<(Extent, String)> {
    let listed = || {
        let worlds = run.worlds.iter();
        worlds.filter(|world| world.suite().name != mixes::NAME)
    };
    let bounds: Vec<_> = listed().map(WorldResult::bounds).collect();
    let with_defaults = listed().filter(|world| world.suite().name == SERVER_DEFAULTS);
    let stateright_states = run.second_opinions.iter().map(SecondOpinion::states).sum();
    let exhaustive = [
        mixes_covered(run.plan.request.tier()),
        format!(
            "safety in {} other worlds, {} with the servers' default settings. {}",
            bounds.len(),
            with_defaults.count(),
            largest_clusters(&bounds)
        ),
        format!(
            "stateright agrees on the 4 properties, in {} states",
            grouped(stateright_states)
        ),
    ];

    let mut with_liveness = run.searches();
    with_liveness.retain(|result| result.setup.checks_liveness());
    let mut sampled: Vec<_> = run.samples.iter().filter_map(guided::summary).collect();
    let random = run
        .sample_of(Subject::Progress)
        .map_or(0, |sample| sample.covered.worlds);
    let inputs = match run.undrawn()[..] {
        [] => "any input",
        _ => "the known inputs",
    };
    let demanded = OBLIGATIONS
        .iter()
        .filter(|obligation| !run.plan.allowed.has(obligation.name));
    let which = match demanded.count() {
        all if all == OBLIGATIONS.len() => "our".into(),
        some => format!("{some} of our"),
    };
    sampled.extend([
        format!(
            "progress on fair schedules, no proof: {} worlds, {random} random ones",
            with_liveness.len()
        ),
        format!(
            "one server with {inputs} meets {which} {} proof obligations",
            OBLIGATIONS.len()
        ),
    ]);

    let exhaustive = exhaustive
        .into_iter()
        .map(|text| (Extent::Exhaustive, text));
    let sampled = sampled.into_iter().map(|text| (Extent::Sample, text));
    exhaustive.chain(sampled).collect()
}

/// Returns a sentence about the counterexamples of the rows, if stateright has found them.
pub(super) fn finder_of_failures(run: &Results) -> Option<String> {
    let engine = run.main.first()?.engine;
    if engine == Engine::Raftlab {
        return None;
    }

    let mut line = format!(
        "{} found the four failures, without reductions",
        engine_name(engine)
    );
    for MainResult { check, .. } in &run.main {
        let given = check.given_steps(engine);
        if given > 0 {
            line = format!(
                "{line}; it was given the first {given} steps of counterexamples/rules/{}.trace",
                check.rule
            );
        }
    }
    Some(line)
}
