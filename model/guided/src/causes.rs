//! Chooses the step with which a round begins: a timeout, a request, a crash or an old message.
//!
//! Any event may go to any server. Which of them ignore it is learned during the visit, so a design in which followers
//! take reads or writes needs no edit here.

use std::cmp::Ordering;

use raftlab_actors::{Event, Kind};
use raftlab_common::random::Rng;
use smallvec::SmallVec;

use crate::cluster::{Cluster, EventId, Few, Map, Position};

/// Number of events of one kind that are tried, before another kind is chosen.
const TRIES_MAX: usize = 12;

/// A sort of step is always tried if about one in this many has had an effect.
const TRIES_PER_EFFECT: usize = 3;

/// A sort of step, by which the search predicts whether a step has an effect: the shape of its event, whether its server leads, and how the
/// term of a message compares with the server's.
type Sort = (u64, bool, Option<Ordering>);

/// The number of tries of one sort of step, and of those that had an effect.
#[derive(Default)]
struct Experience {
    tries: usize,
    effects: usize,
}

/// The preferences of one visit.
pub(crate) struct Causes {
    /// Weight of each kind of cause. Each visit has its own, so that some have many crashes, and others many timeouts.
    weights: [usize; Kind::ALL.len()],
    experience: Map<Sort, Experience>,
    /// Buffer for the events that are possible in a position.
    offered: Vec<EventId>,
}

impl Causes {
    pub fn new(rng: &mut Rng) -> Causes {
        let weights = Kind::ALL.map(|kind| {
            let usual = match kind {
                Kind::Deliver => 3,
                // Some stories are a series of elections, and others happen under one leader.
                Kind::Timeout => rng.one_of(&[1, 2, 4, 5]),
                // These only end what another cause has begun, or prepare one.
                Kind::Contact
                | Kind::Quorum
                | Kind::Abandon
                | Kind::Sync
                | Kind::Store
                | Kind::Group => 1,
                _ => 2,
            };
            usual * rng.one_of(&[1, 1, 2])
        });
        Causes {
            weights,
            experience: Map::default(),
            offered: Vec::new(),
        }
    }

    /// Takes a random step that has an effect, at one of these `servers`. Returns its event and the messages that it sends.
    ///
    /// The kind is chosen first, so that a hundred messages in flight do not crowd out a crash.
    pub fn take(
        &mut self,
        servers: &[usize],
        position: &mut Position,
        cluster: &mut Cluster,
        rng: &mut Rng,
    ) -> Option<(EventId, Few<EventId>)> {
        cluster.charge(3);
        let offered = &mut self.offered;
        offered.clear();
        offered.extend(
            old_messages(position, rng).filter(|id| servers.contains(&cluster.event(*id).at)),
        );
        for at in servers {
            offered.extend_from_slice(&cluster.causes(position, *at));
        }
        let mut weights = [0; Kind::ALL.len()];
        for kind in offered.iter().map(|id| cluster.event(*id).kind) {
            weights[kind as usize] = self.weights[kind as usize];
        }

        loop {
            let kind = Kind::ALL[rng.weighted_index(weights.into_iter())?];
            weights[kind as usize] = 0;
            let is_of_kind = |id: &EventId| cluster.event(*id).kind == kind;
            let mut candidates: SmallVec<_, 64> =
                offered.iter().copied().filter(is_of_kind).collect();

            let mut tries = 0;
            while tries < TRIES_MAX && !candidates.is_empty() {
                let id = candidates.swap_remove(rng.below(candidates.len()));
                let sort = sort_of(id, position, cluster);
                let experience = self.experience.entry(sort).or_default();
                if rng.below(experience.tries + 1) > TRIES_PER_EFFECT * experience.effects {
                    continue;
                }

                let steps = position.path.len();
                let Some(sent) = cluster.take(position, id) else {
                    continue;
                };
                experience.tries += 1;
                if position.path.len() > steps {
                    experience.effects += 1;
                    return Some((id, sent));
                }
                tries += 1;
            }
        }
    }
}

fn sort_of(id: EventId, position: &Position, cluster: &Cluster) -> Sort {
    let step = cluster.event(id);
    let server = &cluster.local(position.servers[step.at]).traits;
    let age = match &step.event {
        Event::Deliver { message, .. } => Some(message.term.0.cmp(&server.term)),
        Event::Tick(_) | Event::Fault(_) => None,
    };
    (step.shape.coarse, server.is_leader, age)
}

/// Returns the messages in flight: half of the time, only those that have never arrived.
fn old_messages(position: &Position, rng: &mut Rng) -> impl Iterator<Item = EventId> {
    let only_new = rng.one_in(2);
    let messages = position.network.iter();
    messages
        .filter(move |message| !(only_new && message.was_delivered))
        .map(|message| message.delivery)
}
