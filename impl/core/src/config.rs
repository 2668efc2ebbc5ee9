//! Settings of one server, fixed while it runs. The members of the cluster are its [`Membership`].

use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use core::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use crate::log::Entry;
use crate::membership::Membership;
use crate::quorum::Voters;
#[cfg(feature = "weaken")]
use crate::rule::Rule;
use crate::types::{ServerId, Span};

/// Settings of one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    id: ServerId,
    members: Arc<Membership>,
    limits: Limits,
    features: Features,
    #[cfg(feature = "weaken")]
    pub(crate) without: Option<Rule>,
}

/// Optional extensions of Raft. Each is off by default, and then costs neither state nor messages.
///
/// All servers of a cluster should have the same features. While they differ, for instance during a rolling restart,
/// the cluster stays safe: each server tells the leader what it promises, and keeps earlier promises after a restart
/// (`lease.rs`). Only performance suffers. A leader without promises from a majority has no lease, and confirms its
/// leadership for reads with a round of heartbeats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Features {
    /// Pre-vote (dissertation 9.6): a server asks whether it would win before it starts an election. A server that was
    /// partitioned then does not depose a healthy leader when it returns.
    pub pre_vote: bool,
    /// Check-quorum (dissertation 6.2): a leader steps down if it does not hear from a majority for an election
    /// timeout, or if its own disk has stalled. With pre-vote and without check-quorum, such a leader might never be
    /// replaced.
    pub check_quorum: bool,
    /// Vote disregarding (dissertation 4.2.3): a server that hears from a leader ignores vote requests. A removed
    /// server then cannot depose the leader.
    ///
    /// Two cases need another feature. A server that returns with a higher term still deposes the leader, unless
    /// pre-vote is on. A leader that can send but receives no replies is replaced only with check-quorum.
    pub disregard_votes: bool,
    /// Method by which a leader makes reads linearizable (dissertation 6.4). With [`ReadMode::Lease`], followers also
    /// promise their leader to elect no other leader for a while.
    pub reads: ReadMode,
}

/// Method by which a leader confirms, before it answers a read, that no later leader has committed anything
/// (dissertation 6.4).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The leader appends a no-op for each read, and answers the read when the no-op is committed. Each read costs a
    /// disk write on a majority.
    Log,
    /// The leader confirms its leadership with a round of heartbeats (`ReadIndex`). Reads that arrive meanwhile share
    /// the next round. Nothing is written.
    #[default]
    Index,
    /// The leader holds a lease: a majority has promised to elect no other leader for a while. Reads cost neither disk
    /// writes nor messages, but rely on bounded clock drift. Without a lease, the leader does the same as with
    /// [`ReadMode::Index`].
    Lease(Lease),
}

/// Parameters of leases: duration of the promises, and maximum clock drift (dissertation 6.4.1).
///
/// A server that has heard from its leader starts no election and grants no vote for `promise`, by its own clock. The
/// leader's lease ends `drift` earlier, counted from the *sending* of the heartbeat. This is safe if two clocks never
/// drift apart by more than `drift` while one of them advances by `promise`. Clocks that are always within k of each
/// other need a drift of 2k. Clocks whose rates differ by up to 10 % need a tenth of `promise`.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Lease {
    /// Time for which a follower promises to elect no other leader, by its own clock. No election timeout may be
    /// shorter, and neither may [`Timer::LeaderContact`](crate::Timer::LeaderContact).
    pub promise: Span,
    /// Maximum difference that two clocks develop while one of them advances by `promise`. With a drift of at least
    /// `promise`, no leader ever holds a lease.
    pub drift: Span,
}

impl Features {
    /// Returns the lease parameters, if leases are used.
    #[inline]
    pub fn lease(&self) -> Option<Lease> {
        match self.reads {
            ReadMode::Lease(lease) => Some(lease),
            ReadMode::Log | ReadMode::Index => None,
        }
    }
}

/// Limits on what a leader sends and keeps. Sizes of entries are those of [`Entry::size`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// Maximum number of entries in a message.
    pub message_entries: usize,
    /// Maximum size of the entries in a message, in bytes. A larger entry is sent alone.
    pub message_bytes: u64,
    /// Maximum number of snapshot bytes in a message.
    pub chunk_bytes: u64,
    /// Number of unacknowledged bytes at which a leader stops sending to a follower, at first and after losses. With 1,
    /// it waits for the reply to each message.
    pub window_bytes_min: u64,
    /// Number of bytes up to which that window grows. A follower receives at most this much per round trip.
    pub window_bytes_max: u64,
    /// Maximum size of the entries that a leader keeps behind its snapshot for a follower, in bytes.
    pub kept_bytes: u64,
}

