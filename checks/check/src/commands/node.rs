//! `check node`: explores a Raft that runs in another process. `NODE.md` specifies what that process reads and writes.
//!
//! | modules | purpose |
//! |---|---|
//! | `protocol`, `process`, `program` | talk to the process, and remember its answers |
//! | `properties`, `rules`, `recovery` | what must hold, and what should be reached |
//! | `remote`, `search` | exhaustive searches by the engine |
//! | `execution`, `archive`, `swarm`, `walks` | guided random walks |
//! | `findings`, `counterexample`, `summary` | the results of both |

mod archive;
mod counterexample;
mod execution;
mod findings;
mod process;
mod program;
mod properties;
mod protocol;
mod recovery;
mod remote;
mod rules;
mod search;
mod summary;
mod swarm;
mod walks;

use std::io::IsTerminal;
use std::path::Path;
use std::sync::{Arc, mpsc};

use raftlab_common::{Failure, Verdict};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{fit, open_in_browser};
use raftlab_terminal::rundir::RunDir;
use raftlab_viewer::stream::Stream;
use serde_json::{Value, json};

use self::counterexample::Confirmed;
use self::findings::{Finding, Findings};
use self::process::Fault;
use self::program::{Identity, Program};
use self::protocol::Input;
use self::remote::Setup;
use self::search::{Bounds, Searcher};
use self::summary::Summary;
use super::Context;
use crate::cli::NodeArgs;
use crate::report::{mark, paint};

/// Number of servers without `--servers`.
const SERVERS: u64 = 3;
/// Share of the walks in the cluster that is also searched.
const USUAL_SHARE: usize = 36;
/// Sizes of the other clusters without `--servers`, and their shares of the walks. Three servers hide some mistakes in
/// counting: their number is odd, and a single answer makes a majority.
const LARGER_CLUSTERS: [(u64, usize); 2] = [(4, 1), (5, 3)];

/// Explores the program, and prints the result.
pub(super) fn node(args: &NodeArgs, context: &Context) -> Result<u8, Failure> {
    check_skipped(args)?;
    let dir = RunDir::create(context.common.out.as_deref(), "node")?;
    let program = Program::new(args, args.servers.unwrap_or(SERVERS), Identity::View);
    search::audit(&program).map_err(Failure::data)?;
    let findings = Arc::new(Findings::new(args));
    let summary = explore(args, &program, &findings, context);

    // An error may well follow from a violation, so it does not hide one.
    let violations = show_all(&findings, &dir, args, context)?;
    let failure = findings.failure.get();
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
        Some(crash) if crash.discovery.message.is_some() => {
            return Err(Failure::data(crash.describe()));
        }
        Some(gravest) => {
            lines.extend(failure.map(|why| format!("note    the check has ended early: {why}")));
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

/// Fails if a text of `--skip` is in the name of no property.
fn check_skipped(args: &NodeArgs) -> Result<(), Failure> {
    for text in &args.skip {
        if properties::named(std::slice::from_ref(text)).is_empty() {
            return Err(Failure::usage(format!(
                "--skip: no property has `{text}` in its name. checks/check/NODE.md lists the properties"
            )));
        }
    }
    Ok(())
}

/// Searches the bounds of `--max`. Without them, searches in stages, and takes random walks at the same time.
fn explore<'a>(
    args: &'a NodeArgs,
    program: &Arc<Program>,
    findings: &Arc<Findings>,
    context: &Context,
) -> Summary<'a> {
    let console = &context.console;
    let mut searcher = Searcher::new(program, findings, console);
    let (search, walked) = if args.max.is_empty() {
        let mut clusters = vec![(Arc::clone(program), USUAL_SHARE)];
        if args.servers.is_none() {
            for (servers, share) in LARGER_CLUSTERS {
                clusters.push((Program::new(args, servers, Identity::View), share));
            }
        }

        // The walks have a thread of their own, so that neither they nor the stages can starve the other.
        let seed = context.seed;
        let (enough, has_enough_walks) = mpsc::channel();
        std::thread::scope(|scope| {
            let walker = scope.spawn(|| walks::run(&clusters, seed, enough, findings, console));
            let search = searcher.stages(&has_enough_walks);
            (search, Some(walker.join().expect("walks do not panic")))
        })
    } else {
        (searcher.exhaust(Bounds::with(&args.max), None), None)
    };

    Summary {
        args,
        servers: program.servers,
        search,
        walked,
        offered: program.inputs(),
        has_unusual_inputs: program.has_view(|view| !view.inputs.iter().all(Input::is_usual)),
        shows_votes: program.has_view(|view| view.raft.vote.is_some()),
    }
}

/// Confirms and prints all findings, the gravest first, and opens the page of that one.
fn show_all(
    findings: &Findings,
    dir: &RunDir,
    args: &NodeArgs,
    context: &Context,
) -> Result<Vec<Confirmed>, Failure> {
    let mut violations = Vec::new();
    for (number, finding) in (1..).zip(findings.gravest_first()) {
        let (violation, stream) = confirm(&finding, args)?;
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

/// Repeats a finding in new processes, without relying on views. Returns the violation, and its events.
fn confirm(finding: &Finding, args: &NodeArgs) -> Result<(Confirmed, Stream), Failure> {
    let program = Program::new(args, finding.servers, Identity::Past);
    match counterexample::confirm(finding, &program) {
        Ok(Some(violation)) => {
            let stream = violation
                .discovery
                .stream(&Setup::new(&program).cluster().restarts(1));
            Ok((violation, stream))
        }
        Ok(None) => Err(Failure::data(format!(
            "a violation of “{}” did not happen again when its steps were repeated. Either the view lacks a variable \
             that matters, or the program is not deterministic. Raise --audit to find out where",
            finding.property
        ))),
        Err(Fault::Exit(why) | Fault::Fatal(why)) => Err(Failure::data(why)),
    }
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

    let steps = fit(&lines.join("\n"));
    let servers = stream.servers.len();
    let text = format!(
        "{steps}\n\ncluster {servers} servers\npage    {}\n\n",
        page.display()
    );
    context.print(WriteOut::Table, &text);
}

fn violation_json(violation: &Confirmed) -> Value {
    json!({"property": violation.discovery.property, "steps": violation.step})
}
