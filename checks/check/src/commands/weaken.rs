//! `check weaken`: disables a rule of Raft and finds a short execution that violates a property. The same world is
//! also explored with the rule enabled: see [`Experiment`].

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use raftlab_actors::Setup;
use raftlab_common::format::grouped;
use raftlab_common::{Failure, Verdict, text};
use raftlab_engine::Reductions;
use raftlab_suites::experiment::Experiment;
use raftlab_suites::search::{Engine, Plan, SearchResult, search};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{Console, fit, rerun};
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::{self, REPORT};
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_traces::trace::{NO_RULE, Trace};
use rayon::prelude::*;
use serde_json::{Value, json};

use super::Context;
use crate::cli::{CommandLine, WeakenArgs};
use crate::report::{
    Detail, describe, hints_json, hints_text, listed, mark, missing_features, overall, picture,
    why_incomplete,
};
use crate::search::{ALL, Hint, Search};

/// Name of the gallery's index.
const INDEX: &str = "README.md";

/// The two searches for one rule.
struct Trial {
    search: Search,
    /// Entry of the gallery, with the bounds of this search.
    entry: Counterexample,
    without_rule: Setup,
    with_rule: Setup,
}

impl Trial {
    fn new(line: &CommandLine, context: &Context) -> Result<Trial, Failure> {
        let mut search = context.search(line)?;
        let world = search.worlds[0].setup.clone();
        let rule = search
            .without
            .ok_or_else(|| Failure::internal("no rule is disabled"))?;
        let entry = rule.within(world.bounds.clone());

        // The gallery's own worlds are small. Without partial-order reduction, one search finds a short execution.
        if !search.has_own_bounds() && !line.has("reduce") {
            search.plan.reductions = Reductions::NONE;
        }

        let with_rule = Setup {
            focus: world.focus.clone(),
            unreduced: world.unreduced,
            ..entry.with_rule()
        };
        let mut without_rule = Setup {
            unreduced: world.unreduced,
            ..entry.setup()
        };
        if !world.focus.is_empty() {
            without_rule.focus = world.focus;
        }
        Ok(Trial {
            search,
            entry,
            without_rule,
            with_rule,
        })
    }

    /// Returns a text that is equal for trials that can share their search with all rules enabled.
    fn key(&self) -> String {
        let properties: Vec<_> = self
            .with_rule
            .judged()
            .map(|property| property.name)
            .collect();
        format!("{} {properties:?}", self.with_rule.bounds)
    }

    /// Names the properties that are checked without the rule.
    fn property_names(&self) -> String {
        let names: Vec<_> = self
            .search
            .properties
            .iter()
            .map(|property| property.name)
            .collect();
        if names.is_empty() {
            self.entry.property.into()
        } else {
            names.join(" or ")
        }
    }

    /// Returns commands that may help if the experiment has shown nothing.
    fn hints(&self, experiment: &Experiment) -> Vec<Hint> {
        let world = &self.search.worlds[0];
        match experiment.verdict() {
            Verdict::Vacuous if self.search.line.options().next().is_some() => vec![Hint {
                label: "usual",
                line: CommandLine::new("weaken", Some(self.entry.name)),
            }],
            _ if experiment.without_rule.violation.is_some() => {
                self.search.hints(world, experiment.with_rule)
            }
            _ => self.search.hints(world, &experiment.without_rule),
        }
    }
}

/// The result of the experiment with one rule.
struct RuleResult {
    verdict: Verdict,
    json: Value,
    trace: Option<Trace>,
}

