//! Promotion of a learner after a round of replication (dissertation 4.2.1).
//!
//! **Problem.** A new voter that lags can block all commits until it has caught up. But while clients write, a distant
//! learner is always a round trip behind: there is no instant at which it has every committed entry.
//!
//! **Idea.** Measure its lag in time. In one *round*, the learner must acknowledge all entries that the leader had when
//! the round began. If that takes less than an election timeout, the entries that were added meanwhile cannot take much
//! longer. Clients must tolerate a pause of that length anyway.
//!
//! **Rule.** Each request for a promotion is one round, and is refused if the round takes an election timeout.
//! Replication goes on between requests, so a learner that is catching up needs less time for each further round.
//!
//! A round ends only with a message from the learner, because in an idle cluster even a dead learner has every entry. No
//! round is needed if the learner has all committed entries and has answered the last heartbeat, or if it has been
//! silent for an election timeout.
//!
//! **Example.** n4 is 25 ms away, and clients write 2,000 times per second, so n4 always lacks about 100 entries. The
//! request arrives when the leader's log ends at 5,000. After 50 ms n4 acknowledges entry 5,000, and is promoted.

use std::mem;

use raftlab_core::{Change, Index, Input, NodeId, Span, Time};

use super::{Node, Reply, RequestId};

/// Round of replication to a learner, for which a request waits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Round {
    request_id: RequestId,
    learner: NodeId,
    began: Time,
    /// Last index of the leader's log when the round began.
    through: Index,
}

impl Node {
    /// Returns the number of clients that wait until a learner has finished a round.
    pub fn promotions(&self) -> usize {
        self.rounds.len()
    }

    /// Handles a request for a promotion: answers it, appends the change, or begins a round.
    pub(super) fn promote(&mut self, now: Time, request_id: RequestId, learner: NodeId) {
        let has_all = self.has_acknowledged(learner, self.raft().commit());
        let is_ready = has_all && self.was_heard_within(learner, self.timing.heartbeat(), now);
        if is_ready || !self.may_promote_after_round(learner) {
            return self.change(now, request_id, Change::Promote(learner), None);
        }

        if self.was_heard_within(learner, self.timing.election(), now) {
            let through = self.raft().log().last().index;
            self.rounds.push(Round { request_id, learner, began: now, through });
        } else {
            self.refuse_silent(now, request_id, learner);
        }
    }

    /// Ends the rounds that are complete, have taken too long, or have become pointless.
    pub(super) fn end_rounds(&mut self, now: Time) {
        for round in mem::take(&mut self.rounds) {
            let Round { request_id, learner, began, through } = round;
            let has_answered = self.driver.last_heard(learner).is_some_and(|heard| heard >= began);
            let is_late = began.after(self.timing.election()) <= now;

            if !self.may_promote_after_round(learner) {
                // The core says why not: this server no longer leads, or another change came first.
                self.ask(now, request_id, Input::Reconfigure(Change::Promote(learner)));
            } else if is_late && !has_answered {
                self.refuse_silent(now, request_id, learner);
            } else if is_late {
                // The core says how far behind the learner is, unless it has just caught up completely.
                self.ask(now, request_id, Input::Reconfigure(Change::Promote(learner)));
            } else if has_answered && self.has_acknowledged(learner, through) {
                self.ask(now, request_id, Input::Reconfigure(Change::PromoteAfterRound { learner, through }));
            } else {
                self.rounds.push(round);
            }
        }
    }

    /// Refuses to promote a learner that does not answer. The core refuses only one that lacks entries.
    fn refuse_silent(&mut self, now: Time, request_id: RequestId, learner: NodeId) {
        if self.has_acknowledged(learner, self.raft().commit()) {
            self.output.replies.push((request_id, Reply::Silent(learner)));
        } else {
            self.ask(now, request_id, Input::Reconfigure(Change::Promote(learner)));
        }
    }

    /// Returns whether nothing but the learner's progress stands in the way of its promotion.
    fn may_promote_after_round(&self, learner: NodeId) -> bool {
        self.raft().check_change(&Change::PromoteAfterRound { learner, through: Index(0) }).is_ok()
    }

    fn has_acknowledged(&self, learner: NodeId, index: Index) -> bool {
        self.raft().progress(learner).is_some_and(|progress| progress.match_index >= index)
    }

    fn was_heard_within(&self, learner: NodeId, span: Span, now: Time) -> bool {
        self.driver.last_heard(learner).is_some_and(|heard| now <= heard.after(span))
    }
}
