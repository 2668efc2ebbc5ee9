//! The words and the page. They say what went wrong and when, and never how to fix it.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use raftlab_scenario::Scenario;
use raftlab_units::Verdict;
use raftlab_units::format::{duration, grouped, seconds};
use raftlab_viewer::stream::{
    Badge, Detail, Event, Fault, Kind, Mark, Role, SCHEMA, ServerState, Stream, Violation,
};
use serde_json::{Value, json};

use crate::checkout::{Checkout, Edition};
use crate::judge::Problem;
use crate::random::Extra;
use crate::record::{Entry, Place, Server};
use crate::search::{Finding, Part, Replay, Results, Row};
use crate::stage::Stage;
use crate::trace::{Cause, Change, Step, Trace, name};

/// Number of steps that the terminal shows. The page has all.
const STEPS_SHOWN: usize = 30;

/// Number of lines of output that the page shows beside a step. Its last section has all.
const OUTPUT_SHOWN: usize = 8;

/// Returns what was tested, and how often it failed.
pub fn overview(checkout: &Checkout, results: &Results) -> String {
    let has = match results.stage {
        Stage::Elections => {
            "elections only: no command was ever applied, so nothing else is tested"
        }
        Stage::Replication => {
            "elections and replication: it saves nothing, so no server is restarted"
        }
        Stage::Persistence => {
            "elections, replication and persistence; it saves no snapshots, so they are not tested"
        }
        Stage::Snapshots => "elections, replication, persistence and snapshots",
    };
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

/// Returns a line for each kind of problem of a row, and one for its unfinished runs.
fn row_lines(row: &Row) -> String {
    let mut text = String::new();
    let mut listed: Vec<&Problem> = Vec::new();
    for (seed, problem) in &row.failures {
        if !listed.iter().any(|other| other.is_like(problem)) {
            listed.push(problem);
            let count = row
                .failures
                .iter()
                .filter(|(_, other)| other.is_like(problem))
                .count();
            let title = title(problem);
            let _ = writeln!(
                text,
                "  ✘  {}: {title} in {count} of {} runs, first with seed {seed}",
                row.name, row.runs
            );
        }
    }
    if row.unfinished > 0 {
        let reason = match row.part {
            Part::Scenarios => "the leader that it needs was not elected, or they took too long",
            _ => "they took more than 10 million steps",
        };
        let _ = writeln!(
            text,
            "  ?  {}: {} of {} runs were given up: {reason}",
            row.name, row.unfinished, row.runs
        );
    }
    text
}

fn title(problem: &Problem) -> &'static str {
    match problem {
        Problem::StateMachineSafety { .. } => "State Machine Safety",
        Problem::Durability { .. } => "durability",
        Problem::ElectionSafety { .. } => "Election Safety",
        Problem::ApplyOrder { .. } => "order of applied entries",
        Problem::WrongSnapshot { .. } => "content of a snapshot",
        Problem::NoProgress(_) => "progress",
        Problem::Unmet(_) => "expectation",
        Problem::Stuck { .. } | Problem::TestStuck => "deadlock",
        Problem::BusyLoop => "busy loop",
        Problem::Panic { .. } => "crash",
        Problem::TestFailed(_) => "failure",
    }
}

