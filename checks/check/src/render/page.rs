//! The report of a run as a page.

use std::path::Path;

use raftlab_viewer::overview::{self, Part};

use super::{tables, text};
use crate::report::job::{JobReport, Prominence, Source};
use crate::report::main_properties;
use crate::report::note::{Form, Note};
use crate::report::of_run::Report;

const DEPTH: &str = "The depth of a state is its distance from the start. Reductions join some steps, so a real execution may \
    take more or fewer.";

const WORLDS: &str = "A world is a small cluster with limits. Click one for the commands that repeat and explore it, or a \
    heading to sort.";

/// Returns the page. Its first part has what the terminal shows, and the others have what `--verbose` adds.
pub(crate) fn of_run(report: &Report) -> String {
    let with = |prominence| {
        report
            .jobs
            .iter()
            .filter(move |job| job.prominence == prominence)
    };
    let about_jobs = || with(Prominence::Only).flat_map(|job| &job.notes);
    let properties = |is_detail| {
        let rows = report.properties.iter();
        tables::properties(rows.filter(move |row| row.is_detail == is_detail))
    };

    let mut result = Part {
        title: report.explanation.clone(),
        verdict: Some(report.verdict),
        facts: facts(about_jobs().filter(|note| !note.is_detail)),
        tables: vec![
            tables::main_properties(&report.main_properties),
            properties(false),
        ],
        ..Part::default()
    };
    if !report.main_properties.is_empty() {
        result.remarks.push(main_properties::LEGEND.join(" "));
    }
    result.later_facts = facts(report.notes.iter().filter(|note| !note.is_detail));
    let damage = report
        .damage
        .as_ref()
        .and_then(|damage| damage.trace.as_deref());
    result
        .links
        .extend(link("the damage, step by step", damage));

    let mut parts = vec![result];
    let shown = with(Prominence::Only).chain(with(Prominence::Problem));
    parts.extend(shown.filter_map(problem));
    parts.push(Part {
        text: vec![DEPTH.into()],
        bars: report.states_by_depth.clone(),
        ..Part::titled("States at each depth")
    });
    parts.push(Part {
        text: report.coverage.remarks(),
        tables: vec![tables::coverage(&report.coverage.kinds)],
        ..Part::titled("Coverage")
    });
    parts.push(Part {
        text: vec![WORLDS.into()],
        tables: vec![tables::jobs(&report.jobs)],
        ..Part::titled("Searches")
    });
    parts.push(Part {
        facts: facts(
            about_jobs()
                .chain(&report.notes)
                .filter(|note| note.is_detail),
        ),
        tables: vec![properties(true)],
        ..Part::titled("Method, and the other properties")
    });
    parts.retain(Part::has_content);
    overview::page(&format!("`{}`", report.rerun), &[], &parts)
}

/// Returns the part about a `job`, if that has a problem or a counterexample.
fn problem(job: &JobReport) -> Option<Part> {
    let is_problem = job.prominence == Prominence::Problem;
    let notes = job.notes.iter().chain(&job.commands);
    let trace = job.evidence.map(|evidence| evidence.path.as_path());
    (is_problem || trace.is_some()).then(|| Part {
        title: job.explanation.clone(),
        verdict: Some(job.verdict),
        facts: facts(notes.filter(|note| is_problem && !note.is_detail)),
        drawing: match (&job.source, job.evidence) {
            (Source::Server(_, Some(story)), _) => text::story(story, &str::to_string),
            (_, Some(evidence)) => text::drawing(&evidence.picture, &str::to_string),
            _ => String::new(),
        },
        later_facts: facts(job.advice.iter()),
        links: Vec::from_iter(link("what went wrong, step by step", trace)),
        ..Part::default()
    })
}

fn facts<'a>(notes: impl Iterator<Item = &'a Note>) -> Vec<(String, String)> {
    let fact = |Note {
                    label, text, form, ..
                }: &Note| match form {
        Form::Sentence | Form::List => (label.clone(), text.clone()),
        Form::Command | Form::Path => (label.clone(), format!("`{text}`")),
    };
    notes.map(fact).collect()
}

/// Returns the link to the page that is saved beside a `trace`, with this `text`.
fn link(text: &str, trace: Option<&Path>) -> Option<(String, String)> {
    let page = trace?.with_extension("html");
    Some((text.into(), page.file_name()?.display().to_string()))
}
