//! Simplifies a violation of one server: fewer events, simpler events, and fewer features.

use raftlab_common::shrink::shrink;
use raftlab_core::{Body, Config, Features, Index, Input, Limits, LogId, Payload, ReadMode};

use super::host::receive;
use super::{Event, StepsViolation};

/// The ways to turn a feature off.
const SWITCHES: [fn(&mut Features); 4] = [
    |features| features.reads = ReadMode::Index,
    |features| features.disregard_votes = false,
    |features| features.check_quorum = false,
    |features| features.pre_vote = false,
];

/// A crash that loses all pending writes, and the state machine.
const PLAIN_CRASH: Event = Event::Crash {
    written: 0,
    keeps_applied: false,
};

/// Returns a violation of the same property in which nothing more can be left out or simplified, unless it `must_stop`.
pub(super) fn simplified(mut best: StepsViolation, must_stop: &dyn Fn() -> bool) -> StepsViolation {
    let name = best.broken()[0].name;
    let start = best.start().clone();
    let attempt = |config: &Config, events: &[Event]| {
        if must_stop() {
            return None;
        }
        let violation = StepsViolation::replay(start.with_config(config.clone()), events)?;
        let breaks_the_same = violation.broken().iter().any(|broken| broken.name == name);
        breaks_the_same.then_some(violation)
    };

    // Each simplification can make events unnecessary, so they take turns.
    loop {
        let config = best.start().raft().config().clone();
        let fewer = shrink(best.events(), |events| attempt(&config, events).is_some());
        best = attempt(&config, &fewer).unwrap_or(best);

        let mut candidates = simpler_cases(&config, &best.events()).into_iter();
        match candidates.find_map(|(config, events)| attempt(&config, &events)) {
            Some(simpler) => best = simpler,
            None => return best,
        }
    }
}

/// Returns the settings and events that are simpler than these in one respect.
fn simpler_cases(config: &Config, events: &[Event]) -> Vec<(Config, Vec<Event>)> {
    let mut cases = Vec::new();

    // A feature is turned off from the start, and for all restarts.
    for turn_off in SWITCHES {
        let mut features = config.features();
        turn_off(&mut features);
        let mut events = events.to_vec();
        for event in &mut events {
            if let Event::RestartWith(features) = event {
                turn_off(features);
            }
        }
        cases.push((config.clone().with(features), events));
    }

    if let Ok(with_usual_limits) = config.clone().with_limits(Limits::default()) {
        cases.push((with_usual_limits, events.to_vec()));
    }

    // Replace one event at a time with a simpler one.
    for (position, event) in events.iter().enumerate() {
        let with_event = |event| {
            let mut events = events.to_vec();
            events[position] = event;
            events
        };
        // A restart with other features becomes a plain crash if the server has these features from the start.
        if let Event::RestartWith(features) = event {
            cases.push((config.clone().with(*features), with_event(PLAIN_CRASH)));
        }
        let replacements = simpler_events(event).into_iter();
        cases.extend(replacements.map(|event| (config.clone(), with_event(event))));
    }

    // Drop the cases that equal the original, or `simplified` would accept them again and again.
    cases.retain(|(other_config, other_events)| other_config != config || other_events != events);
    cases
}

/// Returns events that are simpler than this one, or equal to it.
fn simpler_events(event: &Event) -> Vec<Event> {
    match event {
        Event::Crash { .. } | Event::RestartWith(_) => vec![PLAIN_CRASH],
        Event::Burst(burst) => Vec::from_iter(burst.halved().map(Event::Burst)),
        Event::Group(members) => {
            let without =
                |position| Event::Group([&members[..position], &members[position + 1..]].concat());
            members
                .iter()
                .cloned()
                .chain((0..members.len()).map(without))
                .collect()
        }
        Event::Input(Input::Receive { from, message }) => {
            let bodies = simpler_bodies(&message.body).into_iter();
            bodies
                .map(|body| receive(*from, message.term, body))
                .collect()
        }
        _ => Vec::new(),
    }
}

/// Returns messages that differ from this one in having fewer entries, or a default in some field.
fn simpler_bodies(body: &Body) -> Vec<Body> {
    let heartbeat = Body::append_entries(LogId::ZERO, Vec::new(), Index(0));
    match body {
        Body::InstallSnapshot(_) => vec![heartbeat],
        Body::RequestVote { last, transfer, .. } => {
            let requests = [(*last, false), (LogId::ZERO, *transfer)];
            requests
                .map(|(last, transfer)| Body::RequestVote { last, transfer })
                .into()
        }
        Body::AppendEntries {
            prev,
            entries,
            commit,
            ..
        } => {
            let all_but_last = entries[..entries.len().saturating_sub(1)].to_vec();
            let mut no_ops = entries.clone();
            for entry in &mut no_ops {
                entry.payload = Payload::Noop;
            }
            vec![
                heartbeat,
                Body::append_entries(*prev, all_but_last, *commit),
                Body::append_entries(*prev, no_ops, *commit),
                Body::append_entries(*prev, entries.clone(), Index(0)),
            ]
        }
        _ => Vec::new(),
    }
}
