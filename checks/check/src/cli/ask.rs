//! The arguments of `check ask`, and the guide to its questions.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use raftlab_traces::gallery::Counterexample;

use super::bounds::BoundsArgs;
use super::method::Threads;
use super::names::rule;

pub(super) const ASK_ABOUT: &str = "\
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

Every other field of the core has its name from the source: a.in_contact,
a.reads.round, a.lease == \"GivenUp\", a.lacks_commit[b.id]. The end of its path
is enough. Below a list, it is the list of that field: a.logged.index. If an
option is empty, or the role lacks the field, it equals null, and is otherwise
unknown. Such a list is empty.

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
mean the current one, compare the terms.

A bound that you do not give is drawn for each world, from a few small values,
whatever its default. So write --max-changes 0 for a cluster of fixed members,
and --max-commands 12 for that many commands. NOT FOUND names the highest limits
that the worlds had on what the question reads.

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

pub(super) const ASK_EXIT_CODES: &str = "\
Exit codes:
   0  YES: it can happen
   2  The expression or an option has a mistake
   3  NOT FOUND: no example, or with --always no counterexample, in the searched worlds
      UNDECIDED: the same, but Ctrl-C or --for has ended the search before its default budget
  12  NOT ALWAYS: with --always, there is a counterexample
  65  ERROR: the expression cannot be evaluated in some state, or is unknown in all";

/// Arguments of `check ask`.
#[derive(Clone, Debug, Args)]
pub struct AskArgs {
    /// The question.
    #[command(flatten)]
    pub question: QuestionArgs,
    /// Disable this rule (see `check list rules`)
    #[arg(long, value_name = "RULE", requires = "question", value_parser = rule)]
    pub without: Option<&'static Counterexample>,
    /// Search for this long, such as 10m [default: a fixed amount of work, about a minute on two cores]
    #[arg(long = "for", value_name = "TIME", value_parser = raftlab_common::duration_or_seconds)]
    pub time: Option<Duration>,
    /// Work of the search, in percent of the default
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(1..), hide_short_help = true)]
    pub budget: Option<u32>,
    /// Threads.
    #[command(flatten)]
    pub threads: Threads,
    /// Bounds.
    #[command(flatten)]
    pub bounds: BoundsArgs,
}

/// A question, as it was typed.
#[derive(Clone, Debug, Default, Args)]
pub struct QuestionArgs {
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
}
