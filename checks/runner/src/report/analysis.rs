//! Figures that follow from the record of a run: leadership, failovers, resources of each server, clients.

use raftlab_node::operation::Operation;
use raftlab_observe::roles::{Leadership, Observation, Timeline, leaderless, leaderships};
use raftlab_observe::{Sample, Second, Span};
use raftlab_units::format::float;
use serde::Serialize;

use super::configurations::{Configuration, configurations};
use super::failovers::{Failover, failovers};
use crate::record::fault_windows::{FaultWindow, fault_windows};
use crate::record::{Change, Record};
use crate::simulated::spec;

/// Maximum number of single requests that are shown of a run without a scenario.
const REQUESTS_MAX: usize = 50;

/// Everything that is derived from a [`Record`].
#[derive(Debug)]
pub struct Analysis {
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
    /// Single requests, each with the name that `expect` uses for it.
    pub requests: Vec<(String, Operation)>,
    /// Configurations, ordered by their index in the log.
    pub configurations: Vec<Configuration>,
    /// Total time with a leader, in microseconds.
    pub led_us: u64,
    /// Longest period without a leader after the first leader was elected, in microseconds.
    pub longest_leaderless_us: u64,
    /// Minimum election timeout of the servers, in microseconds.
    pub election_timeout_us: u64,
}

/// Figures of one server.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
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
    /// Longest time without a successful operation of any client, in microseconds.
    pub longest_pause_us: Option<u64>,
}

impl Analysis {
    /// Derives everything from a record.
    pub fn of(record: &Record) -> Analysis {
        let timelines: Vec<_> = record
            .server_names()
            .iter()
            .map(|server| timeline(record, server))
            .collect();
        let (leaderships, fault_windows) = (leaderships(&timelines), fault_windows(record));
        let election_timeout_us = spec::election_timeout_us(&record.setup.flags);
        let gaps = leaderless(&leaderships, record.end_us);
        let since_first = leaderships
            .first()
            .map_or(0, |first| record.end_us.saturating_sub(first.span.from_us));
        let (configurations, mut requests) = (configurations(record), record.requests());
        if record.setup.scenario.is_none() {
            requests.truncate(REQUESTS_MAX);
        }
        Analysis {
            failovers: failovers(
                record,
                &leaderships,
                &fault_windows,
                &configurations,
                election_timeout_us,
            ),
            servers: timelines
                .iter()
                .map(|timeline| server_figures(record, timeline, &leaderships))
                .collect(),
            clients: clients(record),
            requests,
            configurations,
            led_us: since_first.saturating_sub(gaps.iter().map(|gap| gap.us()).sum()),
            longest_leaderless_us: gaps.into_iter().map(Span::us).max().unwrap_or(0),
            election_timeout_us,
            timelines,
            leaderships,
            fault_windows,
        }
    }

    /// Returns the latest request that was sent under this name.
    pub fn request(&self, name: &str) -> Option<&Operation> {
        self.requests
            .iter()
            .rfind(|(named, _)| named == name)
            .map(|(_, request)| request)
    }
}

/// Returns the roles of a server over time. Unlike a diagnosis, a report knows when its process was down.
fn timeline(record: &Record, server: &str) -> Timeline {
    let observe = |change: &Change| {
        let started = change
            .is_start()
            .then_some(Observation::Started(change.at_us));
        change
            .is_down()
            .then_some(Observation::Ended(change.at_us))
            .or(started)
    };
    let changes = record
        .changes
        .iter()
        .filter(|change| change.is_at(server))
        .filter_map(observe);
    let events = record
        .monitoring
        .events
        .iter()
        .filter(|line| line.event.server == server)
        .filter_map(Observation::of_event);
    let samples = record
        .monitoring
        .samples
        .iter()
        .filter(|sample| sample.server == server)
        .map(Observation::Sample);
    let span = Span {
        from_us: record.start_us,
        until_us: record.end_us,
    };
    Timeline::new(server, span, changes.chain(events).chain(samples).collect())
}

