//! The result of one world, as text.

use std::path::Path;

use raftlab_actors::Lifetime;
use raftlab_common::Verdict;
use raftlab_common::format::{grouped, size};
use raftlab_engine::{Growth, Mode, Report};
use raftlab_search::{Engine, Method, RaftSystem, SearchResult};
use raftlab_terminal::console::{self, Console, fit, wrap_words};
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery::counted_states;

use super::properties;
use super::text::{
    Detail, TEXT_COLUMN, counterexample, listed, mark, quoted_names, table, trace_of,
};
use crate::cli::engine_name;
use crate::plan::Plan;
use crate::run::WorldResult;

/// Sums over the searches of several worlds.
#[derive(Default)]
pub(crate) struct Totals {
    /// Number of distinct states.
    pub states: u64,
    /// Number of states that they stand for without symmetry reduction.
    pub full_states: u64,
    pub seconds: f64,
}

/// Returns the worst verdict of these worlds, or VERIFIED if there are none.
pub(crate) fn worst(worlds: &[WorldResult]) -> Verdict {
    worlds
        .iter()
        .map(WorldResult::verdict)
        .fold(Verdict::Verified, Verdict::worse)
}

/// Adds up the searches that did not fail.
pub(crate) fn total(worlds: &[WorldResult]) -> Totals {
    let mut totals = Totals::default();
    for SearchResult { report, .. } in worlds.iter().flat_map(|world| &world.result) {
        totals.states += report.progress.states;
        totals.full_states += report.full_states;
        totals.seconds += report.progress.elapsed.as_secs_f64();
    }
    totals
}

/// Returns the figures of one world.
pub(crate) fn totals(world: &WorldResult) -> Totals {
    total(std::slice::from_ref(world))
}

/// Explains the verdict in one sentence.
pub(crate) fn explanation(world: &WorldResult) -> String {
    world
        .result
        .as_ref()
        .map_or_else(ToString::to_string, explanation_of)
}

/// Returns one line for `-w simple`.
pub(crate) fn line(world: &WorldResult) -> String {
    let Totals {
        states, seconds, ..
    } = totals(world);
    format!(
        "{}\t{}\t{}\t{states}\t{seconds:.1}\n",
        world.verdict(),
        world.suite().name,
        world.bounds()
    )
}

/// Returns the result in one line for people.
pub(crate) fn brief(world: &WorldResult, console: &Console) -> String {
    let mark = mark(world.verdict(), console);
    let states = grouped(totals(world).states);
    fit(&format!("{mark} {states:>11} states  {}\n", world.bounds()))
}

/// Returns the details of the result as text for people. The verdict of a single world is left to the summary.
/// `trace` is the path of the run's counterexample.
pub(crate) fn text(
    world: &WorldResult,
    plan: &Plan,
    trace: Option<&Path>,
    detail: Detail,
    console: &Console,
) -> String {
    let mut lines = vec![listed("world", &[world.bounds().to_string()])];
    lines.extend(plan.without.map(|rule| listed("without", &[rule.name])));
    let mut text = fit(&(lines.join("\n") + "\n"));

    if let Ok(result) = &world.result {
        let lines = search_lines(result, &world.job.method, plan, detail, console);
        text += &fit(&(lines.join("\n") + "\n"));
        let violation = result.violation.iter();
        text.extend(violation.map(|violation| {
            counterexample(
                &Execution::of_violation(violation),
                violation.property,
                plan.without,
                console,
            )
        }));
    }
    if detail == Detail::Verbose {
        text += &tables(world);
    }

    if let Some(path) = trace_of(world.verdict(), trace) {
        text += &["trace   ", &path.to_string_lossy(), "\n"].concat();
    }
    if plan.worlds().count() > 1 {
        let painted = console.verdict(world.verdict());
        text += &fit(&format!("result  {painted}  {}\n", explanation(world)));
        text += &console::rerun(&plan.request_for(&world.job.world).to_string());
    }
    text
}

/// Returns tables of levels and actions, for `--verbose`. Only our own engine has levels.
fn tables(world: &WorldResult) -> String {
    let Ok(result) = &world.result else {
        return String::new();
    };
    let levels = result
        .report
        .levels
        .iter()
        .map(|level| [level.depth.into(), level.states, level.generated].map(grouped));
    let actions = result.actions().map(|action| {
        let first_depth = action.first_depth.map(|depth| depth.to_string());
        [
            action.kind.to_string(),
            grouped(action.enabled),
            grouped(action.taken),
            first_depth.unwrap_or("-".into()),
        ]
    });

    table(["depth", "states", "generated"], levels)
        + &table(["action", "enabled", "taken", "first depth"], actions)
}

/// Names the fields that kept growing in a search that was stopped, if there are any.
fn growth(growing: &[Growth]) -> Option<String> {
    let fields: Vec<_> = growing.iter().map(Growth::to_string).collect();
    (!fields.is_empty()).then(|| fields.join("; "))
}

