//! The obligations of one server: the rules of Figure 2 of the Raft paper, and those of the dissertation for changes of
//! the configuration and for transfers, as conditions on one step.
//!
//! A server that breaks a rule may need thirty more steps, and much bad luck, to lose a committed entry. The broken rule
//! itself shows within bounds that are small enough to exhaust. Only [`DURABLE`] applies to a restart.

use std::cmp::Ordering;

use super::actor::EventOf;
use super::execution::{Execution, Server};
use super::purpose::Purpose;
use super::raft::{Configuration, Entry, RaftState, Role};
use super::{Event, Node, Replay};

/// Name under which a search checks all [`LOCAL`] rules together. A violation gets the name of its rule.
pub(super) const RULES: &str = "each server follows the rules";

/// Name of the rule that a leader never removes or replaces an entry.
pub const APPEND_ONLY: &str = "Leader Append-Only";
/// Name of the rule that a server has the entries that it commits.
pub const COMMIT_IN_LOG: &str = "commitIndex within the log";
/// Name of the rule that a leader commits only what the matchIndex of a majority has reached.
pub const COMMIT_QUORUM: &str = "a commit needs a majority";
/// Name of the rule that Figure 8 explains.
pub const COMMIT_OWN_TERM: &str = "a commit needs an entry of the leader's term";
/// Name of the rule that a new leader has heard from a majority that has voted for it.
pub const ELECTION_QUORUM: &str = "an election needs a majority";
/// Name of the rule that a leader answers a read only after it has heard that no other was elected (§6.4 of the dissertation).
pub const READ_QUORUM: &str = "a read needs news from a majority";
/// Name of the election restriction (§5.4.1).
pub const UP_TO_DATE: &str = "a vote needs an up-to-date log";
/// Name of the rule that a server which has voted gives no vote to another candidate of that term.
pub const NO_SECOND_VOTE: &str = "no second vote in a term";
/// Name of the rule that a vote is not cleared within a term, and is not carried into the next.
pub const ONE_VOTE: &str = "votedFor lasts exactly one term";
/// Name of the rule that a restart right after sending keeps the term, the vote and a follower's log.
pub const DURABLE: &str = "a server saves its state before it sends";
/// Name of the rule that a message from an earlier term has no effect.
pub const STALE_IS_IGNORED: &str = "stale messages change nothing";
/// Name of the rule that a server steps down when it hears of a later term.
pub const STEPS_DOWN: &str = "a later term makes a server a follower";
/// Name of the rule that a leader begins no change of the configuration before the last one is committed.
pub const ONE_CHANGE: &str = "one change at a time";
/// Name of the rule that a leader commits an entry of its term before it changes the voters in a single step.
pub const CHANGE_AFTER_COMMIT: &str = "a new leader commits before it changes the voters";
/// Name of the rule that every majority of a leader's new configuration meets every majority of the old one.
pub const OVERLAP: &str = "successive configurations overlap";
/// Name of the rule that a server which knows that it is a learner does not campaign.
pub const LEARNER: &str = "a learner starts no election";
/// Name of the rule that a leader takes no command while it transfers its leadership (§3.10 of the dissertation).
pub const TRANSFER: &str = "no command during a transfer";
/// Name of the rule that only a restart may lower the term.
pub const TERM_GROWS: &str = "currentTerm never decreases";
/// Name of the rule that only a restart may lower commitIndex.
pub const COMMIT_GROWS: &str = "commitIndex never decreases";
/// Name of the rule that a new leader knows nothing of its followers' logs.
pub const MATCH_STARTS: &str = "matchIndex starts at 0";
/// Name of the rule that a leader does not forget what a follower has.
pub const MATCH_GROWS: &str = "matchIndex never decreases";
/// Name of the rule that a state machine does not get ahead of commitIndex.
pub const APPLIES_COMMITTED: &str = "only committed entries are applied";
/// Name of the rule that a read appears in [`RaftState::reads`] with the client's input, and stays there. Otherwise, it is not
/// known which commands the read must see.
pub const READS_ARE_LISTED: &str = "reads are listed from their beginning";

