//! The story of a run as a stream of events, for the viewer.
//!
//! The steps of the servers come from the replayed journals. This file adds the faults, the requests that a scenario
//! names, the measurements, and the checks.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_judge::journals::Outages;
use raftlab_node::operation::{Action, Operation, Outcome};
use raftlab_node::role::Role;
use raftlab_observe::{Sample, Second};
use raftlab_scenario::Fault;
use raftlab_units::format::float;
use raftlab_viewer::Verdict;
use raftlab_viewer::stream::{
    self, Badge, Curve, Detail, Event, Kind, Mark, Request, ServerState, Status, Stream, Unit,
};

use super::followed::{followed, results};
use super::text::Section;
use super::{Replay, Report};
use crate::record::Change;
use crate::record::fault_windows::{FaultKind, FaultWindow};

/// Maximum number of events. In a longer list, only elections, faults, truncations and requests stay.
const EVENTS_MAX: usize = 2000;

/// Maximum number of points in a curve. In a longer curve, each point shows the highest of several values.
const POINTS_MAX: usize = 400;

/// Maximum number of lines of evidence in the page. `raftlab report` prints all of them.
const LINES_MAX: usize = 1000;

impl Report {
    /// Returns the events of the run as the viewer shows them. The run need not be finished.
    pub fn stream(&self) -> Stream {
        let (record, verdict) = (&self.record, &self.verdict);
        let mut events = events(self);
        // A server that was proposed, but never started, is not part of the story.
        let has_run = |server: &String| events.iter().any(|event| event.after.contains_key(server));
        let servers: Vec<String> = record.server_names().into_iter().filter(has_run).collect();
        let down = ServerState {
            status: Status::Down,
            ..ServerState::default()
        };
        let mut initial: BTreeMap<_, _> = servers
            .iter()
            .map(|server| (server.clone(), down.clone()))
            .collect();
        // The story begins when the first servers are running.
        let starts = events
            .iter()
            .take_while(|event| event.kind == Kind::Restart)
            .count();
        initial.extend(events.drain(..starts).flat_map(|event| event.after));
        let scenario = record.setup.scenario.as_ref();
        let title = scenario
            .map_or("a live cluster", |scenario| &scenario.name)
            .to_string();
        let mut paragraphs = scenario
            .iter()
            .flat_map(|scenario| scenario.about.split("\n\n"))
            .map(|text| text.replace('\n', " "));
        // The headline is that of the scenario, or else the first violation.
        let (headline, badge) = match paragraphs.next().filter(|text| !text.is_empty()) {
            None if verdict.verdict == Verdict::Violated => {
                (verdict.headline.clone(), verdict.also_failed.join(", "))
            }
            headline => (headline.unwrap_or_else(|| title.clone()), verdict.summary()),
        };
        // The verdict of a good run names the results itself.
        let results = results(record, &self.analysis, self.replay.as_ref()).into_iter();
        let results = results
            .filter(|_| verdict.verdict != Verdict::Verified)
            .map(|text| text + ".");
        let mut stream = Stream {
            loop_start: None,
            schema: stream::SCHEMA.to_string(),
            title,
            verdict: Some(Badge {
                name: verdict.verdict,
                text: badge,
            }),
            summary: [headline].into_iter().chain(results).collect(),
            about: paragraphs.collect::<Vec<_>>().join(" "),
            unit: Unit::Us,
            focus: focus(self, &events),
            initial,
            servers,
            in_flight: Vec::new(),
            events,
            faults: self
                .analysis
                .fault_windows
                .iter()
                .map(|window| fault(self, window))
                .collect(),
            curves: curves(self),
            notes: notes(self),
            details: details(self),
            ending: None,
        };
        set_status(&mut stream);
        if stream.events.len() > EVENTS_MAX
            && self
                .replay
                .as_ref()
                .is_none_or(|replay| replay.events.all_from.is_none())
        {
            shorten(&mut stream.events);
            let left = "Only elections, faults, the commits around them, deleted entries and single requests of \
                        clients are shown.";
            stream.notes.push(left.to_string());
        }
        stream.curves.iter_mut().for_each(thin);
        stream
    }
}

