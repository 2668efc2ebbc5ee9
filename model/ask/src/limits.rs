//! The bounds of a world that limit the values which a question reads.

use crate::typecheck::Origin;

/// A limit of a world, other than those on servers and terms, which concern every question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "`Bounds` explains each of them")]
pub enum Limit {
    Commands,
    Resends,
    Reads,
    Changes,
    Heartbeats,
    Retries,
    Announcements,
    Crashes,
    Transfers,
    Compactions,
    EntriesPerMessage,
    EntriesPerChunk,
    Window,
    LeasePromise,
}

/// The limits on the requests that add an entry to a log.
const ENTRIES: &[Limit] = &[
    Limit::Commands,
    Limit::Resends,
    Limit::Reads,
    Limit::Changes,
];

/// The other limits on how often a kind of step happens.
const EVENTS: &[Limit] = &[
    Limit::Heartbeats,
    Limit::Retries,
    Limit::Announcements,
    Limit::Crashes,
    Limit::Transfers,
    Limit::Compactions,
];

/// Returns the limits on all kinds of step.
pub(crate) fn of_any_step() -> Vec<Limit> {
    [ENTRIES, EVENTS].concat()
}

/// Returns the limits on the values of a field.
pub(crate) fn of_field(origin: Origin) -> Vec<Limit> {
    let name = match origin {
        Origin::Now(variable) | Origin::Before(variable) => variable.name,
        Origin::Step(variable) => variable.name,
        Origin::Restarted => return vec![Limit::Crashes],
    };
    let entries_and = |others: &[Limit]| [ENTRIES, others].concat();

    match name
        .trim_start_matches("disk.")
        .trim_start_matches("message.")
    {
        // Terms, names, roles and answers.
        "currentTerm" | "term" | "lastTerm" | "ledTerms" | "lastLogTerm" | "prevLogTerm"
        | "hint.term" | "asked" | "id" | "votedFor" | "leaderId" | "candidateId" | "sender"
        | "receiver" | "step.server" | "role" | "leader" | "candidate" | "follower"
        | "voteGranted" | "success" => Vec::new(),

        // Logs, and positions in them.
        "log" | "committed" | "lastIndex" | "commitIndex" | "lastApplied" | "matchIndex"
        | "lastLogIndex" | "prevLogIndex" | "leaderCommit" | "matched" | "prev" | "hint.index"
        | "at.index" => ENTRIES.to_vec(),
        "entries" => entries_and(&[Limit::EntriesPerMessage]),
        "nextIndex" => entries_and(&[Limit::EntriesPerMessage, Limit::Window]),

        // Snapshots.
        "snapshotIndex" | "lastIncludedIndex" | "length" => entries_and(&[Limit::Compactions]),
        "offset" | "data" | "done" | "held" | "refused" => {
            entries_and(&[Limit::Compactions, Limit::EntriesPerChunk])
        }
        "lastIncludedTerm" => vec![Limit::Compactions],

        // Membership, reads and transfers.
        "voters" | "learners" | "at.term" => vec![Limit::Changes],
        "membership.voters" | "membership.learners" => vec![Limit::Changes, Limit::Compactions],
        "round" => vec![Limit::Reads, Limit::Heartbeats, Limit::Retries],
        "promise" => vec![Limit::LeasePromise],
        "transfer" => vec![Limit::Transfers],

        // The kind of a step or a message, and any variable that is not listed above.
        _ => of_any_step(),
    }
}
