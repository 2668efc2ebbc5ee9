//! `check weaken`: disables a rule of Raft and finds the shortest execution that violates a property. The same world is
//! also explored with the rule enabled: see [`Experiment`].

use std::collections::BTreeMap;
use std::path::Path;

use raftlab_checker::gallery::{self, Counterexample, Experiment};
use raftlab_checker::search::{Plan, SearchResult, search};
use raftlab_checker::trace::{NO_RULE, Trace};
use raftlab_cli::WriteOut;
use raftlab_cli::console::{rerun, text_width};
use raftlab_cli::rundir::RunDir;
use raftlab_model::Setup;
use raftlab_units::Failure;
use raftlab_units::format::grouped;
use raftlab_viewer::{Verdict, draw};
use rayon::prelude::*;
use serde_json::{Value, json};

use super::Context;
use crate::cli::WeakenArgs;
use crate::report::{describe, mark};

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
    let dir = RunDir::create(common.out.as_deref(), "weaken")?;
    // Each thread searches the world of one rule. All threads share the memory.
    let mut plan = args.engine.plan();
    plan.max_memory = plan
        .max_memory
        .map(|bytes| bytes / rayon::current_num_threads() as u64);
    let with_rules: BTreeMap<_, _> = entries
        .iter()
        .map(|entry| (world(entry), entry.with_rule()))
        .collect();
    let with_rules = with_rules
        .into_par_iter()
        .map(|(world, setup)| Ok((world, searched("all rules enabled", setup, &plan, context)?)));
    let with_rules = with_rules.collect::<Result<BTreeMap<_, _>, Failure>>()?;
    let results = entries.par_iter().map(|&entry| {
        let without_rule = searched(entry.name, entry.setup(), &plan, context)?;
        let experiment = Experiment {
            entry,
            without_rule,
            with_rule: &with_rules[&world(entry)],
        };
        Ok((
            experiment.verdict(),
            (
                report(&experiment, entries.len() == 1, &dir, context)?,
                experiment.trace(),
            ),
        ))
    });
    let (verdicts, (rules, traces)): (Vec<_>, (Vec<_>, Vec<_>)) =
        results.collect::<Result<_, Failure>>()?;
    let proven = traces
        .into_iter()
        .zip(&verdicts)
        .filter(|(_, verdict)| **verdict == Verdict::ViolatedAsExpected);
    let proven: Vec<_> = proven.filter_map(|(trace, _)| trace).collect();
    if args.write {
        write_gallery(&args.gallery, &proven)?;
        console.note(&format!(
            "wrote   {} of {} traces to {}",
            proven.len(),
            entries.len(),
            args.gallery.display()
        ));
    }
    if entries.len() > 1 {
        let necessary = format!("{} of {} rules are necessary", proven.len(), entries.len());
        context.print(
            WriteOut::Table,
            &(necessary + ": without them, the property is violated\n"),
        );
    }
    console.note(&format!("report  {}", dir.path().display()));
    console.note(rerun(&format!("check weaken {}{flags}", args.rule)).trim_end());
    let verdict = verdicts.into_iter().fold(Verdict::Verified, Verdict::worse);
    context.finish(
        &dir,
        json!({"schema": "raftlab-weaken/1", "rules": rules}),
        verdict,
        false,
    )
}

/// Returns the bounds and liveness properties with the rule enabled. Entries in which they are equal share one search.
fn world(entry: &Counterexample) -> (String, Vec<&'static str>) {
    let setup = entry.with_rule();
    (
        setup.bounds.to_string(),
        setup
            .liveness
            .iter()
            .map(|property| property.name)
            .collect(),
    )
}

fn searched(
    name: &str,
    setup: Setup,
    plan: &Plan,
    Context { console, .. }: &Context,
) -> Result<SearchResult, Failure> {
    search(name, setup, plan, &|progress| {
        console.progress(|| format!("{name} {}", describe(progress)))
    })
}

/// Saves the traces of an experiment, prints its result, and returns it as JSON. `has_details` adds the execution.
fn report(
    experiment: &Experiment,
    has_details: bool,
    dir: &RunDir,
    context: &Context,
) -> Result<Value, Failure> {
    let (
        Experiment {
            entry,
            without_rule,
            with_rule,
        },
        console,
    ) = (experiment, &context.console);
    let Counterexample { name, property, .. } = entry;
    if let Some(violation) = &with_rule.violation {
        let trace = Trace::new(
            NO_RULE,
            violation,
            &with_rule.setup.bounds,
            &format!("check weaken {name}"),
        )?;
        let (path, violated) = (
            dir.write(&format!("{name}-rule-on.trace"), &trace.to_string())?,
            violation.property.name,
        );
        console.note(&format!(
            "with all rules enabled, {violated} is violated too: {}",
            path.display()
        ));
    }
    let path = experiment
        .trace()
        .map(|trace| dir.write(&format!("{name}.trace"), &trace.to_string()));
    let path = path.transpose()?.map(|path| path.display().to_string());
    let (violation, holds) = (without_rule.violation.as_ref(), with_rule.is_complete());
    let (steps, mark) = (
        violation.map(|violation| violation.execution.steps.len()),
        mark(experiment.verdict(), console),
    );
    if has_details && context.common.write_out == WriteOut::Table {
        let without = match steps {
            Some(steps) => format!("without this rule, {property} is violated after {steps} steps"),
            None => format!(
                "{property} holds without this rule, too ({})",
                without_rule.ending()
            ),
        };
        let (with, ending) = if holds {
            ("holds", "explored completely")
        } else {
            ("was not shown to hold", with_rule.ending())
        };
        let states = grouped(with_rule.report.progress.states);
        console.print(&format!("{mark} {name}: {without}\n  With the rule, it {with} in the same world ({states} states, {ending}).\n"));
        if let Some((violation, path)) = violation.zip(path.as_ref()) {
            console.print(&format!(
                "\n{}\n",
                draw::text(&entry.stream(&violation.execution), text_width())
            ));
            console.note(&format!("trace   {path}"));
        }
    } else if context.common.write_out != WriteOut::Json {
        let steps = steps.map_or("no violation".to_string(), |steps| format!("{steps} steps"));
        let doubt = if holds {
            ""
        } else {
            " (not verified with the rule)"
        };
        console.print(&format!("{mark} {name:28} {steps:>8}  {property}{doubt}\n"));
    }
    // In `states`, symmetric states count once. In `states_full`, they count separately.
    let (without, with) = (&without_rule.report, &with_rule.report);
    Ok(json!({
        "rule": name, "bug": entry.bug, "way": entry.weakening.to_string(), "property": property,
        "verdict": experiment.verdict(), "violated": violation.is_some(), "steps": steps, "trace": path,
        "shortest": violation.is_some_and(|violation| violation.shortest),
        "states": without.progress.states, "states_full": without.full_states,
        "seconds": without.progress.elapsed.as_secs_f64(),
        "holds_with_rule": holds, "states_with_rule": with.progress.states, "states_with_rule_full": with.full_states,
    }))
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
            all.push(
                Trace::parse(&super::read(&path)?).map_err(|error| super::invalid(&path, error))?,
            );
        }
    }
    super::write(&dir.join("README.md"), &gallery::index(&all))
}
