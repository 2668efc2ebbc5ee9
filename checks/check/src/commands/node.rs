//! `check node`: checks a Raft that runs in another process, with [`raftlab_any_language`].

use std::io::IsTerminal;
use std::path::Path;

use raftlab_any_language::{Checked, Confirmed, Listener};
use raftlab_common::{Failure, Verdict};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{fit, open_in_browser};
use raftlab_terminal::rundir::RunDir;
use raftlab_viewer::stream::{ServerState, Stream};
use serde_json::{Value, json};

use super::Context;
use crate::cli::NodeArgs;
use crate::report::{mark, paint};

/// Explores the program, and prints the result.
pub(super) fn node(args: &NodeArgs, context: &Context) -> Result<u8, Failure> {
    let dir = RunDir::create(context.common.dir.as_deref(), "node")?;
    let options = args.options(context.seed);
    let Checked {
        summary,
        violations,
        failure,
    } = raftlab_any_language::check(&options, context)?;

    // An error may well follow from a violation, so it does not hide one.
    let violations = show_all(violations, &dir, args, context)?;
    let mut lines = summary.lines();
    let mut json = summary.json();
    let (verdict, sentences) = match violations.first() {
        None => {
            if let Some(why) = failure {
                return Err(Failure::data(why));
            }
            lines.extend(summary.caveats());
            summary.conclude()
        }
        Some(crash) if crash.is_crash() => {
            context.print(WriteOut::Table, &fit(&(lines.join("\n") + "\n")));
            return Err(Failure::data(crash.describe()));
        }
        Some(gravest) => {
            lines.extend(failure.map(|why| format!("note    the check has ended early: {why}")));
            lines.extend(Confirmed::caveats(&violations));
            json["violation"] = violation_json(gravest);
            json["violations"] = violations.iter().map(violation_json).collect();
            (
                Verdict::Violated,
                violations.iter().map(Confirmed::describe).collect(),
            )
        }
    };

    let painted = paint(verdict, &context.console);
    lines.push(format!(
        "VERDICT {painted}  {}\n",
        sentences.join("\n        ")
    ));
    if context.common.write_out != WriteOut::Json {
        context.console.print(&fit(&lines.join("\n")));
    }
    context.finish(&dir, json, verdict)
}

impl Listener for Context {
    fn note(&self, text: &str) {
        self.console.note(text);
    }

    fn progress(&self, describe: &dyn Fn() -> String) {
        self.console.progress(describe);
    }
}

/// Prints the violations, writes a page for each, and opens the first page.
fn show_all(
    found: Vec<(Confirmed, Stream)>,
    dir: &RunDir,
    args: &NodeArgs,
    context: &Context,
) -> Result<Vec<Confirmed>, Failure> {
    let mut violations = Vec::new();
    for (number, (violation, stream)) in (1..).zip(found) {
        let file = match number {
            1 => "counterexample.html".to_string(),
            _ => format!("counterexample-{number}.html"),
        };
        let page = dir.write(&file, &raftlab_viewer::page(&stream))?;
        show(&violation, &stream, &page, context);

        if number == 1 && !args.no_open && std::io::stdout().is_terminal() {
            open_in_browser(page);
        }
        violations.push(violation);
    }
    Ok(violations)
}

/// Prints the steps to a violation, and the path of the page that plays them.
fn show(violation: &Confirmed, stream: &Stream, page: &Path, context: &Context) {
    let mark = mark(Verdict::Violated, &context.console);
    let description = violation.describe();
    let headline = description.lines().next().unwrap_or_default();
    let mut lines = vec![format!("{mark} {headline}\n")];

    for event in &stream.events {
        lines.push(format!("{:4}  {}", event.at, event.label));
        for (name, state) in &event.after {
            lines.push(format!("        {name}: {}", describe(state)));
        }
    }

    let steps = fit(&lines.join("\n"));
    let servers = stream.servers.len();
    let text = format!(
        "{steps}\n\ncluster {servers} servers\npage    {}\n\n",
        page.display()
    );
    context.print(WriteOut::Table, &text);
}

/// Returns the main variables of a server as one line.
fn describe(state: &ServerState) -> String {
    let entries = state.log.iter();
    let log: Vec<_> = entries
        .map(|entry| format!("{}@{}", entry.index, entry.term))
        .collect();

    let mut facts = vec![state.role.name().to_string()];
    facts.push(format!("term {}", state.term));
    facts.extend(state.vote.as_ref().map(|vote| format!("voted for {vote}")));
    facts.push(format!("log [{}]", log.join(" ")));
    facts.push(format!("commit {}", state.commit));
    facts.extend(state.members.clone());
    facts.extend(state.executed.iter().cloned());
    facts.join(", ")
}

fn violation_json(violation: &Confirmed) -> Value {
    json!({"property": violation.property(), "steps": violation.step()})
}
