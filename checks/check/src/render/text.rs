//! Reports as text for the terminal.

use comfy_table::{CellAlignment, presets};
use raftlab_common::format::grouped;
use raftlab_common::{Verdict, exit};
use raftlab_terminal::console::{
    self, Console, columns, fit, labeled_command, text_width, wrap_list, wrap_words,
};
use raftlab_viewer::draw;
use raftlab_viewer::overview::{Table, Tone};
use raftlab_viewer::stream::Stream;

use super::tables;
use crate::report::allowances::Offer;
use crate::report::job::{JobReport, Prominence, Source};
use crate::report::note::{Form, Note};
use crate::report::of_question::AnswerReport;
use crate::report::of_run::Report;
use crate::report::one_server::Story;
use crate::report::trial::{Attempt, TrialReport};

/// Column in which the text of a note starts, unless a label is longer.
const TEXT_COLUMN: usize = 8;

/// Returns the text about the single jobs of a run, which is printed before any further search.
pub(crate) fn jobs(jobs: &[JobReport], console: &Console) -> String {
    let mut text = String::new();
    for job in jobs {
        match job.prominence {
            Prominence::Only => text += &whole_job(job, console),
            Prominence::Problem => {
                let result = format!("{}  {}", console.verdict(job.verdict), job.explanation);
                text.extend([
                    "\n",
                    &whole_job(job, console),
                    &fit(&format!("result  {result}\n")),
                ]);
                text += &notes(job.commands.get(..1).unwrap_or_default(), console);
            }
            Prominence::Detail if !console.is_verbose() => {}
            Prominence::Line | Prominence::Detail => {
                let (count, unit) = job.count;
                let mark = mark(job.verdict, console);
                text += &fit(&format!(
                    "{mark} {:>11} {unit:6}  {}\n",
                    grouped(count),
                    job.subject
                ));
            }
        }
    }
    text
}

fn whole_job(job: &JobReport, console: &Console) -> String {
    let mut text = notes(&job.notes, console);
    if let Source::Server(_, Some(violation)) = &job.source {
        text += &story(violation, &|text| console.red(text));
    }
    if let Some(evidence) = job.evidence {
        text.extend(["\n", &picture(&evidence.picture, console), "\n"]);
    }
    text + &notes(&job.advice, console)
}

/// Returns a line for each job, for `-w simple`.
pub(crate) fn simple(jobs: &[JobReport]) -> String {
    let line = |job: &JobReport| {
        let JobReport {
            verdict,
            name,
            subject,
            count,
            seconds,
            ..
        } = job;
        format!("{verdict}\t{name}\t{subject}\t{}\t{seconds:.1}\n", count.0)
    };
    jobs.iter().map(line).collect()
}

/// Returns the end of the text about a run, up to its verdict.
pub(crate) fn conclusion(report: &Report, console: &Console) -> String {
    let mut text = String::new();
    let rows = report.properties.iter();
    for row in rows.filter(|row| console.is_verbose() || !row.is_detail) {
        let mark = mark(row.verdict, console);
        text += &fit(&format!("  {mark} {:33}  {}\n", row.name, row.outcome));
    }

    if console.is_verbose() && !report.coverage.kinds.is_empty() {
        let depths = report.states_by_depth.iter().enumerate();
        let depths = depths.map(|(depth, states)| format!("{depth}: {}", grouped(*states)));
        text += &notes(&[Note::list("depths", depths)], console);
        text += &table(&tables::coverage(&report.coverage.kinds));
        for remark in report.coverage.remarks() {
            text.extend([&wrap_words(&remark, 0), "\n"]);
        }
    }
    text += &notes(&report.notes, console);
    for job in report
        .jobs
        .iter()
        .filter(|job| job.prominence == Prominence::Only)
    {
        text += &notes(job.commands.get(..1).unwrap_or_default(), console);
    }
    text + &offer(&report.offer) + &verdict_line(report.verdict, &report.explanation, console)
}

fn offer(offer: &Offer) -> String {
    let Some(command) = &offer.allow else {
        return String::new();
    };
    let advice = "No damage was found, but this core deviates from ours. Allow only what you have meant to change: anything \
                  else may be a rare bug.";
    let mut text = format!("\n{}\n\n", wrap_words(advice, 0));
    for reason in &offer.allow_reasons {
        let evidence = match &reason.trace {
            Some(trace) => format!("  see {}", trace.display()),
            None => format!("  in {}", wrap_words(&reason.seen_in, 5)),
        };
        let statement = wrap_words(&reason.statement, 2);
        text.extend([reason.name, "\n  ", &statement, "\n", &evidence, "\n\n"]);
    }
    text + &labeled_command("allow", command)
}

