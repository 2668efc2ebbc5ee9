//! A start from a stable leader: the search begins where `n1` has won term 1, and has committed its no-op.
//!
//! The first election multiplies the states of a world by 5 to 28, because its votes and its no-op can still be
//! on their way during everything that follows. A search that is about a later leader gains little from that: the second
//! election has late votes and an uncommitted no-op of its own.
//!
//! **This is no reduction.** The start is a state that the real core reaches, so every violation is real. But executions
//! with another beginning are left out, such as those in which the first leader is replaced before it has committed
//! anything. So the start is part of the [`Bounds`](crate::Bounds), and every report and trace names it.

use std::collections::VecDeque;
use std::mem;

use raftlab_core::ServerId;

use crate::adapter::{ServerActor, StepOutput, actor_id, server_id};
use crate::event::{Event, Tick};
use crate::server::Server;

/// Number of events after which the servers are taken as they are. Only a wrong core needs more.
const EVENTS_MAX: usize = 1000;

/// One step of one server.
#[derive(Clone, Debug)]
pub struct Step {
    /// What happens to the server.
    pub event: Event,
    /// The server before the step.
    pub before: Server,
    /// The server after the step.
    pub after: Server,
    /// What it has sent and written.
    pub output: StepOutput,
}

impl Step {
    /// Returns the name of the server.
    pub fn server(&self) -> ServerId {
        self.before.raft().id()
    }
}

/// Returns the steps in which `n1` times out, each write is synced at once, and each message arrives in the order in which
/// it was sent. Also returns the servers after them.
pub(crate) fn election(actors: &[ServerActor]) -> (Vec<Step>, Vec<Server>) {
    let mut servers: Vec<_> = actors.iter().map(ServerActor::start).collect();
    let mut events = VecDeque::from([(0, Event::Tick(Tick::Election))]);
    let mut steps = Vec::new();

    while steps.len() < EVENTS_MAX
        && let Some((position, event)) = events.pop_front()
    {
        let (after, output) = actors[position].react(&servers[position], &event);

        if after.writing.is_some() {
            events.push_front((position, Event::Tick(Tick::Sync)));
        }
        for (to, message) in output.sent.iter().cloned() {
            let from = server_id(position.into());
            events.push_back((usize::from(actor_id(to)), Event::Deliver { from, message }));
        }
        steps.push(Step {
            event,
            before: mem::replace(&mut servers[position], after.clone()),
            after,
            output,
        });
    }
    (steps, servers)
}
