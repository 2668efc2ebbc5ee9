//! The one list of events of a run. The page of a report, the live page and the demo's screen all show this list.
//!
//! The steps of the servers come from the replayed journals. This file adds the faults and the single requests of
//! clients, and follows the states of the servers through all of them in a [`Timeline`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raftlab_judge::journals::Outages;
use raftlab_scenario::{Fault, Proposal, Target, Time};
use raftlab_traces::explain::Reason;
use raftlab_viewer::annotate::Annotator;
use raftlab_viewer::stream::{self, Event, Kind, Mark, Request, ServerState, Status};
use raftlab_workload::operation::{Action, Operation, Outcome};

use super::Report;
use crate::judge::checks::confirmed_write;
use crate::judge::{Outage, Replay};
use crate::record::fault_windows::{FaultKind, FaultWindow};
use crate::record::{Change, Record};
use crate::recording::Invocation;

/// The events of a run in order, with the states of the servers before and after them.
#[derive(Debug, Default)]
pub struct Timeline {
    /// States of the servers before `events`. A server that starts later has none.
    initial: BTreeMap<String, ServerState>,
    /// Events, with times since the start of the run.
    pub events: VecDeque<Event>,
    /// States of the servers after `events`.
    pub states: BTreeMap<String, ServerState>,
    /// Servers that have crashed, and have not restarted yet.
    crashed: BTreeSet<String>,
    annotator: Annotator,
}

impl Timeline {
    /// Adds the next event, and annotates it with what follows from the earlier ones.
    pub fn push(&mut self, mut event: Event) {
        // An event that was reported late must not turn back the time.
        if let Some(last) = self.events.back() {
            event.at = event.at.max(last.at);
        }
        // Before its first state, a server was down.
        for server in event.after.keys() {
            self.states.entry(server.clone()).or_insert_with(down);
        }

        self.mark_crashed(&mut event);
        let earlier = self.events.make_contiguous();
        self.annotator.annotate(earlier, &self.states, &mut event);
        self.states.extend(event.after.clone());

        // The story begins when the first servers are running, so their starts only set the initial states.
        if self.events.is_empty() && event.kind == Kind::Restart {
            self.initial.extend(event.after);
        } else {
            self.events.push_back(event);
        }
    }

    /// Drops the oldest event. Its effect becomes part of the initial states.
    pub fn drop_oldest(&mut self) -> Option<Event> {
        let oldest = self.events.pop_front()?;
        self.initial.extend(oldest.after.clone());
        Some(oldest)
    }

    /// Returns the state of each of these servers before the first event. A server that starts later is down then.
    pub fn initial_states(&self, servers: &[String]) -> BTreeMap<String, ServerState> {
        let mut states = self.initial.clone();
        for server in servers {
            states.entry(server.clone()).or_insert_with(down);
        }
        states
    }

    /// Shows each server as down from its crash until its restart.
    fn mark_crashed(&mut self, event: &mut Event) {
        let server = event.server.clone().unwrap_or_default();
        if event.kind == Kind::Crash {
            // The crash needs a state to mark, so it repeats the last one of its server.
            if let Some(state) = self.states.get(&server) {
                let after = event.after.entry(server.clone());
                after.or_insert_with(|| state.clone());
            }
            self.crashed.insert(server);
        } else if event.kind == Kind::Restart {
            self.crashed.remove(&server);
        }

        // A server's last steps may be listed after its crash. They must not show it as running again.
        for (name, state) in &mut event.after {
            if self.crashed.contains(name) {
                state.status = Status::Down;
            }
        }
    }
}

pub(super) fn down() -> ServerState {
    ServerState {
        status: Status::Down,
        ..ServerState::default()
    }
}

/// Returns faults, requests and the steps of the servers, in order, with times since the start of the run.
pub fn events(report: &Report) -> Vec<Event> {
    let record = &report.record;
    let replayed = report.replay.as_ref().map(|replay| &replay.events);

    // Faults come first in the list, so that at equal times they precede their effects. The starts of servers are
    // skipped, because the replay has events for them. Each event is paired with the fault that it shows, if any, for
    // `explain_forced_timeouts` and `find_dropped_messages`.
    let mut events = Vec::new();
    for (index, change) in record.changes.iter().enumerate() {
        if !change.is_start() {
            let mut event = change_event(change);
            event.because.extend(consequence(report, index));
            events.push((change.fault(), event));
        }
    }
    for (_, request) in &report.analysis.requests {
        for event in request_events(report, request) {
            events.push((None, event));
        }
    }
    if let Some(replayed) = replayed {
        events.extend(replayed.list.iter().map(|event| (None, event.clone())));
    }
    events.sort_by_key(|(_, event)| event.at);

    explain_forced_timeouts(&mut events);
    if let Some(replayed) = replayed {
        find_dropped_messages(&mut events, &replayed.outages);
    }
    let mut events: Vec<_> = events.into_iter().map(|(_, event)| event).collect();

    // Add no end event while the cluster runs: the page appends later events to those that it has.
    if record.is_ended()
        && let Some(end) = replayed.and_then(|events| events.end.clone())
    {
        events.push(Event {
            at: record.end_us,
            ..end
        });
    }
    for event in &mut events {
        event.at = record.since_start(event.at);
    }

    // If the replay has ended early, drop the events after its last step. Faults and requests would go on, while the
    // servers seemed to stay in their old states.
    if report.replay.as_ref().is_some_and(Replay::is_cut_short) {
        let last_step = events.iter().rfind(|event| !event.after.is_empty());
        let replayed_us = last_step.map_or(0, |event| event.at);
        events.retain(|event| event.at <= replayed_us);
    }
    events
}

