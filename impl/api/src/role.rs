//! The role of a server, and why it took that role.

use std::fmt;

use raftlab_core::{Raft, ServerId, Term};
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
