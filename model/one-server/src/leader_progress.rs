//! Progress of one leader: from any state, it finishes its work once its followers answer.
//!
//! The followers here accept whatever they are sent, and send nothing by themselves. So the test asks only that the leader
//! gets there within a few timeouts, and leaves open how.

use std::collections::VecDeque;

use raftlab_core::{AppendResult, Body, Index, Input, Output, Raft, Round, ServerId, Span, Timer};

use super::host::{Host, receive};
use super::{Broken, Event};

pub(super) const NAME: &str = "a leader finishes its work";

/// Number of times that each timer may fire. A read can need a commit, the end of an old round, and a round of its own.
const TIMEOUTS_MAX: usize = 4;

/// Number of replies to one timeout after which the exchange counts as endless.
const REPLIES_MAX: usize = 10_000;

/// Lets the disk finish, the timers fire and the followers answer, until the leader is done. Returns what is still
/// undone if it never is.
pub(super) fn settle(host: &mut Host) -> Option<Broken> {
    let mut timers = Vec::new();
    for _ in 0..=TIMEOUTS_MAX {
        let mut events = VecDeque::from([Event::Sync]);
        events.extend(timers.into_iter().map(Input::Timeout).map(Event::Input));
        exchange(host, events);

        undone(host.raft())?;
        timers = host.raft().timers().filter(|timer| helps(*timer)).collect();
    }

    let why = undone(host.raft())?;
    Some(Broken { name: NAME, why })
}

/// Returns whether a timer makes a leader send something. The others could only end its leadership or its transfer.
fn helps(timer: Timer) -> bool {
    matches!(timer, Timer::Heartbeat | Timer::Retry(_) | Timer::Commit)
}

/// Gives the server these events, and then all answers of its disk and its followers.
fn exchange(host: &mut Host, mut events: VecDeque<Event>) {
    for _ in 0..REPLIES_MAX {
        let Some(event) = events.pop_front() else {
            return;
        };

        let output = host.take_unchecked(&event);
        if output.batch.is_some() {
            events.push_back(Event::Sync);
        }
        events.extend(replies(host.raft(), &output));
    }
}

/// Returns the replies of followers that accept all entries, and need no snapshot because they have its entries.
fn replies(leader: &Raft, output: &Output) -> Vec<Event> {
    let accept = |from: ServerId, matched: Index, round: Round| {
        let body = Body::AppendReply {
            answer: AppendResult::Accepted { matched },
            round,
            promise: Span(0),
        };
        receive(from, leader.term(), body)
    };

    let mut replies = Vec::new();
    for (to, message) in &output.messages {
        if let Body::AppendEntries {
            prev,
            entries,
            round,
            ..
        } = &message.body
        {
            let last = entries.last().map_or(*prev, |entry| entry.id);
            replies.push(accept(*to, last.index, *round));
        }
    }
    for chunk in &output.chunks_to_send {
        replies.push(accept(chunk.to, chunk.snapshot.last.index, Round(0)));
    }
    replies
}

/// Says what a leader has left undone. Returns `None` if that is nothing, or if the server no longer leads.
fn undone(raft: &Raft) -> Option<String> {
    let reads = raft.reads()?;
    let last = raft.log().last().index;

    if let Some((peer, _)) = raft
        .all_progress()
        .find(|(_, progress)| progress.match_index < last)
    {
        return Some(format!(
            "{peer} never gets the whole log. The leader should keep sending until it has"
        ));
    }
    if raft.commit() < last {
        return Some(format!(
            "all servers have entry {last}, but it is never committed. The leader should commit it"
        ));
    }

    let has_open_reads = reads.open.iter().any(|round| !round.reads.is_empty());
    let is_reading = has_open_reads || !reads.waiting.is_empty() || !reads.logged.is_empty();
    is_reading.then(|| {
        "a read is never answered. The leader should answer it once a majority has replied"
            .to_string()
    })
}
