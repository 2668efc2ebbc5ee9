//! The command line of `check`.

mod cluster;
mod reads;
mod search;

use std::path::PathBuf;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use raftlab_checker::catalogue::Tier;
use raftlab_cli::Common;
use raftlab_core::Features;
use raftlab_model::{Bounds, Disk, FEATURES, NetworkKind};
use raftlab_units::Failure;

pub use self::cluster::ClusterArgs;
pub use self::reads::{ReadArgs, ReadModeArg};
pub use self::search::{EngineArgs, SearchArgs, Switch};

/// Explores every reachable state of small Raft clusters, and prints the shortest execution that violates a property.
///
/// Without a command, runs all checks with small bounds. This takes about two minutes on two cores.
#[derive(Debug, Parser)]
#[command(name = "check", version, after_help = EXAMPLES, max_term_width = 100)]
pub struct Cli {
    /// Command to run.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Options of all commands.
    #[command(flatten)]
    pub common: Common,
}

const EXAMPLES: &str = "\
Examples:
  check                        Run all checks
  check list                   List the checks
  check run election           Run one check
  check weaken persist-vote    Disable a rule of Raft and see what breaks
  check replay counterexamples/commit-own-term.trace

Exit codes:
   0  VERIFIED, or done
   2  Wrong arguments
   3  INCOMPLETE: no violation, but a limit stopped the search
  12  VIOLATED: a property does not hold
  15  VACUOUS: no violation, but the search missed something that it must reach
  65  Invalid input file
  70  Bug in this program
  74  File or network error";

/// The commands of `check`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List the checks, rules, properties or witnesses
    List {
        /// Kind of list
        #[arg(value_enum, default_value_t)]
        what: Listed,
    },
    /// Run one check or all of them, optionally with other bounds
    Run(RunArgs),
    /// Disable a rule of Raft and print the shortest execution that breaks it
    Weaken(WeakenArgs),
    /// Test random executions of a cluster that is too large to explore completely
    Random(RandomArgs),
    /// Replay a recorded counterexample and draw it
    Replay(ReplayArgs),
    /// Browse the states of a check in stateright's web Explorer
    Explore(ExploreArgs),
    /// Print a shell completion script
    Completions {
        /// Shell to print completions for
        shell: clap_complete::Shell,
    },
    /// Print the manual page
    Man,
}

/// Kinds of lists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Listed {
    /// Checks: what is explored.
    #[default]
    Checks,
    /// Rules of Raft that can be disabled.
    Rules,
    /// Properties that must hold.
    Properties,
    /// Witnesses: situations that a search must reach.
    Witnesses,
}

/// Bounds that replace those of the check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "Bounds")]
pub struct BoundsArgs {
    /// Number of servers
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=9))]
    pub servers: Option<u64>,
    /// Number of servers that are voters at the start; the others can join later
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=9))]
    pub initial_voters: Option<u64>,
    /// Highest term; a server in this term starts no other election
    #[arg(long, value_name = "N")]
    pub max_term: Option<u64>,
    /// Maximum number of election timeouts
    #[arg(long, value_name = "N")]
    pub max_timeouts: Option<u32>,
    /// Maximum number of client commands
    #[arg(long, value_name = "N")]
    pub max_proposals: Option<u32>,
    /// Maximum number of client commands that are sent again
    #[arg(long, value_name = "N")]
    pub max_resends: Option<u32>,
    /// Maximum number of heartbeat rounds
    #[arg(long, value_name = "N")]
    pub max_heartbeats: Option<u32>,
    /// Maximum number of retry rounds, in which a leader resends entries to lagging followers
    #[arg(long, value_name = "N")]
    pub max_retries: Option<u32>,
    /// Maximum number of crashes; a crashed server restarts at once
    #[arg(long, value_name = "N")]
    pub max_crashes: Option<u32>,
    /// Maximum number of leadership transfers
    #[arg(long, value_name = "N")]
    pub max_transfers: Option<u32>,
    /// Maximum number of membership changes
    #[arg(long, value_name = "N")]
    pub max_changes: Option<u32>,
    /// Maximum number of log compactions
    #[arg(long, value_name = "N")]
    pub max_compactions: Option<u32>,
    /// Maximum number of log entries that one snapshot chunk covers
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub max_chunk: Option<u32>,
    /// Maximum number of log entries in one message
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub max_entries: Option<u32>,
    /// Moment at which disk writes become durable
    #[arg(long, value_enum, value_name = "KIND")]
    pub disk: Option<DiskArg>,
    /// Faults of the network
    #[arg(long, value_enum, value_name = "KIND")]
    pub network: Option<NetworkArg>,
    /// Skip no steps that a correct server would make redundant (many more states); also lets removed servers rejoin
    #[arg(long)]
    pub unreduced: bool,
    /// Optional features of Raft.
    #[command(flatten)]
    pub features: FeatureArgs,
    /// Reads and clocks.
    #[command(flatten)]
    pub reads: ReadArgs,
}

