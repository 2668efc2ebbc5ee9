//! Measurements in a simulated world, with the cost of reads.
//!
//! The cost of reads is only counted in windows without writes, because the rounds and syncs of writes cannot be told
//! apart. Idle servers work, too: they send heartbeats and renew leases. So the leader's AppendEntries and syncs are
//! first counted in an idle window of the same length, and subtracted.

use std::ops::Range;

use raftlab_check::failure::Failure;
use raftlab_check::format::float;
use raftlab_check::verdict::exit;
use raftlab_client::load::OperationMix;
use raftlab_core::NodeId;
use raftlab_node::kv::{Bytes, Operation};
use raftlab_node::syncs::percentile;
use raftlab_node::units::micros;
use raftlab_sim::{ClientId, ClientRequest, ClientResponse, FinishedRequest, World};

use super::{Inner, Simulated};
use crate::cluster::load::STOP_TIMEOUT;
use crate::cluster::measure::{VALUE_BYTES, key, not_filled, nothing_read, warm_up};
use crate::cluster::recording::Recording;
use crate::cluster::view::View;
use crate::run::measured::{Costs, Sample};
use crate::scenario::Measure;

/// The clients of a measurement. Each sends its next request as soon as the last one has ended.
#[derive(Debug)]
pub struct Askers {
    /// Clients, and whether each is reading.
    all: Vec<(ClientId, bool)>,
    mix: OperationMix,
    value: String,
    is_ending: bool,
    counted: Counted,
}

/// Responses in the current window.
#[derive(Debug, Default)]
struct Counted {
    /// Latencies of successful reads, in microseconds.
    reads_us: Vec<u64>,
    writes: u64,
    failed: u64,
}

/// Number of AppendEntries messages that a server has sent, and number of its fsyncs.
#[derive(Clone, Copy, Debug)]
struct Work {
    appends: u64,
    syncs: u64,
}

impl Askers {
    fn begin(
        world: &mut World,
        clients: Vec<ClientId>,
        measure: &Measure,
        (seed, window): (u64, u64),
    ) -> Askers {
        // Count down from `u64::MAX` to get other random numbers than the clients of loads, which count up.
        let mix = OperationMix::new(seed, u64::MAX - window, measure.keys.into(), measure.reads);
        let mut askers = Askers {
            all: clients.into_iter().map(|client| (client, false)).collect(),
            mix,
            value: ".".repeat(VALUE_BYTES),
            is_ending: false,
            counted: Counted::default(),
        };
        (0..askers.all.len()).for_each(|at| askers.ask(world, at));
        askers
    }

    /// Counts a response, if it is for one of these clients, and sends the client's next request.
    pub fn receive(&mut self, world: &mut World, finished: &FinishedRequest) {
        let Some(at) = self.all.iter().position(|(client, _)| *client == finished.client) else { return };
        match finished.response {
            ClientResponse::NotDone(_) | ClientResponse::Unknown(_) => self.counted.failed += 1,
            _ if self.all[at].1 => self.counted.reads_us.push(finished.at.0 - finished.asked_at.0),
            _ => self.counted.writes += 1,
        }
        if !self.is_ending {
            self.ask(world, at);
        }
    }

    fn ask(&mut self, world: &mut World, at: usize) {
        let (number, is_read) = self.mix.next_operation();
        let key = Bytes::from(key(number).as_str());
        let request =
            if is_read { ClientRequest::Get(key) } else { ClientRequest::Execute(put(key, &self.value)) };
        let (client, reads_now) = &mut self.all[at];
        *reads_now = is_read;
        world.request(*client, request);
    }
}

