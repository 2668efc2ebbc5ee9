//! The status of all running servers at one moment, and the leader that follows from it.

use std::collections::BTreeMap;
use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_node::api::Standing;
use raftlab_node::api::StatusDocument;
use raftlab_node::peers::server_name;
use raftlab_node::role::Role;

/// Status of each running server; `None` if it does not answer.
#[derive(Clone, Debug, Default)]
pub struct View(pub BTreeMap<NodeId, Option<StatusDocument>>);

impl View {
    /// Returns the leader with the highest term, if a majority of its voters follow it.
    pub fn leader(&self) -> Option<NodeId> {
        let leader = self.highest()?;
        let follows = |status: &&StatusDocument| {
            status.term == leader.term && status.leader.as_deref() == Some(leader.server.as_str())
        };
        let behind = self
            .statuses()
            .filter(|status| is_voter(leader, &status.server))
            .filter(follows)
            .count();
        let name = server_name(&leader.server).ok()?;
        (behind >= leader.members.quorum).then_some(name)
    }

    /// Returns the status of the leader, if it heard from a majority of its voters during the last `moments`. An
    /// isolated leader did not, although its followers believe in it until their election timeout.
    pub fn leader_heard_within(&self, moments: Duration) -> Option<&StatusDocument> {
        let leader = self.of_leader()?;
        hears_majority(leader, moments).then_some(leader)
    }

    /// Returns how many servers are leaders and heard from a majority of the voters that they know during the last
    /// `moments`.
    pub fn leaders_heard_within(&self, moments: Duration) -> usize {
        self.statuses()
            .filter(|status| status.role == Role::Leader && hears_majority(status, moments))
            .count()
    }

    /// Returns whether a running server has a majority behind it, or may have one because some servers do not answer.
    pub fn may_have_leader(&self) -> bool {
        self.0.iter().any(|(name, claim)| {
            // A silent server may be the leader. The others know the voters, too.
            let Some(known) = claim.as_ref().or(self.statuses().next()) else {
                return true;
            };
            let may_follow = |status: &StatusDocument| {
                status.leader == Some(name.to_string())
                    && claim.as_ref().is_none_or(|claim| claim.term == status.term)
            };
            let voters = self
                .0
                .iter()
                .filter(|(voter, _)| is_voter(known, &voter.to_string()));
            let behind = voters
                .filter(|(_, status)| status.as_ref().is_none_or(may_follow))
                .count();
            claim
                .as_ref()
                .is_none_or(|claim| claim.role == Role::Leader)
                && behind >= known.members.quorum
        })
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

fn hears_majority(leader: &StatusDocument, moments: Duration) -> bool {
    let heard = leader
        .peers
        .iter()
        .filter(|peer| is_voter(leader, &peer.server))
        .filter(|peer| {
            peer.heard_ms_ago
                .is_some_and(|ago| Duration::from_millis(ago) < moments)
        });
    let itself = usize::from(is_voter(leader, &leader.server));
    heard.count() + itself >= leader.members.quorum
}

fn is_voter(leader: &StatusDocument, server: &str) -> bool {
    let members = &leader.members.members;
    members
        .iter()
        .any(|member| member.server == server && member.standing == Standing::Voter)
}
