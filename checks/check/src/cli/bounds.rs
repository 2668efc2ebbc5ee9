//! Flags that define a world.

use clap::builder::RangedU64ValueParser;
use clap::{Arg, Args};
use raftlab_actors::{Bounds, Disk, NetworkKind};
use raftlab_common::Failure;
use raftlab_core::{Lease, ReadMode, Span};

use super::{Choices, SWITCH, one_of};

/// Highest number that a bound can have. No search gets that far, and the model lists an action for each possible index.
const COUNT_MAX: u64 = 1000;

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
pub struct Timeouts(Option<u32>);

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

/// Returns the parser of a bound that is at least `min`.
fn count<T: TryFrom<u64>>(min: u64) -> RangedU64ValueParser<T> {
    RangedU64ValueParser::new().range(min..=COUNT_MAX)
}

fn timeouts(text: &str) -> Result<Timeouts, String> {
    match text.parse() {
        _ if text == "unlimited" => Ok(Timeouts(None)),
        Ok(limit) if u64::from(limit) <= COUNT_MAX => Ok(Timeouts(Some(limit))),
        _ => Err(format!("write a number up to {COUNT_MAX}, or `unlimited`")),
    }
}

/// A flag that has no effect in a world, because another bound rules out what it is about.
#[derive(Debug)]
pub struct Ineffective {
    /// Long name of the flag.
    pub flag: &'static str,
    /// Reason, as the words after "because".
    pub why: &'static str,
    /// Long name and value of the flag that removes this reason.
    pub remedy: (&'static str, String),
}

impl BoundsArgs {
    /// Returns the bounds of the world `start`, with each bound replaced for which the user has given a flag. Fails if
    /// the result makes no sense.
    pub fn over(&self, start: &Bounds) -> Result<Bounds, Failure> {
        // If the cluster shrinks to the inherited number of initial voters or below, all its servers vote (`None`).
        let servers = self.servers.unwrap_or(start.servers);
        let inherited_voters = start.initial_voters.filter(|voters| *voters < servers);

        let mut bounds = Bounds {
            servers,
            initial_voters: self.initial_voters.or(inherited_voters),
            max_term: self.max_term.unwrap_or(start.max_term),
            max_timeouts: self
                .max_timeouts
                .map_or(start.max_timeouts, |Timeouts(limit)| limit),
            max_proposals: self.max_commands.unwrap_or(start.max_proposals),
            max_resends: self.max_resends.unwrap_or(start.max_resends),
            max_heartbeats: self.max_heartbeats.unwrap_or(start.max_heartbeats),
            max_retries: self.max_retries.unwrap_or(start.max_retries),
            max_crashes: self.max_crashes.unwrap_or(start.max_crashes),
            max_transfers: self.max_transfers.unwrap_or(start.max_transfers),
            max_config_changes: self.max_changes.unwrap_or(start.max_config_changes),
            max_compactions: self.max_compactions.unwrap_or(start.max_compactions),
            max_chunk: self.max_chunk.unwrap_or(start.max_chunk),
            max_entries: self.max_entries.unwrap_or(start.max_entries),
            max_announcements: self.max_announcements.unwrap_or(start.max_announcements),
            max_groups: self.max_groups.unwrap_or(start.max_groups),
            max_window: self.max_window.unwrap_or(start.max_window),
            max_kept: self.max_kept.unwrap_or(start.max_kept),
            disk: self.disk.unwrap_or(start.disk),
            network: self.network.unwrap_or(start.network),
            has_stable_leader: self.stable_leader.unwrap_or(start.has_stable_leader),
            only_adds: self.only_add.unwrap_or(start.only_adds),
            single_retries: self.single_retries.unwrap_or(start.single_retries),
            returning_servers: self.returning_servers.unwrap_or(start.returning_servers),
            max_reads: self.reads.max_reads.unwrap_or(start.max_reads),
            max_ticks: self.reads.max_ticks.unwrap_or(start.max_ticks),
            max_skew: self.reads.max_skew.unwrap_or(start.max_skew),
            ..start.clone()
        };

        let given = self.features;
        let features = &mut bounds.features;
        features.pre_vote = given.pre_vote.unwrap_or(features.pre_vote);
        features.check_quorum = given.check_quorum.unwrap_or(features.check_quorum);
        features.disregard_votes = given.disregard_votes.unwrap_or(features.disregard_votes);

        // The read mode comes last, because the default lease depends on `max_skew`, which a flag may have changed.
        bounds.features.reads = self.reads.mode(&bounds);

        match bounds.trivial() {
            Some(why) => Err(Failure::usage(format!("the world `{bounds}` has {why}"))),
            None => Ok(bounds),
        }
    }

    /// Returns a world that the guided search has `drawn`, with each bound replaced for which the user has given a flag.
    /// Returns `None` if the result makes no sense, or if a flag has no effect there.
    pub fn over_drawn(&self, drawn: &Bounds) -> Option<Bounds> {
        let mut start = drawn.clone();
        self.reads.adapt_leases(&mut start);
        // Servers outside the cluster could never join.
        if self.max_changes.unwrap_or(start.max_config_changes) == 0 {
            start.initial_voters = None;
        }

        let bounds = self.over(&start).ok()?;
        self.ineffective(&bounds).is_none().then_some(bounds)
    }

