//! The random generator of faults, for `raftlab random`.
//!
//! A seed always gives the same faults at the same times. Results are published by seed, so the order of the calls to
//! the random number generator must not change.

use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_node::chaos::{DiskFault, LinkFault};
use raftlab_node::wal::Damage;
use raftlab_units::format::float;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

use super::{DataFault, Fault, Proposal, Target};

/// Maximum drift of one clock in parts per million, if servers read by lease. Leases tolerate 10 % between the fastest
/// and the slowest clock.
const DRIFT_PPM: u64 = 49_000;

/// Random numbers from a seed.
#[derive(Debug)]
pub struct Random(ChaCha8Rng);

/// Random faults at increasing times.
#[derive(Debug)]
pub struct Faults {
    /// Source of randomness.
    pub random: Random,
    initial_voters: u64,
    /// Highest number of a server so far: 4 after n4 has joined.
    joined: u64,
    /// Whether servers read by lease. Then clocks drift only as far as leases tolerate, and some faults target leases.
    reads_by_lease: bool,
    /// True if a log may still be damaged. That happens once at most, because a server with a damaged log never
    /// returns.
    can_rot: bool,
    at: Duration,
    timeline: Vec<(Duration, Fault)>,
}

impl Random {
    /// Creates the generator of a seed.
    pub fn new(seed: u64) -> Random {
        Random(ChaCha8Rng::seed_from_u64(seed))
    }

    /// Returns a number below `limit`.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.0.next_u64() % limit.max(1)
    }

    /// Returns a number from `min` to `max`, both included.
    pub fn between(&mut self, min: u64, max: u64) -> u64 {
        min + self.below(max - min + 1)
    }

    /// Returns true in one of `count` cases.
    pub fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    /// Returns one of the values.
    pub fn choose<T: Copy>(&mut self, values: &[T]) -> T {
        values[usize::try_from(self.below(values.len() as u64)).unwrap_or(0)]
    }

    fn share(&mut self, max_percent: u64) -> f64 {
        float(self.between(1, max_percent)) / 100.0
    }
}

impl Faults {
    /// Creates a generator for a cluster with the servers from n1 to n`initial_voters`.
    pub fn new(random: Random, initial_voters: u64, reads_by_lease: bool) -> Faults {
        let (at, faults) = (Duration::ZERO, Vec::new());
        Faults {
            random,
            initial_voters,
            joined: initial_voters,
            reads_by_lease,
            can_rot: true,
            at,
            timeline: faults,
        }
    }

    /// Disables the fault that damages a log.
    #[must_use]
    pub fn without_rot(self) -> Faults {
        Faults { can_rot: false, ..self }
    }

    /// Returns the time at which the next fault would be injected.
    pub fn at(&self) -> Duration {
        self.at
    }

    /// Removes and returns the faults so far, each with its time.
    pub fn take(&mut self) -> Vec<(Duration, Fault)> {
        std::mem::take(&mut self.timeline)
    }

    /// Adds one random fault, or a few that belong together, after a pause of at most `pause_ms`. In about half of the
    /// cases, they are still in force when the next episode starts.
    pub fn episode(&mut self, pause_ms: u64) {
        self.wait(pause_ms / 4, pause_ms);
        if self.reads_by_lease && self.random.one_in(2) {
            return self.attack_lease();
        }
        match self.random.below(14) {
            0 | 1 => self.crash(),
            2 => {
                let (server, ms) = (self.target(), self.random.between(50, 3000));
                self.add(Fault::Pause { server, lasts: Duration::from_millis(ms) });
            }
            3 => {
                let server = self.target();
                self.add(Fault::Isolate(server));
            }
            4 | 5 => self.partition(),
            6 => {
                for _ in 0..self.random.between(1, 4) {
                    self.bad_link();
                }
            }
            7 | 8 => {
                let server = self.target();
                let stall = self.random.one_in(4);
                let sync_delay_ms = float(self.random.between(1, 800));
                let sync_jitter_ms = if self.random.one_in(2) { sync_delay_ms } else { 0.0 };
                self.add(Fault::Disk { server, fault: DiskFault { sync_delay_ms, sync_jitter_ms, stall } });
            }
            9 => self.wrong_clock(),
            10 => {
                let server = self.target();
                self.add(Fault::FailWrite(server));
            }
            11 => self.lose_two_leaders(),
            _ => self.change_membership(),
        }
        if self.random.one_in(2) {
            self.wait(100, 2500);
            self.repair();
        }
    }

