//! The rules of Figure 2 of the Raft paper, as conditions on one step of one server.
//!
//! A server that breaks a rule may need thirty more steps, and much bad luck, to lose a committed entry. The broken rule
//! itself shows within bounds that are small enough to exhaust. Only [`DURABLE`] applies to a restart.

use raftlab_engine::raft::{RaftState, Role};

use crate::execution::Execution;
use crate::program::Transition;
use crate::properties::{last_index, logs_conflict};
use crate::protocol::{Input, Message, Request};

pub const APPEND_ONLY: &str = "Leader Append-Only";
pub const COMMIT_IN_LOG: &str = "commitIndex within the log";
pub const COMMIT_QUORUM: &str = "a commit needs a majority";
pub const COMMIT_OWN_TERM: &str = "a commit needs an entry of the leader's term";
pub const ELECTION_QUORUM: &str = "an election needs a majority";
pub const UP_TO_DATE: &str = "a vote needs an up-to-date log";
pub const ONE_VOTE: &str = "votedFor lasts exactly one term";
pub const DURABLE: &str = "a server saves its state before it sends";
pub const STALE_IS_IGNORED: &str = "stale messages change nothing";
pub const STEPS_DOWN: &str = "a later term makes a server a follower";
pub const TERM_GROWS: &str = "currentTerm never decreases";
pub const COMMIT_GROWS: &str = "commitIndex never decreases";
pub const MATCH_STARTS: &str = "matchIndex starts at 0";
pub const MATCH_GROWS: &str = "matchIndex never decreases";

/// One step of one server.
pub struct Change<'a> {
    pub id: u64,
    /// Number of servers in the cluster.
    pub servers: u64,
    pub request: &'a Request,
    pub before: &'a RaftState,
    pub after: &'a RaftState,
}

type Rule = fn(&Change) -> bool;

/// The rules that read only the server that takes the step.
pub const LOCAL: [(&str, Rule); 11] = [
    (APPEND_ONLY, leader_only_appends),
    (COMMIT_IN_LOG, commit_is_in_log),
    (COMMIT_QUORUM, commit_has_majority),
    (COMMIT_OWN_TERM, commit_is_of_own_term),
    (ONE_VOTE, vote_lasts_one_term),
    (STALE_IS_IGNORED, stale_message_is_ignored),
    (STEPS_DOWN, steps_down),
    (TERM_GROWS, |step| step.before.term <= step.after.term),
    (COMMIT_GROWS, |step| step.before.commit <= step.after.commit),
    (MATCH_STARTS, match_starts_at_zero),
    (MATCH_GROWS, match_grows),
];

impl Change<'_> {
    /// Returns the names of the [`LOCAL`] rules that this step breaks.
    pub fn broken_rules(&self) -> Vec<&'static str> {
        if *self.request == Request::Restart {
            return Vec::new();
        }
        let broken = LOCAL.iter().filter(|(_, holds)| !holds(self));
        broken.map(|(name, _)| *name).collect()
    }

    /// Returns the names of the rules about the past that this step breaks. They read the `execution` up to and including
    /// the step, and the server's `previous` step. The engine can offer neither, so only walks check them.
    pub fn broken_rules_in(
        &self,
        execution: &Execution,
        previous: &Transition,
    ) -> Vec<&'static str> {
        let mut broken = Vec::new();
        if !election_has_majority(self, execution) {
            broken.push(ELECTION_QUORUM);
        }
        if !vote_is_for_up_to_date_log(self, execution) {
            broken.push(UP_TO_DATE);
        }
        if !restart_keeps_promises(self, previous) {
            broken.push(DURABLE);
        }
        broken
    }

    /// Returns the sender, the message and its term, if the step delivers a message that has a term. A pre-candidate
    /// is exempt from all rules about terms, because the answers to its requests may carry any term. So is `NewerTerm`
    /// from node 0, which a program need not understand.
    fn delivery(&self) -> Option<(u64, &Message, u64)> {
        let Request::Deliver { from, message } = self.request else {
            return None;
        };
        let term = message.term.filter(|term| *term > 0)?;
        let applies = *from > 0 && self.before.role != Role::PreCandidate;
        applies.then_some((*from, message, term))
    }

    fn stays_leader(&self) -> bool {
        self.before.role == Role::Leader
            && self.after.role == Role::Leader
            && self.before.term == self.after.term
    }

    fn becomes_leader(&self) -> bool {
        self.after.role == Role::Leader && !self.stays_leader()
    }

    fn leader_commits(&self) -> bool {
        self.stays_leader() && self.after.commit > self.before.commit
    }

    /// Returns the matchIndex of each other server in `state`.
    fn matches(&self, state: &RaftState) -> impl Iterator<Item = u64> {
        let others = state.progress.iter().filter(|(id, _)| **id != self.id);
        others.map(|(_, progress)| progress.matched)
    }

    /// Returns whether a leader tracks all servers. Otherwise, the size of its majority is not known.
    fn tracks_all(&self, leader: &RaftState) -> bool {
        self.matches(leader).count() as u64 + 1 == self.servers
    }

    /// Returns the number of servers that a leader knows to have the entry at its commitIndex, including itself.
    fn replicas(&self) -> u64 {
        let matches = self.matches(self.after);
        let followers = matches.filter(|matched| *matched >= self.after.commit);
        followers.count() as u64 + 1
    }
}

