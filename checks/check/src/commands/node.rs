//! `check node`: explores a Raft that runs in another process. `NODE.md` specifies what that process reads and writes.

mod process;
mod protocol;
mod remote;

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::sync::Arc;
use std::time::Instant;

use raftlab_checker::search::INTERRUPTED;
use raftlab_cli::WriteOut;
use raftlab_cli::console::{fit, open_in_browser};
use raftlab_cli::rundir::RunDir;
use raftlab_explorer::{Discovery, Error, Nodes, Reductions, Report, explore};
use raftlab_units::format::grouped;
use raftlab_units::{Failure, Verdict};
use serde_json::json;

use self::remote::{Program, Remote};
use super::Context;
use crate::cli::NodeArgs;
use crate::report::{mark, paint};

type Cluster = Nodes<Remote>;

/// Explores the program, and prints the result.
pub(super) fn node(args: &NodeArgs, context: &Context) -> Result<u8, Failure> {
    let dir = RunDir::create(context.common.out.as_deref(), "node")?;
    let began = Instant::now();
    let mut limits = BTreeMap::from([("timeout", 3), ("propose", 1), ("restart", 0)]);
    limits.extend(args.max.iter().map(|(name, max)| (name.as_str(), *max)));

    let program = Program::new(args);
    let nodes = cluster(args, &limits, Arc::clone(&program));
    let report = search(args, &nodes, &program, context)?;

    // A limit for an input that the program never offers is probably a typo.
    let offered = program.inputs();
    let is_unused = |name: &str| name != "restart" && limits[name] > 0 && !offered.contains(name);
    let unused = args.max.iter().find(|(name, _)| is_unused(name));
    let (verdict, why) = conclude(&report, unused.map(|(name, _)| name));

    // The line of bounds also lists the inputs that the program offers, but that were never allowed to happen.
    for name in &offered {
        limits.entry(name).or_insert(0);
    }
    let mut lines = vec![bounds_line(args, &limits), search_line(&report, began)];
    let mut json = json!({
        "schema": "raftlab-node/1",
        "states": report.progress.states,
        "reductions": report.reductions,
    });

    if let Some(violation) = report.violations().next() {
        let headline = format!("{} {why}\n\n", mark(verdict, &context.console));
        context.print(WriteOut::Table, &fit(&headline));
        show(violation, &nodes, &dir, args, context)?;

        // A violation has a message if the program has crashed.
        let steps = violation.path.len();
        if let Some(crash) = &violation.message {
            return Err(Failure::data(format!("in step {steps}, {crash}")));
        }
        json["violation"] = json!({"property": violation.property, "steps": steps});
    } else {
        lines.extend(caveats(&report));
    }

    let painted = paint(verdict, &context.console);
    lines.push(format!("VERDICT {painted}  {why}\n"));
    if context.common.write_out != WriteOut::Json {
        context.console.print(&fit(&lines.join("\n")));
    }
    context.finish(&dir, json, verdict)
}

fn bounds_line(args: &NodeArgs, limits: &BTreeMap<&str, u32>) -> String {
    let limits: Vec<_> = limits
        .iter()
        .map(|(name, max)| format!("{name}={max}"))
        .collect();
    format!("bounds  {} servers · {}", args.servers, limits.join(" "))
}

fn search_line(report: &Report<Cluster>, began: Instant) -> String {
    let states = grouped(report.progress.states);
    let seconds = began.elapsed().as_secs_f64();
    let order = if report.reductions.term_order {
        " · in term order"
    } else {
        ""
    };
    format!("search  {states} states · {seconds:.1} s{order}")
}

/// Returns lines about a search without a violation: why it may not have ended, or what its verdict leaves out.
fn caveats(report: &Report<Cluster>) -> Vec<String> {
    let mut lines = Vec::new();
    if report.is_complete() {
        for name in &report.unchecked {
            lines.push(format!("note    not checked, for lack of data: {name}"));
        }
        for assumption in &report.assumptions {
            lines.push(format!("assumes {assumption}"));
        }
    } else {
        for field in &report.growing {
            lines.push(format!("note    {field}"));
        }
    }
    lines
}

