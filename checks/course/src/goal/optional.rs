//! The facts behind the tasks of the advanced lessons.

use raftlab_common::format::{float, latency};
use raftlab_viewer::stream::{Role, Status};

use super::moment::{Actor, Moment, has_member, last_index, writes};
use crate::observed::Measurement;

/// Duration of a very slow write, in microseconds. It is the longest election timeout with the usual settings.
const VERY_SLOW_US: u64 = 2_000_000;

/// Time without a heartbeat after which a timeout is due to the leader's silence, in microseconds. A learner can also make
/// a timer fire, but then it has run for less than the interval between two heartbeats.
const SILENCE_MIN_US: u64 = 500_000;

/// The read modes, from the slowest to the fastest.
const READ_MODES: [&str; 3] = ["log", "index", "lease"];

/// Minimum number of reads for each write in a read-heavy load.
const READS_PER_WRITE_MIN: u32 = 4;

// The slow disk, and its two remedies

pub fn timeout_during_slow_sync(now: &Moment<'_>) -> Option<String> {
    let ran_us = now
        .event
        .timeout
        .filter(|ran_us| *ran_us >= SILENCE_MIN_US)?;
    let follower = now.actor()?.name;

    // The disk is to blame unless another fault explains the silence.
    let silent_since = now.event.at.saturating_sub(ran_us);
    let mut recent = now
        .ended_faults()
        .filter(|fault| fault.to > Some(silent_since))
        .chain(now.faults());
    if recent.any(|fault| fault.kind != "disk") {
        return None;
    }

    let (leader, _) = now.leaders().find(|(name, _)| now.has_slow_disk(name))?;
    Some(format!(
        "{follower} times out while the leader {leader} waits for its disk"
    ))
}

pub fn leader_outlasts_slow_write(now: &Moment<'_>) -> Option<String> {
    let Actor { name, after, .. } = now.actor()?;
    if after.role != Role::Leader || !now.has_slow_disk(name) {
        return None;
    }

    // An entry of the leader's own term proves that no election has come between its start and its commit.
    let entry = writes(after).find(|entry| {
        let is_newly_committed = now.commit < entry.index && entry.index <= after.commit;
        is_newly_committed && entry.term == after.term
    })?;

    let took_us = now.event.at.saturating_sub(now.append_time(name, entry)?);
    (took_us >= VERY_SLOW_US).then(|| {
        format!(
            "{name} waits {:.1} s for its disk to commit {}, and still leads term {}",
            float(took_us) / 1e6,
            entry.value,
            after.term
        )
    })
}

pub fn log_has_moved(now: &Moment<'_>) -> Option<String> {
    let mut moves = now.observed.moves.iter();
    let last = moves.rfind(|moved| moved.at <= now.event.at)?;
    Some(format!(
        "the log of {} has moved to a fast disk",
        last.server
    ))
}

// A snapshot that carries the configuration

pub fn down_server_misses_snapshot(now: &Moment<'_>) -> Option<String> {
    let (name, leader) = now.leaders().next()?;
    let index = leader.snapshot?;
    let members = members_up_to(now, index)?;

    now.after.iter().find_map(|(down, state)| {
        // A server that has not joined yet knows no voters.
        let is_member = members.contains(down) && !state.voters.is_empty();
        if state.status != Status::Down || !is_member || last_index(state) >= index {
            return None;
        }

        let new = members
            .iter()
            .find(|member| !has_member(state, member))?;
        Some(format!(
            "while {down} is down, {new} joins, and {name} replaces its log up to index {index} by a snapshot"
        ))
    })
}

/// Returns the voters and learners in a snapshot that ends at this index.
fn members_up_to<'a>(now: &Moment<'a>, index: u64) -> Option<Vec<&'a String>> {
    let configurations = now.observed.configurations.iter();
    let members = configurations
        .filter(|configuration| configuration.committed_at.is_some())
        .map(|configuration| &configuration.members)
        .rfind(|members| members.since.is_some_and(|since| since <= index))?;
    Some(members.voters.iter().chain(&members.learners).collect())
}

pub fn snapshot_brings_configuration(now: &Moment<'_>) -> Option<String> {
    let Actor {
        name,
        before,
        after,
    } = now.actor()?;
    let index = after.snapshot?;

    // A snapshot that goes beyond the server's own log must have come from the leader.
    let is_installed = index > last_index(before);
    let was_member = !before.voters.is_empty();
    let is_new = after.snapshot_members != before.members;
    (is_installed && was_member && is_new).then(|| {
        let members = [&after.voters[..], &after.learners[..]].concat();
        format!(
            "{name} installs the snapshot up to index {index}, and learns from it that the members are {}",
            members.join(", ")
        )
    })
}

// Pre-vote, off and on

