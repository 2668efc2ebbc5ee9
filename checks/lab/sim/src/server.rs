//! One server: its process, disk, clock and links, and the faults injected into them.

use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;

use raftlab_api::chaos::Damage;
use raftlab_api::chaos::DiskFault;
use raftlab_api::event::EventKind;
use raftlab_api::peers::{Address, Peers};
use raftlab_api::protocol::Settings;
use raftlab_core::{
    Compaction, Config, ConfigError, DiskIo, Features, Index, Limits, ServerId, Time, Timing,
    Voters, Write,
};
use raftlab_replica::faults::chaos::{Fault, FaultCounters, Links};
use raftlab_replica::faults::clock::{Clock, TRUE_RATE_PPM};
use raftlab_replica::network::wire::{Codec, Key};
use raftlab_replica::replica::{Observer, PendingWork, Replica, ReplicaLimits};
use raftlab_replica::storage::amnesia::GuardError;
use raftlab_replica::storage::disk::{self, Disk, MemoryDisk};
use raftlab_replica::storage::snapshots::JobError;
use raftlab_replica::storage::wal;
use raftlab_replica::storage::wal::{Identity, Wal};
use raftlab_replica::store::FoundingId;
use raftlab_replica::telemetry::metrics::Metrics;
use raftlab_replica::telemetry::status::Status;
use raftlab_replica::telemetry::syncs::SyncDurations;
use raftlab_replica::telemetry::traffic::Traffic;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use crate::buggify::coin_flip;
use crate::host::{EndError, Host, HostSettings, StartError};
use crate::host_bugs::{Flaw, HostBugs};
use crate::incarnation::{DiskCondition, Incarnation, Input, Outgoing};
use crate::physics::Durations;

/// Id of every simulated cluster.
pub const CLUSTER: u128 = 1;

/// Key of every simulated cluster.
const KEY: [u8; 32] = [0; 32];

/// Maximum number of entries that a log loses when a host bug truncates it at a corrupt entry.
const CUT_MAX: u32 = 4;

/// Upper bound for the disk operations of a recovery that is interrupted.
const RECOVERY_OPERATIONS_MAX: u32 = 12;

/// Settings of all servers in a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    /// Features of the core.
    pub features: Features,
    /// Durations of the timers.
    pub timing: Timing,
    /// Whether a leader replicates entries while its own disk writes them.
    pub disk_io: DiskIo,
    /// Moment at which a snapshot is taken; `None` for never.
    pub compaction: Option<Compaction>,
    /// Limits on messages and windows.
    pub limits: Limits,
    /// Size of a log segment in bytes.
    pub segment_bytes: u64,
    /// Limits on waiting clients and on applied entries.
    pub replica_limits: ReplicaLimits,
    /// Maximum number of sessions. It is part of the replicated state, so it must not change during a simulation.
    pub sessions_max: NonZeroUsize,
}

/// The way in which a server becomes a member of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinMode {
    /// The server is one of these initial voters, which form a new cluster.
    InitialVoters(Vec<ServerId>),
    /// The server joins an existing cluster.
    Joining,
}

/// Reason why a server does not run although it should, if an injected fault explains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Its log or its snapshot was damaged, and it has noticed that.
    DamagedLog,
    /// Its disk was replaced, and a peer proved that it has lost data.
    Amnesia,
}

/// Injected faults that entitle a server to refuse to run.
#[derive(Clone, Copy, Debug, Default)]
struct InjectedDamage {
    log_is_damaged: bool,
    disk_is_replaced: bool,
}

/// A copy of a disk.
#[derive(Debug)]
pub(crate) struct DiskCopy {
    pub disk: MemoryDisk,
    /// True if a fault had damaged the log when the copy was made.
    pub log_is_damaged: bool,
}

