//! The way from one server to another, without faults: a queue, a wire of limited bandwidth, and a latency.

use raftlab_core::{Span, Time};
use rand_chacha::ChaCha8Rng;

use crate::physics::Durations;

/// Longest time that a datagram waits for the wire. If the queue is longer, the datagram is dropped, as by a router.
const QUEUE_MAX: Span = Span(100_000);

/// One direction of the link between two servers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire {
    /// Time at which the last datagram in the queue has been sent.
    free_at: Time,
    last_arrival: Time,
}

impl Wire {
    /// Sends a datagram of this many bytes. Returns the time at which it arrives, or `None` if the queue is full.
    pub fn carry(
        &mut self,
        bytes: u64,
        now: Time,
        physics: &Durations,
        rng: &mut ChaCha8Rng,
    ) -> Option<Time> {
        if self.free_at > now.after(QUEUE_MAX) {
            return None;
        }
        self.free_at = self
            .free_at
            .max(now)
            .after(physics.link_bandwidth.time_for(bytes));
        let arrival = self.free_at.after(physics.link.draw(rng));
        self.last_arrival = if physics.reorders {
            arrival
        } else {
            arrival.max(self.last_arrival)
        };
        Some(self.last_arrival)
    }
}