/// Returns a cluster of the program's nodes. Inputs without a limit never happen.
fn cluster(args: &NodeArgs, limits: &BTreeMap<&str, u32>, program: Arc<Program>) -> Cluster {
    let mut nodes = Nodes::new(args.servers, move |id| program.start(id))
        .raft()
        .restarts(limits["restart"]);
    for (&name, max) in limits {
        let name = name.to_string();
        nodes = nodes.limit(*max, move |input| input.name() == name);
    }
    nodes
        .limit(0, |_| true)
        .network(args.network)
        .audit_executions(args.audit)
}

/// Searches in term order if the program meets all premises, and otherwise without it.
fn search(
    args: &NodeArgs,
    nodes: &Cluster,
    program: &Program,
    context: &Context,
) -> Result<Report<Cluster>, Failure> {
    let console = &context.console;
    // The outer error is a fatal fault of the program. The inner result is the explorer's, and a second search may
    // get past its error.
    let run = |reductions| {
        // More threads would only wait for the same processes.
        let explorer = explore(nodes)
            .threads(1)
            .timeout(args.timeout)
            .reductions(reductions)
            .interrupt(&INTERRUPTED);
        let result = explorer
            .on_progress(|now| console.progress(|| format!("{} states", grouped(now.states))))
            .run();
        match program.failure.get() {
            Some(why) => Err(Failure::data(why)),
            None => Ok(result),
        }
    };

    let term_order = args.term_order != Some(false);
    let mut result = run(Reductions {
        term_order,
        all_premises: true,
        ..Reductions::ALL
    })?;
    if let Err(Error::NotOrdered(why) | Error::Unconfirmed(why) | Error::Panicked(why)) = &result {
        let summary = why.split(['\n', '(']).next().unwrap_or_default().trim_end();
        console.note(&format!(
            "note    searching again without term order (see NODE.md): {summary}"
        ));
        result = run(Reductions::REPLIES)?;
    }

    result.map_err(|error| match error {
        Error::View(example) => {
            Failure::data(format!("the view lacks a variable that matters: {example}"))
        }
        other => Failure::data(other.to_string()),
    })
}

/// Returns the verdict and its reason. `unused` is a name from `--max` that no input has.
fn conclude(report: &Report<Cluster>, unused: Option<&String>) -> (Verdict, String) {
    let why = if let Some(Discovery { property, path, .. }) = report.violations().next() {
        format!("“{property}” is violated in step {}", path.len())
    } else if let Some(limit) = report.limit {
        format!("no violation before a limit ({limit:?}). Lower --max, or raise --timeout")
    } else if let Some(name) = unused {
        return (
            Verdict::Vacuous,
            format!("no view offers the input `{name}` of --max"),
        );
    } else if let Some(vacuity) = report.vacuities().first() {
        format!("{vacuity}. Try other limits with --max")
    } else {
        "no execution within these bounds violates a property".to_string()
    };
    (report.verdict(), why)
}

/// Prints the steps to a violation, and writes and opens the page that plays them.
fn show(
    violation: &Discovery<Cluster>,
    nodes: &Cluster,
    dir: &RunDir,
    args: &NodeArgs,
    context: &Context,
) -> Result<(), Failure> {
    let stream = violation.stream(nodes);
    let mut lines = Vec::new();
    for event in &stream.events {
        lines.push(format!("{:4}  {}", event.at, event.label));
        for (name, state) in &event.after {
            let log: Vec<_> = state
                .log
                .iter()
                .map(|entry| format!("{}@{}", entry.index, entry.term))
                .collect();
            lines.push(format!(
                "        {name}: {}, term {}, log [{}], commit {}",
                state.role.name(),
                state.term,
                log.join(" "),
                state.commit
            ));
        }
    }
    context.print(WriteOut::Table, &(fit(&lines.join("\n")) + "\n\n"));

    let page = dir.write("counterexample.html", &raftlab_viewer::page(&stream))?;
    context.print(WriteOut::Table, &format!("page    {}\n", page.display()));
    if !args.no_open && std::io::stdout().is_terminal() {
        open_in_browser(page);
    }
    Ok(())
}
