//! Checks of leases (D 6.4.1). They need clocks and sums, which the language of `OBLIGATIONS.md` does not have.
//!
//! Like the obligations for reads, they are checked and not proved. The searches of small clusters show that they make
//! reads safe.

use raftlab_core::{
    Body, Effects, Input, Lease, LeaseState, Message, NodeId, OpenRound, Output, Raft, ReadMode,
    Role, Span, Time, Timer,
};

use super::Broken;
use crate::step::latest_voters;

const LEASE_WITHIN_PROMISES: Broken = (
    "lease-within-promises",
    "A lease starts with its heartbeats, and ends one drift before the promises of a majority of the current voters.",
);
const LEASE_IS_CURRENT: Broken = (
    "lease-is-current",
    "A leader answers a read by itself only before its lease ends.",
);
const TRANSFER_ENDS_LEASE: Broken = (
    "transfer-ends-lease",
    "A leader that has sent TimeoutNow holds no lease for the rest of its term.",
);
const PROMISE_IS_KEPT: Broken = (
    "promise-is-kept",
    "Until its promise has expired, a server has it in memory and on disk, and helps to elect no leader.",
);

/// The facts that the host remembers about a server's past, independently of the core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct LeaseHistory {
    /// Longest promise that the server has sent since its leader-contact timer last fired.
    promised: Span,
    /// Time at which a leader started its open round of heartbeats.
    round_start: Time,
    /// True if this leader has told another server to start an election.
    has_sent_timeout_now: bool,
}

/// One step of a server that uses leases, or did before a restart.
pub(super) struct LeaseTransition<'a> {
    pub before: &'a Raft,
    pub after: &'a Raft,
    pub now: Time,
    pub input: &'a Input,
    pub effects: &'a Effects,
    pub output: &'a Output,
}

impl LeaseHistory {
    /// Returns the history after a crash: only the promise outlives it.
    pub fn after_crash(self) -> LeaseHistory {
        LeaseHistory {
            promised: self.promised,
            ..LeaseHistory::default()
        }
    }

    /// Returns the check that is broken if the server, or its disk, has forgotten a promise.
    pub fn check_memory(self, raft: &Raft, on_disk: Span) -> Option<Broken> {
        let waits = matches!(
            raft.role(),
            Role::Follower {
                in_contact: true,
                ..
            }
        );
        let remembers = waits && raft.promise() >= self.promised && on_disk >= self.promised;
        (self.promised > Span(0) && !remembers).then_some(PROMISE_IS_KEPT)
    }

    /// Adds a step to the history, and returns the checks that it breaks.
    pub fn record(&mut self, step: &LeaseTransition) -> Vec<Broken> {
        let mut broken = Vec::new();
        if !step.lease_is_earned(self.round_start) {
            broken.push(LEASE_WITHIN_PROMISES);
        }
        if !step.reads_within_lease() {
            broken.push(LEASE_IS_CURRENT);
        }

        // A promise ends when the leader-contact timer fires. It also ends when the server starts an election because
        // of TimeoutNow: a leader that asks for an election has given up its lease.
        let request = step.received().map(|(_, message)| &message.body);
        let starts_election = step.after.term() > step.before.term()
            && step.after.voted_for() == Some(step.after.id());
        let takes_over = starts_election && request == Some(&Body::TimeoutNow);
        if takes_over || *step.input == Input::Timeout(Timer::LeaderContact) {
            self.promised = Span(0);
        }

        // While a promise lasts, the server may vote only in a leadership transfer.
        let votes = step
            .effects
            .messages()
            .any(|(_, sent)| sent.body == Body::VoteReply { granted: true });
        let is_transfer = matches!(request, Some(Body::RequestVote { transfer: true, .. }));
        if self.promised > Span(0) && votes && !is_transfer {
            broken.push(PROMISE_IS_KEPT);
        }

        // Record the promises and the TimeoutNow that leave the server. After TimeoutNow, a leader must hold no lease.
        for (_, sent) in &step.output.messages {
            match sent.body {
                Body::AppendReply { promise, .. } => self.promised = self.promised.max(promise),
                Body::TimeoutNow => {
                    self.has_sent_timeout_now = lease_settings(step.after).is_some();
                }
                _ => {}
            }
        }
        self.has_sent_timeout_now &= matches!(step.after.role(), Role::Leader { .. });
        if self.has_sent_timeout_now && lease_end(step.after) > step.now {
            broken.push(TRANSFER_ENDS_LEASE);
        }

        // Remember when a new round of heartbeats starts, because the lease that it earns is counted from then.
        let round_before = open_round(step.before).map(|(number, _)| number);
        let round_after = open_round(step.after).map(|(number, _)| number);
        if round_after != round_before {
            self.round_start = if round_after.is_some() {
                step.now
            } else {
                Time(0)
            };
        }
        broken
    }
}

