//! Membership changes that first test the servers on which they rely, with a round of replication.
//!
//! # Promotion (dissertation 4.2.1)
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
//!
//! # Removal and demotion
//!
//! Raft allows the removal of a healthy voter while another one is dead. Then too few voters may be left to commit
//! anything, even the change that would undo it. So a majority of the *remaining* voters must acknowledge the probe first.
//! etcd refuses such a removal, too. The core does not, so the model checker still explores it.
//!
//! If the leader itself is to lose its vote, it uses the rest of the election timeout to hand over (`hand_over.rs`), and sends the
//! client to its successor. Only if it finds none does it make the change itself.

use std::mem;

use raftlab_core::{Change, Index, Input, Membership, ServerId, Time};

use super::hand_over::HandOver;
use super::{Replica, Reply, RequestId};
use crate::store::Command;

/// Round of replication for which a request waits.
#[derive(Clone, Debug)]
pub(super) struct Round {
    request_id: RequestId,
    change: Change,
    /// Server whose standing changes.
    server: ServerId,
    began: Time,
    /// Index of the probe, once it is appended.
    probe: Option<Index>,
    /// Hand-over that follows the round, if the leader itself is to lose its vote.
    hand_over: Option<HandOver>,
}

impl Replica {
    /// Returns the number of clients that wait until a round is finished.
    pub fn rounds(&self) -> usize {
        self.rounds.len()
    }

    /// Handles a request for a membership change: makes it, refuses it, or begins a round.
    pub(super) fn begin_change(&mut self, now: Time, request_id: RequestId, change: Change) {
        let (Change::Promote(server) | Change::Demote(server) | Change::Remove(server)) = change
        else {
            return self.change(now, request_id, change, None);
        };
        if self.membership_after_round(&change).is_none() {
            return self.change(now, request_id, change, None);
        }
        if matches!(change, Change::Promote(_)) && self.is_silent(server, now) {
            return self.refuse_unfit(now, request_id, server);
        }

        let mut round = Round {
            request_id,
            change,
            server,
            began: now,
            probe: None,
            hand_over: None,
        };
        self.append_probe(now, &mut round);
        self.rounds.push(round);
    }

    /// Appends the probe of a round, unless it has one. A promotion gets none while its learner has acknowledged nothing:
    /// requests for a server that was never started must not fill the log.
    fn append_probe(&mut self, now: Time, round: &mut Round) {
        let is_promotion = matches!(round.change, Change::Promote(_));
        let is_pointless = is_promotion && !self.has_acknowledged(round.server, Index(1));
        if round.probe.is_none() && !is_pointless {
            self.step_core(now, Input::Propose(Command::Probe(round.server).encode()));
            round.probe = Some(self.raft().log().last().index);
        }
    }

    /// Ends the rounds that are complete, have taken too long, or have become pointless.
    pub(super) fn end_rounds(&mut self, now: Time) {
        for mut round in mem::take(&mut self.rounds) {
            if round.hand_over.is_some() {
                self.change_after_hand_over(now, round);
                continue;
            }

            let request_id = round.request_id;
            let Some(next) = self.membership_after_round(&round.change) else {
                // This server no longer leads, or another change came first. Pass the request to the core anyway, so
                // that the client gets the core's reason for refusing it.
                self.change(now, request_id, round.change, None);
                continue;
            };

            // A learner must be fast. For any other change it is enough that the probe has been acknowledged.
            let is_late = round.began.after(self.timing.election()) <= now;
            let is_too_slow = is_late && matches!(round.change, Change::Promote(_));
            if !is_too_slow && let Some(change) = self.confirmed_change(&round, &next) {
                round.change = change;
                if round.server == self.raft().id() {
                    round.hand_over = self.new_hand_over(round.began);
                }
                self.change_after_hand_over(now, round);
            } else if is_late {
                self.refuse(now, &round, &next);
            } else {
                self.append_probe(now, &mut round);
                self.rounds.push(round);
            }
        }
    }

    /// Passes a confirmed change to the core, unless its hand-over is still in progress. If that has worked, the core refuses,
    /// and the client is sent to the new leader.
    fn change_after_hand_over(&mut self, now: Time, mut round: Round) {
        round.hand_over = round
            .hand_over
            .and_then(|hand_over| self.continue_hand_over(now, hand_over));
        if round.hand_over.is_some() {
            self.rounds.push(round);
        } else {
            self.change(now, round.request_id, round.change, None);
        }
    }

    /// Returns the change for the core, once enough servers of the `next` membership have acknowledged the probe.
    fn confirmed_change(&self, round: &Round, next: &Membership) -> Option<Change> {
        let through = round.probe?;
        if let Change::Promote(learner) = round.change {
            let change = Change::PromoteAfterRound { learner, through };
            return self.has_acknowledged(learner, through).then_some(change);
        }

        let has_majority = 2 * self.voters_without(through, next).len() < next.voters().len();
        has_majority.then(|| round.change.clone())
    }

    /// Returns the other voters of a membership that have not acknowledged an entry.
    fn voters_without(&self, index: Index, membership: &Membership) -> Vec<ServerId> {
        let lacks =
            |voter: &ServerId| *voter != self.raft().id() && !self.has_acknowledged(*voter, index);
        membership.voters().iter().filter(lacks).collect()
    }

    /// Refuses a change whose round has taken too long.
    fn refuse(&mut self, now: Time, round: &Round, next: &Membership) {
        if let Change::Promote(learner) = round.change {
            return self.refuse_unfit(now, round.request_id, learner);
        }
        let silent = self.voters_without(round.probe.unwrap_or_default(), next);
        self.reply(round.request_id, Reply::NoMajority(silent));
    }

    /// Refuses to promote a learner that has not finished a round in time.
    fn refuse_unfit(&mut self, now: Time, request_id: RequestId, learner: ServerId) {
        let has_fallen_silent =
            self.has_acknowledged(learner, Index(1)) && self.is_silent(learner, now);

        // The core says how many entries a learner lacks. But it would promote one that has all committed entries.
        if has_fallen_silent || self.has_acknowledged(learner, self.raft().commit()) {
            self.reply(request_id, Reply::Silent(learner));
        } else {
            self.change(now, request_id, Change::Promote(learner), None);
        }
    }

    /// Returns the membership after a change, if nothing but a round stands in its way.
    fn membership_after_round(&self, change: &Change) -> Option<Membership> {
        let change = match *change {
            Change::Promote(learner) => &Change::PromoteAfterRound {
                learner,
                through: Index(0),
            },
            _ => change,
        };
        self.raft().check_change(change).ok()
    }

    fn has_acknowledged(&self, server: ServerId, index: Index) -> bool {
        self.raft()
            .progress(server)
            .is_some_and(|progress| progress.match_index >= index)
    }

    /// Returns whether a server has sent this leader nothing for an election timeout.
    pub(super) fn is_silent(&self, server: ServerId, now: Time) -> bool {
        self.driver
            .last_heard(server)
            .is_none_or(|heard| heard.after(self.timing.election()) <= now)
    }
}
