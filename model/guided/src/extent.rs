//! The highest limits among the worlds of a search.

use raftlab_actors::{Bounds, BoundsPart};
use raftlab_core::Map;

/// The highest value that each limit has had in some world.
#[derive(Clone, Debug, Default)]
pub struct Extent {
    /// Largest number of servers.
    pub servers: usize,
    /// Longest promise of a lease, in ticks.
    pub lease_promise: u64,
    has_unlimited_timeouts: bool,
    /// The other limits, by their names in the text form of [`Bounds`].
    limits: Map<&'static str, u64>,
}

impl Extent {
    pub(crate) fn include(&mut self, world: &Bounds) {
        self.servers = self.servers.max(world.servers);
        let promise = world.lease().map_or(0, |lease| lease.promise.0);
        self.lease_promise = self.lease_promise.max(promise);
        self.has_unlimited_timeouts |= world.max_timeouts.is_none();

        for part in world.parts() {
            if let BoundsPart::Limit(name, limit) = part {
                let highest = self.limits.get_or_insert(name, 0);
                *highest = limit.max(*highest);
            }
        }
    }

    /// Returns the highest value of the limit with this name in the text form of [`Bounds`]. `None` if every world has
    /// left it at its default.
    pub fn limit(&self, name: &'static str) -> Option<u64> {
        self.limits.get(&name).copied()
    }

    /// Returns the highest limit on election timeouts, if every world has had one.
    pub fn timeouts(&self) -> Option<u64> {
        self.limit("timeouts")
            .filter(|_| !self.has_unlimited_timeouts)
    }
}
