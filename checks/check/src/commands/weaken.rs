//! `check weaken`: disables a rule of Raft and finds the shortest execution that violates a property. The same world is
//! also explored with the rule enabled: see [`Experiment`].

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use raftlab_actors::Setup;
use raftlab_common::format::grouped;
use raftlab_common::{Failure, Verdict};
use raftlab_suites::experiment::Experiment;
use raftlab_suites::search::{Engine, Plan, SearchResult, search};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{Console, fit, rerun, text_width};
use raftlab_terminal::rundir::RunDir;
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_traces::trace::{NO_RULE, Trace};
use raftlab_viewer::draw;
use rayon::prelude::*;
use serde_json::{Value, json};

use super::Context;
use crate::cli::{BoundsArgs, WeakenArgs};
use crate::report::{describe, listed, mark, overall, ruled_out, why_incomplete};

/// The bounds and liveness properties of a rule's world. Rules for which they are equal share the search with all rules
/// enabled.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct WorldKey {
    bounds: String,
    liveness: Vec<&'static str>,
}

impl WorldKey {
    fn of(entry: &Counterexample) -> WorldKey {
        let setup = entry.with_rule();
        WorldKey {
            bounds: setup.bounds.to_string(),
            liveness: setup
                .liveness
                .iter()
                .map(|property| property.name)
                .collect(),
        }
    }
}

/// The result of the experiment with one rule.
struct RuleResult {
    verdict: Verdict,
    json: Value,
    trace: Option<Trace>,
}

/// Disables the given rule, and shows what breaks. With `all`, does this for every rule separately.
pub(super) fn weaken(args: &WeakenArgs, context: &Context) -> Result<u8, Failure> {
    let Context {
        common,
        console,
        flags,
        ..
    } = context;
    let entries = entries(args)?;
    if args.write && args.bounds != BoundsArgs::default() {
        return Err(Failure::usage(
            "--write uses the bounds in the header of each trace: change them there",
        ));
    }
    if args.write && !args.gallery.is_dir() {
        return Err(Failure::usage(format!(
            "--write updates the gallery in raftlab's repository, but there is no directory {}: run this in a checkout, \
             or name the directory with --gallery",
            args.gallery.display()
        )));
    }
    let dir = RunDir::create(common.dir.as_deref(), "weaken")?;

    let results = run_experiments(&entries, args, &dir, context)?;
    let verdict = overall(
        results.iter().map(|result| result.verdict),
        results.len() < entries.len(),
    );
    let mut rules = Vec::new();
    let mut proven = Vec::new();
    for result in results {
        rules.push(result.json);
        if result.verdict == Verdict::ViolatedAsExpected {
            proven.extend(result.trace);
        }
    }

    let share = format!("{} of {}", proven.len(), entries.len());
    if args.write {
        write_gallery(&args.gallery, &proven)?;
        console.note(&format!(
            "wrote   {share} traces to {}",
            args.gallery.display()
        ));
    }
    if entries.len() > 1 {
        let summary =
            format!("{share} rules are necessary: without them, the property is violated\n");
        context.print(WriteOut::Table, &summary);
    }
    console.note(&format!("report  {}", dir.path().display()));
    console.note(rerun(&format!("check weaken {}{flags}", args.rule)).trim_end());

    let report = json!({"schema": "raftlab-weaken/1", "rules": rules});
    context.finish(&dir, report, verdict)
}

/// Returns the rules to disable, each with the world to search.
fn entries(args: &WeakenArgs) -> Result<Vec<Counterexample>, Failure> {
    let in_its_world =
        |entry: &Counterexample| Ok(entry.within(args.bounds.world_or(&entry.bounds)?));
    if args.rule == "all" {
        return gallery::all().map(in_its_world).collect();
    }
    Ok(vec![in_its_world(gallery::find(&args.rule)?)?])
}

