//! `check node`: checks a Raft that runs in another process, with [`raftlab_any_language`].

use std::io::IsTerminal;
use std::path::Path;

use raftlab_any_language::Remote;
use raftlab_common::format::counted;
use raftlab_common::{Failure, Verdict};
use raftlab_engine::raft::{Listener, Summary, Violation};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{fit, open_in_browser};
use raftlab_terminal::rundir::RunDir;
use serde_json::{Value, json};

use super::Context;
use crate::cli::NodeArgs;
use crate::report::{mark, paint};

/// Explores the program, and prints the result.
pub(super) fn node(args: &NodeArgs, context: &Context) -> Result<u8, Failure> {
    let dir = RunDir::create(context.common.dir.as_deref(), "node")?;
    let check = args.check(context.seed);
    let summary = raftlab_any_language::check(args.options(), &check, context)?;
    show_all(&summary.violations, &dir, args, context)?;

    let mut lines = summary.lines();
    if let Some(gravest) = summary.violations.first()
        && gravest.panic.is_some()
    {
        context.print(WriteOut::Table, &fit(&(lines.join("\n") + "\n")));
        return Err(Failure::data(gravest.describe()));
    }

    let (verdict, sentences) = summary.conclude();
    let painted = paint(verdict, &context.console);
    lines.push(format!(
        "VERDICT {painted}  {}\n",
        sentences.join("\n        ")
    ));
    if context.common.write_out != WriteOut::Json {
        context.console.print(&fit(&lines.join("\n")));
    }
    context.finish(&dir, summary_json(&summary, check.seed), verdict)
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
    violations: &[Violation],
    dir: &RunDir,
    args: &NodeArgs,
    context: &Context,
) -> Result<(), Failure> {
    for (number, violation) in (1..).zip(violations) {
        let file = match number {
            1 => "counterexample.html".to_string(),
            _ => format!("counterexample-{number}.html"),
        };
        let page = dir.write(&file, &raftlab_viewer::page(&violation.stream))?;
        show(violation, &page, context);

        if number == 1 && !args.no_open && std::io::stdout().is_terminal() {
            open_in_browser(page);
        }
    }
    Ok(())
}

/// Prints the steps to a violation, and the path of the page that plays them.
fn show(violation: &Violation, page: &Path, context: &Context) {
    let mark = mark(Verdict::Violated, &context.console);
    let description = violation.describe();
    let headline = description.lines().next().unwrap_or_default();
    let steps = fit(&format!("{mark} {headline}\n\n{}", violation.trace()));
    let servers = counted(violation.stream.servers.len(), "server");
    let text = format!(
        "{steps}\n\ncluster {servers}\npage    {}\n\n",
        page.display()
    );
    context.print(WriteOut::Table, &text);
}

fn violation_json(violation: &Violation) -> Value {
    json!({"property": violation.property, "steps": violation.step})
}

/// Returns the results for `report.json`.
fn summary_json(summary: &Summary<Remote>, seed: u64) -> Value {
    let mut json = json!({"schema": "raftlab-node/1", "walks": summary.walked});
    if summary.walked.is_some() {
        json["seed"] = json!(seed);
    }
    if let Some(search) = &summary.search {
        json["servers"] = json!(summary.servers);
        json["bounds"] = json!(search.bounds.0);
        json["finished"] = json!(search.report.is_complete());
        json["states"] = json!(search.report.progress.states);
        json["reductions"] = json!(search.report.reductions);
        json["unreached"] = json!(search.unreached());
    }
    if let Some(gravest) = summary.violations.first() {
        json["violation"] = violation_json(gravest);
        json["violations"] = summary.violations.iter().map(violation_json).collect();
    }
    json
}
