//! The command line of `check`.

mod bounds;
mod node;
mod search;

use std::path::PathBuf;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, CommandFactory, Parser, Subcommand, ValueEnum};
use raftlab_checker::catalogue::Tier;
use raftlab_cli::Common;
use raftlab_core::Body;

pub use self::bounds::BoundsArgs;
pub use self::node::NodeArgs;
pub use self::search::engine_name;
use self::search::{EngineArgs, SearchArgs};

/// Explores every reachable state of small Raft clusters, and prints the shortest execution that violates a property.
///
/// Without a command, runs all checks with small bounds. This takes two to three minutes on two cores.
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
  check node -- python3 checks/check/examples/raft.py

Exit codes:
   0  VERIFIED, or done
   2  Wrong arguments
   3  INCOMPLETE: no violation, but a limit stopped the search
  12  VIOLATED: a property does not hold
  15  VACUOUS: no violation, but the search missed something that it must reach
  65  Invalid input file, or the program of `check node` failed
  69  No solver for `check prove`
  70  Bug in this program
  74  File or network error";

/// The commands of `check`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List the checks, rules, properties or witnesses, or where features meet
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
    /// Prove that the rules of a step make a cluster of any size safe. Needs z3 or cvc5
    Prove(ProveArgs),
    /// Check that one real server obeys these rules, under every input within some bounds
    Steps(StepsArgs),
    /// Explore your own Raft: a program in any language that speaks JSON lines
    Node(NodeArgs),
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
    /// Pairs of features, and the world in which each pair meets.
    Matrix,
}

/// Arguments of `check run`.
#[derive(Clone, Debug, Default, Args)]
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

/// Arguments of `check prove`.
#[derive(Clone, Debug, Args)]
pub struct ProveArgs {
    /// Leave out this rule of model/spec/RULES.md, and show where the proof fails
    #[arg(long, value_name = "RULE")]
    pub without: Option<String>,
    /// Program of z3 or cvc5 [default: the first of them that is installed]
    #[arg(long, value_name = "PROGRAM")]
    pub solver: Option<PathBuf>,
}

/// Arguments of `check steps`.
#[derive(Clone, Debug, Args)]
pub struct StepsArgs {
    /// Size of the bounds
    #[arg(long, value_parser = one_of(&TIERS[..2]), default_value = "quick")]
    pub tier: Tier,
    /// Disable this rule of the core (see `check list rules`), and print the shortest steps that show it
    #[arg(long, value_name = "RULE")]
    pub without: Option<String>,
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
    #[arg(long, value_name = "KIND", value_parser = PossibleValuesParser::new(Body::NAMES))]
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
#[group(multiple = false)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "one flag for each format, of which one may be given"
)]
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
    /// Tier of the world to open
    #[arg(long, value_parser = one_of(TIERS), default_value = "quick", conflicts_with_all = ["at", "without"])]
    pub tier: Tier,
    /// World to open, counted from 1; `check list -v` lists them
    #[arg(long, value_name = "N", default_value_t = 1, conflicts_with_all = ["at", "without"])]
    pub world: usize,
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

/// Returns the flags of the subcommand as they were typed, each after a space. `--world` is left out, because each
/// world has its own command, and so are the options of all commands.
pub fn typed_flags(matches: &ArgMatches) -> String {
    let (Some((name, matches)), cli) = (matches.subcommand(), Cli::command()) else {
        return String::new();
    };
    let typed = cli
        .find_subcommand(name)
        .into_iter()
        .flat_map(clap::Command::get_arguments)
        .filter_map(|flag| {
            let (id, name) = (
                flag.get_id().as_str(),
                flag.get_long().filter(|name| *name != "world")?,
            );
            matches
                .value_source(id)
                .filter(|source| *source == ValueSource::CommandLine)?;
            let value = matches
                .get_raw(id)?
                .next()
                .filter(|_| flag.get_action().takes_values());
            let gap = if flag.is_require_equals_set() {
                "="
            } else {
                " "
            };
            Some(value.map_or(format!(" --{name}"), |value| {
                format!(" --{name}{gap}{}", value.display())
            }))
        });
    typed.collect()
}

/// The values of a flag: the name, the meaning and the help text of each.
type Choices<T> = &'static [(&'static str, T, &'static str)];

const SWITCH: Choices<bool> = &[("on", true, "On"), ("off", false, "Off")];

const TIERS: Choices<Tier> = &[
    (
        "quick",
        Tier::Quick,
        "Two minutes for all checks, on two cores",
    ),
    (
        "deep",
        Tier::Deep,
        "Fifteen minutes for all checks, and 4 GiB",
    ),
    (
        "long",
        Tier::Long,
        "Worlds that do not fit into that; some fill all memory",
    ),
];

/// Returns a parser for a flag with few values.
fn one_of<T: Copy + Send + Sync>(choices: Choices<T>) -> impl TypedValueParser<Value = T> {
    let names = choices
        .iter()
        .map(|(name, _, help)| PossibleValue::new(name).help(help));
    let value = |typed: String| {
        choices
            .iter()
            .find(|(name, ..)| *name == typed)
            .map(|(_, value, _)| *value)
    };
    PossibleValuesParser::new(names).try_map(move |typed| value(typed).ok_or("unknown value"))
}

/// Parses `I/N`, with I from 1 to N.
fn shard(text: &str) -> Result<(u64, u64), String> {
    let parts = text
        .split_once('/')
        .and_then(|(i, n)| Some((i.parse().ok()?, n.parse().ok()?)));
    parts.filter(|(i, n)| (1..=*n).contains(i)).ok_or_else(|| {
        format!("`{text}` is not a part such as 1/4; the parts are 1/4, 2/4, 3/4 and 4/4")
    })
}