/// A server, running or not.
#[derive(Debug)]
pub struct SimulatedServer {
    /// Name.
    pub id: ServerId,
    /// Way in which the server becomes a member, from its next start on.
    pub join_mode: JoinMode,
    /// True if the server founds its cluster and logs its address, as real ones do.
    pub(crate) has_founding_id: bool,
    /// True if the server lacks a rule, or its host has a bug. It is then not audited, so that the run shows the damage.
    pub(crate) has_defect: bool,
    /// Address at which the server listens.
    pub(crate) address: Address,
    /// Addresses that the server is started with. It learns others from the log, and from datagrams.
    pub(crate) peers: Peers,
    /// Contents of the disk.
    pub(crate) disk: MemoryDisk,
    /// True if the disk was last replaced by an empty one.
    pub(crate) is_wiped: bool,
    /// Last copy of the disk.
    pub(crate) copy: Option<DiskCopy>,
    /// Faults injected into the disk.
    pub disk_fault: DiskFault,
    /// Clock, possibly faulty.
    pub clock: Clock,
    /// Links to other servers, with the faults injected into them.
    pub links: Links,
    /// Counters of how often each fault took effect.
    pub fired: Arc<FaultCounters>,
    /// Durations of syncs.
    pub syncs: Arc<SyncDurations>,
    /// Counters of datagrams, since the last start.
    pub traffic: Arc<Traffic>,
    /// Number of requests that were refused because too many were waiting.
    pub refused: u64,
    /// Number of leader changes that the server has seen.
    pub leader_changes: u64,
    /// Number of successful starts, which is also the number of the latest incarnation.
    pub incarnations: u64,
    /// Number of times that the process ended because of an injected write failure.
    pub ends: u64,
    /// Reason why the server has refused to run since its last start, if an injected fault explains it.
    pub refusal: Option<Refusal>,
    /// First error that ended the process or prevented its start, and that no injected fault explains: a bug.
    pub failure: Option<String>,
    injected_damage: InjectedDamage,
    /// Rate at which the clock will run after the current pause, in parts per million. `None` unless a host bug has
    /// stopped the clock for the pause.
    rate_before_ppm: Option<u64>,
    bugs: Arc<dyn HostBugs>,
    pub(crate) incarnation: Option<Incarnation>,
}

/// Returns the first address of a server: 10.0.0.4:7001 for n4.
pub fn address_of(id: ServerId) -> Address {
    address_at(id, 0)
}

/// Returns the address of a server in a network: 10.2.0.4:7001 for n4 in network 2.
pub(crate) fn address_at(id: ServerId, network: u8) -> Address {
    let [.., high, low] = id.0.to_be_bytes();
    Address {
        peer: SocketAddr::from(([10, network, high, low], 7001)).into(),
        http: None,
    }
}

impl SimulatedServer {
    pub(crate) fn new(
        id: ServerId,
        join_mode: JoinMode,
        seed: u64,
        bugs: Arc<dyn HostBugs>,
    ) -> SimulatedServer {
        SimulatedServer {
            id,
            join_mode,
            has_founding_id: false,
            has_defect: false,
            address: address_of(id),
            peers: Peers::default(),
            disk: MemoryDisk::default(),
            is_wiped: false,
            disk_fault: DiskFault::default(),
            clock: Clock::default(),
            links: Links::new(seed),
            fired: Arc::default(),
            syncs: Arc::default(),
            traffic: Arc::default(),
            refused: 0,
            leader_changes: 0,
            incarnations: 0,
            ends: 0,
            refusal: None,
            failure: None,
            injected_damage: InjectedDamage::default(),
            copy: None,
            rate_before_ppm: None,
            bugs,
            incarnation: None,
        }
    }

    /// Returns whether the process is running.
    pub fn is_up(&self) -> bool {
        self.incarnation.is_some()
    }

    /// Returns the replica, if the process is running.
    pub fn replica(&self) -> Option<&Replica> {
        self.incarnation
            .as_ref()
            .map(|incarnation| &incarnation.host.replica)
    }

    /// Returns whether the server would answer a request now. A paused server would not.
    pub fn answers(&self) -> bool {
        self.incarnation
            .as_ref()
            .is_some_and(|incarnation| incarnation.paused_until.is_none())
    }

    /// Returns the owner of the server's log.
    pub(crate) fn identity(&self) -> Identity {
        Identity {
            cluster: CLUSTER,
            server: self.id,
        }
    }

    /// Returns the metrics of the server, or `None` if it is down or paused.
    pub fn metrics(&self, now: Time) -> Option<Metrics> {
        if !self.answers() {
            return None;
        }
        let incarnation = self.incarnation.as_ref()?;
        Some(Metrics {
            status: Arc::new(Status::of(&incarnation.host.replica)),
            cluster: self.identity().cluster,
            pid: None,
            now_us: now.0,
            started_us: incarnation.began.0,
            timers_us: self.clock.now(now).0,
            waiting: self.waiting() as u64,
            refused: self.refused,
            leader_changes: self.leader_changes,
            addresses: Peers::default(),
            traffic: Arc::clone(&self.traffic),
            syncs: Arc::clone(&self.syncs),
            fired: Arc::clone(&self.fired),
        })
    }

