//! `check weaken`: disables a rule of Raft and finds the shortest execution that violates a property. The same world is
//! also explored with the rule enabled: see [`Experiment`].

use std::collections::BTreeMap;
use std::path::Path;

use raftlab_common::format::grouped;
use raftlab_common::{Failure, Verdict};
use raftlab_model::Setup;
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{Console, rerun, text_width};
use raftlab_terminal::rundir::RunDir;
use raftlab_viewer::draw;
use raftlab_worlds::gallery::{self, Counterexample, Experiment};
use raftlab_worlds::search::{Engine, Plan, SearchResult, search};
use raftlab_worlds::trace::{NO_RULE, Trace};
use rayon::prelude::*;
use serde_json::{Value, json};

use super::Context;
use crate::cli::WeakenArgs;
use crate::report::{describe, mark, overall};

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
    let entries: Vec<_> = if args.rule == "all" {
        gallery::all().collect()
    } else {
        vec![gallery::find(&args.rule)?]
    };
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

/// Searches the world of each rule with and without that rule, and prints the results as they come.
fn run_experiments(
    entries: &[&'static Counterexample],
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
        *bytes /= rayon::current_num_threads() as u64;
    }

    let with_flags = |mut setup: Setup| {
        setup.bounds.unreduced |= args.unreduced;
        setup
    };

    // First search each world with all rules enabled, only once even if several entries have the same world.
    let worlds: BTreeMap<_, _> = entries
        .iter()
        .map(|entry| (WorldKey::of(entry), with_flags(entry.with_rule())))
        .collect();
    let with_rules: BTreeMap<_, _> = worlds
        .into_par_iter()
        .map(|(key, setup)| {
            Ok((
                key,
                search_with_progress("all rules enabled", setup, &plan, context)?,
            ))
        })
        .collect::<Result<_, Failure>>()?;

    // Then search the world of each entry without its rule.
    let has_details = entries.len() == 1;
    let run = |&entry: &&'static Counterexample| {
        let experiment = Experiment {
            entry,
            without_rule: search_with_progress(
                entry.name,
                with_flags(entry.setup()),
                &plan,
                context,
            )?,
            with_rule: &with_rules[&WorldKey::of(entry)],
        };
        Ok(RuleResult {
            verdict: experiment.verdict(),
            json: report(&experiment, has_details, dir, context)?,
            trace: experiment.trace(),
        })
    };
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

/// Saves the traces of an experiment, prints its result, and returns it as JSON. `has_details` adds the execution.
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
            print_details(experiment, trace_path.as_deref(), &context.console);
        }
        WriteOut::Table | WriteOut::Simple => print_line(experiment, &context.console),
        WriteOut::Json => {}
    }
    Ok(to_json(experiment, trace_path.as_deref()))
}

/// Prints what happens with and without the rule, and draws the counterexample.
fn print_details(experiment: &Experiment, trace_path: Option<&str>, console: &Console) {
    let Experiment {
        entry,
        without_rule,
        with_rule,
    } = experiment;
    let Counterexample { name, property, .. } = entry;

    let mark = mark(experiment.verdict(), console);
    let outcome_without_rule = match steps_to_violation(experiment) {
        Some(steps) => format!("without this rule, {property} is violated after {steps} steps"),
        None if without_rule.is_complete() => format!("{property} holds without this rule, too"),
        None => format!(
            "it is not known whether {property} holds without this rule ({})",
            without_rule.ending()
        ),
    };
    let (outcome_with_rule, ending) = if with_rule.is_complete() {
        ("holds", "explored completely")
    } else {
        ("was not shown to hold", with_rule.ending())
    };
    let states = grouped(with_rule.report.progress.states);
    console.print(&format!(
        "{mark} {name}: {outcome_without_rule}\n  With the rule, it {outcome_with_rule} in the same world ({states} states, {ending}).\n"
    ));

    if let Some(violation) = &without_rule.violation
        && let Some(path) = trace_path
    {
        let picture = draw::text(&entry.stream(&violation.execution), text_width());
        console.print(&format!("\n{picture}\n"));
        console.note(&format!("trace   {path}"));
    }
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
