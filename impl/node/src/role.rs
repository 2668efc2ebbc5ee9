//! Names of roles, and reasons for changes of role, for people.

use std::fmt;

use raftlab_core::{Body, Input, NodeId, Raft, Role, Term, Timer};

/// Reason why a server took its current role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RoleReason {
    /// The process has started.
    #[default]
    Started,
    /// This server heard from no leader.
    NoLeader,
    /// A majority granted this server's pre-vote.
    PreVotes,
    /// The named leader transferred leadership to this server.
    Transfer(NodeId),
    /// A majority voted for this server.
    Votes,
    /// The named server sent a message from this newer term.
    NewerTerm(NodeId, Term),
    /// The named server leads the current term.
    Follows(NodeId),
    /// This server voted for the named candidate.
    VotedFor(NodeId),
    /// This server was the leader, but did not hear from a majority.
    NoMajority,
    /// This server was the leader, but its own disk finished no write.
    StalledDisk,
    /// This server was the leader, but its removal is committed.
    Removed,
}

/// Facts saved before a step, to explain afterwards why the server's role or term changed.
pub(crate) struct Before {
    role: &'static str,
    term: Term,
    input: Trigger,
}

/// Summary of a step's input, with just enough detail to explain a change of role.
#[derive(Clone, Copy)]
enum Trigger {
    Message(NodeId),
    TimeoutNow(NodeId),
    /// A leader checks whether it hears from a majority. True if its disk has stalled.
    Quorum(bool),
    Other,
}

impl Before {
    pub(crate) fn new(raft: &Raft, input: &Input) -> Before {
        let input = match input {
            Input::Receive { from, message } if matches!(message.body, Body::TimeoutNow) => {
                Trigger::TimeoutNow(*from)
            }
            Input::Receive { from, .. } => Trigger::Message(*from),
            Input::Timeout(Timer::Quorum) => Trigger::Quorum(matches!(
                raft.role(),
                Role::Leader { own_match, quorum, .. } if quorum.awaited.is_some_and(|awaited| awaited > *own_match)
            )),
            _ => Trigger::Other,
        };
        Before { role: role_name(raft.role()), term: raft.term(), input }
    }

    /// Returns why the step changed the role or the term, or `None` if it changed neither.
    pub(crate) fn reason(&self, after: &Raft) -> Option<RoleReason> {
        if (self.role, self.term) == (role_name(after.role()), after.term()) {
            return None;
        }
        Some(match (after.role(), self.input) {
            (Role::Leader { .. }, _) => RoleReason::Votes,
            (Role::Candidate { .. }, Trigger::TimeoutNow(leader)) => RoleReason::Transfer(leader),
            (Role::Candidate { .. }, _) if self.role == "pre-candidate" => RoleReason::PreVotes,
            (Role::Candidate { .. } | Role::PreCandidate { .. }, _) => RoleReason::NoLeader,
            (Role::Follower { .. }, Trigger::Message(from) | Trigger::TimeoutNow(from)) => {
                if after.term() > self.term {
                    RoleReason::NewerTerm(from, after.term())
                } else if after.leader() == Some(from) {
                    RoleReason::Follows(from)
                } else if after.voted_for() == Some(from) {
                    RoleReason::VotedFor(from)
                } else {
                    RoleReason::Removed
                }
            }
            (Role::Follower { .. }, Trigger::Quorum(true)) => RoleReason::StalledDisk,
            (Role::Follower { .. }, Trigger::Quorum(false)) => RoleReason::NoMajority,
            (Role::Follower { .. }, _) => RoleReason::Removed,
        })
    }
}

impl fmt::Display for RoleReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RoleReason::Started => f.write_str("it has started"),
            RoleReason::NoLeader => f.write_str("it hears from no leader (§5.2)"),
            RoleReason::PreVotes => f.write_str("a majority would vote for it (dissertation 9.6)"),
            RoleReason::Transfer(leader) => {
                write!(f, "{leader} transfers leadership to it (dissertation 3.10)")
            }
            RoleReason::Votes => f.write_str("a majority voted for it (§5.2)"),
            RoleReason::NewerTerm(from, term) => write!(f, "{from} is in term {term} (§5.1)"),
            RoleReason::Follows(leader) => write!(f, "{leader} leads this term (§5.2)"),
            RoleReason::VotedFor(candidate) => write!(f, "it voted for {candidate} (§5.2)"),
            RoleReason::NoMajority => f.write_str("it hears from no majority (dissertation 6.2)"),
            RoleReason::StalledDisk => f.write_str("its disk finishes no write (dissertation 6.2)"),
            RoleReason::Removed => f.write_str("its removal is committed (dissertation 4.2.2)"),
        }
    }
}

/// Returns the name of a role.
pub fn role_name(role: &Role) -> &'static str {
    match role {
        Role::Follower { .. } => "follower",
        Role::PreCandidate { .. } => "pre-candidate",
        Role::Candidate { .. } => "candidate",
        Role::Leader { .. } => "leader",
    }
}
