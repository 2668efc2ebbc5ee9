//! Chooses random steps, in rounds.
//!
//! Steps that are drawn one by one rarely finish anything: an election alone needs a timeout and two deliveries to the
//! right servers. A *round* is one cause, such as a timeout, a request, a crash or an old message. Its consequences are
//! then delivered within a group of servers, usually a bare majority, until a random moment.

use std::collections::VecDeque;

use raftlab_actors::{Event, Kind, Tick};
use raftlab_common::random::Rng;

use crate::archive::Archive;
use crate::cluster::{Cluster, EventId, Position};

/// Number of events of one kind that are tried as a cause, before another kind is chosen.
const TRIES_MAX: usize = 12;

/// Number of consequences after which a round ends.
const CONSEQUENCES_MAX: usize = 40;

/// The random choices of one visit.
pub(crate) struct Rounds {
    pub cluster: Cluster,
    pub archive: Archive,
    pub rng: Rng,
    /// Weight of each kind of cause. Each visit has its own, so that some have many crashes, and others many timeouts.
    weights: [usize; Kind::ALL.len()],
    /// Disk work that is left waiting in half of the rounds. Otherwise no disk would ever fall far behind.
    stall: Option<Stall>,
}

/// Disk work that a round does not finish.
#[derive(Clone, Copy)]
enum Stall {
    /// All writes of the server at this position.
    Disk(usize),
    /// The chunks of snapshots, at all servers.
    Chunks,
}

impl Rounds {
    pub fn new(cluster: Cluster, mut rng: Rng) -> Rounds {
        let weights = Kind::ALL.map(|kind| {
            let usual = match kind {
                Kind::Deliver | Kind::Timeout => 5,
                _ => 2,
            };
            usual * rng.one_of(&[1, 1, 2])
        });
        let slow_disk = Stall::Disk(rng.below(cluster.bounds().servers));
        let stall = rng.one_of(&[None, Some(slow_disk), Some(slow_disk), Some(Stall::Chunks)]);
        Rounds {
            stall,
            cluster,
            archive: Archive::new(&mut rng),
            rng,
            weights,
        }
    }

    /// Plays one round, and offers its milestones to the archive. It ends early at a violation.
    pub fn play(&mut self, position: &mut Position) {
        let Some((cause, sent)) = self.take_cause(position) else {
            return;
        };
        let cause = self.cluster.event(cause);
        let origin = cause.at;
        if cause.kind == Kind::Clock {
            self.pass_time(position, origin);
        }

        self.archive.offer(position, &self.cluster, &mut self.rng);
        self.take_consequences(position, origin, sent);
    }

    /// Takes a random step that has an effect. Returns its event and the messages that it sends.
    ///
    /// The kind is chosen first, so that a hundred messages in flight do not crowd out a crash.
    fn take_cause(&mut self, position: &mut Position) -> Option<(EventId, VecDeque<EventId>)> {
        self.cluster.charge(3);
        let offered = self.offered_causes(position);
        let mut weights = [0; Kind::ALL.len()];
        let kinds = offered.iter().map(|id| self.cluster.event(*id).kind);
        for kind in kinds.chain([Kind::Deliver]) {
            weights[kind as usize] = self.weights[kind as usize];
        }

        loop {
            let kind = Kind::ALL[self.rng.weighted_index(weights.into_iter())?];
            weights[kind as usize] = 0;

            let mut candidates = offered.clone();
            candidates.retain(|id| self.cluster.event(*id).kind == kind);
            if kind == Kind::Deliver {
                candidates = self.old_messages(position);
            }

            let mut tries = 0;
            while tries < TRIES_MAX && !candidates.is_empty() {
                let id = candidates.swap_remove(self.rng.below(candidates.len()));
                let steps = position.path.len();
                let Some(sent) = self.cluster.take(position, id) else {
                    continue;
                };
                if position.path.len() > steps {
                    return Some((id, sent.iter().copied().collect()));
                }
                tries += 1;
            }
        }
    }

    /// Returns the causes other than messages. Requests mostly go only to leaders, because other servers should refuse them.
    fn offered_causes(&mut self, position: &Position) -> Vec<EventId> {
        let asks_everyone = self.rng.one_in(16);
        let mut offered = Vec::new();
        for at in 0..position.servers.len() {
            let server = &self.cluster.local(position.servers[at]).server;
            let gets_requests = asks_everyone || server.raft().is_leader();
            for id in self.cluster.causes(position, at).iter() {
                let is_request = self.cluster.event(*id).kind.is_request();
                if gets_requests || !is_request {
                    offered.push(*id);
                }
            }
        }
        offered
    }

