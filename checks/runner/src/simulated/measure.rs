//! Measurements in a simulated world, with the cost of reads.
//!
//! The cost of reads is only counted in windows without writes, because the rounds and syncs of writes cannot be told
//! apart. Idle servers work, too: they send heartbeats and renew leases. So the leader's AppendEntries and syncs are
//! first counted in an idle window of the same length, and subtracted.

use std::ops::Range;

use raftlab_core::NodeId;
use raftlab_node::load::{Plan, Report, STOP_TIMEOUT};
use raftlab_node::operation::Action;
use raftlab_scenario::Measure;
use raftlab_sim::ClientResponse;
use raftlab_units::format::float;
use raftlab_units::{Failure, exit, micros};

use super::workers::{Workers, request};
use super::{Inner, Simulated};
use crate::cluster::measure::{VALUE_BYTES, not_filled, sample, warm_up};
use crate::cluster::view::View;
use crate::record::measured::{Costs, Sample};
use crate::recording::Recording;

/// Number of AppendEntries messages that a server has sent, and number of its fsyncs.
#[derive(Clone, Copy, Debug)]
struct Work {
    appends: u64,
    syncs: u64,
}

impl Simulated {
    /// Writes keys before a measurement.
    ///
    /// # Errors
    ///
    /// If a write fails.
    pub fn fill(&self, plan: &Plan, keys: Range<u32>) -> Result<(), Failure> {
        let mut inner = self.inner();
        let client = inner.operator;
        for number in keys {
            inner
                .world
                .request(client, request(&plan.key(number.into()), &Action::Put(".".repeat(VALUE_BYTES))));
            if let Some(ClientResponse::NotDone(why) | ClientResponse::Unknown(why)) =
                inner.advance(&self.run, u64::MAX, Some(client))
            {
                return Err(not_filled(&why));
            }
        }
        Ok(())
    }

    /// Runs the clients for one measurement.
    ///
    /// # Errors
    ///
    /// If there is no leader, or no read succeeded.
    pub fn measure_window(&self, measure: &Measure, plan: &Plan) -> Result<Sample, Failure> {
        let view = self.view();
        let leads = view.leader().zip(view.of_leader());
        let (leader, followers) =
            leads.map(|(leader, says)| (leader, says.members.members.len() - 1)).ok_or_else(|| Failure {
                exit: exit::UNREACHABLE,
                message: "there is no leader: `expect leader` first".into(),
            })?;
        let mut inner = self.inner();
        let is_counted = measure.reads.1 == 0;
        let lasts = micros(measure.lasts);
        let idle = is_counted.then(|| inner.works_for(&self.run, leader, lasts));
        let mut workers = Workers::default();
        workers.add(&mut inner.world, plan, &[]);
        let warm_up = micros(warm_up(measure));
        // A response in the last microsecond of the warm-up does not count.
        inner.measured = Some((workers, Report::new(inner.world.now().0 + warm_up + 1)));
        inner.works_for(&self.run, leader, warm_up);
        let busy = inner.works_for(&self.run, leader, lasts);
        let Some((workers, mut report)) = inner.measured.take() else { unreachable!("it was set above") };
        report.elapsed = measure.lasts;
        // Wait for the last responses, which do not count. This ends because requests have a timeout.
        while workers.clients().any(|client| inner.world.is_busy(client)) && !inner.is_exhausted() {
            inner.works_for(&self.run, leader, micros(STOP_TIMEOUT) / 100);
        }
        drop(inner);
        let after = self.view();
        // If the leader changed, its work is not comparable.
        let costs = idle
            .filter(|_| after.leader() == Some(leader))
            .map(|idle| busy.beyond(idle, followers, report.reads.count()));
        sample(&report, &after, costs)
    }

    fn view(&self) -> View {
        View(self.run.servers().into_iter().map(|server| (server, self.status_of(server))).collect())
    }
}

impl Inner {
    /// Lets time pass, and returns how many `AppendEntries` and fsyncs a server made meanwhile.
    fn works_for(&mut self, run: &Recording, server: NodeId, micros: u64) -> Work {
        let before = self.work(server);
        let until = self.world.now().0 + micros;
        self.advance(run, until, None);
        let after = self.work(server);
        Work { appends: after.appends - before.appends, syncs: after.syncs - before.syncs }
    }

    fn work(&self, server: NodeId) -> Work {
        let Some(server) = self.world.server(server) else { return Work { appends: 0, syncs: 0 } };
        let sent = server.traffic.sent_by_kind();
        let appends = sent.filter(|(kind, _)| *kind == "append_entries").map(|(_, count)| count).sum();
        Work { appends, syncs: server.syncs.counts().buckets.iter().sum() }
    }
}

impl Work {
    /// Returns the cost of a read: the work beyond that of an idle server.
    fn beyond(self, idle: Work, followers: usize, reads: u64) -> Costs {
        let reads = float(reads.max(1));
        let beyond = |busy: u64, idle: u64| (float(busy) - float(idle)) / reads;
        Costs {
            rounds_per_read: beyond(self.appends, idle.appends) / float(followers.max(1) as u64),
            fsyncs_per_read: beyond(self.syncs, idle.syncs),
        }
    }
}