/// Returns faults, requests and the steps of the servers, in order, with times since the start of the run.
fn events(report: &Report) -> Vec<Event> {
    let (record, replayed) = (
        &report.record,
        report.replay.as_ref().map(|replay| &replay.events),
    );
    // Starts already have events. Faults come first in the list, so that at equal times they precede their effects.
    let changes = record
        .changes
        .iter()
        .enumerate()
        .filter(|(_, change)| !change.is_start());
    let mut events: Vec<_> = changes
        .map(|(at, change)| (change.fault(), change_event(report, at, change)))
        .collect();
    let requests = report
        .analysis
        .requests
        .iter()
        .flat_map(|(_, request)| request_events(report, request));
    let steps = replayed
        .iter()
        .flat_map(|events| events.list.iter().cloned());
    events.extend(requests.chain(steps).map(|event| (None, event)));
    events.sort_by_key(|(_, event)| event.at);
    link_faults(
        &mut events,
        replayed.map_or(&Outages::default(), |replayed| &replayed.outages),
    );
    let mut events: Vec<_> = events.into_iter().map(|(_, event)| event).collect();
    // Add no end event while the cluster runs: the page appends later events to those that it has.
    let end = replayed
        .and_then(|events| events.end.clone())
        .filter(|_| record.is_ended());
    events.extend(end.map(|end| Event {
        at: record.end_us,
        ..end
    }));
    for event in &mut events {
        event.at = record.since_start(event.at);
    }
    if report.replay.as_ref().is_some_and(Replay::is_cut_short) {
        // Faults and requests continue after the replay has ended, but the servers would stay in their old states.
        let replayed_us = events
            .iter()
            .rfind(|event| !event.after.is_empty())
            .map_or(0, |event| event.at);
        events.retain(|event| event.at <= replayed_us);
    }
    events
}

/// Returns remarks on what the story leaves out, and on where it comes from.
fn notes(Report { record, replay, .. }: &Report) -> Vec<String> {
    let mut notes = Vec::new();
    if replay.as_ref().is_some_and(|replay| replay.events.is_brief) {
        notes.push("Heartbeats and most of the clients' writes are left out.".to_string());
    }
    if let Some(system) = &record.setup.system {
        notes.push(format!(
            "The servers are {system}. The entries come from their disks, and the times from their logs."
        ));
    }
    if replay.as_ref().is_some_and(Replay::is_cut_short) {
        notes.push(
            "The journals could not be replayed to their end, so the story ends early.".to_string(),
        );
    }
    notes
}

/// Keeps the most important events, and the last one. Each one also shows the changes of the events that were removed
/// before it.
fn shorten(events: &mut Vec<Event>) {
    let is_commit = |event: &Event| event.mark == Some(Mark::Commit);
    let faults = events
        .iter()
        .enumerate()
        .filter(|(_, event)| event.mark == Some(Mark::Fault));
    let kept: BTreeSet<_> = faults
        .flat_map(|(fault, _)| {
            let (before, after) = events.split_at(fault);
            [
                before.iter().rposition(is_commit),
                after.iter().position(is_commit).map(|at| fault + at),
            ]
        })
        .flatten()
        .chain(events.len().checked_sub(1))
        .collect();
    let (mut changed, mut places) = (BTreeMap::new(), 0..);
    events.retain_mut(|event| {
        changed.append(&mut event.after);
        let is_kept = places.next().is_some_and(|place| kept.contains(&place))
            || matches!(
                event.mark,
                Some(Mark::Election | Mark::Fault | Mark::Violation)
            )
            || matches!(
                event.kind,
                Kind::Truncate | Kind::Role | Kind::Crash | Kind::Restart | Kind::Fault
            )
            || event.request.is_some();
        if is_kept {
            event.after = std::mem::take(&mut changed);
            event.sent.clear();
        }
        is_kept
    });
}

/// Reduces the number of points in a curve, by keeping the highest value of each group.
fn thin(curve: &mut Curve) {
    let size = curve.points.len().div_ceil(POINTS_MAX).max(1);
    let highest = |points: &[(u64, Option<f64>)]| {
        let values = points.iter().filter_map(|(_, value)| *value);
        (points[0].0, values.reduce(f64::max))
    };
    curve.points = curve.points.chunks(size).map(highest).collect();
}

/// Returns the time that the viewer shows first: the first violation, the first truncation, the first election after a
/// fault, the first fault, or the first confirmed write. If the run has measurements, its faults only prepare them.
fn focus(report: &Report, events: &[Event]) -> Option<u64> {
    let violated = events.iter().find(|event| event.violation.is_some());
    let truncated = events.iter().find(|event| event.kind == Kind::Truncate);
    let mut after_fault = events
        .iter()
        .skip_while(|event| event.mark != Some(Mark::Fault))
        .peekable();
    let fault = after_fault.peek().copied();
    let elected = after_fault.find(|event| event.mark == Some(Mark::Election));
    let failed = elected
        .or(fault)
        .filter(|_| report.record.measured.rows.is_empty());
    let writes = report
        .analysis
        .requests
        .iter()
        .filter(|(_, request)| request.outcome == Outcome::Done);
    let written = writes
        .filter_map(|(_, write)| write.end_us)
        .min()
        .map(|at_us| report.record.since_start(at_us));
    violated
        .or(truncated)
        .or(failed)
        .map(|event| event.at)
        .or(written)
}

