//! Decisions that follow from a stream itself: those that span several events, and those of servers whose code we do
//! not run.

use std::collections::BTreeMap;

use super::{Cell, Decision, Grounds, Subject, Tally};
use crate::stream::{
    EntryKind, Event, Kind, LogEntry, Message, Request, Role, ServerState, Status,
};

type States = BTreeMap<String, ServerState>;

/// Returns the decision to show for an event, which follows the `earlier` ones. `states` are the servers before it.
///
/// A *decision* is a question that a server answers (the subject, such as "commit this entry?"), the answer, and the
/// values that the server has compared (the grounds, such as the copies of the entry).
pub fn of_event(earlier: &[Event], states: &States, event: &Event) -> Option<Decision> {
    // If the event already has a decision, only add details: the logs behind a count of votes, or the write whose
    // copies are counted.
    if let Some(decision) = &event.decision {
        let mut decision = with_compared_logs(decision.clone(), earlier);
        if let Grounds::Copies { index, write, .. } = &mut decision.grounds {
            let state = event
                .after
                .get(&decision.server)
                .or(states.get(&decision.server));
            *write = state.and_then(|state| entry(state, *index)?.write());
        }
        return Some(decision);
    }

    // The answer to a client gets the decision that has led to it.
    if let Some(request) = &event.request {
        let mut decision = of_answer(request, earlier, states)?;

        // A read that violates a property is shown as one that fails to reflect a committed write.
        if event.violation.is_some() && !request.is_write {
            decision.subject = Subject::Reflect;
            decision.is_yes = false;
        }
        return Some(decision);
    }

    // The remaining events have no decision yet. Some come from servers that were only observed from outside, such as
    // those of etcd. For these, infer the decision from the server's states before and after the event.
    let server = event.server.as_ref()?;
    let before = states.get(server)?;
    let after = event.after.get(server)?;
    if event.kind == Kind::Restart {
        return of_start(server, after, states);
    }

    // An event that `is_explained` comes from a replay of our own core, which has already found that there is nothing
    // to decide. A server that is not running decides nothing, either.
    if event.is_explained || event.kind == Kind::Crash || before.status == Status::Down {
        return None;
    }

    // One step can show several changes. The first of these that applies is the one to show.
    let step = Step {
        server,
        before,
        after,
    };
    let (subject, grounds) = step
        .conflict()
        .or_else(|| step.newer_term(event.message(earlier)?))
        .or_else(|| step.commit())
        .or_else(|| step.election(event))
        .or_else(|| step.snapshot())?;

    // The states may be samples with unseen steps between them, or be reported wrongly, so they cannot prove that a
    // rule was broken.
    Decision::new(server, subject, true, grounds).filter(|decision| !decision.is_against_rule)
}

/// Compares a committed entry with what the newest leader has in its place.
pub fn of_lost_entry(states: &States) -> Option<Decision> {
    let (name, leader) = newest_leader(states)?;
    committed(states).find_map(|(theirs, _)| {
        let own = cell(name, leader, theirs.index)?;
        Decision::new(
            name,
            Subject::Inherit,
            false,
            Grounds::Entries { theirs, own },
        )
    })
}

/// Compares a committed write with the last entry that `reader` has applied.
pub fn of_stale_read(reader: &String, states: &States) -> Option<Decision> {
    let state = states.get(reader)?;
    let own = cell(reader, state, state.applied)?;
    let (theirs, _) = committed(states)
        .find(|(_, entry)| entry.kind == EntryKind::Command && entry.index > own.index)?;
    Decision::new(
        reader,
        Subject::Reflect,
        false,
        Grounds::Entries { theirs, own },
    )
}

/// Adds to a count of votes the logs that the voter with the longest one has compared, if they differ.
fn with_compared_logs(mut decision: Decision, earlier: &[Event]) -> Decision {
    if let Grounds::Votes {
        tally,
        ends: compared,
    } = &mut decision.grounds
    {
        let compared_by = |voter: &String| {
            let vote = decisions(earlier)
                .rfind(|vote| vote.server == *voter && vote.subject == Subject::Vote)?;
            let Grounds::LastEntries { ends } = &vote.grounds else {
                return None;
            };
            (ends.theirs.server == decision.server && ends.order != 0).then(|| ends.clone())
        };
        *compared = tally
            .counted
            .iter()
            .filter(|voter| **voter != decision.server)
            .filter_map(compared_by)
            .max_by_key(|ends| ends.own.index);
    }
    decision
}

