//! Figures that follow from the record of a run: leadership, failovers, resources of each server, clients.

use raftlab_common::format::float;
use raftlab_workload::operation::Operation;
use serde::Serialize;

use super::conditions::Conditions;
use super::configurations::{Configuration, configurations};
use super::failovers::{Failover, failovers};
use super::outages::{Outage, outages};
use super::phases::{Phase, Requests, phases};
use crate::monitoring::roles::{Leadership, Observation, Timeline, leaderships};
use crate::monitoring::{Sample, Second, Span};
use crate::record::Record;
use crate::record::fault_windows::{FaultWindow, fault_windows};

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
    /// Figures of each phase of the scenario.
    pub phases: Vec<Phase>,
    /// Single requests, each with the name that `expect` uses for it.
    pub requests: Vec<(String, Operation)>,
    /// Configurations, ordered by their index in the log.
    pub configurations: Vec<Configuration>,
    /// Periods without a working leader, after the first one was elected.
    pub outages: Vec<Outage>,
    /// Minimum election timeout of the servers at the start, in microseconds.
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
    /// Duration of the slowest fsync of the run, in microseconds.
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
    /// Median latency of all successful operations, in microseconds.
    pub p50_us: Option<u64>,
    /// 99th percentile of the latency of all successful operations, in microseconds.
    pub p99_us: Option<u64>,
    /// Longest time for which clients of a load have waited without any success, in microseconds.
    pub longest_pause_us: Option<u64>,
}

impl Analysis {
    /// Derives from the facts of a run what its report shows: who led when, why leaders changed, and all figures.
    pub fn of(record: &Record) -> Analysis {
        let timelines = timelines(record);
        let leaderships = leaderships(&timelines);
        let servers = timelines
            .iter()
            .map(|timeline| server_figures(record, timeline, &leaderships))
            .collect();

        let fault_windows = fault_windows(record);
        let configurations = configurations(record);
        let election_timeout_us = record.election_timeout_us(record.start_us);
        let failovers = failovers(
            &Conditions::new(record, &leaderships, &fault_windows),
            &leaderships,
            &fault_windows,
        );

        // A scenario's expectations refer to its single requests, so all are kept. Of a run that a person controls,
        // only the first ones are shown.
        let mut requests = record.requests();
        if record.setup.scenario.is_none() {
            requests.truncate(REQUESTS_MAX);
        }

        let mut analysis = Analysis {
            phases: phases(record, &leaderships),
            timelines,
            leaderships,
            fault_windows,
            failovers,
            servers,
            clients: clients(record),
            requests,
            configurations,
            outages: Vec::new(),
            election_timeout_us,
        };

        // The outages are derived from the other results, so they come last.
        analysis.outages = outages(record, &analysis);
        analysis
    }

    /// Returns what the faults have done to the cluster at each moment.
    pub(super) fn conditions<'a>(&'a self, record: &'a Record) -> Conditions<'a> {
        Conditions::new(record, &self.leaderships, &self.fault_windows)
    }

    /// Returns the length of the longest outage in microseconds, or 0 if there was none.
    pub fn longest_outage_us(&self) -> u64 {
        self.outages
            .iter()
            .map(|outage| outage.span.us())
            .max()
            .unwrap_or(0)
    }

    /// Returns the outage in which the run ends, or in which a running cluster is.
    pub fn final_outage(&self, record: &Record) -> Option<&Outage> {
        self.outages.last().filter(|outage| outage.is_final(record))
    }

    /// Returns the longest outage that has ended, if it is worth telling.
    pub fn longest_past_outage(&self, record: &Record) -> Option<&Outage> {
        let outages = self.outages.iter();
        let past = outages.filter(|outage| outage.is_notable(record) && !outage.is_final(record));
        past.max_by_key(|outage| outage.span.us())
    }

    /// Returns the latest request that was sent under this name.
    pub fn request(&self, name: &str) -> Option<&Operation> {
        self.requests
            .iter()
            .rfind(|(named, _)| named == name)
            .map(|(_, request)| request)
    }
}

/// Returns the roles of all servers over time.
pub(super) fn timelines(record: &Record) -> Vec<Timeline> {
    let names = record.server_names();
    names
        .iter()
        .map(|server| timeline(record, server))
        .collect()
}

/// Returns the roles of a server over time. Besides events and samples, it uses the recorded
/// starts and ends of the server's process.
fn timeline(record: &Record, server: &str) -> Timeline {
    let mut observations = Vec::new();
    for change in record.changes.iter().filter(|change| change.is_at(server)) {
        if change.is_down() {
            observations.push(Observation::Ended(change.at_us));
        } else if change.is_start() {
            observations.push(Observation::Started(change.at_us));
        }
    }
    observations.extend(record.events_of(server).filter_map(Observation::of_event));
    observations.extend(record.samples_of(server).map(Observation::Sample));

    let span = Span {
        from_us: record.start_us,
        until_us: record.end_us,
    };
    Timeline::new(server, span, observations)
}

