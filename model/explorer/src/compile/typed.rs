//! The actor states, messages and histories that the search knows only by number, and the calls to the model's code.
//!
//! The tables know an actor state, a message or a history only by its number. This module stores the values, runs the
//! model's code on them, and turns the results into numbers again. Nothing else in the search is generic over the
//! model.

mod audit;
mod direct;
mod dropped;
mod state_builder;
mod term_order;

use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use stateright::actor::{ActorModelAction, Envelope, Id, Network};

pub(crate) use self::dropped::DroppedTest;
use self::state_builder::StateBuilder;
use crate::api::error::Error;
use crate::api::explorer::Fairness;
use crate::api::reductions::Reductions;
use crate::api::symmetric::Rewrites;
use crate::api::symmetry::Permutation;
use crate::api::system::{Action, Msg, System, Timer};
use crate::compile::global::{Effect, Global, actor_index};
use crate::compile::inbox::{NetworkKind, borrowed, envelopes};
use crate::compile::local::{Event, KnownEnvelope, KnownLocal, Local, Origin, Transition};
use crate::compile::machine::{
    Code, Machine, NOT_AFFORDABLE, Reaction, ReactionResult, Tables, WholeStates,
};
use crate::compile::property::Properties;
use crate::compile::sort::sort_short;
use crate::search::liveness::{Classes, UNFAIR};
use crate::store::chunks::Chunks;
use crate::store::hash::{Domain, content_hash};
use crate::store::lanes::Lanes;

/// Values by number. Each is set before its number is known to other threads.
type Values<T> = Chunks<OnceLock<T>>;

/// A class of the default fairness of actors.
#[derive(PartialEq, Hash)]
enum DefaultClass<A> {
    /// All alternatives of the random choice with this actor and key.
    Choice(Id, String),
    Action(A),
}

/// A model that is being explored: its tables, and the values behind the numbers in them.
pub(crate) struct TypedModel<'a, S: System + ?Sized> {
    pub system: &'a S,
    rewrites: Option<&'a Rewrites<S::Actor, S::History>>,
    pub properties: Properties<S>,
    pub tables: Tables,
    /// The only actions to take, besides deliveries that raise a term. `None` to take all.
    pub guide: Option<Vec<Action<S>>>,
    /// The declared fairness. `None` for the default.
    pub fairness: Option<&'a Fairness<'a, Action<S>>>,
    classes: Classes<DefaultClass<Action<S>>>,
    budgets: Vec<u32>,
    locals: Values<Local<S>>,
    envelopes: Values<Envelope<Msg<S>>>,
    histories: Values<S::History>,
}

