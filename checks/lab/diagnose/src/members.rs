//! The servers of a cluster, and their state at the end of the observed time.

use raftlab_monitoring::Role;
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
    /// Role that the server reported last. `None` if it reported none.
    pub role: Option<Role>,
    /// State at the end of the observed time.
    pub state: MemberState,
    /// True if it gets the log, but has no vote.
    pub is_learner: bool,
}

/// State of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub enum MemberState {
    /// The server answers, and shows no fault.
    #[strum(to_string = "up")]
    Up,
    /// The server takes part in Raft, but fails its own health check: for example, because of an alarm.
    #[strum(to_string = "unhealthy")]
    Unhealthy,
    /// The server does not answer here, but the cluster has contact with it.
    #[strum(to_string = "up, not seen")]
    Vouched,
    /// The server answers, but takes no part in Raft.
    #[strum(to_string = "not voting")]
    Apart,
    /// The server does not answer.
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
