//! Draws worlds. A short visit gets many features, because most mistakes show as soon as their code runs. A long one
//! often gets few, and five servers: its story has many steps, which other features would dilute.

use raftlab_actors::features::draws::{add_clocks, batching, commands, crashes, heartbeats, reads};
use raftlab_actors::features::{DRAWS, draws_of};
use raftlab_actors::{Bounds, Disk, Kind};
use raftlab_common::random::Rng;

/// Returns an endless series of worlds as the search draws them.
pub fn drawn_worlds(seed: u64) -> impl Iterator<Item = Bounds> {
    let mut rng = Rng::for_walk(seed, 0);
    std::iter::repeat_with(move || fresh(&mut rng))
}

/// Draws a world that owes nothing to earlier ones.
pub(crate) fn fresh(rng: &mut Rng) -> Bounds {
    let mut bounds = Bounds {
        servers: servers(rng),
        max_term: terms(rng),
        ..Bounds::default()
    };

    add_daily_work(&mut bounds, rng);
    add_batching(&mut bounds, rng);
    // With fewer messages, a short visit has time for more features.
    let factor = match bounds.servers {
        1 => 4,
        2 => 2,
        _ => 1,
    };
    let count = rng.one_of(&[2, 3, 3, 4, 4, 4, 5, 5, 5, 6, 6, 8, 12]);
    add_features(&mut bounds, factor * count, rng);
    bounds
}

/// Draws a world for a long story. Five servers are the fewest in which a leader can keep a follower while the others
/// replace it.
pub(crate) fn deep(rng: &mut Rng) -> Bounds {
    let mut bounds = Bounds {
        servers: rng.one_of(&[3, 3, 4, 5, 5, 5, 5, 5]),
        max_term: rng.one_of(&[4, 5, 6, 7]),
        ..Bounds::default()
    };
    for add in [commands, heartbeats] {
        if rng.one_in(2) {
            add(&mut bounds, rng);
        }
    }
    add_batching(&mut bounds, rng);
    add_revealing_features(&mut bounds, rng);
    add_features(&mut bounds, rng.one_of(&[0, 0, 1, 1, 2, 3]), rng);

    // Random steps spend a limit early, which would leave nothing for the end of the story.
    for kind in Kind::ALL {
        if let Some(limit) = bounds.limit_mut(kind) {
            *limit *= 2;
        }
    }
    bounds
}

/// Draws a world of three servers, with this `count` of features.
pub(crate) fn plain(count: usize, rng: &mut Rng) -> Bounds {
    let mut bounds = Bounds {
        max_term: terms(rng),
        ..Bounds::default()
    };
    add_features(&mut bounds, count, rng);
    bounds
}

/// Draws a world that has what a `lead` has needed, and up to three further features.
pub(crate) fn around(lead: &Bounds, rng: &mut Rng) -> Bounds {
    let mut bounds = near(lead, rng);
    let count = rng.one_of(&[0, 0, 1, 1, 1, 2, 2, 3]);
    add_features(&mut bounds, count, rng);
    bounds
}

/// Draws a small world that has what a `lead` has needed, and one more feature. Each is equally likely, except that
/// the settings of the lead's own features are preferred.
pub(crate) fn beside(lead: &Bounds, rng: &mut Rng) -> Bounds {
    let mut bounds = near(lead, rng);
    if bounds.servers > 3 && !rng.one_in(4) {
        bounds.servers = 3;
        bounds.initial_voters = bounds.initial_voters.map(|_| 2);
    }
    bounds.max_term = bounds.max_term.min(lead.max_term + 2);
    add_daily_work(&mut bounds, rng);
    // A mistake in the order of effects does harm only while a disk is behind.
    if rng.one_in(4) {
        bounds.disk = Disk::Buffered;
    }

    let own = draws_of(lead);
    let draws = if !own.is_empty() && rng.one_in(3) {
        &own
    } else {
        &*DRAWS
    };
    (rng.one_of(draws).add)(&mut bounds, rng);
    bounds
}

/// Draws a world that has what a `lead` has needed, and room for more of that to happen.
fn near(lead: &Bounds, rng: &mut Rng) -> Bounds {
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

    add_revealing_features(&mut bounds, rng);
    bounds
}

/// Gives a world with leases all that a stale read takes: a majority without the leader, the time in which a promise
/// ends, and so many reads that random steps do not spend them before.
pub(crate) fn aim_at_stale_reads(bounds: &mut Bounds, rng: &mut Rng) {
    let Some(lease) = bounds.lease() else { return };
    let promise = u32::try_from(lease.promise.0).unwrap_or(u32::MAX);
    bounds.servers = bounds.servers.max(3);
    bounds.max_ticks = bounds.max_ticks.max(promise * rng.one_of(&[1, 2]));
    bounds.max_skew = u32::try_from(lease.drift.0 / 2).unwrap_or(0);
    bounds.max_reads = bounds.max_reads.max(6);
}

/// Changes a world for the search for a stuck cluster. Only pre-vote and check-quorum together withstand lasting faults.
/// And many traps need no election, which would free a stuck follower.
pub(crate) fn aim_at_progress(bounds: &mut Bounds, rng: &mut Rng) {
    if rng.one_in(2) {
        bounds.features.pre_vote = true;
        bounds.features.check_quorum = true;
    }
    if rng.one_in(3) {
        bounds.has_stable_leader = true;
        bounds.max_term = rng.one_of(&[1, 2]);
    }
}

/// Returns the world of a `lead` with three servers or more, and with room for two more elections.
pub(crate) fn deeper(lead: &Bounds) -> Bounds {
    Bounds {
        servers: lead.servers.max(3),
        max_term: lead.max_term + 2,
        ..lead.clone()
    }
}

/// Draws a world that may be small enough for an exhaustive search: that of the `lead`, with one more feature.
pub(crate) fn small(lead: &Bounds, rng: &mut Rng) -> Bounds {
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

/// A lone server is cheap to search, and is its own majority, which the code often treats apart.
fn servers(rng: &mut Rng) -> usize {
    rng.one_of(&[
        1, 1, 1, 1, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5,
    ])
}

fn terms(rng: &mut Rng) -> u64 {
    rng.one_of(&[2, 3, 3, 4, 4, 5, 6])
}

/// Commands and heartbeats are the daily work of every cluster, so many worlds have them besides their features.
fn add_daily_work(bounds: &mut Bounds, rng: &mut Rng) {
    for add in [commands, heartbeats] {
        if rng.one_in(3) {
            add(bounds, rng);
        }
    }
}

/// Real servers always send several entries in a message, so half of the worlds do.
fn add_batching(bounds: &mut Bounds, rng: &mut Rng) {
    if rng.one_in(2) {
        batching(bounds, rng);
    }
}

/// A mistake about what is on disk does harm only in a crash, and one about who leads may show only in a read.
fn add_revealing_features(bounds: &mut Bounds, rng: &mut Rng) {
    for add in [crashes, reads] {
        if rng.one_in(4) {
            add(bounds, rng);
        }
    }
}

fn add_features(bounds: &mut Bounds, count: usize, rng: &mut Rng) {
    for _ in 0..count {
        let weights = DRAWS.iter().map(|draw| draw.weight);
        if let Some(index) = rng.weighted_index(weights) {
            (DRAWS[index].add)(bounds, rng);
        }
    }
}
