//! The command line of `check`.

mod bounds;
mod node;
mod search;

use std::path::PathBuf;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, CommandFactory, Parser, Subcommand, ValueEnum};
use raftlab_common::Failure;
use raftlab_core::Body;
use raftlab_terminal::Common;
use raftlab_worlds::catalogue::Tier;
use raftlab_worlds::search::{Engine, Plan};

pub use self::bounds::BoundsArgs;
pub use self::node::NodeArgs;
pub use self::search::engine_name;
use self::search::{ENGINES, EngineArgs, SearchArgs};

/// Checks the Raft core for bugs, by exploring every state that a small cluster can reach.
///
/// If a state violates a property, such as "at most one leader per term", `check` prints the execution that leads to it.
///
/// Without a command, `check` tests one server with all features on, and then explores the worlds of all checks. That
/// takes under a minute on two cores. A check covers one topic, such as elections or crashes. A world is a small cluster
/// with bounds, such as 3 servers, 2 terms and 1 crash.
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
  check node -- python3 checks/others/any-language/raft.py

Exit codes:
   0  VERIFIED, or the command succeeded
   2  The arguments are wrong
   3  INCOMPLETE: no violation was found, but a limit stopped the search
  12  VIOLATED: a property does not hold
  15  VACUOUS: no violation was found, but the search missed a situation that it must reach
  65  An input file is invalid, or the program given to `check node` failed
  69  `check prove` found no solver
  70  This program has a bug
  74  A file or network operation failed";

/// The commands of `check`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List the checks, the rules that can be disabled, the properties, and more
    List {
        /// Kind of list
        #[arg(value_enum, default_value_t)]
        what: Listed,
    },
    /// Run one check or all of them, optionally with other bounds
    Run(RunArgs),
    /// Disable a rule of Raft, and print the shortest execution that goes wrong without it
    Weaken(WeakenArgs),
    /// Test random executions of a cluster that is too large to explore completely
    Random(RandomArgs),
    /// Prove with an SMT solver that a cluster of any size is safe
    ///
    /// Model checking only covers small clusters. For larger ones, model/proof/OBLIGATIONS.md lists the conditions that a server must
    /// follow in each step. This command proves that any cluster that follows them is safe, and `check steps` tests our
    /// implementation against the same conditions. It needs z3 or cvc5.
    Prove(ProveArgs),
    /// Test one server under any input, against its properties and the obligations of `check prove`
    ///
    /// With all features on, this command tries a sample of the inputs, guided by what it has not seen yet. With few
    /// features, it tries every input within small bounds. It also lets a leader repair long logs.
    Steps(StepsArgs),
    /// Check your own Raft implementation, written in any language
    ///
    /// Your program runs one node, and exchanges lines of JSON with `check`, which explores every state that a small
    /// cluster of such nodes can reach.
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
    /// The checks, and what each of them explores
    #[default]
    Checks,
    /// The rules of Raft that `check weaken` can disable
    Rules,
    /// The properties that must hold
    Properties,
    /// The situations that a search must reach to prove anything
    Witnesses,
}

/// Arguments of `check run`.
#[derive(Clone, Debug, Default, Args)]
pub struct RunArgs {
    /// Name of a check, or `all`
    pub check: String,
    /// Size of the clusters and bounds to explore
    #[arg(long, value_parser = one_of(TIERS), default_value = "quick")]
    pub tier: Tier,
    /// Explore only world N of the check, counted from 1; `check list -v` lists the worlds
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
    /// Search engine
    #[arg(long, value_parser = one_of(ENGINES), default_value = "raftlab", conflicts_with = "write")]
    pub engine: Engine,
    /// Turn off all reductions. stateright's engines then use no result of ours
    #[arg(long, conflicts_with = "write")]
    pub unreduced: bool,
    /// Search options. Each world is searched by one thread.
    #[command(flatten)]
    pub search: EngineArgs,
}

impl WeakenArgs {
    /// Returns the plan of each search. Fails if the engine does not support one of the flags.
    pub fn plan(&self) -> Result<Plan, Failure> {
        let search = SearchArgs {
            engine: self.engine,
            common: self.search.clone(),
            ..SearchArgs::default()
        };
        search.check_flags(1)?;

        Ok(Plan {
            engine: self.engine,
            ..self.search.plan()
        })
    }
}

