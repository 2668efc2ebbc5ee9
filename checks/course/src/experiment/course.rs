//! The experiments of the course.

use raftlab_runner::Record;
use raftlab_runner::judge::ClusterTimeline;
use raftlab_runner::monitoring::roles::leaderless;
use raftlab_workload::operation::Outcome;

use super::{Experiment, Knob};

/// Start of each scenario: the cluster of the lessons.
const UP: &str = "up 3 --check-quorum false --heartbeat-interval 400ms --link-latency 10ms";

impl Experiment {
    /// Returns the experiment of the lesson with this name, if it has one.
    pub fn of(lesson: &str) -> Option<&'static Experiment> {
        match lesson {
            "flapping" => Some(&FLAPPING),
            "pre-vote" => Some(&PRE_VOTE),
            "reads" => Some(&READS),
            "lease" => Some(&LEASE),
            _ => None,
        }
    }
}

#[rustfmt::skip]
const FLAPPING: Experiment = Experiment {
    about: "A client writes for a minute. On all three disks, each fsync takes a random time up to the limit that you set.",
    hint: "A leader sends no heartbeat during an fsync. Try times near the election timeout.",
    columns: Knob {
        name: "Slowest fsync",
        positions: &[("0.1 s", "100ms"), ("0.5 s", "500ms"), ("1 s", "1s"), ("1.5 s", "1500ms"), ("2 s", "2s"), ("3 s", "3s"), ("4 s", "4s"), ("5 s", "5s")],
    },
    rows: Knob {
        name: "Election timeout",
        positions: &[("1 s timeout", "1s"), ("2 s timeout", "2s"), ("5 s timeout", "5s")],
    },
    reasons: &[
        "A leader is silent during an fsync, and a follower times out after 1 to 2 s of silence.",
        "The followers now put up with 2 to 4 s of silence, so only slower fsyncs depose a leader.",
        "The followers wait for longer than the slowest fsync, except in rare runs at 5 s.",
    ],
    prices: &[
        "A crashed leader goes unnoticed for up to 2 s.",
        "A crashed leader goes unnoticed for up to 4 s.",
        "A crashed leader goes unnoticed for up to 10 s.",
    ],
    guaranteed: &[],
    shows_logs: false,
    behaviour: "flapping",
    threshold: 3,
    // With the slowest disks, hardly any election is won. So few changes of leader do not prove that all is well.
    quantities: &[("Elections", elections), ("Changes of leader (elections won)", leader_changes), ("Time without a leader, s", |record| leaderless_ms(record) / 1000)],
    script: |fsync, timeout| format!(
        "{UP} --pre-vote false --disk-io inline --election-timeout {timeout}\n\
         load 1 clients reads 0:1 keys 1 rate 2\n\
         slow-disk n1 1ms jitter {fsync}\n\
         slow-disk n2 1ms jitter {fsync}\n\
         slow-disk n3 1ms jitter {fsync}\n\
         wait 60s\n\
         put x 1"
    ),
};

#[rustfmt::skip]
const PRE_VOTE: Experiment = Experiment {
    about: "A follower is cut off, misses a write, and returns.",
    hint: "The follower's election timer runs out after 1 to 2 s.",
    columns: Knob {
        name: "Time cut off",
        positions: &[("0.1 s", "100ms"), ("0.5 s", "500ms"), ("1 s", "1s"), ("1.5 s", "1500ms"), ("2 s", "2s"), ("4 s", "4s"), ("8 s", "8s")],
    },
    rows: Knob {
        name: "Election",
        positions: &[("Pre-vote off", "false"), ("Pre-vote on", "true")],
    },
    reasons: &[
        "Once its timer runs out, the follower raises its term, and that term deposes the leader.",
        "The follower wins no pre-vote, so it keeps its term, and returns without harm.",
    ],
    prices: &[
        "An election takes one round of messages.",
        "Every election takes two rounds of messages instead of one.",
    ],
    guaranteed: &[],
    shows_logs: false,
    behaviour: "disruption",
    threshold: 1,
    quantities: &[("Leaders deposed", leader_changes), ("Elections", elections), ("Time without a leader, ms", leaderless_ms)],
    script: |absence, pre_vote| format!(
        "{UP} --pre-vote {pre_vote}\n\
         wait 500ms\n\
         isolate follower\n\
         put x 1 to leader\n\
         wait {absence}\n\
         heal\n\
         wait 8s"
    ),
};

