//! A network that allows more executions cannot repair a protocol. Random protocols test that.
//!
//! Every execution on an ordered network is also one on an unordered network, and every such execution is also one on a
//! duplicating network. The same holds between a network without losses and one with them.

use std::borrow::Cow;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use raftlab_engine::explore;
use stateright::Expectation::Always;
use stateright::actor::{
    Actor, ActorModel, ActorModelState, Id, LossyNetwork, Network, Out, model_timeout,
};

use crate::support::{bag, queues, set};

const PROTOCOLS: u64 = 120;
/// Number of messages that each actor can send, so that every state space is finite.
const SENDS: u8 = 2;

type Protocol = ActorModel<RandomActor, u64>;
type State = ActorModelState<RandomActor>;

/// One of two actors whose reactions are drawn from a seed. It ignores about half of its messages.
#[derive(Clone)]
struct RandomActor {
    seed: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RandomState {
    value: u8,
    sends_left: u8,
}

/// Returns a number below `end` that depends only on `key`.
fn draw(key: impl Hash, end: u8) -> u8 {
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(key);
    u8::try_from(hash % u64::from(end)).unwrap()
}

impl RandomActor {
    /// Reacts to a message, or without one to the timer.
    fn react(
        &self,
        id: Id,
        state: &mut Cow<RandomState>,
        message: Option<u8>,
        out: &mut Out<Self>,
    ) {
        let situation = (self.seed, id, state.value, message);
        if message.is_some() && draw((situation, "ignores"), 2) == 0 {
            return;
        }

        state.to_mut().value = draw((situation, "value"), 3);
        if state.sends_left > 0 && draw((situation, "sends"), 3) > 0 {
            state.to_mut().sends_left -= 1;
            out.send(
                Id::from(1 - usize::from(id)),
                draw((situation, "message"), 2),
            );
        }
        if draw((situation, "sets its timer"), 4) == 0 {
            out.set_timer((), model_timeout());
        }
    }
}

impl Actor for RandomActor {
    type Msg = u8;
    type State = RandomState;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> RandomState {
        out.send(Id::from(1 - usize::from(id)), 0);
        out.set_timer((), model_timeout());
        RandomState {
            value: 0,
            sends_left: SENDS - 1,
        }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<RandomState>,
        _: Id,
        message: u8,
        out: &mut Out<Self>,
    ) {
        self.react(id, state, Some(message), out);
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<RandomState>, (): &(), out: &mut Out<Self>) {
        self.react(id, state, None, out);
    }
}

fn protocol(seed: u64, network: Network<u8>) -> Protocol {
    ActorModel::new(seed, ())
        .actors(vec![RandomActor { seed }; 2])
        .init_network(network)
}

/// Returns a condition on the actors' values that holds for about a quarter of them.
fn has_rare_values(model: &Protocol, state: &State) -> bool {
    let values: Vec<u8> = state.actor_states.iter().map(|actor| actor.value).collect();
    values != [0, 0] && draw((model.cfg, values), 4) == 0
}

/// Asserts that each protocol with a violation on the `stricter` network also has one on the `looser` network. Both
/// lists say for each protocol whether it violates the property.
fn assert_implies(name: &str, stricter: &[bool], looser: &[bool]) {
    let exceptions: Vec<_> = (0..stricter.len())
        .filter(|&seed| stricter[seed] && !looser[seed])
        .collect();
    assert!(
        exceptions.is_empty(),
        "{name}: only the stricter network has violations, for {exceptions:?}"
    );

    let violations = stricter.iter().filter(|is_violated| **is_violated).count();
    let passes = looser.iter().filter(|is_violated| !**is_violated).count();
    assert!(
        violations >= 10 && passes >= 10,
        "{name}: {violations} violations and {passes} passes test little"
    );
}

#[test]
fn an_always_property_that_fails_on_a_stricter_network_fails_on_a_looser_one() {
    // Returns for each random protocol whether it violates the property on this network. The property is arbitrary: it
    // forbids about a quarter of the actors' values, so that some protocols violate it and others do not.
    let violations = |network: Network<u8>, lossy| -> Vec<bool> {
        let is_violated = |seed| {
            let model = protocol(seed, network.clone())
                .lossy_network(lossy)
                .property(Always, "common values", |model, state| {
                    !has_rare_values(model, state)
                });
            let report = explore(&model).threads(1).run().unwrap();
            report.discovery("common values").is_some()
        };
        (0..PROTOCOLS).map(is_violated).collect()
    };

    let ordered = violations(queues(), LossyNetwork::No);
    let ordered_lossy = violations(queues(), LossyNetwork::Yes);
    let unordered = violations(bag(), LossyNetwork::No);
    let unordered_lossy = violations(bag(), LossyNetwork::Yes);
    let duplicating = violations(set(), LossyNetwork::No);

    // In each pair, the second network allows every execution of the first, so it must show the same violations.
    assert_implies("ordered and unordered", &ordered, &unordered);
    assert_implies("ordered, without and with losses", &ordered, &ordered_lossy);
    assert_implies(
        "unordered, without and with losses",
        &unordered,
        &unordered_lossy,
    );
    assert_implies(
        "ordered and unordered, with losses",
        &ordered_lossy,
        &unordered_lossy,
    );
    assert_implies(
        "unordered with losses, and duplicating",
        &unordered_lossy,
        &duplicating,
    );
}