/// Optional features of Raft. A flag enables one; `=off` disables one that the check enables.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "Features")]
pub struct FeatureArgs {
    /// Ask for pre-votes before an election (dissertation 9.6)
    #[arg(long, value_enum, value_name = "WHEN", num_args = 0..=1, require_equals = true, default_missing_value = "on")]
    pub pre_vote: Option<Switch>,
    /// Leaders that do not hear from a majority step down (dissertation 6.2)
    #[arg(long, value_enum, value_name = "WHEN", num_args = 0..=1, require_equals = true, default_missing_value = "on")]
    pub check_quorum: Option<Switch>,
    /// Servers that hear from a leader ignore vote requests (dissertation 4.2.3)
    #[arg(long, value_enum, value_name = "WHEN", num_args = 0..=1, require_equals = true, default_missing_value = "on")]
    pub disregard_votes: Option<Switch>,
}

/// Durability of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DiskArg {
    /// Writes are durable immediately.
    Atomic,
    /// After a separate sync step; a crash before it can lose writes.
    Buffered,
}

/// Faults of the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum NetworkArg {
    /// Messages can be lost, delayed, reordered and duplicated.
    Set,
    /// Messages can be lost, delayed and reordered.
    Bag,
    /// Messages can be lost and delayed.
    Ordered,
}

/// Arguments of `check run`.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// Name of a check, or `all`
    pub check: String,
    /// Size of the clusters and bounds to explore
    #[arg(long, value_parser = one_of(TIERS), default_value = "quick")]
    pub tier: Tier,
    /// Explore only this one of the check's worlds (clusters with bounds), counted from 1
    #[arg(long, value_name = "N")]
    pub world: Option<usize>,
    /// Bounds.
    #[command(flatten)]
    pub bounds: BoundsArgs,
    /// Search options.
    #[command(flatten)]
    pub search: SearchArgs,
}

/// Arguments of `check weaken`.
#[derive(Clone, Debug, Args)]
pub struct WeakenArgs {
    /// Name of a rule or of a known bug, or `all`
    pub rule: String,
    /// Save the counterexample in the --gallery directory, and update the README.md there
    #[arg(long)]
    pub write: bool,
    /// Directory of the saved counterexamples, one for each rule
    #[arg(long, value_name = "DIR", default_value = "counterexamples")]
    pub gallery: PathBuf,
    /// Search options. Each world is searched by one thread.
    #[command(flatten)]
    pub engine: EngineArgs,
}

/// Arguments of `check random`.
#[derive(Clone, Debug, Args)]
pub struct RandomArgs {
    /// Name of a check; its largest world is used unless you set other bounds
    pub check: String,
    /// Disable this rule, and use the small cluster in which that causes a violation
    #[arg(long, value_name = "RULE")]
    pub without: Option<String>,
    /// Number of random walks; with --shard, the total of all machines
    #[arg(long, value_name = "N", default_value_t = 2_000)]
    pub runs: u64,
    /// Maximum number of steps in one walk
    #[arg(long, value_name = "N", default_value_t = 200)]
    pub max_steps: usize,
    /// Take only part I of N, to divide the walks among N machines: 1/4 to 4/4
    #[arg(long, value_name = "I/N", value_parser = shard, default_value = "1/1")]
    pub shard: (u64, u64),
    /// Exit with 0 if no violation is found. The default is 3 (incomplete), because random walks can miss states
    #[arg(long)]
    pub allow_incomplete: bool,
    /// Bounds.
    #[command(flatten)]
    pub bounds: BoundsArgs,
}

