//! Arguments of the subcommands of `raftlab`.

use std::fmt;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use raftlab_judge::journals::IncarnationId;
use raftlab_node::journal;

use raftlab_live::processes::etcd::Etcd;
use raftlab_live::processes::hashicorp::Hashicorp;
use raftlab_live::processes::node::Node;
use raftlab_live::processes::{Launcher, Live};

/// Arguments of `raftlab up`.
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
    /// Whether to save the servers' metrics pages and logs: see [`Samples::Scrapes`](raftlab_runner::recording::Samples).
    #[arg(skip)]
    pub is_scraped: bool,
    /// Directory of a run that is part of a larger command.
    #[arg(skip)]
    pub dir: Option<PathBuf>,
    /// Do not record the servers' inputs (journals): saves disk space, but they cannot be replayed and checked
    #[arg(long)]
    pub no_record: bool,
    /// Keep the servers' data directories, and recordings above 20 MB, even if nothing went wrong
    #[arg(long)]
    pub keep_data: bool,
    /// Additional flags for each server, such as `-- --read-mode lease`: see `raftlab server --help`
    #[arg(last = true, value_name = "NODE FLAGS")]
    pub flags: Vec<String>,
}

/// Arguments of `raftlab run`.
#[derive(Clone, Debug, Default, Args)]
#[command(after_long_help = super::help::lines())]
pub struct RunArgs {
    /// File, name of a built-in scenario, or `all` of them; without it, they are listed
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
    /// Change the scenario: a flag of `raftlab server`, such as pre-vote=off, or servers=5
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
    /// Returns the launcher of these servers. `None` for the simulator, which needs no processes.
    pub fn launcher(self) -> Option<&'static dyn Launcher> {
        match self {
            On::Sim => None,
            On::Udp => Some(&Live::<Node>(PhantomData)),
            On::Etcd => Some(&Live::<Etcd>(PhantomData)),
            On::Hashicorp => Some(&Live::<Hashicorp>(PhantomData)),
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

/// Arguments of `raftlab compare`.
#[derive(Clone, Debug, Args)]
#[command(
    after_help = "≠ marks what differs by more than noise: facts always, numbers of operations by more than 10 % and at \
                  least 5, times by more than 10 % and at least 1 ms, percentages by at least 5."
)]
pub struct CompareArgs {
    /// Scenario: a file, or a name from `raftlab run`
    pub scenario: String,
    /// Second scenario [default: the first one again]
    pub other: Option<String>,
    /// Setting for the first run, as in `raftlab run --set`: pre-vote=off
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// Setting for the second run, written like --set
    #[arg(long, value_name = "KEY=VALUE")]
    pub vs: Vec<String>,
    /// Where the servers run
    #[arg(long, value_enum, default_value_t, value_name = "WHERE")]
    pub on: On,
}

/// Arguments of `raftlab drill`.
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
}

/// Arguments of `raftlab report`.
#[derive(Clone, Debug, Args)]
pub struct ReportArgs {
    /// Directory of a run, or one with the journals of all servers (`node --record DIR`)
    pub dir: PathBuf,
    /// For journals alone: a process that was killed, so its journal may end abruptly. `n1-2` is the second start of n1
    #[arg(long, value_name = "INCARNATION", value_parser = incarnation)]
    pub killed: Vec<IncarnationId>,
}

/// Arguments of `raftlab diagnose`.
#[derive(Clone, Debug, Args)]
pub struct DiagnoseArgs {
    /// Sources: servers, files, directories, or Prometheus servers.
    #[arg(
        required_unless_present = "alerts",
        value_name = "SERVER|FILE|DIR|URL",
        help = "Running servers as host:port, files with their metrics or logs, a directory of such files or of a run, or \
                a Prometheus server as http://HOST:9090/api/v1/query_range"
    )]
    pub what: Vec<String>,
    /// Time to watch running servers
    #[arg(long = "for", value_name = "TIME", default_value = "5s", value_parser = raftlab_units::duration)]
    pub lasts: Duration,
    /// Print Prometheus alerts for the same causes instead
    #[arg(long, value_name = "SYSTEM", value_parser = raftlab_diagnose::SYSTEMS_WITH_ALERTS, conflicts_with = "what")]
    pub alerts: Option<String>,
}

fn incarnation(text: &str) -> Result<IncarnationId, String> {
    let named = journal::named(&format!("{text}{}", journal::SUFFIX));
    named.ok_or_else(|| format!("`{text}` is not an incarnation such as n1-2"))
}
