//! The choice of steps in a walk. Each walk draws its own habits, so that some have many timeouts and others none, for
//! example (swarm testing: Groce et al., ISSTA 2012).

use std::hash::Hash;
use std::sync::Arc;

use raftlab_engine::walk::Rng;

use super::actor::InputOf;
use super::archive::hash;
use super::execution::{Execution, Flight, Step};
use super::purpose::Purpose;
use super::{Event, Node};

/// Average number of steps for which a partition is held.
const PARTITION_STEPS: usize = 24;
/// Weights of which a walk draws one for delivering a recent message. It is mostly high, because otherwise elections would
/// rarely succeed. If it is low, a leader often sends again before the answers have arrived.
const RECENT_WEIGHTS: [usize; 4] = [128, 128, 128, 12];
/// Highest number of steps for which a message counts as recent.
const RECENT_STEPS_MAX: usize = 32;
/// One in this many walks has a slow server.
const SLOW_ONE_IN: usize = 3;
/// Weight of delivering the oldest recent message of a slow server.
const SLOW_WEIGHT: usize = 8;
/// Weights of which a walk draws one for each name of an input.
const INPUT_WEIGHTS: [usize; 3] = [1, 3, 9];
/// Limits of which a walk draws one for each name of an input.
const INPUT_LIMITS: [usize; 5] = [0, 1, 1, 2, 4];
/// Weights of which a walk draws one for the disk of each server, and one for its state machine. Most are fast.
const BACKGROUND_WEIGHTS: [usize; 6] = [256, 256, 256, 256, 8, 0];
/// One in this many walks may use a given feature.
const FEATURE_ONE_IN: u64 = 2;

/// Steps, each with its weight.
type Candidates<N> = Vec<(Arc<Step<N>>, usize)>;

/// The habits of one walk.
pub(super) struct Swarm<N: Node> {
    /// Servers that can reach each other. The others stand still.
    pub connected: Vec<u64>,
    /// Number of steps for which a message counts as recent.
    recent_steps: usize,
    /// Length of the path before which no message counts as recent. This leaves entries with only some of the servers.
    recent_from: usize,
    /// True if recent messages arrive in the order in which they were sent.
    keeps_order: bool,
    recent_weight: usize,
    /// A server that falls behind with its messages, but loses none. Its inputs then come between them.
    slow: Option<u64>,
    /// Weight of delivering a message that is late, or a duplicate.
    late_weight: usize,
    /// True if the only late messages are duplicates. They tell no server of a term that it has missed.
    only_duplicates: bool,
    /// Weight of delivering the last message once more.
    repeat_weight: usize,
    restart_weight: usize,
    /// Seed from which each name of an input gets its weight and its limit.
    input_seed: usize,
    /// Inputs that the walk has taken.
    taken: Vec<InputOf<N>>,
    /// The last step, unless it has repeated the one before.
    previous: Option<Arc<Step<N>>>,
}

impl<N: Node> Swarm<N> {
    /// Draws the habits of a walk that goes on from `start`.
    pub fn random(start: &Execution<N>, rng: &mut Rng) -> Swarm<N> {
        let has_duplicates = start.flights.iter().any(|flight| flight.has_arrived);
        let only_duplicates = has_duplicates && rng.below(3) == 0;
        let late_weights: &[usize] = if only_duplicates {
            &[16]
        } else {
            &[0, 0, 2, 16]
        };
        let mut swarm = Swarm {
            connected: partition(start.servers.len(), rng),
            slow: None,
            recent_steps: rng.one_of(&[4, 8, RECENT_STEPS_MAX]),
            recent_from: rng.one_of(&[0, start.path.len() + 1]),
            keeps_order: rng.one_of(&[false, true]),
            recent_weight: rng.one_of(&RECENT_WEIGHTS),
            late_weight: rng.one_of(late_weights),
            only_duplicates,
            repeat_weight: rng.one_of(&[0, 0, 96]),
            restart_weight: rng.one_of(&[0, 0, 1, 3]),
            input_seed: rng.below(1 << 30),
            taken: Vec::new(),
            previous: None,
        };

        if rng.below(SLOW_ONE_IN) == 0 {
            swarm.slow = Some(rng.one_of(&swarm.connected));
            swarm.recent_steps = RECENT_STEPS_MAX;
            swarm.recent_from = 0;
            swarm.keeps_order = true;
        }
        swarm
    }

    /// Returns a random step of a connected server, or `None` if no step has a weight.
    pub fn choose(&mut self, execution: &Execution<N>, rng: &mut Rng) -> Option<Arc<Step<N>>> {
        if rng.below(PARTITION_STEPS) == 0 {
            self.connected = partition(execution.servers.len(), rng);
        }

        let mut candidates = self.deliveries(execution, rng);
        let restart = Step::new(rng.one_of(&self.connected), Event::Restart);
        candidates.push((restart, self.restart_weight));
        for &id in &self.connected {
            // Inputs are sorted, so those with the same name are together. One of them stands for all.
            let inputs = &execution.server(id).state.inputs;
            for named in inputs.chunk_by(|input, next| input.first_word() == next.first_word()) {
                let input = &named[rng.below(named.len())];
                let weight = self.input_weight(id, input);
                if weight > 0 {
                    candidates.push((Step::new(id, Event::Input(input.clone())), weight));
                }
            }
        }
        candidates.retain(|(step, _)| execution.allows(step));

        let chosen = rng.weighted_index(candidates.iter().map(|(_, weight)| *weight))?;
        let (step, _) = candidates.swap_remove(chosen);
        if let Event::Input(input) = &step.event {
            self.taken.push(input.clone());
        }
        let is_repeated = self.previous.as_ref() == Some(&step);
        self.previous = (!is_repeated).then(|| Arc::clone(&step));
        Some(step)
    }

