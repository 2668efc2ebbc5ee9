//! Flags that define a world.

use std::fmt;

use clap::Args;
use clap::builder::RangedU64ValueParser;
use raftlab_actors::{Disk, NetworkKind};
use raftlab_core::{Lease, ReadMode, Span};
use raftlab_terminal::{Choices, SWITCH, one_of};

/// Highest number that a bound can have. No search gets that far, and the model lists an action for each possible index.
pub const COUNT_MAX: u32 = 1000;

/// Bounds of a world. Each one that is omitted keeps the value that it has in the starting world.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
#[command(
    next_help_heading = "Bounds (each replaces that of the starting world; defaults are of `check run`)"
)]
pub struct BoundsArgs {
    /// Servers, including any added later [default: 3]
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::from(1..=9))]
    pub servers: Option<usize>,
    /// Voters at the start [default: all]
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::from(1..=9))]
    pub initial_voters: Option<usize>,
    /// Start with n1 leading term 1 [default: off]
    #[arg(long, value_parser = one_of(SWITCH), num_args = 0..=1, require_equals = true, default_missing_value = "on", value_name = "off", hide_possible_values = true, hide_short_help = true)]
    pub stable_leader: Option<bool>,
    /// Highest term [default: 2]
    ///
    /// A server that has reached it starts no further election.
    #[arg(long, value_name = "N", value_parser = count::<u64>(0))]
    pub max_term: Option<u64>,
    /// Election timeouts [default: unlimited]
    #[arg(long, value_name = "N", value_parser = timeouts)]
    pub max_timeouts: Option<Timeouts>,
    /// Client commands [default: 1]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0))]
    pub max_commands: Option<u32>,
    /// Maximum number of client commands that are sent again [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0), hide_short_help = true)]
    pub max_resends: Option<u32>,
    /// Heartbeat rounds [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0))]
    pub max_heartbeats: Option<u32>,
    /// Maximum number of retry rounds, in which a leader resends entries to lagging followers [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0), hide_short_help = true)]
    pub max_retries: Option<u32>,
    /// Let the retry timer of one follower fire on its own, and not only together with the others [default: off]
    #[arg(long, value_parser = one_of(SWITCH), num_args = 0..=1, require_equals = true, default_missing_value = "on", value_name = "off", hide_possible_values = true, hide_short_help = true)]
    pub single_retries: Option<bool>,
    /// Maximum number of times that a leader tells its followers of a commit without waiting for a heartbeat [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0), hide_short_help = true)]
    pub max_announcements: Option<u32>,
    /// Maximum number of times that a server handles two inputs together, and may merge the resulting messages [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0), hide_short_help = true)]
    pub max_groups: Option<u32>,
    /// Crashes, each with a restart [default: 0]
    ///
    /// A crashed server restarts at once.
    #[arg(long, value_name = "N", value_parser = count::<u32>(0))]
    pub max_crashes: Option<u32>,
    /// Maximum number of leadership transfers [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0), hide_short_help = true)]
    pub max_transfers: Option<u32>,
    /// Membership changes. A server beyond --initial-voters joins in two: as a learner, then as a voter [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0))]
    pub max_changes: Option<u32>,
    /// Never remove a server [default: off]
    ///
    /// Each new server joins as a learner, and is promoted to a voter before the next one joins.
    #[arg(long, value_parser = one_of(SWITCH), num_args = 0..=1, require_equals = true, default_missing_value = "on", value_name = "off", hide_possible_values = true, hide_short_help = true)]
    pub only_add: Option<bool>,
    /// Let the operator add a server again that was removed [default: off]
    #[arg(long, value_parser = one_of(SWITCH), num_args = 0..=1, require_equals = true, default_missing_value = "on", value_name = "off", hide_possible_values = true, hide_short_help = true)]
    pub returning_servers: Option<bool>,
    /// Snapshots taken [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0))]
    pub max_compactions: Option<u32>,
    /// Maximum number of log entries that one snapshot chunk covers [default: 1]
    #[arg(long, value_name = "N", value_parser = count::<usize>(1), hide_short_help = true)]
    pub max_chunk: Option<usize>,
    /// Maximum number of log entries in one message [default: 1]
    #[arg(long, value_name = "N", value_parser = count::<usize>(1), hide_short_help = true)]
    pub max_entries: Option<usize>,
    /// Maximum number of unacknowledged entries for each follower (pipelining) [default: 1]
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::from(1..=16), hide_short_help = true)]
    pub max_window: Option<usize>,
    /// Maximum number of entries that a leader keeps for a lagging follower although its snapshot covers them [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0), hide_short_help = true)]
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
    /// Optional features of Raft.
    #[command(flatten)]
    pub features: FeatureArgs,
    /// Reads and clocks.
    #[command(flatten)]
    pub reads: ReadArgs,
}

