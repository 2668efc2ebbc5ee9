//! The functions that add a feature to a random world, with whatever else that feature needs to have an effect.
//!
//! They keep Raft's assumptions, so correct Raft violates no property in any such world.

use raftlab_common::random::Rng;
use raftlab_core::{DiskIo, Lease, ReadMode, Span};

use crate::bounds::{Bounds, Disk, NetworkKind};

/// Raises a `limit` to one of these values.
fn allow(limit: &mut u32, values: &[u32], rng: &mut Rng) {
    *limit = rng.one_of(values).max(*limit);
}

/// Adds client commands.
pub fn commands(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_proposals, &[1, 2, 2, 3], rng);
}

/// Adds crashes.
pub fn crashes(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_crashes, &[1, 2, 2, 3], rng);
}

/// Adds heartbeats, and sometimes announcements of a commit.
pub fn heartbeats(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_heartbeats, &[2, 4], rng);
    allow(&mut bounds.max_announcements, &[0, 0, 0, 2], rng);
}

pub(super) fn retries(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_retries, &[2, 4], rng);
    bounds.single_retries |= rng.one_in(3);
}

pub(super) fn membership_changes(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_config_changes, &[2, 3, 4], rng);
    bounds.returning_servers |= rng.one_in(4);

    // Some of the servers start outside the cluster. Each takes two changes to join.
    if bounds.servers > 1 && rng.one_in(3) {
        let outside = if bounds.servers > 3 {
            rng.one_of(&[1, 1, 2])
        } else {
            1
        };
        bounds.initial_voters = Some(bounds.servers - outside as usize);
        allow(&mut bounds.max_config_changes, &[2 * outside], rng);
        bounds.only_adds = rng.one_in(4);
    }
}

pub(super) fn snapshots(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_compactions, &[1, 2, 3], rng);
    allow(&mut bounds.max_retries, &[2, 4], rng);
    allow(&mut bounds.max_kept, &[0, 0, 0, 2], rng);
    allow(&mut bounds.max_failed_snapshots, &[0, 0, 0, 0, 1], rng);
    bounds.max_chunk = rng.one_of(&[1, 8, 8]);
    bounds.automatic_compaction = rng.one_in(5);
}

pub(super) fn buffered_disk(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.disk = Disk::Buffered;
    allow(&mut bounds.max_crashes, &[0, 1, 2], rng);
    if rng.one_in(5) {
        bounds.disk_io = DiskIo::Inline;
    }
}

/// Adds reads.
pub fn reads(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_reads, &[2, 3], rng);
    if bounds.lease().is_none() && rng.one_in(3) {
        bounds.features.reads = ReadMode::Log;
    }
}

pub(super) fn leases(bounds: &mut Bounds, rng: &mut Rng) {
    let lease = lease(rng);
    bounds.features.reads = ReadMode::Lease(lease);
    allow(&mut bounds.max_reads, &[1, 2, 3], rng);
    allow(&mut bounds.max_heartbeats, &[0, 2, 4], rng);
    add_clocks(bounds, lease, rng);
}

/// Draws a lease that is just safe if clocks differ by at most one tick. Each of two clocks can gain that much on the
/// other, so the margin is two ticks.
fn lease(rng: &mut Rng) -> Lease {
    Lease {
        promise: Span(rng.one_of(&[3, 3, 4])),
        drift: Span(2),
    }
}

/// Lets the clocks run for up to two promises in a row, with the skew that the `lease` is safe for.
pub fn add_clocks(bounds: &mut Bounds, lease: Lease, rng: &mut Rng) {
    let promises = rng.one_of(&[0, 1, 1, 2]);
    bounds.max_ticks = u32::try_from(promises * lease.promise.0).unwrap_or(u32::MAX);
    bounds.max_skew = u32::try_from(lease.drift.0 / 2).unwrap_or(0);
}

/// Adds an operator who restarts servers to turn leases on or off, or to change their length.
pub(super) fn restarts_with_other_reads(bounds: &mut Bounds, rng: &mut Rng) {
    leases(bounds, rng);
    crashes(bounds, rng);

    let other_lease = ReadMode::Lease(lease(rng));
    let mut other = rng.one_of(&[ReadMode::Index, ReadMode::Log, other_lease]);
    if rng.one_in(3) {
        std::mem::swap(&mut bounds.features.reads, &mut other);
    }
    bounds.restart_reads = (other != bounds.features.reads).then_some(other);
}

pub(super) fn pre_vote(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.features.pre_vote = true;
    bounds.features.check_quorum |= rng.one_in(3);
}

pub(super) fn check_quorum(bounds: &mut Bounds, rng: &mut Rng) {
    let (check_quorum, disregard_votes) = rng.one_of(&[(true, false), (false, true), (true, true)]);
    bounds.features.check_quorum |= check_quorum;
    bounds.features.disregard_votes |= disregard_votes;
}

pub(super) fn transfers(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_transfers, &[1, 2], rng);
}

/// Lets a message carry several entries.
pub fn batching(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.max_entries = rng.one_of(&[2, 4]);
    allow(&mut bounds.max_groups, &[0, 0, 0, 2], rng);
}

pub(super) fn pipelining(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.max_window = rng.one_of(&[2, 4]);
    bounds.min_window = rng.one_in(3).then_some(1);
    commands(bounds, rng);
}

pub(super) fn client_retries(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_resends, &[1, 2], rng);
    commands(bounds, rng);
}

pub(super) fn durable_state_machine(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.durable_state_machine = true;
    crashes(bounds, rng);
}

/// Chooses a network that never duplicates a message. The leader must then resend what is lost.
pub(super) fn other_network(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.network = rng.one_of(&[NetworkKind::Bag, NetworkKind::Ordered]);
    retries(bounds, rng);
}
