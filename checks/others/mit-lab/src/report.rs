//! The words and the page. They say what went wrong and when, and never how to fix it.

mod page;
mod words;

use std::fmt::Write as _;

use raftlab_common::format::{grouped, seconds};
use serde_json::{Value, json};

pub use self::page::page;
use self::words::{calls, description, extra_names, relevance, remarks, sentence, stacks, title};
use crate::checkout::{Checkout, Edition};
use crate::judge::Problem;
use crate::random::Extra;
use crate::record::{Entry, Record};
use crate::search::{FailedRun, Finding, Part, Relevance, Results, TestResults};
use crate::stage::{Reach, Stage};
use crate::trace::name;

/// Number of steps that the terminal shows of a scenario, and of one of the course's tests. The page has more.
const SCENARIO_STEPS_SHOWN: usize = 30;
const TEST_STEPS_SHOWN: usize = 12;

/// Number of steps at the end for which the terminal shows the fields of the message.
const MESSAGES_SHOWN: usize = 4;

/// Returns what was tested, and how often it failed.
pub fn overview(checkout: &Checkout, results: &Results) -> String {
    let has = reach(results.reach);
    let mut text = format!(
        "solution   {}\nhas        {has}\n\n",
        checkout.package.display()
    );
    if checkout.edition == Edition::Of2026 {
        text += "course     not run: the tester of 2026 starts processes, which cannot share virtual time\n";
    }

    for part in Part::ALL {
        let rows: Vec<_> = results.rows.iter().filter(|row| row.part == part).collect();
        if rows.is_empty() {
            continue;
        }

        let runs = grouped(rows.iter().map(|row| row.runs).sum());
        let failures: usize = rows.iter().map(|row| row.failures.len()).sum();
        let names: Vec<_> = rows.iter().map(|row| row.name.as_str()).collect();
        let subject = match part {
            Part::Course if rows.len() > 1 => format!("{} tests", rows.len()),
            Part::Random => "random faults".to_string(),
            _ => names.join(", "),
        };
        let _ = writeln!(
            text,
            "{:11}{failures} of {runs} runs failed: {subject}",
            part.name()
        );
        for row in rows {
            text += &row_lines(row);
        }
    }
    text
}

fn reach(Reach { stage, is_broken }: Reach) -> &'static str {
    match stage {
        _ if is_broken => {
            "a part that crashes or gets stuck without any fault, so the parts after it are not tested"
        }
        Stage::Elections => "elections at most: no command was accepted, so nothing else is tested",
        Stage::Replication => {
            "elections and replication: it saves nothing, so no server is restarted"
        }
        Stage::Persistence => {
            "elections, replication and persistence: it takes no snapshots, so they are not tested"
        }
        Stage::Snapshots => "elections, replication, persistence and snapshots",
    }
}

/// Returns a line for each kind of problem of a row, and one for its unfinished runs.
fn row_lines(row: &TestResults) -> String {
    let mut text = String::new();
    let mut listed: Vec<&Problem> = Vec::new();
    for FailedRun { seed, problem, .. } in &row.failures {
        if !listed.iter().any(|other| other.is_like(problem)) {
            listed.push(problem);
            let count = row
                .failures
                .iter()
                .filter(|run| run.problem.is_like(problem))
                .count();

            let title = title(problem);
            let _ = writeln!(
                text,
                "  ✘  {}: {title} in {count} of {} runs, first with seed {seed}",
                row.name, row.runs
            );
            if matches!(problem, Problem::Panic { .. }) {
                let _ = writeln!(text, "     {}", description(problem));
            }
        }
    }

    if row.unfinished > 0 {
        let reason = match row.part {
            Part::Scenarios => "the leader that it needs was not elected, or they took too long",
            _ => "they took too long",
        };
        let _ = writeln!(
            text,
            "  ?  {}: {} of {} runs were given up: {reason}",
            row.name, row.unfinished, row.runs
        );
    }
    text
}

/// Returns the explanation of a failure.
pub fn finding(finding: &Finding) -> String {
    let problem = &finding.problem;
    let mut text = format!(
        "\n✘ {}, {}: {}\n",
        finding.name,
        title(problem),
        description(problem)
    );
    let mut lines = stacks(finding);
    if finding.scenario.is_some() {
        lines.push(relevance(&finding.relevance));
    }
    for line in lines {
        let _ = writeln!(text, "  {line}");
    }

    let trace = &finding.trace;
    let count = trace.steps.len();
    if count == 0 {
        return text;
    }
    let shown = if finding.scenario.is_some() {
        SCENARIO_STEPS_SHOWN
    } else {
        TEST_STEPS_SHOWN
    };
    let extent = if trace.is_tail || count > shown {
        "These are the last steps, and the page has more.".to_string()
    } else {
        format!("It takes {count} steps.")
    };
    let _ = writeln!(
        text,
        "\n  It happens at {}. {extent} {}\n",
        seconds(trace.end),
        remarks(finding)
    );

    for (number, step) in (1..).zip(&trace.steps).skip(count.saturating_sub(shown)) {
        let _ = writeln!(
            text,
            "  {number:3} {:>8}  {}",
            seconds(step.time),
            sentence(step, finding)
        );
        if let Some(id) = step.delivered().filter(|_| number + MESSAGES_SHOWN > count) {
            let (_, message) = &trace.messages[&id];
            let _ = writeln!(text, "{:16}({})", "", message.text);
        }
    }
    text
}