/// One step of one server.
pub(super) struct Change<'a> {
    id: u64,
    /// Number of servers in the cluster.
    servers: u64,
    is_restart: bool,
    /// True if the step is an input that can come from a client.
    may_begin_read: bool,
    /// The message that the step delivers, if the rules about terms apply to it.
    delivery: Option<Delivery<'a>>,
    before: &'a RaftState,
    after: &'a RaftState,
}

#[derive(Clone, Copy)]
struct Delivery<'a> {
    from: u64,
    /// Type of the message.
    kind: &'a str,
    term: u64,
}

type Rule = fn(&Change) -> bool;

/// The rules that read only the server that takes the step.
const LOCAL: [(&str, Rule); 18] = [
    (APPEND_ONLY, leader_only_appends),
    (COMMIT_IN_LOG, commit_is_in_log),
    (COMMIT_QUORUM, commit_has_majority),
    (COMMIT_OWN_TERM, commit_is_of_own_term),
    (ONE_VOTE, vote_lasts_one_term),
    (STALE_IS_IGNORED, stale_message_is_ignored),
    (STEPS_DOWN, steps_down),
    (ONE_CHANGE, changes_one_at_a_time),
    (CHANGE_AFTER_COMMIT, commits_before_change),
    (OVERLAP, configurations_overlap),
    (LEARNER, learner_does_not_campaign),
    (TRANSFER, transfer_takes_no_command),
    (TERM_GROWS, |step| step.before.term <= step.after.term),
    (COMMIT_GROWS, |step| step.before.commit <= step.after.commit),
    (MATCH_STARTS, match_starts_at_zero),
    (MATCH_GROWS, match_grows),
    (APPLIES_COMMITTED, applies_only_committed),
    (READS_ARE_LISTED, reads_are_listed),
];

impl<'a> Change<'a> {
    /// Returns the step in which an event changes the server with this id from the state `before` to `after`.
    pub fn new<N: Node>(
        actor: &Replay<N>,
        id: u64,
        event: &'a EventOf<N>,
        before: &'a RaftState,
        after: &'a RaftState,
    ) -> Change<'a> {
        // A pre-candidate is exempt from all rules about terms, because the answers to its requests may carry any term. So
        // is the message from node 0 that term order sends, which a node need not understand.
        let mut delivery = None;
        if let Event::Deliver { from, message } = event
            && let Some(term) = (actor.term)(&message.value)
            && *from > 0
            && term > 0
            && before.role != Role::PreCandidate
        {
            let kind = message.first_word();
            let from = *from;
            delivery = Some(Delivery { from, kind, term });
        }

        let may_begin_read = match event {
            Event::Input(input) | Event::Read { input, .. } => {
                !Purpose::of(input).is_some_and(Purpose::is_background)
            }
            Event::Deliver { .. } | Event::Restart => false,
        };

