//! Random faults at increasing times, in episodes of one fault or a few that belong together.

use std::collections::BTreeSet;
use std::time::Duration;

use raftlab_api::chaos::Damage;
use raftlab_api::chaos::{DiskFault, LinkFault};
use raftlab_common::format::float;
use raftlab_core::ServerId;

use super::random::Random;
use crate::words::NAME_MAX;
use crate::{DataFault, Fault, Proposal, Spelling, Target};

/// Random faults at increasing times.
#[derive(Debug)]
pub struct Faults {
    random: Random,
    initial_voters: u64,
    /// Highest number of a server so far: 4 after n4 has joined.
    joined: u64,
    /// Maximum drift of one clock in parts per million, if servers read by lease. Then some faults target leases.
    lease_drift_ppm: Option<u64>,
    /// Initial servers that no fault has tried to remove or demote, and whose logs are intact.
    intact: BTreeSet<ServerId>,
    /// Whether a log was damaged. That happens once at most, because a server with a damaged log never returns.
    has_rotted: bool,
    /// Time of the next fault.
    now: Duration,
    timeline: Vec<(Duration, Fault)>,
}

/// How often the cluster is repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repairs {
    /// Faults may outlast their episode, and overlap with those of the next.
    Sometimes,
    /// No fault outlasts its episode.
    AfterEachEpisode,
}

/// The way in which a cluster loses one of its voters for good.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Loss {
    /// The server is removed or demoted.
    Membership,
    /// Its log is damaged.
    Damage,
}

impl Faults {
    /// Creates a generator for a cluster with the servers from n1 to n`initial_voters`. If they read by lease,
    /// `lease_drift_percent` is their `--max-clock-drift`, and clocks drift almost that far apart.
    pub fn new(random: Random, initial_voters: u64, lease_drift_percent: Option<u64>) -> Faults {
        // Find how far each clock may drift. Clocks with the rates 1 - x and 1 + x differ by the share d if x = d / (2
        // - d). To stay 7 % below that limit, the factor for parts per million is 930,000 instead of a million.
        let lease_drift_ppm =
            lease_drift_percent.map(|percent| 930_000 * percent / (200 - percent));
        Faults {
            random,
            initial_voters,
            joined: initial_voters,
            lease_drift_ppm,
            intact: (1..=initial_voters).map(ServerId).collect(),
            has_rotted: false,
            now: Duration::ZERO,
            timeline: Vec::new(),
        }
    }

    /// Returns the faults of episodes that start within `duration`, each with its time.
    pub fn draw(
        mut self,
        duration: Duration,
        pause_ms: u64,
        repairs: Repairs,
    ) -> Vec<(Duration, Fault)> {
        while self.now < duration {
            self.episode(pause_ms);
            if repairs == Repairs::AfterEachEpisode {
                self.wait(1000, 4000);
                self.repair();
            }
        }
        self.timeline
    }

    /// Adds one random fault, or a few that belong together, after a pause of at most `pause_ms`. In about half of the
    /// cases, they are still in force when the next episode starts.
    fn episode(&mut self, pause_ms: u64) {
        self.wait(pause_ms / 4, pause_ms);
        if let Some(drift_ppm) = self.lease_drift_ppm
            && self.initial_voters > 1
            && self.random.one_in(2)
        {
            return self.attack_lease(drift_ppm);
        }

        // The more numbers a kind of episode has, the more often it is drawn. Membership changes get 18 to 20.
        match self.random.below(21) {
            0 | 1 => self.crash(),
            2 => self.pause(),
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
            7 | 8 => self.bad_disk(),
            9 => self.wrong_clock(),
            10 => {
                let server = self.target();
                self.add(Fault::FailWrite(server));
            }
            11 => self.lose_two_leaders(),
            12 => self.hide_commits(),
            13 => self.keep_learners(),
            14..=17 => self.disturb_transfer(),
            _ => self.change_membership(),
        }

        if self.random.one_in(2) {
            self.wait(100, 2500);
            self.repair();
        }
    }

    fn add(&mut self, fault: Fault) {
        self.timeline.push((self.now, fault));
    }

    fn repair(&mut self) {
        self.add(Fault::Heal);
        self.add(Fault::Start(None));
    }

    /// Adds a random pause before the next fault.
    fn wait(&mut self, min_ms: u64, max_ms: u64) {
        self.now += Duration::from_millis(self.random.between(min_ms, max_ms));
    }

    fn servers(&self) -> impl Iterator<Item = ServerId> + use<> {
        (1..=self.initial_voters).map(ServerId)
    }