    /// Returns whether the option with this long name is a bound.
    pub fn has_option(option: &str) -> bool {
        let bounds = BoundsArgs::augment_args(clap::Command::new("bounds"));
        let mut names = bounds.get_arguments().filter_map(Arg::get_long);
        names.any(|name| name == option)
    }

    /// Returns a flag that cannot take effect in `world`, which is the result of [`over`](BoundsArgs::over). A verdict
    /// would then seem to cover more than it does. For example, `--max-chunk` does nothing in a world without
    /// snapshots, and the remedy is `--max-compactions 1`.
    pub fn ineffective(&self, world: &Bounds) -> Option<Ineffective> {
        // `None` compares as less than any `Some`, so a flag that was not given is not positive.
        let is_positive = |bound: Option<u32>| bound > Some(0);
        let has_spare_server = world.voters().len() < world.servers;
        let all_but_one = world.servers.max(2) - 1;

        // Each row is (flag, whether it was given in vain, reason, flag and value that would let it take effect).
        #[rustfmt::skip]
        let rows = [
            ("initial-voters", self.initial_voters.is_some() && has_spare_server && world.max_config_changes == 0,
                "the other servers can never join", ("max-changes", 2)),
            ("max-resends", is_positive(self.max_resends) && world.max_proposals == 0,
                "there is no command to send again", ("max-commands", 1)),
            ("max-transfers", is_positive(self.max_transfers) && world.max_term < 2,
                "a new leader needs another term", ("max-term", 2)),
            ("single-retries", self.single_retries == Some(true) && world.max_retries == 0,
                "no retry timer fires", ("max-retries", 1)),
            ("returning-servers", self.returning_servers == Some(true) && world.max_config_changes < 2,
                "leaving and returning take two changes", ("max-changes", 2)),
            ("only-add", self.only_add == Some(true) && world.max_config_changes == 0,
                "the membership never changes", ("max-changes", 2)),
            ("max-changes", is_positive(self.max_changes) && world.only_adds && !has_spare_server,
                "no server is left to add", ("initial-voters", all_but_one)),
            ("max-chunk", self.max_chunk.is_some() && world.max_compactions == 0,
                "there is no snapshot", ("max-compactions", 1)),
            ("max-kept", is_positive(self.max_kept) && world.max_compactions == 0,
                "there is no snapshot", ("max-compactions", 1)),
            ("read-mode", self.reads.reads.is_some() && world.max_reads == 0,
                "no client reads", ("max-reads", 1)),
        ];
        for (flag, is_in_vain, why, (option, value)) in rows {
            if is_in_vain {
                let remedy = (option, value.to_string());
                return Some(Ineffective { flag, why, remedy });
            }
        }
        self.reads.ineffective(world)
    }
}

impl ReadArgs {
    /// Makes the leases of a `drawn` world safe for the given skew. A given read mode or lease also applies after a restart.
    fn adapt_leases(self, drawn: &mut Bounds) {
        if self.reads.is_some() || self.lease_promise.is_some() || self.lease_drift.is_some() {
            drawn.restart_reads = None;
        }
        let Some(skew) = self.max_skew else {
            return;
        };

        let drift = Span(2 * u64::from(skew));
        for mode in drawn
            .restart_reads
            .iter_mut()
            .chain([&mut drawn.features.reads])
        {
            if let ReadMode::Lease(lease) = mode {
                let length = lease.promise.0.saturating_sub(lease.drift.0);
                let promise = Span(drift.0 + length);
                *lease = Lease { promise, drift };
                drawn.max_ticks = u32::try_from(2 * promise.0).unwrap_or(u32::MAX);
            }
        }
    }

    /// Returns a flag about leases or clocks, if no lease can expire in `world`. Even an unsafe lease would pass there.
    fn ineffective(self, world: &Bounds) -> Option<Ineffective> {
        let given = [
            ("max-skew", self.max_skew > Some(0)),
            ("max-ticks", self.max_ticks > Some(0)),
            ("lease-promise", self.lease_promise.is_some()),
            ("lease-drift", self.lease_drift.is_some()),
            ("read-mode", matches!(self.reads, Some(ReadMode::Lease(_)))),
        ];
        let (flag, _) = given.into_iter().find(|(_, is_given)| *is_given)?;

        let (why, remedy) = match world.lease() {
            None => ("clocks run only with leases", ("read-mode", "lease".into())),
            Some(_) if world.max_skew == 0 && world.servers > 1 => (
                "clocks tick one at a time, which needs some skew",
                ("max-skew", "1".into()),
            ),
            Some(Lease { promise, .. }) if u64::from(world.max_ticks) < promise.0.max(1) => {
                let ticks = promise.0.max(1) + u64::from(world.max_skew);
                (
                    "the clocks never get to the end of a promise",
                    ("max-ticks", ticks.to_string()),
                )
            }
            Some(_) => return None,
        };
        Some(Ineffective { flag, why, remedy })
    }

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