/// Returns the limits of the search, and the verdict.
pub fn ending(results: &Results) -> String {
    let mut text = String::from("\n");
    for failure in &results.unexplained {
        let _ = writeln!(
            text,
            "also    {} fails with seed {}: {}. {}",
            failure.name,
            failure.seed,
            description(&failure.problem),
            relevance(&failure.relevance)
        );
    }
    if let Some(stack) = &results.polling {
        let _ = writeln!(
            text,
            "note    A loop polls without ever waiting, which keeps a core busy. It was seen at {}.",
            calls(stack)
        );
    }

    for (name, seed) in &results.unrepeated {
        let _ = writeln!(
            text,
            "note    {name} failed with seed {seed}, but not when it was repeated. Does the solution depend on something \
             outside of its process, such as a file in another directory?"
        );
    }
    if !results.is_instrumented {
        text += "note    This checkout does not compile with our edits to its loops and its tester. So a run that spins in a \
                 loop is given up, and the steps of the course's tests are not shown.\n";
    }

    if results.has_extras && results.rows.iter().any(|row| row.part == Part::Random) {
        let extras = extra_names(&Extra::ALL);
        let _ = writeln!(
            text,
            "note    Our random faults go beyond the course's: {extras}. --course-faults turns those off."
        );
    }
    text += "note    Goroutines switch only where they wait or lock, so data races are not found. Use `go test -race` for those.\n";

    let verdict = results.verdict();
    format!(
        "{text}\n{}\n",
        verdict.line(&reason(results), verdict.exit())
    )
}

/// Returns the reason for the verdict, with all that was left out.
fn reason(results: &Results) -> String {
    let rows = || results.rows.iter();
    let runs = grouped(rows().map(|row| row.runs).sum());
    let failures: usize = rows().map(|row| row.failures.len()).sum();
    let unfinished: u64 = rows().map(|row| row.unfinished).sum();

    let mut clauses = vec![match failures {
        0 if results.passed() == 0 => "no run came to its end, so nothing was tested".to_string(),
        0 => format!("no failure in {runs} runs, but other seeds may find one"),
        _ => format!("{failures} of {runs} runs failed"),
    }];
    if unfinished > 0 {
        clauses.push(format!("{unfinished} were given up"));
    }
    let left_out = rows().filter(|row| row.runs == 0).count();
    if left_out > 0 {
        clauses.push(format!(
            "there was no time for {left_out} tests and scenarios"
        ));
    }
    if results.skipped > 0 {
        clauses.push(format!(
            "{} tests and scenarios of later parts were skipped",
            results.skipped
        ));
    }
    clauses.join("; ")
}

/// Returns the results for other programs.
pub fn json(results: &Results) -> Value {
    let row = |row: &TestResults| {
        let failures = row
            .failures
            .iter()
            .map(|run| json!({ "seed": run.seed, "problem": title(&run.problem), "description": description(&run.problem) }));
        json!({
            "part": row.part.name(),
            "name": row.name,
            "runs": row.runs,
            "given_up": row.unfinished,
            "seconds": row.time.as_secs_f64(),
            "digest": format!("{:016x}", row.digest),
            "failures": failures.collect::<Vec<_>>(),
        })
    };

    let finding = |finding: &Finding| {
        json!({
            "name": finding.name,
            "seed": finding.seed,
            "problem": title(&finding.problem),
            "description": description(&finding.problem),
            "steps": finding.trace.steps.len(),
            "needs_extra_faults": match finding.relevance {
                Relevance::CostsPoints => Some(false),
                Relevance::Unknown => None,
                Relevance::OnlyWith { .. } => Some(true),
            },
        })
    };

    json!({
        "verdict": results.verdict(),
        "rows": results.rows.iter().map(row).collect::<Vec<_>>(),
        "findings": results.findings.iter().map(finding).collect::<Vec<_>>(),
    })
}

/// Returns everything that a failed run printed, with the virtual time and the server of each line.
pub fn output(finding: &Finding) -> String {
    printed(&finding.record)
}

/// Returns the same for a search that had only one run, if that has passed.
pub fn output_of_only_run(results: &Results) -> Option<String> {
    results.only_run.as_ref().map(printed)
}

fn printed(record: &Record) -> String {
    let mut text = String::new();
    for (time, entry) in &record.entries {
        if let Entry::Printed { server, line } = entry {
            let author = if *server == 0 {
                String::new()
            } else {
                name(*server)
            };
            let _ = writeln!(
                text,
                "{:3}.{:06} {author:2} {line}",
                time / 1_000_000,
                time % 1_000_000
            );
        }
    }
    text + &record.last_words
}