    /// Returns one of the initial servers.
    fn server(&mut self) -> ServerId {
        ServerId(self.random.between(1, self.initial_voters))
    }

    /// Returns one of the initial servers, or of those that may have joined.
    fn any_server(&mut self) -> ServerId {
        ServerId(self.random.between(1, self.joined))
    }

    /// Returns an initial server other than this one.
    fn other(&mut self, than: ServerId) -> ServerId {
        let skipped = self.random.below(self.initial_voters - 1);
        ServerId((than.0 + skipped) % self.initial_voters + 1)
    }

    /// Returns the leader in half of the cases, and a random server in the others.
    fn target(&mut self) -> Target {
        if self.random.one_in(2) {
            Target::Leader
        } else {
            Target::Server(self.any_server())
        }
    }

    /// Cuts off a leader that may still read by its lease, while clients reach it. The other servers must not elect a
    /// new leader before the lease has expired. The old leader's clock runs as slow as allowed, and all others as fast
    /// as allowed.
    fn attack_lease(&mut self, drift_ppm: u64) {
        // Skew the clocks, and transfer leadership to the server with the slow one.
        let slow = self.server();
        for server in self.servers() {
            let ppm = if server == slow {
                1_000_000 - drift_ppm
            } else {
                1_000_000 + drift_ppm
            };
            self.skew(server, ppm);
        }
        self.add(Fault::Propose(Proposal::MoveLeader(slow)));
        self.wait(300, 1500);

        // In most cases, something else goes wrong first.
        match self.random.below(6) {
            // Followers restart, and so might forget their promise to elect no other leader during the lease.
            0 => self.forget_promises(slow),
            // The leader transfers leadership, and is cut off before it learns the result.
            1 => {
                let next = self.other(slow);
                self.add(Fault::Propose(Proposal::MoveLeader(next)));
                self.wait(1, 30);
            }
            // The leader is paused, and resumes after another one was elected.
            2 => {
                let duration = Duration::from_millis(self.random.between(300, 3000));
                self.add(Fault::Pause {
                    server: Target::Server(slow),
                    duration,
                    spelling: Spelling::default(),
                });
            }
            // The leader receives old messages.
            3 => {
                let delay_ms = float(self.random.between(50, 500));
                let delay = LinkFault {
                    delay_ms,
                    ..LinkFault::default()
                };
                for server in self.servers().filter(|server| *server != slow) {
                    self.link(server, slow, delay);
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
    fn forget_promises(&mut self, leader: ServerId) {
        let deaf = self.other(leader);
        self.add(Fault::Partition {
            from: vec![Target::Server(leader)],
            to: vec![Target::Server(deaf)],
            is_one_way: true,
        });
        self.wait(300, 3000);

        for server in self.servers() {
            if server != leader && server != deaf {
                self.add(Fault::Kill(Target::Server(server)));
            }
        }
        self.add(Fault::Start(None));
        self.wait(0, 50);
    }

    /// Ends the processes of some servers, one after another or all at once, and later starts them again.
    ///
    /// In a third of the cases, the servers restart early, and then all lose power together. A restarted process may
    /// read entries from the page cache that were never synced, and acknowledge them. Those must survive the power cut.
    fn crash(&mut self) {
        let ends_in_power_cut = self.random.one_in(3);
        for _ in 0..self.random.between(1, self.initial_voters) {
            let target = self.target();
            let involves_disk = self.random.one_in(2);
            let fault = if involves_disk && ends_in_power_cut {
                // A failed write ends the process, but unlike a power cut it leaves the page cache as it is.
                Fault::FailWrite(target)
            } else if involves_disk {
                Fault::CutPower(Some(target))
            } else if self.random.one_in(4) {
                Fault::Stop(target)
            } else {
                Fault::Kill(target)
            };
            self.add(fault);
            if self.random.one_in(2) {
                self.wait(0, 300);
            }
        }

        if ends_in_power_cut {
            self.add(Fault::Start(None));
            self.wait(0, 300);
            self.add(Fault::CutPower(None));
        }

        // Now and then, damage a log. Its server never runs again, so do that only once in a run, and only if the
        // cluster can spare that voter. `give_up` decides that, and sets `has_rotted`.
        let victim = self.server();
        if !self.has_rotted && self.random.one_in(8) && self.give_up(victim, Loss::Damage) {
            let victim = Target::Server(victim);
            let damage = self
                .random
                .choose(&[Damage::Bit, Damage::Zeros, Damage::LastSegment]);
            self.add(Fault::Kill(victim));
            self.add(Fault::Data(victim, DataFault::Rot(damage)));
        }

        self.wait(50, 1500);
        self.add(Fault::Start(None));
    }

    /// Decides whether the cluster can afford to lose `server` as a voter, by a removal, a demotion or damage to its
    /// log. If so, no longer counts it as intact, and returns true. Returns false if the cluster might lose its
    /// majority for good.
    fn give_up(&mut self, server: ServerId, loss: Loss) -> bool {
        // A server with a damaged log remains a voter, so it takes two others to outvote it.
        let has_rotted = self.has_rotted || loss == Loss::Damage;
        let needed = if has_rotted { 2 } else { 1 };
        let remaining = self.intact.iter().filter(|other| **other != server).count();
        if remaining < needed {
            return false;
        }

        self.intact.remove(&server);
        self.has_rotted = has_rotted;
        true
    }

    /// Isolates a leader with its uncommitted entries. When it is back, the next leader fails.
    fn lose_two_leaders(&mut self) {
        self.add(Fault::Isolate(Target::Leader));
        self.wait(300, 2500);
        self.add(Fault::Heal);
        let is_killed = self.random.one_in(2);
        self.add(if is_killed {
            Fault::Kill(Target::Leader)
        } else {
            Fault::Isolate(Target::Leader)
        });
        self.wait(500, 3000);
        self.repair();
    }

    /// Drops the replies to a leader, and then isolates it. Its successor commits entries that its clients still wait for.
    fn hide_commits(&mut self) {
        for from in self.servers().map(Target::Server) {
            let fault = LinkFault {
                drop: 1.0,
                ..LinkFault::default()
            };
            self.add(Fault::Link {
                from,
                to: Target::Leader,
                fault,
                is_one_way: true,
                spelling: Spelling::default(),
            });
        }
        self.wait(50, 300);
        self.add(Fault::Isolate(Target::Leader));
        self.wait(1000, 4000);
        self.repair();
    }

    /// Partitions the servers, and the next one that may join, in one direction or both.
    fn partition(&mut self) {
        let mut from = Vec::new();
        let mut to = Vec::new();
        for number in 1..=self.joined + 1 {
            let side = if self.random.one_in(2) {
                &mut from
            } else {
                &mut to
            };
            side.push(Target::Server(ServerId(number)));
        }
        let is_one_way = !self.random.one_in(2);
        self.add(Fault::Partition {
            from,
            to,
            is_one_way,
        });
    }

    fn pause(&mut self) {
        let server = self.target();
        let duration = Duration::from_millis(self.random.between(50, 3000));
        self.add(Fault::Pause {
            server,
            duration,
            spelling: Spelling::default(),
        });
    }

    fn bad_disk(&mut self) {
        let server = self.target();
        let stall = self.random.one_in(4);
        let sync_delay_ms = float(self.random.between(1, 800));
        let has_jitter = self.random.one_in(2);
        let fault = DiskFault {
            sync_delay_ms,
            sync_jitter_ms: if has_jitter { sync_delay_ms } else { 0.0 },
            stall,
        };
        self.add(Fault::Disk {
            server,
            fault,
            spelling: Spelling::default(),
        });
    }

    fn bad_link(&mut self) {
        let from = self.any_server();
        let to = self.any_server();
        // Some links are so slow that a message arrives in a later term.
        let max_jitter = if self.random.one_in(3) { 2000 } else { 100 };
        let fault = LinkFault {
            cut: false,
            delay_ms: float(self.random.below(30)),
            jitter_ms: float(self.random.below(max_jitter)),
            drop: float(self.random.between(1, 60)) / 100.0,
            duplicate: float(self.random.between(1, 40)) / 100.0,
            mtu: self.random.one_in(4).then_some(1280),
        };
        self.link(from, to, fault);
    }

    fn link(&mut self, from: ServerId, to: ServerId, fault: LinkFault) {
        self.add(Fault::Link {
            from: Target::Server(from),
            to: Target::Server(to),
            fault,
            is_one_way: true,
            spelling: Spelling::default(),
        });
    }

    fn wrong_clock(&mut self) {
        let server = self.server();
        // Leases are safe only while clocks stay within their allowed drift.
        if let Some(drift_ppm) = self.lease_drift_ppm {
            let ppm = 1_000_000 - drift_ppm + self.random.below(2 * drift_ppm);
            return self.skew(server, ppm);
        }

        if self.random.one_in(2) {
            let ms = i64::try_from(self.random.between(0, 3000)).unwrap_or(0);
            let is_back = self.random.one_in(2);
            return self.add(Fault::Jump {
                server: Target::Server(server),
                ms: if is_back { -ms } else { ms },
                spelling: Spelling::default(),
            });
        }
        let ppm = self
            .random
            .choose(&[0, 500_000, 900_000, 1_200_000, 3_000_000]);
        self.skew(server, ppm);
    }

    fn skew(&mut self, server: ServerId, ppm: u64) {
        self.add(Fault::Skew {
            server: Target::Server(server),
            percent: float(ppm) / 10_000.0,
        });
    }

    fn change_membership(&mut self) {
        let server = self.server();
        match self.random.below(7) {
            0 if self.give_up(server, Loss::Membership) => {
                let removals = [Proposal::Remove(server), Proposal::ForceRemove(server)];
                let removal = self.random.choose(&removals);
                self.add(Fault::Propose(removal));
            }
            1 if self.give_up(server, Loss::Membership) => {
                self.add(Fault::Propose(Proposal::Demote(server)));
            }
            2 | 3 if self.has_names_for(1) => {
                let learner = self.add_learner();
                self.wait(50, 1000);
                self.add(Fault::Propose(Proposal::Promote(learner)));
            }
            // The leader must refuse to promote a server that is a voter already, and to transfer leadership to a
            // learner.
            4 => {
                let server = self.any_server();
                let proposal = self
                    .random
                    .choose(&[Proposal::Promote(server), Proposal::MoveLeader(server)]);
                self.add(Fault::Propose(proposal));
            }
            _ => self.add(Fault::Propose(Proposal::MoveLeader(server))),
        }
    }

    /// Returns whether `count` more servers can join. The ending needs two more names.
    fn has_names_for(&self, count: u64) -> bool {
        self.joined + count + 2 <= NAME_MAX
    }

    /// Proposes a new server as a learner, and returns it.
    fn add_learner(&mut self) -> ServerId {
        self.joined += 1;
        let learner = ServerId(self.joined);
        self.add(Fault::Propose(Proposal::Add(learner)));
        learner
    }

    /// Adds two learners, of which one stays a learner. It is away while the membership changes, so it may hear of that
    /// only from a snapshot. Then it loses its leader, and must not start an election.
    fn keep_learners(&mut self) {
        if !self.has_names_for(2) {
            return;
        }
        let absent = Target::Server(self.add_learner());
        self.wait(100, 500);
        let present = self.add_learner();
        self.wait(300, 1000);

        let is_killed = self.random.one_in(2);
        self.add(if is_killed {
            Fault::Kill(absent)
        } else {
            Fault::Isolate(absent)
        });
        let voter = self.server();
        let change = match self.random.below(5) {
            0 => Proposal::Remove(present),
            1 if self.give_up(voter, Loss::Membership) => Proposal::Demote(voter),
            _ => Proposal::Promote(present),
        };
        // Propose the change twice. Under load, a learner often lacks the latest entry, and then the leader refuses to
        // promote it.
        for _ in 0..2 {
            self.add(Fault::Propose(change));
            self.wait(300, 1200);
        }
        self.repair();

        self.wait(500, 1500);
        let isolated = self.random.choose(&[absent, Target::Leader]);
        self.add(Fault::Isolate(isolated));
    }

    /// Lets a follower fall behind, and adds another fault just before or while it gets the leader's snapshot.
    fn disturb_transfer(&mut self) {
        if self.initial_voters < 3 {
            return self.crash();
        }
        let leader = self.server();
        self.add(Fault::Propose(Proposal::MoveLeader(leader)));
        self.wait(100, 500);

        let follower = self.other(leader);
        self.add(Fault::Kill(Target::Server(follower)));
        self.wait(500, 3000);
        self.add(Fault::Start(Some(follower)));
        self.wait(0, 300);

        let victim = Target::Server(self.random.choose(&[leader, follower]));
        match self.random.below(6) {
            0 if !self.has_rotted && self.give_up(leader, Loss::Damage) => {
                let damage = DataFault::Rot(Damage::Snapshot);
                self.add(Fault::Data(Target::Server(leader), damage));
            }
            1 => self.add(Fault::CutPower(Some(victim))),
            2 => self.add(Fault::Isolate(victim)),
            3 if self.has_names_for(1) => _ = self.add_learner(),
            _ => {
                let successor = self.other(leader);
                self.add(Fault::Propose(Proposal::MoveLeader(successor)));
            }
        }
    }
}
