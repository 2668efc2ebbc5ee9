//! An attempted transition, with the response of the actor. Comparing the two states does not show which commands the
//! actor issued.

use std::borrow::Cow;

use stateright::Model;
use stateright::actor::{Actor, ActorModelAction as Action, Command, Envelope, Id, Network, Out};

use super::random_system::{History, TableActor, TableModel, TableModelState};

/// An action of a [`TableModel`].
pub type TableAction = Action<u8, u8, u8>;

/// A command of a [`TableActor`].
pub type TableCommand = Command<u8, u8, u8, u8>;

/// An attempted transition.
pub struct Transition<'a> {
    /// The model.
    pub model: &'a TableModel,
    /// State before the transition.
    pub from: &'a TableModelState,
    /// The action.
    pub action: &'a TableAction,
    /// Next state according to stateright.
    pub next: Option<&'a TableModelState>,
    /// Response of the actor, if it is running and involved.
    pub response: Option<Response>,
    inside: bool,
}

/// The response of an actor.
#[derive(Debug)]
pub struct Response {
    /// Id of the actor.
    pub id: Id,
    /// True if the actor called `to_mut` on its state.
    pub calls_to_mut: bool,
    /// Commands of the actor.
    pub commands: Vec<TableCommand>,
}

impl<'a> Transition<'a> {
    /// Creates the transition from `from` to `next`.
    pub fn of(
        model: &'a TableModel,
        from: &'a TableModelState,
        action: &'a TableAction,
        next: Option<&'a TableModelState>,
    ) -> Transition<'a> {
        let response = Response::of(model, from, action);
        let inside = next.is_some_and(|next| Model::within_boundary(model, next));
        Transition {
            model,
            from,
            action,
            next,
            response,
            inside,
        }
    }

    /// Returns the next state if it is within the boundary. Otherwise the transition is not a step.
    pub fn taken(&self) -> Option<&'a TableModelState> {
        self.next.filter(|_| self.inside)
    }

    /// Returns `None` if the next state is within the boundary, otherwise whether it has too many messages.
    pub fn cut(&self) -> Option<bool> {
        let next = self.next.filter(|_| !self.inside)?;
        self.model
            .cfg
            .boundary
            .as_ref()
            .map(|boundary| next.network.len() > boundary.network_max)
    }

    /// Returns whether this id belongs to no actor.
    pub fn is_missing_actor(&self, id: Id) -> bool {
        usize::from(id) >= self.model.actors.len()
    }

    /// Returns how many copies of this message a multiset contains.
    pub fn copies(&self, envelope: &Envelope<u8>) -> usize {
        match &self.from.network {
            Network::UnorderedNonDuplicating(bag) => bag.get(envelope).copied().unwrap_or(0),
            _ => 0,
        }
    }

    /// Returns the last delivered message of a duplicating network.
    pub fn delivered(&self) -> Option<&Envelope<u8>> {
        match &self.from.network {
            Network::UnorderedDuplicating(_, last) => last.as_ref(),
            _ => None,
        }
    }

    /// Returns the actor that crashes.
    pub fn crashes(&self) -> Option<usize> {
        match self.action {
            Action::Crash(id) => self.taken().map(|_| usize::from(*id)),
            _ => None,
        }
    }

    /// Returns the actor that recovers.
    pub fn recovers(&self) -> Option<usize> {
        match self.action {
            Action::Recover(id) => self.taken().map(|_| usize::from(*id)),
            _ => None,
        }
    }

    /// Returns whether a timer fires.
    pub fn fires(&self) -> bool {
        matches!(self.action, Action::Timeout(..))
    }

    /// Returns whether a message is delivered to a running actor.
    pub fn delivers(&self) -> bool {
        self.envelope().is_some() && self.response.is_some()
    }

    /// Returns the message that the action delivers.
    pub fn envelope(&self) -> Option<Envelope<u8>> {
        match *self.action {
            Action::Deliver { src, dst, msg } => Some(Envelope { src, dst, msg }),
            _ => None,
        }
    }

    /// Returns the alternatives of the random choice that is made.
    pub fn chooses(&self) -> Option<&[u8]> {
        match self.action {
            Action::SelectRandom { actor, key, .. } => self
                .taken()
                .map(|_| &*self.from.random_choices[usize::from(*actor)].map[key]),
            _ => None,
        }
    }

    /// Returns the commands of the actor.
    pub fn commands(&self) -> &[TableCommand] {
        self.response
            .as_ref()
            .map_or(&[], |response| &response.commands)
    }

    /// Returns whether the actor called `to_mut` on its state.
    pub fn calls_to_mut(&self) -> bool {
        self.response
            .as_ref()
            .is_some_and(|response| response.calls_to_mut)
    }

    /// Returns whether the actor neither issued a command nor called `to_mut`.
    pub fn is_silent(&self) -> bool {
        self.response
            .as_ref()
            .is_some_and(|response| !response.calls_to_mut && response.commands.is_empty())
    }

    /// Returns the timers of the actor, except the one that fires.
    pub fn timers(&self) -> impl Iterator<Item = &u8> {
        let fired = |set: &&u8| matches!(self.action, Action::Timeout(_, timer) if timer == *set);
        let timers = self
            .response
            .iter()
            .flat_map(|response| self.from.timers_set[usize::from(response.id)].iter());
        timers.filter(move |set| !fired(set))
    }

    /// Returns whether the actor offers a choice for which `test` holds. Its arguments are the alternatives, and
    /// whether the key was pending.
    pub fn offers(&self, test: fn(&[u8], bool) -> bool) -> bool {
        let Some(response) = &self.response else {
            return false;
        };
        if self.taken().is_none() {
            return false;
        }

        let pending = &self.from.random_choices[usize::from(response.id)].map;
        let chosen = |key: &String| matches!(self.action, Action::SelectRandom { key: taken, .. } if taken == key);
        response.commands.iter().any(|command| match command {
            Command::ChooseRandom(key, among) => {
                test(among, pending.contains_key(key) && !chosen(key))
            }
            _ => false,
        })
    }

    /// Returns whether `test` holds for the storage of an actor before and after the step.
    pub fn saves(&self, test: fn(Option<u8>, Option<u8>) -> bool) -> bool {
        self.taken().is_some_and(|next| {
            self.from
                .actor_storages
                .iter()
                .zip(&next.actor_storages)
                .any(|(before, after)| test(*before, *after))
        })
    }

    /// Returns the history that is recorded for the delivery.
    pub fn recorded_in(&self) -> Option<History> {
        let envelope = self.envelope().filter(|_| self.taken().is_some())?;
        let envelope = Envelope {
            src: envelope.src,
            dst: envelope.dst,
            msg: &envelope.msg,
        };
        (self.model.record_msg_in)(&self.model.cfg, &self.from.history, envelope)
    }

    /// Returns whether sent messages change the history.
    pub fn changes_history_by_sending(&self) -> bool {
        let delivered = self
            .recorded_in()
            .unwrap_or_else(|| self.from.history.clone());
        self.taken().is_some_and(|next| next.history != delivered)
    }
}

