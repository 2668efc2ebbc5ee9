//! The status of all running servers at one moment, and the leader that follows from it.

use std::collections::BTreeMap;
use std::time::Duration;

use raftlab_api::Standing;
use raftlab_api::StatusDocument;
use raftlab_api::peers::server_name;
use raftlab_api::role::Role;
use raftlab_core::ServerId;

use crate::monitoring::majority_heard_ms_ago;

/// Status of each running server; `None` if it does not answer.
#[derive(Clone, Debug, Default)]
pub struct View(pub BTreeMap<ServerId, Option<StatusDocument>>);

impl View {
    /// Returns the leader with the highest term, if a majority of its voters follow it.
    pub fn leader(&self) -> Option<ServerId> {
        let leader = self.highest()?;
        let is_supporter = |status: &&StatusDocument| {
            is_voter(leader, &status.server)
                && status.term == leader.term
                && status.leader.as_ref() == Some(&leader.server)
        };
        if self.statuses().filter(is_supporter).count() < leader.members.quorum {
            return None;
        }
        server_name(&leader.server).ok()
    }

    /// Returns the status of the leader, if it has heard from a majority of its voters during the last `period`. This
    /// rules out an isolated leader, which its followers still name as their leader until their election timeout.
    pub fn leader_heard_within(&self, period: Duration) -> Option<&StatusDocument> {
        let leader = self.of_leader()?;
        hears_majority(leader, period).then_some(leader)
    }

    /// Returns how many servers are leaders and heard from a majority of the voters that they know during the last
    /// `period`.
    pub(crate) fn leaders_heard_within(&self, period: Duration) -> usize {
        self.statuses()
            .filter(|status| status.role == Role::Leader && hears_majority(status, period))
            .count()
    }

    /// Returns whether a running server has a majority behind it, or may have one because some servers do not answer.
    pub fn may_have_leader(&self) -> bool {
        self.0
            .iter()
            .any(|(name, status)| self.may_lead(*name, status.as_ref()))
    }

    /// Returns whether the server `name` may be a leader with a majority behind it. `claim` is its status, or `None` if
    /// it does not answer. A server that does not answer may be that leader, or one of its followers.
    fn may_lead(&self, name: ServerId, claim: Option<&StatusDocument>) -> bool {
        if claim.is_some_and(|claim| claim.role != Role::Leader) {
            return false;
        }
        // If the server is silent, any other one can tell who the voters are.
        let Some(informant) = claim.or(self.statuses().next()) else {
            return true;
        };

        let follows = |status: &StatusDocument| {
            let is_same_term = claim.is_none_or(|claim| claim.term == status.term);
            is_same_term && status.leader == Some(name.to_string())
        };
        let mut supporters = 0;
        for (server, status) in &self.0 {
            if is_voter(informant, &server.to_string()) && status.as_ref().is_none_or(follows) {
                supporters += 1;
            }
        }
        supporters >= informant.members.quorum
    }

    /// Returns the status of the server with the highest term among those that call themselves leaders.
    pub fn highest(&self) -> Option<&StatusDocument> {
        self.statuses()
            .filter(|status| status.role == Role::Leader)
            .max_by_key(|status| status.term)
    }

    /// Returns the status of the leader.
    pub fn of_leader(&self) -> Option<&StatusDocument> {
        self.0.get(&self.leader()?)?.as_ref()
    }

    /// Returns the statuses of all servers that answer.
    pub fn statuses(&self) -> impl Iterator<Item = &StatusDocument> {
        self.0.values().flatten()
    }
}

fn hears_majority(leader: &StatusDocument, period: Duration) -> bool {
    // A sole voter has heard itself even in a period that has only just begun.
    let needs_no_peer = leader.members.quorum == 1 && is_voter(leader, &leader.server);
    let silence = majority_heard_ms_ago(leader).map(Duration::from_millis);
    needs_no_peer || silence.is_some_and(|silence| silence < period)
}

fn is_voter(leader: &StatusDocument, server: &str) -> bool {
    let members = &leader.members.members;
    members
        .iter()
        .any(|member| member.server == server && member.standing == Standing::Voter)
}