impl<'a, S: System + ?Sized> TypedModel<'a, S> {
    pub fn new(
        system: &'a S,
        rewrites: Option<&'a Rewrites<S::Actor, S::History>>,
        properties: Properties<S>,
        reductions: (Vec<Permutation>, Reductions),
        seed: u64,
    ) -> TypedModel<'a, S> {
        TypedModel {
            tables: Tables::new(system, properties.facts.clone(), reductions, seed),
            guide: None,
            fairness: None,
            classes: Classes::new(),
            budgets: system.budgets(),
            system,
            rewrites,
            properties,
            locals: Values::new(),
            envelopes: Values::new(),
            histories: Values::new(),
        }
    }

    pub fn machine(&self) -> Machine<'_> {
        Machine {
            tables: &self.tables,
            code: self,
        }
    }

    /// Returns the actor state with this number.
    #[inline]
    pub fn local(&self, number: u32) -> &Local<S> {
        self.locals.get(number).get().expect("an assigned number")
    }

    /// Returns the actor state with this number, or `None` if another thread is still creating it.
    pub fn try_local(&self, number: u32) -> Option<&Local<S>> {
        self.locals.make(number).get()
    }

    /// Returns the message with this number.
    #[inline]
    pub fn envelope(&self, number: u32) -> &Envelope<Msg<S>> {
        self.envelopes
            .get(number)
            .get()
            .expect("an assigned number")
    }

    /// Returns the history of the global state with this number.
    pub fn history(&self, number: u32) -> &S::History {
        self.histories
            .get(number)
            .get()
            .expect("an assigned number")
    }

    /// Returns the number of an actor state. Stores the state if it is new.
    pub fn local_number(&self, local: Local<S>, origin: Origin) -> u32 {
        let key = local.key();
        let mut unused = Some(local);
        let mut renamed = Vec::new();
        let make = |number| {
            let local = unused.take().expect("made once");
            renamed.extend(
                self.tables.group[1..]
                    .iter()
                    .map(|by| self.permuted(&local, by)),
            );
            let keys = std::iter::once(key)
                .chain(renamed.iter().map(Local::key))
                .collect();
            let known = KnownLocal {
                actor: local.actor,
                crashed: local.crashed,
                waits_for: self.waits_for(&local),
                origin,
                sequence: self.tables.next_sequence(),
                keys,
                findings: self
                    .properties
                    .of_local(Id::from(local.actor), &local.state),
                on_arrival: Lanes::new(),
                on_internal: OnceLock::new(),
                dead: Lanes::new(),
                dead_known: Lanes::new(),
            };
            let _ = self.locals.make(number).set(local);
            known
        };
        let number = self.tables.locals.intern_at(key, make).0;
        self.check_hash(number, unused.as_ref());

        // Symmetry merges states by the hashes of their renamed parts, so these must not collide either.
        for (local, &key) in renamed
            .iter()
            .zip(&self.tables.locals.get(number).keys[1..])
        {
            if let Some(known) = self.tables.locals.find(key) {
                self.check_hash(known, Some(local));
            }
        }
        number
    }

    /// Returns the number of a message. Stores the message if it is new.
    pub fn envelope_number(&self, envelope: Envelope<Msg<S>>, origin: Origin) -> u32 {
        let key = content_hash(Domain::Envelope, &envelope);
        let mut unused = Some(envelope);
        let mut renamed = Vec::new();
        let make = |number| {
            let envelope = unused.take().expect("made once");
            renamed.extend(
                self.tables.group[1..]
                    .iter()
                    .map(|by| self.permuted_envelope(&envelope, by)),
            );
            let renamed_keys = renamed
                .iter()
                .map(|envelope| content_hash(Domain::Envelope, envelope));
            let keys = std::iter::once(key).chain(renamed_keys).collect();
            let receiver = actor_index(envelope.dst, self.tables.actors);
            let known = KnownEnvelope {
                keys,
                findings: self.properties.of_message(&envelope),
                ordinal: receiver.map_or(0, |actor| self.tables.arrivals[actor].add(number)),
                flow: (envelope.src, envelope.dst),
                origin,
                sequence: self.tables.next_sequence(),
                on_loss: OnceLock::new(),
            };
            let _ = self.envelopes.make(number).set(envelope);
            known
        };
        let number = self.tables.envelopes.intern_at(key, make).0;
        self.check_message_hash(number, unused.as_ref());

        for (envelope, &key) in renamed
            .iter()
            .zip(&self.tables.envelopes.get(number).keys[1..])
        {
            if let Some(known) = self.tables.envelopes.find(key) {
                self.check_message_hash(known, Some(envelope));
            }
        }
        number
    }

    /// Returns the same actor state with all actors renamed.
    fn permuted(&self, local: &Local<S>, by: &Permutation) -> Local<S> {
        let (system, rewrites) = (self.system, self.rewrites);
        let state = match rewrites {
            Some(rewrites) => (rewrites.state)(&local.state, by),
            None => system.permute_state(Id::from(local.actor), &local.state, by),
        };
        let mut timers: Vec<_> = local
            .timers
            .iter()
            .map(|timer| self.permuted_timer(timer, by))
            .collect();
        sort_short(&mut timers, Ord::cmp);
        let mut choices = local.choices.clone();
        for choice in choices.values_mut().flatten() {
            *choice = rewrites.map_or_else(
                || system.permute_random(choice, by),
                |of| (of.random)(choice, by),
            );
        }
        let storage = local.storage.as_ref().map(|storage| {
            rewrites.map_or_else(
                || system.permute_storage(storage, by),
                |of| (of.storage)(storage, by),
            )
        });
        Local {
            actor: by.place(local.actor),
            state: Arc::new(state),
            timers,
            choices,
            storage,
            ..*local
        }
    }

    fn permuted_timer(&self, timer: &Timer<S>, by: &Permutation) -> Timer<S> {
        self.rewrites.map_or_else(
            || self.system.permute_timer(timer, by),
            |of| (of.timer)(timer, by),
        )
    }

    fn permuted_history(&self, history: &S::History, by: &Permutation) -> S::History {
        self.rewrites.map_or_else(
            || self.system.permute_history(history, by),
            |of| (of.history)(history, by),
        )
    }

    fn permuted_envelope(&self, envelope: &Envelope<Msg<S>>, by: &Permutation) -> Envelope<Msg<S>> {
        let Envelope { src, dst, msg } = envelope;
        let msg = self.rewrites.map_or_else(
            || self.system.permute_message(msg, by),
            |of| (of.message)(msg, by),
        );
        Envelope {
            src: by.of(*src),
            dst: by.of(*dst),
            msg,
        }
    }

    /// Returns the number of a global state with this history. Stores both if they are new.
    fn global_number(&self, global: Global, history: S::History) -> u32 {
        let tables = &self.tables;
        let key = |by: usize| {
            let (of_history, of_spent) = match by {
                0 => (
                    content_hash(Domain::History, &history),
                    content_hash(Domain::Spent, &global.spent),
                ),
                _ => (
                    content_hash(
                        Domain::History,
                        &self.permuted_history(&history, &tables.group[by]),
                    ),
                    content_hash(
                        Domain::Spent,
                        &self.system.permute_spent(&global.spent, &tables.group[by]),
                    ),
                ),
            };
            let last = global.last.map_or(0, |at| {
                content_hash(Domain::Last, &tables.envelopes.get(at).keys[by])
            });
            let undeliverable =
                content_hash(Domain::Nobody, &tables.inbox_key(&global.undeliverable, by));
            let arrived = match global.arrived[..] {
                [] => 0,
                _ => content_hash(Domain::Arrived, &tables.inbox_key(&global.arrived, by)),
            };
            [of_history, last, arrived, undeliverable, of_spent]
                .into_iter()
                .fold(0, u128::wrapping_add)
        };
        let keys: Vec<u128> = (0..tables.group.len()).map(key).collect();
        let findings = self.properties.of_history(&history);
        let mut unused = Some(history);
        let make = |number| {
            tables.set_fingerprints(tables.global_fingerprints.make_all(number), |by| keys[by]);
            let _ = self
                .histories
                .make(number)
                .set(unused.take().expect("made once"));
            Global {
                findings,
                sequence: tables.next_sequence(),
                ..global
            }
        };
        let number = tables.globals.intern_at(keys[0], make).0;

        if let Some(history) = unused {
            self.check_history_hash(number, &history);
        } else if tables.records_history {
            for (by, &key) in tables.group.iter().zip(&keys).skip(1) {
                if let Some(known) = tables.globals.find(key) {
                    self.check_history_hash(
                        known,
                        &self.permuted_history(self.history(number), by),
                    );
                }
            }
        }
        number
    }

    /// Tests that `same` equals the history of the global state `number`, which has the same hash.
    fn check_history_hash(&self, number: u32, same: &S::History) {
        let known = self.history(number);
        if known != same {
            self.tables.record_error(Error::PartHashLoses(
                "history",
                format!("{known:?}"),
                format!("{same:?}"),
            ));
        }
    }

    /// Returns whether at least two actors ever have a timer or a pending random choice.
    pub fn has_several_timer_owners(&self) -> bool {
        let locals = (0..self.tables.locals.len()).map(|number| self.local(number));
        let mut owners =
            locals.filter(|local| !local.timers.is_empty() || !local.choices.is_empty());
        owners
            .next()
            .is_some_and(|first| owners.any(|other| other.actor != first.actor))
    }

    /// Returns the history after `effect`. Like stateright, it records the received message first, then the sent
    /// ones.
    fn history_after(&self, history: &S::History, effect: &Effect) -> S::History {
        let model = self.system.model();
        let received = effect.received.iter().map(|&at| (model.record_msg_in, at));
        let sent = effect.sent.iter().map(|&at| (model.record_msg_out, at));
        received
            .chain(sent)
            .fold(history.clone(), |history, (record, at)| {
                record(&model.cfg, &history, borrowed(self.envelope(at))).unwrap_or(history)
            })
    }

    /// Returns the stateright action for an event at an actor in this state.
    pub fn action(&self, local: u32, event: Event) -> Action<S> {
        self.local(local).action(event, self.envelope_of(event))
    }

    /// Returns whether the [guide](TypedModel::guide) allows an action. It has no steps into new terms, because the
    /// reduced search has entered them without a message.
    fn is_guided(&self, local: &Local<S>, action: &Action<S>) -> bool {
        let raises_term = || match (self.system.terms(), action) {
            (Some(terms), ActorModelAction::Deliver { msg, .. }) => {
                terms.of_message(msg) > terms.of_state(&local.state)
            }
            _ => false,
        };
        self.guide
            .as_ref()
            .is_none_or(|guide| guide.contains(action) || raises_term())
    }

    /// Returns the fairness class of an action.
    fn class(&self, action: &Action<S>) -> u32 {
        match (self.fairness, action) {
            _ if self.tables.properties.goals == 0 => UNFAIR,
            (Some(class), _) => class(action),
            _ if self.system.is_fault(action) => UNFAIR,
            (_, ActorModelAction::SelectRandom { actor, key, .. }) => self
                .classes
                .number(DefaultClass::Choice(*actor, key.clone())),
            _ => self.classes.number(DefaultClass::Action(action.clone())),
        }
    }

    /// Calls `each` with the name and the value of each part of a state.
    pub fn visit_parts(&self, state: &[u32], each: &mut dyn FnMut(&str, &dyn Debug)) {
        let tables = &self.tables;
        for cell in state[..tables.actors]
            .iter()
            .map(|&cell| tables.cells.get(cell))
        {
            let local = self.local(cell.local);
            each("state", &local.state);
            each("timers", &local.timers);
            each("storage", &local.storage);
            each(
                "messages",
                &tables
                    .messages(cell)
                    .iter()
                    .map(|&at| &self.envelope(at).msg)
                    .collect::<Vec<_>>(),
            );
        }
        each("history", self.history(state[tables.actors]));
    }

    pub fn envelope_of(&self, event: Event) -> Option<&Envelope<Msg<S>>> {
        event.envelope().map(|at| self.envelope(at))
    }

    /// Runs an actor's code again, for an event that it handled before a checkpoint. Returns `None` if the actor state
    /// does not exist, or nothing changes.
    fn repeat(&self, local: u32, event: Event) -> Option<Transition<S>> {
        self.try_local(local)?
            .react(self.system, event, self.envelope_of(event))
    }
}

