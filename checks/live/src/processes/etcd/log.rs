//! Events from etcd's log.

use raftlab_core::{NodeId, Term};
use raftlab_node::event::{Event, EventKind};
use raftlab_node::role::{Role, RoleReason};
use serde::Deserialize;

use super::{Etcd, url};
use crate::processes::Processes;

/// Reads the log of one server, and remembers its role.
#[derive(Debug)]
pub struct LogReader {
    server: NodeId,
    term: u64,
    role: Role,
    /// Reason for the next change of role, as far as the log has given one.
    reason: Option<RoleReason>,
    /// True while the server reads its own term from its disk.
    is_starting: bool,
}

/// The fields of a JSON log line that the lab reads.
#[derive(Deserialize)]
struct Line {
    ts: String,
    msg: String,
    #[serde(rename = "added-peer-id")]
    added: Option<String>,
    #[serde(rename = "added-peer-peer-urls", default)]
    urls: Vec<String>,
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
        }
    }

    /// Returns the event that a line describes, if it does.
    pub fn read(&mut self, line: &[u8], processes: &Processes<Etcd>) -> Option<Event> {
        let Line {
            ts,
            msg,
            added,
            urls,
        } = serde_json::from_slice(line).ok()?;
        let system = &processes.system;
        if let Some(id) = added {
            let servers = processes.servers();
            let named = servers
                .iter()
                .find(|(_, server)| urls.contains(&url(server.peer)));
            system
                .names
                .lock()
                .extend(named.map(|(name, _)| (id, *name)));
        }
        if msg.ends_with("starting local member") {
            *self = LogReader {
                term: self.term,
                ..LogReader::new(self.server)
            };
        }
        if let Some(refused) = refused(&msg, processes) {
            system.refused.lock().insert(refused);
            return self.at(
                &ts,
                EventKind::Refused {
                    learner: refused.to_string(),
                },
            );
        }
        let name = |id: &str| {
            system
                .names
                .lock()
                .get(id.trim_matches(['[', ']']))
                .copied()
        };
        let kind = self.event(&msg, &name)?;
        self.at(&ts, kind)
    }

    fn at(&self, ts: &str, kind: EventKind) -> Option<Event> {
        let unix_us = ts
            .parse::<jiff::Timestamp>()
            .ok()?
            .as_microsecond()
            .try_into()
            .ok()?;
        let server = self.server.to_string();
        Some(Event {
            unix_us,
            server,
            term: self.term,
            kind,
        })
    }

    /// Returns the event in a message. `name` returns the server with a member id.
    fn event(&mut self, msg: &str, name: &dyn Fn(&str) -> Option<NodeId>) -> Option<EventKind> {
        let words: Vec<&str> = msg.split_whitespace().collect();
        let number = |text: &str| text.trim_end_matches([']', ',']).parse::<u64>().ok();
        let after = |word: &str| {
            words
                .iter()
                .position(|other| *other == word)
                .and_then(|at| words.get(at + 1))
        };
        match &words[..] {
            [_, "became", role, "at", "term", term] => {
                return self.change(role.parse().ok()?, number(term)?);
            }
            ["raft.node:", _, "elected", "leader", leader, ..]
            | ["raft.node:", _, "changed", "leader", _, _, "to", leader, ..] => {
                return Some(EventKind::Leader {
                    leader: name(leader)?.to_string(),
                });
            }
            ["found", "conflict", "at", "index", index, "[existing", ..] => {
                return Some(EventKind::Truncated {
                    count: None,
                    from: number(index),
                });
            }
            [.., "restored", "snapshot", "[index:", index, "term:", _]
                if msg.contains("lastindex") =>
            {
                return Some(EventKind::Restored {
                    through: number(index),
                });
            }
            [_, "is", "starting", "a", "new", "election", ..] => {
                self.reason = Some(RoleReason::NoLeader)
            }
            [_, "stepped", "down", "to", "follower", ..] => {
                self.reason = Some(RoleReason::NoMajority)
            }
            _ if msg.contains("received MsgTimeoutNow from") => {
                self.reason = Some(RoleReason::Transfer(name(after("from")?)));
            }
            [.., "with", "higher", "term", "from", from, "[term:", term] => {
                self.reason = Some(RoleReason::NewerTerm(
                    Some(name(from)?),
                    Term(number(term)?),
                ));
            }
            _ => {}
        }
        None
    }

    /// Returns the event of a new role or term.
    fn change(&mut self, role: Role, term: u64) -> Option<EventKind> {
        let reason = self.reason.take();
        let is_start = self.is_starting && reason.is_none();
        let reason = match (self.role, role) {
            (_, Role::Leader) => RoleReason::Votes,
            (Role::PreCandidate, Role::Candidate) => RoleReason::PreVotes,
            _ => reason.unwrap_or(RoleReason::Follows(None)),
        };
        let (from, is_new) = (self.role, self.role != role || self.term != term);
        (self.role, self.term, self.is_starting) = (role, term, is_start);
        (is_new && !is_start).then_some(EventKind::Role {
            from,
            to: role,
            reason,
        })
    }
}

/// Returns the server that a leader does not add, because another change is in progress. The request gets no answer.
fn refused(msg: &str, processes: &Processes<Etcd>) -> Option<NodeId> {
    let (_, change) = msg.split_once("ignoring conf change")?;
    // The description of the new member is printed as a list of bytes.
    let bytes: Vec<u8> = change
        .split(['[', ']', ' '])
        .filter_map(|word| word.parse().ok())
        .collect();
    let member = String::from_utf8_lossy(&bytes);
    let servers = processes.servers();
    servers
        .iter()
        .find(|(_, server)| member.contains(&url(server.peer)))
        .map(|(name, _)| *name)
}