    /// Returns the number of clients and inputs that wait for the server, or 0 if it is down.
    pub fn waiting(&self) -> usize {
        self.incarnation.as_ref().map_or(0, Incarnation::waiting)
    }

    /// Returns the work that the server has not finished, without the kinds of which it has none. Returns nothing if the
    /// server is down.
    pub fn pending_work(&self) -> Vec<PendingWork> {
        let all = self.incarnation.iter().flat_map(Incarnation::pending_work);
        all.filter(|(_, amount)| *amount > 0).collect()
    }

    /// Returns the disk. While the server is down, this is what its next start will read.
    pub fn disk(&self) -> &MemoryDisk {
        &self.disk
    }

    /// Starts the process.
    pub(crate) fn start(
        &mut self,
        config: Config,
        spec: &Spec,
        now: Time,
        rng: &mut ChaCha8Rng,
        observer: impl FnOnce() -> Option<Box<dyn Observer>>,
    ) -> Result<(), StartError> {
        // The previous process may have ended during a pause in which a host bug had stopped the clock.
        self.end_pause(now);
        if self.disk_fault.stall {
            self.fired.increment(Fault::DiskStall);
            return Err(StartError::Stalls(self.id));
        }

        let identity = self.identity();
        let peers = self.listed_peers();
        let settings = self.host_settings(spec, &peers, rng);
        let local = self.clock.now(now);
        if self.bugs.has(Flaw::ErasesRejectedLog)
            && Wal::open(self.disk.clone(), identity, spec.segment_bytes).is_err()
        {
            self.disk = MemoryDisk::default();
        }
        let number = self.incarnations + 1;
        let mut host = Host::start(
            self.disk.clone(),
            identity,
            number,
            config,
            settings,
            local,
            observer,
        )?;

        // The audit would report a deliberate defect early, but the run is meant to show its consequences.
        if self.has_defect {
            host.auditor = None;
        }

        // A sync that the previous process had begun will never finish.
        self.syncs.abandon();
        self.traffic = Arc::clone(host.endpoint.traffic());
        let codec = Codec::new(identity.cluster, self.id, number, Key::new(KEY));
        let bugs = Arc::clone(&self.bugs);
        let mut incarnation = Incarnation::begin(host, codec, spec.compaction, now, local, bugs);
        incarnation.greet(peers, now);

        self.incarnation = Some(incarnation);
        self.incarnations = number;
        Ok(())
    }

    /// Returns the addresses in the server's flags. An initial voter that it has none for is assumed at its first address.
    pub(crate) fn listed_peers(&self) -> Peers {
        let mut peers = self.peers.clone();
        if let JoinMode::InitialVoters(voters) = &self.join_mode {
            for voter in voters {
                if peers.get(*voter).is_none() {
                    peers.insert(*voter, address_of(*voter));
                }
            }
        }
        peers
    }

    /// Returns the settings for one start, with a new seed.
    fn host_settings(&self, spec: &Spec, peers: &Peers, rng: &mut ChaCha8Rng) -> HostSettings {
        let replica = Settings {
            timing: spec.timing,
            seed: rng.next_u64(),
            disk_io: spec.disk_io,
            compaction: spec.compaction,
        };
        let founding_id = self.has_founding_id.then(|| FoundingId(rng.next_u64()));

        HostSettings {
            replica,
            limits: spec.replica_limits,
            sessions_max: spec.sessions_max,
            segment_bytes: spec.segment_bytes,
            address: self.address.clone(),
            listed: peers.names().collect(),
            founding_id,
        }
    }

    /// Begins a recovery, and kills the process or cuts the power in the middle of it.
    pub(crate) fn interrupt_start(&mut self, segment_bytes: u64, rng: &mut ChaCha8Rng) {
        let disk = self.disk.process_exit();
        let fatal_operation = 1 + u64::from(rng.next_u32() % RECOVERY_OPERATIONS_MAX);
        disk.inject_fault(fatal_operation, disk::Fault::Killed);
        // Ignore the result. If something is wrong with the log, the next start reports it.
        let _ = Wal::open(disk.clone(), self.identity(), segment_bytes);

        let has_power = coin_flip(rng);
        self.disk = if has_power {
            disk.process_exit()
        } else {
            disk.crash(|| coin_flip(rng))
        };
    }