impl<S: System + ?Sized> Code for TypedModel<'_, S> {
    fn initial(&self) -> Vec<u32> {
        let (model, tables, machine) = (self.system.model(), &self.tables, self.machine());
        let mut inboxes: Vec<Vec<u32>> = vec![Vec::new(); tables.actors];
        let mut undeliverable = Vec::new();
        let mut locals = Vec::new();
        let mut sent = Vec::new();
        let mut add_message = |envelope: Envelope<Msg<S>>| {
            let at = self.envelope_number(envelope, Origin::Start);
            let inbox = actor_index(tables.flow(at).1, tables.actors)
                .map_or(&mut undeliverable, |actor| &mut inboxes[actor]);
            tables.network.put(inbox, at, |at| tables.flow(at));
            at
        };
        for envelope in envelopes(&model.init_network) {
            add_message(envelope);
        }
        for actor in 0..tables.actors {
            let mut started = Local::start(self.system, actor);
            started.0.current_term = self.terms().map(|_| 0);
            self.audit_order(&started, false);
            let (local, first) = started;
            locals.push(self.local_number(local, Origin::Start));
            sent.extend(first.into_iter().map(&mut add_message));
        }
        let cells = locals
            .into_iter()
            .zip(inboxes)
            .map(|(local, inbox)| machine.cell(local, &machine.without_dead(local, inbox)));
        let mut state: Vec<u32> = cells.collect();
        if tables.reductions.replies_at_once {
            machine.send_replies(&mut state, &[], |cell, bundle| machine.add(cell, bundle));
        }
        let last = match &model.init_network {
            Network::UnorderedDuplicating(_, last) if self.system.remembers_last_message() => {
                last.clone()
            }
            _ => None,
        };
        let global = Global {
            spent: vec![0; self.budgets.len()].into(),
            last: last.map(|last| self.envelope_number(last, Origin::Start)),
            undeliverable: undeliverable.into(),
            ..Global::default()
        };
        let first_sends = Effect {
            sent,
            ..Effect::default()
        };
        let history = self.history_after(&model.init_history, &first_sends);
        state.push(self.global_number(global, history));
        self.audit_start(&state);
        state
    }

    fn identity(&self) -> u128 {
        let (system, tables, initial) = (self.system, &self.tables, self.initial());
        let keys: Vec<u128> = initial[..tables.actors]
            .iter()
            .map(|&cell| tables.cells.key(cell))
            .collect();
        let names = (
            &tables.properties.claims,
            tables.kinds,
            self.fairness.is_some(),
        );
        // This fingerprint depends on the seed. Fingerprints with different seeds cannot be compared.
        let fingerprint = tables.global_fingerprint(initial[tables.actors]);
        let network = (
            tables.network as u8,
            tables.lossy,
            tables.remembers_last_message,
            tables.ignored,
        );
        let extent = (
            tables.has_boundary,
            system.removes_dead(),
            tables.records_history,
            tables.reductions,
        );
        let group: Vec<_> = tables.group.iter().map(Permutation::places).collect();
        let faults = (tables.max_crashes, &self.budgets);
        content_hash(
            Domain::Summary,
            &(keys, names, fingerprint, network, extent, group, faults),
        )
    }

    fn events(&self, local: u32) -> Vec<Event> {
        self.local(local).events(self.tables.max_crashes > 0)
    }

    fn react(&self, number: u32, event: Event) -> Reaction {
        let (tables, local) = (&self.tables, self.local(number));
        let action = self.action(number, event);
        let narrow = |number: usize| u8::try_from(number).expect("at most 256");
        let mut reaction = Reaction {
            effect: 0,
            findings: 0,
            class: self.class(&action),
            kind: narrow(self.system.kind(&action)),
            cause: self.system.cause(&action).map(narrow),
            is_crash: event == Event::Crash,
            changes_actor: false,
            sends: Box::default(),
            event,
            result: ReactionResult::NoOp,
        };
        if self.is_too_early(local, event) || !self.is_guided(local, &action) {
            return reaction;
        }
        let answer = self.answer(local, event, self.envelope_of(event));
        self.audit(number, event, &answer);
        match answer {
            Err(panic) => reaction.result = ReactionResult::Panic(panic),
            Ok(None) => {
                // A crashed actor ignores nothing: its messages wait.
                if let (Event::Deliver(envelope), false) = (event, local.crashed) {
                    tables.ignore(&mut reaction, number, envelope);
                }
            }
            Ok(Some(transition)) => {
                let (id, before) = (Id::from(local.actor), &local.state);
                let news = self.system.observation(before, &transition.0.state);
                self.audit_order(&transition, news.is_some());
                let (after, sent) = transition;
                if *before != after.state {
                    reaction.findings = self.properties.of_step(id, before, &after.state);
                }
                let (actor, origin) = (after.actor, Origin::Reaction(number, event));
                let sent: Vec<u32> = sent
                    .into_iter()
                    .map(|sent| self.envelope_number(sent, origin))
                    .collect();
                let local = self.local_number(after, origin);
                let findings = sent.iter().map(|&at| tables.envelopes.get(at).findings);
                reaction.findings |=
                    findings.fold(tables.locals.get(local).findings, |all, one| all | one);
                reaction.changes_actor = local != number;
                tables.record_step(number, local);
                let (sends, to_self, undeliverable) = tables.sorted(actor, &sent);
                reaction.effect = tables.effect(event, (reaction.cause, news), sent, undeliverable);
                reaction.sends = sends;
                reaction.result = ReactionResult::Step { local, to_self };
            }
        }
        reaction
    }

    fn enter_term(&self, local: u32, term: u64) -> (u32, u32) {
        self.enter(local, term)
    }

    fn loss(&self, envelope: u32) -> (Option<usize>, u8) {
        let action = ActorModelAction::Drop(self.envelope(envelope).clone());
        let kind = u8::try_from(self.system.kind(&action)).expect("at most 256");
        (self.system.cause(&action), kind)
    }

    fn is_dead(&self, local: u32, envelope: u32) -> bool {
        let Envelope { src, dst, msg } = self.envelope(envelope);
        let receiver = self.local(local);
        self.is_outdated(receiver, msg)
            || self.system.removes_dead() && self.system.is_dead(*dst, &receiver.state, *src, msg)
    }

    fn apply_effect(&self, global: u32, number: u32) -> u32 {
        let tables = &self.tables;
        let (old, effect) = (tables.globals.get(global), tables.effects.get(number));
        let mut spent = old.spent.clone();
        if let Some(cause) = effect.cause
            && !self.system.spend(&self.budgets, cause, &mut spent)
        {
            return NOT_AFFORDABLE;
        }
        effect
            .news
            .iter()
            .for_each(|&news| self.system.record_observation(news, &mut spent));
        let mut undeliverable = old.undeliverable.to_vec();
        for &at in &effect.undeliverable {
            tables
                .network
                .put(&mut undeliverable, at, |at| tables.flow(at));
        }
        effect
            .lost
            .iter()
            .for_each(|&at| NetworkKind::take(&mut undeliverable, at));
        let history = self.history(global);
        self.audit_history(history, effect);
        let next = Global {
            spent,
            last: effect.last.or(old.last),
            arrived: old.arrived_after(effect),
            undeliverable: undeliverable.into(),
            origin: Some((global, number)),
            ..Global::default()
        };
        self.global_number(next, self.history_after(history, effect))
    }

    fn affords(&self, global: u32, cause: Option<u8>) -> bool {
        cause.is_none_or(|cause| {
            let mut spent = self.tables.globals.get(global).spent.clone();
            self.system
                .spend(&self.budgets, usize::from(cause), &mut spent)
        })
    }

    fn findings_of_pair(&self, a: u32, b: u32) -> u32 {
        let [a, b] = [a, b].map(|number| self.local(number));
        self.properties
            .of_pair((Id::from(a.actor), &a.state), (Id::from(b.actor), &b.state))
    }

    fn findings_of_all(&self, locals: &[u32]) -> u32 {
        let states: Vec<_> = locals
            .iter()
            .map(|&local| &*self.local(local).state)
            .collect();
        self.properties.of_tuple(&states)
    }

    fn whole_states(&self) -> Box<dyn WholeStates + '_> {
        Box::new(StateBuilder::new(self))
    }

    fn recreate_local(&self, local: u32, event: Event) -> Option<u32> {
        Some(self.local_number(self.repeat(local, event)?.0, Origin::Reaction(local, event)))
    }

    fn recreate_envelope(&self, local: u32, event: Event, key: u128) -> Option<u32> {
        let (_, sent) = self.repeat(local, event)?;
        let same = sent
            .into_iter()
            .find(|sent| content_hash(Domain::Envelope, sent) == key)?;
        Some(self.envelope_number(same, Origin::Reaction(local, event)))
    }

    fn bytes(&self) -> usize {
        self.locals.bytes() + self.envelopes.bytes() + self.histories.bytes()
    }
}
