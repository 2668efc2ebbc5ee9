//! The commands of `raftlab`.
//!
//! | module | contents |
//! |---|---|
//! | [`cli`] | arguments of the commands |
//! | `help` | the help text, and suggestions for words that are not commands |
//! | `run` | `raftlab run`: one scenario or all of them |
//! | [`live`] | commands that start a cluster of processes, or control one that is running |
//! | `start` | a run from its start to its verdict, on any backend |
//! | `assignment` | `raftlab assignment`: a learner's hand-in |
//! | `clean` | `raftlab clean`: deletes old runs |
//! | `capture` | `raftlab run all --capture`: the evidence in the repository |
//! | `compare` | two runs side by side |
//! | `drill` | incidents as metrics and logs alone |

pub(crate) mod clean;
pub mod cli;
pub mod diagnose;
mod help;
pub mod live;
mod run;
pub(crate) mod start;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use raftlab_cli::Common;
use raftlab_cli::console::{self, Console};
use raftlab_units::{Failure, exit};

use self::clean::CleanArgs;
use self::cli::{DiagnoseArgs, On, ReportArgs, RunArgs, RunOptions, UpArgs};
use self::start::Start;
use crate::random::{self, RandomArgs};
use crate::scenario::library;
use crate::serve::{self, ServeArgs};

/// Runs Raft clusters, breaks them, and explains what happened.
#[derive(Debug, Parser)]
#[command(name = "raftlab", version, max_term_width = 100, arg_required_else_help = true)]
#[command(mut_arg("out", |out| out.short(None).long("dir").help(DIR_HELP)))]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    common: Common,
}

const DIR_HELP: &str = "Directory of the run [default: a new one in runs/, or that of the running cluster]";

#[derive(Debug, Subcommand)]
enum Command {
    /// Open the web lab: break a simulated cluster by hand
    Serve(ServeArgs),
    /// Run a scenario, or list the built-in ones
    Run(RunArgs),
    /// Watch real processes survive a minute of faults
    Demo(RunOptions),
    /// Start a cluster of real processes
    Up(UpArgs),
    /// Carry out one scenario line: a fault, a load, a new server
    #[command(after_help = help::lines())]
    Do {
        /// Line of a scenario. `do` can be left out: raftlab kill leader
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        line: Vec<String>,
    },
    /// Show each server's role, and the faults in force
    Status,
    /// Stop the cluster, check its run, and write the report
    Down,
    /// Read, write and administer any cluster, as etcdctl does
    Client,
    /// Find the cause of an incident from metrics and logs
    Diagnose(DiagnoseArgs),
    /// Explore every state of small clusters (the model checker)
    Check,
    /// Inject random faults under load, and check the recovery
    Random(RandomArgs),
    /// Check a recorded run again, and rewrite its report
    Report(ReportArgs),
    /// Delete old runs
    Clean(CleanArgs),
    /// Print a completion script for a shell
    #[command(hide = true)]
    Completions { shell: clap_complete::Shell },
    /// Print the manual page
    #[command(hide = true)]
    Man,
    /// A scenario line without `do`, or a mistake.
    #[command(external_subcommand)]
    Other(Vec<String>),
}

/// Parses the command line, and runs the command. Returns the exit code.
///
/// # Errors
///
/// If the command fails before its verdict.
pub fn main() -> Result<u8, Failure> {
    let matches = help::grouped(Cli::command()).get_matches();
    let Cli { command, common } = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    console::log_to_stderr(&common);
    let (common, console) = (&common, &Console::new(&common));
    let print = |text: &str| {
        console.print(text);
        Ok(exit::OK)
    };
    match command {
        Command::Serve(args) => serve::serve(&args, console),
        Command::Run(args) => run::run(&args, common, console),
        Command::Demo(options) => {
            let start = Start::scenario(On::Udp, "raftlab demo".into(), library::find("demo")?)?;
            start.run(&options, common, console)
        }
        Command::Up(args) => live::up(&args, common, console),
        Command::Do { line } | Command::Other(line) => match help::of_line(&line, &Cli::command())? {
            Some(help) => print(&help),
            None => live::execute(&line.join(" "), common, console),
        },
        Command::Status => live::send(raftlab_live::control::STATUS, common, console),
        Command::Down => live::send("down", common, console),
        Command::Diagnose(DiagnoseArgs { alerts: Some(system), .. }) => {
            print(&raftlab_diagnose::alerts(&system))
        }
        Command::Diagnose(args) => diagnose::diagnose(&args, common, console),
        Command::Random(args) if args.on != On::Sim => live::soak(&args, common, console),
        Command::Random(args) => random::random(&args, common, console),
        Command::Report(args) => live::report(&args, console),
        Command::Clean(args) => clean::clean(&args, console),
        // The program handles these before it parses anything, unless an option precedes them.
        Command::Check | Command::Client => {
            Err(Failure::usage("write `check` or `client` before all options"))
        }
        Command::Completions { shell } => {
            clap_complete::generate(shell, &mut Cli::command(), "raftlab", &mut std::io::stdout());
            Ok(exit::OK)
        }
        Command::Man => {
            let rendered = clap_mangen::Man::new(Cli::command()).render(&mut std::io::stdout());
            rendered.map(|()| exit::OK).map_err(|error| Failure::io(error.to_string()))
        }
    }
}
