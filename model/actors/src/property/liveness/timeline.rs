//! What happens during a schedule, in words: the faults of each phase, the changes of roles, and a broken guarantee.

use raftlab_common::faults::Links;
use raftlab_core::Map;
use raftlab_core::{Apply, Driver, Raft, ReadId, Role, ServerId, Term};

use super::repeats::Repeats;
use super::{MS, Phase, Timeouts};
use crate::allowed::Allowed;
use crate::property::guarantees::{BrokenGuarantee, Observer};
use crate::property::{CoreStep, PROPERTIES, broken_interface};
use crate::server::Server;

/// The events of a run. Each kind of event at a server gets one line per phase, which counts its repetitions.
#[derive(Clone, Default, Hash)]
pub(super) struct Timeline {
    lines: Vec<Line>,
    /// Faults and load of the current phase.
    conditions: String,
    /// Position of the line for each server and kind of event in the current phase.
    told: Map<(ServerId, &'static str), usize>,
    /// Exchanges of messages since the run has come to rest.
    pub repeats: Repeats,
    /// Those of them that explain a failure, in words.
    for_ever: Vec<String>,
    /// `None` unless the guarantees are checked.
    observer: Option<Observer>,
    /// What a step may break without a mark. `None` if no further step is to be marked.
    pub marks_beyond: Option<Allowed>,
}

#[derive(Clone, Hash)]
struct Line {
    at_us: u64,
    text: String,
    /// Term in which the event has first happened, if it belongs to a server.
    term: Option<Term>,
    /// Terms in which the event has happened again.
    repeated_in: Vec<Term>,
}

impl Timeline {
    /// Returns a timeline that checks the guarantees in a run from these `servers`.
    pub fn observing(servers: &[&Server]) -> Timeline {
        Timeline {
            observer: Some(Observer::new(servers)),
            ..Timeline::default()
        }
    }

    pub fn broken_guarantee(&self) -> Option<BrokenGuarantee> {
        self.observer.as_ref()?.broken.clone()
    }

    pub fn note_read(&mut self, server: ServerId, id: ReadId) {
        if let Some(observer) = &mut self.observer {
            observer.note_read(server, id);
        }
    }

    /// Checks the guarantees after a step of the server at this `position`, which has given `work` to its state machine.
    pub fn note_output(&mut self, at_us: u64, position: usize, driver: &Driver, work: &[Apply]) {
        if let Some(observer) = &mut self.observer
            && let Some(guarantee) = observer.note_step(position, driver, work)
        {
            let id = driver.raft().id();
            self.push(
                at_us,
                format!("a step of {id} violates “{}”", guarantee.name),
            );
        }
    }

    /// Marks a `step` of the core if it is the first to break an internal invariant.
    pub fn note_core_step(&mut self, at_us: u64, step: &CoreStep) {
        let Some(allowed) = &self.marks_beyond else {
            return;
        };
        let properties: Vec<_> = PROPERTIES.iter().collect();
        if let Some(broken) = broken_interface(&properties, allowed, step, &mut None) {
            self.push(
                at_us,
                format!("⚠ a step breaks an internal invariant: {}", broken.why),
            );
            self.marks_beyond = None;
        }
    }

    pub fn begin_phase(&mut self, at_us: u64, phase: &Phase, servers: &[&Raft]) {
        if self.lines.is_empty() {
            self.push(at_us, "any messages still in flight are lost".into());
        }
        self.told = Map::new();
        let conditions = conditions(phase, servers);
        if conditions != self.conditions {
            self.push(at_us, format!("from now on, {conditions}"));
            self.conditions = conditions;
        }

        let Some(request) = phase.request else { return };
        for leader in servers.iter().filter(|raft| raft.is_leader()) {
            self.push(at_us, request.in_words(leader));
        }
    }

