//! Servers that each store a value and never communicate.
//!
//! With one server, this is a linearizable register. With two it is not: a client that writes to one server and reads
//! from the other may read the initial value.

use std::borrow::Cow;

use stateright::actor::register::RegisterMsg;
use stateright::actor::{Actor, Id, Network, Out};

use super::register::{self, RegisterModel, Value, register_model};

/// A server. It has no constants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyActor;

/// Messages between clients and servers.
pub type Message = register::Message<()>;

impl Actor for CopyActor {
    type Msg = Message;
    type State = Value;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, _: &mut Out<Self>) -> Value {
        Value::default()
    }

    fn on_msg(&self, _: Id, held: &mut Cow<Value>, src: Id, message: Message, out: &mut Out<Self>) {
        match message {
            RegisterMsg::Put(request, value) => {
                *held = Cow::Owned(value);
                out.send(src, RegisterMsg::PutOk(request));
            }
            RegisterMsg::Get(request) => out.send(src, RegisterMsg::GetOk(request, **held)),
            _ => {}
        }
    }
}

/// Creates a model with `servers` that each store their own value, and `clients` that each write once and read once.
pub fn single_copy(
    clients: usize,
    servers: usize,
    network: Network<Message>,
) -> RegisterModel<CopyActor> {
    register_model(std::iter::repeat_n(CopyActor, servers), clients, network)
}
