//! `check replay --fixed`: uses counterexamples as regression tests.

use std::path::Path;

use raftlab_ask::Question;
use raftlab_common::format::counted;
use raftlab_common::{Failure, Verdict, exit};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{wrap_list, wrap_words};
use raftlab_traces::trace::{Outcome, QUESTION};
use serde::Serialize;
use serde_json::json;

use super::context::Context;
use crate::cli::ReplayArgs;
use crate::render::text::{mark, verdict_line};
use crate::report::replayed::Replayed;
use crate::request::read_trace;

/// The outcome for one trace.
#[derive(Serialize)]
struct Row<'a> {
    trace: &'a Path,
    outcome: Status,
    text: String,
    /// The steps that are possible in place of a lost one.
    possible: Vec<String>,
    #[serde(skip)]
    exit: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Status {
    Fixed,
    LostStep,
    Back,
    Unreadable,
}

/// Replays all traces, and succeeds if none leads to a violation. A bug that is back decides the exit code before a file that
/// cannot be read.
pub(super) fn fixed(args: &ReplayArgs, context: &Context) -> u8 {
    let console = &context.console;
    let rows: Vec<_> = args.files.iter().map(|path| row(path)).collect();
    for row in &rows {
        let verdict = match row.outcome {
            Status::Fixed => Verdict::Passed,
            Status::LostStep => Verdict::Vacuous,
            Status::Back | Status::Unreadable => Verdict::Violated,
        };
        let path = row.trace.display();
        let mut text = format!(
            "{} {path}\n  {}\n",
            mark(verdict, console),
            wrap_words(&row.text, 2)
        );
        if row.outcome == Status::LostStep {
            text.extend([
                "  possible there: ",
                &wrap_list(&row.possible.join(" · "), 4),
                "\n",
            ]);
        }
        context.print(WriteOut::Table, &text);
    }

    let count = |status| rows.iter().filter(|row| row.outcome == status).count();
    let all = counted(rows.len(), "trace");
    let (verdict, exit, mut explanation) = match (count(Status::Back), count(Status::Unreadable)) {
        (0, 0) => (Verdict::Passed, exit::OK, format!("no violation in {all}")),
        (0, unreadable) => {
            let exit = rows.iter().map(|row| row.exit).max().unwrap_or(exit::DATA);
            (
                Verdict::Error,
                exit,
                format!("{unreadable} of {all} cannot be replayed"),
            )
        }
        (back, _) => {
            let verdict = Verdict::Violated;
            (
                verdict,
                verdict.exit(),
                format!("a violation is back in {back} of {all}"),
            )
        }
    };
    if let lost @ 1.. = count(Status::LostStep) {
        explanation = format!(
            "{explanation}. A step is lost in {lost} of them, and nothing after it is tested"
        );
    }

    context.print(
        WriteOut::Table,
        &verdict_line(verdict, &explanation, console),
    );
    context.print(WriteOut::Simple, &format!("{verdict}\t{explanation}\n"));
    let report =
        json!({"schema": "raftlab-fixed/1", "verdict": verdict, "exit": exit, "traces": rows});
    context.print(WriteOut::Json, &format!("{report:#}\n"));
    exit
}

fn row(path: &Path) -> Row<'_> {
    let mut row = Row {
        trace: path,
        outcome: Status::Fixed,
        text: String::new(),
        possible: Vec::new(),
        exit: exit::OK,
    };
    match replay(path) {
        Ok(replayed) => {
            row.text = replayed.conclusion;
            match replayed.outcome {
                _ if replayed.guarantee.is_some() => row.outcome = Status::Back,
                Outcome::Reproduced => row.outcome = Status::Back,
                Outcome::Impossible(_, possible) => {
                    (row.outcome, row.possible) = (Status::LostStep, possible);
                }
                Outcome::NoLongerOccurs | Outcome::Outdated => {}
            }
        }
        Err(failure) => {
            (row.outcome, row.text, row.exit) = (Status::Unreadable, failure.message, failure.exit);
        }
    }
    row
}

/// Replays a trace. Fails if it could pass without testing anything.
fn replay(path: &Path) -> Result<Replayed, Failure> {
    let replayed = Replayed::of(&read_trace(path)?, &[], false);
    let replayed = replayed.map_err(|error| Failure::data(error.to_string()))?;
    let trace = &replayed.trace;
    if trace.property().is_err() && Question::of_trace(trace).is_none() {
        return Err(Failure::data(match trace.fact(QUESTION) {
            Some(question) => format!("its expression is not valid for this core: {question}"),
            None => "it shows no violation, so it tests nothing".into(),
        }));
    }
    if !trace.is_complete() && replayed.outcome != Outcome::Reproduced {
        return Err(Failure::data(
            "it may be cut short: it has no `end` line with its number of steps",
        ));
    }
    Ok(replayed)
}
