//! The path to a discovery as a stream of events, which the viewer in the browser plays.

use raftlab_viewer::stream::{Badge, Event, Kind, Mark, Message, SCHEMA, Stream, Violation};
use stateright::actor::{ActorModelAction, Envelope, Id};

use crate::api::system::{Action, Discovery, Erased, Msg, System};
use crate::compile::global::actor_index;
use crate::compile::inbox::{NetworkKind, envelopes};
use crate::compile::local::{self, Local};
use crate::panics::catch;

/// Maximum number of characters in the label of a message.
const LABEL_CHARS: usize = 16;

impl<S: System> Discovery<S> {
    /// Returns a self-contained web page that shows the path step by step.
    pub fn page(&self, system: &S) -> String {
        raftlab_viewer::page(&self.stream(system))
    }

    /// Returns the path as a stream of events, for [`raftlab_viewer`] and other programs.
    pub fn stream(&self, system: &S) -> Stream {
        let system: &Erased<S> = system;
        let mut replay = Replay { system, locals: Vec::new(), flights: Vec::new(), sent: 0 };
        let mut in_flight: Vec<Message> =
            envelopes(&system.model().init_network).into_iter().map(|first| replay.send(first)).collect();
        for actor in 0..system.model().actors.len() {
            let (local, sent) = Local::start(system, actor);
            replay.locals.push(local);
            in_flight.extend(sent.into_iter().map(|first| replay.send(first)));
        }
        let name = |actor: usize| system.name(Id::from(actor));
        let initial =
            replay.locals.iter().map(|local| (name(local.actor), system.show(&local.state))).collect();
        let mut events: Vec<Event> =
            (1..).zip(&self.path).map(|(at, action)| replay.step(at, action)).collect();
        let what = if self.is_violation { "is violated" } else { "is reached" };
        let steps =
            if self.path.len() == 1 { "1 step".to_string() } else { format!("{} steps", self.path.len()) };
        if let Some(last) = events.last_mut().filter(|_| self.is_violation) {
            last.mark = Some(Mark::Violation);
            last.violation = Some(Violation {
                property: self.property.to_string(),
                text: self.message.clone().unwrap_or_default(),
                servers: last.server.iter().cloned().collect(),
            });
        }
        Stream {
            schema: SCHEMA.to_string(),
            title: self.property.to_string(),
            summary: vec![
                format!("“{}” {what} after {steps}", self.property),
                "No execution is shorter.".to_string(),
            ],
            verdict: self
                .is_violation
                .then(|| Badge { name: raftlab_viewer::Verdict::Violated, text: self.property.to_string() }),
            servers: (0..replay.locals.len()).map(name).collect(),
            initial,
            in_flight,
            events,
            ..Stream::default()
        }
    }
}

/// A path that is being replayed.
struct Replay<'a, S: System + ?Sized> {
    system: &'a S,
    locals: Vec<Local<S>>,
    /// Messages on their way, each with its id.
    flights: Vec<(u64, Envelope<Msg<S>>)>,
    /// Number of messages sent.
    sent: u64,
}

impl<S: System + ?Sized> Replay<'_, S> {
    fn send(&mut self, envelope: Envelope<Msg<S>>) -> Message {
        let (id, text) = (self.sent, format!("{:?}", envelope.msg));
        let kind: String = text.chars().take_while(|c| c.is_alphanumeric()).collect();
        let message = Message {
            id,
            from: self.system.name(envelope.src),
            to: self.system.name(envelope.dst),
            label: if text.chars().count() <= LABEL_CHARS || kind.is_empty() {
                text.chars().take(LABEL_CHARS).collect()
            } else {
                kind.chars().take(LABEL_CHARS).collect()
            },
            kind,
            term: 0,
            text,
            is_heartbeat: false,
        };
        self.sent += 1;
        self.flights.push((id, envelope));
        message
    }

    /// Takes a message from the network, and returns its id. A duplicating network keeps it.
    fn take(&mut self, envelope: &Envelope<Msg<S>>) -> Option<u64> {
        let at = self.flights.iter().position(|(_, other)| other == envelope)?;
        let id = self.flights[at].0;
        if NetworkKind::of(&self.system.model().init_network) != NetworkKind::Set {
            self.flights.remove(at);
        }
        Some(id)
    }

    fn step(&mut self, at: u64, action: &Action<S>) -> Event {
        let (kind, label) = self.system.describe(action);
        let (mut delivered, mut dropped) = (None, None);
        let step = match action {
            ActorModelAction::Deliver { src, dst, msg } => {
                let envelope = Envelope { src: *src, dst: *dst, msg: msg.clone() };
                delivered = self.take(&envelope);
                Some((*dst, local::Event::Deliver(0), Some(envelope)))
            }
            ActorModelAction::Drop(envelope) => {
                dropped = self.take(envelope);
                None
            }
            ActorModelAction::Timeout(id, _)
            | ActorModelAction::Crash(id)
            | ActorModelAction::Recover(id)
            | ActorModelAction::SelectRandom { actor: id, .. } => {
                let local = &self.locals[usize::from(*id)];
                let event =
                    local.events(true).into_iter().find(|event| local.action(*event, None) == *action);
                Some((*id, event.expect("an enabled action"), None))
            }
        };
        let mut event = Event { at, kind, label, delivered, dropped, ..Event::default() };
        event.output = vec![format!("> {}", event.label)];
        let Some((id, happening, envelope)) = step else { return event };
        let actor = actor_index(id, self.locals.len()).expect("an actor");
        event.server = Some(self.system.name(id));
        event.mark = (kind == Kind::Crash).then_some(Mark::Fault);
        // The last step can panic.
        let react = || self.locals[actor].react(self.system, happening, envelope.as_ref());
        let Ok(Some((after, sent))) = catch(react) else { return event };
        let state = self.system.show(&after.state);
        if state != self.system.show(&self.locals[actor].state) {
            event.output.push(format!("  {:?}", after.state));
            event.after.insert(self.system.name(id), state);
        }
        self.locals[actor] = after;
        event.sent = sent.into_iter().map(|envelope| self.send(envelope)).collect();
        let lines = event.sent.iter().map(|message| format!("  to {}: {}", message.to, message.text));
        event.output.extend(lines);
        event
    }
}
