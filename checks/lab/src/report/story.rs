//! The story of a run as a stream of events, for the viewer.
//!
//! The steps of the servers come from the replayed journals. This file adds the faults, the requests that a scenario
//! names, the measurements, and the checks.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_observe::{Role, Sample};
use raftlab_units::format::float;
use raftlab_viewer::Verdict;
use raftlab_viewer::stream::{
    self, Curve, Detail, Event, Fault, Kind, Mark, ServerState, Status, Stream, Unit,
};

use super::followed::{followed, results};
use super::{Judged, Sources, Validation, captured};
use crate::run::fault_windows::{FaultKind, FaultWindow, cut_links};
use crate::run::files::FaultLine;
use crate::run::read::sort_names;
use raftlab_judge::history::{Action, Operation, Outcome};

/// Maximum number of events. In a longer list, only elections, faults, truncations and requests stay.
const EVENTS_MAX: usize = 2000;

/// Maximum number of points in a curve. In a longer curve, each point shows the highest of several values.
const POINTS_MAX: usize = 400;

/// Maximum number of lines of evidence in the page. `evidence.txt` has all of them.
const LINES_MAX: usize = 1000;

/// Returns the events of a run as the viewer shows them.
pub fn stream(sources: &Sources) -> Stream {
    let run = sources.run;
    let since = |at: u64| at.saturating_sub(run.start_us);
    let replayed = sources.judgements.validation.as_ref().map(|own| &own.events);
    // Starts already have events. Faults come first in the list, so that at equal times they precede their effects.
    let faults = run.faults.iter().enumerate().filter(|(_, fault)| fault.verb != "start");
    let mut events: Vec<Event> = faults.map(|(at, fault)| fault_event(sources, at, fault)).collect();
    for (_, request) in &run.requests {
        events.extend(request_events(request));
        if let (Some(violation), Some(answer)) = (stale_read(sources, request), events.last_mut()) {
            (answer.mark, answer.violation) = (Some(Mark::Violation), Some(violation));
        }
    }
    events.extend(replayed.iter().flat_map(|events| events.list.iter().cloned()));
    events.sort_by_key(|event| event.at);
    // Add no end event while the cluster runs: the page appends later events to those that it has.
    let end = replayed.and_then(|events| events.end.clone()).filter(|_| run.is_ended());
    events.extend(end.map(|end| Event { at: run.end_us, ..end }));
    set_dropped(&mut events);
    explain_timeouts(&mut events);
    for event in &mut events {
        event.at = since(event.at);
    }
    if is_replay_incomplete(sources) {
        // Faults and requests continue after the replay has ended, but the servers would stay in their old states.
        let replayed_us = events.iter().rfind(|event| !event.after.is_empty()).map_or(0, |event| event.at);
        events.retain(|event| event.at <= replayed_us);
    }
    // A server that was proposed, but never started, is not part of the story.
    let has_run = |server: &String| events.iter().any(|event| event.after.contains_key(server));
    let servers: Vec<String> = run.servers().into_iter().filter(has_run).collect();
    let down = ServerState { status: Status::Down, ..ServerState::default() };
    let mut initial: BTreeMap<_, _> = servers.iter().map(|server| (server.clone(), down.clone())).collect();
    // The story begins when the first servers are running.
    let starts = events.iter().take_while(|event| event.kind == Kind::Restart).count();
    initial.extend(events.drain(..starts).flat_map(|event| event.after));
    let (summary, says) = (summary(sources), sources.verdict.says.as_str());
    let others =
        says.strip_prefix(summary[0].as_str()).map(|others| others.trim_start_matches("; also failed: "));
    let mut stream = Stream {
        schema: stream::SCHEMA.to_string(),
        title: title(sources),
        verdict: Some(stream::Badge {
            name: sources.verdict.verdict,
            text: others.unwrap_or(says).to_string(),
        }),
        summary,
        about: comment(sources).1,
        unit: Unit::Us,
        focus: focus(&events, run.measured.is_some()),
        initial,
        servers,
        in_flight: Vec::new(),
        events,
        faults: sources.findings.fault_windows.iter().map(|window| fault(sources, window)).collect(),
        curves: curves(sources),
        notes: notes(sources),
        details: details(sources),
    };
    set_status(&mut stream);
    if stream.events.len() > EVENTS_MAX && replayed.is_none_or(|events| events.all_from.is_none()) {
        shorten(&mut stream.events);
        let left = "Only elections, faults, the commits around them, deleted entries and single requests of \
                    clients are shown.";
        stream.notes.push(left.to_string());
    }
    for curve in &mut stream.curves {
        thin(curve);
    }
    stream
}