/// Disables the given rule, and shows what breaks. With `all`, does this for every rule separately. With `--write`,
/// saves the counterexamples in the gallery, which is the repository's collection of one trace for each rule.
pub(super) fn weaken(args: &WeakenArgs, context: &Context) -> Result<u8, Failure> {
    let Context {
        common,
        console,
        line,
        ..
    } = context;

    // `--for` limits the whole command, whereas the timeout in a plan limits only one search.
    if let Some(time) = args.method.timeout {
        context.cancellation.cancel_after(time);
    }

    // Each rule gets a trial with a command line of its own, as if the user had named only that rule.
    let lines = if args.rule == ALL {
        gallery::all()
            .map(|entry| line.clone().named(Some(entry.name)))
            .collect()
    } else {
        vec![line.clone()]
    };
    let trials = lines.iter().map(|line| Trial::new(line, context));
    let trials = trials.collect::<Result<Vec<_>, _>>()?;

    // Refuse a wrong use of `--write` now, before any time is spent on searches.
    if args.write {
        check_write(args, line)?;
    }
    let dir = RunDir::create(common.dir.as_deref(), "weaken", &[REPORT])?;

    let results = run_experiments(&trials, &dir, context)?;
    let is_cut_short = results.len() < trials.len();
    let verdict = overall(results.iter().map(|result| result.verdict), is_cut_short);

    // Every rule is in the report, but only a rule that was shown to be necessary counts, and can enter the gallery.
    let mut rules = Vec::new();
    let mut counterexamples = Vec::new();
    for result in results {
        rules.push(result.json);
        if result.verdict == Verdict::ViolatedAsExpected {
            counterexamples.extend(result.trace);
        }
    }

    let share = format!("{} of {}", counterexamples.len(), trials.len());
    if args.write {
        write_gallery(&args.gallery, &counterexamples)?;
        console.note(&format!(
            "wrote   {share} traces to {}",
            args.gallery.display()
        ));
    }
    if trials.len() > 1 {
        let summary =
            format!("{share} rules are necessary: without them, the property is violated\n");
        context.print(WriteOut::Table, &summary);
    }

    // Print the command that repeats this run. Start from a trial's command line, because it includes the seed, if one
    // was used. That line names a single rule, so put back the user's own argument, which may be `all`.
    let repeated = trials[0]
        .search
        .line
        .clone()
        .named(Some(&args.rule))
        .to_string();
    console.note(rerun(&repeated).trim_end());

    let report = json!({"schema": "raftlab-weaken/1", "rerun": repeated, "rules": rules});
    context.finish(&dir, report, verdict)
}

/// Fails if `--write` has no gallery to write to, or if the `line` has an option that would change the traces.
fn check_write(args: &WeakenArgs, line: &CommandLine) -> Result<(), Failure> {
    let is_allowed = |option: &&str| ["write", "gallery", "for", "max-memory"].contains(option);
    if let Some(option) = line.options().find(|option| !is_allowed(option)) {
        return Err(Failure::usage(format!(
            "--write repeats the search that the header of each trace describes: change that header, and remove --{option}"
        )));
    }
    if !args.gallery.is_dir() {
        return Err(Failure::usage(format!(
            "--write updates the gallery in raftlab's repository, but there is no directory {}: run this in a checkout, \
             or name the directory with --gallery",
            args.gallery.display()
        )));
    }

    // Only its index shows that a directory is a gallery, whose files are there to be replaced.
    let index = text::read(&args.gallery.join(INDEX)).unwrap_or_default();
    let is_gallery = index.lines().next() == gallery::index(&[]).lines().next();
    let traces = gallery::all().map(|entry| format!("{}.trace", entry.name));
    let mut files = [INDEX.into()]
        .into_iter()
        .chain(traces)
        .map(|name| args.gallery.join(name));
    match files.find(|file| !is_gallery && written::exists(file)) {
        Some(file) => Err(written::in_the_way(&file, "choose another --gallery")),
        None => Ok(()),
    }
}

