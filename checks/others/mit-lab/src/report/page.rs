//! A failure as a page of the viewer.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_common::format::{duration, seconds};
use raftlab_viewer::stream::{
    Badge, Detail, Event, Fault, Kind, Mark, Message, Role, SCHEMA, ServerState, Stream, Violation,
};

use super::words::{calls, description, relevance, remarks, sentence, stacks, title};
use crate::record::{Links, Server};
use crate::search::Finding;
use crate::trace::{Cause, Change, Pause, Step, Trace, name};

/// Number of lines of output that the page shows beside a step. Its last section has all.
const OUTPUT_SHOWN: usize = 8;

const NOTES: [&str; 2] = [
    "Steps that seem to change nothing are left out. What a server does within half a millisecond is one step.",
    "Logs and indexes are guessed from your own structures. An entry counts as committed once it is applied.",
];

/// Returns the viewer's page for a failure, unless the run has failed before its first server started.
pub fn page(finding: &Finding) -> Option<String> {
    let Finding { trace, problem, .. } = finding;
    if trace.initial.is_empty() {
        return None;
    }

    let steps = (1..).zip(&trace.steps);
    let mut events: Vec<_> = steps
        .map(|(number, step)| event(number, step, finding))
        .collect();
    events.push(violation(finding));

    let details = finding.scenario.iter().map(|scenario| {
        let lines = scenario.to_string().lines().map(String::from).collect();
        Detail::new("The scenario", lines)
    });
    let badge = Badge {
        name: problem.verdict(),
        text: format!("{}: {}", finding.name, title(problem)),
    };

    let stream = Stream {
        schema: SCHEMA.to_string(),
        title: badge.text.clone(),
        summary: [
            Some(format!("{}.", description(problem))),
            finding
                .scenario
                .is_some()
                .then(|| relevance(&finding.relevance)),
            Some(remarks(finding)),
        ]
        .into_iter()
        .flatten()
        .collect(),
        verdict: Some(badge),
        servers: trace.initial.keys().copied().map(name).collect(),
        initial: by_name(&trace.initial),
        in_flight: already_in_flight(trace),
        events,
        faults: cuts(trace),
        notes: NOTES.map(String::from).to_vec(),
        details: details.collect(),
        ..Stream::default()
    };
    Some(raftlab_viewer::page_within(
        stream.annotated(),
        raftlab_viewer::BYTES_MAX,
    ))
}

fn by_name(states: &BTreeMap<Server, ServerState>) -> BTreeMap<String, ServerState> {
    let named = states
        .iter()
        .map(|(server, state)| (name(*server), state.clone()));
    named.collect()
}

fn message(trace: &Trace, id: u64) -> Message {
    let (_, message) = &trace.messages[&id];
    message.clone()
}

/// Returns the messages that are delivered although the step that sent them is not shown.
fn already_in_flight(trace: &Trace) -> Vec<Message> {
    let sent: BTreeSet<_> = trace.steps.iter().flat_map(|step| &step.sent).collect();
    let delivered = trace.steps.iter().filter_map(Step::delivered);
    let unsent = delivered.filter(|id| !sent.contains(id));
    unsent.map(|id| message(trace, id)).collect()
}

fn event(number: u64, step: &Step, finding: &Finding) -> Event {
    let label = format!("{}: {}", seconds(step.time), sentence(step, finding));

    let pauses = step.pauses.iter().map(
        |Pause {
             calls: stack,
             duration: time,
             ..
         }| {
            let server = name(step.server);
            let time = duration(*time);
            format!(
                "A goroutine of {server} was paused for {time} before the lock at {}",
                calls(stack)
            )
        },
    );
    let printed = step
        .output
        .iter()
        .map(|(server, line)| format!("n{server} prints `{}`", line.replace('`', "'")));
    let printed: Vec<_> = printed.collect();
    let because = pauses.chain(printed.iter().take(OUTPUT_SHOWN).cloned());

    let is_election = |(_, change): &(_, Change)| matches!(change, Change::Role(Role::Leader, _));
    let mark = match step.cause {
        Cause::Crash | Cause::Links(_) => Some(Mark::Fault),
        _ if step.changes.iter().any(is_election) => Some(Mark::Election),
        _ => None,
    };
    let sent = step.sent.iter().map(|id| message(&finding.trace, *id));

    Event {
        at: number,
        kind: step.kind(),
        server: (step.server > 0).then(|| name(step.server)),
        because: because.collect(),
        output: [vec![format!("{number}. {label}")], printed].concat(),
        label,
        sent: sent.collect(),
        delivered: step.delivered(),
        after: by_name(&step.after),
        mark,
        ..Event::default()
    }
}

/// Returns the last event, which says what went wrong.
fn violation(finding: &Finding) -> Event {
    let stacks = stacks(finding);
    let because = stacks
        .iter()
        .map(|line| format!("A goroutine is in `{line}`"));
    let violation = Violation {
        property: title(&finding.problem).to_string(),
        text: description(&finding.problem),
        servers: Vec::new(),
    };

    Event {
        at: finding.trace.steps.len() as u64 + 1,
        kind: Kind::Violation,
        label: format!("{}: the run has failed", seconds(finding.trace.end)),
        because: because.collect(),
        mark: Some(Mark::Violation),
        violation: Some(violation),
        ..Event::default()
    }
}

/// Returns the periods in which links are cut.
fn cuts(trace: &Trace) -> Vec<Fault> {
    let mut faults: Vec<Fault> = Vec::new();
    for (number, step) in (1..).zip(&trace.steps) {
        let Cause::Links(Links { cut, .. }) = &step.cause else {
            continue;
        };
        if let Some(previous) = faults.last_mut() {
            previous.to.get_or_insert(number);
        }

        if !cut.is_empty() {
            faults.push(Fault {
                kind: "link".to_string(),
                from: number,
                to: None,
                text: "links are cut".to_string(),
                tag: None,
                repair: None,
                percent: None,
                servers: Vec::new(),
                cut: cut
                    .iter()
                    .map(|(from, to)| (name(*from), name(*to)))
                    .collect(),
            });
        }
    }
    faults
}