    /// Returns one candidate for each kind of delivery, so that its weight does not depend on the number of messages.
    fn deliveries(&self, execution: &Execution<N>, rng: &mut Rng) -> Candidates<N> {
        let now = execution.path.len();
        let can_arrive = |flight: &&Flight<N>| self.connected.contains(&flight.delivery.server);
        let is_recent = |flight: &&Flight<N>| {
            let sent_at = flight.sent_at;
            let is_new = sent_at >= self.recent_from && now - sent_at < self.recent_steps;
            is_new && !flight.has_arrived && self.connected.contains(&flight.from)
        };
        let flights = execution.flights.iter().filter(can_arrive);
        let (recent, mut late): (Vec<_>, Vec<_>) = flights.partition(is_recent);
        late.retain(|flight| flight.has_arrived || !self.only_duplicates);

        let mut candidates = Candidates::new();
        let mut add = |flight: &Flight<N>, weight| {
            candidates.push((Arc::clone(&flight.delivery), weight));
        };
        let is_queued = |flight: &&Flight<N>| self.slow == Some(flight.delivery.server);
        let (queued, recent): (Vec<_>, Vec<_>) = recent.into_iter().partition(is_queued);
        if let Some(oldest) = queued.first() {
            add(oldest, SLOW_WEIGHT);
        }
        match recent.first() {
            Some(oldest) if self.keeps_order => add(oldest, self.recent_weight),
            Some(_) => add(rng.one_of(&recent), self.recent_weight),
            None => {}
        }
        if !late.is_empty() {
            add(of_random_type(&late, rng), self.late_weight);
        }

        if let Some(last) = &self.previous
            && let Some(flight) = late
                .iter()
                .find(|flight| Arc::ptr_eq(&flight.delivery, last))
        {
            add(flight, self.repeat_weight);
        }
        candidates
    }

    /// Returns the weight of an input, which is 0 once the walk has reached its limit for that name. With few inputs, a
    /// walk stays near its start, where most steps are known, and a leader has time to act.
    fn input_weight(&self, id: u64, input: &InputOf<N>) -> usize {
        let name = input.first_word();
        let purpose = Purpose::of(input);
        if purpose.is_some_and(Purpose::is_background) {
            return pick_by_hash(&BACKGROUND_WEIGHTS, (self.input_seed, name, id));
        }
        let allows_feature = hash((self.input_seed, name)).is_multiple_of(FEATURE_ONE_IN);
        if purpose.is_some_and(Purpose::is_feature) && !allows_feature {
            return 0;
        }

        let weight = pick_by_hash(&INPUT_WEIGHTS, (self.input_seed, name, "weight"));
        let mut limit = pick_by_hash(&INPUT_LIMITS, (self.input_seed, name, "limit"));
        if purpose == Some(Purpose::Heartbeat) {
            // Some leaders send entries only with a heartbeat.
            limit *= 2;
        }

        let taken = self.taken.iter().filter(|other| other.first_word() == name);
        if taken.count() < limit { weight } else { 0 }
    }
}

/// Returns one of the `flights`, which must not be empty. Each type of message is equally likely, however rare it is.
fn of_random_type<'a, N: Node>(flights: &[&'a Flight<N>], rng: &mut Rng) -> &'a Flight<N> {
    let seed = rng.below(1 << 30);
    let rank = |(position, flight): &(usize, &&Flight<N>)| match &flight.delivery.event {
        Event::Deliver { message, .. } => {
            (hash((seed, message.first_word())), hash((seed, position)))
        }
        _ => (0, 0),
    };
    let (_, flight) = flights
        .iter()
        .enumerate()
        .min_by_key(rank)
        .expect("a flight");
    flight
}

/// Returns one of the `choices`, and always the same one for the same `key`.
fn pick_by_hash(choices: &[usize], key: impl Hash) -> usize {
    let position = hash(key) % choices.len() as u64;
    choices[usize::try_from(position).expect("a position in a slice")]
}

/// Returns the ids of the servers that stay connected: often a bare majority, otherwise all, and sometimes a
/// single one, which then gets only inputs and late messages.
fn partition(servers: usize, rng: &mut Rng) -> Vec<u64> {
    let majority = servers / 2 + 1;
    let size = rng.one_of(&[majority, majority, majority, majority, servers, servers, 1]);

    let mut connected: Vec<u64> = (1..).take(servers).collect();
    while connected.len() > size {
        connected.remove(rng.below(connected.len()));
    }
    connected
}