fn is_replay_incomplete(sources: &Sources) -> bool {
    matches!(sources.judgements.validation, Some(Validation { verdict: Verdict::Error, .. }))
}

/// Returns remarks on what the story leaves out, and on where it comes from.
fn notes(sources: &Sources) -> Vec<String> {
    let mut notes = Vec::new();
    if sources.judgements.validation.as_ref().is_some_and(|own| own.events.is_brief) {
        notes.push("Heartbeats and most of the clients' writes are left out.".to_string());
    }
    if let Some(system) = sources.run.document.as_ref().and_then(|document| document.system.as_ref()) {
        notes.push(format!(
            "The servers are {system}. The entries come from their disks, and the times from their logs."
        ));
    }
    if is_replay_incomplete(sources) {
        notes.push("The journals could not be replayed to their end, so the story ends early.".to_string());
    }
    notes
}

/// Keeps the most important events, and the last one. Each one also shows the changes of the events that were removed
/// before it.
fn shorten(events: &mut Vec<Event>) {
    let is_commit = |event: &Event| event.mark == Some(Mark::Commit);
    let faults = events.iter().enumerate().filter(|(_, event)| event.mark == Some(Mark::Fault));
    let kept: BTreeSet<_> = faults
        .flat_map(|(fault, _)| {
            let (before, after) = events.split_at(fault);
            [before.iter().rposition(is_commit), after.iter().position(is_commit).map(|at| fault + at)]
        })
        .flatten()
        .chain(events.len().checked_sub(1))
        .collect();
    let (mut changed, mut places) = (BTreeMap::new(), 0..);
    events.retain_mut(|event| {
        changed.append(&mut event.after);
        let is_kept = places.next().is_some_and(|place| kept.contains(&place))
            || matches!(event.mark, Some(Mark::Election | Mark::Fault | Mark::Violation))
            || matches!(event.kind, Kind::Truncate | Kind::Role | Kind::Crash | Kind::Restart | Kind::Fault)
            // A request of the scenario, and not of the load.
            || (event.kind == Kind::Client && event.server.is_none());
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
/// fault, the first fault, or the first confirmed write. If the run `has_measurements`, its faults only prepare them.
fn focus(events: &[Event], has_measurements: bool) -> Option<u64> {
    let violated = events.iter().find(|event| event.violation.is_some());
    let truncated = events.iter().find(|event| event.kind == Kind::Truncate);
    let mut after_fault = events.iter().skip_while(|event| event.mark != Some(Mark::Fault)).peekable();
    let fault = after_fault.peek().copied();
    let elected = after_fault.find(|event| event.mark == Some(Mark::Election));
    let failed = elected.or(fault).filter(|_| !has_measurements);
    let written = events
        .iter()
        .find(|event| event.label.starts_with("client: write") && event.label.ends_with(": done"));
    violated.or(truncated).or(failed).or(written).map(|event| event.at)
}

fn title(sources: &Sources) -> String {
    let scenario = sources.run.document.as_ref().and_then(|document| document.scenario.clone());
    scenario.unwrap_or_else(|| "a live cluster".to_string())
}

/// Returns the comment at the start of the scenario: its headline, and the explanation below.
fn comment(sources: &Sources) -> (String, String) {
    let script =
        sources.run.document.as_ref().and_then(|document| document.script.as_deref()).unwrap_or_default();
    let lines: Vec<_> = script.lines().map_while(|line| line.strip_prefix('#')).map(str::trim).collect();
    let mut paragraphs = lines.split(|line| line.is_empty()).map(|paragraph| paragraph.join(" "));
    (paragraphs.next().unwrap_or_default(), paragraphs.collect::<Vec<_>>().join(" "))
}

/// Returns the headline, and the results that the verdict does not name. The headline is that of the scenario, or else
/// the first violation.
fn summary(sources: &Sources) -> Vec<String> {
    let (headline, _) = comment(sources);
    let headline = match (&*headline, sources.verdict.verdict) {
        ("", Verdict::Violated) => {
            sources.verdict.says.split("; also failed: ").next().unwrap_or_default().to_string()
        }
        ("", _) => title(sources),
        _ => headline,
    };
    let results = results(sources.run, sources.findings, sources.judgements.validation.as_ref()).into_iter();
    let others = results.filter(|text| !sources.verdict.says.contains(text)).map(|text| text + ".");
    [headline].into_iter().chain(others).collect()
}

fn event(at: u64, kind: Kind, server: Option<String>, label: String) -> Event {
    Event { at, kind, server, label, ..Event::default() }
}

fn fault_event(sources: &Sources, at: usize, line: &FaultLine) -> Event {
    let kind = match FaultKind::of(line) {
        Some(FaultKind::Down) => Kind::Crash,
        _ => Kind::Fault,
    };
    let consequence = followed(sources.run, sources.findings, at);
    Event {
        because: Some(consequence).filter(|text| !text.is_empty()).into_iter().collect(),
        mark: FaultKind::of(line).map(|_| Mark::Fault),
        ..event(line.at_us(), kind, line.server.clone(), line.text.clone())
    }
}

/// Returns the events of a client's request: its start, and its end if it ended.
fn request_events(request: &Operation) -> Vec<Event> {
    let key = &request.key;
    let asks = match &request.action {
        Action::Put(value) => format!("write {key} = {value}"),
        Action::Get => format!("read {key}"),
        Action::Delete => format!("delete {key}"),
        Action::Cas { .. } => format!("compare-and-swap {key}"),
    };
    let mut events = vec![event(request.start_us, Kind::Client, None, format!("client: {asks}"))];
    if let Some(end) = request.end_us.or(request.gave_up_us) {
        let outcome = match &request.outcome {
            Outcome::Done => "done".to_string(),
            Outcome::Read(Some(value)) => format!("{key} is {value}"),
            Outcome::Read(None) => format!("{key} has no value"),
            Outcome::Unknown => "no answer, so the outcome is unknown".to_string(),
            Outcome::Failed => {
                request.reason.as_ref().map_or("failed".to_string(), |reason| format!("failed: {reason}"))
            }
            other => format!("{other:?}").to_lowercase(),
        };
        events.push(event(end, Kind::Client, None, format!("client: {asks}: {outcome}")));
    }
    events
}

/// Returns the violation if a read returned an old value: a newer one was acknowledged before the read started. All servers
/// that were leaders then are involved.
fn stale_read(sources: &Sources, read: &Operation) -> Option<stream::Violation> {
    let Outcome::Read(value) = &read.outcome else { return None };
    let judged = sources.judgements.linearizability.as_ref();
    if judged.is_some_and(|own| own.verdict != Verdict::Violated) {
        // The requests on the page are only a part of the history.
        return None;
    }
    let requests = sources.run.requests.iter().map(|(_, own)| own);
    let same_key = requests.chain(judged.iter().flat_map(|own| &own.added)).filter(|own| own.key == read.key);
    let writes = same_key.filter_map(|own| match (&own.action, &own.outcome) {
        (Action::Put(value), _) => Some((Some(value), own)),
        (Action::Delete, _) => Some((None, own)),
        (Action::Cas { value, .. }, Outcome::Swapped) => Some((value.as_ref(), own)),
        _ => None,
    });
    // The read may have seen any write of this value that started before the read ended. Initially, a key has no value.
    let seen = writes
        .clone()
        .filter(|(written, own)| *written == value.as_ref() && Some(own.start_us) <= read.end_us);
    let written_us = seen.map(|(_, own)| own.end_us.unwrap_or(u64::MAX)).max();
    let replaceable_us = written_us.or(value.is_none().then_some(0))?;
    let (newer, _) = writes.clone().find(|(_, own)| {
        own.is_done() && own.start_us >= replaceable_us && own.end_us.is_some_and(|end| end < read.start_us)
    })?;
    let [value, newer] = [value.as_ref(), newer].map(|value| value.map_or("nothing", String::as_str));
    let key = &read.key;
    let text = format!("the client reads {key} = {value}, but {key} = {newer} was confirmed before");
    let leaders = sources.findings.leaderships.iter().filter(|own| own.span.covers(read.start_us));
    let mut servers: Vec<_> = leaders.map(|own| own.server.clone()).collect();
    sort_names(&mut servers);
    Some(stream::Violation { property: "linearizability".to_string(), text, servers })
}

fn fault(sources: &Sources, window: &FaultWindow) -> Fault {
    let since = |at: u64| at.saturating_sub(sources.run.start_us);
    let typed = sources.run.faults[window.fault].fault.as_ref();
    let is_over = window.span.until_us < sources.run.end_us;
    let servers: Vec<String> = match typed {
        Some(fault) if window.server.is_none() => fault.servers().iter().map(ToString::to_string).collect(),
        _ => window.server.iter().cloned().collect(),
    };
    Fault {
        kind: window.kind.name().to_string(),
        from: since(window.span.from_us),
        to: is_over.then(|| since(window.span.until_us)),
        text: window.text.clone(),
        cut: typed.map_or(Vec::new(), |fault| cut_links(fault, &sources.run.servers())),
        servers,
    }
}

/// Marks crashed servers as down in the states that the events show, until they restart.
fn set_status(Stream { initial, events, .. }: &mut Stream) {
    let mut down = BTreeSet::new();
    for at in 0..events.len() {
        let (earlier, later) = events.split_at_mut(at);
        let event = &mut later[0];
        let server = event.server.clone().unwrap_or_default();
        if event.kind == Kind::Crash {
            let last = earlier.iter().rev().find_map(|event| event.after.get(&server));
            if let Some(state) = last.or(initial.get(&server)) {
                event.after.entry(server.clone()).or_insert_with(|| state.clone());
            }
            down.insert(server);
        } else if event.kind == Kind::Restart {
            down.remove(&server);
        }
        // A server's last steps may be listed after its crash. They must not show it as running again.
        let is_down = |(name, _): &(&String, &mut ServerState)| down.contains(*name);
        event.after.iter_mut().filter(is_down).for_each(|(_, state)| state.status = Status::Down);
    }
}

/// Finds the messages that a scenario drops by hand: `drop n1 n2 2` is the second on its way from n1 to n2.
fn set_dropped(events: &mut [Event]) {
    if !events.iter().any(|event| event.label.starts_with("drop ")) {
        return;
    }
    let mut in_flight: Vec<(u64, String, String)> = Vec::new();
    for event in events {
        in_flight.retain(|(id, ..)| Some(*id) != event.delivered);
        let words: Vec<_> = event.label.split(' ').collect();
        if let ["drop", from, to, place @ ..] = &words[..] {
            let place = place.first().and_then(|place| place.parse().ok()).unwrap_or(1_usize);
            let mut on_link =
                in_flight.iter().filter(|(_, sender, receiver)| sender == from && receiver == to);
            event.dropped = on_link.nth(place - 1).map(|(id, ..)| *id);
        }
        in_flight.retain(|(id, ..)| Some(*id) != event.dropped);
        in_flight.extend(event.sent.iter().map(|own| (own.id, own.from.clone(), own.to.clone())));
    }
}

/// Corrects the reason for an election timer that the scenario fires by hand.
fn explain_timeouts(events: &mut [Event]) {
    for at in 1..events.len() {
        let [.., line, fired] = &mut events[..=at] else { continue };
        if fired.kind == Kind::Timeout && line.label.strip_prefix("timeout ") == fired.server.as_deref() {
            fired.because = vec!["the scenario fires it now".to_string()];
        }
    }
}

fn curves(sources: &Sources) -> Vec<Curve> {
    let since = |at: u64| at.saturating_sub(sources.run.start_us);
    let mut curves = Vec::new();
    if sources.run.load.iter().all(|second| second.done + second.failed + second.unknown == 0) {
        return curves;
    }
    {
        let mut add =
            |chart: &str, name: &str, unit: &str, read: &dyn Fn(&raftlab_observe::Second) -> Option<f64>| {
                let points =
                    sources.run.load.iter().map(|second| (since(second.at_us), read(second))).collect();
                curves.push(Curve { chart: chart.into(), name: name.into(), unit: unit.into(), points });
            };
        add("Requests per second", "done", "", &|second| Some(float(second.done)));
        add("Requests per second", "failed", "", &|second| Some(float(second.failed)));
        add("Requests per second", "unknown", "", &|second| Some(float(second.unknown)));
        add("Latency of requests", "median", "ms", &|second| {
            (second.done > 0).then(|| float(second.p50_us) / 1000.0)
        });
        add("Latency of requests", "99th percentile", "ms", &|second| {
            (second.done > 0).then(|| float(second.p99_us) / 1000.0)
        });
    }
    let mut gauge = |chart: &str, unit: &str, read: &dyn Fn(&Sample) -> Option<f64>| {
        for server in sources.run.servers() {
            let samples = sources.run.samples.iter().filter(|sample| sample.server == server);
            let points: Vec<_> = samples.map(|sample| (since(sample.at_us), read(sample))).collect();
            if points.iter().any(|(_, value)| value.is_some_and(|value| value > 0.0)) {
                curves.push(Curve { chart: chart.into(), name: server, unit: unit.into(), points });
            }
        }
    };
    gauge("Slowest fsyncs (99th percentile)", "ms", &|sample| {
        sample.fsync_p99_us.map(|us| float(us) / 1000.0)
    });
    gauge("Proposals that wait", "", &|sample| sample.pending.map(float));
    gauge("Term", "", &|sample| sample.term.map(float));
    let is_leader = |sample: &Sample| sample.role == Some(Role::Leader);
    gauge("Term of the leader", "", &|sample| sample.term.filter(|_| is_leader(sample)).map(float));
    curves
}

fn details(sources: &Sources) -> Vec<Detail> {
    let checks = sources.verdict.reasons.iter().map(|reason| {
        let name = &reason.what;
        format!("{} {name}: {}", reason.mark(), reason.says)
    });
    let judged = sources.judgements.validation.iter().flat_map(|own| &own.properties);
    let not_judged = judged.filter(|own| own.holds.is_none()).map(|own| {
        let Judged { name, says, .. } = own;
        format!("· {name}: not judged, {says}")
    });
    let replay = sources.judgements.validation.iter().flat_map(|own| own.lines.iter().cloned());
    let defects = sources.run.files.iter().flat_map(|file| file.defects.iter().cloned());
    let measured = sources.run.measured.as_ref().map_or(String::new(), ToString::to_string);
    let evidence = captured::draw(sources);
    let mut lines: Vec<_> = evidence.lines().take(LINES_MAX).map(ToString::to_string).collect();
    if evidence.lines().nth(LINES_MAX).is_some() {
        lines.push("… the rest is in evidence.txt".to_string());
    }
    let details = [
        ("Measurements", measured.lines().map(ToString::to_string).collect()),
        ("Checks of this run", checks.chain(not_judged).collect()),
        ("Replay of the servers' journals", replay.collect()),
        ("Files that are missing or damaged", defects.collect()),
        ("Evidence", lines),
        ("Repeat it", sources.rerun()),
    ];
    let detail = |(title, lines): (&str, Vec<String>)| Detail { title: title.to_string(), lines };
    details.into_iter().filter(|(_, lines)| !lines.is_empty()).map(detail).collect()
}