impl LeaseTransition<'_> {
    fn received(&self) -> Option<(NodeId, &Message)> {
        if let Input::Receive { from, message } = self.input {
            Some((*from, message))
        } else {
            None
        }
    }

    /// Returns what a peer has promised in its reply to the round with this number, in this step or before.
    fn promise_of(&self, peer: NodeId, number: u64) -> Span {
        let earlier = match open_round(self.before) {
            Some((open, round)) if open == number => round.confirmed.get(&peer).copied(),
            _ => None,
        };
        let earlier = earlier.unwrap_or_default();

        if let Some((from, message)) = self.received()
            && from == peer
            && message.term == self.after.term()
            && let Body::AppendReply { round, promise, .. } = message.body
            && round.0 >= number
        {
            return earlier.max(promise);
        }
        earlier
    }

    /// Returns whether the leader records only promises that were made, and its lease rests on them. `round_start` is
    /// the time at which the round of heartbeats started that was open before this step.
    fn lease_is_earned(&self, round_start: Time) -> bool {
        if let Some((number, round)) = open_round(self.after)
            && round
                .confirmed
                .iter()
                .any(|(peer, promise)| *promise > self.promise_of(*peer, number))
        {
            return false;
        }

        // There is nothing to check if the lease has ended, or if an earlier step has earned it.
        let end = lease_end(self.after);
        if end <= self.now {
            return true;
        }
        let voters = latest_voters(self.after);
        if end <= lease_end(self.before) && voters == latest_voters(self.before) {
            return true;
        }

        // The lease is new, so a majority must have promised to wait until its end plus the drift. A promise counts
        // only up to the leader's own setting, because the drift limits the error of clocks only for that long.
        let Some(Lease {
            promise: own_promise,
            drift,
        }) = lease_settings(self.after)
        else {
            return false;
        };
        let (number, start) = match open_round(self.before) {
            Some((number, _)) => (number, round_start),
            // No round was open, so no peer's promise counts.
            None => (u64::MAX, self.now),
        };
        let waits_long_enough = |voter: &&NodeId| {
            let promise = if **voter == self.after.id() {
                own_promise
            } else {
                own_promise.min(self.promise_of(**voter, number))
            };
            end.0 + drift.0 <= start.0 + promise.0
        };
        2 * voters.iter().filter(waits_long_enough).count() > voters.len()
    }

    /// Returns whether a leader with other voters answers a read at once only during its lease.
    fn reads_within_lease(&self) -> bool {
        let Input::Read(id) = self.input else {
            return true;
        };
        let is_answered = self.effects.reads().iter().any(|read| read.id == *id);
        !is_answered
            || self.now < lease_end(self.before)
            || latest_voters(self.after) == [self.after.id()]
    }
}

fn lease_settings(raft: &Raft) -> Option<Lease> {
    if let ReadMode::Lease(lease) = raft.config().features().reads {
        Some(lease)
    } else {
        None
    }
}

/// Returns the time at which the server's lease ends, or 0 if it has none.
fn lease_end(raft: &Raft) -> Time {
    let Role::Leader { reads, .. } = raft.role() else {
        return Time(0);
    };
    if let LeaseState::Until(end) = reads.lease {
        end
    } else {
        Time(0)
    }
}

/// Returns a leader's open round of heartbeats, with its number.
fn open_round(raft: &Raft) -> Option<(u64, &OpenRound)> {
    let Role::Leader { reads, .. } = raft.role() else {
        return None;
    };
    Some((reads.round.0, reads.open.as_ref()?))
}
