//! The servers of a cluster, and their state at the end of the observed time.

use raftlab_observe::Role;
use serde::Serialize;

use crate::facts::Facts;

/// A server of the cluster.
#[derive(Clone, Debug, Serialize)]
pub struct Member {
    /// Name in the list of members, or else the one that the evidence uses.
    pub name: String,
    /// ID in the list of members. `None` if it is not listed.
    pub id: Option<String>,
    /// Host and port at which it was asked. `None` if it was not.
    pub address: Option<String>,
    /// Its role, if it told one.
    pub role: Option<Role>,
    /// Its state.
    pub state: MemberState,
    /// True if it gets the log, but has no vote.
    pub is_learner: bool,
}

/// State of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub enum MemberState {
    /// It answers, and nothing speaks against it.
    #[strum(to_string = "up")]
    Up,
    /// It takes part in Raft, but fails its own health check: for example, because of an alarm.
    #[strum(to_string = "unhealthy")]
    Unhealthy,
    /// It does not answer here, but the cluster has contact with it.
    #[strum(to_string = "up, not seen")]
    Vouched,
    /// It answers, but takes no part in Raft.
    #[strum(to_string = "not voting")]
    Apart,
    /// It does not answer.
    #[strum(to_string = "no answer")]
    Silent,
}

/// Returns the members of the running cluster, or else the servers that the metrics show.
pub fn members(facts: &Facts) -> Vec<Member> {
    if !facts.input.members.is_empty() {
        return facts.input.members.clone();
    }

    let mut members = Vec::new();
    for server in &facts.servers {
        let (state, role) = match server.samples.last() {
            Some(sample) if sample.reachable => (MemberState::Up, sample.role),
            _ => (MemberState::Silent, None),
        };
        members.push(Member {
            name: server.name.clone(),
            id: None,
            address: None,
            role,
            state,
            is_learner: false,
        });
    }
    members
}
