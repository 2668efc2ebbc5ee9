//! Faults of all links. A server forgets them when it restarts, so they are sent to it again.
//!
//! A fault has a direction. A link is cut at both ends, so that it stays cut while either end restarts. All other
//! faults are injected only at the sender, so that each one takes effect once.

use std::collections::BTreeMap;

use raftlab_api::chaos::{ChaosRequest, Direction, LinkFault};
use raftlab_core::ServerId;

/// A link in one direction: sender and receiver.
pub type Way = (ServerId, ServerId);

/// The faults of all links that have any.
#[derive(Clone, Debug, Default)]
pub struct Links(BTreeMap<Way, LinkFault>);

impl Links {
    /// Replaces the faults of a link.
    pub fn set(&mut self, way: Way, fault: LinkFault) {
        if fault == LinkFault::default() {
            self.0.remove(&way);
        } else {
            self.0.insert(way, fault);
        }
    }

    /// Removes all faults.
    pub fn heal(&mut self) {
        self.0.clear();
    }

    /// Returns the requests that inject the faults of these links at a server. Links between other servers are skipped.
    pub fn requests(
        &self,
        server: ServerId,
        ways: impl IntoIterator<Item = Way>,
    ) -> Vec<ChaosRequest> {
        ways.into_iter()
            .filter_map(|way| self.request(server, way))
            .collect()
    }

    /// Returns the requests that inject the faults of all links of a server again, after its restart.
    pub fn all_requests(&self, server: ServerId) -> Vec<ChaosRequest> {
        self.requests(server, self.0.keys().copied())
    }

    fn request(&self, server: ServerId, way: Way) -> Option<ChaosRequest> {
        let fault = self.0.get(&way).copied().unwrap_or_default();
        let (from, to) = way;
        let (peer, direction, link) = if server == from {
            (to, Direction::Out, fault)
        } else if server == to {
            let only_cut = LinkFault {
                cut: fault.cut,
                ..LinkFault::default()
            };
            (from, Direction::In, only_cut)
        } else {
            return None;
        };
        Some(ChaosRequest::Link {
            peer: Some(peer.to_string()),
            direction,
            link,
        })
    }
}