/// Arguments of `check replay`.
#[derive(Clone, Debug, Args)]
pub struct ReplayArgs {
    /// Trace file
    pub file: PathBuf,
    /// Draw only the first N steps
    #[arg(long, value_name = "N")]
    pub to: Option<usize>,
    /// Continue at random after the last step (see --seed), for up to N steps
    #[arg(long = "continue", value_name = "N", num_args = 0..=1, default_missing_value = "20")]
    pub continue_for: Option<usize>,
    /// Hide this server, such as n3; can be repeated
    #[arg(long, value_name = "SERVER")]
    pub hide: Vec<String>,
    /// Draw only messages of this kind, such as RequestVote; can be repeated
    #[arg(long, value_name = "KIND")]
    pub only: Vec<String>,
    /// File to write, or - for standard output [default: standard output; on a terminal, TRACE.html for --html, and TRACE.svg
    /// for --svg]
    #[arg(long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Output format; text by default.
    #[command(flatten)]
    pub format: FormatArgs,
}

/// Output format of a replay.
#[derive(Clone, Debug, Args)]
#[group(multiple = false)]
#[expect(clippy::struct_excessive_bools, reason = "one flag for each format, of which one may be given")]
pub struct FormatArgs {
    /// Draw an SVG picture
    #[arg(long)]
    pub svg: bool,
    /// Write a self-contained web page that plays the execution
    #[arg(long)]
    pub html: bool,
    /// Write a Mermaid sequence diagram
    #[arg(long)]
    pub mermaid: bool,
    /// Write the events that the web page plays, as JSON
    #[arg(long)]
    pub json: bool,
}

/// Arguments of `check explore`.
#[derive(Clone, Debug, Args)]
pub struct ExploreArgs {
    /// Name of a check
    pub check: String,
    /// Disable this rule, and use the small cluster in which that causes a violation
    #[arg(long, value_name = "RULE", conflicts_with = "at")]
    pub without: Option<String>,
    /// Address to listen on
    #[arg(long, default_value = "127.0.0.1:3000")]
    pub addr: String,
    /// Start at the end of this trace
    #[arg(long, value_name = "FILE")]
    pub at: Option<PathBuf>,
    /// Bounds.
    #[command(flatten)]
    pub bounds: BoundsArgs,
}

impl BoundsArgs {
    /// Returns `bounds` with the given flags applied.
    ///
    /// # Errors
    ///
    /// Fails if there are more initial voters than servers.
    pub fn over(&self, bounds: &Bounds) -> Result<Bounds, Failure> {
        let bounds = Bounds {
            servers: self
                .servers
                .map_or(bounds.servers, |servers| usize::try_from(servers).unwrap_or(bounds.servers)),
            initial_voters: self
                .initial_voters
                .map_or(bounds.initial_voters, |voters| usize::try_from(voters).ok()),
            max_term: self.max_term.unwrap_or(bounds.max_term),
            max_timeouts: self.max_timeouts.or(bounds.max_timeouts),
            max_proposals: self.max_proposals.unwrap_or(bounds.max_proposals),
            max_resends: self.max_resends.unwrap_or(bounds.max_resends),
            max_heartbeats: self.max_heartbeats.unwrap_or(bounds.max_heartbeats),
            max_retries: self.max_retries.unwrap_or(bounds.max_retries),
            max_crashes: self.max_crashes.unwrap_or(bounds.max_crashes),
            max_transfers: self.max_transfers.unwrap_or(bounds.max_transfers),
            max_config_changes: self.max_changes.unwrap_or(bounds.max_config_changes),
            max_compactions: self.max_compactions.unwrap_or(bounds.max_compactions),
            max_chunk: self.max_chunk.map_or(bounds.max_chunk, |entries| entries as usize),
            max_entries: self.max_entries.map_or(bounds.max_entries, |entries| entries as usize),
            disk: self.disk.map_or(bounds.disk, DiskArg::into),
            network: self.network.map_or(bounds.network, NetworkArg::into),
            unreduced: self.unreduced || bounds.unreduced,
            features: self.features.over(bounds.features),
            ..bounds.clone()
        };
        if let Some(voters) = bounds.initial_voters.filter(|voters| *voters > bounds.servers)
            && self.initial_voters.is_some()
        {
            let servers = bounds.servers;
            return Err(Failure::usage(format!(
                "--initial-voters {voters} is too large: there are only {servers} servers"
            )));
        }
        Ok(self.reads.over(&bounds))
    }
}

impl From<DiskArg> for Disk {
    fn from(disk: DiskArg) -> Disk {
        match disk {
            DiskArg::Atomic => Disk::Atomic,
            DiskArg::Buffered => Disk::Buffered,
        }
    }
}

impl From<NetworkArg> for NetworkKind {
    fn from(network: NetworkArg) -> NetworkKind {
        match network {
            NetworkArg::Set => NetworkKind::Set,
            NetworkArg::Bag => NetworkKind::Bag,
            NetworkArg::Ordered => NetworkKind::Ordered,
        }
    }
}