fn event(at: u64, kind: Kind, server: Option<String>, label: String) -> Event {
    Event {
        at,
        kind,
        server,
        label,
        ..Event::default()
    }
}

fn change_event(report: &Report, index: usize, change: &Change) -> Event {
    let kind = if change.is_down() {
        Kind::Crash
    } else {
        Kind::Fault
    };
    let consequence = followed(&report.record, &report.analysis, index);
    let label = match change.fault() {
        Some(Fault::Partition { .. }) => format!("the network splits: {change}"),
        Some(Fault::Isolate(server)) => format!("{server} is cut off from all other servers"),
        Some(Fault::Timeout(server)) => {
            format!("the election timer of {server} is made to fire now")
        }
        Some(Fault::Heal) => "all links, disks and clocks work again".into(),
        _ => change.to_string(),
    };
    Event {
        because: Some(consequence)
            .filter(|text| !text.is_empty())
            .into_iter()
            .collect(),
        mark: change.fault_kind().map(|_| Mark::Fault),
        ..event(
            change.at_us,
            kind,
            change.server.map(|server| server.to_string()),
            label,
        )
    }
}

/// Returns the events of a client's request: its start, and its end if it ended.
fn request_events(report: &Report, request: &Operation) -> Vec<Event> {
    let key = &request.key;
    let asks = match &request.action {
        Action::Put(value) => format!("write {key} = {value}"),
        Action::Get => format!("read {key}"),
        Action::Delete => format!("delete {key}"),
        Action::Cas { .. } => format!("compare-and-swap {key}"),
    };
    // Clients get their numbers in the order of the scenario's lines. Names can repeat.
    let earlier = report.record.request_names.range(..request.client).count();
    let to = report
        .record
        .setup
        .requests()
        .nth(earlier)
        .and_then(|line| line.to);
    let client_event = |at: u64, label, answer: Option<String>| Event {
        request: Some(Request {
            client: request.client,
            text: asks.clone(),
            server: to.map(|server| server.to_string()),
            is_write: request.action != Action::Get,
            took_us: at.saturating_sub(request.start_us),
            is_done: answer.is_some() && request.is_done(),
            answer,
        }),
        ..event(at, Kind::Client, None, label)
    };
    let mut events = vec![client_event(
        request.start_us,
        format!("client: {asks}"),
        None,
    )];
    if let Some(end) = request.end_us.or(request.gave_up_us) {
        let answer = match &request.outcome {
            Outcome::Read(Some(value)) => format!("{key} is {value}"),
            Outcome::Read(None) => format!("{key} has no value"),
            other => format!("{other:?}").to_lowercase(),
        };
        let label = match (&request.outcome, &request.reason) {
            (Outcome::Unknown, _) => {
                format!("client: {asks}: no answer, so the outcome is unknown")
            }
            (Outcome::Failed, Some(reason)) => format!("client: {asks}: failed: {reason}"),
            _ => format!("client: {asks}: {answer}"),
        };
        let violation = stale_read(report, request);
        events.push(Event {
            mark: violation.as_ref().map(|_| Mark::Violation),
            violation,
            ..client_event(end, label, Some(answer))
        });
    }
    events
}

