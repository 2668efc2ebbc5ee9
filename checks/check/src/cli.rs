//! The command line of `check`.

mod bounds;
mod line;
mod method;

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::{Args, Parser, Subcommand, ValueEnum};
use raftlab_core::Body;
use raftlab_suites::catalogue::Tier;
use raftlab_terminal::{Choices, Common, SWITCH, one_of};

pub use self::bounds::{BoundsArgs, Ineffective};
pub use self::line::CommandLine;
pub use self::method::{MethodArgs, RandomArgs, engine_name};

/// Checks the Raft core for bugs, by exploring every state that a small cluster can reach.
///
/// If a state violates a property, such as "at most one leader per term", `check` prints the execution that leads to it.
///
/// A world is a cluster with bounds, such as 3 servers, 2 terms and 1 crash. A suite is a group of worlds on one topic,
/// such as elections. Without a command, `check` runs all suites with small bounds (the quick tier), which takes about a minute.
#[derive(Debug, Parser)]
#[command(name = "check", version, after_help = EXAMPLES, after_long_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"), max_term_width = 100)]
pub struct Cli {
    /// Command to run.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Stop at a broken internal invariant, and do not search for a guarantee that it breaks
    #[arg(long)]
    pub no_damage_search: bool,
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

const ASK_ABOUT: &str = "\
Ask whether something can happen in Raft, and get an example

The search draws its own worlds, and takes random steps in them, guided by the
parts of the question that are true. It has seed 0 unless you give --seed. If
you give bounds, it begins with the world that `check run` would search with
them, and keeps them in each world that it draws. If there is an example, its
steps and bounds are reduced as far as a short search can.";

/// Guide to the variables and operators of a question. `check ask` prints it without an argument, and in its `--help`.
pub const ASK_GUIDE: &str = "\
A question is an expression in CEL (https://cel.dev). a, b and c are different
servers, and `servers` is the list of all. Each server has:

  currentTerm (or term), votedFor, log, commitIndex, lastApplied
                         as in Figure 2 of the paper; votedFor can be null
  nextIndex[b.id], matchIndex[b.id]
                         only at a leader, for the servers of its configuration
  id, leaderId           its own id, and that of the leader that it knows
  role                   \"follower\", \"pre-candidate\", \"candidate\" or \"leader\"
  leader, candidate, follower
                         true if it has that role
  lastIndex, lastTerm    of its last entry, or 0
  snapshotIndex          the last index that its snapshot covers, or 0
  voters, learners       the ids in its latest configuration
  ledTerms               the terms in which it has ever led
  committed              the entries that it knows to be committed, or has ever
                         applied; unlike commitIndex, they survive a crash
  disk.                  what is synced of currentTerm, votedFor, log,
                         lastIndex, lastTerm and snapshotIndex; a crash may
                         leave more
  before.                any of the above before the last step, in which at most
                         one server moves: a.before.term
  restarted              true if the last step was its crash and restart

A log includes its compacted entries, and a.log[1] is the first. An entry has an
index, a term, and a kind: \"no-op\", \"command\" or \"config\". Each leader starts
its term with a no-op. Ids allow only == and !=.

The last step may be one that changes nothing, such as a stale request:

  step.kind              \"delivery\", \"timeout\", \"request\", \"crash\", \"disk\",
                         \"other\", or \"none\" if no server moves
  step.server            the id of the server that has moved
  step.timer             \"election\", \"heartbeat\", \"retry\", \"commit\", \"contact\",
                         \"check-quorum\" or \"transfer\"
  step.request           \"command\", \"read\", \"change\" or \"transfer\"

After a delivery, `message` has a kind, a sender, a receiver and a term. The
receiver has already handled it, so `before` shows the state in which it
arrived. After any other step, message.kind is \"none\". Each kind has more
fields, named as in Figures 2 and 13:

