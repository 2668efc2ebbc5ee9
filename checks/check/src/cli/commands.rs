//! The commands, with the arguments that only they have.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{Args, Parser, Subcommand, ValueEnum};
use raftlab_core::Body;
use raftlab_suites::allowances::Allowance;
use raftlab_suites::catalogue::Tier;
use raftlab_terminal::{Choices, Common, one_of};
use raftlab_traces::gallery::Counterexample;

use super::ask::{ASK_ABOUT, ASK_EXIT_CODES, ASK_GUIDE, AskArgs};
use super::bounds::BoundsArgs;
use super::method::{MethodArgs, RandomArgs, Threads};
use super::names::{Name, PropertyName, Rules, rule};

/// Default of `--gallery`.
pub const GALLERY: &str = "counterexamples/rules";

/// Default of `--addr`.
pub const ADDRESS: &str = "127.0.0.1:3000";

/// Checks the Raft core for bugs, by exploring every state that a small cluster can reach.
///
/// If a state violates a property, such as "at most one leader per term", `check` prints the execution that leads to it.
///
/// A world is a cluster with bounds, such as 3 servers, 2 terms and 1 crash. A suite is a group of worlds on one topic,
/// such as elections. Without a command, `check` runs all suites with small bounds (the quick tier), which takes about a minute.
/// If you have changed the core, it adds a random search of another minute.
#[derive(Debug, Parser)]
#[command(name = "check", version, after_help = EXAMPLES, after_long_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"), max_term_width = 100)]
pub struct Cli {
    /// Command to run.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Do not search for a broken guarantee or a stuck cluster after a violation, or because of --allow
    #[arg(long)]
    pub no_damage_search: bool,
    /// Deviations that plain `check` allows.
    #[command(flatten)]
    pub allow: AllowArgs,
    /// Threads of plain `check`.
    #[command(flatten)]
    pub threads: Threads,
    /// Options of all commands.
    #[command(flatten)]
    pub common: Common,
}

const EXAMPLES: &str = "\
Examples:
  check                              Run all suites
  check run --max-crashes 2          Check a cluster within your own bounds
  check run leader-completeness      Check the Leader Completeness property
  check weaken persist-vote          Disable a rule and see what breaks
  check ask 'a.leader && b.leader'   Ask whether something can happen
  check replay figure-8              Draw a counterexample
  check logs 1,1,1 1,2,2,2 1,1,1,3   Ask whether these logs can occur

New to Raft? `raftlab serve` opens a course; `raftlab demo` runs real servers.";

const EXIT_CODES: &str = "\
Exit codes:
   0  VERIFIED, or the command succeeded
   2  The arguments are wrong
   3  INCOMPLETE: no violation was found, but a limit stopped the search
  12  VIOLATED: a property does not hold
  15  VACUOUS: the search never reached a situation that it is meant to test
  65  An input file is invalid
  69  `check prove` found no solver
  70  This program has a bug
  74  A file or network operation failed";

const RUN_EXAMPLES: &str = "\
Examples:
  check run --servers 3 --max-term 3 --max-crashes 1
  check run --property guarantees --without one-vote-per-term";

const RUN_DETAILS: &str = "\
Only NAME chooses a world: a suite has its own, and a property has one that exercises it. Without a
NAME, the search starts from the default world, also with --property or --without. A bound that you
give replaces only that bound. The first line of the result shows the world that was searched, and
`check list -v` shows those of the suites.

Examples:
  check run --servers 3 --max-term 3 --max-crashes 1
  check run crash --world 2 --max-commands 1
  check run --property guarantees --without one-vote-per-term
  check run --random --property guarantees --for 10m
  check run --max-commands 0 --engine stateright-bfs";

const LOGS_EXAMPLES: &str = "\
Examples:
  check logs 1,1,1 1,2,2,2 1,1,1,3
  check logs 1,2,4 1,2 1,2 1 1,3 --leader n1@4 --down n1
  check logs 1,1,3 - '?'";

