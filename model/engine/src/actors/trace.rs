//! Replays a path of actors, and describes each step for the viewer.

use raftlab_viewer::stream::{Event, Kind, Mark, Message, Stream};
use stateright::actor::{ActorModelAction, Envelope, Id};

use crate::api::system::{Action, Msg, System};
use crate::compile::global::actor_index;
use crate::compile::inbox::{NetworkKind, envelopes};
use crate::compile::local::{self, Local};
use crate::panics::catch;

/// Maximum number of characters in the label of a message.
const LABEL_CHARS: usize = 16;

/// Returns a stream with only the states and events of a path.
pub(super) fn of_actors<S: System + ?Sized>(system: &S, path: &[Action<S>]) -> Stream {
    let mut replay = Replay {
        system,
        locals: Vec::new(),
        flights: Vec::new(),
        sent: 0,
    };

    // The first messages are those in the network, and those that the actors send when they start.
    let mut in_flight = replay.send_all(envelopes(&system.model().init_network));
    for actor in 0..system.model().actors.len() {
        let (local, sent) = Local::start(system, actor);
        replay.locals.push(local);
        in_flight.extend(replay.send_all(sent));
    }

    let name = |actor: usize| system.name(Id::from(actor));
    let mut stream = Stream {
        servers: (0..replay.locals.len()).map(name).collect(),
        initial: replay
            .locals
            .iter()
            .map(|local| (name(local.actor), system.show(&local.state)))
            .collect(),
        in_flight,
        ..Stream::default()
    };

    for (position, action) in (1..).zip(path) {
        stream.events.push(replay.step(position, action));
    }
    stream.annotated()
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
    /// Puts messages into the network, and describes them.
    fn send_all(&mut self, envelopes: Vec<Envelope<Msg<S>>>) -> Vec<Message> {
        let mut messages = Vec::new();
        for envelope in envelopes {
            messages.push(self.send(envelope));
        }
        messages
    }

    fn send(&mut self, envelope: Envelope<Msg<S>>) -> Message {
        // A short text is its own label. A long one is labelled with its first word, which is the name of its variant.
        let text = format!("{:?}", envelope.msg);
        let kind: String = text.chars().take_while(|c| c.is_alphanumeric()).collect();
        let is_short = text.chars().count() <= LABEL_CHARS;
        let label = if is_short || kind.is_empty() {
            &text
        } else {
            &kind
        };

        let message = Message {
            id: self.sent,
            from: self.system.name(envelope.src),
            to: self.system.name(envelope.dst),
            label: label.chars().take(LABEL_CHARS).collect(),
            kind,
            term: 0,
            text,
            fields: Vec::new(),
            is_refusal: false,
            plain_label: None,
            is_heartbeat: false,
        };

        self.flights.push((self.sent, envelope));
        self.sent += 1;
        message
    }

    /// Takes a message from the network, and returns its id. A duplicating network keeps it.
    fn take(&mut self, envelope: &Envelope<Msg<S>>) -> Option<u64> {
        let index = self
            .flights
            .iter()
            .position(|(_, other)| other == envelope)?;
        let (id, _) = self.flights[index];
        if NetworkKind::of(&self.system.model().init_network) != NetworkKind::Set {
            self.flights.remove(index);
        }
        Some(id)
    }

    /// Takes an action, and describes it as the event at this position of the path.
    fn step(&mut self, position: u64, action: &Action<S>) -> Event {
        let (kind, label) = self.system.describe(action);
        let mut event = Event {
            at: position,
            kind,
            output: vec![format!("> {label}")],
            label,
            ..Event::default()
        };

        match action {
            ActorModelAction::Deliver { src, dst, msg } => {
                let envelope = Envelope {
                    src: *src,
                    dst: *dst,
                    msg: msg.clone(),
                };
                event.delivered = self.take(&envelope);
                // `react` takes the message from the envelope and ignores its number, so 0 is a placeholder.
                self.react(*dst, local::Event::Deliver(0), Some(&envelope), &mut event);
            }
            ActorModelAction::Drop(envelope) => event.dropped = self.take(envelope),
            ActorModelAction::Timeout(id, _)
            | ActorModelAction::Crash(id)
            | ActorModelAction::Recover(id)
            | ActorModelAction::SelectRandom { actor: id, .. } => {
                let local = &self.locals[usize::from(*id)];
                // Find the actor's own event that corresponds to this action.
                let may_crash = true;
                let mut enabled = local.events(may_crash).into_iter();
                let trigger = enabled.find(|trigger| local.action(*trigger, None) == *action);
                self.react(*id, trigger.expect("an enabled action"), None, &mut event);
            }
        }
        event
    }

    /// Runs an actor's code, and adds its new state and its messages to `event`.
    fn react(
        &mut self,
        id: Id,
        trigger: local::Event,
        envelope: Option<&Envelope<Msg<S>>>,
        event: &mut Event,
    ) {
        let actor = actor_index(id, self.locals.len()).expect("an actor");
        event.server = Some(self.system.name(id));
        event.mark = (event.kind == Kind::Crash).then_some(Mark::Fault);

        // The last step of a path can panic. Its event then has neither a new state nor messages.
        let react = || self.locals[actor].react(self.system, trigger, envelope);
        let Ok(Some((after, sent))) = catch(react) else {
            return;
        };

        let state = self.system.show(&after.state);
        if state != self.system.show(&self.locals[actor].state) {
            event.output.push(format!("  {:?}", after.state));
            event.after.insert(self.system.name(id), state);
        }
        self.locals[actor] = after;

        event.sent = self.send_all(sent);
        for message in &event.sent {
            event
                .output
                .push(format!("  to {}: {}", message.to, message.text));
        }
    }
}
