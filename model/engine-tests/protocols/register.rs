//! Common parts of the register models: clients that write once and read once, and a history of their requests and
//! responses.
//!
//! The servers have the lowest ids, followed by the clients. Client `c` writes to server `c mod n` and then reads
//! from the next one. So servers are never interchangeable in these models.
//!
//! # Caveats
//!
//! - In an ordered network, stateright also records deliveries that the receiver ignores, because they change the
//!   queue. With [`paxos`](super::paxos), a client can receive two confirmations of its write. Its history is then
//!   invalid, and "linearizable" is violated although nothing went wrong.

use std::fmt::Debug;
use std::hash::Hash;
use std::iter::repeat_with;

use stateright::Expectation;
use stateright::actor::register::{RegisterActor, RegisterMsg};
use stateright::actor::{Actor, ActorModel, Id, Network};
use stateright::semantics::LinearizabilityTester;
use stateright::semantics::register::Register;

/// A value in a register. Each client writes its own letter.
pub type Value = char;

/// Request number, unique among all clients.
pub type RequestId = u64;

/// Requests and responses of all clients.
pub type History = LinearizabilityTester<Id, Register<Value>>;

/// A register model with servers of type `S`.
pub type RegisterModel<S> = ActorModel<RegisterActor<S>, (), History>;

/// Messages of a register model. `I` is the type of messages between servers.
pub type Message<I> = RegisterMsg<RequestId, Value, I>;

/// Creates a model of these servers and this many clients.
pub(super) fn register_model<S, I>(
    servers: impl IntoIterator<Item = S>,
    clients: usize,
    network: Network<Message<I>>,
) -> RegisterModel<S>
where
    S: Actor<Msg = Message<I>, Timer: Ord>,
    I: Clone + Debug + Ord + Hash,
{
    let servers: Vec<_> = servers.into_iter().map(RegisterActor::Server).collect();
    let server_count = servers.len();
    let client = || RegisterActor::Client {
        put_count: 1,
        server_count,
    };

    ActorModel::new((), LinearizabilityTester::new(Register(Value::default())))
        .actors(servers)
        .actors(repeat_with(client).take(clients))
        .init_network(network)
        .record_msg_in(RegisterMsg::record_returns)
        .record_msg_out(RegisterMsg::record_invocations)
        .property(Expectation::Always, "linearizable", |_, state| {
            state.history.serialized_history().is_some()
        })
        .property(Expectation::Sometimes, "value chosen", |_, state| {
            values_read(&state.network).any(|value| value != Value::default())
        })
        .property(
            Expectation::Always,
            "reads return written values",
            |model, state| {
                values_read(&state.network)
                    .all(|value| value == Value::default() || is_written(value, clients_of(model)))
            },
        )
}

/// Returns whether one of the clients writes this value. The first client writes A, the next one B.
fn is_written(value: Value, clients: usize) -> bool {
    ('A'..).take(clients).any(|written| written == value)
}

/// Returns the values in flight to readers.
fn values_read<I: Eq + Hash>(network: &Network<Message<I>>) -> impl Iterator<Item = Value> {
    network
        .iter_deliverable()
        .filter_map(|envelope| match envelope.msg {
            RegisterMsg::GetOk(_, value) => Some(*value),
            _ => None,
        })
}

fn clients_of<S, I>(model: &RegisterModel<S>) -> usize
where
    S: Actor<Msg = Message<I>, Timer: Ord>,
    I: Clone + Debug + Ord + Hash,
{
    model
        .actors
        .iter()
        .filter(|actor| matches!(actor, RegisterActor::Client { .. }))
        .count()
}