impl BoundsArgs {
    /// Returns the given flags as they are typed, each after a space.
    pub fn flags(&self) -> String {
        let name = |value: Option<String>| value.map(|name| name.to_lowercase());
        let given = [
            ("servers", self.servers.map(|n| n.to_string())),
            ("initial-voters", self.initial_voters.map(|n| n.to_string())),
            ("max-term", self.max_term.map(|n| n.to_string())),
            ("max-timeouts", self.max_timeouts.map(|n| n.to_string())),
            ("max-proposals", self.max_proposals.map(|n| n.to_string())),
            ("max-resends", self.max_resends.map(|n| n.to_string())),
            ("max-heartbeats", self.max_heartbeats.map(|n| n.to_string())),
            ("max-retries", self.max_retries.map(|n| n.to_string())),
            ("max-crashes", self.max_crashes.map(|n| n.to_string())),
            ("max-transfers", self.max_transfers.map(|n| n.to_string())),
            ("max-changes", self.max_changes.map(|n| n.to_string())),
            ("max-compactions", self.max_compactions.map(|n| n.to_string())),
            ("max-chunk", self.max_chunk.map(|n| n.to_string())),
            ("max-entries", self.max_entries.map(|n| n.to_string())),
            ("disk", name(self.disk.map(|disk| format!("{disk:?}")))),
            ("network", name(self.network.map(|network| format!("{network:?}")))),
        ];
        given.iter().fold(String::new(), |flags, (name, value)| flags + &flag(name, value.as_ref()))
            + if self.unreduced { " --unreduced" } else { "" }
            + &self.features.flags()
            + &self.reads.flags()
    }
}

impl FeatureArgs {
    /// Returns the flags in the order of [`FEATURES`].
    fn given(self) -> [Option<Switch>; FEATURES.len()] {
        [self.pre_vote, self.check_quorum, self.disregard_votes]
    }

    fn over(self, mut features: Features) -> Features {
        for ((_, feature), given) in FEATURES.iter().zip(self.given()) {
            if let Some(given) = given {
                *feature(&mut features) = given == Switch::On;
            }
        }
        features
    }

    fn flags(self) -> String {
        let given = FEATURES.iter().zip(self.given()).filter_map(|((name, _), given)| Some((name, given?)));
        given.fold(String::new(), |flags, (name, given)| {
            flags + " --" + name + if given == Switch::On { "" } else { "=off" }
        })
    }
}

const TIERS: &[(&str, Tier, &str)] =
    &[("quick", Tier::Quick, "Seconds for each world"), ("deep", Tier::Deep, "Minutes for each world")];

/// Returns a parser for a flag with few values. Each choice is a name, its value, and its help text.
fn one_of<T: Copy + Send + Sync>(
    choices: &'static [(&'static str, T, &'static str)],
) -> impl TypedValueParser<Value = T> {
    let names = choices.iter().map(|(name, _, help)| PossibleValue::new(name).help(help));
    let value = |typed: String| choices.iter().find(|(name, ..)| *name == typed).map(|(_, value, _)| *value);
    PossibleValuesParser::new(names).try_map(move |typed| value(typed).ok_or("unknown value"))
}

fn flag(name: &str, value: Option<impl std::fmt::Display>) -> String {
    value.map_or(String::new(), |value| format!(" --{name} {value}"))
}

/// Parses `512MiB`, `8GiB`, or a plain number of bytes.
fn bytes(text: &str) -> Result<u64, String> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    let unit = match &text[digits.len()..] {
        "" | "B" => 1,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1 << 30,
        unit => return Err(format!("`{unit}` is not a unit of memory; use KiB, MiB or GiB")),
    };
    let count: u64 = digits.parse().map_err(|_| format!("`{text}` is not a size such as 512MiB or 8GiB"))?;
    count.checked_mul(unit).ok_or_else(|| format!("`{text}` is too large"))
}

/// Parses `I/N`, with I from 1 to N.
fn shard(text: &str) -> Result<(u64, u64), String> {
    let parts = text.split_once('/').and_then(|(i, n)| Some((i.parse().ok()?, n.parse().ok()?)));
    parts
        .filter(|(i, n)| (1..=*n).contains(i))
        .ok_or_else(|| format!("`{text}` is not a part such as 1/4; the parts are 1/4, 2/4, 3/4 and 4/4"))
}
