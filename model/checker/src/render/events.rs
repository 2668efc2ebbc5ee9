//! An execution as a stream of events, and as a web page with the viewer.
//!
//! If an execution is too long for a page, its first steps are left out, and the page says so. The last steps show what
//! went wrong.

use std::collections::BTreeMap;

use raftlab_model::{Action, Event as ModelEvent, World};
use raftlab_viewer::{self as viewer, BYTES_MAX};

use super::Options;
use super::view::{View, because, crashed};
use crate::story::{Step, Story};
use crate::stream::{self, Detail, Event, Kind, Mark, Message, ServerState, Stream, Unit, Violation};

/// Returns the execution as a web page with less than [`BYTES_MAX`] bytes.
pub fn draw(story: &Story, options: &Options) -> String {
    draw_within(story, options, BYTES_MAX)
}

/// Returns the execution as a web page with less than `bytes_max` bytes. Leaves out the first steps if necessary. The
/// last step always stays, even if the page is then too large.
pub fn draw_within(story: &Story, options: &Options, bytes_max: usize) -> String {
    let end = options.to.unwrap_or(usize::MAX).min(story.steps.len());
    let empty = viewer::page(&stream_of(&View::since(story, options, end))).len();
    let room = bytes_max.saturating_sub(empty).max(1);
    let mut start = 0;
    loop {
        let page = viewer::page(&stream_of(&View::since(story, options, start)));
        if page.len() < bytes_max || start + 1 >= end {
            return page;
        }
        // Keep slightly fewer steps than would fit if all had the same size, and always drop at least one.
        let left = end - start;
        let fit = left.saturating_mul(room) / (page.len() - empty).max(1);
        start = end - (fit - fit / 20).clamp(1, left - 1);
    }
}

/// Returns the stream of events as a JSON document with line breaks. Unlike a page, it leaves out no step.
pub(super) fn json(story: &Story, options: &Options) -> String {
    serde_json::to_string_pretty(&stream(story, options)).expect("plain data is JSON") + "\n"
}

/// Returns the execution as a stream of events.
pub fn stream(story: &Story, options: &Options) -> Stream {
    stream_of(&View::new(story, options))
}

fn stream_of(view: &View) -> Stream {
    let headline = &view.options.headline;
    let title = if view.options.title.is_empty() { "Raft execution" } else { &view.options.title };
    let summary = if headline.summary.is_empty() {
        [title].into_iter().chain(view.why()).map(ToString::to_string).collect()
    } else {
        headline.summary.clone()
    };
    let in_flight = view.flights.iter().enumerate().filter(|(_, flight)| {
        flight.sent.is_none_or(|sent| sent < view.range.start) && flight.delivered.is_some()
    });
    let in_flight = in_flight.map(|(place, _)| message(view, place)).collect();
    let mut events: Vec<Event> = view.rows.iter().map(|at| event(view, *at)).collect();
    if let (Some(why), Some(last)) = (view.why(), events.last_mut()) {
        last.mark = Some(Mark::Violation);
        last.violation = Some(violation(view, &headline.property, why));
    }
    let future = view.why().and_then(split_future).map(|(_, events)| Detail {
        title: "After the last step".to_string(),
        lines: events.split(" · ").map(ToString::to_string).collect(),
    });
    Stream {
        schema: stream::SCHEMA.to_string(),
        title: title.to_string(),
        summary,
        about: String::new(),
        verdict: headline.verdict.clone(),
        unit: Unit::Step,
        focus: None,
        servers: view.lanes.iter().map(ToString::to_string).collect(),
        initial: states(view, view.initial()),
        in_flight,
        events,
        faults: Vec::new(),
        curves: Vec::new(),
        notes: notes(view),
        details: future.into_iter().chain(headline.details.clone()).collect(),
    }
}

