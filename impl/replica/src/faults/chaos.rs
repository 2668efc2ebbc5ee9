//! Fault injection into a running server.
//!
//! Servers accept fault requests only on loopback and with `--chaos`. A request must carry a
//! [token](crate::network::wire::Key::fault_token) derived from the cluster's key.
//!
//! Every fault counts how often it was injected. So a run that survived a fault can be told from a run in which the
//! fault never occurred.
//!
//! | fault | injected where |
//! |---|---|
//! | link | datagrams leave or arrive ([`Links`]) |
//! | disk | a sync returns ([`SharedDiskFault`](crate::storage::disk::SharedDiskFault)) |
//! | clock | the core's thread reads the time ([`Clock`](crate::faults::clock::Clock)) |
//! | pause | the core's thread sleeps |

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use raftlab_api::chaos::{Direction, FaultCount, LinkFault, millis};
use raftlab_core::ServerId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use strum::VariantArray;

use crate::network::wire::PACKET_HEADER_BYTES;

/// Kind of fault.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr, VariantArray,
)]
#[strum(serialize_all = "snake_case")]
pub enum Fault {
    /// A datagram was lost on a link that is cut.
    LinkCut,
    /// A datagram was dropped at random, or for its length.
    LinkDrop,
    /// A datagram was duplicated.
    LinkDuplicate,
    /// A datagram was delayed.
    LinkDelay,
    /// A sync was delayed.
    DiskSlow,
    /// A sync was blocked.
    DiskStall,
    /// The server was paused.
    Pause,
    /// The server ran while its clock had the wrong speed.
    ClockRate,
    /// The clock jumped.
    ClockJump,
}

impl Fault {
    /// Returns the name in metrics and reports.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// Counters of injected faults, shared by all threads of a process.
#[derive(Debug, Default)]
pub struct FaultCounters([AtomicU64; Fault::VARIANTS.len()]);

impl FaultCounters {
    /// Counts one injection of `fault`.
    pub fn increment(&self, fault: Fault) {
        self.0[fault as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how often `fault` was injected.
    pub fn count(&self, fault: Fault) -> u64 {
        self.0[fault as usize].load(Ordering::Relaxed)
    }

    /// Returns all counters, by name.
    pub fn counts(&self) -> Vec<FaultCount> {
        let count = |fault: &Fault| FaultCount {
            fault: fault.name().into(),
            fired: self.count(*fault),
        };
        Fault::VARIANTS.iter().map(count).collect()
    }
}

/// Current state of all links of one server.
#[derive(Debug)]
pub struct Links {
    faults: RwLock<BTreeMap<OneWayLink, LinkFault>>,
    rng: Mutex<ChaCha8Rng>,
}

/// One direction of the link to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct OneWayLink {
    peer: ServerId,
    goes_out: bool,
}

/// Effect of the faults on one datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// The datagram is sent without delay.
    Immediate,
    /// The datagram is lost.
    Lost,
    /// One copy of the datagram arrives after each of these delays. There is at least one.
    Delayed(Vec<Duration>),
}

impl Links {
    /// Creates links without faults. `seed` determines which datagrams later faults drop, duplicate or delay.
    pub fn new(seed: u64) -> Links {
        let rng = Mutex::new(ChaCha8Rng::seed_from_u64(seed));
        Links {
            faults: RwLock::default(),
            rng,
        }
    }

    /// Replaces the faults of the link to `peer`, in the given direction.
    pub fn set(&self, peer: ServerId, direction: Direction, fault: LinkFault) {
        let mut faults = self.faults.write();
        if direction != Direction::In {
            faults.insert(
                OneWayLink {
                    peer,
                    goes_out: true,
                },
                fault,
            );
        }
        if direction != Direction::Out {
            faults.insert(
                OneWayLink {
                    peer,
                    goes_out: false,
                },
                fault,
            );
        }
        faults.retain(|_, fault| *fault != LinkFault::default());
    }

    /// Ends all link faults.
    pub fn heal(&self) {
        self.faults.write().clear();
    }

    /// Decides what happens to one datagram of this many bytes, and counts the injected faults in `fired`. The datagram
    /// is on its way to `peer` if `goes_out` is true, and otherwise comes from `peer`.
    pub fn delivery(
        &self,
        peer: ServerId,
        goes_out: bool,
        bytes: usize,
        fired: &FaultCounters,
    ) -> Delivery {
        let link = OneWayLink { peer, goes_out };
        let Some(fault) = self.faults.read().get(&link).copied() else {
            return Delivery::Immediate;
        };

        if fault.cut {
            fired.increment(Fault::LinkCut);
            return Delivery::Lost;
        }
        let is_too_long = |mtu: u16| bytes + PACKET_HEADER_BYTES > mtu.into();
        if fault.mtu.is_some_and(is_too_long) || self.happens(fault.drop) {
            fired.increment(Fault::LinkDrop);
            return Delivery::Lost;
        }

        // The datagram arrives once or twice, and each copy gets its own delay.
        let is_duplicated = self.happens(fault.duplicate);
        let copies = if is_duplicated { 2 } else { 1 };
        let delays: Vec<_> = (0..copies).map(|_| self.delay(fault)).collect();
        let is_delayed = delays.iter().any(|delay| !delay.is_zero());
        if !is_duplicated && !is_delayed {
            return Delivery::Immediate;
        }

        if is_duplicated {
            fired.increment(Fault::LinkDuplicate);
        }
        if is_delayed {
            fired.increment(Fault::LinkDelay);
        }
        Delivery::Delayed(delays)
    }

    /// Describes all active faults, one line per link and direction.
    pub fn describe(&self) -> Vec<String> {
        let faults = self.faults.read();
        let line = |(link, fault): (&OneWayLink, &LinkFault)| {
            let peer = link.peer;
            let preposition = if link.goes_out { "to" } else { "from" };
            if fault.cut {
                return format!("link {preposition} {peer}: cut");
            }

            let LinkFault {
                drop,
                duplicate,
                delay_ms,
                jitter_ms,
                ..
            } = fault;
            let mtu = fault
                .mtu
                .map_or(String::new(), |mtu| format!(", MTU {mtu}"));
            format!(
                "link {preposition} {peer}: drop {drop}, duplicate {duplicate}, delay {delay_ms} ms + {jitter_ms} ms{mtu}"
            )
        };
        faults.iter().map(line).collect()
    }

    /// Returns a random number from 0 up to, but not including, 1.
    fn random_fraction(&self) -> f64 {
        f64::from(self.rng.lock().next_u32()) / (f64::from(u32::MAX) + 1.0)
    }

    fn happens(&self, probability: f64) -> bool {
        probability > 0.0 && self.random_fraction() < probability
    }

    fn delay(&self, link: LinkFault) -> Duration {
        let jitter = if link.jitter_ms > 0.0 {
            self.random_fraction() * link.jitter_ms
        } else {
            0.0
        };
        millis(link.delay_ms + jitter)
    }
}