/// A limit on election timeouts. `None` stands for `unlimited`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts(pub Option<u32>);

/// Optional features of Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
pub struct FeatureArgs {
    /// Use pre-vote [default: off]
    #[arg(long, value_parser = one_of(SWITCH), num_args = 0..=1, require_equals = true, default_missing_value = "on", value_name = "off", hide_possible_values = true)]
    pub pre_vote: Option<bool>,
    /// Leaders that do not hear from a majority step down (dissertation 6.2) [default: off]
    #[arg(long, value_parser = one_of(SWITCH), num_args = 0..=1, require_equals = true, default_missing_value = "on", value_name = "off", hide_possible_values = true, hide_short_help = true)]
    pub check_quorum: Option<bool>,
    /// Servers that hear from a leader ignore vote requests (dissertation 4.2.3) [default: off]
    #[arg(long, value_parser = one_of(SWITCH), num_args = 0..=1, require_equals = true, default_missing_value = "on", value_name = "off", hide_possible_values = true, hide_short_help = true)]
    pub disregard_votes: Option<bool>,
}

/// Flags for reads and clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
pub struct ReadArgs {
    /// Method that leaders use to avoid stale reads (dissertation 6.4) [default: index]
    ///
    /// With `lease`, a random search also draws worlds in which servers restart with another method or another lease.
    #[arg(long = "read-mode", value_parser = one_of(READS), value_name = "HOW", hide_short_help = true)]
    pub reads: Option<ReadMode>,
    /// Client reads [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0))]
    pub max_reads: Option<u32>,
    /// Maximum number of ticks of each clock; clocks run only with --read-mode lease [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0), hide_short_help = true)]
    pub max_ticks: Option<u32>,
    /// Maximum difference between two clocks, in ticks [default: 0]
    #[arg(long, value_name = "N", value_parser = count::<u32>(0), hide_short_help = true)]
    pub max_skew: Option<u32>,
    /// Minimum election timeout, in ticks: after a heartbeat, a server votes for no other candidate for this long [default: 2 * --max-skew + 1]
    #[arg(long, value_name = "N", value_parser = count::<u64>(0), hide_short_help = true)]
    pub lease_promise: Option<u64>,
    /// Safety margin for clock drift: a lease lasts --lease-promise minus this many ticks [default: 2 * --max-skew]
    #[arg(long, value_name = "N", value_parser = count::<u64>(0), hide_short_help = true)]
    pub lease_drift: Option<u64>,
}

/// The values of `--disk`.
pub const DISKS: Choices<Disk> = &[
    ("atomic", Disk::Atomic, ""),
    ("buffered", Disk::Buffered, ""),
];

/// The read modes. Other flags set the times of the lease.
pub const READS: Choices<ReadMode> = &[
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
        LEASE_READS,
        "A majority has promised not to vote for another leader for a while",
    ),
];

/// The value of `--read-mode lease`.
pub const LEASE_READS: ReadMode = ReadMode::Lease(Lease {
    promise: Span(0),
    drift: Span(0),
});

/// Returns the parser of a bound that is at least `min`.
fn count<T: TryFrom<u64>>(min: u64) -> RangedU64ValueParser<T> {
    RangedU64ValueParser::new().range(min..=u64::from(COUNT_MAX))
}

fn timeouts(text: &str) -> Result<Timeouts, String> {
    match text.parse() {
        _ if text == "unlimited" => Ok(Timeouts(None)),
        Ok(limit) if limit <= COUNT_MAX => Ok(Timeouts(Some(limit))),
        _ => Err(format!("write a number up to {COUNT_MAX}, or `unlimited`")),
    }
}

impl fmt::Display for Timeouts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(limit) => limit.fmt(f),
            None => f.write_str("unlimited"),
        }
    }
}