/// Returns the lines about a search: how it was done and, unless it has found a violation, what it has covered.
fn search_lines(
    result: &SearchResult,
    method: &Method,
    plan: &Plan,
    detail: Detail,
    console: &Console,
) -> Vec<String> {
    let mut lines = vec![listed("search", &effort(result, method))];

    // A line with an empty label continues the one above it.
    if detail == Detail::Verbose {
        lines.push(listed("", &[engine(result, method)]));
        lines.push(listed("", &[reductions(result, method)]));
        lines.push(listed("", &[figures(&result.report)]));
    }
    for line in resources(&result.report) {
        lines.push(listed("", &[line]));
    }

    // After a violation, it no longer matters how much the search has covered.
    if result.violation.is_some() {
        return lines;
    }
    lines.extend(properties::lines(
        result,
        &plan.request.properties(),
        detail,
        console,
    ));

    // A vacuous search has missed a situation that it should reach. The actions that it took help to see why.
    if detail == Detail::Verbose || result.verdict() == Verdict::Vacuous {
        lines.push(format!(
            "actions {}",
            wrap_words(&actions(result), TEXT_COLUMN)
        ));
    }

    // Fingerprints can miss a state, so a search that uses them always states how likely that is.
    if (detail == Detail::Verbose || method.mode != Mode::Exact)
        && let Some(odds) = odds(&result.report, method)
    {
        lines.push(format!("odds    {odds}"));
    }
    lines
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

/// Returns whether states were compared exactly, and not by 64-bit fingerprints.
pub(crate) fn is_exact(method: &Method) -> bool {
    method.engine == Engine::Raftlab && method.mode == Mode::Exact
}

/// Describes the engine and its settings.
fn engine(result: &SearchResult, method: &Method) -> String {
    let threads = if method.threads == 1 {
        "1 thread"
    } else {
        &format!("{} threads", method.threads)
    };
    let symmetry = match (method.engine, result.report.symmetry) {
        (Engine::Raftlab, 1) if !result.setup.unreduced && !result.setup.tolerated().symmetry => {
            ", no symmetry reduction (a property does not tolerate it)"
        }
        (Engine::Raftlab, 1) => ", no symmetry reduction",
        (Engine::Raftlab, _) => ", symmetry reduction",
        _ => "",
    };
    format!("{}, {threads}{symmetry}", engine_name(method.engine))
}

/// Names the reductions that were used besides symmetry, and says why term order was not. Two searches have the same
/// counts if their bounds, their symmetry and this text are the same.
fn reductions(result: &SearchResult, method: &Method) -> String {
    let SearchResult { report, setup, .. } = result;
    if setup.unreduced {
        return "no reductions".to_string();
    }

    let dead = if setup.removes_dead() {
        "dead messages dropped"
    } else {
        "all messages kept"
    };
    let mut parts = vec![dead.to_string()];
    for kind in kept(result) {
        parts.push(format!("the core reacts to {kind}, so it is kept"));
    }
    if report.reductions.replies_at_once {
        parts.push("immediate replies".to_string());
    }

    if report.reductions.term_order {
        parts.push("one term after another".to_string());
    } else if report.reductions.any() && method.reductions.term_order {
        let why = setup
            .why_not_in_term_order()
            .unwrap_or("it fails with this core (-v says why)");
        parts.push(format!("no term order: {why}"));
    }
    parts.join(" · ")
}

/// Names the kinds of message that the search has kept, although they count as dead.
pub(crate) fn kept(result: &SearchResult) -> Vec<String> {
    let describe = |(kind, lifetime)| match lifetime {
        Lifetime::Term => format!("a late {kind}"),
        Lifetime::Forever => format!("a late {kind} of any term"),
    };
    result.setup.kept.kinds().map(describe).collect()
}

/// Describes the work and the memory of a search.
fn figures(report: &Report<RaftSystem>) -> String {
    let transitions = grouped(report.progress.generated);
    let rate = grouped(report.progress.rate());
    let memory = size(report.peak_bytes as u64);
    format!("{transitions} transitions · {rate} states/s · {memory}")
}

/// Returns lines about what a search has moved to disk, and about its processes.
fn resources(report: &Report<RaftSystem>) -> Vec<String> {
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
    lines
}

/// Says how many kinds of action were taken, and names the others.
fn actions(result: &SearchResult) -> String {
    let (taken, others): (Vec<_>, Vec<_>) = result.actions().partition(|action| action.taken > 0);
    let list = |heading: &str, was_possible: bool| {
        let names: Vec<_> = others
            .iter()
            .filter(|action| (action.enabled > 0) == was_possible)
            .map(|action| action.kind)
            .collect();
        if names.is_empty() {
            String::new()
        } else {
            format!("; {heading}: {}", names.join(", "))
        }
    };

    let never = list("never possible", false);
    let idle = list("possible, but without effect", true);
    let kinds = taken.len() + others.len();
    format!("{} of {kinds} kinds taken{never}{idle}", taken.len())
}

/// Describes the probability of missed states. Random walks have none.
fn odds(report: &Report<RaftSystem>, method: &Method) -> Option<String> {
    if method.engine == Engine::StaterightSimulation {
        return None;
    }
    if is_exact(method) && report.symmetry == 1 {
        return Some("no two states were confused: whole states were compared".to_string());
    }

    let missed = report.missed_states_expected;
    let bits = if is_exact(method) { 108 } else { 64 };
    Some(format!(
        "probability of a missed state: {missed:.1e} ({bits}-bit fingerprints)"
    ))
}

/// Explains the verdict of a search in one sentence.
fn explanation_of(result: &SearchResult) -> String {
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
pub(crate) fn why_incomplete(result: &SearchResult) -> String {
    if !result.undecided().is_empty() {
        let names = quoted_names(result.undecided());
        return format!("no violation so far, but the separate search for {names} has given up");
    }

    let text = format!("no violation so far; {}", result.ending());
    if result.is_endless
        && let Some(fields) = growth(&result.report.growing)
    {
        return format!("{text}: {fields}");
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
        .filter(|action| action.taken == 0)
        .map(|action| format!("the action “{}”", action.kind));
    let missed: Vec<_> = witnesses.chain(actions).collect();
    format!(
        "no violation, but this never happened: {}",
        missed.join("; ")
    )
}
