//! The pieces that the text of all reports is made of.

use std::borrow::Borrow;
use std::path::Path;

use comfy_table::{CellAlignment, presets};
use raftlab_actors::{Class, FeatureSet, Property, Weakening};
use raftlab_common::Verdict;
use raftlab_common::format::{enumerated, joined};
use raftlab_common::os::quoted;
use raftlab_terminal::console::{self, Console, fit, text_width, wrap_list, wrap_words};
use raftlab_traces::core_files::{self, Code};
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_viewer::draw;
use raftlab_viewer::stream::Stream;

use crate::plan::Hint;

/// Column in which the text of a line starts, after a label such as `search`.
pub(crate) const TEXT_COLUMN: usize = 8;

/// Maximum number of changed functions that get a line each, and of those that are named if a file has one line.
const PLACES_MAX: usize = 10;
const NAMED_MAX: usize = 2;

/// Text of the link to a counterexample.
pub(crate) const STEP_BY_STEP: &str = "what went wrong, step by step";

/// Amount of detail in the text about one world.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    /// Only what went wrong. The verdict is part of a summary.
    Problems,
    Usual,
    /// Every property, and the reductions.
    Verbose,
}

/// Draws an execution for the terminal, with its mistakes and its violation in red.
pub(crate) fn picture(stream: &Stream, console: &Console) -> String {
    draw::colored_text(stream, text_width(), &|line| console.red(line))
}

/// Draws the execution that violates a property, perhaps `without` a rule, and lists all that happens in its last step.
pub(crate) fn counterexample(
    execution: &Execution,
    property: &Property,
    without: Option<&Counterexample>,
    console: &Console,
) -> String {
    let ending = execution.ending(Some(property));
    let property = ending.as_ref().map_or(property, |ending| ending.property);
    let name = property.name_in(&execution.last().servers());
    let title = if name == property.name {
        format!("The {} “{name}” is violated.", noun(property.class))
    } else {
        format!("The proof obligation “{name}” is violated.")
    };
    let stream = execution.stream_to(&title, ending.as_ref());
    let picture = picture(&stream, console);

    let mut last_step = Vec::new();
    if let Some(step) = execution.steps.last() {
        let number = execution.steps.len();
        last_step.push(format!("step {number:<2} {}\n", step.label));
        let mut effects = execution.record(number - 1);
        effects.retain(|effect| {
            step.highlights()
                .chain(step.mark())
                .all(|told| told != *effect)
        });
        last_step.extend(effects.iter().map(|effect| format!("        {effect}\n")));
    }
    let places = places(without);
    format!("\n{picture}\n{}{places}", fit(&last_step.concat()))
}

/// Returns the lines about where the core differs from ours: at the rule that it runs `without`, and in its edits. Of many
/// edits, each file gets one line.
pub(crate) fn places(without: Option<&Counterexample>) -> String {
    let of_rule = without.and_then(|entry| match entry.weakening {
        Weakening::Rule(rule) => gallery::code(rule),
        Weakening::HostBug(_) => None,
    });
    let edits = core_files::edits();
    let is_joined = |edit: &Code, next: &Code| edits.len() > PLACES_MAX && edit.file == next.file;

    let line = |places: &[Code]| {
        let Code { file, line, .. } = &places[0];
        let named = places
            .iter()
            .take(NAMED_MAX)
            .map(|place| place.text.clone());
        let others = places.len().saturating_sub(NAMED_MAX);
        let texts: Vec<_> = named
            .chain((others > 0).then(|| format!("and {others} more")))
            .collect();
        format!("look at {file}:{line}  {}\n", texts.join(", "))
    };
    let places = of_rule
        .as_slice()
        .chunks(1)
        .chain(edits.chunk_by(is_joined));
    places.map(line).collect()
}

/// Returns the word for a property of this class.
pub(crate) fn noun(class: Class) -> String {
    match class {
        Class::Progress => "liveness property".into(),
        Class::Guarantee | Class::Invariant => class.to_string(),
    }
}

/// Returns the commands of hints, each on a line with its label.
pub(crate) fn hints_text(hints: &[Hint]) -> String {
    let line = |hint: &Hint| console::labeled_command(hint.label, &hint.request.to_string());
    hints.iter().map(line).collect()
}