        Change {
            id,
            servers: actor.count,
            is_restart: matches!(event, Event::Restart),
            may_begin_read,
            delivery,
            before,
            after,
        }
    }

    /// Returns the names of the [`LOCAL`] rules that this step breaks.
    pub fn broken_rules(&self) -> impl Iterator<Item = &'static str> {
        let is_broken = |(_, holds): &&(&str, Rule)| !self.is_restart && !holds(self);
        LOCAL.iter().filter(is_broken).map(|(name, _)| *name)
    }

    /// Returns the names of the rules about the past that this step breaks. They read the `execution` up to and including
    /// the step, and the server as its `previous` step has left it. A search can offer neither, so only walks check them.
    pub fn broken_rules_in<N: Node>(
        &self,
        execution: &Execution<N>,
        previous: &Server<N>,
    ) -> Vec<&'static str> {
        let mut broken = Vec::new();
        if !election_has_majority(self, execution) {
            broken.push(ELECTION_QUORUM);
        }
        if !read_has_majority(self, execution.server(self.id)) {
            broken.push(READ_QUORUM);
        }
        if !vote_is_for_up_to_date_log(self, execution) {
            broken.push(UP_TO_DATE);
        }
        if !vote_changes_only_to_leader(self, execution) {
            broken.push(NO_SECOND_VOTE);
        }
        if !restart_keeps_promises(self, previous) {
            broken.push(DURABLE);
        }
        broken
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

    fn keeps_configuration(&self) -> bool {
        self.before.configuration == self.after.configuration
    }

    /// Returns the indexes of the entries that a leader has appended in this step.
    fn appended(&self) -> impl Iterator<Item = u64> {
        let indexes = self.before.last_index() + 1..=self.after.last_index();
        indexes.filter(|_| self.stays_leader())
    }

    /// Returns the matchIndex of each other server in `state`.
    fn matches(&self, state: &RaftState) -> impl Iterator<Item = u64> {
        let others = state.progress.iter().filter(|(id, _)| **id != self.id);
        others.map(|(_, progress)| progress.matched)
    }

    /// Returns the configuration whose majorities a leader needs in this step. `None` if the step changes it, or if the
    /// leader does not track all voters: then it is not known whom the leader counts.
    fn quorum(&self) -> Option<Configuration> {
        let all = || Configuration::new(1..=self.servers);
        let configuration = self.after.configuration.clone().unwrap_or_else(all);

        let is_tracked = |id: u64| id == self.id || self.after.progress.contains_key(&id);
        let is_known = self.keeps_configuration() && configuration.all_voters().all(is_tracked);
        is_known.then_some(configuration)
    }

    /// Returns whether a leader knows that this server has the entry at its commitIndex.
    fn has_commit(&self, id: u64) -> bool {
        let progress = self.after.progress.get(&id);
        id == self.id || progress.is_some_and(|known| known.matched >= self.after.commit)
    }
}

fn leader_only_appends(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    !step.stays_leader()
        || before.last_index() <= after.last_index() && !before.conflicts_with(after)
}

fn commit_is_in_log(step: &Change) -> bool {
    step.after.commit <= step.after.last_index()
}

fn commit_has_majority(step: &Change) -> bool {
    if !step.leader_commits() {
        return true;
    }
    let quorum = step.quorum();
    quorum.is_none_or(|quorum| quorum.has_majority(|id| step.has_commit(id)))
}

/// Tests the rule that Figure 8 explains. An entry that all servers have is safe in any term (§5.4.2).
fn commit_is_of_own_term(step: &Change) -> bool {
    if !step.leader_commits() {
        return true;
    }
    let quorum = step.quorum();
    if quorum.is_some_and(|quorum| quorum.all_voters().all(|id| step.has_commit(id))) {
        return true;
    }

    let entry = step.after.entry(step.after.commit);
    entry.is_none_or(|entry| entry.term == step.after.term)
}

fn vote_lasts_one_term(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    if before.term == after.term {
        return before.vote.is_none() || after.vote.is_some();
    }

    // A server that learns of a term may vote for the same candidate again, if that is the sender.
    match step.delivery {
        Some(Delivery { from, term, .. }) if term == after.term => {
            after.vote != before.vote || after.vote.is_none_or(|vote| vote == from)
        }
        _ => true,
    }
}

