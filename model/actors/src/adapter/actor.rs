//! A server as a stateright actor.
//!
//! stateright chooses what happens next: a message arrives, a timer fires, or a fault strikes. Each becomes an [`Event`], which
//! [`ServerActor::react`] (in `adapter.rs`) gives to the real core. This file tells stateright what follows from it.

use std::borrow::Cow;

use raftlab_core::{Message, ServerId};
use stateright::actor::{Actor, Id, Out, model_timeout};

use super::ServerActor;
use crate::event::{Event, Fault, Tick};
use crate::server::Server;

/// Name of the stateright choice that injects faults.
pub(crate) const FAULT: &str = "fault";

impl Actor for ServerActor {
    /// The messages of the real core.
    type Msg = Message;
    /// Anything that may happen to a server at any moment: a timeout, a client's request, the end of a disk write.
    type Timer = Tick;
    /// The real core, its disk, and what properties need to know of its past.
    type State = Server;
    /// No storage, because the disk is part of the state.
    type Storage = ();
    /// A crash, or another fault. The checker tries each one that is offered.
    type Random = Fault;

    fn on_start(&self, _id: Id, _storage: &Option<()>, out: &mut Out<Self>) -> Server {
        let server = self.start();
        for tick in self.armed(&server) {
            out.set_timer(tick, model_timeout());
        }
        out.choose_random(FAULT, self.faults(&server));
        server
    }

    fn on_msg(
        &self,
        _id: Id,
        state: &mut Cow<Server>,
        src: Id,
        message: Message,
        out: &mut Out<Self>,
    ) {
        let from = server_id(src);
        self.handle(state, &Event::Deliver { from, message }, out);
    }

    fn on_timeout(&self, _id: Id, state: &mut Cow<Server>, tick: &Tick, out: &mut Out<Self>) {
        self.handle(state, &Event::Tick(*tick), out);
    }

    fn on_random(&self, _id: Id, state: &mut Cow<Server>, fault: &Fault, out: &mut Out<Self>) {
        self.handle(state, &Event::Fault(*fault), out);
    }

    fn name(&self) -> String {
        self.config.id().to_string()
    }
}

impl ServerActor {
    /// Handles an event, and passes the resulting messages, timers and possible faults to stateright through `out`.
    ///
    /// Sets timers and choices only when they change, and touches the state only when it changes. The checker can
    /// then recognise an event without effect.
    pub(crate) fn handle(&self, state: &mut Cow<Server>, event: &Event, out: &mut Out<Self>) {
        let mut after = Server::clone(state);
        let (is_changed, output) = self.react_in_place(state, &mut after, event);
        for (to, message) in output.sent {
            out.send(actor_id(to), message);
        }

        // stateright removes a timer when it fires, and the whole choice of faults when it injects one. So an event
        // without effect must be offered again. A state that was adopted from another model may have a timer too many.
        if !is_changed {
            match event {
                Event::Tick(tick) if self.armed(state).contains(tick) => {
                    out.set_timer(*tick, model_timeout());
                }
                Event::Fault(_) => out.choose_random(FAULT, self.faults(state)),
                Event::Tick(_) | Event::Deliver { .. } => {}
            }
            return;
        }

        // The timer that has fired must be set again if it stays armed, and need not be cancelled if it does not.
        let armed_before = self.armed(state);
        let armed_after = self.armed(&after);
        let has_fired = |tick: &Tick| *event == Event::Tick(*tick);
        for tick in &armed_after {
            if !armed_before.contains(tick) || has_fired(tick) {
                out.set_timer(*tick, model_timeout());
            }
        }
        for tick in &armed_before {
            if !armed_after.contains(tick) && !has_fired(tick) {
                out.cancel_timer(*tick);
            }
        }

        let faults = self.faults(&after);
        if faults != self.faults(state) || matches!(event, Event::Fault(_)) {
            out.choose_random(FAULT, faults);
        }

        *state = Cow::Owned(after);
    }
}

/// Returns the server that an actor represents. stateright counts actors from 0, Raft names servers from 1.
pub fn server_id(id: Id) -> ServerId {
    ServerId(usize::from(id) as u64 + 1)
}

/// Returns the actor that represents a server.
pub fn actor_id(server: ServerId) -> Id {
    let number = usize::try_from(server.0).unwrap_or(usize::MAX);
    Id::from(number.wrapping_sub(1))
}