    /// Records what a step has changed about a server's role or snapshot.
    pub fn note_step(&mut self, at_us: u64, before: &Raft, after: &Raft) {
        let term = after.term();
        let event = match (before.role(), after.role()) {
            (Role::Leader { .. }, Role::Leader { .. })
                if after.log().base() != before.log().base() =>
            {
                "takes a snapshot"
            }
            (Role::Leader { .. }, Role::Leader { .. }) => return,
            (Role::Leader { .. }, _) => "steps down",
            (_, Role::Leader { .. }) => "becomes the leader",
            (_, Role::Candidate { .. }) if term > before.term() => "starts an election",
            (Role::Follower { .. } | Role::Candidate { .. }, Role::PreCandidate { .. }) => {
                "asks for pre-votes"
            }
            _ => return,
        };

        let id = after.id();
        if let Some(position) = self.told.get(&(id, event)) {
            self.lines[*position].repeated_in.push(term);
        } else {
            self.told.insert((id, event), self.lines.len());
            self.lines.push(Line {
                at_us,
                text: format!("{id} {event} in term {term}"),
                term: Some(term),
                repeated_in: Vec::new(),
            });
        }
    }

    /// Records that the run would go on like this for ever. If a `pair` of servers is to blame, only their messages count.
    pub fn note_trap(&mut self, pair: Option<[ServerId; 2]>) {
        self.for_ever = self.repeats.sentences(pair);
    }

    pub fn push(&mut self, at_us: u64, text: String) {
        self.lines.push(Line {
            at_us,
            text,
            term: None,
            repeated_in: Vec::new(),
        });
    }

    pub fn lines(&self) -> Vec<String> {
        let describe = |Line {
                            at_us,
                            text,
                            term,
                            repeated_in,
                        }: &Line| {
            let repetitions = match (term, repeated_in.last()) {
                (Some(first), Some(last)) if first == last => {
                    format!(", {} times in all", repeated_in.len() + 1)
                }
                (_, Some(last)) if repeated_in.len() == 1 => format!(", and again in term {last}"),
                (_, Some(last)) => {
                    format!(", and {} more times up to term {last}", repeated_in.len())
                }
                (_, None) => String::new(),
            };
            let millis = at_us / MS;
            format!(
                "{}.{:03} s: {text}{repetitions}",
                millis / 1000,
                millis % 1000
            )
        };
        let for_ever = self.for_ever.iter().map(|text| format!("for ever: {text}"));
        self.lines.iter().map(describe).chain(for_ever).collect()
    }
}

/// Describes the faults and the load of a phase.
fn conditions(phase: &Phase, servers: &[&Raft]) -> String {
    let ids: Vec<_> = servers.iter().map(|raft| raft.id()).collect();
    let mut parts = Vec::new();
    for (affected, fault) in [
        (phase.faults.cut, "are lost"),
        (phase.slow, "are slow"),
        (phase.lossy, "are sometimes lost"),
    ] {
        parts.extend(links(&ids, affected).map(|messages| format!("{messages} {fault}")));
    }
    let stopped = ids.iter().filter(|id| phase.faults.is_stopped(id.0));
    parts.extend(stopped.map(|id| format!("{id} is stopped")));
    let stalled = ids.iter().filter(|id| phase.faults.is_stalled(id.0));
    parts.extend(stalled.map(|id| format!("the disk of {id} is stalled")));
    parts.extend(
        phase
            .hasty
            .map(|id| format!("{id} has the shortest election timeout")),
    );
    if parts.is_empty() {
        parts.push("there are no faults".into());
    }

    if phase.proposes {
        parts.push("clients keep writing".into());
    }
    match phase.timeouts {
        Timeouts::All => {}
        Timeouts::NoElection => parts.push("no election timer fires".into()),
        Timeouts::OneRetry => {
            parts.push("the leader may retry once, but sends no heartbeat".into());
        }
    }
    parts.join(", and ")
}

/// Names the messages on the links that a fault affects, if there are any.
fn links(ids: &[ServerId], affected: Links) -> Option<String> {
    let is_affected = |from: ServerId, to: ServerId| affected.contains(from.0, to.0);
    let mut links = Vec::new();
    let mut affects_all = true;
    for (position, &a) in ids.iter().enumerate() {
        for &b in &ids[position + 1..] {
            affects_all &= is_affected(a, b) && is_affected(b, a);
            match (is_affected(a, b), is_affected(b, a)) {
                (true, true) => links.push(format!("{a} ↔ {b}")),
                (true, false) => links.push(format!("{a} → {b}")),
                (false, true) => links.push(format!("{b} → {a}")),
                (false, false) => {}
            }
        }
    }

    match links[..] {
        [] => None,
        _ if affects_all => Some("all messages".into()),
        _ => Some(format!("messages {}", links.join(", "))),
    }
}
