//! The variables of the last step: `step`, and for a delivery `message`.
//!
//! A message's fields have the names of the paper's Figures 2 and 13. What the paper lacks has the core's names.

use raftlab_actors::{Event, LastStep, Tick};
use raftlab_core::{AppendResult, Body, Chunk, LogId, ServerId};

use crate::types::{BOOL, ID, IDS, Item, NUMBER, Order, Type, Vocabulary};
use crate::variables::{Datum, ids, index, log, number, term};

/// A variable of a step.
#[derive(Debug)]
pub struct StepVariable {
    /// Whole name, such as `message.term`.
    pub name: &'static str,
    pub(crate) of_type: Type,
    /// Returns the value, or `None` if this kind of step or message has none.
    read: fn(LastStep) -> Option<Datum>,
}

/// Kind of the step if no server moves, and of the message if none is delivered.
pub(crate) const NONE: &str = "none";

/// All variables of a step.
// A table: name, type, and the function that reads the value.
#[rustfmt::skip]
pub const STEP_VARIABLES: &[StepVariable] = &[
    variable("step.kind", Vocabulary::Step.word(), |step| Some(Datum::Word(classify(step).0))),
    variable("step.server", ID, |step| Some(id(step.before.raft().id()))),
    variable("step.timer", Vocabulary::Timer.word(), |step| detail(step, "timeout")),
    variable("step.request", Vocabulary::Request.word(), |step| detail(step, "request")),

    variable("message.kind", Vocabulary::Message.word(), |step| Some(Datum::Word(body(step)?.name()))),
    variable("message.sender", ID, sender),
    variable("message.receiver", ID, |step| body(step).map(|_| id(step.before.raft().id()))),
    variable("message.term", NUMBER, |step| match step.event {
        Event::Deliver { message, .. } => Some(term(message.term)),
        Event::Tick(_) | Event::Fault(_) => None,
    }),

    // Elections.
    variable("message.candidateId", ID, |step| last_entry(step).and(sender(step))),
    variable("message.lastLogIndex", NUMBER, |step| Some(index(last_entry(step)?.index))),
    variable("message.lastLogTerm", NUMBER, |step| Some(term(last_entry(step)?.term))),
    variable("message.transfer", BOOL, field!(Body::RequestVote { transfer, .. } => Datum::Bool(*transfer))),
    variable("message.voteGranted", BOOL,
        field!(Body::VoteReply { granted, .. } | Body::PreVoteReply { granted, .. } => Datum::Bool(*granted))),
    variable("message.asked", NUMBER, field!(Body::PreVoteReply { asked, .. } => term(*asked))),

    // Replication.
    variable("message.leaderId", ID, |step| {
        sender(step).filter(|_| matches!(body(step), Some(Body::AppendEntries { .. } | Body::InstallSnapshot(_))))
    }),
    variable("message.prevLogIndex", NUMBER, field!(Body::AppendEntries { prev, .. } => index(prev.index))),
    variable("message.prevLogTerm", NUMBER, field!(Body::AppendEntries { prev, .. } => term(prev.term))),
    variable("message.entries", Type::List(Item::Entry, Order::Fixed), field!(Body::AppendEntries { entries, .. } => log(entries))),
    variable("message.leaderCommit", NUMBER, field!(Body::AppendEntries { commit, .. } => index(*commit))),
    variable("message.round", NUMBER, field!(Body::AppendEntries { round, .. } | Body::AppendReply { round, .. } => number(round.0))),
    variable("message.success", BOOL,
        field!(Body::AppendReply { answer, .. } => Datum::Bool(matches!(answer, AppendResult::Accepted { .. })))),
    variable("message.matched", NUMBER, field!(Body::AppendReply { answer: AppendResult::Accepted { matched }, .. } => index(*matched))),
    variable("message.prev", NUMBER, field!(Body::AppendReply { answer: AppendResult::Rejected { prev, .. }, .. } => index(*prev))),
    variable("message.hint.index", NUMBER, |step| Some(index(hint(step)?.index))),
    variable("message.hint.term", NUMBER, |step| Some(term(hint(step)?.term))),
    variable("message.promise", NUMBER, field!(Body::AppendReply { promise, .. } => number(promise.0))),

    // Snapshots. Their bytes would tell the names of the servers, so `data` is only their number.
    variable("message.lastIncludedIndex", NUMBER, |step| Some(index(last_included(step)?.index))),
    variable("message.lastIncludedTerm", NUMBER, |step| Some(term(last_included(step)?.term))),
    variable("message.offset", NUMBER, field!(Body::InstallSnapshot(chunk) => number(chunk.offset))),
    variable("message.data", NUMBER, field!(Body::InstallSnapshot(chunk) => number(chunk.data.len() as u64))),
    variable("message.done", BOOL, field!(Body::InstallSnapshot(chunk) => Datum::Bool(chunk.is_last()))),
    variable("message.length", NUMBER, field!(Body::InstallSnapshot(chunk) => number(chunk.length))),
    variable("message.membership.voters", IDS, field!(Body::InstallSnapshot(chunk) => ids(chunk.membership.voters().iter()))),
    variable("message.membership.learners", IDS, field!(Body::InstallSnapshot(chunk) => ids(chunk.membership.learners()))),
    variable("message.held", NUMBER, field!(Body::SnapshotReply { held, .. } => number(*held))),
    variable("message.refused", NUMBER, field!(Body::SnapshotReply { refused: Some(offset), .. } => number(*offset))),

    // Membership.
    variable("message.at.index", NUMBER, field!(Body::Removed { at, .. } => index(at.index))),
    variable("message.at.term", NUMBER, field!(Body::Removed { at, .. } => term(at.term))),
];

