//! Draws worlds: mostly three servers with one to three features. Many features at once would dilute the search.
//!
//! Every world keeps Raft's assumptions, so correct Raft violates no property in any of them.

use raftlab_actors::{Bounds, Disk, Kind, NetworkKind};
use raftlab_core::{DiskIo, Lease, ReadMode, Span};
use raftlab_engine::walk::Rng;

/// A function that adds a feature to a world, with whatever else that feature needs to have an effect.
type AddFeature = fn(&mut Bounds, &mut Rng);

/// The features, each with its weight. Those that change the log, the voters or the disk interact with most others.
const FEATURES: &[(usize, AddFeature)] = &[
    (3, commands),
    (3, crashes),
    (3, membership_changes),
    (3, snapshots),
    (2, heartbeats),
    (2, buffered_disk),
    (2, reads),
    (2, leases),
    (2, pre_vote),
    (2, transfers),
    (2, batching),
    (1, pipelining),
    (1, retries),
    (1, check_quorum),
    (1, client_retries),
    (1, durable_state_machine),
    (1, restarts_with_other_reads),
    (1, other_network),
];

/// Returns an endless series of worlds as the search draws them.
pub fn drawn_worlds(seed: u64) -> impl Iterator<Item = Bounds> {
    let mut rng = Rng::for_walk(seed, 0);
    std::iter::repeat_with(move || fresh(&mut rng))
}

/// Draws a world that owes nothing to earlier ones.
pub(super) fn fresh(rng: &mut Rng) -> Bounds {
    let mut bounds = Bounds {
        servers: servers(rng),
        max_term: terms(rng),
        ..Bounds::default()
    };

    // Commands and heartbeats are the daily work of every cluster, so many worlds have them besides their features.
    for add in [commands, heartbeats] {
        if rng.one_in(3) {
            add(&mut bounds, rng);
        }
    }

    let count = rng.one_of(&[0, 1, 1, 2, 2, 2, 3, 3, 3, 4, 4, 6, 10]);
    add_features(&mut bounds, count, rng);
    bounds
}

/// Draws a world of three servers, with this `count` of features.
pub(super) fn plain(count: usize, rng: &mut Rng) -> Bounds {
    let mut bounds = Bounds {
        max_term: terms(rng),
        ..Bounds::default()
    };
    add_features(&mut bounds, count, rng);
    bounds
}

/// Draws a world that has what a `lead` has needed, and room for more to happen.
pub(super) fn around(lead: &Bounds, rng: &mut Rng) -> Bounds {
    let mut bounds = lead.clone();

    // A mistake often needs fewer servers than its damage does.
    if rng.one_in(3) {
        bounds.servers = rng.one_of(&[2, 3, 3, 3, 4, 4, 5, 5]);
        bounds.initial_voters = None;
    }

    bounds.max_term = terms(rng)
        .max(lead.max_term + rng.one_of(&[0, 1, 1]))
        .min(7);
    for kind in Kind::ALL {
        if let Some(limit) = bounds.limit_mut(kind).filter(|limit| **limit > 0) {
            *limit = (*limit + rng.one_of(&[0, 1, 2])).min(6);
        }
    }
    if let Some(lease) = bounds.lease() {
        add_clocks(&mut bounds, lease, rng);
    }

    // A mistake about what is on disk does harm only in a crash, and one about who leads may show only in a read.
    for add in [crashes, reads] {
        if rng.one_in(4) {
            add(&mut bounds, rng);
        }
    }

    let count = rng.one_of(&[0, 0, 1, 1, 1, 2, 2, 3]);
    add_features(&mut bounds, count, rng);
    bounds
}

/// Returns the world of a `lead` with three servers or more, and with room for two more elections.
pub(super) fn deeper(lead: &Bounds) -> Bounds {
    Bounds {
        servers: lead.servers.max(3),
        max_term: lead.max_term + 2,
        ..lead.clone()
    }
}

/// Draws a world that may be small enough for an exhaustive search: that of the `lead`, with one more feature.
pub(super) fn small(lead: &Bounds, rng: &mut Rng) -> Bounds {
    let mut needed = lead.clone();
    let mut bounds = lead.clone();
    add_features(&mut bounds, rng.below(2), rng);

    for kind in Kind::ALL {
        if let Some((limit, needed)) = bounds.limit_mut(kind).zip(needed.limit_mut(kind)) {
            *limit = (*limit).min((*needed).max(1));
        }
    }
    bounds.max_term = (lead.max_term + rng.one_of(&[0, 1, 1, 2])).clamp(2, 4);
    bounds.max_timeouts = u32::try_from(bounds.max_term + rng.one_of(&[0, 1])).ok();
    bounds
}

