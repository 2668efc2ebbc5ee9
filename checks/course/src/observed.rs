//! Observations of a simulated run, from which goals and hints are computed.

use std::collections::BTreeMap;

use raftlab_runner::judge::configurations::Members;
use raftlab_runner::record::{Change, ChangeKind, Fact};
use raftlab_runner::{Record, Report};
use raftlab_scenario::Fault;
use raftlab_viewer::stream::{Event, ServerState, Stream};
use raftlab_workload::operation::Action;
use serde::Serialize;

/// Defaults of the flags that the goals of the course ask about.
const DEFAULT_FLAGS: [&str; 3] = [
    "--election-timeout=1s",
    "--pre-vote=true",
    "--read-mode=index",
];

/// States of all servers, by name.
pub type States<'a> = BTreeMap<&'a String, &'a ServerState>;

/// The observations of one run. All times are microseconds since its start.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Observed {
    /// Events, with the states of the servers.
    #[cfg_attr(test, ts(type = "Stream"))]
    pub stream: Stream,
    /// Flags of the servers: those of the first start, and then each change.
    pub settings: Vec<Settings>,
    /// Single writes that were confirmed to their clients. The writes of a load are not listed.
    pub confirmed: Vec<ConfirmedWrite>,
    /// Processes that ended abruptly.
    pub crashes: Vec<Incident>,
    /// Logs that were moved to a fast disk.
    pub moves: Vec<Incident>,
    /// Configurations of the cluster, in the order in which they were first seen.
    #[cfg_attr(test, ts(skip))]
    pub configurations: Vec<Configuration>,
    /// Results of the `measure` commands.
    pub measurements: Vec<Measurement>,
}

/// The speed of reads under a load.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Measurement {
    /// Time at which the load ended.
    pub at: u64,
    /// Value of the servers' flag `--read-mode`.
    pub read_mode: String,
    /// Number of clients.
    pub clients: u64,
    /// Ratio of reads to writes.
    pub reads: (u32, u32),
    /// Median latency of a read, in milliseconds.
    pub read_ms: f64,
}

/// Flags with which a server was started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Settings {
    /// Time of the start.
    pub at: u64,
    /// Words of the command line, such as `--read-mode` and `lease`.
    pub flags: Vec<String>,
}

/// A write whose client was told that it is done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct ConfirmedWrite {
    /// Time of the confirmation.
    pub at: u64,
    /// The command in the notation of log entries: `x=1`.
    pub command: String,
}

/// Something that was done to one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(rename = "ServerIncident"))]
pub struct Incident {
    /// Time at which it was done.
    pub at: u64,
    /// Name of the server.
    pub server: String,
}

/// A configuration of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Configuration {
    /// Time at which a server first knew it to be committed. `None` if none ever did.
    pub committed_at: Option<u64>,
    /// Its voters and learners.
    pub members: Members,
}

/// An event, with the states of all servers before and after it.
#[derive(Clone, Copy, Debug)]
pub struct Transition<'a> {
    /// Position of the event in the stream.
    pub position: usize,
    /// The event.
    pub event: &'a Event,
    /// States before the event.
    pub before: &'a States<'a>,
    /// States after the event.
    pub after: &'a States<'a>,
}

impl Observed {
    /// Collects the observations of a judged run. `stream` is the report's stream, or the part of it that matters.
    pub fn new(report: &Report, stream: Stream) -> Observed {
        let record = &report.record;
        let mut observed = Observed {
            settings: settings(record),
            confirmed: confirmed_writes(report),
            crashes: incidents(record, |change| {
                matches!(change.fault(), Some(Fault::Kill(_) | Fault::CutPower(_)))
            }),
            moves: incidents(record, |change| {
                matches!(change.fault(), Some(Fault::MoveLog { .. }))
            }),
            configurations: configurations(record, &stream),
            stream,
            measurements: Vec::new(),
        };
        observed.add_measurements(record);
        observed
    }

    /// Adds the result of each `measure` command, with the read mode of its time.
    fn add_measurements(&mut self, record: &Record) {
        for entry in &record.log {
            let Fact::Measured(measure, sample) = &entry.fact else {
                continue;
            };

            // A simulated restart with another mode can follow in the same microsecond.
            let at = record.since_start(entry.at_us);
            let read_mode = self.flag("--read-mode", at.saturating_sub(1));
            self.measurements.push(Measurement {
                at,
                read_mode: read_mode.unwrap_or_default().into(),
                clients: measure.load.clients.into(),
                reads: measure.load.reads,
                read_ms: sample.read_p50_ms,
            });
        }
    }

