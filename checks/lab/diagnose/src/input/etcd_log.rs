//! Reads terms, votes and cluster IDs from etcd's log, because its metrics lack them.
//!
//! Only etcd's own JSON format is read, and only beside the metrics of the same servers.

use std::collections::BTreeMap;
use std::mem;

use jiff::Timestamp;
use raftlab_monitoring::Role;
use serde::Deserialize;

use super::{Finding, Input, RoleChange};
use crate::evidence::DECISIVE;
use crate::table::CauseName;

/// End of the message of a server whose peer is in another cluster, whichever of the two has refused the other.
const MISMATCH: &str = "cluster ID mismatch";

/// A line of the log, with etcd's names for its fields.
#[derive(Deserialize)]
struct Line {
    ts: String,
    msg: String,
    #[serde(rename = "local-member-id")]
    member: Option<String>,
    #[serde(rename = "local-member-cluster-id")]
    cluster: Option<String>,
}

/// A moment at which a server met a peer from another cluster.
pub struct Mismatch {
    at_us: u64,
    /// ID of the member that logged it.
    member: String,
    /// ID of that member's own cluster.
    cluster: String,
}

impl Input {
    /// Adds the changes of role, the votes and the mismatches in a log. Returns false if the text is not a log of etcd.
    pub(super) fn add_log(&mut self, text: &str) -> bool {
        let mut is_log = false;
        let mut is_asked_to_lead = false;

        for (at_us, line) in text.lines().filter_map(parse) {
            is_log = true;
            if let Some((member, role, term)) = change_of_role(&line.msg) {
                self.role_changes.push(RoleChange {
                    at_us,
                    server: member.to_string(),
                    role,
                    term,
                    is_transfer: mem::take(&mut is_asked_to_lead),
                });
            } else if is_vote_of_peer(&line.msg) {
                self.votes_us.push(at_us);
            } else if line.msg.contains("received MsgTimeoutNow") {
                is_asked_to_lead = true;
            } else if line.msg.ends_with(MISMATCH)
                && let Some((member, cluster)) = line.member.zip(line.cluster)
            {
                self.mismatches.push(Mismatch {
                    at_us,
                    member,
                    cluster,
                });
            }
        }
        is_log
    }

    /// Turns the mismatches since `from_us` into evidence against the servers whose cluster is the smallest.
    pub(super) fn take_mismatches(&mut self, from_us: u64) {
        let mut clusters = BTreeMap::new();
        for mismatch in mem::take(&mut self.mismatches) {
            if mismatch.at_us >= from_us
                && let Some(server) = self.names.get(&mismatch.member)
            {
                clusters.insert(server.clone(), mismatch.cluster);
            }
        }

        let size = |cluster: &String| clusters.values().filter(|other| *other == cluster).count();
        let largest = clusters.values().map(size).max().unwrap_or(0);
        for (server, cluster) in &clusters {
            // If no cluster is smaller than another, the logs do not show which server is the stranger.
            let is_stranger = size(cluster) < largest;
            let text = format!(
                "the log of {server} reports a peer from another cluster than its own, {cluster}"
            );
            self.findings.push(Finding {
                cause: CauseName::OtherCluster,
                server: if is_stranger {
                    server.clone()
                } else {
                    String::new()
                },
                weight: DECISIVE,
                text,
                is_cumulative: false,
            });
        }
    }
}

/// Returns a line of etcd's log with its time, in microseconds since 1970.
fn parse(text: &str) -> Option<(u64, Line)> {
    let line: Line = serde_json::from_str(text).ok()?;
    let time: Timestamp = line.ts.parse().ok()?;
    let at_us = u64::try_from(time.as_microsecond()).ok()?;
    Some((at_us, line))
}

/// Returns the member, the role and the term in a message such as `8e9e05c52164694d became leader at term 2`.
fn change_of_role(message: &str) -> Option<(&str, Role, u64)> {
    let (member, rest) = message.split_once(" became ")?;
    let (role, term) = rest.split_once(" at term ")?;
    let role = match role {
        "follower" => Role::Follower,
        "pre-candidate" => Role::PreCandidate,
        "candidate" => Role::Candidate,
        "leader" => Role::Leader,
        _ => return None,
    };
    Some((member, role, term.parse().ok()?))
}

/// Returns whether a message shows that a request for a vote or its answer has arrived from another member, as in
/// `8e9e05c52164694d received MsgVoteResp from 91bc3c398fb3c146 at term 2`. A candidate also logs its own vote.
fn is_vote_of_peer(message: &str) -> bool {
    let Some((event, sender)) = message.split_once(" from ") else {
        return false;
    };
    let is_vote = event.contains("MsgVote") || event.contains("MsgPreVote");
    is_vote && event.split(' ').next() != sender.split(' ').next()
}
