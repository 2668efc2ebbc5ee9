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
use raftlab_common::DURATION_MAX;
use raftlab_core::ServerId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::network::wire::PACKET_HEADER_BYTES;

/// Request to inject a fault. It replaces an earlier fault of the same link, disk or clock, and stays until it is
/// healed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "lowercase", deny_unknown_fields)]
pub enum ChaosRequest {
    /// Degrades or cuts the link to one peer, or to all.
    Link {
        /// Name of the peer; all peers if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        peer: Option<String>,
        /// Affected direction.
        #[serde(default)]
        direction: Direction,
        /// New faults of the link, in place of the earlier ones.
        #[serde(flatten)]
        link: LinkFault,
    },
    /// Slows down or stalls the disk under the log.
    Disk {
        /// New faults of the disk, in place of the earlier ones.
        #[serde(flatten)]
        disk: DiskFault,
    },
    /// Pauses the core's thread. Its clock continues.
    Pause {
        /// Duration in milliseconds.
        ms: u64,
    },
    /// Distorts the server's clock.
    Clock {
        /// Speed of the clock, in percent of real time. If absent, the speed does not change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rate_percent: Option<f64>,
        /// Jump in milliseconds. A monotonic clock cannot go back, so after a negative jump it stands still for that
        /// long.
        #[serde(default)]
        jump_ms: i64,
    },
    /// Lets the election timer fire now.
    Timeout,
    /// Sends a message now that a delayed link holds back, or drops it.
    Message {
        /// Name of the receiver.
        peer: String,
        /// Position of the message among those to that receiver, from 1 for the oldest.
        place: usize,
        /// True if the message is dropped.
        #[serde(default)]
        drop: bool,
    },
    /// Cuts the power of the disk: writes that wait for a slow or stalled sync are lost, and no later one is made. Kill
    /// the process afterwards.
    Power,
    /// Ends all faults of links and disk, and sets the clock to normal speed.
    Heal,
}

impl ChaosRequest {
    /// Returns whether no duration in the request is longer than [`DURATION_MAX`].
    pub fn has_valid_durations(&self) -> bool {
        let is_possible = |ms: f64| ms <= DURATION_MAX.as_secs_f64() * 1000.0;
        let is_possible_ms = |ms: u64| Duration::from_millis(ms) <= DURATION_MAX;
        match self {
            ChaosRequest::Link { link, .. } => {
                is_possible(link.delay_ms) && is_possible(link.jitter_ms)
            }
            ChaosRequest::Disk { disk } => {
                is_possible(disk.sync_delay_ms) && is_possible(disk.sync_jitter_ms)
            }
            ChaosRequest::Pause { ms } => is_possible_ms(*ms),
            ChaosRequest::Clock { jump_ms, .. } => is_possible_ms(jump_ms.unsigned_abs()),
            ChaosRequest::Timeout
            | ChaosRequest::Message { .. }
            | ChaosRequest::Power
            | ChaosRequest::Heal => true,
        }
    }
}

/// Direction of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    /// From this server to the peer.
    Out,
    /// From the peer to this server.
    In,
    /// Both directions.
    #[default]
    Both,
}

/// Faults of a link. The default is a link without faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LinkFault {
    /// True if all datagrams are lost.
    pub cut: bool,
    /// Probability that a datagram is lost, from 0 to 1.
    pub drop: f64,
    /// Probability that a datagram is duplicated, from 0 to 1.
    pub duplicate: f64,
    /// Delay of every datagram, in milliseconds.
    pub delay_ms: f64,
    /// Maximum additional random delay, in milliseconds. It reorders datagrams.
    pub jitter_ms: f64,
    /// Size of the largest packet that arrives, in bytes. Longer datagrams vanish, as if their fragments were dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u16>,
}

/// Faults of a disk. The default is a disk without faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskFault {
    /// Additional duration of every sync, in milliseconds.
    pub sync_delay_ms: f64,
    /// Maximum additional random delay, in milliseconds, like that of a shared disk.
    pub sync_jitter_ms: f64,
    /// True if every sync blocks until this fault ends.
    pub stall: bool,
}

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

/// Number of injections of one kind of fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCount {
    /// Name of the fault.
    pub fault: String,
    /// Number of injections.
    pub fired: u64,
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

impl LinkFault {
    /// Returns whether all values are in their valid ranges.
    pub fn is_valid(self) -> bool {
        let is_probability = |value: f64| (0.0..=1.0).contains(&value);
        is_probability(self.drop)
            && is_probability(self.duplicate)
            && self.delay_ms >= 0.0
            && self.jitter_ms >= 0.0
    }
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

impl DiskFault {
    /// Returns the delay of one sync: the fixed delay plus `share` times the jitter. `share` is random, from 0 to 1.
    pub fn delay(self, share: f64) -> Duration {
        millis(self.sync_delay_ms + share * self.sync_jitter_ms)
    }
}

/// Converts milliseconds to a duration. Returns zero if the number is not a valid duration.
pub fn millis(ms: f64) -> Duration {
    Duration::try_from_secs_f64(ms / 1000.0).unwrap_or_default()
}
