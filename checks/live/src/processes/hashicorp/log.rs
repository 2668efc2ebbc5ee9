//! Events from the log of hashicorp/raft, which are JSON.

use raftlab_core::{Membership, NodeId, Term, Voters};
use raftlab_node::event::{Event, EventKind};
use raftlab_node::peers::server_name;
use raftlab_node::role::{Role, RoleReason};
use serde_json::Value;

/// Reads the log of one server, and remembers its role.
#[derive(Debug)]
pub struct LogReader {
    server: NodeId,
    term: u64,
    role: Role,
    /// Reason for the next change of role, as far as the log has given one.
    reason: Option<RoleReason>,
    /// True until the server takes its first role.
    is_starting: bool,
    /// True if the server wants to start an election. With pre-vote, its term may stay the same.
    is_electing: bool,
}

impl LogReader {
    /// Creates the reader of a server's log.
    pub fn new(server: NodeId) -> LogReader {
        LogReader {
            server,
            term: 0,
            role: Role::Follower,
            reason: None,
            is_starting: true,
            is_electing: false,
        }
    }

    /// Returns the event that a line describes, if it does.
    pub fn read(&mut self, line: &[u8]) -> Option<Event> {
        let line: Value = serde_json::from_slice(line).ok()?;
        let kind = self.event(&line)?;
        let time: jiff::Timestamp = line["@timestamp"].as_str()?.parse().ok()?;
        let (unix_us, server) = (
            time.as_microsecond().try_into().ok()?,
            self.server.to_string(),
        );
        Some(Event {
            unix_us,
            server,
            term: self.term,
            kind,
        })
    }

    /// Returns the event in a line.
    fn event(&mut self, line: &Value) -> Option<EventKind> {
        let text = |name: &str| line[name].as_str().unwrap_or_default();
        match text("@message") {
            "initial configuration" => {
                *self = LogReader {
                    term: self.term,
                    ..LogReader::new(self.server)
                };
            }
            "new term" => {
                let term = line["term"].as_u64()?;
                let is_news = term > self.term && !self.is_starting;
                self.term = term;
                if std::mem::take(&mut self.is_electing) {
                    return self.change(Role::Candidate);
                }
                let reason = RoleReason::NewerTerm(None, Term(term));
                if is_news && self.role == Role::Follower {
                    return Some(EventKind::Role {
                        from: self.role,
                        to: self.role,
                        reason,
                    });
                }
                self.reason = is_news.then_some(reason);
            }
            "heartbeat timeout reached, starting election"
            | "Election timeout reached, restarting election" => {
                self.reason = Some(RoleReason::NoLeader);
            }
            "failed to contact quorum of nodes, stepping down" => {
                self.reason = Some(RoleReason::NoMajority);
            }
            "peer has newer term, stopping replication" if self.role == Role::Leader => {
                self.reason = Some(RoleReason::FollowerHasNewerTerm);
            }
            "failed to commit logs" => self.reason = Some(RoleReason::FailedDisk),
            "removed ourself, transitioning to follower" => self.reason = Some(RoleReason::Removed),
            "entering candidate state" => {
                // If no timeout was logged before, only a leadership transfer can have started this election.
                self.reason = self.reason.or(Some(RoleReason::Transfer(None)));
                self.is_electing = true;
            }
            "entering leader state" => {
                self.reason = Some(RoleReason::Votes);
                return self.change(Role::Leader);
            }
            "entering follower state"
                if std::mem::take(&mut self.is_electing) && self.role == Role::Follower =>
            {
                self.reason = None;
            }
            "entering follower state" => return self.change(Role::Follower),
            "new leader" => {
                return Some(EventKind::Leader {
                    leader: text("leader").into(),
                });
            }
            "new configuration" => {
                // `{n1 n2 n3 | n4}`: voters, then learners.
                let members = text("members").trim_matches(['{', '}']);
                let (voters, learners) = members.split_once('|').unwrap_or((members, ""));
                let names = |list: &str| list.split(' ').flat_map(server_name).collect::<Vec<_>>();
                let members =
                    Membership::of(Voters::new(names(voters))).with_learners(names(learners));
                return Some(EventKind::Members {
                    members,
                    since: None,
                });
            }
            "clearing log suffix" => {
                return Some(EventKind::Truncated {
                    count: None,
                    from: line["from"].as_u64(),
                });
            }
            "snapshot complete up to" => {
                return Some(EventKind::Snapshot {
                    through: line["index"].as_u64()?,
                });
            }
            "Installed remote snapshot" => return Some(EventKind::Restored { through: None }),
            _ => {}
        }
        None
    }

    /// Returns the event of a new role.
    fn change(&mut self, role: Role) -> Option<EventKind> {
        let reason = self.reason.take().unwrap_or(RoleReason::Follows(None));
        let (from, is_start) = (self.role, self.is_starting);
        (self.role, self.is_starting) = (role, false);
        (!is_start).then_some(EventKind::Role {
            from,
            to: role,
            reason,
        })
    }
}
