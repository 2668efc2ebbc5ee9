//! The charts of an incident, and its alerts. Both use only what monitoring and clients have seen, and never the faults.

use raftlab_common::format::float;
use raftlab_runner::Record;
use raftlab_runner::monitoring::Sample;
use raftlab_scenario::KEY_PREFIX;
use raftlab_viewer::stream::Curve;

pub const REQUESTS: &str = "Successful requests per second";
pub const LEADER: &str = "Who claims to be the leader";
pub const TERM: &str = "Term";
pub const COMMIT: &str = "commitIndex";
pub const ANSWERS: &str = "Who answers monitoring";
pub const VOTERS: &str = "Voters that each server counts";
pub const DISK: &str = "Slowest write to disk";
pub const LOST: &str = "When the lost writes were confirmed";

const SECOND_US: u64 = 1_000_000;

/// Duration above which a write to disk raises an alert, in milliseconds.
const SLOW_WRITE_MS: f64 = 100.0;

/// Number of committed entries that a healthy follower may lack: those of about a second.
const LAG_MAX: u64 = 10;

/// Returns the lines of all charts. The value of a point applies to the time since the point before it.
pub fn curves(record: &Record) -> Vec<Curve> {
    // The single writes of a template begin with its fault, which would then seem to raise the throughput.
    let of_load = record
        .history
        .iter()
        .filter(|request| request.key.starts_with(KEY_PREFIX));
    let successes = of_load.filter(|request| request.is_done());
    let ends: Vec<_> = successes.filter_map(|request| request.end_us).collect();
    let mut curves = vec![per_second(REQUESTS, &ends, record)];

    for name in record.server_names() {
        let samples = samples_of(record, &name);
        let points = |read: fn(&Sample) -> Option<u64>| {
            let point = |sample: &&Sample| (sample.at_us, read(sample).map(float));
            samples.iter().map(point).collect()
        };
        let charts = [
            (LEADER, "", points(|sample| sample.is_leader().then_some(1))),
            (TERM, "", points(|sample| sample.term)),
            (COMMIT, "", points(known_commit)),
            (DISK, "ms", slowest_writes(&samples)),
            (ANSWERS, "", points(|sample| sample.reachable.then_some(1))),
            (VOTERS, "", points(voter_count)),
        ];
        curves.extend(charts.map(|(chart, unit, points)| Curve {
            is_flag: [LEADER, ANSWERS].contains(&chart),
            chart: chart.into(),
            name: name.clone(),
            unit: unit.into(),
            points,
        }));
    }
    curves
}

/// Counts the times that fall into each whole second of a run.
pub fn per_second(chart: &str, times_us: &[u64], record: &Record) -> Curve {
    let seconds: Vec<_> = times_us
        .iter()
        .map(|at_us| at_us.div_ceil(SECOND_US))
        .collect();
    let point = |second| {
        let count = seconds.iter().filter(|other| **other == second).count();
        (second * SECOND_US, Some(float(count as u64)))
    };
    Curve {
        is_flag: false,
        chart: chart.into(),
        name: "clients".into(),
        unit: String::new(),
        points: (1..=record.end_us / SECOND_US).map(point).collect(),
    }
}

fn samples_of<'a>(record: &'a Record, server: &str) -> Vec<&'a Sample> {
    let samples = record.monitoring.samples.iter();
    samples.filter(|sample| sample.server == server).collect()
}

/// Returns a server's commitIndex, or `None` if it has not yet learned it again after a restart.
fn known_commit(sample: &Sample) -> Option<u64> {
    sample.commit.filter(|commit| *commit > 0)
}

/// Returns the number of voters that a server counts, or `None` while it is still joining.
fn voter_count(sample: &Sample) -> Option<u64> {
    let count = sample.voters.as_ref()?.len() as u64;
    (count > 0).then_some(count)
}

/// Returns the slowest write in the second before each sample of a server, in milliseconds.
fn slowest_writes(samples: &[&Sample]) -> Vec<(u64, Option<f64>)> {
    let point = |sample: &&Sample| {
        let ms = sample.fsync_slowest_us.map(|us| float(us) / 1000.0);
        (sample.at_us, ms)
    };
    samples.iter().map(point).collect()
}

/// Returns the last sample of the leader with the highest term.
pub fn newest_leader(record: &Record) -> Option<&Sample> {
    let samples = record.monitoring.samples.iter();
    samples
        .filter(|sample| sample.is_leader())
        .max_by_key(|sample| sample.term)
}

/// Checks that one leader has worked from `since_us` to the end of the run, and that all its voters keep up with it.
/// The error is a clause about the worst thing that is wrong.
pub fn check_health(record: &Record, since_us: u64) -> Result<(), String> {
    let leader = stable_leader(record, since_us)?;

    // In its last sample, each voter must be reachable, have a fast disk, and agree with the leader.
    for voter in leader.voters.iter().flatten() {
        let samples = samples_of(record, voter);
        let Some(last) = samples.last().filter(|sample| sample.reachable) else {
            return Err(format!(
                "{voter} is down, so the cluster tolerates one failure less"
            ));
        };
        let latest_write_ms = slowest_writes(&samples).pop().and_then(|(_, ms)| ms);
        if latest_write_ms.is_some_and(|ms| ms > SLOW_WRITE_MS) {
            return Err(format!("the disk of {voter} is still slow"));
        }
        if last.voters != leader.voters {
            return Err(format!("{voter} and the leader disagree about the voters"));
        }
        let leader_commit = leader.commit.unwrap_or(0);
        if last.commit.unwrap_or(0).abs_diff(leader_commit) > LAG_MAX {
            return Err(format!("{voter} does not commit what the leader commits"));
        }
    }
    Ok(())
}

/// Returns the last sample of the server that has been the only leader from `since_us` to the end of the run. The error
/// says why there is no such server.
fn stable_leader(record: &Record, since_us: u64) -> Result<&Sample, String> {
    let samples = &record.monitoring.samples;
    let watched = &samples[samples.partition_point(|sample| sample.at_us < since_us)..];

    // A round of monitoring samples all servers at the same time. Find the leader of each round, if it has one.
    let mut leader_by_round = Vec::new();
    for round in watched.chunk_by(|a, b| a.at_us == b.at_us) {
        let mut leaders = round.iter().filter(|sample| sample.is_leader());
        leader_by_round.push(leaders.next());
        if leaders.next().is_some() {
            return Err("two servers still claim to lead, so the cluster is still split".into());
        }
    }

    // The last round must have a leader, and every earlier round one of the same term.
    let Some(Some(leader)) = leader_by_round.pop() else {
        return Err("the cluster ends up without a leader".into());
    };
    let is_same =
        |earlier: Option<&Sample>| earlier.is_some_and(|earlier| earlier.term == leader.term);
    if !leader_by_round.into_iter().all(is_same) {
        return Err("the cluster has lost its leader again".into());
    }
    Ok(leader)
}
