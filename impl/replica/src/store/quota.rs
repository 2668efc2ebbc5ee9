//! The quota: one number that bounds everything that clients can put on a server's disk.
//!
//! | on the disk | bound | at the bound |
//! |---|---|---|
//! | keys and values, in each snapshot | the quota | puts are refused |
//! | responses that sessions keep, in each snapshot | one for each session, and an eighth of the quota | a session must send one command at a time |
//! | names and addresses of all past members, in each snapshot | 1,000, and one more per 64 KiB of the quota | no server is added |
//! | the log | the quota; a snapshot begins at half of it, or at seven eighths while a follower catches up | new entries wait for the snapshot |
//! | segments that are prepared or partly used | an eighth of the quota each | |
//!
//! Only the leader refuses requests, and it does so *before* it appends them. So a refused request takes no space, and
//! the state machine knows nothing of the quota: servers with different quotas apply the same entries in the same way.
//! Every member stores what its leader admits, whatever its own quota is. So all should have the same.

use std::fmt;

use crate::storage::wal::SEGMENT_BYTES;
use crate::store::SESSIONS_MAX;

const MIB: u64 = 1 << 20;

/// Disk space for each byte of the quota: three snapshots (the present one, one that is taken, and one that is received
/// or being removed), a log of one and a half times the quota, and five segments.
const DISK_FACTOR: u64 = 6;

/// Disk space that does not depend on the quota: the reserve of snapshots, and the least room for sessions and segments.
const DISK_BASE_BYTES: u64 = 40 * MIB;

/// Upper limit for the bytes of a snapshot that one kept response takes.
const RESPONSE_BYTES_MAX: u64 = 160;

/// Limit on the [size of the store](crate::store::Store::bytes).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quota(u64);

/// Bound that a refused request would have exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exceeded {
    /// The key and the value do not fit into the store.
    Store,
    /// The sessions keep too many responses, and this command does not acknowledge all earlier ones.
    Responses,
    /// The cluster has had too many members.
    Servers,
    /// The log is too long. That ends with the next snapshot.
    Log,
}

impl Quota {
    /// Smallest quota: 1 MiB.
    pub const MIN: Quota = Quota(MIB);

    /// Quota that a few values fill, so that a short simulation reaches its limits. No real server can have it.
    pub const TINY: Quota = Quota(2000);

    /// Default quota: 256 MiB, which needs a disk of 1.6 GB.
    pub const DEFAULT: Quota = Quota(256 * MIB);

    /// Returns a quota of this many bytes, or `None` if that is less than [`Quota::MIN`].
    pub fn new(bytes: u64) -> Option<Quota> {
        (bytes >= Quota::MIN.0).then_some(Quota(bytes))
    }

    /// Returns the largest quota of whole MiB that is safe with this many bytes of disk space, or `None` if none is.
    pub fn largest_for(disk_bytes: u64) -> Option<Quota> {
        let bytes = disk_bytes.saturating_sub(DISK_BASE_BYTES) / DISK_FACTOR;
        Quota::new(bytes / MIB * MIB)
    }

    /// Returns a quota of whole MiB that is at least twice this one, and twice `store_bytes`.
    #[must_use]
    pub fn doubled(self, store_bytes: u64) -> Quota {
        let mebibytes = self.0.max(store_bytes).div_ceil(MIB);
        Quota(mebibytes.saturating_mul(2 * MIB))
    }

    /// Returns the quota in bytes.
    pub fn bytes(self) -> u64 {
        self.0
    }

    /// Returns the disk space in bytes that a server's files never exceed.
    pub fn disk_bytes(self) -> u64 {
        self.0
            .saturating_mul(DISK_FACTOR)
            .saturating_add(DISK_BASE_BYTES)
    }

    /// Returns the length of a log segment, in bytes.
    pub fn segment_bytes(self) -> u64 {
        (self.0 / 8 / MIB * MIB).clamp(MIB, SEGMENT_BYTES)
    }

    /// Returns the number of kept responses from which no session may add to its own.
    pub(crate) fn responses_max(self) -> u64 {
        SESSIONS_MAX.get() as u64 + self.0 / 8 / RESPONSE_BYTES_MAX
    }

    /// Returns the maximum number of servers that the store remembers, removed ones included.
    pub(crate) fn servers_max(self) -> u64 {
        1000 + self.0 / (64 << 10)
    }
}

impl fmt::Display for Quota {
    /// Prints the exact value as a flag takes it: `2GiB`, `8MiB`, or a number of bytes.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.trailing_zeros() {
            30.. => write!(f, "{}GiB", self.0 >> 30),
            20.. => write!(f, "{}MiB", self.0 >> 20),
            _ => write!(f, "{}B", self.0),
        }
    }
}