/// Creates the function that reads a field of the messages which match a pattern.
macro_rules! field {
    ($message:pat => $value:expr) => {
        |step| match body(step)? {
            $message => Some($value),
            _ => None,
        }
    };
}
use field;

const fn variable(
    name: &'static str,
    of_type: Type,
    read: fn(LastStep) -> Option<Datum>,
) -> StepVariable {
    StepVariable {
        name,
        of_type,
        read,
    }
}

impl StepVariable {
    /// Returns the value after a `step`. `None` stands for a step in which no server moves.
    pub(crate) fn value(&self, step: Option<LastStep>) -> Datum {
        match (step.and_then(self.read), self.name) {
            (Some(value), _) => value,
            (None, "step.kind" | "message.kind") => Datum::Word(NONE),
            (None, _) => Datum::Absent,
        }
    }
}

/// Returns the kind of a step, and the timer or the request if it has one.
fn classify(step: LastStep) -> (&'static str, Option<&'static str>) {
    let timeout = |timer| ("timeout", Some(timer));
    let request = |request| ("request", Some(request));
    match step.event {
        Event::Deliver { .. } => ("delivery", None),
        Event::Fault(fault) if fault.is_restart() => ("crash", None),
        Event::Tick(Tick::Election) => timeout("election"),
        Event::Tick(Tick::Heartbeat) => timeout("heartbeat"),
        Event::Tick(Tick::Retry | Tick::RetryOne(_)) => timeout("retry"),
        Event::Tick(Tick::Announce) => timeout("commit"),
        Event::Tick(Tick::Contact) => timeout("contact"),
        Event::Tick(Tick::Quorum) => timeout("check-quorum"),
        Event::Tick(Tick::Abandon) => timeout("transfer"),
        Event::Tick(Tick::Propose | Tick::Resend(_)) => request("command"),
        Event::Tick(Tick::Read(_)) => request("read"),
        Event::Tick(Tick::Change(_)) => request("change"),
        Event::Tick(Tick::Transfer(_)) => request("transfer"),
        Event::Tick(Tick::Sync | Tick::Store | Tick::Compact | Tick::FailSnapshot) => {
            ("disk", None)
        }
        Event::Tick(Tick::Clock | Tick::Group | Tick::Grant) | Event::Fault(_) => ("other", None),
    }
}

/// Returns the timer or the request of a step, if the step has the `wanted` kind.
fn detail(step: LastStep, wanted: &str) -> Option<Datum> {
    let (kind, detail) = classify(step);
    detail.filter(|_| kind == wanted).map(Datum::Word)
}

fn id(id: ServerId) -> Datum {
    Datum::Id(Some(id))
}

fn body(step: LastStep<'_>) -> Option<&Body> {
    match step.event {
        Event::Deliver { message, .. } => Some(&message.body),
        Event::Tick(_) | Event::Fault(_) => None,
    }
}

fn sender(step: LastStep) -> Option<Datum> {
    match step.event {
        Event::Deliver { from, .. } => Some(id(*from)),
        Event::Tick(_) | Event::Fault(_) => None,
    }
}

/// Returns the last entry of the candidate's log, if the message asks for a vote.
fn last_entry(step: LastStep) -> Option<LogId> {
    match body(step)? {
        Body::RequestVote { last, .. } | Body::PreVote { last, .. } => Some(*last),
        _ => None,
    }
}

fn hint(step: LastStep) -> Option<LogId> {
    match body(step)? {
        Body::AppendReply {
            answer: AppendResult::Rejected { hint, .. },
            ..
        } => Some(*hint),
        _ => None,
    }
}

/// Returns the last entry of the snapshot that the message is about.
fn last_included(step: LastStep) -> Option<LogId> {
    match body(step)? {
        Body::InstallSnapshot(Chunk { last, .. }) | Body::SnapshotReply { last, .. } => Some(*last),
        _ => None,
    }
}
