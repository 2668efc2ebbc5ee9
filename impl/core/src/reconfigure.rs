//! Membership changes, one server at a time (§6; dissertation 4.1, 4.2).
//!
//! **Problem.** Servers learn of a new configuration at different times. Until all have, some count majorities of the
//! old one and some of the new one. If these do not overlap, one term can have two leaders.
//!
//! **Idea.** If only one server is added or removed, a majority of the old configuration and a majority of the new one
//! always share a server. So the leader can switch directly. A configuration is a log entry, and is replicated like any
//! other.
//!
//! **Rule.** A server uses the latest configuration in its log, committed or not. A leader starts a change only if
//!
//! 1. the previous change is committed, and
//! 2. it has committed an entry from its current term. The original algorithm lacks this condition, and was unsafe
//!    without it (D. Ongaro, "bug in single-server membership changes", raft-dev, 2015).
//!
//! **Example.** n4 joins n1, n2 and n3. It is first added as a learner, which receives the log and does not vote. When
//! it has caught up, it is promoted. From then on a majority is 3 of 4.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;

use crate::effects::{Answer, Effects};
use crate::leader::Progress;
use crate::log::Payload;
use crate::membership::{Change, Membership, Refusal, Standing};
use crate::raft::{Raft, Role};
use crate::types::{Index, NodeId};
use crate::{guard, rule};

/// Methods for the current configuration.
impl Raft {
    /// Returns the configuration that this server uses: the latest one in its log, committed or not (dissertation 4.1).
    pub fn membership(&self) -> &Membership {
        self.membership_at(rule!(self, ConfigAtAppend, self.log.last().index))
    }

    /// Returns the configuration as of `index`: from the log, else from the snapshot, else the initial one.
    pub(crate) fn membership_at(&self, index: Index) -> &Membership {
        if let Some((_, membership)) = self.log.membership_at_or_below(index) {
            return membership;
        }
        let snapshot = rule!(self, SnapshotHoldsConfig, self.snapshot());
        snapshot.map_or(self.config.initial_membership(), |snapshot| &snapshot.membership)
    }

    /// Returns the other servers of the configuration: voters first, then learners.
    pub fn peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.membership().servers().filter(|peer| *peer != self.id())
    }

    /// Returns whether this server is a voter.
    pub(crate) fn is_voter(&self) -> bool {
        self.membership().standing(self.id()) == Standing::Voter
    }

    /// Returns whether this server may start elections: it is a voter, or the change that took its vote away is not
    /// known to be committed.
    ///
    /// In the second case the cluster may need it as leader to commit that change (dissertation 4.2.2, Figure 4.6).
    pub fn may_campaign(&self) -> bool {
        guard!(
            self,
            VotersCampaign,
            self.is_voter() || rule!(self, LeavingVoterCampaigns, self.was_voter_before_uncommitted_change())
        )
    }

    fn was_voter_before_uncommitted_change(&self) -> bool {
        self.latest_change().is_some_and(|change| {
            let before = self.membership_at(change.prev());
            change > self.commit && before.standing(self.id()) == Standing::Voter
        })
    }

    /// Returns the index of the latest configuration in the log, if there is one.
    fn latest_change(&self) -> Option<Index> {
        self.log.membership_at_or_below(self.log.last().index).map(|(index, _)| index)
    }
}

/// Methods of a leader.
impl Raft {
    /// Appends a new configuration to the log, if the change is allowed now.
    pub(crate) fn reconfigure(&mut self, change: &Change, effects: &mut Effects) {
        let answer = match self.check_change(change) {
            Ok(membership) => {
                let id = self.append(Payload::Membership(Arc::new(membership)), effects);
                self.reset_lease();
                self.replicate(effects);
                Answer::Proposed(id)
            }
            Err(answer) => answer,
        };
        effects.answer = Some(answer);
    }

    /// Returns the configuration that [`Input::Reconfigure`](crate::Input::Reconfigure) would append now.
    ///
    /// # Errors
    ///
    /// Returns the answer that would refuse the change.
    pub fn check_change(&self, change: &Change) -> Result<Membership, Answer> {
        if !self.is_leader() {
            return Err(Answer::NotLeader { leader: self.leader() });
        }
        if let Some(to) = self.transfer_target() {
            return Err(Answer::Transferring { to });
        }
        self.next_membership(change).map_err(Answer::Refused)
    }

    fn next_membership(&self, change: &Change) -> Result<Membership, Refusal> {
        let commit = self.commit;
        if let Some(latest) = self.latest_change()
            && !guard!(self, OneChangeAtATime, latest <= commit)
        {
            return Err(Refusal::InFlight { at: self.log.id_at(latest), commit });
        }
        let committed = self.log.id_at(commit);
        if !guard!(self, ChangeAfterOwnTermCommit, committed.term == self.term) {
            return Err(Refusal::NoCommitInTerm { term: self.term, commit: committed });
        }
        let next = rule!(self, OneServerAtATime(change), self.membership().after(change)?);
        self.lagging_new_voter(&next).map_or(Ok(next), Err)
    }

    /// Returns a refusal if `next` promotes a learner that lacks committed entries: a voter that lags can block all
    /// commits (dissertation 4.2.1).
    fn lagging_new_voter(&self, next: &Membership) -> Option<Refusal> {
        let is_promoted = |peer: &NodeId| {
            self.membership().standing(*peer) < Standing::Voter && next.standing(*peer) == Standing::Voter
        };
        self.peers().filter(is_promoted).find_map(|learner| {
            let matched = self.match_index(learner);
            (matched < self.commit).then_some(Refusal::Behind { learner, matched, commit: self.commit })
        })
    }

    /// Makes the leader replicate to exactly the other servers of its configuration.
    ///
    /// For a new server, nextIndex starts at the last entry, which is the configuration that added it.
    pub(crate) fn update_peers(&mut self) {
        if !self.is_leader() {
            return;
        }
        let progress = Progress::assuming_log_to(self.log.last().index.prev());
        let members: BTreeSet<NodeId> = self.peers().collect();
        if let Role::Leader { peers, .. } = &mut self.role {
            peers.retain(|peer, _| members.contains(peer));
            for peer in members {
                peers.entry(peer).or_insert(progress);
            }
        }
    }

    /// Steps down once a configuration without this leader as a voter is committed (dissertation 4.2.2).
    ///
    /// Until then it leads, but does not count itself towards majorities.
    pub(crate) fn step_down_if_removed(&mut self, effects: &mut Effects) {
        let is_committed = self.latest_change().is_some_and(|change| change <= self.commit);
        let is_removed = is_committed && !self.is_voter();
        if rule!(self, RemovedLeaderStepsDown, is_removed) {
            self.step_down(effects);
        }
    }
}
