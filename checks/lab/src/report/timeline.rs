//! `trace.jsonl`: faults, events, and role changes seen only in samples, in one list ordered by time.
//!
//! The first line is a header. Every other line has a step number; `cause` is the step of an earlier line that led to it.

use std::collections::BTreeMap;

use serde::Serialize;

use super::Sources;
use crate::run::roles::{State, Timeline};

/// Schema of `trace.jsonl`.
pub const SCHEMA: &str = "raftlab-trace/1";

#[derive(Serialize)]
struct Header<'a> {
    schema: &'static str,
    /// Version of the program that wrote the file.
    version: &'static str,
    /// Environment of the servers: `udp` (real processes) or `sim` (simulator).
    on: &'a str,
    command: Option<&'a str>,
    seed: Option<u64>,
    node_flags: &'a [String],
    servers: Vec<String>,
    started_at_us: u64,
    started_unix_us: Option<u64>,
    ended_at_us: u64,
}

#[derive(Serialize)]
struct Line<'a> {
    step: usize,
    at_us: u64,
    /// Time since the start of the run.
    seconds: f64,
    server: Option<&'a str>,
    /// Source of the line: `fault`, `event` or `sample`.
    source: &'static str,
    kind: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    term: Option<u64>,
    text: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    before: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<usize>,
}

/// Returns the text of `trace.jsonl`.
///
/// # Panics
///
/// Never: plain data can always be serialized.
pub fn draw(sources: &Sources) -> String {
    let document = sources.run.document.as_ref();
    let header = Header {
        schema: SCHEMA,
        version: env!("CARGO_PKG_VERSION"),
        on: document.map_or("udp", |document| document.on.as_str()),
        command: document.map(|document| document.command.as_str()),
        seed: document.map(|document| document.seed),
        node_flags: document.map_or(&[], |document| &document.node_flags),
        servers: sources.findings.timelines.iter().map(|own| own.server.clone()).collect(),
        started_at_us: sources.run.start_us,
        started_unix_us: sources.run.unix_us(sources.run.start_us),
        ended_at_us: sources.run.end_us,
    };
    let mut text = serde_json::to_string(&header).expect("plain data is JSON") + "\n";
    for line in lines(sources) {
        text += &serde_json::to_string(&line).expect("plain data is JSON");
        text.push('\n');
    }
    text
}

fn lines<'a>(sources: &'a Sources) -> Vec<Line<'a>> {
    let run = sources.run;
    let mut changes = changes(&sources.findings.timelines);
    let line = |at_us, server, source, kind, text| Line {
        step: 0,
        at_us,
        seconds: run.seconds(at_us),
        server,
        source,
        kind,
        term: None,
        text,
        before: None,
        after: None,
        cause: None,
    };
    let mut lines: Vec<(Option<usize>, Line)> = Vec::new();
    for (at, fault) in run.faults.iter().enumerate() {
        let server = fault.server.as_deref();
        lines.push((Some(at), line(fault.at_us(), server, "fault", &fault.verb, &fault.text)));
    }
    for record in &run.events {
        let event = &record.event;
        let mut line = line(record.at_us, Some(&event.server), "event", &event.kind, &event.text);
        line.term = Some(event.term);
        if event.kind == "role"
            && let Some((before, after)) = changes.remove(&(event.server.as_str(), record.at_us))
        {
            (line.before, line.after) = (Some(state_text(before)), Some(state_text(after)));
        }
        lines.push((None, line));
    }
    for ((server, at_us), (before, after)) in changes {
        let mut line =
            line(at_us, Some(server), "sample", "role", "seen in a sample, not reported as an event");
        if let State::Up { term, .. } = after {
            line.term = Some(term);
        }
        (line.before, line.after) = (Some(state_text(before)), Some(state_text(after)));
        lines.push((None, line));
    }
    // The sort is stable: at the same time, faults come first and samples last.
    lines.sort_by_key(|(_, line)| line.at_us);
    number(sources, &mut lines);
    lines.into_iter().map(|(_, line)| line).collect()
}

/// Numbers the lines, and sets the fault that caused each new leadership.
fn number(sources: &Sources, lines: &mut [(Option<usize>, Line)]) {
    let mut steps = BTreeMap::new();
    for (at, (fault, line)) in lines.iter_mut().enumerate() {
        line.step = at + 1;
        if let Some(fault) = fault {
            steps.insert(*fault, line.step);
        }
    }
    for failover in &sources.findings.failovers {
        let (Some(next), Some(fault)) = (&failover.next, failover.fault) else { continue };
        let is_next = |line: &Line| {
            line.kind == "role" && line.server == Some(&next.server) && line.at_us == next.span.from_us
        };
        for (_, line) in lines.iter_mut().filter(|(_, line)| is_next(line)) {
            line.cause = steps.get(&fault).copied();
        }
    }
}

/// Returns the old and the new state of each change, by server and time.
fn changes(timelines: &[Timeline]) -> BTreeMap<(&str, u64), (State, State)> {
    let mut changes = BTreeMap::new();
    for Timeline { server, intervals, .. } in timelines {
        let firsts = intervals.first().map(|first| (State::Unheard, first));
        let pairs = intervals.windows(2).map(|pair| (pair[0].state, &pair[1]));
        for (before, interval) in firsts.into_iter().chain(pairs) {
            if matches!(interval.state, State::Up { .. }) {
                changes.insert((server.as_str(), interval.span.from_us), (before, interval.state));
            }
        }
    }
    changes
}

/// Formats a state as in the traces of the model checker.
fn state_text(state: State) -> String {
    match state {
        State::Unheard => "unheard".into(),
        State::Down => "down".into(),
        State::Up { role, term } => format!("{} @{term}", role.name()),
    }
}
