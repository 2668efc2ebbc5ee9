//! Events from etcd's log.

use raftlab_api::event::{Event, EventKind};
use raftlab_api::role::{Role, RoleReason};
use raftlab_core::{ServerId, Term};
use serde::Deserialize;

use super::{Etcd, url};
use crate::live::processes::Processes;

/// Reads the log of one server, and remembers its role.
#[derive(Debug)]
pub struct LogReader {
    server: ServerId,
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
    #[serde(rename = "ts")]
    time: String,
    #[serde(rename = "msg")]
    message: String,
    #[serde(rename = "added-peer-id")]
    added: Option<String>,
    #[serde(rename = "added-peer-peer-urls", default)]
    urls: Vec<String>,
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
        }
    }

    /// Returns the event that a line describes, if it does.
    pub fn read(&mut self, line: &[u8], processes: &Processes<Etcd>) -> Option<Event> {
        let line: Line = serde_json::from_slice(line).ok()?;
        let system = &processes.system;

        // Other lines name a member only by its id, so remember which server that is.
        if let Some(id) = line.added
            && let Some(name) = processes.find_by_peer(|peer| line.urls.contains(&url(peer)))
        {
            system.names.lock().insert(id, name);
        }
        // When the server starts or restarts, forget everything about it except its term.
        if line.message.ends_with("starting local member") {
            *self = LogReader {
                term: self.term,
                ..LogReader::new(self.server)
            };
        }

        // If etcd refuses to add a server, it only logs that, and never answers the request. So `Etcd::change` also
        // waits for the server to appear in `system.refused`.
        let refused = refused_member(&line.message)
            .and_then(|member| processes.find_by_peer(|peer| member.contains(&url(peer))));
        let kind = if let Some(refused) = refused {
            system.refused.lock().insert(refused);
            EventKind::Refused {
                learner: refused.to_string(),
            }
        } else {
            let name_of = |id: &str| {
                let id = id.trim_matches(['[', ']']);
                system.names.lock().get(id).copied()
            };
            self.event(&line.message, &name_of)?
        };

        let time: jiff::Timestamp = line.time.parse().ok()?;
        let unix_us = time.as_microsecond().try_into().ok()?;
        let server = self.server.to_string();
        Some(Event {
            unix_us,
            server,
            term: self.term,
            kind,
        })
    }

    /// Returns the event that a log message describes, if any. `name_of` finds the server with a given member id.
    pub fn event(
        &mut self,
        message: &str,
        name_of: &dyn Fn(&str) -> Option<ServerId>,
    ) -> Option<EventKind> {
        // These messages are plain text without fields, so they are recognized by their words.
        let words: Vec<&str> = message.split_whitespace().collect();
        let number = |text: &str| text.trim_end_matches([']', ',']).parse::<u64>().ok();
        let word_after = |word: &str| {
            let index = words.iter().position(|other| *other == word)?;
            words.get(index + 1)
        };

        match &words[..] {
            // For example, "8e9e05c52164694d became leader at term 2". The first word is the server's own member id.
            [_, "became", role, "at", "term", term] => {
                return self.change(role.parse().ok()?, number(term)?);
            }
            ["raft.node:", _, "elected", "leader", leader, ..]
            | ["raft.node:", _, "changed", "leader", _, _, "to", leader, ..] => {
                return Some(EventKind::Leader {
                    leader: name_of(leader)?.to_string(),
                });
            }
            ["found", "conflict", "at", "index", index, "[existing", ..] => {
                return Some(EventKind::Truncated {
                    count: None,
                    from: number(index),
                });
            }
            // etcd logs each restored snapshot twice, and only one of the two messages has "lastindex".
            [.., "restored", "snapshot", "[index:", index, "term:", _]
                if message.contains("lastindex") =>
            {
                return Some(EventKind::Restored {
                    through: number(index),
                });
            }

            // These messages are not events, but they explain the next change of role.
            // From 3.5 on, etcd also logs the first for a transfer, right after that has given the reason.
            [_, "is", "starting", "a", "new", "election", ..]
                if !matches!(self.reason, Some(RoleReason::Transfer(_))) =>
            {
                self.reason = Some(RoleReason::NoLeader);
            }
            // A rejected candidate becomes a follower if it loses or if it meets a leader. The log does not say which.
            [_, "received", _, "rejection", "from", ..] => self.reason = Some(RoleReason::Unknown),
            [_, "stepped", "down", "to", "follower", ..] => {
                self.reason = Some(RoleReason::NoMajority);
            }
            _ if message.contains("received MsgTimeoutNow from") => {
                let old_leader = name_of(word_after("from")?);
                self.reason = Some(RoleReason::Transfer(old_leader));
            }
            [.., "with", "higher", "term", "from", from, "[term:", term] => {
                let sender = name_of(from)?;
                let term = Term(number(term)?);
                self.reason = Some(RoleReason::NewerTerm(Some(sender), term));
            }
            _ => {}
        }
        None
    }

    /// Notes that the server now has this role and term. Returns an event, unless nothing has changed or the server is
    /// only reading its term from its disk during its start.
    fn change(&mut self, role: Role, term: u64) -> Option<EventKind> {
        let logged_reason = self.reason.take();
        let is_start = self.is_starting && logged_reason.is_none();
        let reason = match (self.role, role) {
            (_, Role::Leader) => RoleReason::Votes,
            (Role::PreCandidate, Role::Candidate) => RoleReason::PreVotes,
            _ => logged_reason.unwrap_or(RoleReason::Follows(None)),
        };

        let from = self.role;
        let is_new = self.role != role || self.term != term;
        self.role = role;
        self.term = term;
        self.is_starting = is_start;
        if is_start || !is_new {
            return None;
        }
        Some(EventKind::Role {
            from,
            to: role,
            reason,
        })
    }
}

/// Returns the description of the member that a leader has refused to add because another change is in progress, if the
/// log message says so. The log is the only place that shows this, because the request itself gets no answer.
pub fn refused_member(message: &str) -> Option<String> {
    let (_, change) = message.split_once("ignoring conf change")?;
    // From 3.7 on, the description is a quoted string. Before, it is a list of bytes.
    if let Some((_, quoted)) = change.split_once("context:") {
        return Some(quoted.into());
    }
    let bytes: Vec<u8> = change
        .split(['[', ']', ' '])
        .filter_map(|word| word.parse::<u8>().ok())
        .collect();
    Some(String::from_utf8_lossy(&bytes).into_owned())
}
