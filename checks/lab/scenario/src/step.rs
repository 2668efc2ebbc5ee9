//! The forms of `deliver`, `timeout` and `propose` that let a held server take one step.

use std::fmt;

use raftlab_api::hold::Step;
use raftlab_core::{Change, Index, Membership, ServerId, Timer, Voters};

use crate::words::{Parsed, Word, Words, list};

/// Flag of `up` that holds the servers until `heal`.
pub const HELD: &str = "--held";

/// Names of the timers that a server has once.
const TIMERS: [(&str, Timer); 6] = [
    ("election", Timer::Election),
    ("heartbeat", Timer::Heartbeat),
    ("commit", Timer::Commit),
    ("contact", Timer::LeaderContact),
    ("quorum", Timer::Quorum),
    ("transfer", Timer::Transfer),
];

/// Returns whether these flags of `up` hold the servers.
pub fn holds(flags: &[String]) -> bool {
    let words: Vec<_> = flags.iter().flat_map(|flag| flag.split('=')).collect();
    let value = words.array_windows().rfind(|[flag, _]| *flag == HELD);
    value.is_some_and(|[_, value]| raftlab_common::switch(value) == Ok(true))
}

/// Parses the name of a timer.
pub(crate) fn timer(words: &mut Words<'_>) -> Parsed<Timer> {
    if words.take("retry") {
        return words.name().map(Timer::Retry);
    }
    words.choice("timer", &TIMERS)
}

/// Parses what follows `propose` in a line that names its receiver.
pub(crate) fn request(words: &mut Words<'_>) -> Parsed<(ServerId, Step)> {
    let kinds = [
        "add",
        "promote",
        "demote",
        "remove",
        "move-leader",
        "voters",
    ];
    let step = match words.choice("change to propose", &kinds.map(|kind| (kind, kind)))? {
        "add" => Step::Change(Change::AddLearner(words.name()?)),
        "promote" => Step::Change(promotion(words)?),
        "demote" => Step::Change(Change::Demote(words.name()?)),
        "remove" => Step::Change(Change::Remove(words.name()?)),
        "move-leader" => Step::Transfer(words.name()?),
        _ => {
            let voters = Voters::new(words.list(&["to"], Word::name)?);
            Step::Change(Change::To(Membership::of(voters)))
        }
    };
    words.keyword(&["to"])?;
    Ok((words.name()?, step))
}

fn promotion(words: &mut Words<'_>) -> Parsed<Change> {
    let learner = words.name()?;
    let through = words.after("through", |words| words.number("an index", 0..=u64::MAX))?;
    Ok(match through.map(Index) {
        Some(through) => Change::PromoteAfterRound { learner, through },
        None => Change::Promote(learner),
    })
}

/// Writes the line with which a server takes a step.
pub(crate) fn write(f: &mut fmt::Formatter<'_>, server: ServerId, step: &Step) -> fmt::Result {
    let request = match step {
        Step::Deliver { from, message } => return write!(f, "deliver {from} {server} {message}"),
        Step::Timeout(Timer::Retry(follower)) => {
            return write!(f, "timeout {server} retry {follower}");
        }
        Step::Timeout(timer) => {
            let named = TIMERS.iter().find(|(_, known)| known == timer);
            return write!(f, "timeout {server} {}", named.map_or("", |(name, _)| name));
        }
        Step::Transfer(to) => format!("move-leader {to}"),
        Step::Change(Change::AddLearner(learner)) => format!("add {learner}"),
        Step::Change(Change::Promote(learner)) => format!("promote {learner}"),
        Step::Change(Change::PromoteAfterRound { learner, through }) => {
            format!("promote {learner} through {through}")
        }
        Step::Change(Change::Demote(voter)) => format!("demote {voter}"),
        Step::Change(Change::Remove(member)) => format!("remove {member}"),
        Step::Change(Change::To(members)) => {
            format!("voters {}", list(&members.servers().collect::<Vec<_>>()))
        }
    };
    write!(f, "propose {request} to {server}")
}