/// Returns a label and a list, wrapped so that the items stay clear of the label.
pub(crate) fn listed(label: &str, items: &[impl Borrow<str>]) -> String {
    let column = TEXT_COLUMN.max(label.len() + 1);
    format!("{label:column$}{}", wrap_list(&items.join(" · "), column))
}

/// Returns a label and a text as whole lines, wrapped so that the text stays clear of the label.
pub(crate) fn labeled(label: &str, text: &str) -> String {
    format!("{label:TEXT_COLUMN$}{}\n", wrap_words(text, TEXT_COLUMN))
}

/// Returns the line with the command that replays a trace.
pub(crate) fn replay_command(trace: &Path) -> String {
    let path = trace.to_string_lossy();
    format!("{:TEXT_COLUMN$}check replay {}\n", "replay", quoted(&path))
}

/// Returns the name of a property for use in a sentence. Only the paper's names, which have capitals, need no quotes.
pub(crate) fn quoted_name(name: &str) -> String {
    if name.starts_with(char::is_uppercase) {
        name.into()
    } else {
        format!("“{name}”")
    }
}

/// Returns the names of properties for use in a sentence.
pub(crate) fn quoted_names(properties: &[&Property]) -> String {
    let names = properties.iter().map(|property| quoted_name(property.name));
    enumerated(names)
}

/// Returns the line that lists what a search lacks if it has only these `features`, such as "no crashes, reads or leases".
pub(crate) fn missing_features(features: FeatureSet, detail: Detail) -> String {
    let missing = FeatureSet::ALL.without(features);
    let missing: Vec<_> = match detail {
        Detail::Verbose => missing.names().collect(),
        Detail::Usual | Detail::Problems => missing.main_names().collect(),
    };
    let text = if missing.is_empty() {
        "the bounds (see -v)".into()
    } else {
        format!("no {}", joined(missing, " or "))
    };
    format!("limits  {}", wrap_words(&text, TEXT_COLUMN))
}

/// Returns the last line of a command: the verdict, with its explanation.
pub(crate) fn verdict_line(verdict: Verdict, explanation: &str, console: &Console) -> String {
    fit(&format!(
        "VERDICT {}  {explanation}\n",
        console.verdict(verdict)
    ))
}

/// Returns the line that overrules the checks which have passed before a `guarantee` has failed.
pub(crate) fn overruling_line(guarantee: &str, console: &Console) -> String {
    let text = format!(
        "{} does not hold. Any check that passed above was too small to show that.",
        quoted_name(guarantee)
    );
    format!(
        "\n{} {}\n",
        mark(Verdict::Violated, console),
        wrap_words(&text, 2)
    )
}

/// Returns the symbol of a verdict.
pub(crate) fn symbol(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Verified | Verdict::Passed | Verdict::ViolatedAsExpected => "✔",
        Verdict::Incomplete => "…",
        Verdict::Violated | Verdict::Unexpected | Verdict::Vacuous | Verdict::Error => "✗",
    }
}

/// Returns the symbol of a verdict in its color.
pub(crate) fn mark(verdict: Verdict, console: &Console) -> String {
    let symbol = symbol(verdict);
    match verdict {
        Verdict::Verified | Verdict::Passed | Verdict::ViolatedAsExpected => console.green(symbol),
        Verdict::Incomplete => console.yellow(symbol),
        Verdict::Violated | Verdict::Unexpected | Verdict::Vacuous | Verdict::Error => {
            console.red(symbol)
        }
    }
}

/// Returns a table in which all columns but the first are right-aligned. Without rows, it is empty.
pub(crate) fn table<const N: usize>(
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let mut table = console::table(presets::UTF8_BORDERS_ONLY);
    table.set_header(head).add_rows(rows);
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    if table.is_empty() {
        String::new()
    } else {
        format!("{table}\n")
    }
}

/// Returns the path of a run's only counterexample, if that belongs to the job with this `verdict`.
pub(crate) fn trace_of(verdict: Verdict, trace: Option<&Path>) -> Option<&Path> {
    trace.filter(|_| verdict == Verdict::Violated)
}

/// Returns the link to the page that is saved beside a `trace`, with this `text`.
pub(crate) fn link(text: &str, trace: Option<&Path>) -> Option<(String, String)> {
    let page = trace?.with_extension("html");
    Some((text.into(), page.file_name()?.display().to_string()))
}