    /// Records the result of a start, and whether an injected fault explains its error.
    pub(crate) fn note_start(&mut self, error: Option<&StartError>) {
        match error {
            // The server has started. So any damage was in a file that recovery does not need, and explains no later
            // failure.
            None => {
                self.refusal = None;
                self.injected_damage.log_is_damaged = false;
            }
            Some(StartError::Stalls(_)) => {}
            Some(StartError::Log(_)) if self.injected_damage.log_is_damaged => {
                self.refusal = Some(Refusal::DamagedLog);
            }
            Some(StartError::Guard(GuardError::Refused(_)))
                if self.injected_damage.disk_is_replaced =>
            {
                self.refusal = Some(Refusal::Amnesia);
            }
            Some(error) => {
                self.failure
                    .get_or_insert_with(|| format!("{} did not start: {error}", self.id));
            }
        }
    }

    /// Records that the process ends by itself, and whether an injected fault explains that.
    pub(crate) fn note_end(&mut self, error: &EndError) {
        match error {
            EndError::Disk(_) | EndError::Snapshot(JobError::Disk(_)) if self.disk.has_failed() => {
                self.ends += 1;
            }
            EndError::Amnesia(_) | EndError::OtherCluster(_)
                if self.injected_damage.disk_is_replaced =>
            {
                self.refusal = Some(Refusal::Amnesia);
            }
            _ => {
                self.failure
                    .get_or_insert_with(|| format!("{} ended: {error}", self.id));
            }
        }
    }

    /// Makes a copy of the disk as it is now.
    pub(crate) fn copy_disk(&mut self) {
        self.copy = Some(DiskCopy {
            disk: self.disk().crash(|| true),
            log_is_damaged: self.injected_damage.log_is_damaged,
        });
    }

    /// Replaces the disk of a stopped server.
    pub(crate) fn replace_disk(&mut self, disk: MemoryDisk, log_is_damaged: bool) {
        self.is_wiped = disk.names().is_ok_and(|names| names.is_empty());
        self.disk = disk;
        self.injected_damage = InjectedDamage {
            disk_is_replaced: true,
            log_is_damaged,
        };
    }

    /// Damages the log of a stopped server. Returns the file and the offset, or `None` if there is no log. If a host
    /// bug truncates corrupt logs, [truncates](SimulatedServer::truncate) the log instead.
    pub(crate) fn damage_log(
        &mut self,
        damage: Damage,
        segment_bytes: u64,
        rng: &mut ChaCha8Rng,
    ) -> Option<(String, usize)> {
        if self.bugs.has(Flaw::TruncatesAtCorruption) {
            return self.truncate(segment_bytes, rng);
        }
        // Take the disk as a restart of the machine leaves it if no unsynced write is lost.
        self.disk = self.disk.crash(|| true);
        let random = usize::try_from(rng.next_u32()).unwrap_or(0);
        let place = wal::inject(damage, &self.disk, random).ok()??;
        self.injected_damage.log_is_damaged = true;
        Some(place)
    }

    /// Damages the newest snapshot, whether the server runs or not. Returns the file and the offset, or `None` if there is
    /// no snapshot.
    pub(crate) fn damage_snapshot(&mut self, rng: &mut ChaCha8Rng) -> Option<(String, usize)> {
        // A pending `fail-write` would hit the damage instead of the server, so it is cancelled.
        self.disk.inject_fault(u64::MAX, disk::Fault::Error);
        let random = usize::try_from(rng.next_u32()).unwrap_or(0);
        let (file, offset) = wal::inject(Damage::Snapshot, &self.disk, random).ok()??;

        self.injected_damage.log_is_damaged = true;
        if let Some(incarnation) = &mut self.incarnation {
            incarnation.host.damaged_snapshot = Some(file.clone());
        }
        Some((file, offset))
    }