fn description(problem: &Problem) -> String {
    match problem {
        Problem::StateMachineSafety {
            index,
            servers: [first, second],
            commands: [old, new],
        } => {
            format!(
                "n{second} applied command {new} at index {index}, where n{first} had applied {old}"
            )
        }
        Problem::Durability {
            index,
            server,
            commands: [old, new],
        } => {
            format!(
                "n{server} applied command {old} at index {index}, and after a restart it applied {new} there"
            )
        }
        Problem::ElectionSafety {
            term,
            servers: [first, second],
        } => {
            format!("n{first} and n{second} both said that they lead term {term}")
        }
        Problem::ApplyOrder {
            server,
            index,
            previous,
        } => {
            format!("n{server} applied index {index} when its service was at index {previous}")
        }

        Problem::WrongSnapshot {
            server,
            index,
            taken_at: 0,
        } => {
            format!("n{server} applied a snapshot for index {index} that no service has taken")
        }
        Problem::WrongSnapshot {
            server,
            index,
            taken_at,
        } => {
            format!(
                "n{server} applied a snapshot for index {index} that was taken at index {taken_at}"
            )
        }

        Problem::NoProgress(line) => {
            format!("`{line}` failed, although all servers ran and the network was perfect")
        }
        Problem::Unmet(line) => format!("`{line}` failed"),
        Problem::Stuck { server, method, .. } => {
            format!("a call of {method} on n{server} did not return within 60 s")
        }
        Problem::BusyLoop => {
            "a goroutine ran for 2 s of CPU time without waiting for anything".to_string()
        }

        Problem::Panic {
            message,
            place: Some(place),
        } => format!("{message} ({place})"),
        Problem::Panic {
            message,
            place: None,
        } => message.clone(),

        Problem::TestStuck => "the test did not end within 300 s".to_string(),
        Problem::TestFailed(lines) => lines.join("; "),
    }
}

/// Returns where the goroutines were, each different one once.
fn stacks(finding: &Finding) -> Vec<String> {
    let goroutines = &finding.record.goroutines;
    let shown: BTreeSet<_> = match finding.problem {
        Problem::Stuck { .. } | Problem::TestStuck => goroutines.iter().collect(),
        Problem::Panic { .. } | Problem::BusyLoop => goroutines.iter().take(1).collect(),
        _ => BTreeSet::new(),
    };
    let lines = shown.into_iter().map(|goroutine| {
        let calls: Vec<_> = goroutine
            .stack
            .iter()
            .take(6)
            .map(Place::to_string)
            .collect();
        format!("[{}] at {}", goroutine.state, calls.join(", called from "))
    });
    lines.collect()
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
    for line in stacks(finding) {
        let _ = writeln!(text, "  {line}");
    }
    let Some(Replay { scenario, trace }) = &finding.replay else {
        return text;
    };

    let count = trace.steps.len();
    let _ = writeln!(
        text,
        "\n  It happens at {}, after {count} steps. {}\n",
        seconds(trace.end),
        remarks(scenario)
    );
    for (number, step) in (1..)
        .zip(&trace.steps)
        .skip(count.saturating_sub(STEPS_SHOWN))
    {
        let _ = writeln!(
            text,
            "  {number:3} {:>8}  {}",
            seconds(step.time),
            sentence(step, trace, scenario)
        );
    }
    text
}

/// Returns what a reader of a trace has to know.
fn remarks(scenario: &Scenario) -> String {
    let extras: Vec<_> = Extra::ALL
        .into_iter()
        .filter(|extra| extra.is_in(scenario))
        .collect();
    let naming = "n1 is the server with `me` = 0.";
    if extras.is_empty() {
        return naming.to_string();
    }
    format!(
        "{naming} This run has faults that the course's tester never injects: {}.",
        extra_names(&extras)
    )
}

fn extra_names(extras: &[Extra]) -> String {
    let names = extras.iter().map(|extra| match extra {
        Extra::PausedGoroutines => "goroutines that pause before a lock",
        Extra::LateRequests => "requests that are more than 27 ms late",
        Extra::PartialCuts => "cuts of single links",
    });
    names.collect::<Vec<_>>().join(", ")
}

/// Returns a step in words: its cause, and what changed.
fn sentence(step: &Step, trace: &Trace, scenario: &Scenario) -> String {
    let server = name(step.server);
    let cause = match &step.cause {
        Cause::Itself if step.changes.is_empty() => Some(format!("{server} runs")),
        Cause::Itself | Cause::Crash | Cause::Start => None,
        Cause::Message(id) => {
            let (sent, message) = &trace.messages[id];
            let age = step.time - sent;
            let delay = if age > 50_000 {
                format!(", sent {} ago", duration(age))
            } else {
                String::new()
            };
            Some(format!(
                "{server} gets {} from {}{delay}",
                message.kind, message.from
            ))
        }
        Cause::Commands => Some(format!("Start is called on {server}")),
        Cause::Links {
            statement, servers, ..
        } => {
            let line = scenario.statements[*statement].command.to_string();
            match servers[..] {
                [only] if !line.contains(&name(only)) => Some(format!("network: {line} (n{only})")),
                _ => Some(format!("network: {line}")),
            }
        }
    };
    let changes = step
        .changes
        .iter()
        .map(|(server, change)| change_text(*server, change));
    cause
        .into_iter()
        .chain(changes)
        .collect::<Vec<_>>()
        .join("; ")
}

