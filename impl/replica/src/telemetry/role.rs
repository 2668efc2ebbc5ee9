//! Finds out why a server took its role, from the step in which it did.

use raftlab_api::role::{Role, RoleReason};
use raftlab_core::{Body, Input, Raft, ServerId, Term, Timer};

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