fn leader_only_appends(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    !step.stays_leader() || last_index(before) <= last_index(after) && !logs_conflict(before, after)
}

fn commit_is_in_log(step: &Change) -> bool {
    step.after.commit <= last_index(step.after)
}

fn commit_has_majority(step: &Change) -> bool {
    let applies =
        step.leader_commits() && step.tracks_all(step.before) && step.tracks_all(step.after);
    !applies || step.replicas() > step.servers / 2
}

/// Tests the rule that Figure 8 explains. An entry that all servers have is safe in any term (§5.4.2).
fn commit_is_of_own_term(step: &Change) -> bool {
    if !step.leader_commits() || step.replicas() == step.servers {
        return true;
    }
    let entry = step.after.entry(step.after.commit);
    entry.is_none_or(|entry| entry.term == step.after.term)
}

fn vote_lasts_one_term(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    if before.term == after.term {
        return before.vote.is_none() || before.vote == after.vote;
    }

    // In a term that a server has just learned of, it can only have voted for the sender.
    match step.delivery() {
        Some((from, _, term)) if term == after.term => after.vote.is_none_or(|vote| vote == from),
        _ => true,
    }
}

/// Tests all variables but nextIndex, which is only a guess.
fn stale_message_is_ignored(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    if step.delivery().is_none_or(|(.., term)| term >= before.term) {
        return true;
    }

    before.role == after.role
        && before.term == after.term
        && before.vote == after.vote
        && before.log == after.log
        && before.commit == after.commit
        && step.matches(before).eq(step.matches(after))
}

fn steps_down(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    let Some((from, message, _)) = step.delivery().filter(|(.., term)| *term > before.term) else {
        return true;
    };
    if after.term > before.term {
        return after.role == Role::Follower;
    }

    // The server has ignored the term. The dissertation allows that for pre-votes (§9.6), for votes while there is a
    // leader (§4.2.3), and for servers that are not members.
    let kind = message.kind.to_lowercase().replace(['-', '_'], "");
    match before.role {
        Role::Leader => kind.contains("vote") || !before.progress.contains_key(&from),
        Role::Candidate => kind.contains("prevote"),
        _ => true,
    }
}

fn match_starts_at_zero(step: &Change) -> bool {
    !step.becomes_leader() || step.matches(step.after).all(|matched| matched == 0)
}

fn match_grows(step: &Change) -> bool {
    let shrinks = step.before.progress.iter().any(|(id, earlier)| {
        let later = step.after.progress.get(id);
        later.is_some_and(|later| later.matched < earlier.matched)
    });
    !shrinks || !step.stays_leader()
}

fn election_has_majority(step: &Change, execution: &Execution) -> bool {
    if !step.becomes_leader() || !step.tracks_all(step.after) {
        return true;
    }

    let leader = step.after;
    let may_have_voted = |id: &u64| {
        // A voter may have moved on to a later term since, and views need not show votes.
        let voter = execution.server(*id).raft();
        let agrees = voter.term > leader.term || leader.vote.is_none() || voter.vote == leader.vote;
        agrees && execution.has_delivered(*id, step.id, leader.term)
    };
    let others = (1..=step.servers).filter(|id| *id != step.id);
    let votes = others.filter(may_have_voted).count() as u64 + 1;
    votes > step.servers / 2
}

/// Tests the election restriction (§5.4.1). The log of a candidate is still the one that its request has described.
fn vote_is_for_up_to_date_log(step: &Change, execution: &Execution) -> bool {
    let Change { before, after, .. } = step;
    let is_new_vote = (before.term, before.vote) != (after.term, after.vote);
    let Some(id) = after.vote.filter(|id| is_new_vote && *id <= step.servers) else {
        return true;
    };
    let candidate = execution.server(id).raft();
    if candidate.role != Role::Candidate || candidate.term != after.term {
        return true;
    }

    let ends = log_end(candidate).zip(log_end(after));
    ends.is_none_or(|(of_candidate, of_voter)| of_candidate >= of_voter)
}

/// Tests that currentTerm, votedFor and the log were on disk when the server last sent a message. A server that offers an
/// unusual input is exempt, because that may be the one that writes to the disk.
fn restart_keeps_promises(step: &Change, previous: &Transition) -> bool {
    let Change { before, after, .. } = step;
    let has_promised =
        !previous.sent.send.is_empty() && previous.view.inputs.iter().all(Input::is_usual);
    if *step.request != Request::Restart || !has_promised {
        return true;
    }

    let keeps_vote =
        before.term < after.term || (before.term, before.vote) == (after.term, after.vote);
    // A leader may send an entry while it still writes it (§10.2.1 of the dissertation).
    let keeps_log = before.role == Role::Leader
        || last_index(before) == last_index(after) && !logs_conflict(before, after);
    keeps_vote && keeps_log
}

/// Returns the term and the index of the last entry, or `None` if that entry is only in the snapshot.
pub fn log_end(server: &RaftState) -> Option<(u64, u64)> {
    match server.log.last() {
        Some(entry) => Some((entry.term, last_index(server))),
        None => (server.snapshot == 0).then_some((0, 0)),
    }
}