/// Searches the world of each rule with and without that rule, and prints the results as they come.
fn run_experiments(
    trials: &[Trial],
    dir: &RunDir,
    context: &Context,
) -> Result<Vec<RuleResult>, Failure> {
    // Small worlds keep only one thread busy, so several rules are tried at once, each on one thread. All trials have
    // the same options, so the first one stands for all.
    let first = &trials[0].search;
    let are_small = !first.has_own_bounds() && !first.line.has("threads");
    let is_parallel = trials.len() > 1 && (are_small || first.plan.threads == 1);
    let plan_of = |trial: &Trial| {
        let mut plan = trial.search.plan.clone();
        if is_parallel {
            plan.threads = 1;
        }
        // Each search gets an equal share of the memory. stateright's engines measure the memory of the whole process,
        // so they keep the full limit.
        if is_parallel && plan.engine == Engine::Raftlab {
            plan.max_memory = plan
                .max_memory
                .map(|bytes| bytes / rayon::current_num_threads() as u64);
        }
        plan
    };

    // Rules with the same world and properties share the search with all rules enabled. The first trial that needs this
    // search runs it.
    let shared_searches: BTreeMap<_, _> = trials
        .iter()
        .map(|trial| (trial.key(), OnceLock::new()))
        .collect();

    // A single rule gets a drawing of its counterexample. Several rules get one line each.
    let has_details = trials.len() == 1;
    let run = |trial: &Trial| {
        // The search with the rule can take much longer, so the counterexample is shown first.
        let plan = plan_of(trial);
        let without_rule =
            search_with_progress(trial.entry.name, trial.without_rule.clone(), &plan, context)?;
        if has_details {
            context.print(
                WriteOut::Table,
                &outcome_without_rule(trial, &without_rule, &context.console),
            );
        }

        let with_rule = shared_searches[&trial.key()].get_or_init(|| {
            search_with_progress("all rules enabled", trial.with_rule.clone(), &plan, context)
        });
        let experiment = Experiment {
            entry: &trial.entry,
            without_rule,
            with_rule: with_rule.as_ref().map_err(Failure::clone)?,
        };
        Ok(RuleResult {
            verdict: experiment.verdict(),
            json: report(trial, &experiment, has_details, dir, context)?,
            trace: experiment.trace(),
        })
    };

    if is_parallel {
        trials.par_iter().map(run).collect()
    } else {
        trials.iter().map(run).collect()
    }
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
    trial: &Trial,
    experiment: &Experiment,
    has_details: bool,
    dir: &RunDir,
    context: &Context,
) -> Result<Value, Failure> {
    let name = experiment.entry.name;

    // A violation with all rules enabled is not caused by the disabled rule, so it gets a trace of its own.
    if let Some(violation) = &experiment.with_rule.violation {
        let bounds = &experiment.with_rule.setup.bounds;
        let trace = Trace::new(NO_RULE, violation, bounds, &trial.search.line.to_string())?;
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

    // With details, `run_experiments` has already printed the search without the rule. Otherwise each rule gets one
    // line.
    let hints = trial.hints(experiment);
    match context.common.write_out {
        WriteOut::Table if has_details => {
            context
                .console
                .print(&(outcome_with_rule(experiment.with_rule) + &hints_text(&hints)));
            if let Some(path) = &trace_path {
                context.console.note(&format!("trace   {path}"));
            }
        }
        WriteOut::Table | WriteOut::Simple => print_line(trial, experiment, &context.console),
        WriteOut::Json => {}
    }

    let mut json = to_json(experiment, trace_path.as_deref());
    json["hints"] = hints_json(&hints);
    Ok(json)
}

/// Describes the search without the rule, and draws its counterexample.
fn outcome_without_rule(trial: &Trial, result: &SearchResult, console: &Console) -> String {
    let Counterexample { name, bounds, .. } = &trial.entry;
    let properties = trial.property_names();
    let world = listed("world", &[bounds.to_string()]);
    let headline = |verdict, outcome: String| {
        fit(&format!(
            "{} {name}: {outcome}\n{world}\n",
            mark(verdict, console)
        ))
    };

    if let Some(violation) = &result.violation {
        let steps = violation.execution.steps.len();
        let property = violation.property;
        let outcome = format!(
            "without this rule, {} is violated after {steps} steps",
            property.name
        );
        let picture = picture(
            &trial.entry.stream_of(&violation.execution, property),
            console,
        );
        return format!(
            "{}\n{picture}\n",
            headline(Verdict::ViolatedAsExpected, outcome)
        );
    }

    if !result.is_complete() {
        let outcome = format!(
            "it is not known whether {properties} fails without this rule: {}",
            why_incomplete(result)
        );
        return headline(Verdict::Incomplete, outcome);
    }

    // The search is complete, so this world does not show what the rule is for. List what cannot happen in the world.
    let outcome = format!(
        "in this world, no execution violates {properties}, even without this rule. Nothing else was checked"
    );
    headline(Verdict::Vacuous, outcome)
        + &missing_features(bounds.allowed_features(), Detail::Usual)
        + "\n"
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

fn print_line(trial: &Trial, experiment: &Experiment, console: &Console) {
    let name = trial.entry.name;
    let property = trial.property_names();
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
        "property": violation.map_or(entry.property, |violation| violation.property.name),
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
            let text = text::read_input(&path)?;
            all.push(Trace::parse(&text).map_err(|error| super::invalid(&path, error))?);
        }
    }
    super::write(&dir.join(INDEX), &gallery::index(&all))
}