/// Arguments of `check prove`.
#[derive(Clone, Debug, Args)]
pub struct ProveArgs {
    /// Leave out this proof obligation (see model/proof/OBLIGATIONS.md), and show where the proof fails without it
    #[arg(long, value_name = "OBLIGATION")]
    pub without: Option<String>,
    /// Path of the z3 or cvc5 program [default: the first of them that is installed]
    #[arg(long, value_name = "PROGRAM")]
    pub solver: Option<PathBuf>,
}

/// Arguments of `check steps`.
#[derive(Clone, Debug, Args)]
pub struct StepsArgs {
    /// Size of the bounds
    #[arg(long, value_parser = one_of(TIERS), default_value = "quick")]
    pub tier: Tier,
    /// Disable this rule of the core (see `check list rules`), and print an execution that reveals the change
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
    /// Take only part I of the walks, to divide them among N machines. For four machines, use 1/4 to 4/4
    #[arg(long, value_name = "I/N", value_parser = shard, default_value = "1/1")]
    pub shard: Shard,
    /// Exit with 0 if no violation is found. The default is 3 (incomplete), because random walks can miss states
    #[arg(long)]
    pub allow_incomplete: bool,
    /// Bounds.
    #[command(flatten)]
    pub bounds: BoundsArgs,
}

/// One of several equal parts of the random walks.
#[derive(Clone, Copy, Debug)]
pub struct Shard {
    /// Number of this part, counted from 1.
    part: u64,
    parts: u64,
}

impl Shard {
    /// Returns whether the walk with this number belongs to the part.
    pub fn contains(self, walk: u64) -> bool {
        walk % self.parts == self.part - 1
    }
}

/// Arguments of `check replay`.
#[derive(Clone, Debug, Args)]
pub struct ReplayArgs {
    /// Trace file
    pub file: PathBuf,
    /// Draw only the first N steps
    #[arg(long, value_name = "N")]
    pub to: Option<usize>,
    /// After the last step, take up to N more steps at random (see --seed)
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
    let cli = Cli::command();
    let Some((name, matches)) = matches.subcommand() else {
        return String::new();
    };
    let Some(subcommand) = cli.find_subcommand(name) else {
        return String::new();
    };

    subcommand
        .get_arguments()
        .filter(|flag| flag.get_long() != Some("world"))
        .filter_map(|flag| as_typed(flag, matches))
        .collect()
}

/// Returns a flag with its value, after a space. `None` if it was not on the command line.
fn as_typed(flag: &Arg, matches: &ArgMatches) -> Option<String> {
    let name = flag.get_long()?;
    let id = flag.get_id().as_str();
    if matches.value_source(id) != Some(ValueSource::CommandLine) {
        return None;
    }

    match matches.get_raw(id)?.next() {
        Some(value) if flag.get_action().takes_values() => {
            let gap = if flag.is_require_equals_set() {
                "="
            } else {
                " "
            };
            Some(format!(" --{name}{gap}{}", value.display()))
        }
        _ => Some(format!(" --{name}")),
    }
}

/// The values of a flag: the name, the meaning and the help text of each.
type Choices<T> = &'static [(&'static str, T, &'static str)];

const SWITCH: Choices<bool> = &[("on", true, "On"), ("off", false, "Off")];

const TIERS: Choices<Tier> = &[
    (
        "quick",
        Tier::Quick,
        "Small bounds. All checks take about a minute on two cores",
    ),
    (
        "deep",
        Tier::Deep,
        "Larger bounds. All checks take about ten minutes and 2 GiB",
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
fn shard(text: &str) -> Result<Shard, String> {
    if let Some((part, parts)) = text.split_once('/')
        && let (Ok(part), Ok(parts)) = (part.parse(), parts.parse())
        && (1..=parts).contains(&part)
    {
        return Ok(Shard { part, parts });
    }
    Err(format!(
        "`{text}` is not a part such as 1/4; the parts are 1/4, 2/4, 3/4 and 4/4"
    ))
}