/// Returns the violation if a read returned an old value: a newer one was acknowledged before the read started. All servers
/// that were leaders then are involved.
fn stale_read(report: &Report, read: &Operation) -> Option<stream::Violation> {
    let Outcome::Read(value) = &read.outcome else {
        return None;
    };
    let judged = report.history.as_ref();
    if judged.is_some_and(|judged| judged.verdict != Verdict::Violated) {
        // The requests on the page are only a part of the history.
        return None;
    }
    let requests = report.analysis.requests.iter().map(|(_, other)| other);
    let same_key = requests
        .chain(judged.iter().flat_map(|judged| &judged.added))
        .filter(|other| other.key == read.key);
    let writes = same_key.filter_map(|other| match (&other.action, &other.outcome) {
        (Action::Put(value), _) => Some((Some(value), other)),
        (Action::Delete, _) => Some((None, other)),
        (Action::Cas { value, .. }, Outcome::Swapped) => Some((value.as_ref(), other)),
        _ => None,
    });
    // The read may have seen any write of this value that started before the read ended. Initially, a key has no value.
    let seen = writes.clone().filter(|(written, other)| {
        *written == value.as_ref() && Some(other.start_us) <= read.end_us
    });
    let written_us = seen
        .map(|(_, other)| other.end_us.unwrap_or(u64::MAX))
        .max();
    let replaceable_us = written_us.or(value.is_none().then_some(0))?;
    let (newer, _) = writes.clone().find(|(_, other)| {
        other.is_done()
            && other.start_us >= replaceable_us
            && other.end_us.is_some_and(|end| end < read.start_us)
    })?;
    let [value, newer] =
        [value.as_ref(), newer].map(|value| value.map_or("nothing", String::as_str));
    let key = &read.key;
    let text =
        format!("the client reads {key} = {value}, but {key} = {newer} was confirmed before");
    let leaders = report
        .analysis
        .leaderships
        .iter()
        .filter(|led| led.span.covers(read.start_us));
    let mut servers = report.record.server_names();
    servers.retain(|server| leaders.clone().any(|led| led.server == *server));
    Some(stream::Violation {
        property: "linearizability".to_string(),
        text,
        servers,
    })
}

fn fault(Report { record, .. }: &Report, window: &FaultWindow) -> stream::Fault {
    let FaultWindow {
        kind, span, change, ..
    } = window;
    let servers = change.server.map_or_else(
        || change.fault().map_or(Vec::new(), Fault::servers),
        |server| vec![server],
    );
    let repair = match kind {
        FaultKind::Down => change.fault().map(|_| Fault::Start(change.server)),
        FaultKind::Pause => None,
        FaultKind::Link | FaultKind::Disk | FaultKind::Clock => Some(Fault::Heal),
    };
    stream::Fault {
        kind: kind.to_string(),
        from: record.since_start(span.from_us),
        to: (span.until_us < record.end_us).then(|| record.since_start(span.until_us)),
        text: change.to_string(),
        tag: change.fault().and_then(tag),
        repair: repair.map(|repair| repair.to_string()),
        cut: window.cut_links(record),
        servers: servers.iter().map(ToString::to_string).collect(),
    }
}

/// Returns one or two words about a fault. Crashes, pauses and partitions have none: they look different already.
fn tag(fault: &Fault) -> Option<String> {
    Some(match fault {
        Fault::Isolate(_) => "isolated".into(),
        Fault::Disk { fault, .. } => if fault.stall {
            "disk stalled"
        } else {
            "slow disk"
        }
        .into(),
        Fault::Skew { percent, .. } => format!("clock {percent}%"),
        Fault::Link { fault, .. } if fault.drop > 0.0 => {
            format!("loses {:.0}%", fault.drop * 100.0)
        }
        Fault::Link { fault, .. } if fault.duplicate > 0.0 => "duplicates".into(),
        Fault::Link { fault, .. } => format!("delay {:.0}ms", fault.delay_ms + fault.jitter_ms),
        _ => return None,
    })
}

/// Marks crashed servers as down in the states that the events show, until they restart.
fn set_status(
    Stream {
        initial, events, ..
    }: &mut Stream,
) {
    let mut down = BTreeSet::new();
    for at in 0..events.len() {
        let (earlier, later) = events.split_at_mut(at);
        let event = &mut later[0];
        let server = event.server.clone().unwrap_or_default();
        if event.kind == Kind::Crash {
            let last = earlier
                .iter()
                .rev()
                .find_map(|event| event.after.get(&server));
            if let Some(state) = last.or(initial.get(&server)) {
                event
                    .after
                    .entry(server.clone())
                    .or_insert_with(|| state.clone());
            }
            down.insert(server);
        } else if event.kind == Kind::Restart {
            down.remove(&server);
        }
        // A server's last steps may be listed after its crash. They must not show it as running again.
        let is_down = |(name, _): &(&String, &mut ServerState)| down.contains(*name);
        event
            .after
            .iter_mut()
            .filter(is_down)
            .for_each(|(_, state)| state.status = Status::Down);
    }
}