/// Tests all variables but nextIndex, which is only a guess.
fn stale_message_is_ignored(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    if step
        .delivery
        .is_none_or(|message| message.term >= before.term)
    {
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
    let Some(message) = step.delivery.filter(|message| message.term > before.term) else {
        return true;
    };
    // A message can also make a server campaign in the term after its own, as in a transfer.
    if after.term > before.term {
        return after.role == Role::Follower || after.term > message.term;
    }

    // The server has ignored the term. The dissertation allows that for pre-votes (§9.6), for votes while there is a
    // leader (§4.2.3), and for servers that are not members.
    let configuration = before.configuration.as_ref();
    if configuration.is_some_and(|configuration| !configuration.contains(message.from)) {
        return true;
    }
    let kind = message.kind.to_lowercase().replace(['-', '_'], "");
    match before.role {
        Role::Leader => kind.contains("vote") || !before.progress.contains_key(&message.from),
        Role::Candidate => kind.contains("prevote"),
        _ => true,
    }
}

/// Tests the rule of §4.1 of the dissertation.
fn changes_one_at_a_time(step: &Change) -> bool {
    let after = step.after;
    let appends_change = step.appended().any(|index| after.has_change_at(index));
    !appends_change || after.uncommitted_changes() <= 1
}

/// Tests the rule that Ongaro added in 2015 (<https://groups.google.com/g/raft-dev/c/t4xj6dJTP6E>). A joint configuration does
/// not need it, nor does one that counts only once it is applied, nor a sole voter.
fn commits_before_change(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    let (Some(old), Some(new)) = (&before.configuration, &after.configuration) else {
        return true;
    };
    let is_single_step =
        old.voters != new.voters && old.voters.len() > 1 && new.outgoing.is_empty();
    let appends_change = step.appended().any(|index| after.has_change_at(index));
    if !is_single_step || !appends_change {
        return true;
    }

    let committed = after.entry(after.commit);
    after.commit > 0 && committed.is_none_or(|entry| entry.term == after.term)
}

/// Tests a leader that goes over to the configuration of one entry. Several entries at once may lead anywhere.
fn configurations_overlap(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    let (Some(old), Some(new)) = (&before.configuration, &after.configuration) else {
        return true;
    };
    if !step.stays_leader() || old == new {
        return true;
    }

    // A library uses a configuration either when it appends the entry, or when it applies it.
    let settled = before
        .applied
        .as_ref()
        .map_or(before.commit, |applied| applied.index);
    let in_play = (settled + 1..=after.last_index()).filter(|index| after.has_change_at(*index));
    in_play.count() > 1 || old.overlaps(new)
}

/// A server whose demotion is not committed may still be needed as a leader (§4.2.2 of the dissertation).
fn learner_does_not_campaign(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    let is_learner = |state: &RaftState| {
        let configuration = state.configuration.as_ref();
        configuration.is_some_and(|configuration| configuration.is_learner(step.id))
    };

    let campaigns = after.role != Role::Follower && after.term > before.term;
    !(campaigns && is_learner(before) && is_learner(after) && before.uncommitted_changes() == 0)
}

fn transfer_takes_no_command(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    let mut appended = step.appended().filter_map(|index| after.entry(index));
    let is_transferring = before.transfer.is_some() && before.transfer == after.transfer;
    !is_transferring || !appended.any(Entry::is_command)
}

fn match_starts_at_zero(step: &Change) -> bool {
    !step.becomes_leader() || step.matches(step.after).all(|matched| matched == 0)
}

fn match_grows(step: &Change) -> bool {
    let shrinks = step.before.progress.iter().any(|(id, earlier)| {
        let later = step.after.progress.get(id);
        later.is_some_and(|later| later.matched < earlier.matched)
    });
    !shrinks || !step.stays_leader() || !step.keeps_configuration()
}

/// A snapshot or a restart may leave a state machine ahead of commitIndex, so only applying from the log counts.
fn applies_only_committed(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    let applied = |state: &RaftState| state.applied.as_ref().map_or(0, |applied| applied.index);

    let is_from_log = before.snapshot == after.snapshot && applied(after) > after.snapshot;
    let has_applied_more = is_from_log && applied(after) > applied(before);
    !has_applied_more || applied(after) <= after.commit
}

fn reads_are_listed(step: &Change) -> bool {
    let Change { before, after, .. } = step;
    let mut reads = before.reads.iter().zip(&after.reads);
    let reuses_place = reads.any(|(old, new)| old.is_some() && new.is_none());

    match after.reads.len().cmp(&before.reads.len()) {
        _ if reuses_place => false,
        Ordering::Less => false,
        Ordering::Equal => true,
        Ordering::Greater => step.may_begin_read,
    }
}

fn election_has_majority<N: Node>(step: &Change, execution: &Execution<N>) -> bool {
    if !step.becomes_leader() {
        return true;
    }

    let leader = step.after;
    let may_have_voted = |id: u64| {
        // Views need not show votes, and a later term or a restart may have changed the vote since.
        let voter = execution.server(id).raft();
        let has_moved_on = voter.term > leader.term || has_restarted(execution, id);
        let agrees = has_moved_on || leader.vote.is_none() || voter.vote == leader.vote;
        id == step.id || agrees && has_delivered(execution, id, step.id, leader.term)
    };
    let quorum = step.quorum();
    quorum.is_none_or(|quorum| quorum.has_majority(may_have_voted))
}

/// The voters that have been silent since a read began must be too few to have elected another leader.
fn read_has_majority<N: Node>(step: &Change, server: &Server<N>) -> bool {
    server.reads.iter().all(|(position, read)| {
        let is_answered = matches!(step.after.reads.get(*position), Some(Some(_)));
        let is_silent = |id: u64| id != step.id && !read.heard.contains(&id);
        !is_answered
            || step
                .quorum()
                .is_none_or(|quorum| !quorum.has_majority(is_silent))
    })
}

fn has_restarted<N: Node>(execution: &Execution<N>, id: u64) -> bool {
    let mut steps = execution.path.iter();
    steps.any(|step| step.server == id && step.event == Event::Restart)
}

/// Returns whether a message from `sender` has reached `receiver` that has this term, or none.
fn has_delivered<N: Node>(execution: &Execution<N>, sender: u64, receiver: u64, term: u64) -> bool {
    let term_of = execution.cluster.actor().term;
    let mut steps = execution.path.iter().filter(|step| step.server == receiver);
    steps.any(|step| match &step.event {
        Event::Deliver { from, message } => {
            *from == sender && term_of(&message.value).is_none_or(|other| other == term)
        }
        _ => false,
    })
}

/// Tests the election restriction (§5.4.1). The log of a candidate is still the one that its request has described.
fn vote_is_for_up_to_date_log<N: Node>(step: &Change, execution: &Execution<N>) -> bool {
    let Change { before, after, .. } = step;
    let is_new_vote = !step.is_restart && (before.term, before.vote) != (after.term, after.vote);
    let Some(id) = after.vote.filter(|id| is_new_vote && *id <= step.servers) else {
        return true;
    };
    let candidate = execution.server(id).raft();
    if candidate.role != Role::Candidate || candidate.term != after.term {
        return true;
    }

    let ends = candidate.log_end().zip(after.log_end());
    ends.is_none_or(|(of_candidate, of_voter)| of_candidate >= of_voter)
}

/// Some libraries keep the leader of the term in votedFor. That is not a second vote, because the election is over.
fn vote_changes_only_to_leader<N: Node>(step: &Change, execution: &Execution<N>) -> bool {
    let Change { before, after, .. } = step;
    let has_voted = !step.is_restart && before.term == after.term && before.vote.is_some();
    let is_changed = has_voted && before.vote != after.vote;
    let Some(id) = after.vote.filter(|id| is_changed && *id <= step.servers) else {
        return true;
    };

    let terms_led = &execution.server(id).state.record.led;
    terms_led.contains(&after.term)
}

/// Tests that currentTerm, votedFor and the log were on disk when the server last sent a message. A server is exempt while
/// it offers an input that writes to the disk, or one of which that is not known.
fn restart_keeps_promises<N: Node>(step: &Change, previous: &Server<N>) -> bool {
    if !step.is_restart || previous.sent.is_empty() {
        return true;
    }
    let mut purposes = previous.state.inputs.iter().map(Purpose::of);
    if purposes.any(|purpose| matches!(purpose, None | Some(Purpose::Sync))) {
        return true;
    }

    let Change { before, after, .. } = step;
    let keeps_vote =
        before.term < after.term || (before.term, before.vote) == (after.term, after.vote);
    // A leader may send an entry while it still writes it (§10.2.1 of the dissertation).
    // A sole voter may win a new term as it starts, and so have a longer log.
    let keeps_log = before.role == Role::Leader
        || before.last_index() <= after.last_index() && !before.conflicts_with(after);
    keeps_vote && keeps_log
}
