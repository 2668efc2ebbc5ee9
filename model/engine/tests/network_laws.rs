//! A network that allows more executions cannot repair a protocol. Random protocols test that.
//!
//! Every execution on an ordered network is also one on an unordered network, and every such execution is also one on a
//! duplicating network. The same holds between a network without losses and one with them.

use std::borrow::Cow;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use raftlab_engine::{Error, Report, explore};
use stateright::Expectation::{Always, Eventually};
use stateright::actor::{
    Actor, ActorModel, ActorModelState, Id, LossyNetwork, Network, Out, model_timeout,
};

use crate::support::{bag, queues, set};

const PROTOCOLS: u64 = 120;
/// Number of messages that each actor can send, so that every state space is finite.
const SENDS: u8 = 2;

/// The first two messages that were delivered, each with its receiver.
type History = Vec<(Id, u8)>;
type Protocol = ActorModel<RandomActor, u64, History>;
type State = ActorModelState<RandomActor, History>;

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
    ActorModel::new(seed, History::new())
        .actors(vec![RandomActor { seed }; 2])
        .init_network(network)
}

/// Returns a condition on the actors' values that holds for about one in `rarity` of them.
fn has_rare_values(model: &Protocol, state: &State, rarity: u8) -> bool {
    let values: Vec<u8> = state.actor_states.iter().map(|actor| actor.value).collect();
    values != [0, 0] && draw((model.cfg, values), rarity) == 0
}

fn is_violated(report: &Report<Protocol>, property: &'static str) -> bool {
    report.discovery(property).is_some()
}

/// Asserts the law for a pair of networks, given for each protocol whether the property is violated on each of them.
fn assert_law(name: &str, stricter: &[bool], looser: &[bool]) {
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
    let reports = |network: Network<u8>, lossy| -> Vec<_> {
        let explore_protocol = |seed| {
            let model = protocol(seed, network.clone())
                .lossy_network(lossy)
                .record_msg_in(|_, history, envelope| {
                    (history.len() < 2)
                        .then(|| [&history[..], &[(envelope.dst, *envelope.msg)]].concat())
                })
                .property(Always, "actors", |model, state| {
                    !has_rare_values(model, state, 4)
                })
                .property(Always, "history", |model, state| {
                    draw((model.cfg, &state.history), 10) > 0
                })
                .property(Always, "network", |model, state| {
                    state.network.len() > 0 || !has_rare_values(model, state, 4)
                });

            let exploration = || explore(&model).threads(1).keep_going();
            match exploration().run() {
                // The engine gives no verdict, so follow its advice.
                Err(Error::IgnoredDuplicates(_)) => {
                    exploration().take_ignored_deliveries(true).run().unwrap()
                }
                result => result.unwrap(),
            }
        };
        (0..PROTOCOLS).map(explore_protocol).collect()
    };

    let ordered = reports(queues(), LossyNetwork::No);
    let ordered_lossy = reports(queues(), LossyNetwork::Yes);
    let unordered = reports(bag(), LossyNetwork::No);
    let unordered_lossy = reports(bag(), LossyNetwork::Yes);
    let duplicating = reports(set(), LossyNetwork::No);

    // A duplicating network keeps delivered messages, so the same execution has other messages in flight there.
    let all = ["actors", "history", "network"];
    let pairs = [
        ("ordered and unordered", &ordered, &unordered, &all[..]),
        (
            "ordered, without and with losses",
            &ordered,
            &ordered_lossy,
            &all[..],
        ),
        (
            "unordered, without and with losses",
            &unordered,
            &unordered_lossy,
            &all[..],
        ),
        (
            "ordered and unordered, with losses",
            &ordered_lossy,
            &unordered_lossy,
            &all[..],
        ),
        (
            "unordered with losses, and duplicating",
            &unordered_lossy,
            &duplicating,
            &all[..2],
        ),
    ];

    for (networks, stricter, looser, properties) in pairs {
        for property in properties {
            let [stricter, looser] = [stricter, looser].map(|reports| {
                reports
                    .iter()
                    .map(|report| is_violated(report, property))
                    .collect::<Vec<_>>()
            });
            assert_law(&format!("{property}, {networks}"), &stricter, &looser);
        }
    }
}

#[test]
fn an_eventually_property_that_fails_on_a_stricter_network_fails_on_a_looser_one() {
    let violations = |network: Network<u8>| -> Vec<bool> {
        let explore_protocol = |seed| {
            let model =
                protocol(seed, network.clone()).property(Eventually, "goal", |model, state| {
                    has_rare_values(model, state, 2)
                });
            is_violated(&explore(&model).threads(1).run().unwrap(), "goal")
        };
        (0..PROTOCOLS).map(explore_protocol).collect()
    };
    let unordered = violations(bag());
    assert_law("ordered and unordered", &violations(queues()), &unordered);
    assert_law("unordered and duplicating", &unordered, &violations(set()));
}
