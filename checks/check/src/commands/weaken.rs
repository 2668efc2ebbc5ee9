//! `check weaken`: disables a rule of Raft and finds a short execution that violates a property. The same world is
//! also explored with the rule enabled: see [`Experiment`](raftlab_suites::experiment::Experiment).

use std::path::Path;

use raftlab_common::{Failure, Verdict};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{labeled_command, rerun};
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::{self, REPORT};
use raftlab_traces::gallery;
use raftlab_traces::trace::{NO_RULE, Trace};
use serde_json::json;

use super::context::{Context, write};
use crate::plan::Plan;
use crate::render::text;
use crate::report::evidence::is_playable;
use crate::report::note::Note;
use crate::report::trial::TrialReport;
use crate::run::TrialResult;

/// Runs the trials of a plan, and shows what breaks. With a `gallery`, which is the repository's collection of one trace
/// for each rule, saves the counterexamples there.
pub(super) fn weaken(
    plan: &Plan,
    gallery: Option<&Path>,
    context: &Context,
) -> Result<u8, Failure> {
    // Refuse a wrong gallery now, before any time is spent on searches.
    gallery.map(check_gallery).transpose()?;
    let dir = RunDir::create(context.common.dir.as_deref(), "weaken", &[REPORT])?;
    let results = context.run(plan)?;

    // Every rule is in the report, but only a rule that was shown to be necessary counts, and can enter the gallery.
    let mut rules = Vec::new();
    let mut counterexamples = Vec::new();
    for result in &results.trials {
        rules.push(report(plan, result, &dir, context)?);
        let experiment = result.experiment();
        if experiment.verdict() == Verdict::ViolatedAsExpected {
            counterexamples.extend(experiment.trace());
        }
    }

    let console = &context.console;
    let share = format!("{} of {}", counterexamples.len(), rules.len());
    if let Some(gallery) = gallery {
        write_gallery(gallery, &counterexamples)?;
        console.note(&format!("wrote   {share} traces to {}", gallery.display()));
    }
    if rules.len() > 1 {
        let summary =
            format!("{share} rules are necessary: without them, the property is violated\n");
        context.print(WriteOut::Table, &summary);
    }

    let repeated = plan.request.to_string();
    console.note(rerun(&repeated).trim_end());
    let report = json!({"schema": "raftlab-weaken/1", "rerun": repeated, "rules": rules});
    context.finish(&dir, report, results.verdict())
}

/// Saves the traces of a trial, and returns its report. Of a single rule, prints how the search with it has ended.
fn report(
    plan: &Plan,
    result: &TrialResult,
    dir: &RunDir,
    context: &Context,
) -> Result<TrialReport, Failure> {
    let experiment = result.experiment();
    let name = experiment.entry.name;

    // A violation with all rules enabled is not caused by the disabled rule, so it gets a trace of its own.
    if let Some(violation) = &experiment.with_rule.violation {
        let bounds = &experiment.with_rule.setup.bounds;
        let trace = Trace::new(
            NO_RULE,
            violation,
            bounds,
            &result.trial.request.to_string(),
        )?;
        let path = dir.write(&format!("{name}-rule-on.trace"), &trace.to_string())?;
        context.console.note(&format!(
            "with all rules enabled, {} is violated too: {}",
            violation.property.name,
            path.display()
        ));
    }

    let save = |trace: Trace| dir.write(&format!("{name}.trace"), &trace.to_string());
    let mut report = TrialReport::of(plan, result);
    report.trace = experiment.trace().map(save).transpose()?;
    if context.shows_details_of_trial(plan) {
        let console = &context.console;
        console.print(&text::with_rule(&report, console));
        if let Some(path) = &report.trace {
            console.note(&format!("trace   {}", path.display()));
            if experiment.trace().is_some_and(|trace| is_playable(&trace)) {
                let Note { label, text, .. } = Note::play(path);
                console.note(labeled_command(&label, &text).trim_end());
            }
        }
    }
    Ok(report)
}

/// Fails if `--write` has no gallery to write to.
fn check_gallery(dir: &Path) -> Result<(), Failure> {
    if !dir.is_dir() {
        return Err(Failure::usage(format!(
            "--write updates the gallery in raftlab's repository, but there is no directory {}: run this in a checkout, \
             or name the directory with --gallery",
            dir.display()
        )));
    }
    Ok(())
}

/// Writes traces into the directory of the gallery. Fails before that if a file there has been changed in a way that this
/// program does not know: the searches have followed its built-in copy.
fn write_gallery(dir: &Path, traces: &[Trace]) -> Result<(), Failure> {
    let mut files = Vec::new();
    for trace in traces {
        let name = trace.name("rule");
        let path = dir.join(format!("{name}.trace"));
        let new = trace.to_string();

        let saved = raftlab_common::text::read(&path).unwrap_or_default();
        if saved != gallery::trace(name)? && written::exists(&path) {
            if without_durations(&saved).eq(without_durations(&new)) {
                continue;
            }
            return Err(Failure::data(format!(
                "{} would be replaced, but it differs from the copy in this program: build the program again with \
                 that file, or choose another --gallery",
                path.display()
            )));
        }
        files.push((path, new));
    }
    files.iter().try_for_each(|(path, text)| write(path, text))
}

/// Returns the lines of a trace without the durations of its searches, which differ from run to run.
fn without_durations(trace: &str) -> impl Iterator<Item = &str> {
    trace.lines().map(|line| match line.rsplit_once(" · ") {
        Some((rest, last)) if last.ends_with(" s") => rest,
        _ => line,
    })
}