#[rustfmt::skip]
const READS: Experiment = Experiment {
    about: "Four clients send one request after the other. A message takes 10 ms, and an fsync 40 ms. With four clients, a request \
            often waits for an earlier fsync, too, so the log is slower than on the slides.",
    hint: "Every write waits for an fsync. Which reads do not?",
    columns: Knob {
        name: "Share of reads",
        positions: &[("10%", "1:9"), ("25%", "1:3"), ("60%", "3:2"), ("75%", "3:1"), ("90%", "9:1"), ("95%", "19:1"), ("100%", "1:0")],
    },
    rows: Knob {
        name: "Way to read",
        positions: &[("Log", "log"), ("ReadIndex", "index"), ("Lease", "lease")],
    },
    reasons: &[
        "A read through the log is as slow as a write, so the share of reads does not matter.",
        "A read skips the fsync, but waits for a round trip. That pays off once most requests are reads.",
        "A read waits for neither the disk nor other servers, so it pays off at a smaller share.",
    ],
    prices: &[
        "Every read costs a log entry and an fsync.",
        "Every read waits for a round of heartbeats.",
        "Reads are correct only while the clocks are.",
    ],
    guaranteed: &[],
    shows_logs: true,
    behaviour: "high throughput",
    threshold: 75,
    quantities: &[
        ("Throughput, requests per second", |record| latencies_ms(record).len() as u64 / LOAD_SECONDS),
        ("Median of all requests, ms", |record| percentile_ms(record, 50)),
        ("p99 (only 1 % take longer), ms", |record| percentile_ms(record, 99)),
    ],
    script: |ratio, mode| format!(
        "{UP} --sync-latency 40ms --read-mode {mode}\n\
         load 4 clients reads {ratio} keys 16\n\
         wait 1s\n\
         wait {LOAD_SECONDS}s"
    ),
};

/// Duration for which reads are measured, after a warm-up.
const LOAD_SECONDS: u64 = 4;

#[rustfmt::skip]
const LEASE: Experiment = Experiment {
    about: "The leader's clock loses a share of each second, and it is cut off at the worst time: just after a heartbeat, \
            with a rival that campaigns as early as it may. After the rival's first write, it gets 20 reads in 2 s.",
    hint: "The slow clock must stretch the lease beyond the next election. A lease that allows for more drift is shorter.",
    columns: Knob {
        name: "Clock drift",
        positions: &[("0%", "100%"), ("10%", "90%"), ("30%", "70%"), ("50%", "50%"), ("60%", "40%"), ("70%", "30%"), ("80%", "20%"), ("95%", "5%")],
    },
    rows: Knob {
        name: "Way to read",
        positions: &[
            ("Lease for 10% drift", "lease --max-clock-drift 10%"),
            ("Lease for 50% drift", "lease --max-clock-drift 50%"),
            ("ReadIndex", "index"),
        ],
    },
    reasons: &[
        "With more drift than it allows for, the lease outlasts the promises of the followers.",
        "This lease is shorter, so only a drift beyond 50% stretches it past the next election.",
        "ReadIndex asks a majority for each read, and never looks at a clock.",
    ],
    prices: &[
        "It trusts the clocks to drift by at most 10%.",
        "The lease is shorter, so it runs out sooner if a heartbeat is late.",
        "Every read waits for a round of heartbeats.",
    ],
    guaranteed: &[2, 4, 8],
    shows_logs: false,
    behaviour: "stale reads",
    threshold: 1,
    quantities: &[("Stale reads, of 20", stale_reads)],
    // The second timeout ends a split vote, which would let the lease run out by luck.
    script: |speed, mode| format!(
        "{UP} --pre-vote false --read-mode {mode}\n\
         move-leader n2\n\
         move-leader n1\n\
         put x 1 to n1\n\
         wait 410ms\n\
         skew n1 {speed}\n\
         isolate n1\n\
         wait 1s\n\
         try timeout n2\n\
         wait 30ms\n\
         try timeout n2\n\
         wait 50ms\n\
         put x 2 to leader as newer\n\
         expect newer done within 2s\n\
         {}",
        "get x to n1\nwait 100ms\n".repeat(20)
    ),
};

/// Returns the number of terms after that of the first leader.
fn elections(record: &Record) -> u64 {
    let events = record.monitoring.events.iter();
    let last_term = events.map(|line| line.event.term).max().unwrap_or(0);
    let leaderships = ClusterTimeline::of(record).leaderships;
    last_term - leaderships.first().map_or(0, |first| first.term)
}

/// Returns the number of elections that were won after the first, even if the same server won again.
fn leader_changes(record: &Record) -> u64 {
    ClusterTimeline::of(record)
        .leaderships
        .len()
        .saturating_sub(1) as u64
}

fn leaderless_ms(record: &Record) -> u64 {
    let outages = leaderless(
        &ClusterTimeline::of(record).leaderships,
        record.stopping_us(),
    );
    outages.iter().map(|outage| outage.us() / 1000).sum()
}

fn stale_reads(record: &Record) -> u64 {
    let old_value = Outcome::Read(Some("1".into()));
    let requests = record.history.iter();
    requests.filter(|read| read.outcome == old_value).count() as u64
}

/// Returns the latencies of the successful requests that began during the last line of the scenario.
fn latencies_ms(record: &Record) -> Vec<u64> {
    let from_us = record.steps.last().map_or(0, |step| step.from_us);
    let done = record.history.iter().filter(|request| request.is_done());
    done.filter(|request| request.start_us >= from_us)
        .filter_map(|request| Some((request.end_us? - request.start_us) / 1000))
        .collect()
}

fn percentile_ms(record: &Record, percent: usize) -> u64 {
    let mut latencies = latencies_ms(record);
    latencies.sort_unstable();
    let rank = latencies.len() * percent / 100;
    latencies.get(rank).copied().unwrap_or(0)
}
