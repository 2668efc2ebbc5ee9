//! The faults that can be injected into a server, and their counts.

use std::time::Duration;

use raftlab_common::DURATION_MAX;
use serde::{Deserialize, Serialize};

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

/// Damage to the files of a server, which recovery must notice by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Damage {
    /// One bit is flipped, in any file.
    Bit,
    /// The last segment is zeros, from one of the sectors with records to its end.
    Zeros,
    /// The last segment is missing.
    LastSegment,
    /// One bit is flipped in the newest snapshot. Only this damage is possible while the server runs.
    Snapshot,
}

/// Number of injections of one kind of fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCount {
    /// Name of the fault.
    pub fault: String,
    /// Number of injections.
    pub fired: u64,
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
