//! Chooses random steps, in rounds.
//!
//! Steps that are drawn one by one rarely finish anything: an election alone needs a timeout and two deliveries to the
//! right servers. A *round* is one cause, such as a timeout, a request, a crash or an old message. Its consequences are
//! then delivered within a [`Group`] of servers, until a random moment.

use std::collections::VecDeque;

use raftlab_actors::{Event, Kind, Tick};
use raftlab_common::random::Rng;
use smallvec::SmallVec;

use crate::Work;
use crate::archive::Archive;
use crate::causes::Causes;
use crate::cluster::{Cluster, EventId, Few, Position};
use crate::group::Group;

/// Number of consequences after which a round ends.
const CONSEQUENCES_MAX: usize = 60;

/// Number of delayed messages that a round can take up besides its own.
const RESUMED_MAX: usize = 6;

/// Number of ticks of each clock after which a wait ends.
const WAIT_TICKS_MAX: usize = 16;

/// Work of offering a position to the archive, for each of its servers.
const OFFER_WORK: Work = 1;

/// The random choices of one visit.
pub(crate) struct Rounds {
    pub cluster: Cluster,
    pub archive: Archive,
    pub rng: Rng,
    causes: Causes,
    /// Positions of all servers.
    everyone: Few<usize>,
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
        let servers = cluster.bounds().servers;
        let slow_disk = Stall::Disk(rng.below(servers));
        Rounds {
            stall: rng.one_of(&[None, Some(slow_disk), Some(slow_disk), Some(Stall::Chunks)]),
            cluster,
            archive: Archive::new(&mut rng),
            causes: Causes::new(&mut rng),
            everyone: (0..servers).collect(),
            rng,
        }
    }

    /// Offers a position to the archive.
    pub fn offer(&mut self, position: &Position) {
        self.cluster
            .charge(OFFER_WORK * self.everyone.len() as Work);
        self.archive.offer(position, &self.cluster, &mut self.rng);
    }

    /// Plays one round, and offers its milestones to the archive. It ends early at a violation.
    pub fn play(&mut self, position: &mut Position) {
        if position.violated.is_some() {
            return;
        }

        // Some rounds aim at the damage: they begin at a server that is behind, and its like hear of it first.
        let mut behind = Few::new();
        if self.rng.one_in(4) {
            behind = self.cluster.overview(position).behind();
        }
        let eligible = if behind.is_empty() {
            &self.everyone
        } else {
            &behind
        };
        let servers_before = position.servers.clone();
        let taken = self
            .causes
            .take(eligible, position, &mut self.cluster, &mut self.rng);
        let Some((cause, sent)) = taken else {
            return;
        };

        let cause = self.cluster.event(cause);
        let origin = cause.at;
        if cause.kind == Kind::Clock {
            self.pass_time(position, origin);
        }
        self.offer(position);

        // A partition outlasts a round. The servers on one side of it tend to have the same log.
        let mut preferred = behind;
        let mut is_partitioned = false;
        if preferred.is_empty() && self.rng.one_in(2) {
            preferred = self.cluster.overview_of(&servers_before).alike(origin);
            is_partitioned = preferred.len() > 1 && self.rng.below(5) < 3;
        }
        let group = self.group(origin, &preferred, is_partitioned);
        let pending = self.pending(position, origin, &sent);
        self.take_consequences(position, group, pending);
        self.read_if_stale(position);
    }

    /// Sends a read to each server that would answer it alone, although it lacks a committed entry. The next random
    /// steps would mostly end that moment.
    fn read_if_stale(&mut self, position: &mut Position) {
        let behind = self.cluster.overview(position).behind();
        for at in behind {
            if !self.cluster.local(position.servers[at]).traits.reads_alone {
                continue;
            }
            for id in self.cluster.causes(position, at).iter() {
                if position.violated.is_none() && self.cluster.event(*id).kind == Kind::Read {
                    self.cluster.take(position, *id);
                }
            }
        }
    }

    /// Lets the clocks tick in turn after that of `origin`, because none can get far ahead of the others. Half of the
    /// time, they go on until that changes some server, however long its timer runs.
    fn pass_time(&mut self, position: &mut Position, origin: usize) {
        let servers = position.servers.len();
        let waits = self.rng.one_in(2);
        let turns = if waits {
            WAIT_TICKS_MAX * servers
        } else {
            self.rng.below(3 * servers + 1)
        };

        for at in (1..=turns).map(|turn| (origin + turn) % servers) {
            let before = position.servers[at];
            let tick = self.cluster.event_id(at, Event::Tick(Tick::Clock));
            if position.violated.is_none() && self.cluster.causes(position, at).contains(&tick) {
                self.cluster.take(position, tick);
            }
            let shape = |id| self.cluster.local(id).traits.shape.coarse;
            if waits && shape(before) != shape(position.servers[at]) && self.rng.one_in(2) {
                return;
            }
        }
    }

    /// Draws the first group of a round. If the cluster `is_partitioned`, only the `preferred` servers can join it.
    fn group(&mut self, origin: usize, preferred: &[usize], is_partitioned: bool) -> Group {
        let others = if is_partitioned {
            preferred
        } else {
            &self.everyone
        };
        let mut group = Group::new(origin, others, preferred, &mut self.rng);
        if self.rng.one_in(8) {
            group.close();
        } else if !is_partitioned && self.rng.one_in(2) {
            group.limit(&mut self.rng);
        }
        group
    }

    /// Returns the messages that a round may deliver: those that its cause has `sent`, and sometimes before them the
    /// latest delayed ones from or to its `origin`.
    fn pending(
        &mut self,
        position: &Position,
        origin: usize,
        sent: &[EventId],
    ) -> VecDeque<EventId> {
        let mut pending = VecDeque::with_capacity(CONSEQUENCES_MAX);
        pending.extend(sent);
        if self.rng.one_in(4) {
            let is_resumed = |id: &EventId| {
                let message = self.cluster.event(*id);
                (message.from == origin || message.at == origin) && !sent.contains(id)
            };
            let delayed = position.undelivered().rev().filter(is_resumed);
            for id in delayed.take(RESUMED_MAX) {
                pending.push_front(id);
            }
        }
        pending
    }

    /// Delivers the `pending` messages and their replies, and finishes disk writes, within a `group`.
    fn take_consequences(
        &mut self,
        position: &mut Position,
        mut group: Group,
        mut pending: VecDeque<EventId>,
    ) {
        let origin = group.members[0];
        let stop_percent = self.rng.one_of(&[0, 0, 15, 40]);
        let loss_percent = self.rng.one_of(&[0, 0, 0, 20]);
        let stall = self.stall.filter(|_| self.rng.one_in(2));

        for _ in 0..CONSEQUENCES_MAX {
            if position.violated.is_some() {
                return;
            }
            let Some(id) = self.next_consequence(position, &group.members, stall, &mut pending)
            else {
                if !pending.is_empty() && group.grow() {
                    continue;
                }
                return self.offer(position);
            };
            let event = self.cluster.event(id);
            let (at, is_message) = (event.at, event.kind == Kind::Deliver);
            if is_message && self.rng.below(100) < loss_percent {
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
            let is_milestone = after.is_milestone_after(before);
            if is_milestone || position.clue != clue_before {
                self.offer(position);
                if self.rng.below(100) < stop_percent {
                    return;
                }
            }
            if is_milestone && is_message && at == origin {
                self.regroup(&mut group);
            }
        }
    }

    /// Changes the `group` after a milestone of its first server, such as an election. Usually no further server may join.
    fn regroup(&mut self, group: &mut Group) {
        if self.rng.one_in(5) {
            // For example, the voters of a leader need not be those who get its entries.
            *group = Group::new(group.members[0], &self.everyone, &[], &mut self.rng);
            group.limit(&mut self.rng);
        } else if !self.rng.one_in(5) {
            group.close();
        }
    }

    /// Returns the next event among the `members` of a group. Disks usually come first, and messages usually keep their
    /// order.
    fn next_consequence(
        &mut self,
        position: &Position,
        members: &[usize],
        stall: Option<Stall>,
        pending: &mut VecDeque<EventId>,
    ) -> Option<EventId> {
        let disk_work = members.iter().find_map(|at| {
            let tick = self.cluster.local(position.servers[*at]).traits.disk_work?;
            let is_stalled = match stall {
                Some(Stall::Disk(slow)) => slow == *at,
                Some(Stall::Chunks) => tick == Tick::Store,
                None => false,
            };
            (!is_stalled).then_some((*at, tick))
        });
        let can_arrive = |place: &usize| {
            let message = self.cluster.event(pending[*place]);
            members.contains(&message.from) && members.contains(&message.at)
        };
        let mut places = (0..pending.len()).filter(can_arrive).peekable();

        if let Some((at, tick)) = disk_work
            && (places.peek().is_none() || !self.rng.one_in(4))
        {
            return Some(self.cluster.event_id(at, Event::Tick(tick)));
        }
        let first = *places.peek()?;
        let place = if self.rng.one_in(5) {
            self.rng.one_of(&places.collect::<SmallVec<_, 32>>())
        } else {
            first
        };
        pending.remove(place)
    }
}
