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

use crate::adapter::{ServerActor, actor_id, server_id};
use crate::event::{Event, Tick};
use crate::server::Server;

/// Number of events after which the servers are taken as they are. Only a wrong core needs more.
const EVENTS_MAX: usize = 1000;

/// Returns the servers after `n1` has timed out, each write has been synced at once, and each message has arrived in
/// the order in which it was sent.
pub(crate) fn servers(actors: &[ServerActor]) -> Vec<Server> {
    let mut servers: Vec<_> = actors.iter().map(ServerActor::start).collect();
    let mut events = VecDeque::from([(0, Event::Tick(Tick::Election))]);

    for _ in 0..EVENTS_MAX {
        let Some((position, event)) = events.pop_front() else {
            break;
        };
        let (after, output) = actors[position].react(&servers[position], &event);

        if after.writing.is_some() {
            events.push_front((position, Event::Tick(Tick::Sync)));
        }
        for (to, message) in output.sent {
            let from = server_id(position.into());
            events.push_back((usize::from(actor_id(to)), Event::Deliver { from, message }));
        }
        servers[position] = after;
    }
    servers
}
