//! `raftlab-others node`: checks a Raft that runs in another process, with [`raftlab_any_language`].

use std::io::IsTerminal;
use std::path::Path;

use raftlab_any_language::Remote;
use raftlab_common::Failure;
use raftlab_common::format::counted;
use raftlab_node::raft::{Listener, Summary, Violation};
use raftlab_terminal::console::{Console, fit, open_in_browser};
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::{Common, WriteOut, random_seed};
use serde_json::{Value, json};

use crate::flags::NodeArgs;

/// Shows a check and its results.
struct Printer<'a> {
    write_out: WriteOut,
    console: &'a Console,
}

impl Printer<'_> {
    /// Prints text if the output has this format.
    fn print(&self, format: WriteOut, text: &str) {
        if self.write_out == format {
            self.console.print(text);
        }
    }
}

/// Explores the program, and prints the result.
pub fn node(args: &NodeArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let printer = &Printer {
        write_out: common.write_out,
        console,
    };
    let dir = RunDir::create(common.dir.as_deref(), "node")?;
    let check = args.check(common.seed.unwrap_or_else(random_seed));
    let summary = raftlab_any_language::check(args.options(), &check, printer)?;
    show_all(&summary.violations, &dir, args, printer)?;

    let mut lines = summary.lines();
    if let Some(gravest) = summary.violations.first()
        && gravest.panic.is_some()
    {
        printer.print(WriteOut::Table, &fit(&(lines.join("\n") + "\n")));
        return Err(Failure::data(gravest.describe()));
    }

    let (verdict, sentences) = summary.conclude();
    let painted = console.verdict(verdict);
    lines.push(format!(
        "VERDICT {painted}  {}\n",
        sentences.join("\n        ")
    ));
    if common.write_out != WriteOut::Json {
        printer.console.print(&fit(&lines.join("\n")));
    }

    let mut report = summary_json(&summary, check.seed);
    report["verdict"] = json!(verdict.to_string());
    report["exit"] = json!(verdict.exit());
    let json = format!("{report:#}\n");
    dir.write("report.json", &json)?;
    printer.print(WriteOut::Json, &json);
    Ok(verdict.exit())
}

impl Listener for Printer<'_> {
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
    printer: &Printer,
) -> Result<(), Failure> {
    for (number, violation) in (1..).zip(violations) {
        let file = match number {
            1 => "counterexample.html".to_string(),
            _ => format!("counterexample-{number}.html"),
        };
        let page = dir.write(&file, &raftlab_viewer::page(&violation.stream))?;
        show(violation, &page, printer);

        if number == 1 && !args.no_open && std::io::stdout().is_terminal() {
            open_in_browser(page);
        }
    }
    Ok(())
}

/// Prints the steps to a violation, and the path of the page that plays them.
fn show(violation: &Violation, page: &Path, printer: &Printer) {
    let mark = printer.console.red("✗");
    let description = violation.describe();
    let headline = description.lines().next().unwrap_or_default();
    let steps = fit(&format!("{mark} {headline}\n\n{}", violation.trace()));
    let servers = counted(violation.stream.servers.len(), "server");
    let text = format!(
        "{steps}\n\ncluster {servers}\npage    {}\n\n",
        page.display()
    );
    printer.print(WriteOut::Table, &text);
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
