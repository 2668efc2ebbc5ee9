//! Events of a server, such as a change of role or a truncated log.
//!
//! An event is a value. Programs match on its [`EventKind`]; its sentence is made here, for people only. The readers of
//! other systems' logs build the same events, and leave out what those logs do not say.

use std::fmt;

use raftlab_core::Membership;
use serde::{Deserialize, Serialize};

use crate::chaos::ChaosRequest;
use crate::role::{Role, RoleReason};

/// Event on a server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Wall-clock time in microseconds since 1970. In the simulator, virtual time.
    pub unix_us: u64,
    /// Name of the server.
    pub server: String,
    /// Term of the server after the event.
    pub term: u64,
    /// Kind of event, with its details.
    #[serde(flatten)]
    pub kind: EventKind,
}

/// Kind of an event, with its details.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(tag = "kind", rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum EventKind {
    /// The server changed its role, its term, or both.
    Role {
        /// Previous role.
        from: Role,
        /// New role.
        to: Role,
        /// Reason for the change.
        reason: RoleReason,
    },
    /// The server learned which server leads its term.
    Leader {
        /// Name of the leader.
        leader: String,
    },
    /// The server adopted a configuration.
    Members {
        /// Voters and learners.
        members: Membership,
        /// Index of the configuration's entry, if known.
        since: Option<u64>,
    },
    /// The server took a snapshot.
    Snapshot {
        /// Index of the last entry that the snapshot covers.
        through: u64,
    },
    /// The server gave up a snapshot, its own or its leader's, because its disk is full.
    SnapshotFailed,
    /// The server found the file of its snapshot damaged, and writes it again from memory.
    SnapshotDamaged,
    /// The server learned that its removal from the cluster is committed.
    Removed,
    /// The server installed its leader's snapshot.
    Restored {
        /// Index of the last entry that the snapshot covers, if known.
        through: Option<u64>,
    },
    /// The server removed uncommitted entries that conflict with its leader's log (§5.3).
    Truncated {
        /// Number of entries, if known.
        count: Option<u64>,
        /// Index of the first of them, if known.
        from: Option<u64>,
    },
    /// The leader ignored a request to add a server, because another change is in progress. Only etcd does that.
    Refused {
        /// Name of the server that was not added.
        learner: String,
    },
    /// The leader gave up a transfer of leadership, and accepts commands again.
    TransferFailed {
        /// Name of the server that should have taken over.
        successor: String,
    },
    /// A fault was injected into the server.
    Fault {
        /// Requested fault.
        request: ChaosRequest,
    },
    /// The process was asked to shut down.
    Stopping {
        /// Source of the request, for people.
        signal: String,
    },
    /// A thread of the process panicked.
    Panicked {
        /// Place and message of the panic, for people.
        message: String,
    },
    /// The process ends because of an error. A real one logs this only for a supervisor (`--until-stdin-closes`).
    Ended {
        /// Error message, for people.
        error: String,
    },
}

impl EventKind {
    /// Returns the value of the field `kind` in JSON.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}

impl Event {
    /// Returns the new role, if this event is a change of role or term.
    pub fn role(&self) -> Option<Role> {
        if let EventKind::Role { to, .. } = self.kind {
            Some(to)
        } else {
            None
        }
    }

    /// Returns the reason, if this event is a change of role or term.
    pub fn role_reason(&self) -> Option<RoleReason> {
        if let EventKind::Role { reason, .. } = self.kind {
            Some(reason)
        } else {
            None
        }
    }

    /// Returns whether the server starts an election because its leader asked it to.
    pub fn is_transfer(&self) -> bool {
        matches!(self.role_reason(), Some(RoleReason::Transfer(_)))
    }

    /// Returns the leader, if the server learned of it in this event.
    pub fn leader(&self) -> Option<&str> {
        if let EventKind::Leader { leader } = &self.kind {
            Some(leader)
        } else {
            None
        }
    }

    /// Returns the first half of the event's sentence: what happened.
    pub fn summary(&self) -> String {
        let suffix = |words: &str, index: &Option<u64>| match index {
            Some(index) => format!(" {words} {index}"),
            None => String::new(),
        };

        match &self.kind {
            EventKind::Role { from, to, .. } if from == to => {
                format!("{to} moves to term {}", self.term)
            }
            EventKind::Role { from, to, .. } => format!("{from} ⇨ {to} in term {}", self.term),
            EventKind::Leader { leader } => format!("{leader} leads"),
            EventKind::Members { members, since } => format!("{members}{}", suffix("since", since)),
            EventKind::Snapshot { through } => format!("took a snapshot up to {through}"),
            EventKind::SnapshotFailed => "gave up a snapshot".into(),
            EventKind::SnapshotDamaged => "found its snapshot damaged, and writes it again".into(),
            EventKind::Removed => "is no longer a member, and can be stopped".into(),
            EventKind::Restored { through } => {
                format!(
                    "installed the leader's snapshot{}",
                    suffix("up to", through)
                )
            }
            EventKind::Truncated { count: Some(1), .. } => "1 uncommitted entry truncated".into(),
            EventKind::Truncated {
                count: Some(count), ..
            } => {
                format!("{count} uncommitted entries truncated")
            }
            EventKind::Truncated { from, .. } => {
                format!("entries{} truncated", suffix("from index", from))
            }
            EventKind::Refused { learner } => format!("ignores the request to add {learner}"),
            EventKind::TransferFailed { successor } => {
                format!("gives up the transfer of leadership to {successor}")
            }
            EventKind::Fault { request } => format!("injecting a fault: {request:?}"),
            EventKind::Stopping { signal } => format!("shutdown requested: {signal}"),
            EventKind::Panicked { message: text } | EventKind::Ended { error: text } => {
                text.clone()
            }
        }
    }

    /// Returns the second half of the event's sentence, if it has one: why it happened.
    pub fn because(&self) -> Option<String> {
        match self.kind {
            EventKind::Role { reason, .. } if reason != RoleReason::Unknown => {
                Some(reason.to_string())
            }
            EventKind::Truncated { .. } => Some("conflict with the leader's log (§5.3)".into()),
            EventKind::SnapshotDamaged => Some("no data is lost, but check the disk".into()),
            EventKind::SnapshotFailed => {
                Some("the disk is full; free some space before the log needs it".into())
            }
            EventKind::Refused { .. } => {
                Some("another change is in progress (dissertation 4.1)".into())
            }
            EventKind::TransferFailed { .. } => {
                Some("that server has not taken over in time (dissertation 3.10)".into())
            }
            _ => None,
        }
    }

    /// Returns the event as JSON. In a server's log, this is the last field of the event's line, named `event`.
    pub fn json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Returns the event in a line of a server's log, in either log format, if the line has one.
    pub fn from_log_line(line: &str) -> Option<Event> {
        if let Ok(fields) = serde_json::from_str::<serde_json::Value>(line) {
            return serde_json::from_str(fields["event"].as_str()?).ok();
        }

        // Quotes within a JSON string are escaped, so the last match is the field itself.
        let field_start = line.rfind("event={\"")?;
        let json = &line[field_start + "event=".len()..];
        serde_json::from_str(json).ok()
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary())?;
        if let Some(because) = self.because() {
            write!(f, ": {because}")?;
        }
        Ok(())
    }
}
