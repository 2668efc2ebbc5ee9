//! The commands of `check`. Each returns the exit code of its verdict.

mod ask;
mod explore;
mod list;
mod logs;
mod prove;
mod replay;
mod run;
mod weaken;

use std::path::Path;

use clap::CommandFactory;
use raftlab_common::{Failure, Verdict, exit, os, text};
use raftlab_suites::search::{Cancellation, catching_panics};
use raftlab_terminal::console::Console;
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::REPORT;
use raftlab_terminal::{Common, WriteOut, help, random_seed};
use raftlab_traces::gallery;
use serde_json::Value;

use crate::cli::{Cli, Command, CommandLine};
use crate::report::verdict_line;
use crate::search::Search;

/// Options, console and seed that all commands share.
struct Context {
    common: Common,
    console: Console,
    /// The command with its own options.
    line: CommandLine,
    /// Seed from the command line, or a random one.
    seed: u64,
    /// Signal that Ctrl-C and `--for` give.
    cancellation: Cancellation,
}

/// Runs the command from the command line, and returns the exit code.
pub(crate) fn dispatch(
    cli: Cli,
    line: CommandLine,
    cancellation: Cancellation,
) -> Result<u8, Failure> {
    let Cli {
        command,
        no_damage_search,
        common,
    } = cli;
    if no_damage_search && command.is_some() {
        return Err(Failure::usage(
            "--no-damage-search belongs to plain `check`, or after `check run`",
        ));
    }

    let seed = common.seed.unwrap_or_else(random_seed);
    let context = &Context {
        console: Console::new(&common),
        common,
        line,
        seed,
        cancellation,
    };

    // A bug in a property or in this program must end with a verdict, too.
    let has_verdict = matches!(command, None | Some(Command::Run(_) | Command::Weaken(_)));
    let result = catching_panics(|| execute(command, no_damage_search, context));
    if has_verdict
        && result
            .as_ref()
            .is_err_and(|failure| failure.exit == exit::INTERNAL)
    {
        let line = verdict_line(
            Verdict::Error,
            Verdict::Error.explanation(),
            &context.console,
        );
        context.print(WriteOut::Table, &line);
    }
    result
}

fn execute(
    command: Option<Command>,
    no_damage_search: bool,
    context: &Context,
) -> Result<u8, Failure> {
    // A command with a verdict returns its own exit code. The others succeed unless they return an error.
    match command {
        None => return run::suite(no_damage_search, context),
        Some(Command::Run(args)) => return run::run(&args, context),
        Some(Command::Weaken(args)) => return weaken::weaken(&args, context),
        Some(Command::Ask(args)) => return ask::ask(&args, context),
        Some(Command::Prove(args)) => return prove::prove(&args, context),
        Some(Command::Logs(args)) => return logs::logs(&args, context),
        Some(Command::Replay(args)) => return replay::replay(&args, context),
        Some(Command::Explore(args)) => explore::explore(&args, context)?,
        Some(Command::List { what }) => list::list(what, context),
        Some(Command::Completions { shell }) => {
            clap_complete::generate(shell, &mut Cli::command(), "check", &mut std::io::stdout());
        }
        Some(Command::Man) => help::manual(&Cli::command(), &mut std::io::stdout())?,
    }
    Ok(exit::OK)
}

impl Context {
    /// Returns the search that a command `line` describes. Ctrl-C cancels it.
    fn search(&self, line: &CommandLine) -> Result<Search, Failure> {
        let mut search = Search::new(line, self.seed)?;
        search.plan.cancellation = self.cancellation.child();

        // The guided search gives the same answer each time, unless the user chooses another seed. It may follow the
        // jobs that a violation has cancelled, so it has a signal of its own.
        search.random.plan.seed = self.common.seed.unwrap_or(0);
        search.random.plan.cancellation = self.cancellation.clone();
        Ok(search)
    }

    /// Prints text if the output has this format.
    fn print(&self, format: WriteOut, text: &str) {
        if self.common.write_out == format {
            self.console.print(text);
        }
    }

    /// Adds verdict and exit code to a report, saves it, and prints it if JSON is asked for. Returns the exit code.
    fn finish(&self, dir: &RunDir, report: Value, verdict: Verdict) -> Result<u8, Failure> {
        let allows_incomplete = false;
        self.finish_allowing(dir, report, verdict, allows_incomplete)
    }

    /// Like [`Context::finish`], but with `allows_incomplete`, an incomplete search exits with 0.
    fn finish_allowing(
        &self,
        dir: &RunDir,
        mut report: Value,
        verdict: Verdict,
        allows_incomplete: bool,
    ) -> Result<u8, Failure> {
        let exit = if verdict == Verdict::Incomplete && allows_incomplete {
            exit::OK
        } else {
            verdict.exit()
        };
        report["verdict"] = verdict.to_string().into();
        report["exit"] = exit.into();

        let json = format!("{report:#}\n");
        dir.write(REPORT, &json)?;
        self.print(WriteOut::Json, &json);
        Ok(exit)
    }
}

/// Reads a trace from a file. A bare name that is no file stands for the gallery's counterexample of that name.
pub(crate) fn read_trace(path: &Path) -> Result<String, Failure> {
    let name = path.to_string_lossy();
    if path.is_file() || name.contains(['.', '/', '\\']) {
        return text::read_input(path);
    }
    Ok(gallery::trace(&name)?.to_string())
}

/// Returns the failure for a file with invalid content.
pub(crate) fn invalid(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::data(format!("{}: {why}", path.display()))
}

/// Fails if writing the file `output` would replace the command's own `input`.
fn keep_input(input: &Path, output: &Path, remedy: &str) -> Result<(), Failure> {
    if os::is_same_file(input, output) {
        let input = input.display();
        return Err(Failure::usage(format!(
            "this would replace {input}, which the command reads: {remedy}"
        )));
    }
    Ok(())
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    std::fs::write(path, text).map_err(|error| Failure::at(path, &error))
}
