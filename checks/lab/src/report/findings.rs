//! Figures derived from the files of a run: leadership, failovers, resources of each server, clients, configurations.

use raftlab_observe::roles::{Leadership, Timeline, leaderless, leaderships};
use raftlab_observe::{Sample, Second, Span};
use raftlab_units::format::float;

use super::configurations::{Configuration, configurations};
use super::failovers::{Failover, failovers};
use crate::run::fault_windows::{FaultWindow, fault_windows};
use crate::run::read::Run;
use crate::run::roles::timelines;

/// Default of `--election-timeout`, in microseconds.
const ELECTION_TIMEOUT_US: u64 = 1_000_000;

/// Everything that is derived from a [`Run`].
#[derive(Debug)]
pub struct Findings {
    /// Role and term of each server over time.
    pub timelines: Vec<Timeline>,
    /// All leaderships, ordered by start.
    pub leaderships: Vec<Leadership>,
    /// Periods in which faults were in force.
    pub fault_windows: Vec<FaultWindow>,
    /// Changes of leader, each with its cause.
    pub failovers: Vec<Failover>,
    /// Figures of each server.
    pub servers: Vec<ServerFigures>,
    /// Figures of the clients' load.
    pub clients: Clients,
    /// Configurations, ordered by their index in the log.
    pub configurations: Vec<Configuration>,
    /// Total time with a leader, in microseconds.
    pub led_us: u64,
    /// Longest period without a leader, after the first leader was elected. `None` if there is no such period.
    pub leaderless: Option<Span>,
    /// Minimum election timeout of the servers, in microseconds.
    pub election_timeout_us: u64,
}

/// Figures of one server.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServerFigures {
    /// Name of the server.
    pub server: String,
    /// Number of restarts.
    pub restarts: usize,
    /// Terms in which the server led.
    pub terms_led: Vec<u64>,
    /// Total time as leader, in microseconds.
    pub led_us: u64,
    /// Median of the sampled median fsync latencies, in microseconds.
    pub fsync_p50_us: Option<u64>,
    /// Median of the sampled 99th percentiles of the fsync latency, in microseconds.
    pub fsync_p99_us: Option<u64>,
    /// Highest sampled 99th percentile of the fsync latency, in microseconds.
    pub fsync_max_us: Option<u64>,
    /// Resident memory in the first sample, in bytes.
    pub rss_first: Option<u64>,
    /// Resident memory in the last sample, in bytes.
    pub rss_last: Option<u64>,
    /// Growth of resident memory during the server's longest incarnation, in bytes per hour (linear regression).
    pub rss_slope: Option<f64>,
    /// Total CPU time of all incarnations, in seconds.
    pub cpu_seconds: f64,
    /// commitIndex in the last sample.
    pub commit: Option<u64>,
    /// Number of samples without an answer.
    pub unanswered: usize,
}

/// Figures of the clients' load.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Clients {
    /// Number of seconds with load.
    pub seconds: usize,
    /// Number of successful operations.
    pub done: u64,
    /// Number of failed operations.
    pub failed: u64,
    /// Number of operations with an unknown outcome.
    pub unknown: u64,
    /// Highest number of successful operations in one second.
    pub done_max: u64,
    /// Number of seconds without a successful operation.
    pub idle: usize,
    /// Median over all seconds of the median latency in a second, in microseconds.
    pub p50_us: Option<u64>,
    /// Median over all seconds of the 99th percentile of the latency in a second, in microseconds.
    pub p99_us: Option<u64>,
    /// Highest 99th percentile of the latency in any second, in microseconds.
    pub p99_max_us: Option<u64>,
}

impl Findings {
    /// Derives everything from a run.
    pub fn of(run: &Run) -> Findings {
        let timelines = timelines(run);
        let (leaderships, fault_windows) = (leaderships(&timelines), fault_windows(run));
        let election_timeout_us = election_timeout_us(run);
        let gaps = leaderless(&leaderships, run.end_us);
        let since_first =
            leaderships.first().map_or(0, |first| run.end_us.saturating_sub(first.span.from_us));
        let configurations = configurations(run);
        Findings {
            failovers: failovers(run, &leaderships, &fault_windows, &configurations, election_timeout_us),
            servers: timelines.iter().map(|own| server_figures(run, own, &leaderships)).collect(),
            clients: clients(run),
            configurations,
            led_us: since_first - gaps.iter().map(|gap| gap.us()).sum::<u64>(),
            leaderless: gaps.into_iter().max_by_key(|gap| gap.us()),
            election_timeout_us,
            timelines,
            leaderships,
            fault_windows,
        }
    }
}