fn server_figures(
    record: &Record,
    timeline: &Timeline,
    leaderships: &[Leadership],
) -> ServerFigures {
    let server = &timeline.server;
    let (answers, unanswered): (Vec<&Sample>, Vec<&Sample>) = record
        .samples_of(server)
        .partition(|sample| sample.reachable);
    let own_leaderships: Vec<_> = leaderships
        .iter()
        .filter(|led| led.server == *server)
        .collect();

    let readings = |read: fn(&Sample) -> Option<u64>| -> Vec<u64> {
        answers.iter().copied().filter_map(read).collect()
    };
    let fsyncs = readings(|sample| sample.fsync_slowest_us);
    let memory = readings(|sample| sample.rss_bytes);

    ServerFigures {
        server: server.clone(),
        restarts: timeline.starts.len(),
        terms_led: own_leaderships.iter().map(|led| led.term).collect(),
        led_us: own_leaderships.iter().map(|led| led.span.us()).sum(),
        fsync_max_us: fsyncs.into_iter().max(),
        rss_first: memory.first().copied(),
        rss_last: memory.last().copied(),
        rss_slope: memory_growth_per_hour(record, timeline, &answers),
        cpu_seconds: total(answers.iter().filter_map(|sample| sample.cpu_seconds)),
        commit: answers.last().and_then(|sample| sample.commit),
        unanswered: unanswered.len(),
    }
}

/// Returns the growth of a server's resident memory during its longest incarnation, in bytes per hour.
fn memory_growth_per_hour(
    record: &Record,
    timeline: &Timeline,
    answers: &[&Sample],
) -> Option<f64> {
    let incarnations = timeline.incarnations();
    let longest = incarnations.into_iter().max_by_key(|span| span.us())?;

    let mut points = Vec::new();
    for sample in answers {
        if let Some(bytes) = sample.rss_bytes
            && longest.covers(sample.at_us)
        {
            points.push((record.seconds(sample.at_us), float(bytes)));
        }
    }
    let bytes_per_second = slope(&points)?;
    Some(bytes_per_second * 3600.0)
}

/// Returns the total of a counter that starts again from 0 with each incarnation.
pub fn total(readings: impl Iterator<Item = f64>) -> f64 {
    let mut total = 0.0;
    let mut previous = 0.0;
    for reading in readings {
        let has_restarted = reading < previous;
        total += if has_restarted {
            reading
        } else {
            reading - previous
        };
        previous = reading;
    }
    total
}

/// Returns the slope of the linear regression; `None` for fewer than ten points.
pub fn slope(points: &[(f64, f64)]) -> Option<f64> {
    if points.len() < 10 {
        return None;
    }
    let count = float(points.len() as u64);
    let mean_x = points.iter().map(|(x, _)| x).sum::<f64>() / count;
    let mean_y = points.iter().map(|(_, y)| y).sum::<f64>() / count;

    let mut covariance = 0.0;
    let mut variance = 0.0;
    for (x, y) in points {
        covariance += (x - mean_x) * (y - mean_y);
        variance += (x - mean_x).powi(2);
    }
    (variance > 0.0).then(|| covariance / variance)
}

fn clients(record: &Record) -> Clients {
    let load = &record.monitoring.load;
    let sum = |read: fn(&Second) -> u64| load.iter().map(read).sum();

    let requests = Requests::of(record, Span::new(record.start_us, record.end_us));

    let observed_pauses = pauses(record)
        .into_iter()
        .flat_map(|pause| record.observed_parts(pause));

    Clients {
        seconds: load.len(),
        done: sum(|second| second.done),
        failed: sum(|second| second.failed),
        unknown: sum(|second| second.unknown),
        done_max: load.iter().map(|second| second.done).max().unwrap_or(0),
        p50_us: requests.p50_us,
        p99_us: requests.p99_us,
        longest_pause_us: observed_pauses.map(Span::us).max(),
    }
}

/// Returns the periods between two successful operations in which clients of a load were trying. A time in which they sent
/// nothing, because of their rate or because no load was running, does not count.
fn pauses(record: &Record) -> Vec<Span> {
    let done = record
        .history
        .iter()
        .filter(|operation| operation.is_done());
    let mut successes: Vec<u64> = done.filter_map(|operation| operation.end_us).collect();
    successes.sort_unstable();

    // There is a possible pause before each success, and one after the last.
    let mut pauses: Vec<Option<Span>> = vec![None; successes.len() + 1];
    for operation in &record.history {
        let Some(end_us) = operation.end_us.or(operation.gave_up_us) else {
            continue;
        };
        if record.request_names.contains_key(&operation.client) {
            continue;
        }

        let first = successes.partition_point(|at_us| *at_us <= operation.start_us);
        let last = successes.partition_point(|at_us| *at_us < end_us);
        for (position, pause) in pauses.iter_mut().enumerate().take(last + 1).skip(first) {
            let previous_us = position
                .checked_sub(1)
                .map_or(0, |previous| successes[previous]);
            let from_us = operation.start_us.max(previous_us);
            let until_us = successes
                .get(position)
                .map_or(end_us, |next_us| end_us.min(*next_us));

            let known = pause.unwrap_or(Span::new(from_us, until_us));
            *pause = Some(Span::new(
                known.from_us.min(from_us),
                known.until_us.max(until_us),
            ));
        }
    }
    pauses.into_iter().flatten().collect()
}
