//! Changes of a cluster: what the run did to it, and how its servers failed.

use std::fmt;

use raftlab_core::ServerId;
use raftlab_scenario::{DataFault, Fault, Proposal};
use serde::{Deserialize, Serialize};

/// A fault, a repair, a membership change, or the failure of a server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// Time in microseconds, on the clock of the run.
    pub at_us: u64,
    /// The affected server. `None` if there are several, as for a partition, or if all are, as for `heal`.
    pub server: Option<ServerId>,
    /// What changed.
    pub kind: ChangeKind,
    /// Number of the incarnation that crashed or was killed, from 1. Its journal has no end. `None` for other changes.
    pub crashed: Option<u64>,
}

/// The kind of a [`Change`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeKind {
    /// A fault was injected or repaired. Its targets are servers, not roles. The text has details, such as which byte
    /// was damaged.
    Injected(Fault, Option<String>),
    /// The server was started, with these new flags.
    Started(Vec<String>),
    /// The server was started before it is a member.
    Joining,
    /// The server has become a learner.
    Learner,
    /// The server has become a voter.
    Voter,
    /// The server is no longer a member.
    Removed,
    /// The server stopped by itself, because it was removed.
    Left,
    /// Leadership was transferred to the server.
    Transferred,
    /// A request for a change has not succeeded.
    Refused {
        /// The change.
        proposal: Proposal,
        /// Reason, for people.
        reason: String,
        /// True if the request is known to have had no effect.
        is_certain: bool,
    },
    /// The server failed. The text says how.
    Failed(ServerFailure, String),
}

/// A way in which a server can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ServerFailure {
    /// Its process ended by itself.
    Ended,
    /// It did not start, or did not answer in time after its start.
    NoStart,
    /// It had to be killed, or stopped with an error.
    NoStop,
    /// It ended or did not start at an earlier time, and the simulator knows that no injected fault was the cause.
    Unexplained,
}

impl Change {
    /// Creates the change of one server.
    pub fn new(at_us: u64, server: ServerId, kind: ChangeKind) -> Change {
        Change {
            at_us,
            server: Some(server),
            kind,
            crashed: None,
        }
    }

    /// Creates the change for an injected fault. Its targets must be servers, not roles.
    pub fn injected(at_us: u64, fault: Fault, details: Option<String>) -> Change {
        let server = fault.subject();
        Change {
            at_us,
            server,
            kind: ChangeKind::Injected(fault, details),
            crashed: None,
        }
    }

    /// Returns the fault that was injected or repaired, if there is one.
    pub fn fault(&self) -> Option<&Fault> {
        match &self.kind {
            ChangeKind::Injected(fault, _) => Some(fault),
            _ => None,
        }
    }

    /// Returns how the server failed, if it did.
    pub fn failure(&self) -> Option<ServerFailure> {
        match self.kind {
            ChangeKind::Failed(failure, _) => Some(failure),
            _ => None,
        }
    }

    /// Returns whether this server is the affected one.
    pub fn is_at(&self, server: &str) -> bool {
        self.server
            .is_some_and(|affected| affected.to_string() == server)
    }

    /// Returns whether a process was started.
    pub fn is_start(&self) -> bool {
        matches!(self.kind, ChangeKind::Started(_) | ChangeKind::Joining)
    }

    /// Returns whether a disk was made to stall.
    pub(crate) fn is_stall(&self) -> bool {
        matches!(self.fault(), Some(Fault::Disk { fault, .. }) if fault.stall)
    }

    /// Returns whether faults were removed: all of them, or that of a disk from which the log was moved.
    pub fn is_repair(&self) -> bool {
        matches!(self.fault(), Some(Fault::Heal | Fault::MoveLog { .. }))
    }

    /// Returns whether the members or the leader were changed on request.
    pub fn is_reconfiguration(&self) -> bool {
        use ChangeKind::{Injected, Learner, Removed, Transferred, Voter};
        matches!(
            self.kind,
            Learner | Voter | Removed | Transferred | Injected(Fault::Propose(_), _)
        )
    }

    /// Returns whether a disk was emptied, or replaced by an old copy.
    pub fn replaces_disk(&self) -> bool {
        matches!(
            self.fault(),
            Some(Fault::Data(_, DataFault::Wipe | DataFault::Restore))
        )
    }

    /// Returns whether this is the failure of a request, which has changed nothing.
    pub fn is_refusal(&self) -> bool {
        matches!(self.kind, ChangeKind::Refused { .. })
    }

    /// Returns whether the change can harm the cluster: it is not a start, repair, reconfiguration or refusal.
    pub(crate) fn is_harmful(&self) -> bool {
        !(self.is_start() || self.is_repair() || self.is_reconfiguration() || self.is_refusal())
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let server = self
            .server
            .map_or(String::new(), |server| server.to_string());
        match &self.kind {
            ChangeKind::Injected(fault, None) => fault.fmt(f),
            ChangeKind::Injected(fault, Some(details)) => write!(f, "{fault}: {details}"),
            ChangeKind::Started(flags) if flags.is_empty() => write!(f, "start {server}"),
            ChangeKind::Started(flags) => write!(f, "start {server} {}", flags.join(" ")),
            ChangeKind::Joining => write!(f, "start {server}, which will join"),
            ChangeKind::Learner => write!(f, "{server} is a learner"),
            ChangeKind::Voter => write!(f, "{server} is a voter"),
            ChangeKind::Removed => write!(f, "{server} was removed"),
            ChangeKind::Left => write!(f, "{server} stops: it was removed"),
            ChangeKind::Transferred => write!(f, "move-leader {server}"),
            ChangeKind::Refused {
                proposal,
                reason,
                is_certain,
            } => {
                let outcome = if *is_certain {
                    "is refused"
                } else {
                    "is not confirmed"
                };
                write!(f, "the request to {proposal} {outcome}: {reason}")
            }
            ChangeKind::Failed(_, text) => f.write_str(text),
        }
    }
}