impl Response {
    fn of(model: &TableModel, state: &TableModelState, action: &TableAction) -> Option<Response> {
        let (Action::Deliver { dst: id, .. }
        | Action::Timeout(id, _)
        | Action::Recover(id)
        | Action::SelectRandom { actor: id, .. }) = *action
        else {
            return None;
        };

        let index = usize::from(id);
        let actor = &model.actors[index];
        let mut after = Cow::Borrowed(&*state.actor_states[index]);
        let mut out: Out<TableActor> = Out::new();
        match action {
            Action::Deliver { src, msg, .. } if !state.crashed[index] => {
                actor.on_msg(id, &mut after, *src, *msg, &mut out);
            }
            Action::Timeout(_, timer) => actor.on_timeout(id, &mut after, timer, &mut out),
            Action::SelectRandom { random, .. } => {
                actor.on_random(id, &mut after, random, &mut out);
            }
            Action::Recover(_) => {
                after = Cow::Owned(actor.on_start(id, &state.actor_storages[index], &mut out));
            }
            _ => return None,
        }

        Some(Response {
            id,
            calls_to_mut: matches!(after, Cow::Owned(_)),
            commands: out.into_iter().collect(),
        })
    }

    /// Returns the messages that the actor sends, with their receivers.
    pub fn sends(&self) -> impl Iterator<Item = (Id, u8)> {
        self.commands.iter().filter_map(|command| match command {
            Command::Send(dst, msg) => Some((*dst, *msg)),
            _ => None,
        })
    }
}