/// Tells the violation of one server. Its last sentence is `red`.
pub(crate) fn story(story: &Story, red: &dyn Fn(&str) -> String) -> String {
    let mut text = String::new();
    for paragraph in &story.paragraphs {
        text.extend([&wrap_words(paragraph, 0), "\n\n"]);
    }
    text.extend(story.picture.iter().map(|picture| drawing(picture, red)));
    for event in &story.events {
        text.extend(["     ·  ", &wrap_words(event, TEXT_COLUMN), "\n"]);
    }
    let ending = format!("✗  {}", wrap_words(&story.ending, TEXT_COLUMN));
    format!("{text}\n     {}\n\n", red(&ending))
}

/// Describes the search without a rule, and draws its counterexample.
pub(crate) fn attempt(attempt: &Attempt, console: &Console) -> String {
    let (verdict, _, sentence) = &attempt.outcome;
    let mut text = fit(&format!(
        "{} {}: {sentence}\n",
        mark(*verdict, console),
        attempt.rule
    ));
    text += &notes(&attempt.notes, console);
    if let Some(stream) = &attempt.picture {
        text.extend(["\n", &picture(stream, console), "\n"]);
    }
    text
}

/// Describes the search with all rules enabled.
pub(crate) fn with_rule(trial: &TrialReport, console: &Console) -> String {
    let (outcome, hints) = &trial.with_rule;
    fit(&format!("With the rule: {outcome}.\n")) + &notes(hints, console)
}

/// Returns the result of a trial in one line.
pub(crate) fn trial_line(trial: &TrialReport, console: &Console) -> String {
    let Attempt {
        rule,
        property,
        outcome,
        ..
    } = &trial.without_rule;
    let doubt = if trial.holds_with_rule {
        ""
    } else {
        " (not verified with the rule)"
    };
    let mark = mark(trial.verdict, console);
    format!("{mark} {rule:28} {:>8}  {property}{doubt}\n", outcome.1)
}

/// Returns the answer to a question. It ends with the values that the question reads in the last state.
pub(crate) fn answer(report: &AnswerReport, console: &Console) -> String {
    let headline = report.answer.to_uppercase();
    let painted = match report.exit {
        exit::OK => console.green(&headline),
        exit::INCOMPLETE => console.yellow(&headline),
        _ => console.red(&headline),
    };
    let conclusion = wrap_words(&report.conclusion, headline.len() + 2);
    let mut text = format!(
        "{}\n{painted}  {conclusion}\n",
        notes(&report.notes, console)
    );

    if let Some(example) = &report.example {
        let values = example.values.iter();
        let values =
            columns(values.map(|(name, value)| vec![format!("  {name}"), value.to_string()]));
        let steps = picture(&example.picture, console);
        text = format!("{steps}\n{text}{}", values.trim_start_matches('\n'));
    }
    // An answer without a rule is not about Raft, so the last line must not pass for one.
    if report.without.is_some() {
        text.extend(["\nAnswer: ", &short_answer(report), ".\n"]);
    }
    text
}

/// Returns the answer to a question in a few words.
pub(crate) fn short_answer(report: &AnswerReport) -> String {
    let rule = report
        .without
        .map_or_default(|rule| format!(", without the rule {rule}"));
    report.answer.to_uppercase() + &rule
}

/// Returns `notes` as lines, wrapped so that each text stays clear of the labels.
pub(crate) fn notes(notes: &[Note], console: &Console) -> String {
    let shown = notes
        .iter()
        .filter(|note| console.is_verbose() || !note.is_detail);
    let widths = shown.clone().map(|note| note.label.len() + 1);
    let column = widths.fold(TEXT_COLUMN, usize::max);
    let line = |Note {
                    label, text, form, ..
                }: &Note| match form {
        Form::Sentence => format!("{label:column$}{}\n", wrap_words(text, column)),
        Form::List => format!("{label:column$}{}\n", wrap_list(text, column)),
        Form::Path => format!("{label:column$}{text}\n"),
        Form::Command => labeled_command(label, text),
    };
    shown.map(line).collect()
}

/// Draws an execution, with its mistakes and its violation in red.
pub(crate) fn picture(stream: &Stream, console: &Console) -> String {
    drawing(stream, &|line| console.red(line))
}

pub(super) fn drawing(stream: &Stream, red: &dyn Fn(&str) -> String) -> String {
    draw::colored_text(stream, text_width(), red)
}

/// Returns the last line of a command: the verdict, with its explanation.
pub(crate) fn verdict_line(verdict: Verdict, explanation: &str, console: &Console) -> String {
    fit(&format!(
        "VERDICT {}  {explanation}\n",
        console.verdict(verdict)
    ))
}

/// Returns the symbol of a verdict in its color.
pub(crate) fn mark(verdict: Verdict, console: &Console) -> String {
    match tables::symbol(verdict) {
        (symbol, Tone::Good) => console.green(symbol),
        (symbol, Tone::Bad) => console.red(symbol),
        (symbol, _) => console.yellow(symbol),
    }
}

fn table(source: &Table) -> String {
    let mut table = console::table(presets::UTF8_BORDERS_ONLY);
    table.set_header(&source.head);
    table.add_rows(
        source
            .rows
            .iter()
            .map(|row| row.iter().map(|cell| &cell.text)),
    );
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    format!("{table}\n")
}