/// Searches the world of each rule with and without that rule, and prints the results as they come.
fn run_experiments(
    entries: &[Counterexample],
    args: &WeakenArgs,
    dir: &RunDir,
    context: &Context,
) -> Result<Vec<RuleResult>, Failure> {
    // Each thread searches the world of one rule, so each search gets an equal share of the memory limit.
    let mut plan = args.plan()?;
    // stateright's engines measure the memory of the whole process instead.
    if plan.engine == Engine::Raftlab
        && let Some(bytes) = &mut plan.max_memory
    {
        *bytes /= rayon::current_num_threads().min(entries.len()) as u64;
    }

    // Entries with the same world share its search with all rules enabled.
    let with_rules: BTreeMap<_, _> = entries
        .iter()
        .map(|entry| (WorldKey::of(entry), OnceLock::new()))
        .collect();

    let has_details = entries.len() == 1;
    let run = |entry: &Counterexample| {
        // The search with the rule can take much longer, so the counterexample is shown first.
        let without_rule = search_with_progress(entry.name, entry.setup(), &plan, context)?;
        if has_details {
            context.print(
                WriteOut::Table,
                &outcome_without_rule(entry, &without_rule, &context.console),
            );
        }

        let with_rule = with_rules[&WorldKey::of(entry)].get_or_init(|| {
            search_with_progress("all rules enabled", entry.with_rule(), &plan, context)
        });
        let experiment = Experiment {
            entry,
            without_rule,
            with_rule: with_rule.as_ref().map_err(Failure::clone)?,
        };
        Ok(RuleResult {
            verdict: experiment.verdict(),
            json: report(&experiment, has_details, dir, context)?,
            trace: experiment.trace(),
        })
    };

    // A search with several threads needs no other beside it.
    if plan.threads > 1 {
        return entries.iter().map(run).collect();
    }
    entries.par_iter().map(run).collect()
}

/// Searches a world, and shows the progress under this name.
fn search_with_progress(
    name: &str,
    setup: Setup,
    plan: &Plan,
    context: &Context,
) -> Result<SearchResult, Failure> {
    let console = &context.console;
    search(name, setup, plan, &|progress| {
        console.progress(|| format!("{name} {}", describe(progress)));
    })
}

/// Saves the traces of an experiment, prints its result, and returns it as JSON.
fn report(
    experiment: &Experiment,
    has_details: bool,
    dir: &RunDir,
    context: &Context,
) -> Result<Value, Failure> {
    let name = experiment.entry.name;
    if let Some(violation) = &experiment.with_rule.violation {
        let bounds = &experiment.with_rule.setup.bounds;
        let trace = Trace::new(NO_RULE, violation, bounds, &format!("check weaken {name}"))?;
        let path = dir.write(&format!("{name}-rule-on.trace"), &trace.to_string())?;
        context.console.note(&format!(
            "with all rules enabled, {} is violated too: {}",
            violation.property.name,
            path.display()
        ));
    }

    let mut trace_path = None;
    if let Some(trace) = experiment.trace() {
        let path = dir.write(&format!("{name}.trace"), &trace.to_string())?;
        trace_path = Some(path.display().to_string());
    }

    match context.common.write_out {
        WriteOut::Table if has_details => {
            context
                .console
                .print(&outcome_with_rule(experiment.with_rule));
            if let Some(path) = &trace_path {
                context.console.note(&format!("trace   {path}"));
            }
        }
        WriteOut::Table | WriteOut::Simple => print_line(experiment, &context.console),
        WriteOut::Json => {}
    }
    Ok(to_json(experiment, trace_path.as_deref()))
}

