//! Arguments of the subcommands of `lab`.

use std::fmt;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use raftlab_judge::journals::IncarnationId;
use raftlab_node::journal;

use crate::cluster::launcher::Launcher;
use crate::cluster::processes::Live;
use crate::cluster::processes::etcd::Etcd;
use crate::cluster::processes::hashicorp::Hashicorp;
use crate::cluster::processes::node::Node;
use crate::cluster::simulated::Simulator;
use crate::scenario::{self, Group, Load, Verb};

/// Arguments of `lab up`.
#[derive(Clone, Debug, Args)]
pub struct UpArgs {
    /// Initial number of servers
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: u64,
    /// Options of every run.
    #[command(flatten)]
    pub run: RunOptions,
}

/// Options that `up`, `run`, `demo` and `random` share.
#[derive(Clone, Debug, Default, Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent switches")]
pub struct RunOptions {
    /// Whether the run is part of a larger command, so that `runs/latest` does not point to it.
    #[arg(skip)]
    pub is_part: bool,
    /// Whether to save the servers' metrics pages and logs: see [`Samples::Scrapes`](crate::cluster::recording::Samples).
    #[arg(skip)]
    pub is_scraped: bool,
    /// Directory for the files, new or empty [default: runs/TIME-NAME-ID]
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Do not record the servers' inputs (journals): saves disk space, but they cannot be replayed and checked
    #[arg(long)]
    pub no_record: bool,
    /// Keep the servers' data directories, and recordings above 20 MB, even if nothing went wrong
    #[arg(long)]
    pub keep_data: bool,
    /// Additional flags for each server, such as `-- --read-mode lease`: see `lab node --help`
    #[arg(last = true, value_name = "NODE FLAGS")]
    pub flags: Vec<String>,
}

/// Arguments of `lab run`.
#[derive(Clone, Debug, Default, Args)]
#[command(after_long_help = scenario_help())]
pub struct RunArgs {
    /// Scenario: a file, a name from `lab list`, or `all` built-in scenarios
    #[arg(required = true)]
    pub scenario: Option<String>,
    /// Where the servers run
    #[arg(long, value_enum, default_value_t, value_name = "WHERE")]
    pub on: On,
    /// With --on etcd: path of the etcd binary [default: etcd on PATH]
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<String>,
    /// With `all`: number of scenarios at the same time [default: one per processor; 4 with --on udp, 1 with --on etcd or hashicorp]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16))]
    pub jobs: Option<u8>,
    /// With `all`: save the evidence of each scenario in this directory, as text
    #[arg(long, value_name = "DIR", conflicts_with_all = ["set", "jobs", "no_record", "flags"])]
    pub capture: Option<PathBuf>,
    /// Change the scenario: a flag of `lab node`, such as pre-vote=off, or servers=5
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// Run twice, and fail if the results differ (simulator only)
    #[arg(long)]
    pub check_determinism: bool,
    /// Options of every run.
    #[command(flatten)]
    pub run: RunOptions,
}

/// Environment of the servers: the simulator, or processes on this machine, raftlab's own or those of another system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum On {
    /// Simulator, in virtual time
    #[default]
    Sim,
    /// Processes on this machine, over UDP
    Udp,
    /// etcd on this machine
    Etcd,
    /// hashicorp/raft, the library of Consul, on this machine
    Hashicorp,
}

impl On {
    /// Returns the launcher of these servers.
    pub fn launcher(self) -> &'static dyn Launcher {
        match self {
            On::Sim => &Simulator,
            On::Udp => &Live::<Node>(PhantomData),
            On::Etcd => &Live::<Etcd>(PhantomData),
            On::Hashicorp => &Live::<Hashicorp>(PhantomData),
        }
    }

    /// Returns the option `--on` for a command line, after a space. Empty for the simulator, which is the default.
    pub fn typed(self) -> String {
        if self == On::default() { String::new() } else { format!(" --on {self}") }
    }
}

impl fmt::Display for On {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

/// Arguments of `lab compare`.
#[derive(Clone, Debug, Args)]
#[command(
    after_help = "≠ marks what differs by more than noise: facts always, numbers of operations by more than 10 % and at \
                  least 5, times by more than 10 % and at least 1 ms, percentages by at least 5."
)]
pub struct CompareArgs {
    /// Scenario: a file, or a name from `lab list`
    pub scenario: String,
    /// Second scenario [default: the first one again]
    pub other: Option<String>,
    /// Setting for the first run, as in `lab run --set`: pre-vote=off
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// Setting for the second run, written like --set
    #[arg(long, value_name = "KEY=VALUE")]
    pub vs: Vec<String>,
    /// Where the servers run
    #[arg(long, value_enum, default_value_t, value_name = "WHERE")]
    pub on: On,
    /// Directory for both runs, new or empty [default: runs/TIME-compare-ID]
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
}