    fn add(&mut self, fault: Fault) {
        self.timeline.push((self.at, fault));
    }

    fn repair(&mut self) {
        self.add(Fault::Heal);
        self.add(Fault::Start(None));
    }

    /// Adds a random pause before the next fault.
    pub fn wait(&mut self, min_ms: u64, max_ms: u64) {
        self.at += Duration::from_millis(self.random.between(min_ms, max_ms));
    }

    fn servers(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.initial_voters).map(NodeId)
    }

    fn server(&mut self) -> NodeId {
        NodeId(self.random.between(1, self.initial_voters))
    }

    fn other(&mut self, than: NodeId) -> NodeId {
        NodeId((than.0 + self.random.below(self.initial_voters - 1)) % self.initial_voters + 1)
    }

    /// Returns the leader in half of the cases, and a random server in the others.
    fn target(&mut self) -> Target {
        if self.random.one_in(2) { Target::Leader } else { Target::Server(self.server()) }
    }

    /// Cuts off a leader that may still read by its lease, while clients reach it. The other servers must not elect a
    /// new leader before the lease has expired. The old leader's clock runs as slow as allowed, and all others as fast
    /// as allowed.
    fn attack_lease(&mut self) {
        let slow = self.server();
        for server in self.servers() {
            let ppm = if server == slow { 1_000_000 - DRIFT_PPM } else { 1_000_000 + DRIFT_PPM };
            self.skew(server, ppm);
        }
        self.add(Fault::Propose(Proposal::MoveLeader(slow)));
        self.wait(300, 1500);
        match self.random.below(6) {
            0 => self.forget_promises(slow),
            // The leader transfers leadership, and is cut off before it learns the result.
            1 => {
                let next = self.other(slow);
                self.add(Fault::Propose(Proposal::MoveLeader(next)));
                self.wait(1, 30);
            }
            // The leader is paused, and resumes after another one was elected.
            2 => {
                let lasts = Duration::from_millis(self.random.between(300, 3000));
                self.add(Fault::Pause { server: Target::Server(slow), lasts });
            }
            // The leader receives old messages.
            3 => {
                let delay_ms = float(self.random.between(50, 500));
                for server in self.servers().filter(|server| *server != slow) {
                    self.link(server, slow, LinkFault { delay_ms, ..LinkFault::default() });
                }
                self.wait(300, 1500);
            }
            _ => {}
        }
        self.add(Fault::Isolate(Target::Server(slow)));
        self.wait(1000, 3000);
        self.repair();
    }

    /// Cuts one server off from the leader. Then all servers that hear the leader, and have promised to wait for it,
    /// restart at once.
    fn forget_promises(&mut self, leader: NodeId) {
        let deaf = self.other(leader);
        let (from, to) = (vec![Target::Server(leader)], vec![Target::Server(deaf)]);
        self.add(Fault::Partition { from, to, is_one_way: true });
        self.wait(300, 3000);
        for server in self.servers().filter(|server| ![leader, deaf].contains(server)) {
            self.add(Fault::Kill(Target::Server(server)));
        }
        self.add(Fault::Start(None));
        self.wait(0, 50);
    }

    /// Kills servers or cuts the power of their machines, one after another or all at once.
    ///
    /// In a third of the cases the processes end by a kill or a failed write, restart, and then lose power together.
    /// What they read from the page cache and acknowledged has to survive that.
    fn crash(&mut self) {
        let is_outage = self.random.one_in(3);
        for _ in 0..self.random.between(1, self.initial_voters) {
            let target = self.target();
            let fault = match (is_outage, self.random.one_in(2)) {
                (true, true) => Fault::FailWrite(target),
                (false, true) => Fault::CutPower(Some(target)),
                (_, false) => Fault::Kill(target),
            };
            self.add(fault);
            if self.random.one_in(2) {
                self.wait(0, 300);
            }
        }
        if is_outage {
            self.add(Fault::Start(None));
            self.wait(0, 300);
            self.add(Fault::CutPower(None));
        }
        if self.can_rot && self.random.one_in(8) {
            self.can_rot = false;
            let server = Target::Server(self.server());
            self.add(Fault::Kill(server));
            // The time is random, too, and using it keeps the later faults of published seeds as they are.
            let damage = match self.at.as_millis() % 3 {
                0 => Damage::Bit,
                1 => Damage::Zeros,
                _ => Damage::LastSegment,
            };
            self.add(Fault::Data(server, DataFault::Rot(damage)));
        }
        self.wait(50, 1500);
        self.add(Fault::Start(None));
    }

    /// Isolates a leader with its uncommitted entries. When it is back, the next leader fails.
    fn lose_two_leaders(&mut self) {
        self.add(Fault::Isolate(Target::Leader));
        self.wait(300, 2500);
        self.add(Fault::Heal);
        let is_killed = self.random.one_in(2);
        self.add(if is_killed { Fault::Kill(Target::Leader) } else { Fault::Isolate(Target::Leader) });
        self.wait(500, 3000);
        self.repair();
    }

    /// Partitions the servers, and the next one that may join, in one direction or both.
    fn partition(&mut self) {
        let (mut from, mut to) = (Vec::new(), Vec::new());
        for server in (1..=self.initial_voters + 1).map(|server| Target::Server(NodeId(server))) {
            if self.random.one_in(2) { from.push(server) } else { to.push(server) }
        }
        let is_one_way = !self.random.one_in(2);
        self.add(Fault::Partition { from, to, is_one_way });
    }

    fn bad_link(&mut self) {
        let (from, to) = (self.server(), self.server());
        // Some links are so slow that a message arrives in a later term.
        let max_jitter = if self.random.one_in(3) { 2000 } else { 100 };
        let (delay_ms, jitter_ms) = (float(self.random.below(30)), float(self.random.below(max_jitter)));
        let (drop, duplicate) = (self.random.share(60), self.random.share(40));
        self.link(from, to, LinkFault { cut: false, drop, duplicate, delay_ms, jitter_ms });
    }

    fn link(&mut self, from: NodeId, to: NodeId, fault: LinkFault) {
        let (from, to) = (Target::Server(from), Target::Server(to));
        self.add(Fault::Link { from, to, fault, is_one_way: true });
    }

    fn wrong_clock(&mut self) {
        let server = self.server();
        if self.reads_by_lease {
            let ppm = 1_000_000 - DRIFT_PPM + self.random.below(2 * DRIFT_PPM);
            return self.skew(server, ppm);
        }
        if self.random.one_in(2) {
            let ms = i64::try_from(self.random.between(0, 3000)).unwrap_or(0);
            let is_back = self.random.one_in(2);
            return self
                .add(Fault::Jump { server: Target::Server(server), ms: if is_back { -ms } else { ms } });
        }
        let ppm = self.random.choose(&[0, 500_000, 900_000, 1_200_000, 3_000_000]);
        self.skew(server, ppm);
    }

    fn skew(&mut self, server: NodeId, ppm: u64) {
        self.add(Fault::Skew { server: Target::Server(server), percent: float(ppm) / 10_000.0 });
    }

    fn change_membership(&mut self) {
        match self.random.below(4) {
            0 => {
                let to = self.server();
                self.add(Fault::Propose(Proposal::MoveLeader(to)));
            }
            1 => {
                let server = self.server();
                self.add(Fault::Propose(Proposal::Remove(server)));
            }
            _ => {
                self.joined += 1;
                let server = NodeId(self.joined);
                self.add(Fault::Propose(Proposal::Add(server)));
                self.wait(50, 1000);
                self.add(Fault::Propose(Proposal::Promote(server)));
            }
        }
    }
}