pub fn returning_server_deposes_leader(now: &Moment<'_>) -> Option<String> {
    let Actor {
        name,
        before,
        after,
    } = now.actor()?;
    if before.role != Role::Leader || after.term == before.term {
        return None;
    }

    let (returning, _) = now.running().find(|(other, state)| {
        state.role == Role::Candidate && state.term >= after.term && was_isolated(now, other)
    })?;
    Some(format!(
        "{returning} returns with term {}, so {name}, the healthy leader of term {}, steps down",
        after.term, before.term
    ))
}

pub fn returning_server_has_kept_term(now: &Moment<'_>) -> Option<String> {
    let Actor {
        name,
        before,
        after,
    } = now.actor()?;
    let stops_asking = before.role == Role::PreCandidate && after.role == Role::Follower;
    if !stops_asking || after.term != before.term || !was_isolated(now, name) {
        return None;
    }

    let (leader, _) = now.leaders().find(|(_, state)| state.term == after.term)?;
    Some(format!(
        "{name} has only asked for pre-votes, so it returns still in term {}, and {leader} stays the leader",
        after.term
    ))
}

/// Returns whether the last cut that has ended was one of this server's links alone.
fn was_isolated(now: &Moment<'_>, name: &String) -> bool {
    let cuts = now.ended_faults().filter(|fault| !fault.cut.is_empty());
    cuts.max_by_key(|fault| fault.to).is_some_and(|fault| {
        let mut links = fault.cut.iter();
        links.all(|(from, to)| from == name || to == name)
    })
}

// The cost of reads, and the lease under clock skew

pub fn log_reads_are_measured(now: &Moment<'_>) -> Option<String> {
    measured_reads(now, "log", "through the log")
}

pub fn index_reads_are_measured(now: &Moment<'_>) -> Option<String> {
    measured_reads(now, "index", "with ReadIndex")
}

pub fn lease_reads_are_measured(now: &Moment<'_>) -> Option<String> {
    measured_reads(now, "lease", "with a lease")
}

/// Describes the speed of reads in a read mode. `manner` is that mode in words. It does not count if a mode that should
/// be faster was slower, as happens if the learner delays links in between.
fn measured_reads(now: &Moment<'_>, read_mode: &str, manner: &str) -> Option<String> {
    let medians = READ_MODES
        .iter()
        .filter_map(|mode| best_median_ms(now, mode));
    if !medians.is_sorted_by(|slower, faster| slower > faster) {
        return None;
    }
    Some(format!(
        "under a read-heavy load, the median read {manner} takes {}",
        latency(best_median_ms(now, read_mode)? * 1000.0)
    ))
}

/// Returns the lowest median so far of the read-heavy loads with the fewest clients. Other clients add delays
/// that can hide the cost of the read mode.
fn best_median_ms(now: &Moment<'_>, read_mode: &str) -> Option<f64> {
    let counts = |measurement: &&Measurement| {
        let (reads, writes) = measurement.reads;
        reads / READS_PER_WRITE_MIN >= writes && measurement.read_mode == read_mode
    };
    let loads = now.observed.measurements.iter().filter(counts);
    let fewest = loads.clone().map(|load| load.clients).min()?;

    loads
        .filter(|load| load.clients == fewest && load.at <= now.event.at)
        .map(|load| load.read_ms)
        .reduce(f64::min)
}

pub fn replaced_leader_has_skewed_clock(now: &Moment<'_>) -> Option<String> {
    let has_wrong_clock = |name: &String| {
        now.faults()
            .any(|fault| fault.kind == "clock" && fault.servers.contains(name))
    };
    let (new, newest) = now.leaders().max_by_key(|(_, state)| state.term)?;
    let (old, _) = now
        .leaders()
        .find(|(name, state)| state.term < newest.term && has_wrong_clock(name))?;
    Some(format!(
        "{new} leads term {}, while {old}, whose clock is skewed, still calls itself leader",
        newest.term
    ))
}

// A membership change that does not bypass the log

/// With the first configuration, these servers would have been a majority of their own. Their side must have a leader,
/// because a follower refuses writes without a partition, too.
pub fn founders_are_in_minority(now: &Moment<'_>) -> Option<String> {
    let founders = &now.observed.configurations.first()?.members;
    now.leaders().find_map(|(name, state)| {
        let on_its_side = |voters: &[String]| {
            let mut side = voters.to_vec();
            side.retain(|voter| !now.is_cut(name, voter));
            side
        };
        let old_majority = on_its_side(&founders.voters);
        let is_minority_now = on_its_side(&state.voters).len() <= state.voters.len() / 2;
        (old_majority.len() > founders.voters.len() / 2 && is_minority_now).then(|| {
            format!(
                "{} are a majority of the first {} voters, but not of the present {}",
                old_majority.join(" and "),
                founders.voters.len(),
                state.voters.len()
            )
        })
    })
}