/// Returns the decision behind the answer to a client: the last count of a write, or what has confirmed a read.
fn of_answer(request: &Request, earlier: &[Event], states: &States) -> Option<Decision> {
    // Only an answered request has a decision, and it lies among the events since the request was sent.
    request.answer.as_ref()?;
    let sends_request = |event: &Event| {
        event
            .request
            .as_ref()
            .is_some_and(|other| other.client == request.client)
    };
    let meanwhile = &earlier[earlier.iter().rposition(sends_request)? + 1..];

    if request.is_write {
        of_write(request, meanwhile, states)
    } else {
        of_read(request, meanwhile, states)
    }
}

/// Returns the leader's last count of the copies of a write, which explains why the write has succeeded or failed.
/// `meanwhile` are the events between the request and its answer.
fn of_write(request: &Request, meanwhile: &[Event], states: &States) -> Option<Decision> {
    let command = request.command.as_ref()?;
    let counts_this_write = |decision: &&Decision| match &decision.grounds {
        Grounds::Copies { write, .. } => write.as_ref() == Some(command),
        _ => false,
    };

    let count = if let Some(count) = decisions(meanwhile).rfind(counts_this_write) {
        count.clone()
    } else {
        // A leader that gets no reply never counts. So count the copies of its uncommitted entry from its state.
        let server = request.server.as_ref()?;
        let leader = states
            .get(server)
            .filter(|state| state.role == Role::Leader && state.status != Status::Down)?;
        let entry = leader
            .log
            .iter()
            .rfind(|entry| entry.index > leader.commit && entry.value == *command)?;
        let grounds = copies(server, leader, entry);
        Decision::new(server, Subject::Commit, false, grounds)?
    };

    // A count that disagrees with the answer does not explain it.
    (count.is_yes == request.is_done).then_some(count)
}

/// Returns how a server has confirmed that it may answer a read. `meanwhile` are the events between the request and its
/// answer. Returns `None` if the read has failed.
fn of_read(request: &Request, meanwhile: &[Event], states: &States) -> Option<Decision> {
    // Find the read's arrival at a server. Events do not say which request arrives, so give up if there is more than
    // one arrival.
    let arrival_index = meanwhile
        .iter()
        .position(|event| event.kind == Kind::Client)?;
    let (arrival, later) = meanwhile[arrival_index..].split_first()?;
    let server = arrival.server.as_ref()?;
    if !request.is_done || later.iter().any(|event| event.kind == Kind::Client) {
        return None;
    }

    // The messages that the server sent on arrival reveal how it has confirmed the read: none for a lease, heartbeats
    // for ReadIndex, and otherwise a no-op entry that it had to commit.
    let grounds = if arrival.sent.is_empty() {
        arrival.decision.as_ref()?.grounds.clone()
    } else if arrival.sent.iter().all(|message| message.is_heartbeat) {
        // Only a reply that was sent after the read's arrival confirms the read. `event.message(later)` returns the
        // message that `event` delivers, but only if one of the `later` events has sent it.
        let replies: Vec<_> = later
            .iter()
            .filter_map(|event| event.message(later))
            .collect();
        let confirms = |voter: &String| {
            voter == server
                || replies
                    .iter()
                    .any(|reply| reply.from == *voter && reply.to == *server)
        };
        Grounds::Heartbeats {
            tally: Tally::of(&states.get(server)?.voters, confirms),
        }
    } else {
        let no_op = last_index(arrival.after.get(server)?);
        let mut counts = decisions(later).map(|decision| &decision.grounds);
        counts
            .rfind(|grounds| matches!(grounds, Grounds::Copies { index, .. } if *index == no_op))?
            .clone()
    };

    // With too few confirmations, the decision would accuse the server of breaking a rule. But the stream of a long run
    // leaves out some replies, so show nothing in that case.
    Decision::new(server, Subject::Read, true, grounds).filter(|decision| !decision.is_against_rule)
}

/// Compares the voters with which a server starts with those of the leader, unless a log has changed them.
fn of_start(server: &String, own: &ServerState, states: &States) -> Option<Decision> {
    let (_, leader) = newest_leader(states)?;
    let has_initial_voters = |state: &ServerState| {
        let is_whole = state.log.len() as u64 == last_index(state);
        let has_change = state
            .log
            .iter()
            .any(|entry| entry.kind == EntryKind::Configuration);
        is_whole && !has_change && !state.voters.is_empty()
    };
    if !has_initial_voters(leader) || !has_initial_voters(own) {
        return None;
    }

    let grounds = Grounds::Voters {
        theirs: leader.voters.clone(),
        own: own.voters.clone(),
    };
    Decision::new(server, Subject::Configure, false, grounds)
}