    /// Calls `visit` for each event, in order.
    pub(crate) fn for_each_transition(&self, visit: impl FnMut(Transition<'_>)) {
        for_each_transition(&self.stream, visit);
    }

    /// Returns the value that a flag of the servers, such as `--read-mode`, has at the time `at`.
    pub fn flag(&self, name: &str, at: u64) -> Option<&str> {
        let so_far = self.settings.iter().filter(|settings| settings.at <= at);
        let given = so_far.flat_map(|settings| &settings.flags);

        // A value follows its flag after a space or after `=`.
        let words: Vec<_> = DEFAULT_FLAGS
            .into_iter()
            .chain(given.map(String::as_str))
            .flat_map(|flag| flag.split('='))
            .collect();
        let pair = words.windows(2).rfind(|pair| pair[0] == name)?;
        Some(pair[1])
    }
}

fn for_each_transition(stream: &Stream, mut visit: impl FnMut(Transition<'_>)) {
    let mut before = States::from_iter(&stream.initial);
    for (position, event) in stream.events.iter().enumerate() {
        let mut after = before.clone();
        after.extend(&event.after);
        visit(Transition {
            position,
            event,
            before: &before,
            after: &after,
        });
        before = after;
    }
}

fn settings(record: &Record) -> Vec<Settings> {
    let mut settings = vec![Settings {
        at: 0,
        flags: record.setup.flags.clone(),
    }];
    for change in &record.changes {
        if let ChangeKind::Started(flags) = &change.kind {
            settings.push(Settings {
                at: record.since_start(change.at_us),
                flags: flags.clone(),
            });
        }
    }
    settings
}

fn confirmed_writes(report: &Report) -> Vec<ConfirmedWrite> {
    let mut writes = Vec::new();
    for (_, request) in &report.analysis.requests {
        if let Action::Put(value) = &request.action
            && request.is_done()
            && let Some(end_us) = request.end_us
        {
            writes.push(ConfirmedWrite {
                at: report.record.since_start(end_us),
                command: format!("{}={value}", request.key),
            });
        }
    }
    writes.sort_by_key(|write| write.at);
    writes
}

/// Returns the changes of single servers that `is_wanted`.
fn incidents(record: &Record, is_wanted: fn(&Change) -> bool) -> Vec<Incident> {
    let mut incidents = Vec::new();
    for change in record.changes.iter().filter(|change| is_wanted(change)) {
        if let Some(server) = change.server {
            incidents.push(Incident {
                at: record.since_start(change.at_us),
                server: server.to_string(),
            });
        }
    }
    incidents
}

/// Returns the initial configuration, and each other one that a server has reported.
fn configurations(record: &Record, stream: &Stream) -> Vec<Configuration> {
    let founders = (1..=record.setup.initial_voters).map(|number| format!("n{number}"));
    let mut all = vec![Configuration {
        committed_at: Some(0),
        members: Members::initial(founders),
    }];

    let events = record.monitoring.events.iter();
    for members in events.filter_map(|line| Members::of(&line.event)) {
        // The initial configuration has the index 0.
        if let Some(index @ 1..) = members.since
            && all.iter().all(|known| known.members != members)
        {
            all.push(Configuration {
                committed_at: commit_time(stream, &members, index),
                members,
            });
        }
    }
    all
}

/// Returns the time at which a server with the configuration `members` at `index` first knew that it is committed.
fn commit_time(stream: &Stream, members: &Members, index: u64) -> Option<u64> {
    let uses_members = |state: &ServerState| state.voters == members.voters;
    let mut time = None;
    for_each_transition(stream, |Transition { event, before, .. }| {
        for (name, after) in &event.after {
            // A long run leaves out steps, so the server may have gone on to the next configuration in this event.
            let has_used =
                uses_members(after) || before.get(name).copied().is_some_and(uses_members);
            if has_used && after.commit >= index {
                time.get_or_insert(event.at);
            }
        }
    });
    time
}