/// Describes the longest outage for which the change with this `index` is blamed, if there is one.
fn consequence(report: &Report, index: usize) -> Option<String> {
    let is_blamed = |outage: &&Outage| {
        outage
            .cause
            .as_ref()
            .is_some_and(|cause| cause.faults.contains(&index))
    };
    let blamed = report.analysis.outages.iter().filter(is_blamed);
    let longest = blamed.max_by_key(|outage| outage.span.us())?;
    Some(longest.describe(&report.record))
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

pub fn change_event(change: &Change) -> Event {
    let kind = if change.is_down() {
        Kind::Crash
    } else {
        Kind::Fault
    };
    let server = change.server.map(|server| server.to_string());
    let mut event = event(change.at_us, kind, server, label(change));

    if change.fault_kind().is_some() {
        event.mark = Some(Mark::Fault);
    }
    event
}

/// Describes a change. The faults that the course offers are put into words. For the others, which a person can only
/// type, the command is shown.
fn label(change: &Change) -> String {
    let Some(fault) = change.fault() else {
        return change.to_string();
    };
    let names = |side: &[Target]| {
        let names: Vec<_> = side.iter().map(ToString::to_string).collect();
        names.join(", ")
    };

    match fault {
        Fault::Kill(server) => format!("{server} crashes"),
        Fault::Stop(server) => format!("{server} is stopped"),
        Fault::Pause {
            server,
            duration,
            spelling,
        } => {
            let time = spelling.in_prose("time", Time(*duration));
            format!("{server} freezes for {time}")
        }
        Fault::Step(..) => fault.to_string(),
        Fault::Timeout(server) => format!("the election timer of {server} is made to fire now"),
        Fault::Skew { server, percent } => {
            format!("the clock of {server} now runs at {percent} % of the normal speed")
        }

        Fault::Partition {
            from,
            to,
            is_one_way: false,
        } => {
            format!("the network splits: {} | {}", names(from), names(to))
        }
        Fault::Partition { from, to, .. } => {
            format!("no message passes from {} to {}", names(from), names(to))
        }
        Fault::Isolate(server) => format!("{server} is cut off from all other servers"),
        Fault::Link {
            from,
            to,
            fault,
            spelling,
            ..
        } if fault.drop > 0.0 => {
            let share = spelling.in_prose("drop", format!("{:.0}%", fault.drop * 100.0));
            format!("the link {from} – {to} now loses {share} of its messages")
        }
        Fault::Link {
            from,
            to,
            fault,
            spelling,
            ..
        } if fault.delay_ms > 0.0 => {
            let time = spelling.in_prose("delay", format!("{}ms", fault.delay_ms));
            format!("the link {from} – {to} now delays its messages by {time}")
        }
        Fault::Deliver { from, to, .. } => format!("a message from {from} to {to} arrives early"),
        Fault::Drop { from, to, .. } => format!("a message from {from} to {to} is lost"),

        Fault::Disk { server, fault, .. } if fault.stall => format!("the disk of {server} stalls"),
        Fault::Disk {
            server,
            fault,
            spelling,
        } if fault.sync_delay_ms > 0.0 => {
            let time = spelling.in_prose("time", format!("{}ms", fault.sync_delay_ms));
            format!("each write to the disk of {server} now takes {time} longer")
        }
        Fault::MoveLog { server, .. } => format!("the log of {server} moves to a new disk"),
        Fault::Heal => "all links, disks and clocks work again".into(),

        Fault::Propose(Proposal::Add(server)) => format!("an operator asks to add {server}"),
        Fault::Propose(Proposal::Promote(server)) => {
            format!("an operator asks to promote {server}")
        }
        Fault::Propose(Proposal::ForceRemove(server)) => {
            format!("an operator removes {server} by force")
        }
        Fault::Propose(Proposal::Remove(server)) => format!("an operator asks to remove {server}"),

        _ => change.to_string(),
    }
}

/// Returns the events of a client's request: its start, and its end if it ended.
fn request_events(report: &Report, request: &Operation) -> Vec<Event> {
    let sent = Invocation {
        client: request.client,
        key: request.key.clone(),
        action: request.action.clone(),
        to: report.record.recipients.get(&request.client).copied(),
        start_us: request.start_us,
    };

    let mut events = vec![request_start(&sent)];
    if let Some(mut end) = request_end(&sent, request) {
        end.violation = stale_read(report, request);
        if end.violation.is_some() {
            end.mark = Some(Mark::Violation);
        }
        events.push(end);
    }
    events
}

/// Returns the event in which a client sends a request.
pub fn request_start(sent: &Invocation) -> Event {
    let request = shown_request(sent);
    let label = format!("client: {}", request.text);
    Event {
        request: Some(request),
        ..event(sent.start_us, Kind::Client, None, label)
    }
}

fn shown_request(sent: &Invocation) -> Request {
    let key = &sent.key;
    let text = match &sent.action {
        Action::Put(value) => format!("write {key} = {value}"),
        Action::Get => format!("read {key}"),
        Action::Delete => format!("delete {key}"),
        Action::Cas { .. } => format!("compare-and-swap {key}"),
    };
    let command = match &sent.action {
        Action::Put(value) => Some(format!("{key}={value}")),
        Action::Delete => Some(format!("delete-{key}")),
        Action::Get | Action::Cas { .. } => None,
    };
    Request {
        command,
        failure: None,
        client: sent.client,
        text,
        answer: None,
        server: sent.to.map(|server| server.to_string()),
        is_write: sent.action != Action::Get,
        took_us: 0,
        is_done: false,
    }
}

/// Returns the event in which a request ends, if the client has got an answer or has given up.
pub fn request_end(sent: &Invocation, request: &Operation) -> Option<Event> {
    let end_us = request.end_us.or(request.gave_up_us)?;
    let key = &request.key;
    let shown = shown_request(sent);
    let text = &shown.text;

    let answer = match &request.outcome {
        Outcome::Read(Some(value)) => format!("{key} is {value}"),
        Outcome::Read(None) => format!("{key} has no value"),
        other => format!("{other:?}").to_lowercase(),
    };
    let label = match (&request.outcome, &request.reason) {
        (Outcome::Unknown, _) => format!("client: {text}: no answer, so the outcome is unknown"),
        (Outcome::Failed, Some(reason)) => format!("client: {text}: failed: {reason}"),
        _ => format!("client: {text}: {answer}"),
    };
    let failure = match (&request.outcome, request.reason.as_deref()) {
        (Outcome::Unknown, _) => Some(stream::Failure::NoAnswer),
        (Outcome::Failed, Some(Operation::NOT_LEADER)) => Some(stream::Failure::NotLeader),
        (Outcome::Failed, Some(Operation::SERVER_DOWN)) => Some(stream::Failure::Down),
        (Outcome::Failed, Some(Operation::NO_SESSION)) => Some(stream::Failure::NoSession),
        _ => None,
    };
    Some(Event {
        request: Some(Request {
            failure,
            answer: Some(answer),
            took_us: end_us.saturating_sub(request.start_us),
            is_done: request.is_done(),
            ..shown
        }),
        ..event(end_us, Kind::Client, None, label)
    })
}

/// Returns the violation if this is the stale read that the check of the history has found. It blames the leader that had been
/// replaced by then.
fn stale_read(report: &Report, read: &Operation) -> Option<stream::Violation> {
    let evidence = report.history.as_ref()?.evidence.as_ref()?;
    let Outcome::Read(value) = &read.outcome else {
        return None;
    };
    let is_this_read =
        |other: &Operation| (other.client, other.start_us) == (read.client, read.start_us);
    if !evidence.is_stale_read || !evidence.operations.last().is_some_and(is_this_read) {
        return None;
    }

    let key = &read.key;
    let value = value.as_deref().unwrap_or("nothing");
    let earlier = evidence
        .operations
        .iter()
        .rev()
        .filter(|other| other.end_us < Some(read.start_us));
    let text = match earlier
        .filter_map(confirmed_write)
        .find(|(_, written)| *written != Some(value))
    {
        Some((_, newer)) => format!(
            "the client reads {key} = {value}, but {key} = {} was confirmed before",
            newer.unwrap_or("nothing")
        ),
        None => evidence.why.clone(),
    };

    // If several servers acted as leaders when the read started, the one with the lowest term had been replaced.
    let leaderships = report.analysis.timeline.leaderships.iter();
    let leaders = leaderships.filter(|led| led.span.covers(read.start_us));
    let oldest = leaders.min_by_key(|led| led.term);
    let servers = Vec::from_iter(oldest.map(|led| led.server.clone()));
    Some(stream::Violation {
        property: "linearizability".to_string(),
        text,
        servers,
    })
}

/// Returns a fault window as the viewer shows it.
pub fn fault(record: &Record, window: &FaultWindow) -> stream::Fault {
    let FaultWindow {
        kind, span, change, ..
    } = window;
    let servers = match change.server {
        Some(server) => vec![server],
        None => change.fault().map_or_default(Fault::servers),
    };

    // The page offers this command to end the fault.
    let repair = match kind {
        FaultKind::Down if change.fault().is_some() => Some(Fault::Start(change.server)),
        FaultKind::Down | FaultKind::Pause => None,
        FaultKind::Link | FaultKind::Disk | FaultKind::Clock => Some(Fault::Heal),
    };

    let cut = window.cut_ids(record).into_iter();
    stream::Fault {
        kind: kind.to_string(),
        from: record.since_start(span.from_us),
        to: (span.until_us < record.end_us).then(|| record.since_start(span.until_us)),
        text: change.to_string(),
        tag: change.fault().and_then(tag),
        repair: repair.map(|repair| repair.to_string()),
        percent: match change.fault() {
            Some(Fault::Skew { percent, .. }) => Some(*percent),
            _ => None,
        },
        cut: cut
            .map(|(from, to)| (from.to_string(), to.to_string()))
            .collect(),
        servers: servers.iter().map(ToString::to_string).collect(),
    }
}

/// Returns one or two words about a fault. Crashes, pauses and partitions have none: they look different already.
fn tag(fault: &Fault) -> Option<String> {
    Some(match fault {
        Fault::Isolate(_) => "isolated".into(),
        Fault::Disk { fault, .. } if fault.stall => "disk stalled".into(),
        Fault::Disk { .. } => "slow disk".into(),
        Fault::Skew { percent, .. } => format!("clock {percent}%"),
        Fault::Link { fault, .. } if fault.drop > 0.0 => {
            format!("loses {:.0}%", fault.drop * 100.0)
        }
        Fault::Link { fault, .. } if fault.duplicate > 0.0 => "duplicates".into(),
        Fault::Link { fault, .. } => format!("delay {:.0}ms", fault.delay_ms + fault.jitter_ms),
        _ => return None,
    })
}

/// Explains an election that follows the fault `timeout n1` by that fault, in place of its usual reason. Each event is
/// paired with the fault that it shows, if any.
fn explain_forced_timeouts(events: &mut [(Option<&Fault>, Event)]) {
    let mut forced_servers = BTreeSet::new();
    for (fault, event) in events {
        let Some(server) = &event.server else {
            continue;
        };
        if matches!(fault, Some(Fault::Timeout(_))) {
            forced_servers.insert(server.clone());
        } else if event.kind == Kind::Crash {
            forced_servers.remove(server);
        } else if event.timeout.is_some() && forced_servers.remove(server) {
            // A server that may not campaign does nothing, and its own reason says why.
            let campaigns = event.kind == Kind::Role || !event.sent.is_empty();
            if campaigns {
                let reason = Reason::of_forced_election(server);
                event.because = vec![reason.text()];
                event.main_reason = Some(reason.sentence);
                event.sections.clear();
            }
        }
    }
}

/// Notes in the event of each `drop` fault which message it drops. For `drop n1 n2 2`, that is the second oldest
/// message on its way from n1 to n2, without those that an outage has lost already.
fn find_dropped_messages(events: &mut [(Option<&Fault>, Event)], outages: &Outages) {
    let has_drops = events
        .iter()
        .any(|(fault, _)| matches!(fault, Some(Fault::Drop { .. })));
    if !has_drops {
        return;
    }

    // The messages on their way, each with the time at which it was sent.
    let mut in_flight: Vec<(u64, stream::Message)> = Vec::new();
    for (fault, event) in events {
        if let Some(Fault::Drop {
            from: Target::Server(from),
            to: Target::Server(to),
            place,
        }) = fault
        {
            let mut on_link = in_flight.iter().filter(|(sent_us, message)| {
                message.from == from.to_string()
                    && message.to == to.to_string()
                    && !outages.has_lost(*from, *to, *sent_us..event.at)
            });
            let dropped = on_link.nth(place.saturating_sub(1));
            event.dropped = dropped.map(|(_, message)| message.id);
        }

        let ended = [event.delivered, event.dropped];
        in_flight.retain(|(_, message)| !ended.contains(&Some(message.id)));
        for message in &event.sent {
            in_flight.push((event.at, message.clone()));
        }
    }
}
