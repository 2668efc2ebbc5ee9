//! Slow writes, leases and promises, for the viewer's picture of time.
//!
//! They are noted in every step, so the picture is also complete for a long run, whose events leave out most steps.

use std::collections::BTreeMap;

use raftlab_core::{Input, LeaseState, Raft, ServerId};
use raftlab_viewer::stream::{Period, PeriodKind};

use super::server::{Cause, ReplayedServer, StepResult};

/// Time from which a write to the disk counts as slow, in microseconds.
const SLOW_FSYNC_US: u64 = 100_000;

/// Maximum number of periods that wait for an event. The oldest ones are dropped.
const PENDING_MAX: usize = 200;

/// The periods that no event has reported yet. Times are in microseconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Periods {
    /// Each period, with the time of its end or last renewal.
    pending: Vec<(u64, Period)>,
    /// Time since which each busy disk has been at its present write.
    writes: BTreeMap<ServerId, u64>,
}

impl Periods {
    /// Notes the periods that a step of `server` at the time `at` has begun, renewed or ended.
    pub fn note(&mut self, at: u64, cause: Cause<'_>, server: &ReplayedServer, done: &StepResult) {
        self.note_write(at, cause, server);

        let raft = server.raft();
        let period_from_now = |kind, left| Period {
            server: raft.id().to_string(),
            kind,
            ago: 0,
            lasted: 0,
            left,
        };

        // Note a lease that this step has begun or changed. Its end is on the server's own clock, so the remaining time
        // is measured from `done.now` and not from `at`.
        let lease = |raft: &Raft| raft.reads().map(|reads| reads.lease);
        if let Some(LeaseState::Until(end)) = lease(raft)
            && lease(raft) != lease(&server.before)
        {
            let left = end.0.saturating_sub(done.now.0);
            self.add(at, period_from_now(PeriodKind::Lease, left));
        }

        // Each contact with the leader renews the server's promise to elect no other leader for a while.
        if done.hears_leader && raft.promise().0 > 0 {
            self.add(at, period_from_now(PeriodKind::Promise, raft.promise().0));
        }
    }

    /// Times the disk writes of `server`, and adds a period for each slow one.
    fn note_write(&mut self, at: u64, cause: Cause<'_>, server: &ReplayedServer) {
        let id = server.raft().id();
        match cause {
            // A write ends when the disk confirms it.
            Cause::Input(Input::Persisted(_)) => {
                let lasted = at.saturating_sub(self.writes.remove(&id).unwrap_or(at));
                if lasted >= SLOW_FSYNC_US {
                    let slow_write = Period {
                        server: id.to_string(),
                        kind: PeriodKind::Fsync,
                        ago: 0,
                        lasted,
                        left: 0,
                    };
                    self.add(at, slow_write);
                }
            }
            // Forget a write that a crash has interrupted.
            Cause::Start => _ = self.writes.remove(&id),
            Cause::Input(_) => {}
        }

        // Start timing the next write, unless one is being timed already.
        if server
            .driver
            .unsynced()
            .any(|effects| !effects.writes().is_empty())
        {
            self.writes.entry(id).or_insert(at);
        }
    }

    /// Adds a period, in place of the one that it renews.
    fn add(&mut self, at: u64, mut new: Period) {
        let is_renewed = |(noted_at, old): &(u64, Period)| {
            old.kind == new.kind && old.server == new.server && at < noted_at + old.left
        };
        if let Some(position) = self.pending.iter().rposition(is_renewed) {
            let (noted_at, old) = self.pending.remove(position);
            new.lasted = old.lasted + at.saturating_sub(noted_at);
        } else if self.pending.len() == PENDING_MAX {
            self.pending.remove(0);
        }
        self.pending.push((at, new));
    }

    /// Takes the periods for an event at the time `at`.
    pub fn take(&mut self, at: u64) -> Vec<Period> {
        let dated = |(noted_at, period)| Period {
            ago: at.saturating_sub(noted_at),
            ..period
        };
        self.pending.drain(..).map(dated).collect()
    }
}
