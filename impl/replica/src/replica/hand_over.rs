//! A leader's hand-over before it stops or loses its vote (dissertation 3.10, 4.2.2).
//!
//! **Problem.** If a leader just leaves, clients wait for more than an election timeout.
//!
//! **Rule.** The leader goes on serving until a majority has replied once more. It then transfers leadership to a voter among
//! them that has all committed entries, so a server that has just died is never chosen. It stays until its successor has
//! committed an entry, because its vote may be needed. All of this ends after one election timeout, whether it has worked or not.

use raftlab_core::{Input, Role, ServerId, Span, Term, Time};

use super::Replica;

/// Number of heartbeat intervals for which a leader looks for a successor. If all servers are being stopped, there is none.
const SEARCH_HEARTBEATS: u64 = 3;

/// Hand-over in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct HandOver {
    began: Time,
    /// Term that this server led then.
    term: Term,
    /// Target of the transfer, once it has begun.
    successor: Option<ServerId>,
}

impl Replica {
    /// Begins a hand-over, if this server leads other voters. A host calls this before an orderly stop, and goes on as usual
    /// while the server [is handing over](Replica::is_handing_over).
    pub fn prepare_stop(&mut self, now: Time) {
        self.hand_over = self.hand_over.or(self.new_hand_over(now));
    }

    /// Returns whether the hand-over before a stop is still in progress, as of the last [`wake`](Replica::wake).
    pub fn is_handing_over(&self) -> bool {
        self.hand_over.is_some()
    }

    /// Returns a hand-over whose time counts from `began`, if this server leads other voters.
    pub(super) fn new_hand_over(&self, began: Time) -> Option<HandOver> {
        let raft = self.raft();
        let has_other_voter = raft
            .membership()
            .voters()
            .iter()
            .any(|voter| voter != raft.id());
        (raft.is_leader() && has_other_voter).then_some(HandOver {
            began,
            term: raft.term(),
            successor: None,
        })
    }

    /// Takes the next step of a hand-over, in which a leader transfers leadership before it stops or loses its vote.
    /// Returns `None` when the hand-over has ended, with or without a new leader.
    pub(super) fn continue_hand_over(
        &mut self,
        now: Time,
        hand_over: HandOver,
    ) -> Option<HandOver> {
        let HandOver {
            began,
            term,
            successor,
        } = hand_over;
        let raft = self.raft();

        // The hand-over is complete once a later leader has committed an entry.
        if self.store.applied().term > term {
            return None;
        }

        // Give up after one election timeout.
        if began.after(self.timing.election()) <= now {
            // A transfer to the leader itself cancels the pending transfer, so that the leader accepts entries again.
            if matches!(raft.role(), Role::Leader { transfer: Some(to), .. } if successor == Some(*to))
            {
                self.step_core(now, Input::Transfer(raft.id()));
            }
            return None;
        }

        // The transfer has already begun, so keep waiting for its result.
        if successor.is_some() {
            return Some(hand_over);
        }

        // If no voter can take over yet, keep looking, but only for a few heartbeat intervals: all servers may be
        // stopping.
        let Some(chosen) = self.choose_successor(began) else {
            let search = Span(self.timing.heartbeat().0.saturating_mul(SEARCH_HEARTBEATS));
            return (now < began.after(search)).then_some(hand_over);
        };
        self.step_core(now, Input::Transfer(chosen));
        Some(HandOver {
            successor: Some(chosen),
            ..hand_over
        })
    }

    /// Returns the voter with the longest log among those that have replied at `since` or later, if it could win at once.
    fn choose_successor(&self, since: Time) -> Option<ServerId> {
        if self.majority_heard_at()? < since {
            return None;
        }

        let raft = self.raft();
        let voters = raft.membership().voters();
        let (successor, progress) = raft
            .all_progress()
            .filter(|(peer, _)| voters.contains(*peer) && self.heard_at(*peer) >= Some(since))
            .max_by_key(|(_, progress)| progress.match_index)?;
        (progress.match_index >= raft.commit()).then_some(successor)
    }
}