/// Describes the search without the rule, and draws its counterexample.
fn outcome_without_rule(
    entry: &Counterexample,
    result: &SearchResult,
    console: &Console,
) -> String {
    let Counterexample {
        name,
        property,
        bounds,
        ..
    } = entry;
    let world = listed("world", &[bounds.to_string()]);
    let headline = |verdict, outcome: String| {
        fit(&format!(
            "{} {name}: {outcome}\n{world}\n",
            mark(verdict, console)
        ))
    };

    if let Some(violation) = &result.violation {
        let steps = violation.execution.steps.len();
        let outcome = format!("without this rule, {property} is violated after {steps} steps");
        let picture = draw::text(&entry.stream(&violation.execution), text_width());
        return format!(
            "{}\n{picture}\n",
            headline(Verdict::ViolatedAsExpected, outcome)
        );
    }
    if !result.is_complete() {
        let outcome = format!(
            "it is not known whether {property} holds without this rule: {}",
            why_incomplete(result)
        );
        return headline(Verdict::Incomplete, outcome);
    }

    let outcome = format!(
        "in this world, {property} holds even without this rule. No other property was checked"
    );
    let mut lines = vec![ruled_out(bounds)];
    if let Some(usual) = gallery::named(name).filter(|usual| usual.bounds != *bounds) {
        lines.push(listed("try", &[usual.bounds.to_string()]));
    }
    headline(Verdict::Vacuous, outcome) + &lines.join("\n") + "\n"
}

/// Describes the search with all rules enabled.
fn outcome_with_rule(result: &SearchResult) -> String {
    let states = grouped(result.report.progress.states);
    let outcome = match &result.violation {
        Some(violation) => format!("{} is violated", violation.property.name),
        None if result.is_complete() => {
            format!("no violation in all {states} states of the same world")
        }
        None => why_incomplete(result),
    };
    fit(&format!("With the rule: {outcome}.\n"))
}

fn print_line(experiment: &Experiment, console: &Console) {
    let Counterexample { name, property, .. } = experiment.entry;
    let mark = mark(experiment.verdict(), console);
    let steps = match steps_to_violation(experiment) {
        Some(steps) => format!("{steps} steps"),
        None if experiment.without_rule.is_complete() => "no violation".to_string(),
        None => "undecided".to_string(),
    };
    let doubt = if experiment.with_rule.is_complete() {
        ""
    } else {
        " (not verified with the rule)"
    };
    console.print(&format!("{mark} {name:28} {steps:>8}  {property}{doubt}\n"));
}

fn to_json(experiment: &Experiment, trace_path: Option<&str>) -> Value {
    let entry = experiment.entry;
    let violation = experiment.without_rule.violation.as_ref();
    let without = &experiment.without_rule.report;
    let with = &experiment.with_rule.report;

    // In `states`, symmetric states count once. In `states_full`, they count separately.
    json!({
        "rule": entry.name,
        "bounds": entry.bounds,
        "bug": entry.bug,
        "way": entry.weakening.to_string(),
        "property": entry.property,
        "verdict": experiment.verdict(),
        "violated": violation.is_some(),
        "steps": steps_to_violation(experiment),
        "trace": trace_path,
        "shortest": violation.is_some_and(|violation| violation.shortest),
        "states": without.progress.states,
        "states_full": without.full_states,
        "seconds": without.progress.elapsed.as_secs_f64(),
        "holds_with_rule": experiment.with_rule.is_complete(),
        "states_with_rule": with.progress.states,
        "states_with_rule_full": with.full_states,
    })
}

/// Returns the length of the counterexample without the rule, if there is one.
fn steps_to_violation(experiment: &Experiment) -> Option<usize> {
    let violation = experiment.without_rule.violation.as_ref()?;
    Some(violation.execution.steps.len())
}

/// Writes traces into the directory of the gallery, and updates its index.
fn write_gallery(dir: &Path, traces: &[Trace]) -> Result<(), Failure> {
    let mut all = traces.to_vec();
    for entry in gallery::all() {
        let path = dir.join(format!("{}.trace", entry.name));
        if let Some(trace) = traces.iter().find(|trace| trace.name("rule") == entry.name) {
            super::write(&path, &trace.to_string())?;
        } else if path.exists() {
            // An earlier command may have written this trace since the program was built.
            let text = super::read(&path)?;
            all.push(Trace::parse(&text).map_err(|error| super::invalid(&path, error))?);
        }
    }
    super::write(&dir.join("README.md"), &gallery::index(&all))
}
