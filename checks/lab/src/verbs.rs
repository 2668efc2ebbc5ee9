//! The subcommands of `lab`.
//!
//! | module | contents |
//! |---|---|
//! | [`cli`] | the command line |
//! | `run` | `lab run`: one scenario or all of them |
//! | `live` | commands that start a cluster of processes, or control one that is running |
//! | `start`, [`supervise`] | a run from its start to its verdict, on any backend |
//! | [`control`], [`status`] | the socket through which other commands reach a run |
//! | `assignment` | `lab assignment`: a learner's hand-in |
//! | `clean` | `lab clean`: deletes old runs |
//! | `capture` | `lab run all --capture`: the evidence in the repository |
//! | `compare` | two runs side by side |
//! | `drill` | incidents as metrics and logs alone |

mod assignment;
mod capture;
pub(crate) mod clean;
pub mod cli;
mod compare;
pub mod control;
mod drill;
mod live;
mod run;
mod start;
pub mod status;
pub mod supervise;

use clap::{CommandFactory, Parser, Subcommand};
use raftlab_check::cli::Common;
use raftlab_check::console::Console;
use raftlab_check::failure::Failure;

use self::assignment::AssignmentArgs;
use self::clean::CleanArgs;
use self::cli::{
    ChaosArgs, CompareArgs, DemoArgs, DiagnoseArgs, DrillArgs, LoadArgs, MemberArgs, On, Passed, ReportArgs,
    RunArgs, UpArgs, Which,
};
use self::start::Start;
use crate::diagnose::{alerts, diagnose};
use crate::random::{self, RandomArgs};
use crate::scenario::library;
use crate::serve::{self, ServeArgs};

/// Runs Raft clusters, injects faults into them, and checks what they recorded.
#[derive(Debug, Parser)]
#[command(name = "lab", version, after_help = EXITS, max_term_width = 120)]
pub struct Cli {
    /// Command.
    #[command(subcommand)]
    pub verb: Verb,
    /// Options of every command.
    #[command(flatten)]
    pub common: Common,
}

const EXITS: &str = "Exit codes: 0 success · 2 usage · 3 interrupted, or undecided · 12 safety violated · 13 the cluster did not recover · \
                     15 vacuous · 20 an expectation failed · 21 a fault never took effect · 22 two runs of one seed differ · 23 history not \
                     linearizable · 24 a process differs from the replay of its core · 25 linearizability not decided in time · 65 invalid \
                     input, or incomplete journals · 69 no cluster is running, or it has no leader · 70 internal error · 74 input or output \
                     failed";

/// A command.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Start a cluster of real processes that runs until `lab down` or Ctrl-C, then check the run
    Up(UpArgs),
    /// Send requests to the running cluster
    Load(LoadArgs),
    /// Inject a fault into the running cluster, or repair one
    Chaos(ChaosArgs),
    /// Add a server to the running cluster
    Add(MemberArgs),
    /// Remove a server from the running cluster
    Remove(MemberArgs),
    /// Add servers until the running cluster has this many voters
    Grow(MemberArgs),
    /// Transfer leadership to another server
    MoveLeader(MemberArgs),
    /// Stop the running cluster, check the run, and exit with the code of the verdict
    Down(Which),
    /// Run a one-minute demonstration on real processes: crashes, partitions, slow disks, wrong clocks, a new server
    Demo(DemoArgs),
    /// Run a scenario in the simulator or on real processes
    Run(RunArgs),
    /// Run two scenarios, or one with different settings, with the same seed, and compare them in a table
    Compare(CompareArgs),
    /// Write a page that shows each guarantee of Raft at work, with evidence, and check such a page
    Assignment(AssignmentArgs),
    /// Delete old runs in runs/
    Clean(CleanArgs),
    /// Open the web lab: break a simulated cluster by hand, in a browser
    Serve(ServeArgs),
    /// Inject random faults under load, into many simulated clusters or one real one, and check that they recover
    Random(RandomArgs),
    /// List the built-in scenarios
    List,
    /// Find the cause of an incident from metrics and logs, with the evidence for and against it
    Diagnose(DiagnoseArgs),
    /// Print Prometheus alerts for the causes that `lab diagnose` names
    Alerts {
        /// System that Prometheus monitors
        #[arg(default_value = "etcd", value_parser = alerts::SYSTEMS)]
        system: String,
    },
    /// Practise: get an incident as metrics and logs alone, and find its cause
    Drill(DrillArgs),
    /// Check a run again and rewrite its report, or check the journals of servers that were started by hand
    Report(ReportArgs),
    /// Run one server, as the program `node`
    Node(Passed),
    /// Query or change a cluster, as the program `ctl`
    Ctl(Passed),
    /// Print a completion script for a shell
    Completions {
        /// Shell to print completions for
        shell: clap_complete::Shell,
    },
    /// Print the manual page
    Man,
}

/// Runs the command. Returns the exit code.
///
/// # Errors
///
/// If the command fails before its verdict.
pub fn dispatch(cli: Cli) -> Result<u8, Failure> {
    let Cli { verb, common } = cli;
    let console = Console::new(&common);
    match verb {
        Verb::Up(args) => live::up(&args, &common, &console),
        Verb::Load(args) => live::load(&args, &common, &console),
        Verb::Chaos(args) => live::chaos(&args, &common, &console),
        Verb::Add(MemberArgs { what, which }) => live::member("add", &what, &which, &common, &console),
        Verb::Remove(MemberArgs { what, which }) => live::member("remove", &what, &which, &common, &console),
        Verb::Grow(MemberArgs { what, which }) => live::member("grow", &what, &which, &common, &console),
        Verb::MoveLeader(MemberArgs { what, which }) => {
            live::member("move-leader", &what, &which, &common, &console)
        }
        Verb::Down(which) => live::down(&which, &common, &console),
        Verb::Demo(args) => {
            let start = Start::scenario(On::Udp, "lab demo".into(), library::find("demo")?)?;
            start.run(&args.run, &common, &console)
        }
        Verb::Run(args) if args.capture.is_some() => capture::all(&args, &common, &console),
        Verb::Run(args) => run::run(&args, &common, &console),
        Verb::Compare(args) => compare::compare(&args, &common, &console),
        Verb::Drill(args) => drill::drill(&args, &common, &console),
        Verb::Assignment(args) => assignment::assignment(&args, &common, &console),
        Verb::Clean(args) => clean::clean(&args, &console),
        Verb::Serve(args) => serve::serve(&args, &console),
        Verb::Random(args) if args.on != On::Sim => live::soak(&args, &common, &console),
        Verb::Random(args) => random::random(&args, &common, &console),
        Verb::List => live::list(&console),
        Verb::Diagnose(args) => diagnose(&args.what, args.lasts, &common, &console),
        Verb::Alerts { system } => {
            console.print(&alerts::alerts(&system));
            Ok(0)
        }
        Verb::Report(args) => live::report(&args, &console),
        // The program `lab` handles these two before it parses anything.
        Verb::Node(_) | Verb::Ctl(_) => {
            Err(Failure::usage("write `node` or `ctl` first: lab node …, lab ctl …"))
        }
        Verb::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "lab", &mut script);
            console.print(&String::from_utf8_lossy(&script));
            Ok(0)
        }
        Verb::Man => {
            let mut page = Vec::new();
            let rendered = clap_mangen::Man::new(Cli::command()).render(&mut page);
            rendered.map_err(|error| Failure::io(format!("the page: {error}")))?;
            console.print(&String::from_utf8_lossy(&page));
            Ok(0)
        }
    }
}