impl Simulated {
    /// Writes keys before a measurement.
    ///
    /// # Errors
    ///
    /// If a write fails.
    pub fn fill(&self, keys: Range<u32>) -> Result<(), Failure> {
        let mut inner = self.inner();
        let client = inner.operator;
        for number in keys {
            let key = Bytes::from(key(number.into()).as_str());
            inner.world.request(client, ClientRequest::Execute(put(key, &".".repeat(VALUE_BYTES))));
            if let Some(ClientResponse::NotDone(why) | ClientResponse::Unknown(why)) =
                inner.advance(&self.run, u64::MAX, Some(client))
            {
                return Err(not_filled(&why));
            }
        }
        Ok(())
    }

    /// Runs the clients for one measurement. `window` is the number of this measurement.
    ///
    /// # Errors
    ///
    /// If there is no leader, or no read succeeded.
    pub fn measure_window(&self, measure: &Measure, window: u64) -> Result<Sample, Failure> {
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
        let asking = inner.askers_of(measure);
        let askers = Askers::begin(&mut inner.world, asking, measure, (self.run.workload.seed(), window));
        inner.askers = Some(askers);
        inner.works_for(&self.run, leader, micros(warm_up(measure)));
        inner.askers.iter_mut().for_each(|askers| askers.counted = Counted::default());
        let busy = inner.works_for(&self.run, leader, lasts);
        let counted = inner.end_askers(&self.run);
        drop(inner);
        let after = self.view();
        // If the leader changed, its work is not comparable.
        let costs = idle
            .filter(|_| after.leader() == Some(leader))
            .map(|idle| busy.beyond(idle, followers, &counted));
        let fsync_p50_us = after.of_leader().map_or(0, |leader| leader.fsync_p50_us);
        counted.sample(measure, float(fsync_p50_us), costs)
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

    /// Returns as many clients as the measurement needs. Clients of earlier measurements are reused.
    fn askers_of(&mut self, measure: &Measure) -> Vec<ClientId> {
        let wanted = usize::try_from(measure.clients).unwrap_or(usize::MAX);
        while self.measurers.len() < wanted {
            let client = self.world.client(None);
            self.measurers.push(client);
        }
        self.measurers[..wanted].to_vec()
    }

    /// Stops the measuring clients, and waits for their last responses. Returns the counts without those responses.
    fn end_askers(&mut self, run: &Recording) -> Counted {
        let Some(askers) = &mut self.askers else { return Counted::default() };
        askers.is_ending = true;
        let counted = std::mem::take(&mut askers.counted);
        // This ends because requests have a timeout.
        while self.measurers.iter().any(|client| self.world.is_busy(*client)) {
            let until = self.world.now().0 + micros(STOP_TIMEOUT) / 100;
            self.advance(run, until, None);
        }
        self.askers = None;
        counted
    }
}

impl Work {
    /// Returns the cost of a read: the work beyond that of an idle server.
    fn beyond(self, idle: Work, followers: usize, counted: &Counted) -> Costs {
        let reads = float(counted.reads_us.len().max(1) as u64);
        let beyond = |busy: u64, idle: u64| (float(busy) - float(idle)) / reads;
        Costs {
            rounds_per_read: beyond(self.appends, idle.appends) / float(followers.max(1) as u64),
            fsyncs_per_read: beyond(self.syncs, idle.syncs),
        }
    }
}

impl Counted {
    fn sample(self, measure: &Measure, fsync_p50_us: f64, costs: Option<Costs>) -> Result<Sample, Failure> {
        let Counted { mut reads_us, writes, failed } = self;
        if reads_us.is_empty() {
            return Err(nothing_read(failed));
        }
        reads_us.sort_unstable();
        let at = |percent: usize| float(percentile(&reads_us, percent));
        let done = float(reads_us.len() as u64 + writes);
        Ok(Sample {
            operations_per_second: done / measure.lasts.as_secs_f64(),
            read_p50_us: at(50),
            read_p99_us: at(99),
            fsync_p50_us,
            costs,
            failed,
        })
    }
}

fn put(key: Bytes, value: &str) -> Operation {
    Operation::Put { key, value: value.into() }
}
