//! Settings of one server, fixed while it runs. The members of the cluster are its [`Membership`].

use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::num::NonZeroUsize;

use serde::{Deserialize, Serialize};

use crate::membership::Membership;
use crate::quorum::Voters;
#[cfg(feature = "weaken")]
use crate::rule::Rule;
use crate::types::{NodeId, Span};

/// Settings of one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    id: NodeId,
    members: Arc<Membership>,
    max_entries: NonZeroUsize,
    max_chunk: NonZeroUsize,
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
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
    pub fn lease(&self) -> Option<Lease> {
        match self.reads {
            ReadMode::Lease(lease) => Some(lease),
            ReadMode::Log | ReadMode::Index => None,
        }
    }
}

/// Default maximum number of snapshot bytes in a message. Such a message fits into a datagram.
const MAX_CHUNK: NonZeroUsize = NonZeroUsize::new(1024).expect("not 0");

/// Reason why settings are invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError(String);

impl Config {
    /// Creates the settings of server `id` in a new cluster of `voters`. A message carries at most `max_entries`
    /// entries.
    ///
    /// All servers of a new cluster must get the same voters. Later, the log determines who is a member.
    ///
    /// # Errors
    ///
    /// Returns an error if `id` is not one of `voters`, or if `max_entries` is 0.
    pub fn new(id: NodeId, voters: Voters, max_entries: usize) -> Result<Config, ConfigError> {
        if !voters.contains(id) {
            return Err(ConfigError(alloc::format!("{id} is not one of the {} voters", voters.len())));
        }
        Config::of(id, Membership::of(voters), max_entries)
    }

    /// Creates the settings of a server that will join an existing cluster (dissertation 4.2.1). It knows no other
    /// server, starts no election, and waits until a leader sends it the log.
    ///
    /// # Errors
    ///
    /// Returns an error if `max_entries` is 0.
    pub fn joining(id: NodeId, max_entries: usize) -> Result<Config, ConfigError> {
        Config::of(id, Membership::default(), max_entries)
    }

    fn of(id: NodeId, members: Membership, max_entries: usize) -> Result<Config, ConfigError> {
        let max_entries = NonZeroUsize::new(max_entries)
            .ok_or_else(|| ConfigError("max_entries must be at least 1".into()))?;
        Ok(Config {
            id,
            members: members.into(),
            max_entries,
            max_chunk: MAX_CHUNK,
            features: Features::default(),
            #[cfg(feature = "weaken")]
            without: None,
        })
    }

    /// Returns these settings with `features` in place of the current ones.
    #[must_use]
    pub fn with(self, features: Features) -> Config {
        Config { features, ..self }
    }

    /// Returns these settings, but with at most `bytes` bytes of a snapshot in each message.
    ///
    /// # Errors
    ///
    /// Returns an error if `bytes` is 0.
    pub fn with_max_chunk(self, bytes: usize) -> Result<Config, ConfigError> {
        let max_chunk =
            NonZeroUsize::new(bytes).ok_or_else(|| ConfigError("max_chunk must be at least 1".into()))?;
        Ok(Config { max_chunk, ..self })
    }

    /// Returns the id of this server.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the members that the cluster starts with. They apply until the log or a snapshot contains a
    /// configuration. Empty for a server that joins an existing cluster.
    pub fn initial_membership(&self) -> &Membership {
        &self.members
    }

    /// Returns the maximum number of log entries in a message.
    pub fn max_entries(&self) -> usize {
        self.max_entries.get()
    }

    /// Returns the maximum number of snapshot bytes in a message.
    pub fn max_chunk(&self) -> usize {
        self.max_chunk.get()
    }

    /// Returns which optional features are enabled.
    pub fn features(&self) -> Features {
        self.features
    }

    /// Returns whether these settings require a follower to track recent contact with its leader.
    pub(crate) fn tracks_leader_contact(&self) -> bool {
        self.features.pre_vote || self.features.disregard_votes || self.lease().is_some()
    }

    /// Returns the lease parameters, if leases are used.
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
