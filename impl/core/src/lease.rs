//! Leases: reads without messages, at the price of an assumption about clocks (dissertation 6.4.1).
//!
//! **Problem.** A leader that answers a read by itself may have been replaced without knowing it. Asking a majority
//! first costs a round trip for each batch of reads (`read.rs`).
//!
//! **Idea.** The followers promise in advance to elect no other leader for a while. During that time the leader need
//! not ask.
//!
//! **Rule.** A follower that hears from its leader promises to start no election and to grant no vote for a certain
//! time by its own clock, whatever its term becomes, and even if it restarts. Each reply says how long. Once a majority
//! has promised, the leader holds a lease:
//!
//! - it *starts* when the leader sent the heartbeats, which is before any promise started;
//! - it *ends* earlier than the promises, by the maximum clock drift ([`Lease`](crate::Lease)).
//!
//! **Example.** Promises last 1000 ms, and the drift is at most 100 ms. The leader sends heartbeats at 0 ms and gets
//! replies at 5 ms. It answers reads by itself until 900 ms. The next heartbeats renew the lease long before.
//!
//! **Leadership transfer** ends the lease early, because the successor is elected by servers that do not wait. The
//! leader gives up the lease before it sends `TimeoutNow`, and takes no other in its term: the message may arrive at
//! any time.
//!
//! **Settings may differ** between servers, for instance during a rolling restart. A server without leases promises 0.
//! The longest promise is written to disk before it is made, so a restarted server keeps it, whatever its settings are
//! now. Until a longer promise from before the restart has expired, the server makes no new promise. For example, n3
//! promised 3 s and restarts with an election timeout of 1 s. For 3 s it grants no vote, starts no election, and
//! promises 0. Then it writes 1 s to its disk, and promises that.
//!
//! **Caveat.** A paused leader must notice that its lease has expired. So its clock must continue to run during the
//! pause, and the host must read the time for [`Raft::step`] afterwards.

use crate::durable::Write;
use crate::effects::Effects;
use crate::leader::LeaseState;
use crate::raft::{Raft, Role};
use crate::types::{Span, Time};
use crate::{guard, rule};

/// Methods of a leader.
impl Raft {
    /// Returns whether this leader holds a lease at the time `now`. With a lease, it may answer reads by itself.
    pub(crate) fn holds_lease(&self, now: Time) -> bool {
        self.reads()
            .is_some_and(|reads| matches!(reads.lease, LeaseState::Until(end) if now < end))
    }

    /// Extends the lease after a round of heartbeats that was sent at `sent`. A majority has promised to elect no other
    /// leader for `promised`.
    ///
    /// A follower's promise may be longer than the leader's own setting. The excess is not used: the configured drift
    /// limits the error of clocks only for as long as the leader's own setting.
    pub(crate) fn extend_lease(&mut self, sent: Time, promised: Span) {
        let Some(lease) = self.config.lease() else {
            return;
        };
        let promised = rule!(self, LeaseAsPromised, promised).min(lease.promise);
        let drift = rule!(self, LeaseWithinDrift, lease.drift);
        let end = sent.after(Span(promised.0.saturating_sub(drift.0)));
        if let Some(reads) = self.reads_mut() {
            reads.lease = reads.lease.max(LeaseState::Until(end));
        }
    }

    /// Ends the lease after a membership change. The next round renews it with promises of the new voters.
    ///
    /// After two changes, a majority need not contain any server that promised before the first.
    pub(crate) fn reset_lease(&mut self) {
        let may_renew = self
            .reads()
            .is_some_and(|reads| reads.lease != LeaseState::GivenUp);
        if guard!(self, NoLeaseAfterTransfer, may_renew)
            && let Some(reads) = self.reads_mut()
        {
            reads.lease = LeaseState::None;
        }
    }

    /// Gives up the lease for the rest of the term, before another server is told to start an election.
    pub(crate) fn give_up_lease(&mut self) {
        let gives_up = rule!(self, TransferEndsLease, self.config.lease().is_some());
        if let Some(reads) = self.reads_mut().filter(|_| gives_up) {
            reads.lease = LeaseState::GivenUp;
        }
    }
}

/// Methods of a follower.
impl Raft {
    /// Returns the longest time for which this server may have promised to elect no other leader, or 0.
    ///
    /// [`Timer::LeaderContact`](crate::Timer::LeaderContact) must run for at least as long.
    pub fn promise(&self) -> Span {
        self.promise
    }

    /// Returns whether this server's promise to elect no other leader is still in force. It applies in every term.
    pub(crate) fn is_bound_by_promise(&self) -> bool {
        self.promise > Span(0)
            && matches!(
                self.role,
                Role::Follower {
                    in_contact: true,
                    ..
                }
            )
    }

    /// Returns whether a promise not to vote, made before a restart, is in force and longer than the current setting.
    pub(crate) fn is_bound_by_older_promise(&self) -> bool {
        self.is_bound_by_promise() && self.promise > self.config.promise()
    }

    /// Promises to elect no other leader for a while, and returns for how long. A promise that is longer than the
    /// stored one is written to disk before the reply is sent.
    pub(crate) fn make_promise(&mut self, effects: &mut Effects) -> Span {
        let promise = self.config.promise();
        if self.promise > promise {
            return Span(0);
        }
        if self.promise < promise {
            self.write_promise(promise, effects);
        }
        promise
    }

    /// Lowers the stored promise to the current setting, if it is longer. Called when all promises to leaders have
    /// expired ([`Timer::LeaderContact`](crate::Timer::LeaderContact)).
    pub(crate) fn end_promises(&mut self, effects: &mut Effects) {
        if self.promise > self.config.promise() {
            self.write_promise(self.config.promise(), effects);
        }
    }

    fn write_promise(&mut self, promise: Span, effects: &mut Effects) {
        self.promise = promise;
        effects.writes.push(Write::Promise(promise));
    }
}
