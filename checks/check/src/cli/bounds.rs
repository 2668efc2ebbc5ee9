//! Flags that define a world.

use clap::Args;
use clap::builder::RangedU64ValueParser;
use raftlab_actors::{Bounds, Disk, NetworkKind};
use raftlab_common::Failure;
use raftlab_core::{Lease, ReadMode, Span};

use super::{Choices, one_of};

/// Bounds of a world. Each one that is omitted has its default, or with `--world`, the value of that world.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "Bounds (totals for the whole cluster; `check help run` lists more)")]
pub struct BoundsArgs {
    /// Servers, including any added later [default: 3]
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::from(1..=9))]
    pub servers: Option<usize>,
    /// Voters at the start [default: all]
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::from(1..=9))]
    pub initial_voters: Option<usize>,
    /// Start with n1 leading term 1 [default: off]
    #[arg(long)]
    pub stable_leader: bool,
    /// Highest term [default: 2]
    ///
    /// A server that has reached it starts no further election.
    #[arg(long, value_name = "N")]
    pub max_term: Option<u64>,
    /// Election timeouts [default: unlimited]
    #[arg(long, value_name = "N")]
    pub max_timeouts: Option<u32>,
    /// Client commands [default: 1]
    #[arg(long, value_name = "N")]
    pub max_commands: Option<u32>,
    /// Maximum number of client commands that are sent again [default: 0]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_resends: Option<u32>,
    /// Heartbeat rounds [default: 0]
    #[arg(long, value_name = "N")]
    pub max_heartbeats: Option<u32>,
    /// Maximum number of retry rounds, in which a leader resends entries to lagging followers [default: 0]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_retries: Option<u32>,
    /// Maximum number of times that a leader tells its followers of a commit without waiting for a heartbeat [default: 0]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_announcements: Option<u32>,
    /// Maximum number of times that a server handles two inputs together, and may merge the resulting messages [default: 0]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_groups: Option<u32>,
    /// Crashes, each with a restart [default: 0]
    ///
    /// A crashed server restarts at once.
    #[arg(long, value_name = "N")]
    pub max_crashes: Option<u32>,
    /// Maximum number of leadership transfers [default: 0]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_transfers: Option<u32>,
    /// Membership changes. Adding a voter takes two: add a learner, then promote it [default: 0]
    #[arg(long, value_name = "N")]
    pub max_changes: Option<u32>,
    /// Never remove a server [default: off]
    ///
    /// Each new server joins as a learner, and is promoted to a voter before the next one joins.
    #[arg(long)]
    pub only_add: bool,
    /// Snapshots taken [default: 0]
    #[arg(long, value_name = "N")]
    pub max_compactions: Option<u32>,
    /// Maximum number of log entries that one snapshot chunk covers [default: 1]
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::from(1..), hide_short_help = true)]
    pub max_chunk: Option<usize>,
    /// Maximum number of log entries in one message [default: 1]
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::from(1..), hide_short_help = true)]
    pub max_entries: Option<usize>,
    /// Maximum number of unacknowledged entries for each follower (pipelining) [default: 1]
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::from(1..=16), hide_short_help = true)]
    pub max_window: Option<usize>,
    /// Maximum number of entries that a leader keeps for a lagging follower although its snapshot covers them [default: 0]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_kept: Option<u32>,
    /// atomic or buffered writes [default: atomic]
    ///
    /// An atomic write is durable at once. A buffered one needs a separate sync step, and a crash before that can lose it.
    #[arg(long, value_parser = one_of(DISKS), value_name = "KIND", hide_possible_values = true)]
    pub disk: Option<Disk>,
    /// duplicating, nonduplicating or ordered; all can lose messages [default: duplicating]
    ///
    /// The `duplicating` and `nonduplicating` networks also reorder messages. Any message can be delayed for ever, so the search
    /// covers every network partition.
    #[arg(long, value_name = "KIND")]
    pub network: Option<NetworkKind>,
    /// Turn off all state-space reductions, including symmetry, and let removed servers rejoin. The search visits many more states
    #[arg(long, hide_short_help = true)]
    pub unreduced: bool,
    /// Optional features of Raft.
    #[command(flatten)]
    pub features: FeatureArgs,
    /// Reads and clocks.
    #[command(flatten)]
    pub reads: ReadArgs,
}

/// Optional features of Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
pub struct FeatureArgs {
    /// Use pre-vote [default: off]
    #[arg(long)]
    pub pre_vote: bool,
    /// Leaders that do not hear from a majority step down (dissertation 6.2) [default: off]
    #[arg(long, hide_short_help = true)]
    pub check_quorum: bool,
    /// Servers that hear from a leader ignore vote requests (dissertation 4.2.3) [default: off]
    #[arg(long, hide_short_help = true)]
    pub disregard_votes: bool,
}

/// Flags for reads and clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
pub struct ReadArgs {
    /// Method that leaders use to avoid stale reads (dissertation 6.4) [default: index]
    #[arg(long = "read-mode", value_parser = one_of(READS), value_name = "HOW", hide_short_help = true)]
    pub reads: Option<ReadMode>,
    /// Client reads [default: 0]
    #[arg(long, value_name = "N")]
    pub max_reads: Option<u32>,
    /// Maximum number of ticks of each clock; clocks run only with --read-mode lease [default: 0]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_ticks: Option<u32>,
    /// Maximum difference between two clocks, in ticks [default: 0]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_skew: Option<u32>,
    /// Minimum election timeout, in ticks: after a heartbeat, a server votes for no other candidate for this long [default: 2 * --max-skew + 1]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub lease_promise: Option<u64>,
    /// Safety margin for clock drift: a lease lasts --lease-promise minus this many ticks [default: 2 * --max-skew]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub lease_drift: Option<u64>,
}