/// Arguments of `lab drill`.
#[derive(Clone, Debug, Args)]
pub struct DrillArgs {
    /// Number of the incident; without it, all are listed
    pub number: Option<usize>,
    /// Reveal the cause
    #[arg(long, requires = "number")]
    pub answer: bool,
    /// System to run on; etcd and hashicorp have their own list of incidents
    #[arg(long, value_enum, default_value_t, value_name = "WHERE")]
    pub on: On,
    /// With --on etcd: path of the etcd binary [default: etcd on PATH]
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<String>,
    /// Directory for the files, new or empty [default: runs/TIME-drill-ID]
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
}

/// Arguments of `lab demo`.
#[derive(Clone, Debug, Args)]
pub struct DemoArgs {
    /// Options of every run.
    #[command(flatten)]
    pub run: RunOptions,
}

/// Arguments of `lab report`.
#[derive(Clone, Debug, Args)]
pub struct ReportArgs {
    /// Directory of a run, or one with the journals of all servers (`node --record DIR`)
    pub dir: PathBuf,
    /// For journals alone: a process that was killed, so its journal may end abruptly. `n1-2` is the second start of n1
    #[arg(long, value_name = "INCARNATION", value_parser = incarnation)]
    pub killed: Vec<IncarnationId>,
}

/// Arguments of `lab diagnose`.
#[derive(Clone, Debug, Args)]
pub struct DiagnoseArgs {
    /// Sources: servers, files, directories, or Prometheus servers.
    #[arg(
        required = true,
        value_name = "SERVER|FILE|DIR|URL",
        help = "Running servers as host:port, files with their metrics or logs, a directory of such files or of a run, or \
                a Prometheus server as http://HOST:9090/api/v1/query_range"
    )]
    pub what: Vec<String>,
    /// Time to watch running servers
    #[arg(long = "for", value_name = "TIME", default_value = "5s", value_parser = raftlab_units::duration)]
    pub lasts: Duration,
}

/// Option that selects a running cluster.
#[derive(Clone, Debug, Args)]
pub struct Which {
    /// Directory of the running cluster [default: the newest one in runs/]
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
}

/// Arguments of `lab load`.
#[derive(Clone, Debug, Args)]
pub struct LoadArgs {
    /// Number of clients, each with one request at a time
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub clients: u32,
    /// Duration [default: until Ctrl-C]
    #[arg(long = "for", value_name = "TIME", value_parser = raftlab_units::duration)]
    pub lasts: Option<Duration>,
    /// Ratio of reads to writes
    #[arg(long, value_name = "R:W", default_value = "1:1", value_parser = reads)]
    pub reads: (u32, u32),
    /// Number of keys
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub keys: u32,
    /// Maximum number of requests per second, all clients together [default: no limit]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub rate: Option<u32>,
    /// Running cluster.
    #[command(flatten)]
    pub which: Which,
}

/// Arguments of `lab chaos`.
#[derive(Clone, Debug, Args)]
#[command(after_help = chaos_help())]
pub struct ChaosArgs {
    /// Running cluster.
    #[command(flatten)]
    pub which: Which,
    /// Fault, as in scenarios: kill leader
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true, value_name = "WORDS")]
    pub words: Vec<String>,
}

/// Arguments of the commands that change the membership.
#[derive(Clone, Debug, Args)]
pub struct MemberArgs {
    /// Server, such as n4; for `grow`, the number of voters
    pub what: String,
    /// Running cluster.
    #[command(flatten)]
    pub which: Which,
}

/// Arguments that `lab` passes on to the program `node` or `ctl`.
#[derive(Clone, Debug, Args)]
#[command(disable_help_flag = true)]
pub struct Passed {
    /// Arguments of the program
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGUMENTS")]
    pub arguments: Vec<String>,
}

impl LoadArgs {
    /// Returns the load that these arguments describe.
    pub fn load(&self) -> Load {
        let LoadArgs { clients, lasts, reads, keys, rate, .. } = *self;
        Load { clients, lasts, reads, keys, rate }
    }
}

fn scenario_help() -> String {
    format!(
        "Lines of a scenario, where SERVER is n1, leader or follower:\n{}\nFaults and changes:\n{}{}",
        Verb::help(Group::Scenario),
        Verb::help(Group::Fault),
        Verb::help(Group::Member)
    )
}

fn chaos_help() -> String {
    let faults = Verb::help(Group::Fault);
    let width = faults.lines().next().and_then(|line| line.trim_start().find("  ")).unwrap_or(0);
    format!(
        "Faults, where SERVER is n1, leader or follower:\n{faults}  {:width$}  prints the status of the servers and their \
         faults\n\nIn a shell, quote the `|` or write `/` instead: lab chaos partition n1 / n2,n3",
        "status"
    )
}

fn reads(text: &str) -> Result<(u32, u32), String> {
    scenario::ratio(text)
        .ok_or_else(|| format!("`{text}` is not a ratio of reads to writes such as 1:1 or 9:1"))
}

fn incarnation(text: &str) -> Result<IncarnationId, String> {
    let named = journal::named(&format!("{text}{}", journal::SUFFIX));
    named.ok_or_else(|| format!("`{text}` is not an incarnation such as n1-2"))
}