/// Two successive states of a server.
struct Step<'a> {
    server: &'a String,
    before: &'a ServerState,
    after: &'a ServerState,
}

impl Step<'_> {
    fn conflict(&self) -> Option<(Subject, Grounds)> {
        let Step {
            server,
            before,
            after,
        } = *self;
        let is_replaced =
            |old: &&LogEntry| entry(after, old.index).is_some_and(|new| new.term != old.term);
        let index = before.log.iter().find(is_replaced)?.index;

        // In a long log, the first conflict may be among the entries that the stream leaves out.
        let previous = index.checked_sub(1)?;
        cell(server, before, previous).and(cell(server, after, previous))?;

        let theirs = cell(after.leader.as_ref()?, after, index)?;
        let own = cell(server, before, index)?;
        Some((Subject::Replace, Grounds::Entries { theirs, own }))
    }

    fn newer_term(&self, message: &Message) -> Option<(Subject, Grounds)> {
        let Step { before, after, .. } = self;
        let subject = if before.role == Role::Leader {
            Subject::Resign
        } else {
            Subject::Follow
        };
        let grounds = Grounds::Terms {
            sender: message.from.clone(),
            theirs: message.term,
            own: before.term,
        };
        let follows =
            after.role == Role::Follower && after.term == message.term && after.term > before.term;
        follows.then_some((subject, grounds))
    }

    fn commit(&self) -> Option<(Subject, Grounds)> {
        let Step {
            server,
            before,
            after,
        } = *self;
        if after.role != Role::Leader || after.commit <= before.commit {
            return None;
        }

        let entry = entry(after, after.commit)?;
        Some((Subject::Commit, copies(server, after, entry)))
    }

    fn election(&self, event: &Event) -> Option<(Subject, Grounds)> {
        let from = self.before.term;
        let to = self.after.term;
        let has_timed_out = event.kind == Kind::Timeout || event.timeout.is_some();
        let campaigns = has_timed_out && self.after.role == Role::Candidate && to > from;
        campaigns.then_some((Subject::Campaign, Grounds::Change { from, to }))
    }

    fn snapshot(&self) -> Option<(Subject, Grounds)> {
        let from = last_index(self.before);
        let to = self
            .after
            .snapshot
            .filter(|index| Some(*index) > self.before.snapshot)?;
        let subject = if from < to {
            Subject::Install
        } else if self.before.commit >= to {
            Subject::Compact
        } else {
            return None;
        };
        Some((subject, Grounds::Change { from, to }))
    }
}

/// Counts the copies of an entry that a leader knows of.
fn copies(server: &String, leader: &ServerState, entry: &LogEntry) -> Grounds {
    let has_copy = |voter: &String| match leader.progress.get(voter) {
        _ if voter == server => entry.durable,
        Some(progress) => progress.matched >= entry.index,
        None => false,
    };
    Grounds::Copies {
        tally: Tally::of(&leader.voters, has_copy),
        index: entry.index,
        entry_term: entry.term,
        term: leader.term,
        write: entry.write(),
    }
}

fn decisions(events: &[Event]) -> impl DoubleEndedIterator<Item = &Decision> {
    events.iter().filter_map(|event| event.decision.as_ref())
}

fn newest_leader(states: &States) -> Option<(&String, &ServerState)> {
    let leaders = states
        .iter()
        .filter(|(_, state)| state.role == Role::Leader && state.status != Status::Down);
    leaders.max_by_key(|(_, state)| state.term)
}

/// Returns the entries that each server considers committed.
fn committed(states: &States) -> impl Iterator<Item = (Cell, &LogEntry)> {
    states.iter().flat_map(|(server, state)| {
        let entries = state.log.iter().filter(|entry| entry.index <= state.commit);
        entries.map(move |entry| (Cell::new(server, entry.index, Some(entry.term)), entry))
    })
}

/// Returns a cell of a log, or `None` if its entry is in a snapshot or left out of the stream.
fn cell(server: &String, state: &ServerState, index: u64) -> Option<Cell> {
    let term = entry(state, index).map(|entry| entry.term);
    let is_known = term.is_some() || index == 0 || index > last_index(state);
    is_known.then(|| Cell::new(server, index, term))
}

fn entry(state: &ServerState, index: u64) -> Option<&LogEntry> {
    state.log.iter().find(|entry| entry.index == index)
}

fn last_index(state: &ServerState) -> u64 {
    state
        .log
        .last()
        .map(|entry| entry.index)
        .or(state.snapshot)
        .unwrap_or(0)
}