    /// Truncates the log before one of its last entries. This is the effect of a host bug that mistakes a corrupt entry
    /// for an interrupted write. Returns the index of the first lost entry with an explanation, or `None` if no entry
    /// is lost.
    fn truncate(&mut self, segment_bytes: u64, rng: &mut ChaCha8Rng) -> Option<(String, usize)> {
        let opened = Wal::open(self.disk.clone(), self.identity(), segment_bytes);
        let mut wal = opened.ok()?.wal;
        let log = &wal.durable().log;
        let base = log.base().index.0;
        let last = log.last().index.0;

        let lost_max = 1 + u64::from(rng.next_u32() % CUT_MAX);
        let kept = last.saturating_sub(lost_max).max(base);
        let truncation = Write::Log {
            after: Index(kept),
            entries: Vec::new(),
        };
        wal.write(&[truncation]).ok()?;

        let first_lost = usize::try_from(kept + 1).unwrap_or(usize::MAX);
        (kept < last).then(|| ("the log, by entries".to_string(), first_lost))
    }

    /// Stops the clock at the start of a pause, if a host bug does that.
    pub(crate) fn stop_clock(&mut self, now: Time) {
        if self.bugs.has(Flaw::StopsClockInPause) && self.rate_before_ppm.is_none() {
            self.rate_before_ppm = Some(self.clock.rate_ppm());
            self.clock.set_rate(0, now);
        }
    }

    /// Sets the rate of the clock. If the clock is stopped, the rate applies after the pause.
    pub(crate) fn run_clock_at(&mut self, rate_ppm: u64, now: Time) {
        match &mut self.rate_before_ppm {
            Some(rate) => *rate = rate_ppm,
            None => self.clock.set_rate(rate_ppm, now),
        }
    }

    /// Restarts the clock at the end of a pause, if a host bug has stopped it.
    pub(crate) fn end_pause(&mut self, now: Time) {
        if let Some(rate) = self.rate_before_ppm.take() {
            self.clock.set_rate(rate, now);
        }
    }

    /// Adds an input to the inbox. Returns false if the inbox is full or the server is down.
    pub(crate) fn enqueue(&mut self, input: Input) -> bool {
        let Some(incarnation) = &mut self.incarnation else {
            return false;
        };
        match incarnation.enqueue(input) {
            Ok(()) => return true,
            Err(Input::Replica(_) | Input::Job(_) | Input::Deferred(..) | Input::Amnesia(_)) => {
                self.traffic.overflowed();
            }
            Err(Input::Request(..)) => self.refused += 1,
        }
        false
    }

    /// Lets the process handle its inbox, fire due timers and start a disk write. Returns its output.
    pub(crate) fn turn(
        &mut self,
        now: Time,
        physics: &Durations,
        rng: &mut ChaCha8Rng,
    ) -> Outgoing {
        let local = self.clock.now(now);
        let Some(incarnation) = &mut self.incarnation else {
            return Outgoing::default();
        };
        let disk = DiskCondition {
            fault: self.disk_fault,
            fired: &self.fired,
            syncs: &self.syncs,
            physics,
        };
        // The claims are checked before the turn, when their evidence is oldest.
        let false_claim = incarnation.check_claims(local);
        let mut out = incarnation.turn(now, local, &disk, rng);
        out.violations.extend(false_claim);

        if self.clock.rate_ppm() != TRUE_RATE_PPM {
            self.fired.increment(Fault::ClockRate);
        }
        for event in &out.events {
            if matches!(event, EventKind::Leader { .. }) {
                self.leader_changes += 1;
            }
        }
        out
    }

    /// Returns the true time at which the next timer fires or the pause ends.
    pub(crate) fn next_wake(&self, now: Time) -> Option<Time> {
        let incarnation = self.incarnation.as_ref()?;
        if incarnation.paused_until.is_some() {
            return incarnation.paused_until;
        }
        incarnation.next_wake(&self.clock, now)
    }
}

impl Spec {
    /// Returns the core's configuration for a server.
    ///
    /// # Errors
    ///
    /// If the settings are invalid.
    pub fn config(&self, id: ServerId, join_mode: &JoinMode) -> Result<Config, ConfigError> {
        let config = match join_mode {
            JoinMode::InitialVoters(initial_voters) => {
                Config::new(id, Voters::new(initial_voters.iter().copied()))
            }
            JoinMode::Joining => Ok(Config::joining(id)),
        };
        config?.with(self.features).with_limits(self.limits)
    }
}