/// Shows the effects of faults that a scenario causes by hand: which message `drop n1 n2 2` drops (the second on its way
/// from n1 to n2), and why a timer fires after `timeout n1`.
fn link_faults(events: &mut [(Option<&Fault>, Event)], outages: &Outages) {
    let has_drops = events
        .iter()
        .any(|(fault, _)| matches!(fault, Some(Fault::Drop { .. })));
    let (mut in_flight, mut fired) = (Vec::<(u64, stream::Message)>::new(), None);
    for (fault, event) in events {
        if event.kind == Kind::Timeout && event.server == fired {
            event.because = vec!["the scenario fires it now".to_string()];
            event.sections.clear();
        }
        fired = event
            .server
            .clone()
            .filter(|_| matches!(fault, Some(Fault::Timeout(_))));
        if let Some(Fault::Drop { from, to, place }) = fault {
            let is_lost = |at| {
                from.server()
                    .zip(to.server())
                    .is_some_and(|(from, to)| outages.has_lost(from, to, at..event.at))
            };
            let (from, to) = (from.to_string(), to.to_string());
            let mut on_link = in_flight
                .iter()
                .filter(|(at, message)| message.from == from && message.to == to && !is_lost(*at));
            event.dropped = on_link
                .nth(place.saturating_sub(1))
                .map(|(_, message)| message.id);
        }
        in_flight
            .retain(|(_, message)| ![event.delivered, event.dropped].contains(&Some(message.id)));
        in_flight.extend(
            event
                .sent
                .iter()
                .filter(|_| has_drops)
                .map(|message| (event.at, message.clone())),
        );
    }
}

fn curves(Report { record, .. }: &Report) -> Vec<Curve> {
    let (load, samples) = (&record.monitoring.load, &record.monitoring.samples);
    let (mut curves, ms) = (Vec::new(), |us| float(us) / 1000.0);
    if load.iter().all(Second::is_empty) {
        return curves;
    }
    let mut add = |chart: &str, name: &str, unit: &str, read: &dyn Fn(&Second) -> Option<f64>| {
        let points = load
            .iter()
            .map(|second| (record.since_start(second.at_us), read(second)))
            .collect();
        curves.push(Curve {
            chart: chart.into(),
            name: name.into(),
            unit: unit.into(),
            points,
        });
    };
    add("Requests per second", "done", "", &|second| {
        Some(float(second.done))
    });
    add("Requests per second", "failed", "", &|second| {
        Some(float(second.failed))
    });
    add("Requests per second", "unknown", "", &|second| {
        Some(float(second.unknown))
    });
    add("Latency of requests", "median", "ms", &|second| {
        (second.done > 0).then(|| ms(second.p50_us))
    });
    add("Latency of requests", "99th percentile", "ms", &|second| {
        (second.done > 0).then(|| ms(second.p99_us))
    });
    let mut gauge = |chart: &str, unit: &str, read: &dyn Fn(&Sample) -> Option<f64>| {
        for server in record.server_names() {
            let samples = samples.iter().filter(|sample| sample.server == server);
            let points: Vec<_> = samples
                .map(|sample| (record.since_start(sample.at_us), read(sample)))
                .collect();
            if points
                .iter()
                .any(|(_, value)| value.is_some_and(|value| value > 0.0))
            {
                curves.push(Curve {
                    chart: chart.into(),
                    name: server,
                    unit: unit.into(),
                    points,
                });
            }
        }
    };
    gauge("Slowest fsyncs (99th percentile)", "ms", &|sample| {
        sample.fsync_p99_us.map(ms)
    });
    gauge("Proposals that wait", "", &|sample| {
        sample.pending.map(float)
    });
    gauge("Term", "", &|sample| sample.term.map(float));
    let is_leader = |sample: &Sample| sample.role == Some(Role::Leader);
    gauge("Term of the leader", "", &|sample| {
        sample.term.filter(|_| is_leader(sample)).map(float)
    });
    curves
}

fn details(report: &Report) -> Vec<Detail> {
    let text = report.text();
    let more = text
        .lines()
        .nth(LINES_MAX)
        .map(|_| "… `raftlab report` prints the rest");
    let replay = report
        .replay
        .as_ref()
        .map_or(Vec::new(), |replay| replay.details.clone());
    let mut details = vec![
        // A run that has measurements is about them.
        Detail {
            is_open: true,
            ..Detail::new("Measurements", report.section(Section::Measurements))
        },
        Detail::new("Checks of this run", report.section(Section::Checks)),
        Detail::new("Replay of the servers' journals", replay),
        Detail::new(
            "Evidence",
            text.lines()
                .take(LINES_MAX)
                .chain(more)
                .map(String::from)
                .collect(),
        ),
        Detail::new("Repeat it", vec![report.record.setup.rerun()]),
    ];
    details.retain(|detail| !detail.lines.is_empty());
    details
}
