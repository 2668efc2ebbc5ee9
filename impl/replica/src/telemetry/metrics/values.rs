//! Single values of the metrics, for readers in the same process, such as the simulator.

use std::sync::atomic::Ordering;

use super::{Metrics, page};
use crate::telemetry::role::Role;
use crate::telemetry::traffic::Kind;

impl Metrics {
    /// Returns how many messages of this kind the server has sent.
    pub fn sent(&self, kind: Kind) -> u64 {
        self.traffic.sent[kind as usize].load(Ordering::Relaxed)
    }

    /// Returns how many messages of this kind the server has received.
    pub fn received(&self, kind: Kind) -> u64 {
        self.traffic.received[kind as usize].load(Ordering::Relaxed)
    }

    /// Returns how many datagrams were dropped because too many were waiting for the core.
    pub fn overflowed(&self) -> u64 {
        self.traffic.overflowed.load(Ordering::Relaxed)
    }

    /// Returns the time since the leader last had contact with a majority, in microseconds. `None` if it has had none, or
    /// if this server is not the leader.
    pub fn quorum_age_us(&self) -> Option<u64> {
        if self.status.role != Role::Leader {
            return None;
        }
        page::quorum_age_us(self)
    }
}