/// The commands of `check`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// List the suites of checks, the rules of Raft, or the properties
    List {
        /// Kind of list
        #[arg(value_enum, default_value_t)]
        what: Listed,
    },
    /// Model-check a cluster within your own bounds, or run a built-in suite
    ///
    /// The search visits every reachable state, except those that reductions such as symmetry make redundant, and checks all
    /// safety properties, or those that you name. The number of messages in flight is never limited. The suite `liveness` checks progress.
    ///
    /// The suite `one-server` tests a single server with a sample of arbitrary inputs. It checks that server's properties, and the
    /// per-step rules (proof obligations) that `check prove` assumes.
    ///
    /// If no guarantee is violated, but something else is, a second search looks for the damage: a broken guarantee, or else a
    /// stuck cluster. It works like --random.
    #[command(after_help = RUN_EXAMPLES, after_long_help = RUN_DETAILS)]
    Run(Box<RunArgs>),
    /// Disable a rule of Raft, and show a short counterexample
    ///
    /// The search starts from a small world that is known to expose the violation.
    /// It checks the property that the rule protects, or those that you name. A second search has the rule enabled. The
    /// command exits with 0 if only the first search finds a violation, or with 3 if either search is incomplete.
    Weaken(Box<WeakenArgs>),
    /// Ask whether something can happen in Raft, and get an example
    #[command(long_about = format!("{ASK_ABOUT}\n\n{ASK_GUIDE}"), after_long_help = ASK_EXIT_CODES)]
    #[command(
        after_help = "Without a question, `check ask` shows the variables and some examples."
    )]
    Ask(Box<AskArgs>),
    /// Prove with an SMT solver that Raft's rules (not the code) are safe for any cluster size
    ///
    /// Model checking only covers small clusters. For larger ones, model/proof/OBLIGATIONS.md lists the proof obligations that a server must
    /// meet in each step. This command proves that any cluster that meets them is safe, and `check run one-server` tests our
    /// implementation against the same obligations. It needs the solver z3.
    Prove(ProveArgs),
    /// Ask whether given logs can occur, which servers can be elected, and which entries can be lost
    ///
    /// The answers follow Figure 2 of the Raft paper. If the command finds an execution that produces the logs, it saves a trace,
    /// which `check replay` runs on our Raft implementation. Exits with 0 whether the answer is yes or no, and with 3 if a search
    /// ends without an answer.
    #[command(after_help = LOGS_EXAMPLES)]
    Logs(LogsArgs),
    /// Replay a recorded counterexample and draw it, or test that it is fixed
    ///
    /// Every step is also checked against all guarantees. A trace can have up to 10,000 steps.
    Replay(ReplayArgs),
    /// Browse states and counterexamples in stateright's web Explorer
    ///
    /// The world is chosen as in `check run`. Of a suite, the Explorer opens the first world, or that of --world. Without arguments,
    /// it offers the worlds of the four main properties, each with its rule off and on.
    Explore(Box<ExploreArgs>),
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
    /// The suites, and what each of them explores
    #[default]
    Suites,
    /// The rules of Raft that `check weaken` can disable
    Rules,
    /// The properties that must hold
    Properties,
    /// The situations that a search must reach, such as a truncated log, to show that it has tested something
    Witnesses,
}

/// Arguments of `check run`.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// Suite, and disabled rule.
    #[command(flatten)]
    pub start: StartArgs,
    /// Exit with 0 instead of 3 if the check is incomplete and finds no violation
    #[arg(long, hide_short_help = true)]
    pub allow_incomplete: bool,
    /// Do not search for a broken guarantee or a stuck cluster after a violation, or because of --allow
    #[arg(long, hide_short_help = true)]
    pub no_damage_search: bool,
    /// Allowed deviations.
    #[command(flatten)]
    pub allow: AllowArgs,
    /// Also check your own invariant; can be repeated
    ///
    /// An expression such as 'a.commitIndex <= a.lastIndex' must be true in every state, for every choice of the servers a, b and
    /// c. `check ask` explains the language.
    #[arg(long, value_name = "EXPRESSION")]
    pub always: Vec<String>,
    /// Properties and bounds.
    #[command(flatten)]
    pub subject: SubjectArgs,
    /// Options of the guided random search.
    #[command(flatten)]
    pub random: RandomArgs,
    /// Method.
    #[command(flatten)]
    pub method: MethodArgs,
}

/// The deviations that a user has meant.
#[derive(Clone, Debug, Default, Args)]
pub struct AllowArgs {
    /// Let a change of the design break this; can be repeated
    ///
    /// NAME is an internal invariant, a proof obligation, a liveness property or a witness, but never a guarantee. If `check`
    /// finds no damage, it prints the names that your change needs. With an allowance, it searches for the damage even if
    /// nothing else is broken, unless you give --no-damage-search.
    #[arg(long = "allow", value_name = "NAME", value_parser = Allowance::find)]
    pub allowances: Vec<&'static Allowance>,
}

/// Arguments that choose the starting world by name.
#[derive(Clone, Debug, Default, Args)]
pub struct StartArgs {
    /// A suite, `all`, or a property (see `check list`)
    #[arg(value_name = "NAME")]
    pub name: Option<Name>,
    /// Size of the worlds of the suite or the property [default: quick]
    #[arg(long, value_parser = one_of(TIERS), hide_short_help = true)]
    pub tier: Option<Tier>,
    /// Take only the suite's Nth world, as numbered by `check list -v`
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub world: Option<usize>,
    /// Disable this rule (see `check list rules`)
    #[arg(long, value_name = "RULE", value_parser = rule)]
    pub without: Option<&'static Counterexample>,
}

