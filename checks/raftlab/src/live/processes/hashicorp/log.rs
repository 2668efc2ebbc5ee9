//! Events from the log of hashicorp/raft, which are JSON.

use raftlab_api::event::{Event, EventKind};
use raftlab_api::peers::server_name;
use raftlab_api::role::{Role, RoleReason};
use raftlab_core::{Membership, ServerId, Term, Voters};
use serde_json::Value;

/// Reads the log of one server, and remembers its role.
#[derive(Debug)]
pub struct LogReader {
    server: ServerId,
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
    pub fn new(server: ServerId) -> LogReader {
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
        Some(Event {
            unix_us: time.as_microsecond().try_into().ok()?,
            server: self.server.to_string(),
            term: self.term,
            kind,
        })
    }

    /// Returns the event in a line.
    fn event(&mut self, line: &Value) -> Option<EventKind> {
        let text = |name: &str| line[name].as_str().unwrap_or_default();
        match text("@message") {
            // When the server starts or restarts, forget everything about it except its term.
            "initial configuration" => {
                *self = LogReader {
                    term: self.term,
                    ..LogReader::new(self.server)
                };
            }
            "new term" => return self.enter_term(line["term"].as_u64()?),

            // These lines are not events, but they explain the next change of role.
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

            // This line is not a change of role yet: the server counts as a candidate only once it has a new term.
            "entering candidate state" => {
                // If no timeout was logged before, only a leadership transfer can have started this election.
                self.reason = self.reason.or(Some(RoleReason::Transfer(None)));
                self.is_electing = true;
            }
            "entering leader state" => {
                self.reason = Some(RoleReason::Votes);
                return self.change(Role::Leader);
            }
            "entering follower state" => {
                let was_electing = std::mem::take(&mut self.is_electing);
                if was_electing && self.role == Role::Follower {
                    // The election ended before it had a new term, so the role has never changed.
                    self.reason = None;
                } else {
                    return self.change(Role::Follower);
                }
            }

            "new leader" => {
                return Some(EventKind::Leader {
                    leader: text("leader").into(),
                });
            }
            "new configuration" => {
                return Some(EventKind::Members {
                    members: parse_members(text("members")),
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

    /// Notes the server's new term. Returns an event if the server has started an election, or if a follower has
    /// learned of a newer term.
    fn enter_term(&mut self, term: u64) -> Option<EventKind> {
        let is_newer = term > self.term && !self.is_starting;
        self.term = term;
        if std::mem::take(&mut self.is_electing) {
            return self.change(Role::Candidate);
        }

        // A follower keeps its role, so its event is returned now. Any other server is about to step down, and logs
        // that in a later line, so only the reason is kept for that line.
        let reason = RoleReason::NewerTerm(None, Term(term));
        if is_newer && self.role == Role::Follower {
            return Some(EventKind::Role {
                from: self.role,
                to: self.role,
                reason,
            });
        }
        self.reason = is_newer.then_some(reason);
        None
    }

    /// Returns the event of a new role.
    fn change(&mut self, role: Role) -> Option<EventKind> {
        let reason = self.reason.take().unwrap_or(RoleReason::Follows(None));
        let from = std::mem::replace(&mut self.role, role);
        if std::mem::take(&mut self.is_starting) {
            return None;
        }
        Some(EventKind::Role {
            from,
            to: role,
            reason,
        })
    }
}

/// Parses a configuration such as `{n1 n2 n3 | n4}`: voters, then learners.
fn parse_members(text: &str) -> Membership {
    let members = text.trim_matches(['{', '}']);
    let (voters, learners) = members.split_once('|').unwrap_or((members, ""));
    let names = |list: &str| list.split(' ').flat_map(server_name).collect::<Vec<_>>();
    Membership::of(Voters::new(names(voters))).with_learners(names(learners))
}
