//! The plan of a random run: settings, latencies, clients, and faults. It depends only on the seed.
//!
//! Results are published by seed, so the order of calls to the random number generator must not change. A plan can also
//! be shrunk, and run again without some of its faults.

use std::time::Duration;

use raftlab_core::{Features, Lease, ReadMode, Span};
use raftlab_node::replica::DiskIo;
use raftlab_node::timers::Timing;
use raftlab_node::wal::Damage;
use raftlab_sim::{Durations, Latency, Spec};
use raftlab_units::micros;

use crate::scenario::{DataFault, Fault, Faults, Load, Random, Scenario, Script};

/// A millisecond in microseconds.
const MS: u64 = 1000;

/// Number of clients.
const CLIENTS: u32 = 8;

/// Requests per second of all clients together.
const RATE: u32 = 100;

/// Ways in which a server loses data that it has acknowledged.
const LOSSES: [DataFault; 4] =
    [DataFault::Wipe, DataFault::Restore, DataFault::Rot(Damage::Zeros), DataFault::Rot(Damage::LastSegment)];

/// A random run before its start: settings, latencies, clients and faults.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Seed of the plan and of its world.
    pub seed: u64,
    /// Initial number of servers.
    pub initial_voters: u64,
    /// Settings of the servers.
    pub spec: Spec,
    /// Latencies of links and disks.
    pub durations: Durations,
    /// Groups of clients, each with its rate and its ratio of reads to writes.
    pub loads: Vec<Load>,
    /// Whether each client uses only one server, so that every server receives requests all the time.
    pub is_client_per_server: bool,
    /// Length of the phase in which faults are injected, in microseconds.
    pub lasts_us: u64,
    /// Faults, each with the time from the election of the first leader to its injection.
    pub faults: Vec<(Duration, Fault)>,
    /// Fault that the cluster must withstand after its recovery.
    pub check: RecoveryCheck,
    /// Loss of one server's data that the cluster must withstand at the very end, if any.
    pub loss: Option<DataFault>,
}

/// Check after the recovery: one fault that the cluster must withstand.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecoveryCheck {
    /// A follower is cut off and rejoins. The leader must stay leader (dissertation 9.6).
    RejoiningFollower,
    /// The link between a follower and the leader is cut; all others work. The leader must stay leader (D 9.6).
    CutLink,
    /// A follower receives nothing, but can send. The leader must stay leader (D 4.2.3, 9.6).
    DeafFollower,
    /// The leader's disk stalls. Another server must become leader (D 6.2, 10.2.1).
    StalledDisk,
    /// One of five servers fails, and the leader reaches one other. Another server must become leader (D 6.2, 9.6).
    OneLink,
}

impl RecoveryCheck {
    /// All checks.
    pub const ALL: [RecoveryCheck; 5] = [
        RecoveryCheck::RejoiningFollower,
        RecoveryCheck::CutLink,
        RecoveryCheck::DeafFollower,
        RecoveryCheck::StalledDisk,
        RecoveryCheck::OneLink,
    ];

    /// Returns the name of the property, as in the model.
    pub fn property(self) -> &'static str {
        match self {
            RecoveryCheck::RejoiningFollower => "a rejoining server does not disrupt the leader",
            RecoveryCheck::CutLink => "one cut link cannot depose the leader",
            RecoveryCheck::DeafFollower => "a server that receives nothing cannot depose the leader",
            RecoveryCheck::StalledDisk => "a leader with a stalled disk is replaced",
            RecoveryCheck::OneLink => "a leader with one working link is replaced",
        }
    }
}

impl Plan {
    /// Creates the plan of a seed.
    pub fn new(seed: u64, lasts: Duration) -> Plan {
        let mut random = Random::new(seed);
        let initial_voters = if random.one_in(3) { 5 } else { 3 };
        let (mut spec, mut durations, mut loads) =
            (settings(&mut random), latencies(&mut random), vec![load(&mut random)]);
        let is_client_per_server = reads_by_lease(&spec) && random.one_in(2);
        if is_client_per_server {
            loads = stress_leases(&mut random, initial_voters, &mut spec, &mut durations);
        }
        // Vary the pause between faults, so that some runs have few faults and others many.
        let pause_ms = random.between(100, 3000);
        let mut faults = Faults::new(random, initial_voters, reads_by_lease(&spec));
        while faults.at() < lasts {
            faults.episode(pause_ms);
        }
        let check = faults.random.choose(&RecoveryCheck::ALL);
        let loss = faults.random.one_in(3).then(|| faults.random.choose(&LOSSES));
        let mut faults = faults.take();
        faults.retain(|(at, _)| *at < lasts);
        let lasts_us = micros(lasts);
        Plan {
            seed,
            initial_voters,
            spec,
            durations,
            loads,
            is_client_per_server,
            lasts_us,
            faults,
            check,
            loss,
        }
    }