fn change_text(server: Server, change: &Change) -> String {
    let list = |commands: &[u64]| {
        commands
            .iter()
            .map(u64::to_string)
            .collect::<Vec<_>>()
            .join(", ")
    };
    let what = match change {
        Change::Crashes => "crashes".to_string(),
        Change::Restarts => "restarts".to_string(),
        Change::Role(Role::Leader, term) => format!("leads term {term}"),
        Change::Role(Role::Candidate, term) => format!("starts an election in term {term}"),
        Change::Role(_, term) => format!("is in term {term}"),
        Change::Stores(commands) => format!("stores {}", list(commands)),
        Change::Deletes(commands) => format!("no longer has {}", list(commands)),
        Change::Applies { index, command } => format!("applies {command} at index {index}"),
        Change::TakesSnapshot(index) => format!("gets Snapshot({index})"),
        Change::InstallsSnapshot(index) => format!("applies a snapshot up to index {index}"),
        Change::Progress { follower, progress } => {
            format!(
                "has nextIndex {} and matchIndex {} for {follower}",
                progress.next, progress.matched
            )
        }
    };
    format!("n{server} {what}")
}

/// Returns the limits of the search, and the verdict.
pub fn ending(results: &Results) -> String {
    let mut text = String::from("\n");
    if let Some(place) = &results.polling {
        let _ = writeln!(
            text,
            "note    The loop at {place} polls without ever waiting, which keeps a core busy."
        );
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
    let runs = grouped(results.rows.iter().map(|row| row.runs).sum());
    let failures: usize = results.rows.iter().map(|row| row.failures.len()).sum();
    let reason = match verdict {
        Verdict::Incomplete => format!("no failure in {runs} runs; other seeds may find one"),
        _ => format!("{failures} of {runs} runs failed"),
    };
    format!("{text}\n{}\n", verdict.line(&reason, verdict.exit()))
}

/// Returns the results for other programs.
pub fn json(results: &Results) -> Value {
    let row = |row: &Row| {
        let failures = row
            .failures
            .iter()
            .map(|(seed, problem)| json!({ "seed": seed, "problem": title(problem) }));
        json!({
            "part": row.part.name(),
            "name": row.name,
            "runs": row.runs,
            "given_up": row.unfinished,
            "seconds": row.time.as_secs_f64(),
            "failures": failures.collect::<Vec<_>>(),
        })
    };
    let finding = |finding: &Finding| {
        json!({
            "name": finding.name,
            "seed": finding.seed,
            "problem": title(&finding.problem),
            "description": description(&finding.problem),
            "steps": finding.replay.as_ref().map(|replay| replay.trace.steps.len()),
        })
    };
    json!({
        "verdict": results.verdict(),
        "rows": results.rows.iter().map(row).collect::<Vec<_>>(),
        "findings": results.findings.iter().map(finding).collect::<Vec<_>>(),
    })
}

/// Returns everything that the failing run printed, with the virtual time and the server of each line.
pub fn output(finding: &Finding) -> String {
    let mut text = String::new();
    for (time, entry) in &finding.record.entries {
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
    text + &finding.record.last_words
}

/// Returns the viewer's page for a failure.
pub fn page(finding: &Finding, replay: &Replay) -> String {
    let Replay { scenario, trace } = replay;
    let problem = &finding.problem;
    let (count, _) = scenario.founding();
    let servers: Vec<_> = (1..=count).map(name).collect();

    let mut events: Vec<_> = (1..)
        .zip(&trace.steps)
        .map(|(number, step)| event(number, step, replay))
        .collect();
    events.push(Event {
        at: events.len() as u64 + 1,
        kind: Kind::Violation,
        label: format!("{}: the run has failed", seconds(trace.end)),
        because: stacks(finding)
            .iter()
            .map(|line| format!("A goroutine is in `{line}`"))
            .collect(),
        mark: Some(Mark::Violation),
        violation: Some(Violation {
            property: title(problem).to_string(),
            text: description(problem),
            servers: Vec::new(),
        }),
        ..Event::default()
    });

    // A message is in flight from the start if the step that sent it is not shown.
    let sent: BTreeSet<_> = trace.steps.iter().flat_map(|step| &step.sent).collect();
    let unsent = trace
        .steps
        .iter()
        .filter_map(Step::delivered)
        .filter(|id| !sent.contains(id));
    let stream = Stream {
        schema: SCHEMA.to_string(),
        title: format!("{}: {}", finding.name, title(problem)),
        summary: vec![format!("{}.", description(problem)), remarks(scenario)],
        verdict: Some(Badge { name: problem.verdict(), text: title(problem).to_string() }),
        initial: servers.iter().map(|server| (server.clone(), ServerState::default())).collect(),
        servers,
        in_flight: unsent.map(|id| trace.messages[&id].1.clone()).collect(),
        events,
        faults: cuts(trace),
        notes: vec![
            "Steps that change nothing are left out, such as idle heartbeats.".to_string(),
            "Logs and indexes are guessed from your own structures. An entry counts as committed once it is applied.".to_string(),
        ],
        details: vec![Detail::new("The scenario", scenario.to_string().lines().map(String::from).collect())],
        ..Stream::default()
    };
    raftlab_viewer::page_within(stream, raftlab_viewer::BYTES_MAX)
}

fn event(number: u64, step: &Step, Replay { scenario, trace }: &Replay) -> Event {
    let label = format!(
        "{}: {}",
        seconds(step.time),
        sentence(step, trace, scenario)
    );
    let pauses = step.pauses.iter().map(|(place, time)| {
        format!(
            "A goroutine of n{} was paused for {} before the lock at `{place}`",
            step.server,
            duration(*time)
        )
    });
    let printed = step
        .output
        .iter()
        .map(|(server, line)| format!("n{server} prints `{}`", line.replace('`', "'")));
    let printed: Vec<_> = printed.collect();
    let is_elected = step
        .changes
        .iter()
        .any(|(_, change)| matches!(change, Change::Role(Role::Leader, _)));

    Event {
        at: number,
        kind: step.kind(),
        server: (step.server > 0).then(|| name(step.server)),
        because: pauses
            .chain(printed.iter().take(OUTPUT_SHOWN).cloned())
            .collect(),
        output: [vec![format!("{number}. {label}")], printed].concat(),
        label,
        sent: step
            .sent
            .iter()
            .map(|id| trace.messages[id].1.clone())
            .collect(),
        delivered: step.delivered(),
        after: step
            .after
            .iter()
            .map(|(server, state)| (name(*server), state.clone()))
            .collect(),
        mark: match step.cause {
            Cause::Crash | Cause::Links { .. } => Some(Mark::Fault),
            _ => is_elected.then_some(Mark::Election),
        },
        ..Event::default()
    }
}

/// Returns the periods in which links are cut.
fn cuts(trace: &Trace) -> Vec<Fault> {
    let mut faults: Vec<Fault> = Vec::new();
    for (number, step) in (1..).zip(&trace.steps) {
        let Cause::Links { cut, .. } = &step.cause else {
            continue;
        };
        if let Some(previous) = faults.last_mut() {
            previous.to.get_or_insert(number);
        }
        if !cut.is_empty() {
            faults.push(Fault {
                kind: "link".to_string(),
                from: number,
                to: None,
                text: "links are cut".to_string(),
                tag: None,
                repair: None,
                servers: Vec::new(),
                cut: cut
                    .iter()
                    .map(|(from, to)| (name(*from), name(*to)))
                    .collect(),
            });
        }
    }
    faults
}
