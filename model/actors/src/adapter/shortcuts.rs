//! Tests of the real core that decide whether the model may leave out a step.
//!
//! A correct core ignores many inputs, and the model is much smaller without them. But the core may be wrong. So the
//! model tries each such input on a copy of the server, and leaves it out only if nothing comes of it.

use raftlab_common::panics::catch_panic;
use raftlab_core::{Body, Driver, Effects, Input, Message, Output, ServerId, Time};

use super::host::Reaction;
use super::{ServerActor, StepOutput};
use crate::event::{Event, Reconfiguration, Tick};
use crate::passed::{Case, settings};
use crate::server::{Group, Server};

impl ServerActor {
    /// Returns true if none of the messages changes `server`, and it sends nothing but `NewerTerm` in reply to requests.
    /// False means that the caller must try each with [`react`](ServerActor::react), which takes much longer.
    pub fn ignores_all<'m>(
        &self,
        server: &Server,
        messages: impl Iterator<Item = (ServerId, &'m Message)>,
    ) -> bool {
        // A faulty host may react to a message that its driver ignores.
        if self.bug().is_some() {
            return false;
        }

        let mut driver = server.driver.clone();
        for (from, message) in messages {
            let mut restarts_timer = false;
            let input = Input::Receive {
                from,
                message: message.clone(),
            };
            driver.step_observed(now(server), input, |_, effects| {
                restarts_timer = !effects.restart.is_empty();
            });

            // Within a group of inputs, the host takes no output, so the server cannot send anything.
            let is_silent = server.group != Group::None || at_most_tells_term(&mut driver, message);
            if restarts_timer || !is_silent || driver != server.driver {
                return false;
            }
        }
        true
    }

    /// Returns whether the model may delay `event` until the disk has finished its current write. It may if handling
    /// the event during the write produces no output yet, and leads to the same state as handling it afterwards.
    pub(super) fn can_wait_for_disk(&self, server: &Server, event: &Event) -> bool {
        let sync = Event::Tick(Tick::Sync);
        let compare = || {
            // Handle the event during the write. Nothing may leave the server.
            let mut early_server = server.clone();
            let mut early = Reaction::new(self, &mut early_server);
            early.handle(event);
            if early.violation.is_some() || early.output != StepOutput::default() {
                return false;
            }
            if early.server == server {
                return true;
            }

            // Finish the write, and compare the result with that of the opposite order.
            early.handle(&sync);
            let mut late_server = server.clone();
            let mut late = Reaction::new(self, &mut late_server);
            late.handle(&sync);
            late.handle(event);

            // The early order may send fewer messages, because the driver drops a reply that a later reply makes
            // useless. The late order covers that case too, since the network may lose the same reply.
            let sends_no_more = early
                .output
                .sent
                .iter()
                .all(|message| late.output.sent.contains(message));
            early.violation.is_none() && early.server == late.server && sends_no_more
        };
        catch_panic(compare).unwrap_or(false)
    }
}

/// Returns whether the core of `server` does nothing with requests for these changes, except to answer them.
pub(super) fn refuses_all(server: &Server, changes: &[Reconfiguration]) -> bool {
    let ask = || {
        let mut raft = server.raft().clone();
        for requested in changes {
            let change = requested.passed_to(&raft);
            let mut effects = raft.step(now(server), Input::Reconfigure(change));
            effects.answer = None;
            if effects != Effects::default() || raft != *server.raft() {
                return false;
            }
        }
        true
    };
    let raft = server.raft();
    let case = || Case::of("refusals", &(settings(raft), raft, now(server), changes));
    changes.is_empty() || case().holds(|| catch_panic(ask).unwrap_or(false))
}

/// Takes the output of a driver that has received `message`. Returns whether it is empty, or `NewerTerm` for a request.
fn at_most_tells_term(driver: &mut Driver, message: &Message) -> bool {
    let mut output = driver.output();
    if !message.body.is_reply() {
        let newer_term = Message {
            term: driver.raft().term(),
            body: Body::NewerTerm,
        };
        output.messages.retain(|(_, reply)| *reply != newer_term);
    }
    output == Output::default()
}

fn now(server: &Server) -> Time {
    Time(server.clock.now.into())
}