impl Default for Limits {
    /// Returns limits for datagrams on Ethernet, which leave 272 bytes of a packet for the host's own headers.
    fn default() -> Limits {
        Limits {
            message_entries: 1024,
            message_bytes: 1200,
            chunk_bytes: 1100,
            window_bytes_min: 32 << 10,
            window_bytes_max: 4 << 20,
            kept_bytes: 16 << 30,
        }
    }
}

impl Limits {
    /// Returns how many of the first `entries` fit into the bytes of a message. The first one always does.
    pub(crate) fn fitting(&self, entries: &[Entry]) -> usize {
        let mut size = 0;
        let exceeds = entries.iter().position(|entry| {
            size += entry.size();
            size > self.message_bytes
        });
        exceeds.map_or(entries.len(), |count| count.max(1))
    }
}

/// Reason why settings are invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError(String);

impl Config {
    /// Creates the settings of server `id` in a new cluster of `voters`.
    ///
    /// All servers of a new cluster must get the same voters. Later, the log determines who is a member.
    ///
    /// # Errors
    ///
    /// Returns an error if `id` is not one of `voters`.
    pub fn new(id: ServerId, voters: Voters) -> Result<Config, ConfigError> {
        if !voters.contains(id) {
            return Err(ConfigError(alloc::format!(
                "{id} is not one of the {} voters",
                voters.len()
            )));
        }
        Ok(Config {
            members: Membership::of(voters).into(),
            ..Config::joining(id)
        })
    }

    /// Creates the settings of a server that will join an existing cluster (dissertation 4.2.1). It knows no other
    /// server, starts no election, and waits until a leader sends it the log.
    pub fn joining(id: ServerId) -> Config {
        Config {
            id,
            members: Arc::default(),
            limits: Limits::default(),
            features: Features::default(),
            #[cfg(feature = "weaken")]
            without: None,
        }
    }

    /// Returns these settings with `features` in place of the current ones.
    #[must_use]
    pub fn with(self, features: Features) -> Config {
        Config { features, ..self }
    }

    /// Returns these settings with `limits` in place of the current ones.
    ///
    /// # Errors
    ///
    /// Returns an error if nothing could be sent within these limits.
    pub fn with_limits(self, limits: Limits) -> Result<Config, ConfigError> {
        if limits.message_entries == 0 || limits.chunk_bytes == 0 {
            return Err(ConfigError(
                "message_entries and chunk_bytes must be at least 1".into(),
            ));
        }
        if !(1..=limits.window_bytes_max).contains(&limits.window_bytes_min) {
            return Err(ConfigError(
                "window_bytes_min must be 1 to window_bytes_max".into(),
            ));
        }
        Ok(Config { limits, ..self })
    }

    /// Returns the id of this server.
    #[inline]
    pub fn id(&self) -> ServerId {
        self.id
    }

    /// Returns the members that the cluster starts with. They apply until the log or a snapshot contains a
    /// configuration. Empty for a server that joins an existing cluster.
    #[inline]
    pub fn initial_membership(&self) -> &Membership {
        &self.members
    }

    /// Returns the limits on what a leader sends and keeps.
    #[inline]
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Returns which optional features are enabled.
    #[inline]
    pub fn features(&self) -> Features {
        self.features
    }

    /// Returns whether these settings require a follower to track recent contact with its leader.
    pub(crate) fn tracks_leader_contact(&self) -> bool {
        self.features.pre_vote || self.features.disregard_votes || self.lease().is_some()
    }

    /// Returns the lease parameters, if leases are used.
    #[inline]
    pub fn lease(&self) -> Option<Lease> {
        self.features.lease()
    }

    /// Returns how long a follower with these settings promises to elect no other leader, or 0 without leases.
    pub(crate) fn promise(&self) -> Span {
        self.lease().map_or(Span(0), |lease| lease.promise)
    }
}

/// Hashes only what can differ between two states of the same server: a restart may change its features, and nothing
/// else.
impl Hash for Config {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.id, self.features).hash(state);
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl core::error::Error for ConfigError {}