/// Returns the election timeout in the flags of the servers, or the default, in microseconds.
fn election_timeout_us(run: &Run) -> u64 {
    let flags = run.document.iter().flat_map(|document| &document.node_flags);
    let words: Vec<&str> = flags.flat_map(|flag| flag.split([' ', '='])).collect();
    let at = words.iter().position(|word| *word == "--election-timeout");
    let timeout = at.and_then(|at| raftlab_units::duration(words.get(at + 1)?).ok());
    timeout.map_or(ELECTION_TIMEOUT_US, raftlab_units::micros)
}

fn server_figures(run: &Run, timeline: &Timeline, leaderships: &[Leadership]) -> ServerFigures {
    let samples: Vec<&Sample> = run.samples.iter().filter(|own| own.server == timeline.server).collect();
    let answers: Vec<&&Sample> = samples.iter().filter(|own| own.reachable).collect();
    let led = || leaderships.iter().filter(|own| own.server == timeline.server);
    let longest = timeline.incarnations().into_iter().max_by_key(|own| own.us());
    let in_longest = answers.iter().filter(|own| longest.is_some_and(|span| span.covers(own.at_us)));
    let memory: Vec<(f64, f64)> =
        in_longest.filter_map(|own| Some((run.seconds(own.at_us), float(own.rss_bytes?)))).collect();
    let all =
        |read: fn(&Sample) -> Option<u64>| answers.iter().filter_map(|own| read(own)).collect::<Vec<_>>();
    // A server reports 0 until its first fsync.
    let fsyncs = |read| all(read).into_iter().filter(|took| *took > 0).collect::<Vec<u64>>();
    ServerFigures {
        server: timeline.server.clone(),
        restarts: timeline.starts.len(),
        terms_led: led().map(|own| own.term).collect(),
        led_us: led().map(|own| own.span.us()).sum(),
        fsync_p50_us: median(fsyncs(|own| own.fsync_p50_us)),
        fsync_p99_us: median(fsyncs(|own| own.fsync_p99_us)),
        fsync_max_us: all(|own| own.fsync_p99_us).into_iter().max(),
        rss_first: all(|own| own.rss_bytes).first().copied(),
        rss_last: all(|own| own.rss_bytes).last().copied(),
        rss_slope: slope(&memory).map(|bytes_per_second| bytes_per_second * 3600.0),
        cpu_seconds: total(answers.iter().filter_map(|own| own.cpu_seconds)),
        commit: answers.last().and_then(|own| own.commit),
        unanswered: samples.len() - answers.len(),
    }
}

/// Returns the total of a counter that starts again from 0 with each incarnation.
pub fn total(readings: impl Iterator<Item = f64>) -> f64 {
    let (total, _) = readings.fold((0.0, 0.0), |(total, before), now| {
        (total + if now < before { now } else { now - before }, now)
    });
    total
}

fn median(mut values: Vec<u64>) -> Option<u64> {
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

/// Returns the slope of the linear regression; `None` for fewer than ten points.
pub fn slope(points: &[(f64, f64)]) -> Option<f64> {
    if points.len() < 10 {
        return None;
    }
    let count = float(points.len() as u64);
    let (x, y) = points.iter().fold((0.0, 0.0), |sum, point| (sum.0 + point.0, sum.1 + point.1));
    let (x, y) = (x / count, y / count);
    let (over, under) = points.iter().fold((0.0, 0.0), |(over, under), point| {
        (over + (point.0 - x) * (point.1 - y), under + (point.0 - x).powi(2))
    });
    (under > 0.0).then(|| over / under)
}

fn clients(run: &Run) -> Clients {
    let sum = |read: fn(&Second) -> u64| run.load.iter().map(read).sum();
    let latencies = |read: fn(&Second) -> u64| {
        run.load.iter().filter(|own| own.done > 0).map(read).filter(|took| *took > 0).collect::<Vec<_>>()
    };
    Clients {
        seconds: run.load.len(),
        done: sum(|own| own.done),
        failed: sum(|own| own.failed),
        unknown: sum(|own| own.unknown),
        done_max: run.load.iter().map(|own| own.done).max().unwrap_or(0),
        idle: run.load.iter().filter(|own| own.done == 0).count(),
        p50_us: median(latencies(|own| own.p50_us)),
        p99_us: median(latencies(|own| own.p99_us)),
        p99_max_us: latencies(|own| own.p99_us).into_iter().max(),
    }
}