/// Arguments that say what to check, in every command that searches.
#[derive(Clone, Debug, Default, Args)]
pub struct SubjectArgs {
    /// Check only this property, in the same world; can be repeated
    ///
    /// `check list properties` shows all names. `guarantees` stands for all that clients rely on, and with --random, `progress` for
    /// those that a stuck cluster breaks. Case does not matter, and a dash can stand for a space. If the search never reaches a situation that puts the property to the test, its verdict is VACUOUS.
    #[arg(long = "property", value_name = "NAME")]
    pub properties: Vec<PropertyName>,
    /// Bounds.
    #[command(flatten)]
    pub bounds: BoundsArgs,
}

/// Arguments of `check logs`.
#[derive(Clone, Debug, Args)]
pub struct LogsArgs {
    /// The log of n1, n2 and so on, as the terms of its entries: 1,1,2. Write - for an empty log, '?' for an unknown one,
    /// and _ for a hole in a log
    #[arg(value_name = "LOG", required = true)]
    pub logs: Vec<String>,
    /// Servers that miss the next election, such as n1,n4. They may restart later
    #[arg(long, value_name = "SERVERS", value_delimiter = ',')]
    pub down: Vec<String>,
    /// The latest leader and its term: n1@4 means that n1 leads term 4, and that no later term has had a leader (unless a log has
    /// an entry of one)
    #[arg(long, value_name = "SERVER@TERM")]
    pub leader: Option<String>,
}

/// Arguments of `check weaken`.
#[derive(Clone, Debug, Args)]
pub struct WeakenArgs {
    /// A rule or a known bug (see `check list rules`), one of the four main properties, or `all`
    pub rule: Rules,
    /// Save the counterexample in counterexamples/rules/, in place of the one that this program was built with
    #[arg(long, hide_short_help = true)]
    pub write: bool,
    /// Directory of the saved counterexamples, one for each rule
    #[arg(
        long,
        value_name = "DIR",
        default_value = GALLERY,
        requires = "write",
        hide_short_help = true
    )]
    pub gallery: PathBuf,
    /// Properties and bounds.
    #[command(flatten)]
    pub subject: SubjectArgs,
    /// Method.
    #[command(flatten)]
    pub method: MethodArgs,
}

/// Arguments of `check prove`.
#[derive(Clone, Debug, Args)]
pub struct ProveArgs {
    /// Leave out this proof obligation (see model/proof/OBLIGATIONS.md), and show where the proof fails without it
    #[arg(long, value_name = "OBLIGATION")]
    pub without: Option<String>,
    /// Path of the z3 program [default: z3]
    #[arg(long, value_name = "PROGRAM")]
    pub solver: Option<PathBuf>,
}

/// Arguments of `check replay`.
#[derive(Clone, Debug, Args)]
pub struct ReplayArgs {
    /// A trace file, or the name of a counterexample, such as figure-8
    #[arg(value_name = "TRACE", required = true)]
    pub files: Vec<PathBuf>,
    /// Succeed if none of the traces leads to a violation any more
    ///
    /// The exit code is 12 if a violation is back, and otherwise 65 or 74 if a file cannot be read. A trace that has lost a
    /// step passes with a warning.
    #[arg(long, conflicts_with_all = ["show", "to", "hide", "only", "output", "FormatArgs"])]
    pub fixed: bool,
    /// Show this value for each server after each step, such as 'a.commitIndex'; can be repeated
    ///
    /// `a` stands for each server in turn, and `check ask` explains the language. With -v, each step also lists all fields of
    /// the core that it has changed.
    #[arg(long, value_name = "EXPRESSION")]
    pub show: Vec<String>,
    /// Draw only the first N steps
    #[arg(long, value_name = "N")]
    pub to: Option<usize>,
    /// Hide this server, such as n3; can be repeated
    #[arg(long, value_name = "SERVER")]
    pub hide: Vec<String>,
    /// Draw only messages of this kind, such as RequestVote; can be repeated
    #[arg(long, value_name = "KIND", value_parser = PossibleValuesParser::new(Body::NAMES))]
    pub only: Vec<String>,
    /// File to write, or - for standard output [default: standard output; on a terminal, TRACE.html for --html, and TRACE.svg
    /// for --svg, with a number if another file has that name]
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
    pub events: bool,
}

/// Arguments of `check explore`.
#[derive(Clone, Debug, Args)]
pub struct ExploreArgs {
    /// Suite, and disabled rule.
    #[command(flatten)]
    pub start: StartArgs,
    /// Address or port to listen on
    #[arg(long, default_value = ADDRESS)]
    pub addr: String,
    /// Start at the end of this trace, in its world
    #[arg(long, value_name = "FILE", conflicts_with_all = ["name", "tier", "world", "without", "properties"])]
    pub at: Option<PathBuf>,
    /// Threads.
    #[command(flatten)]
    pub threads: Threads,
    /// Properties and bounds.
    #[command(flatten)]
    pub subject: SubjectArgs,
}

/// The values of `--tier`.
pub const TIERS: Choices<Tier> = &[
    (
        "quick",
        Tier::Quick,
        "Small bounds. All suites take about a minute on two cores",
    ),
    ("deep", Tier::Deep, "Larger bounds, which take far longer"),
];