    /// Returns the messages in flight: half of the time, only those that have never arrived.
    fn old_messages(&mut self, position: &Position) -> Vec<EventId> {
        let has_duplicates = self.rng.one_in(2);
        let messages = position.network.iter();
        messages
            .filter(|message| has_duplicates || !message.was_delivered)
            .map(|message| message.delivery)
            .collect()
    }

    /// Lets the clocks tick in turn after that of `origin`, because none can get far ahead of the others.
    fn pass_time(&mut self, position: &mut Position, origin: usize) {
        let servers = position.servers.len();
        for turn in 1..=self.rng.below(3 * servers + 1) {
            let at = (origin + turn) % servers;
            let tick = self.cluster.event_id(at, Event::Tick(Tick::Clock));
            if position.violated.is_none() && self.cluster.causes(position, at).contains(&tick) {
                self.cluster.take(position, tick);
            }
        }
    }

    /// Delivers the `pending` messages and their replies, and finishes disk writes, within a group around `origin`.
    fn take_consequences(
        &mut self,
        position: &mut Position,
        origin: usize,
        mut pending: VecDeque<EventId>,
    ) {
        let group = self.group(position.servers.len(), origin);
        let stop_percent = self.rng.one_of(&[0, 0, 15, 40]);
        let loss_percent = self.rng.one_of(&[0, 0, 0, 20]);
        let stall = self.stall.filter(|_| self.rng.one_in(2));

        for _ in 0..CONSEQUENCES_MAX {
            if position.violated.is_some() {
                return;
            }
            let Some(id) = self.next_consequence(position, &group, stall, &mut pending) else {
                return;
            };
            let event = self.cluster.event(id);
            let at = event.at;
            let is_lost = event.kind == Kind::Deliver && self.rng.below(100) < loss_percent;
            if is_lost || !group.contains(&at) {
                continue;
            }

            let before = position.servers[at];
            let clue_before = position.clue;
            let Some(sent) = self.cluster.take(position, id) else {
                continue;
            };
            pending.extend(sent.iter());

            let before = &self.cluster.local(before).traits;
            let after = &self.cluster.local(position.servers[at]).traits;
            if after.is_milestone_after(before) || position.clue != clue_before {
                self.archive.offer(position, &self.cluster, &mut self.rng);
                if self.rng.below(100) < stop_percent {
                    return;
                }
            }
        }
    }

    /// Draws the servers that can reach each other during a round.
    fn group(&mut self, servers: usize, origin: usize) -> Vec<usize> {
        let majority = servers / 2 + 1;
        let size = self
            .rng
            .one_of(&[majority, majority, majority, servers, servers.min(2)]);

        let mut group = vec![origin];
        while group.len() < size {
            let other = self.rng.below(servers);
            if !group.contains(&other) {
                group.push(other);
            }
        }
        group
    }

    /// Returns the next event of a round. Disks usually come first, and messages usually keep their order.
    fn next_consequence(
        &mut self,
        position: &Position,
        group: &[usize],
        stall: Option<Stall>,
        pending: &mut VecDeque<EventId>,
    ) -> Option<EventId> {
        let disk_work = group.iter().find_map(|at| {
            let server = &self.cluster.local(position.servers[*at]).server;
            let is_stalled = matches!(stall, Some(Stall::Disk(slow)) if slow == *at);
            if is_stalled || server.violation.is_some() {
                None
            } else if server.writing.is_some() {
                Some((*at, Tick::Sync))
            } else {
                let has_chunks = !server.received.waiting().is_empty();
                let may_store = !matches!(stall, Some(Stall::Chunks));
                (has_chunks && may_store).then_some((*at, Tick::Store))
            }
        });
        if let Some((at, tick)) = disk_work
            && (pending.is_empty() || !self.rng.one_in(4))
        {
            return Some(self.cluster.event_id(at, Event::Tick(tick)));
        }

        if !pending.is_empty() && self.rng.one_in(5) {
            return pending.remove(self.rng.below(pending.len()));
        }
        pending.pop_front()
    }
}
