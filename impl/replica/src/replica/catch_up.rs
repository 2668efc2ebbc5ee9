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
//! A round begins with a new entry, the *probe*. Old acknowledgements prove nothing: in an idle cluster, a learner has
//! every entry even if it is dead, far away, or its disk has stalled. A learner that has been silent for an election
//! timeout is refused without a round.
//!
//! **Example.** n4 is 25 ms away, and clients write 2,000 times per second, so n4 always lacks about 100 entries. The
//! probe is entry 5,000. After 50 ms n4 acknowledges entry 5,000, and is promoted.

use std::mem;

use raftlab_core::{Change, Index, Input, ServerId, Time};

use super::{Replica, Reply, RequestId};
use crate::kv::Command;

/// Round of replication to a learner, for which a request waits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Round {
    request_id: RequestId,
    learner: ServerId,
    began: Time,
    /// Index of the probe, once it is appended.
    probe: Option<Index>,
}

impl Replica {
    /// Returns the number of clients that wait until a learner has finished a round.
    pub fn promotions(&self) -> usize {
        self.rounds.len()
    }

    /// Handles a request for a promotion: refuses it, or begins a round.
    pub(super) fn promote(&mut self, now: Time, request_id: RequestId, learner: ServerId) {
        if !self.may_promote_after_round(learner) {
            return self.ask_to_promote(now, request_id, learner);
        }
        if self.is_silent(learner, now) {
            return self.refuse_unfit(now, request_id, learner);
        }

        let probe = self.append_probe(now, learner);
        self.rounds.push(Round {
            request_id,
            learner,
            began: now,
            probe,
        });
    }

    /// Appends a probe, and returns its index. Returns `None` while the learner has acknowledged nothing: requests for a
    /// server that was never started must not fill the log.
    fn append_probe(&mut self, now: Time, learner: ServerId) -> Option<Index> {
        if !self.has_acknowledged(learner, Index(1)) {
            return None;
        }

        self.step_core(now, Input::Propose(Command::Probe(learner).encode()));
        Some(self.raft().log().last().index)
    }

    /// Ends the rounds that are complete, have taken too long, or have become pointless.
    pub(super) fn end_rounds(&mut self, now: Time) {
        for round in mem::take(&mut self.rounds) {
            let Round {
                request_id,
                learner,
                began,
                probe,
            } = round;

            if !self.may_promote_after_round(learner) {
                // This server no longer leads, or another change came first. Pass the request to the core anyway, so
                // that the client gets the core's reason for refusing it.
                self.ask_to_promote(now, request_id, learner);
            } else if began.after(self.timing.election()) <= now {
                self.refuse_unfit(now, request_id, learner);
            } else if let Some(through) = probe
                && self.has_acknowledged(learner, through)
            {
                let change = Change::PromoteAfterRound { learner, through };
                self.ask(now, request_id, Input::Reconfigure(change));
            } else {
                // The round goes on. If it has no probe yet, try again to append the probe: the learner may have
                // answered by now.
                let probe = probe.or_else(|| self.append_probe(now, learner));
                self.rounds.push(Round { probe, ..round });
            }
        }
    }

    /// Refuses to promote a learner that has not finished a round in time.
    fn refuse_unfit(&mut self, now: Time, request_id: RequestId, learner: ServerId) {
        let has_fallen_silent =
            self.has_acknowledged(learner, Index(1)) && self.is_silent(learner, now);

        // The core says how many entries a learner lacks. But it would promote one that has all committed entries.
        if has_fallen_silent || self.has_acknowledged(learner, self.raft().commit()) {
            self.reply(request_id, Reply::Silent(learner));
        } else {
            self.ask_to_promote(now, request_id, learner);
        }
    }

    /// Asks the core for a promotion without a round, so that the client gets the core's own reason for a refusal.
    fn ask_to_promote(&mut self, now: Time, request_id: RequestId, learner: ServerId) {
        let change = Change::Promote(learner);
        self.ask(now, request_id, Input::Reconfigure(change));
    }

    /// Returns whether nothing but the learner's progress stands in the way of its promotion.
    fn may_promote_after_round(&self, learner: ServerId) -> bool {
        let change = Change::PromoteAfterRound {
            learner,
            through: Index(0),
        };
        self.raft().check_change(&change).is_ok()
    }

    fn has_acknowledged(&self, learner: ServerId, index: Index) -> bool {
        self.raft()
            .progress(learner)
            .is_some_and(|progress| progress.match_index >= index)
    }

    /// Returns whether the learner has sent nothing for an election timeout.
    fn is_silent(&self, learner: ServerId, now: Time) -> bool {
        self.driver
            .last_heard(learner)
            .is_none_or(|heard| heard.after(self.timing.election()) <= now)
    }
}