const DISKS: Choices<Disk> = &[
    ("atomic", Disk::Atomic, ""),
    ("buffered", Disk::Buffered, ""),
];

/// The read modes. Other flags set the times of the lease.
const READS: Choices<ReadMode> = &[
    (
        "log",
        ReadMode::Log,
        "The leader commits an entry for each read",
    ),
    (
        "index",
        ReadMode::Index,
        "A majority answers a round of heartbeats",
    ),
    (
        "lease",
        ReadMode::Lease(NO_LEASE),
        "A majority has promised not to vote for another leader for a while",
    ),
];

const NO_LEASE: Lease = Lease {
    promise: Span(0),
    drift: Span(0),
};

impl BoundsArgs {
    /// Returns whether any bound is given. `--unreduced` is none: it can be applied to any world.
    pub fn are_given(&self) -> bool {
        *self
            != BoundsArgs {
                unreduced: self.unreduced,
                ..BoundsArgs::default()
            }
    }

    /// Returns the world that these flags define by themselves.
    pub fn world(&self) -> Result<Bounds, Failure> {
        self.over(&Bounds {
            max_term: 2,
            max_proposals: 1,
            ..Bounds::default()
        })
    }

    /// Returns the world that these flags define, or the `usual` one if no bound is given.
    pub fn world_or(&self, usual: &Bounds) -> Result<Bounds, Failure> {
        if self.are_given() {
            self.world()
        } else {
            self.over(usual)
        }
    }

    /// Fails if bounds are given together with a `suite`, whose worlds would add limits that the user has not asked for.
    pub fn refuse_with(&self, suite: &str) -> Result<(), Failure> {
        if !self.are_given() {
            return Ok(());
        }
        Err(Failure::usage(format!(
            "the worlds of `{suite}` have bounds of their own. To use exactly your bounds, leave out `{suite}`"
        )))
    }

    /// Returns `bounds` with the given flags applied. Fails if the result makes no sense.
    pub fn over(&self, bounds: &Bounds) -> Result<Bounds, Failure> {
        let mut bounds = Bounds {
            servers: self.servers.unwrap_or(bounds.servers),
            initial_voters: self.initial_voters.or(bounds.initial_voters),
            max_term: self.max_term.unwrap_or(bounds.max_term),
            max_timeouts: self.max_timeouts.or(bounds.max_timeouts),
            max_proposals: self.max_commands.unwrap_or(bounds.max_proposals),
            max_resends: self.max_resends.unwrap_or(bounds.max_resends),
            max_heartbeats: self.max_heartbeats.unwrap_or(bounds.max_heartbeats),
            max_retries: self.max_retries.unwrap_or(bounds.max_retries),
            max_crashes: self.max_crashes.unwrap_or(bounds.max_crashes),
            max_transfers: self.max_transfers.unwrap_or(bounds.max_transfers),
            max_config_changes: self.max_changes.unwrap_or(bounds.max_config_changes),
            max_compactions: self.max_compactions.unwrap_or(bounds.max_compactions),
            max_chunk: self.max_chunk.unwrap_or(bounds.max_chunk),
            max_entries: self.max_entries.unwrap_or(bounds.max_entries),
            max_announcements: self.max_announcements.unwrap_or(bounds.max_announcements),
            max_groups: self.max_groups.unwrap_or(bounds.max_groups),
            max_window: self.max_window.unwrap_or(bounds.max_window),
            max_kept: self.max_kept.unwrap_or(bounds.max_kept),
            disk: self.disk.unwrap_or(bounds.disk),
            network: self.network.unwrap_or(bounds.network),
            has_stable_leader: self.stable_leader || bounds.has_stable_leader,
            only_adds: self.only_add || bounds.only_adds,
            unreduced: self.unreduced || bounds.unreduced,
            max_reads: self.reads.max_reads.unwrap_or(bounds.max_reads),
            max_ticks: self.reads.max_ticks.unwrap_or(bounds.max_ticks),
            max_skew: self.reads.max_skew.unwrap_or(bounds.max_skew),
            ..bounds.clone()
        };

        let given = self.features;
        let features = &mut bounds.features;
        features.pre_vote |= given.pre_vote;
        features.check_quorum |= given.check_quorum;
        features.disregard_votes |= given.disregard_votes;

        // The read mode comes last, because the default lease depends on `max_skew`, which a flag may have changed.
        bounds.features.reads = self.reads.mode(&bounds);

        if let Some(why) = bounds.trivial() {
            return Err(Failure::usage(format!("these bounds have {why}")));
        }
        let clock_flags = ReadArgs {
            reads: None,
            max_reads: None,
            ..self.reads
        };
        if bounds.lease().is_none() && clock_flags != ReadArgs::default() {
            return Err(Failure::usage(
                "clocks run only with leases: add --read-mode lease",
            ));
        }
        Ok(bounds)
    }
}

impl ReadArgs {
    /// Returns the read mode of `bounds` with the given flags applied. The default lease is just safe for the maximum
    /// clock skew.
    fn mode(self, bounds: &Bounds) -> ReadMode {
        let drift = 2 * u64::from(bounds.max_skew);
        let lease = bounds.lease().unwrap_or(Lease {
            promise: Span(drift + 1),
            drift: Span(drift),
        });
        match self.reads.unwrap_or(bounds.features.reads) {
            ReadMode::Lease(_) => ReadMode::Lease(Lease {
                promise: self.lease_promise.map_or(lease.promise, Span),
                drift: self.lease_drift.map_or(lease.drift, Span),
            }),
            other => other,
        }
    }
}