    /// Returns the plan as a scenario. It has the same faults at the same times, but the default latencies of
    /// scenarios, so it need not end in the same way.
    pub fn scenario(&self, about: String) -> Scenario {
        let load = Load {
            clients: self.loads.iter().map(|load| load.clients).sum(),
            reads: self.loads.iter().fold((0, 0), |(reads, writes), load| {
                (reads + load.reads.0 * load.clients, writes + load.reads.1 * load.clients)
            }),
            rate: self.loads.iter().map(|load| load.rate).sum(),
            ..self.loads.first().cloned().unwrap_or_default()
        };
        let mut script = Script::new(self.initial_voters, flags(&self.spec), load);
        for (at, fault) in &self.faults {
            script.wait_until(*at);
            script.attempt(fault.clone());
        }
        script.wait_until(Duration::from_micros(self.lasts_us));
        script.recover();
        script.end("random", about)
    }
}

fn reads_by_lease(spec: &Spec) -> bool {
    matches!(spec.features.reads, ReadMode::Lease(_))
}

/// Returns the flags of the program `node` for these settings.
fn flags(spec: &Spec) -> Vec<String> {
    let Features { pre_vote, check_quorum, reads, .. } = spec.features;
    let reads = match reads {
        ReadMode::Log => "log",
        ReadMode::Index => "index",
        ReadMode::Lease(_) => "lease",
    };
    let disk_io = if spec.disk_io == DiskIo::Inline { "inline" } else { "parallel" };
    let (heartbeat, election) = (spec.timing.heartbeat().0, spec.timing.election().0);
    let flags = format!(
        "--heartbeat-interval {heartbeat}us --election-timeout {election}us --pre-vote {pre_vote} --check-quorum \
         {check_quorum} --read-mode {reads} --disk-io {disk_io} --snapshot-count {}",
        spec.snapshot_entries
    );
    flags.split(' ').map(String::from).collect()
}

/// Chooses random server settings: which features are enabled, and how often logs are compacted, if at all.
fn settings(random: &mut Random) -> Spec {
    let election = Span(random.between(300, 1200) * MS);
    let heartbeat = Span(election.0 / random.between(4, 12));
    let timing = Timing::new(heartbeat, election).expect("a heartbeat is shorter than an election timeout");
    let drift = Span(election.0 / 10);
    let reads = match random.below(4) {
        0 => ReadMode::Log,
        1 => ReadMode::Lease(Lease { promise: election, drift }),
        _ => ReadMode::Index,
    };
    let features = Features {
        pre_vote: !random.one_in(3),
        check_quorum: !random.one_in(4),
        disregard_votes: random.one_in(3),
        reads,
    };
    Spec {
        features,
        timing,
        disk_io: if random.one_in(4) { DiskIo::Inline } else { DiskIo::Parallel },
        snapshot_entries: random.choose(&[0, 20, 100, 500]),
        max_entries: random.choose(&[1, 4, 1024]),
        max_chunk: if random.one_in(2) { 64 } else { 16 << 10 },
        segment_bytes: if random.one_in(2) { 4 << 10 } else { 64 << 10 },
    }
}

fn latencies(random: &mut Random) -> Durations {
    let (min, max) = (random.between(50, 500), random.between(500, 8000));
    let sync = random.between(500, 6000);
    Durations {
        link: Latency::micros(min, max).slow_one_in(500),
        sync: Latency::micros(100, sync).slow_one_in(200),
        ..Durations::default()
    }
}

/// Chooses a random client load. In some runs its rate is so low that whole elections pass without a write.
fn load(random: &mut Random) -> Load {
    let rate = if random.one_in(4) { RATE / 20 } else { RATE };
    Load { clients: CLIENTS, keys: 12, rate: Some(rate), ..Load::default() }
}

/// Changes the settings so that a bug in leases leads to stale reads more often. Returns the clients.
///
/// A wrong lease seems valid only for a moment. In this time another leader must be elected and write, and the old one
/// must receive a read. So elections are slow and everything else is fast, and each server has clients that only write
/// and others that only read.
fn stress_leases(
    random: &mut Random,
    initial_voters: u64,
    spec: &mut Spec,
    durations: &mut Durations,
) -> Vec<Load> {
    let election = Span(random.between(1000, 2000) * MS);
    let timing = Timing::new(Span(election.0 / 10), election);
    spec.timing = timing.expect("a heartbeat is shorter than an election timeout");
    spec.features.reads = ReadMode::Lease(Lease { promise: election, drift: Span(election.0 / 10) });
    (durations.link, durations.sync) = (Latency::micros(50, 500), Latency::micros(100, 500));
    let servers = u32::try_from(initial_voters).unwrap_or(0);
    let load = |for_each: u32, reads: (u32, u32)| {
        let clients = for_each * servers;
        Load { clients, keys: 2, reads, rate: Some(25 * clients), ..Load::default() }
    };
    vec![load(1, (0, 1)), load(3, (1, 0))]
}