fn server_figures(
    record: &Record,
    timeline: &Timeline,
    leaderships: &[Leadership],
) -> ServerFigures {
    let samples: Vec<&Sample> = record
        .monitoring
        .samples
        .iter()
        .filter(|sample| sample.server == timeline.server)
        .collect();
    let answers: Vec<&&Sample> = samples.iter().filter(|sample| sample.reachable).collect();
    let led = || {
        leaderships
            .iter()
            .filter(|led| led.server == timeline.server)
    };
    let longest = timeline
        .incarnations()
        .into_iter()
        .max_by_key(|span| span.us());
    let in_longest = answers
        .iter()
        .filter(|sample| longest.is_some_and(|span| span.covers(sample.at_us)));
    let memory: Vec<(f64, f64)> = in_longest
        .filter_map(|sample| Some((record.seconds(sample.at_us), float(sample.rss_bytes?))))
        .collect();
    let all = |read: fn(&Sample) -> Option<u64>| {
        answers
            .iter()
            .filter_map(|sample| read(sample))
            .collect::<Vec<_>>()
    };
    // A server reports 0 until its first fsync.
    let fsyncs = |read| {
        all(read)
            .into_iter()
            .filter(|took| *took > 0)
            .collect::<Vec<u64>>()
    };
    ServerFigures {
        server: timeline.server.clone(),
        restarts: timeline.starts.len(),
        terms_led: led().map(|led| led.term).collect(),
        led_us: led().map(|led| led.span.us()).sum(),
        fsync_p50_us: median(fsyncs(|sample| sample.fsync_p50_us)),
        fsync_p99_us: median(fsyncs(|sample| sample.fsync_p99_us)),
        fsync_max_us: all(|sample| sample.fsync_p99_us).into_iter().max(),
        rss_first: all(|sample| sample.rss_bytes).first().copied(),
        rss_last: all(|sample| sample.rss_bytes).last().copied(),
        rss_slope: slope(&memory).map(|bytes_per_second| bytes_per_second * 3600.0),
        cpu_seconds: total(answers.iter().filter_map(|sample| sample.cpu_seconds)),
        commit: answers.last().and_then(|sample| sample.commit),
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
    let (x, y) = points
        .iter()
        .fold((0.0, 0.0), |sum, point| (sum.0 + point.0, sum.1 + point.1));
    let (x, y) = (x / count, y / count);
    let (over, under) = points.iter().fold((0.0, 0.0), |(over, under), point| {
        (
            over + (point.0 - x) * (point.1 - y),
            under + (point.0 - x).powi(2),
        )
    });
    (under > 0.0).then(|| over / under)
}

fn clients(record: &Record) -> Clients {
    let load = &record.monitoring.load;
    let done = record
        .history
        .iter()
        .filter(|operation| operation.is_done());
    let mut ends: Vec<u64> = done.filter_map(|operation| operation.end_us).collect();
    ends.sort_unstable();
    let sum = |read: fn(&Second) -> u64| load.iter().map(read).sum();
    let latencies = |read: fn(&Second) -> u64| {
        load.iter()
            .filter(|second| second.done > 0)
            .map(read)
            .filter(|took| *took > 0)
            .collect::<Vec<_>>()
    };
    Clients {
        seconds: load.len(),
        done: sum(|second| second.done),
        failed: sum(|second| second.failed),
        unknown: sum(|second| second.unknown),
        done_max: load.iter().map(|second| second.done).max().unwrap_or(0),
        idle: load.iter().filter(|second| second.done == 0).count(),
        p50_us: median(latencies(|second| second.p50_us)),
        p99_us: median(latencies(|second| second.p99_us)),
        p99_max_us: latencies(|second| second.p99_us).into_iter().max(),
        longest_pause_us: ends.windows(2).map(|two| two[1] - two[0]).max(),
    }
}