fn servers(rng: &mut Rng) -> usize {
    rng.one_of(&[1, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5])
}

fn terms(rng: &mut Rng) -> u64 {
    rng.one_of(&[2, 3, 3, 4, 4, 5, 6])
}

fn add_features(bounds: &mut Bounds, count: usize, rng: &mut Rng) {
    for _ in 0..count {
        let weights = FEATURES.iter().map(|(weight, _)| *weight);
        if let Some(index) = rng.weighted_index(weights) {
            let (_, add) = FEATURES[index];
            add(bounds, rng);
        }
    }
}

/// Raises a `limit` to one of these values.
fn allow(limit: &mut u32, values: &[u32], rng: &mut Rng) {
    *limit = rng.one_of(values).max(*limit);
}

fn commands(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_proposals, &[1, 2, 2, 3], rng);
}

fn crashes(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_crashes, &[1, 2, 2, 3], rng);
}

fn heartbeats(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_heartbeats, &[2, 4], rng);
    allow(&mut bounds.max_announcements, &[0, 0, 0, 2], rng);
}

fn retries(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_retries, &[2, 4], rng);
    bounds.single_retries |= rng.one_in(3);
}

fn membership_changes(bounds: &mut Bounds, rng: &mut Rng) {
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

fn snapshots(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_compactions, &[1, 2, 3], rng);
    allow(&mut bounds.max_retries, &[2, 4], rng);
    allow(&mut bounds.max_kept, &[0, 0, 0, 2], rng);
    allow(&mut bounds.max_failed_snapshots, &[0, 0, 0, 0, 1], rng);
    bounds.max_chunk = rng.one_of(&[1, 8, 8]);
    bounds.automatic_compaction = rng.one_in(5);
}

fn buffered_disk(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.disk = Disk::Buffered;
    allow(&mut bounds.max_crashes, &[0, 1, 2], rng);
    if rng.one_in(5) {
        bounds.disk_io = DiskIo::Inline;
    }
}

fn reads(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_reads, &[2, 3], rng);
    if bounds.lease().is_none() && rng.one_in(3) {
        bounds.features.reads = ReadMode::Log;
    }
}

fn leases(bounds: &mut Bounds, rng: &mut Rng) {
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
fn add_clocks(bounds: &mut Bounds, lease: Lease, rng: &mut Rng) {
    let promises = rng.one_of(&[0, 1, 1, 2]);
    bounds.max_ticks = u32::try_from(promises * lease.promise.0).unwrap_or(u32::MAX);
    bounds.max_skew = u32::try_from(lease.drift.0 / 2).unwrap_or(0);
}

/// Adds an operator who restarts servers to turn leases on or off, or to change their length.
fn restarts_with_other_reads(bounds: &mut Bounds, rng: &mut Rng) {
    leases(bounds, rng);
    crashes(bounds, rng);

    let other_lease = ReadMode::Lease(lease(rng));
    let mut other = rng.one_of(&[ReadMode::Index, ReadMode::Log, other_lease]);
    if rng.one_in(3) {
        std::mem::swap(&mut bounds.features.reads, &mut other);
    }
    bounds.restart_reads = (other != bounds.features.reads).then_some(other);
}

fn pre_vote(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.features.pre_vote = true;
    bounds.features.check_quorum |= rng.one_in(3);
}

fn check_quorum(bounds: &mut Bounds, rng: &mut Rng) {
    let (check_quorum, disregard_votes) = rng.one_of(&[(true, false), (false, true), (true, true)]);
    bounds.features.check_quorum |= check_quorum;
    bounds.features.disregard_votes |= disregard_votes;
}

fn transfers(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_transfers, &[1, 2], rng);
}

fn batching(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.max_entries = rng.one_of(&[2, 4]);
    allow(&mut bounds.max_groups, &[0, 0, 0, 2], rng);
}

fn pipelining(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.max_window = rng.one_of(&[2, 4]);
    bounds.min_window = rng.one_in(3).then_some(1);
    commands(bounds, rng);
}

fn client_retries(bounds: &mut Bounds, rng: &mut Rng) {
    allow(&mut bounds.max_resends, &[1, 2], rng);
    commands(bounds, rng);
}

fn durable_state_machine(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.durable_state_machine = true;
    crashes(bounds, rng);
}

/// Chooses a network that never duplicates a message. The leader must then resend what is lost.
fn other_network(bounds: &mut Bounds, rng: &mut Rng) {
    bounds.network = rng.one_of(&[NetworkKind::Bag, NetworkKind::Ordered]);
    retries(bounds, rng);
}