fn event(view: &View, at: usize) -> Event {
    let step = &view.story.steps[at];
    let before = view.story.before(at);
    let (kind, label) = match (&step.at, &step.action) {
        (Some((id, event)), _) => stream::describe(*id, event),
        (None, Action::Drop(_)) => (Kind::Drop, step.label.clone()),
        (None, _) => (Kind::Other, step.label.clone()),
    };
    let flights = || view.flights.iter().enumerate();
    let after = view.around(at).into_iter().filter(|(before, after)| before != after);
    let mut output = vec![format!("> {}", step.label)];
    output.extend(view.story.record(at).into_iter().map(|line| format!("  {line}")));
    Event {
        at: at as u64 + 1,
        kind,
        server: step.at.as_ref().map(|(id, _)| id.to_string()),
        label,
        because: because(view.story, at),
        output,
        sent: flights()
            .filter(|(_, flight)| flight.sent == Some(at))
            .map(|(place, _)| message(view, place))
            .collect(),
        delivered: flights().find(|(_, flight)| flight.delivered == Some(at)).map(|(place, _)| place as u64),
        dropped: dropped(view, at),
        timeout: None,
        after: after.map(|(_, after)| (after.raft.id().to_string(), stream::state(after))).collect(),
        mark: mark(before, step),
        violation: None,
    }
}

/// Returns the message at index `place` of `view.flights`, with that index as its id.
fn message(view: &View, place: usize) -> Message {
    let flight = &view.flights[place];
    stream::message(place as u64, flight.from, flight.to, flight.message)
}

/// Returns the id of the message that the network loses in step `at`.
fn dropped(view: &View, at: usize) -> Option<u64> {
    let Action::Drop(lost) = &view.story.steps[at].action else { return None };
    let (from, to) = (raftlab_model::node(lost.src), raftlab_model::node(lost.dst));
    let place = view.flights.iter().rposition(|flight| {
        (flight.from, flight.to, flight.message) == (from, to, &lost.msg)
            && flight.delivered.is_none()
            && flight.sent.is_some_and(|sent| sent < at)
    });
    place.map(|place| place as u64)
}

fn mark(before: &World, step: &Step) -> Option<Mark> {
    let commit = |world: &World| world.servers().iter().map(|server| server.raft.commit()).max();
    let servers = before.servers().into_iter().zip(step.after.servers());
    let mut elected = servers.filter(|(before, after)| after.raft.is_leader() && !before.raft.is_leader());
    match &step.at {
        Some((_, ModelEvent::Fault(_))) => Some(Mark::Fault),
        _ if crashed(step).is_some() => Some(Mark::Fault),
        _ if elected.next().is_some() => Some(Mark::Election),
        _ if commit(&step.after) > commit(before) => Some(Mark::Commit),
        _ => None,
    }
}

/// Returns a violation, with the servers that its description names.
fn violation(view: &View, property: &str, why: &str) -> Violation {
    let property = property.to_string();
    if let Some((text, _)) = split_future(why) {
        return Violation { property, text: format!("from here on, {text}"), servers: Vec::new() };
    }
    let names = view.lanes.iter().map(ToString::to_string);
    let is_named = |name: &String| why.split(|c: char| !c.is_alphanumeric()).any(|word| word == name);
    Violation { property, text: why.to_string(), servers: names.filter(is_named).collect() }
}

/// Splits the description of a liveness violation in two: the state in which the cluster ends up if it runs on without
/// faults, and the events that lead there.
fn split_future(why: &str) -> Option<(&str, &str)> {
    let at = why.find(": 0 phase 1")?;
    Some((&why[..at], &why[at + 2..]))
}

fn states(view: &View, world: &World) -> BTreeMap<String, ServerState> {
    let servers = view.servers(world).into_iter();
    servers.map(|server| (server.raft.id().to_string(), stream::state(server))).collect()
}

/// Returns notes about steps that are not shown.
fn notes(view: &View) -> Vec<String> {
    let mut notes = Vec::new();
    let (first, last, all) = (view.range.start, view.range.end, view.story.steps.len());
    match first {
        0 => {}
        1 => notes.push("Step 1 is not shown, to keep this page small.".to_string()),
        _ => notes.push(format!("Steps 1 to {first} are not shown, to keep this page small.")),
    }
    if last < all {
        notes.push(format!("This page ends at step {last} of {all}."));
    }
    if view.rows.len() < view.range.len() {
        notes.push(format!("{} steps are hidden.", view.range.len() - view.rows.len()));
    }
    notes
}
