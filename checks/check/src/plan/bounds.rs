//! Applies the bounds that a user has given to a world, and finds those that cannot take effect there.

use raftlab_actors::Bounds;
use raftlab_common::Failure;
use raftlab_core::{Lease, ReadMode, Span};

use crate::cli::{BoundsArgs, COUNT_MAX, LEASE_READS, ReadArgs, Timeouts};

/// Gives one more flag, so that another one can take effect in a world.
type Remedy = fn(&mut BoundsArgs, &Bounds);

/// A flag that has no effect in a world, because another bound rules out what it is about.
#[derive(Debug)]
pub struct Ineffective {
    /// Long name of the flag.
    pub flag: &'static str,
    /// Reason, as the words after "because".
    pub why: &'static str,
    /// The given bounds, with the flag that removes this reason.
    pub remedied: Box<BoundsArgs>,
}

/// The reason why a request has no plan.
pub enum Refusal {
    Invalid(Failure),
    Ineffective(Ineffective),
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Refusal {
        Refusal::Invalid(failure)
    }
}

impl BoundsArgs {
    /// Returns the bounds of the world `start`, with each bound replaced for which the user has given a flag. Fails if
    /// the result makes no sense.
    pub(crate) fn over(&self, start: &Bounds) -> Result<Bounds, Failure> {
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
    pub(crate) fn over_drawn(&self, drawn: &Bounds) -> Option<Bounds> {
        let mut start = drawn.clone();
        self.reads.adapt_leases(&mut start);
        // Servers outside the cluster could never join.
        if self.max_changes.unwrap_or(start.max_config_changes) == 0 {
            start.initial_voters = None;
        }

        let mut bounds = self.over(&start).ok()?;
        bounds.restart_reads = self.reads.mode_after_restart(&bounds);
        self.ineffective(&bounds).is_none().then_some(bounds)
    }

    /// Returns a flag that cannot take effect in `world`, which is the result of [`over`](BoundsArgs::over). A verdict
    /// would then seem to cover more than it does. For example, `--max-chunk` does nothing in a world without
    /// snapshots, and the remedy is `--max-compactions 1`.
    pub(crate) fn ineffective(&self, world: &Bounds) -> Option<Ineffective> {
        // `None` compares as less than any `Some`, so a flag that was not given is not positive.
        let is_positive = |bound: Option<u32>| bound > Some(0);
        let has_spare_server = world.voters().len() < world.servers;

        // Each row is (flag, whether it was given in vain, reason, remedy).
        #[rustfmt::skip]
        let rows: [(_, _, _, Remedy); _] = [
            ("initial-voters", self.initial_voters.is_some() && has_spare_server && world.max_config_changes == 0,
                "the other servers can never join", |given, _| given.max_changes = Some(2)),
            ("max-resends", is_positive(self.max_resends) && world.max_proposals == 0,
                "there is no command to send again", |given, _| given.max_commands = Some(1)),
            ("max-transfers", is_positive(self.max_transfers) && world.max_term < 2,
                "a new leader needs another term", |given, _| given.max_term = Some(2)),
            ("single-retries", self.single_retries == Some(true) && world.max_retries == 0,
                "no retry timer fires", |given, _| given.max_retries = Some(1)),
            ("returning-servers", self.returning_servers == Some(true) && world.max_config_changes < 2,
                "leaving and returning take two changes", |given, _| given.max_changes = Some(2)),
            ("only-add", self.only_add == Some(true) && world.max_config_changes == 0,
                "the membership never changes", |given, _| given.max_changes = Some(2)),
            ("max-changes", is_positive(self.max_changes) && world.only_adds && !has_spare_server,
                "no server is left to add", |given, world| given.initial_voters = Some(world.servers.max(2) - 1)),
            ("max-chunk", self.max_chunk.is_some() && world.max_compactions == 0,
                "there is no snapshot", |given, _| given.max_compactions = Some(1)),
            ("max-kept", is_positive(self.max_kept) && world.max_compactions == 0,
                "there is no snapshot", |given, _| given.max_compactions = Some(1)),
            ("read-mode", self.reads.reads.is_some() && world.max_reads == 0,
                "no client reads", |given, _| given.reads.max_reads = Some(1)),
        ];
        let mut rows = rows.into_iter();
        let (flag, why, remedy) = rows
            .find_map(|(flag, is_in_vain, why, remedy)| is_in_vain.then_some((flag, why, remedy)))
            .or_else(|| self.reads.ineffective(world))?;

        let mut remedied = Box::new(self.clone());
        remedy(&mut remedied, world);
        Some(Ineffective {
            flag,
            why,
            remedied,
        })
    }
}

impl ReadArgs {
    /// Makes the leases of a `drawn` world safe for the given skew.
    fn adapt_leases(self, drawn: &mut Bounds) {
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

    /// Returns a flag about leases or clocks, with the reason and the remedy, if no lease can expire in `world`. Even an
    /// unsafe lease would pass there.
    fn ineffective(self, world: &Bounds) -> Option<(&'static str, &'static str, Remedy)> {
        let given = [
            ("max-skew", self.max_skew > Some(0)),
            ("max-ticks", self.max_ticks > Some(0)),
            ("lease-promise", self.lease_promise.is_some()),
            ("lease-drift", self.lease_drift.is_some()),
            ("read-mode", matches!(self.reads, Some(ReadMode::Lease(_)))),
        ];
        let (flag, _) = given.into_iter().find(|(_, is_given)| *is_given)?;

        let (why, remedy): (_, Remedy) = match world.lease() {
            None => ("clocks run only with leases", |given, _| {
                given.reads.reads = Some(LEASE_READS);
            }),
            Some(_) if world.max_skew == 0 && world.servers > 1 => (
                "clocks tick one at a time, which needs some skew",
                |given, _| given.reads.max_skew = Some(1),
            ),
            Some(_) if world.max_ticks < promise_ticks(world) => (
                "the clocks never get to the end of a promise",
                |given, world| {
                    let enough = promise_ticks(world) + world.max_skew;
                    given.reads.max_ticks = Some(enough.min(COUNT_MAX));
                },
            ),
            Some(_) => return None,
        };
        Some((flag, why, remedy))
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
            ReadMode::Lease(_) => self.with_given_times(lease),
            other => other,
        }
    }

    /// Returns the other read mode with which the servers of a `drawn` world restart, with the given flags applied.
    ///
    /// Such a restart turns leases on or off, or changes their length. So it stays, unless the user wants no leases.
    fn mode_after_restart(self, drawn: &Bounds) -> Option<ReadMode> {
        if matches!(self.reads, Some(ReadMode::Log | ReadMode::Index)) {
            return None;
        }
        let mode = match drawn.restart_reads? {
            ReadMode::Lease(lease) => self.with_given_times(lease),
            other => other,
        };
        (mode != drawn.features.reads).then_some(mode)
    }

    fn with_given_times(self, lease: Lease) -> ReadMode {
        ReadMode::Lease(Lease {
            promise: self.lease_promise.map_or(lease.promise, Span),
            drift: self.lease_drift.map_or(lease.drift, Span),
        })
    }
}

/// Returns the number of ticks after which a promise ends in a world with leases.
fn promise_ticks(world: &Bounds) -> u32 {
    let promise = world.lease().map_or(0, |lease| lease.promise.0);
    u32::try_from(promise.max(1)).unwrap_or(u32::MAX / 2)
}
