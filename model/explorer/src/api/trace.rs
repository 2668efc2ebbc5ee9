//! The path to a discovery as a stream of events, which the viewer in the browser plays.

use raftlab_viewer::stream::{Badge, Event, Kind, Mark, Message, SCHEMA, Stream, Violation};
use stateright::actor::{ActorModelAction, Envelope, Id};

use crate::api::explorer::Explorable;
use crate::api::report::{Discovery, Ending};
use crate::api::system::{Action, Msg, System};
use crate::compile::global::actor_index;
use crate::compile::inbox::{NetworkKind, envelopes};
use crate::compile::local::{self, Local};
use crate::panics::catch;

/// Maximum number of characters in the label of a message.
const LABEL_CHARS: usize = 16;

impl<S: Explorable> Discovery<S> {
    /// Returns a self-contained web page that shows the path step by step.
    pub fn page(&self, model: &S::Model) -> String {
        raftlab_viewer::page(&self.stream(model))
    }

    /// Returns the path as a stream of events, for [`raftlab_viewer`] and other programs.
    pub fn stream(&self, model: &S::Model) -> Stream {
        let mut stream = S::events(model, self);
        if let Some(last) = stream.events.last_mut().filter(|_| self.is_violation) {
            last.mark = Some(Mark::Violation);
            last.violation = Some(Violation {
                property: self.property.to_string(),
                text: self.explanation().unwrap_or_default(),
                servers: last.server.iter().cloned().collect(),
            });
        }
        let why = self
            .explanation()
            .filter(|_| self.ending != Ending::Open)
            .map(|why| format!("Then {why}."));
        let shortest = self
            .is_shortest
            .then(|| "No execution is shorter.".to_string());
        Stream {
            schema: SCHEMA.to_string(),
            title: self.property.to_string(),
            summary: [format!("“{}” {}", self.property, self.outcome())]
                .into_iter()
                .chain(why)
                .chain(shortest)
                .collect(),
            verdict: self.is_violation.then(|| Badge {
                name: raftlab_viewer::Verdict::Violated,
                text: self.property.to_string(),
            }),
            loop_start: if let Ending::Loop { start } = self.ending {
                Some(start)
            } else {
                None
            },
            ..stream
        }
    }

    /// Returns words such as "is violated after 3 steps".
    pub(super) fn outcome(&self) -> String {
        let what = if self.is_violation {
            "is violated"
        } else {
            "is reached"
        };
        format!(
            "{what} after {} step{}",
            self.path.len(),
            if self.path.len() == 1 { "" } else { "s" }
        )
    }

    /// Returns what follows the path, or the message of its panic.
    pub(super) fn explanation(&self) -> Option<String> {
        let last = self.path.len();
        Some(match self.ending {
            Ending::Open => self.message.clone()?,
            Ending::Stop => "nothing more has to happen".to_string(),
            Ending::Trap => "it can no longer be reached".to_string(),
            Ending::Loop { start } if start + 1 == last => {
                format!("step {last} can repeat forever")
            }
            Ending::Loop { start } => format!("steps {} to {last} can repeat forever", start + 1),
        })
    }
}

/// Returns a stream with only the states and events of a path.
pub(super) fn of_actors<S: System + ?Sized>(system: &S, path: &[Action<S>]) -> Stream {
    let mut replay = Replay {
        system,
        locals: Vec::new(),
        flights: Vec::new(),
        sent: 0,
    };
    let mut in_flight: Vec<Message> = envelopes(&system.model().init_network)
        .into_iter()
        .map(|first| replay.send(first))
        .collect();
    for actor in 0..system.model().actors.len() {
        let (local, sent) = Local::start(system, actor);
        replay.locals.push(local);
        in_flight.extend(sent.into_iter().map(|first| replay.send(first)));
    }
    let name = |actor: usize| system.name(Id::from(actor));
    Stream {
        servers: (0..replay.locals.len()).map(name).collect(),
        initial: replay
            .locals
            .iter()
            .map(|local| (name(local.actor), system.show(&local.state)))
            .collect(),
        in_flight,
        events: (1..)
            .zip(path)
            .map(|(at, action)| replay.step(at, action))
            .collect(),
        ..Stream::default()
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
        let at = self
            .flights
            .iter()
            .position(|(_, other)| other == envelope)?;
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
                let envelope = Envelope {
                    src: *src,
                    dst: *dst,
                    msg: msg.clone(),
                };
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
                let event = local
                    .events(true)
                    .into_iter()
                    .find(|event| local.action(*event, None) == *action);
                Some((*id, event.expect("an enabled action"), None))
            }
        };
        let mut event = Event {
            at,
            kind,
            label,
            delivered,
            dropped,
            ..Event::default()
        };
        event.output = vec![format!("> {}", event.label)];
        let Some((id, happening, envelope)) = step else {
            return event;
        };
        let actor = actor_index(id, self.locals.len()).expect("an actor");
        event.server = Some(self.system.name(id));
        event.mark = (kind == Kind::Crash).then_some(Mark::Fault);
        // The last step can panic.
        let react = || self.locals[actor].react(self.system, happening, envelope.as_ref());
        let Ok(Some((after, sent))) = catch(react) else {
            return event;
        };
        let state = self.system.show(&after.state);
        if state != self.system.show(&self.locals[actor].state) {
            event.output.push(format!("  {:?}", after.state));
            event.after.insert(self.system.name(id), state);
        }
        self.locals[actor] = after;
        event.sent = sent
            .into_iter()
            .map(|envelope| self.send(envelope))
            .collect();
        let lines = event
            .sent
            .iter()
            .map(|message| format!("  to {}: {}", message.to, message.text));
        event.output.extend(lines);
        event
    }
}
