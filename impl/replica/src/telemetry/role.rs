//! Roles, and the reasons why a server changes its role.

use std::fmt;

use raftlab_core::{Body, Input, Raft, ServerId, Term, Timer};
use serde::{Deserialize, Serialize};
use strum::{EnumString, IntoStaticStr, VariantArray};

/// Role of a server, without the state that the core keeps for it.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    strum::Display,
    EnumString,
    IntoStaticStr,
    VariantArray,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Role {
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks whether it could win an election.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Leads its term.
    Leader,
}

impl Role {
    /// Returns the current role of a core.
    pub fn of(raft: &Raft) -> Role {
        match raft.role() {
            raftlab_core::Role::Follower { .. } => Role::Follower,
            raftlab_core::Role::PreCandidate { .. } => Role::PreCandidate,
            raftlab_core::Role::Candidate { .. } => Role::Candidate,
            raftlab_core::Role::Leader { .. } => Role::Leader,
        }
    }

    /// Returns the name of the role in events and metrics.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// Reason why a server took its current role. The logs of other systems do not always name the other server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RoleReason {
    /// The process has started.
    #[default]
    Started,
    /// This server heard from no leader.
    NoLeader,
    /// A majority granted this server's pre-vote.
    PreVotes,
    /// The named leader transferred leadership to this server.
    Transfer(Option<ServerId>),
    /// A majority voted for this server.
    Votes,
    /// The named server sent a message from this newer term.
    NewerTerm(Option<ServerId>, Term),
    /// The named server leads the current term.
    Follows(Option<ServerId>),
    /// This server voted for the named candidate.
    VotedFor(ServerId),
    /// This server was the leader, but did not hear from a majority.
    NoMajority,
    /// This server was the leader, but its own disk finished no write.
    StalledDisk,
    /// The removal of this server is committed.
    Removed,
    /// This server was the leader, but a follower answered with a newer term, which this server adopts only later
    /// (hashicorp/raft).
    FollowerHasNewerTerm,
    /// This server was the leader, but could not write its log (hashicorp/raft).
    FailedDisk,
    /// The log of another system gives no reason.
    Unknown,
}

/// Facts saved before a step, to explain afterwards why the server's role or term changed.
pub(crate) struct Before {
    role: Role,
    term: Term,
    trigger: Trigger,
}

/// Summary of a step's input, with just enough detail to explain a change of role.
#[derive(Clone, Copy)]
enum Trigger {
    Message(ServerId),
    TimeoutNow(ServerId),
    /// A leader checks whether it hears from a majority.
    QuorumCheck {
        has_disk_stalled: bool,
    },
    Other,
}

impl Before {
    pub(crate) fn new(raft: &Raft, input: &Input) -> Before {
        let trigger = match input {
            Input::Receive { from, message } if matches!(message.body, Body::TimeoutNow) => {
                Trigger::TimeoutNow(*from)
            }
            Input::Receive { from, .. } => Trigger::Message(*from),
            Input::Timeout(Timer::Quorum) => Trigger::QuorumCheck {
                has_disk_stalled: has_disk_stalled(raft),
            },
            _ => Trigger::Other,
        };
        Before {
            role: Role::of(raft),
            term: raft.term(),
            trigger,
        }
    }

    /// Returns why the step changed the role or the term, or `None` if it changed neither.
    pub(crate) fn reason(&self, after: &Raft) -> Option<RoleReason> {
        let role = Role::of(after);
        if role == self.role && after.term() == self.term {
            return None;
        }

        Some(match (role, self.trigger) {
            (Role::Leader, _) => RoleReason::Votes,
            (Role::Candidate, Trigger::TimeoutNow(leader)) => RoleReason::Transfer(Some(leader)),
            (Role::Candidate, _) if self.role == Role::PreCandidate => RoleReason::PreVotes,
            (Role::Candidate | Role::PreCandidate, _) => RoleReason::NoLeader,
            (Role::Follower, Trigger::Message(from) | Trigger::TimeoutNow(from)) => {
                if after.term() > self.term {
                    RoleReason::NewerTerm(Some(from), after.term())
                } else if after.leader() == Some(from) {
                    RoleReason::Follows(Some(from))
                } else if after.voted_for() == Some(from) {
                    RoleReason::VotedFor(from)
                } else {
                    RoleReason::Removed
                }
            }
            (Role::Follower, Trigger::QuorumCheck { has_disk_stalled }) => {
                if has_disk_stalled {
                    RoleReason::StalledDisk
                } else {
                    RoleReason::NoMajority
                }
            }
            (Role::Follower, Trigger::Other) => RoleReason::Removed,
        })
    }
}

/// Returns whether a leader's disk still lacks the entry that it was writing at the last quorum check.
fn has_disk_stalled(raft: &Raft) -> bool {
    let raftlab_core::Role::Leader {
        own_match, quorum, ..
    } = raft.role()
    else {
        return false;
    };
    quorum.awaited.is_some_and(|awaited| awaited > *own_match)
}

impl fmt::Display for RoleReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |server: &Option<ServerId>| match server {
            Some(server) => server.to_string(),
            None => "another server".into(),
        };

        match self {
            RoleReason::Started => f.write_str("it has started"),
            RoleReason::NoLeader => f.write_str("it hears from no leader (§5.2)"),
            RoleReason::PreVotes => f.write_str("a majority would vote for it (dissertation 9.6)"),
            RoleReason::Transfer(leader) => {
                write!(
                    f,
                    "{} transfers leadership to it (dissertation 3.10)",
                    name(leader)
                )
            }
            RoleReason::Votes => f.write_str("a majority voted for it (§5.2)"),
            RoleReason::NewerTerm(from, term) => {
                write!(f, "{} is in term {term} (§5.1)", name(from))
            }
            RoleReason::Follows(leader) => write!(f, "{} leads this term (§5.2)", name(leader)),
            RoleReason::VotedFor(candidate) => write!(f, "it voted for {candidate} (§5.2)"),
            RoleReason::NoMajority => f.write_str("it hears from no majority (dissertation 6.2)"),
            RoleReason::StalledDisk => f.write_str("its disk finishes no write (dissertation 6.2)"),
            RoleReason::Removed => f.write_str("its removal is committed (dissertation 4.2.2)"),
            RoleReason::FollowerHasNewerTerm => f.write_str("a follower has a newer term (§5.1)"),
            RoleReason::FailedDisk => f.write_str("its disk failed"),
            RoleReason::Unknown => f.write_str("its log gives no reason"),
        }
    }
}