  \"RequestVote\"          candidateId, lastLogIndex, lastLogTerm, transfer
  \"VoteReply\"            voteGranted
  \"PreVote\"              candidateId, lastLogIndex, lastLogTerm
  \"PreVoteReply\"         voteGranted, asked (the term of the request)
  \"AppendEntries\"        leaderId, prevLogIndex, prevLogTerm, entries,
                         leaderCommit, round; a heartbeat has no entries
  \"AppendReply\"          success, round, promise; matched if it is a success,
                         and otherwise prev, hint.index and hint.term
  \"InstallSnapshot\"      leaderId, lastIncludedIndex, lastIncludedTerm, offset,
                         data (its size), done, length, membership.voters and
                         membership.learners
  \"SnapshotReply\"        lastIncludedIndex, lastIncludedTerm, held, refused
  \"NewerTerm\"            none; it is the reply to any request of an earlier term
  \"TimeoutNow\"           none
  \"Removed\"              at.index, at.term

A field that this step or message lacks is unknown: has(message.success) tests
for it. && || exists and all decide without it where they can. A state in which
the whole expression is unknown is skipped.

Each --then adds an expression that must be true after a later step, for the
same a, b and c. `at1` reads the state and the step in which the first one was
true, `at2` those of the second, and so on: a.at1.log, message.at1.term.

A leader may be stale: it leads an old term, and does not know that yet. If you
mean the current one, compare the terms. A bound that you do not give is open,
whatever its default, so write --max-changes 0 for a cluster of fixed members.

Operators:  && || !  == != < <= > >=  + - * / %  x in list  c ? x : y
Lists:      size()  exists(x, …)  all(x, …)  exists_one(x, …)  filter(x, …)
            map(x, …)

A question cannot see the messages in flight. Nor can it speak of liveness or of
stopped servers, because a crashed server restarts at once. For those, use
`check run liveness`, `check logs --down`, or a scenario of `raftlab run`.
In an answer, n1@2 is the server n1 in term 2, and 3@2 is entry 3 of term 2.

Examples:
  check ask 'a.leader && b.term == a.term && b.commitIndex > a.commitIndex'
  check ask 'a.commitIndex < a.before.commitIndex' --max-crashes 0
  check ask 'servers.filter(s, s.candidate).size() == 3'
  check ask 'a.leader && a.term > b.term && b.committed.exists(e,!(e in a.log))'
  check ask 'message.receiver == a.id && message.leaderCommit > a.lastIndex'
  check ask 'a.lastIndex > 0' --then 'a.at1.log.exists(e, !(e in a.log))'
  check ask 'a.leader && a.term > 5' --from figure-8
  check ask --always 'a.commitIndex <= a.lastIndex'
  check ask 'an entry was truncated'           (see `check list witnesses`)";

const ASK_EXIT_CODES: &str = "\
Exit codes:
   0  YES: it can happen
   2  The expression or an option has a mistake
   3  NOT FOUND: no example, or with --always no counterexample, in the searched worlds
      UNDECIDED: the same, but Ctrl-C or --for has ended the search before its default budget
  12  NOT ALWAYS: with --always, there is a counterexample
  65  ERROR: the expression cannot be evaluated in some state, or is unknown in all";

const LOGS_EXAMPLES: &str = "\
Examples:
  check logs 1,1,1 1,2,2,2 1,1,1,3
  check logs 1,2,4 1,2 1,2 1 1,3 --leader n1@4 --down n1
  check logs 1,1,3 - '?'";

/// The commands of `check`.
#[derive(Debug, Subcommand)]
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
    /// If only an internal invariant is broken, a second search looks for the damage: a broken guarantee. It works
    /// like --random.
    #[command(after_help = RUN_EXAMPLES, after_long_help = RUN_DETAILS)]
    Run(Box<RunArgs>),
    /// Disable a rule of Raft, and show a short counterexample
    ///
    /// The search starts from a small world that is known to expose the violation.
    /// It checks the property that the rule protects, or those that you name. It is then repeated with the rule enabled. The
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
    /// implementation against the same obligations. It needs z3 or cvc5.
    Prove(ProveArgs),
    /// Ask whether given logs can occur, which servers can be elected, and which entries can be lost
    ///
    /// The answers follow Figure 2 of the Raft paper. If the command finds an execution that produces the logs, it saves a trace,
    /// which `check replay` runs on our Raft implementation. Exits with 0 whether the answer is yes or no, and with 3 if a search
    /// ends without an answer.
    #[command(after_help = LOGS_EXAMPLES)]
    Logs(LogsArgs),
    /// Replay a recorded counterexample and draw it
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
    /// Stop at a broken internal invariant, and do not search for a guarantee that it breaks
    #[arg(long, hide_short_help = true)]
    pub no_damage_search: bool,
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

/// Arguments that choose the starting world by name.
#[derive(Clone, Debug, Default, Args)]
pub struct StartArgs {
    /// A suite, `all`, or a property (see `check list`)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Size of the worlds of the suite or the property [default: quick]
    #[arg(long, value_parser = one_of(TIERS), hide_short_help = true)]
    pub tier: Option<Tier>,
    /// Take only the suite's Nth world, as numbered by `check list -v`
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub world: Option<usize>,
    /// Disable this rule (see `check list rules`)
    #[arg(long, value_name = "RULE")]
    pub without: Option<String>,
}

/// Arguments that say what to check, in every command that searches.
#[derive(Clone, Debug, Args)]
pub struct SubjectArgs {
    /// Check only this property, in the same world; can be repeated
    ///
    /// `check list properties` shows all names, and `guarantees` stands for all that clients rely on. Case does not matter, and
    /// a dash can stand for a space. If the search never reaches a situation that puts the property to the test, its verdict is VACUOUS.
    #[arg(long = "property", value_name = "NAME")]
    pub properties: Vec<String>,
    /// Bounds.
    #[command(flatten)]
    pub bounds: BoundsArgs,
}

/// Arguments of `check ask`.
#[derive(Clone, Debug, Args)]
pub struct AskArgs {
    /// An expression about the servers a, b and c, or the name of a built-in situation
    pub question: Option<String>,
    /// An expression that must be true after a later step of the same execution; can be repeated
    #[arg(
        long,
        value_name = "EXPRESSION",
        requires = "question",
        conflicts_with = "always"
    )]
    pub then: Vec<String>,
    /// Start at the end of this saved trace, or of a counterexample such as figure-8
    #[arg(long, value_name = "FILE", requires = "question")]
    pub from: Option<PathBuf>,
    /// Ask whether the expression is true for all servers in all states
    #[arg(long, requires = "question")]
    pub always: bool,
    /// Disable this rule (see `check list rules`)
    #[arg(long, value_name = "RULE", requires = "question")]
    pub without: Option<String>,
    /// Search for this long, such as 10m [default: a fixed amount of work, about a minute on two cores]
    #[arg(long = "for", value_name = "TIME", value_parser = raftlab_common::duration_or_seconds)]
    pub time: Option<Duration>,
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
    pub rule: String,
    /// Save the counterexample in counterexamples/rules/, and update the README.md there
    #[arg(long, hide_short_help = true)]
    pub write: bool,
    /// Directory of the saved counterexamples, one for each rule
    #[arg(
        long,
        value_name = "DIR",
        default_value = "counterexamples/rules",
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
    /// Path of the z3 or cvc5 program [default: the first of them that is installed]
    #[arg(long, value_name = "PROGRAM")]
    pub solver: Option<PathBuf>,
}

/// Arguments of `check replay`.
#[derive(Clone, Debug, Args)]
pub struct ReplayArgs {
    /// A trace file, or the name of a counterexample, such as figure-8
    #[arg(value_name = "TRACE")]
    pub file: PathBuf,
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
    #[arg(long, default_value = "127.0.0.1:3000")]
    pub addr: String,
    /// Start at the end of this trace, in its world
    #[arg(long, value_name = "FILE", conflicts_with_all = ["name", "tier", "world", "without", "properties"])]
    pub at: Option<PathBuf>,
    /// Properties and bounds.
    #[command(flatten)]
    pub subject: SubjectArgs,
}

const TIERS: Choices<Tier> = &[
    (
        "quick",
        Tier::Quick,
        "Small bounds. All suites take about a minute on two cores",
    ),
    (
        "deep",
        Tier::Deep,
        "Larger bounds. All suites take about 20 minutes and 2 GiB",
    ),
];
