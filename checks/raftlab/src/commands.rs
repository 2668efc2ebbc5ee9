//! The commands of `raftlab`. Most of them have a module of the same name, with their arguments. The other modules are:
//!
//! | module | contents |
//! |---|---|
//! | [`start`] | starts a run on any backend, and prints it as it happens |
//! | [`settings`] | the options that change a cluster |
//! | [`live`] | `demo`, `up`, and the commands that control a running cluster |
//! | `help` | the help text, and suggestions for words that are not commands |

pub(crate) mod clean;
mod compare;
mod drill;
mod help;
pub mod live;
mod report;
mod run;
pub mod settings;
pub mod start;

use std::io::{Write, stdout};

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use raftlab_common::{Failure, exit};
use raftlab_terminal::console::{self, Console};
pub(crate) use raftlab_terminal::random_seed;
use raftlab_terminal::rundir::following_latest;
use raftlab_terminal::{Common, Uses, WriteOut};

use self::start::BackendKind;
use crate::random::{self, RandomArgs};
use crate::serve::{self, ServeArgs};

/// Runs Raft clusters, injects faults into them, and explains what happened.
#[derive(Debug, Parser)]
#[command(
    name = "raftlab",
    version,
    max_term_width = 100,
    arg_required_else_help = true
)]
#[command(mut_arg("dir", |dir| dir.help(DIR_HELP)))]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    common: Common,
}

const DIR_HELP: &str =
    "Directory for this run's files [default: a new one in runs/, or that of the running cluster]";

#[derive(Debug, Subcommand)]
enum Command {
    /// Watch real servers survive faults, then inject your own
    Demo(live::DemoArgs),
    /// Run a scenario (a scripted test), or list the built-in ones
    Run(run::RunArgs),
    /// Open the course, where you break a simulated cluster by hand
    Serve(ServeArgs),
    /// Compare the runs of two scenarios, or of two settings
    Compare(compare::CompareArgs),
    /// Start a cluster of real processes, with a live web dashboard
    Up(live::UpArgs),
    /// Inject a fault, start client load, or add or remove a server
    #[command(after_help = help::DO_EXAMPLES, after_long_help = help::lines())]
    Do {
        /// The action, written like a line of a scenario file. You can leave out `do`, as in `raftlab kill leader`
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        line: Vec<String>,
    },
    /// Show the role of each server, and the active faults
    Status,
    /// Stop the cluster, check the run for violations, and write a report
    Down,
    /// Read from, write to and administer a cluster, like etcdctl
    Client,
    /// Practise diagnosing an incident from its metrics
    Drill(drill::DrillArgs),
    /// Inject random faults under load, and check that Raft recovers
    Random(RandomArgs),
    /// Check a recorded run again, and rewrite its report
    Report(report::ReportArgs),
    /// Delete old runs
    Clean(clean::CleanArgs),
    /// Print a completion script for a shell
    #[command(hide = true)]
    Completions { shell: clap_complete::Shell },
    /// Print the manual page
    #[command(hide = true)]
    Man,
    /// Print the page of the course, without its WebAssembly module
    #[command(hide = true)]
    Page,
    /// A scenario line without `do`, or a mistake.
    #[command(external_subcommand)]
    Other(Vec<String>),
}

impl Command {
    /// Returns the common options that this command obeys.
    fn uses(&self) -> Uses {
        const ONE_RUN: Uses = Uses {
            formats: &[WriteOut::Json],
            ..Uses::ALL
        };
        const SEVERAL_RUNS: Uses = Uses {
            formats: &[],
            ..Uses::ALL
        };

        match self {
            Command::Run(args) => match args.scenario.as_deref() {
                Some("all") => SEVERAL_RUNS,
                Some(_) => ONE_RUN,
                None => Uses::NONE,
            },
            Command::Random(args) if args.on != BackendKind::Sim => ONE_RUN,
            Command::Demo(_) | Command::Up(_) => ONE_RUN,
            Command::Compare(_) | Command::Random(_) => SEVERAL_RUNS,
            Command::Do { .. } | Command::Other(_) | Command::Status | Command::Down => Uses {
                seed: false,
                ..ONE_RUN
            },
            // Their argument `DIR` has the same name as the option, so the parser gives its value to both.
            Command::Serve(_) | Command::Report(_) => Uses {
                dir: true,
                ..Uses::NONE
            },
            Command::Drill(args) => Uses {
                seed: args.number.is_none(),
                ..Uses::NONE
            },
            // It has its own message about options.
            Command::Client => Uses::ALL,
            Command::Clean(_) | Command::Completions { .. } | Command::Man | Command::Page => {
                Uses::NONE
            }
        }
    }
}

/// Parses the command line, and runs the command. Returns the exit code.
///
/// # Errors
///
/// If the command fails before its verdict.
pub fn main() -> Result<u8, Failure> {
    let program = following_latest(Cli::command());
    let matches = help::grouped(program).get_matches();
    let Cli { command, common } =
        Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    common.refuse_unused(command.uses())?;
    console::log_to_stderr(&common, &["off", "info", "debug"]);

    let common = &common;
    let console = &Console::new(common);

    match command {
        Command::Serve(args) => serve::serve(&args, console),
        Command::Run(args) => run::run(&args, common, console),
        Command::Demo(args) => live::demo(&args, common, console),
        Command::Compare(args) => compare::compare(&args, common, console),
        Command::Up(args) => live::up(&args, common, console),
        Command::Do { line } | Command::Other(line) => live::execute(&line, common, console),
        Command::Status => live::send(crate::live::control::STATUS, common, console),
        Command::Down => live::send("down", common, console),
        Command::Drill(args) => drill::drill(&args, common, console),
        Command::Random(args) if args.on != BackendKind::Sim => live::soak(&args, common, console),
        Command::Random(args) => random::random(&args, common, console),
        Command::Report(args) => report::report(args, console),
        Command::Clean(args) => clean::clean(&args, console),
        // If `client` is the first argument, the program has handled it before calling this function. So this arm is
        // reached only if an option came first.
        Command::Client => Err(Failure::usage("write `client` before all options")),
        Command::Completions { shell } => {
            clap_complete::generate(shell, &mut Cli::command(), "raftlab", &mut stdout());
            Ok(exit::OK)
        }
        Command::Page => {
            stdout().write_all(raftlab_course::page().as_bytes())?;
            Ok(exit::OK)
        }
        Command::Man => {
            raftlab_terminal::help::manual(&help::whole(Cli::command()), &mut stdout())?;
            Ok(exit::OK)
        }
    }
}
