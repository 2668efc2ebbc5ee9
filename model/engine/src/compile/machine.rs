//! The model compiled into tables.
//!
//! Running an actor's code and cloning its state is slow, and a search meets the same actor states again and again.
//! So every distinct actor state, message and step gets a number, and is computed once. A state of the system is then
//! a short array of numbers: one [`Cell`] for each actor (its state and its incoming messages), and one [`Global`]. A
//! [`Row`] lists the steps that a cell can take. Expanding a state means looking up rows.
//!
//! This module handles numbers only. The values behind them, and the model's code, belong to
//! [`TypedModel`](crate::compile::typed::TypedModel). The search reaches it through the trait [`Code`], and only for what the
//! tables do not contain yet. So the search is compiled once, and not again for every model.

mod cell;
mod reaction;
mod reductions;
mod row;

use std::ops::Deref;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

use dashmap::DashMap;
use foldhash::fast::FixedState;
use parking_lot::Mutex;
use stateright::actor::{Id, LossyNetwork};

use self::cell::Arrivals;
pub(crate) use self::reaction::{Reaction, ReactionResult, Sending};
pub(crate) use self::row::Successor;
use self::row::{Row, Summary};
use crate::api::error::Error;
use crate::api::reductions::Reductions;
use crate::api::symmetry::Group;
use crate::api::system::System;
use crate::compile::causes::Causes;
use crate::compile::global::{Effect, Global};
use crate::compile::inbox::NetworkKind;
use crate::compile::local::{Event, KnownEnvelope, KnownLocal, Outcome};
use crate::search::facts::{PropertyList, PropertySet};
use crate::store::chunks::Chunks;
use crate::store::hash::{Domain, content_hash, fold};
use crate::store::interner::Interner;

/// The tables of a model, and the model's code for what they do not contain yet.
#[derive(Clone, Copy)]
pub(crate) struct Machine<'m> {
    pub tables: &'m Tables,
    pub code: &'m dyn Code,
}

/// The model's code. Actor states, messages and global states are passed by number.
pub(crate) trait Code: Sync {
    /// Returns the initial state as ids: each actor's `Cell` (its state and inbox), then the `Global` part.
    fn initial(&self) -> Vec<u32>;

    /// Returns a hash of the initial state and the options of the model, to notice that a checkpoint belongs to another
    /// model.
    fn identity(&self) -> u128;

    /// Returns all events at this actor state that need no message, each with its [cause](System::cause).
    fn events(&self, local: u32) -> Vec<(Event, Option<u8>)>;

    /// Runs the actor's code for an event. Returns its reaction, and the number of its state afterwards.
    fn react(&self, local: u32, event: Event) -> (Reaction, u32);

    /// Makes an actor enter a term. Returns its new state, and the properties that it violates or reaches by that.
    fn enter_term(&self, local: u32, term: u64) -> (u32, u32);

    /// Returns the [kind](System::kind) of the action that loses this message.
    fn kind_of_loss(&self, envelope: u32) -> u8;

    /// Returns whether an actor in state `local` ignores the message `envelope`, now and forever.
    fn is_dead(&self, local: u32, envelope: u32) -> bool;

    /// Applies a step's effect to the part of a state that belongs to no actor: used budgets and history. Returns the
    /// new part's number. The budgets must afford the step.
    fn apply_effect(&self, global: u32, effect: u32) -> u32;

    /// Returns the properties of actor pairs that the actor states `a` and `b` violate or reach, as a bit set.
    fn findings_of_pair(&self, a: u32, b: u32) -> u32;

    /// Returns the properties of all actors together that these actor states violate or reach, as a bit set. The
    /// `skipped` ones are not evaluated.
    fn findings_of_all(&self, locals: &[u32], skipped: PropertySet) -> u32;

    /// Returns the properties that a step violates or reaches, as a bit set. In it, the actor state `before` handles
    /// `event`. `locals` are the states of all actors afterwards.
    fn findings_of_transition(&self, locals: &[u32], before: u32, event: Event) -> u32;

    /// Evaluates the properties that read whole states, except the `skipped`. Returns the violated or reached ones.
    fn findings_of_state(&self, state: &[u32], skipped: PropertySet) -> u32;

    /// Returns whether the state is within the model's boundary.
    fn is_within_boundary(&self, state: &[u32]) -> bool;

    /// Creates the actor state that `event` led to from the state `local`, to restore a checkpoint. Returns its number,
    /// or `None` if the event leads nowhere.
    fn recreate_local(&self, local: u32, event: Event) -> Option<u32>;

    /// Creates the message with the content hash `key` that was sent on `event` in the state `local`, to restore a
    /// checkpoint. Returns its number, or `None` if no such message is sent.
    fn recreate_envelope(&self, local: u32, event: Event, key: u128) -> Option<u32>;

    /// Returns the memory used by actor states, messages and histories, in bytes, without what they own on the heap.
    fn bytes(&self) -> usize;
}

/// An actor state and the messages in flight to that actor.
pub(crate) struct Cell {
    /// Contribution of the cell to the fingerprint of a state, which is a sum.
    pub fingerprint: u64,
    /// The same under each permutation: see [`Tables::fingerprints`]. Empty without symmetry.
    pub fingerprints: Box<[u64]>,
    /// Steps that the actor can take with this state and inbox, computed on first use. Rows for other budgets follow it.
    row: OnceLock<Row>,
    /// Number of the entry in [`Tables::replies`] with all that the actor sends at once, computed on first use.
    pub replies: OnceLock<u32>,
    pub local: u32,
    pub crashed: bool,
    /// Messages in flight to the actor. In a duplicating network, this is a bit set by ordinal: see [`Arrivals`].
    /// Otherwise, it is a list of message numbers in the order of [`NetworkKind::put`].
    pub inbox: Box<[u32]>,
}

/// All tables of a model.
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent facts about the model"
)]
pub(crate) struct Tables {
    pub properties: PropertyList,
    /// Number of kinds of action.
    pub kinds: usize,
    pub actors: usize,
    pub network: NetworkKind,
    /// Symmetry group. Contains only the identity if there is no symmetry.
    pub group: Group,
    pub reductions: Reductions,
    pub seed: u64,
    pub lossy: bool,
    pub max_crashes: usize,
    pub removes_dead: bool,
    pub has_boundary: bool,
    pub records_history: bool,
    pub remembers_last_message: bool,
    pub locals: Interner<KnownLocal>,
    pub envelopes: Interner<KnownEnvelope>,
    pub bundles: Interner<Box<[u32]>>,
    pub cells: Interner<Cell>,
    /// [`Cell::local`] of each cell. Properties need nothing else, and this fits into the processor's cache.
    cell_locals: Chunks<AtomicU32>,
    reactions: Interner<Reaction>,
    /// Outcomes of the deliveries to all actor states, and their number.
    outcomes: Chunks<OnceLock<Outcome>>,
    outcome_count: AtomicU32,
    /// Sets of causes that some global state affords.
    pub cause_sets: Interner<Causes>,
    /// Messages that were ever sent to each actor.
    pub arrivals: Box<[Arrivals]>,
    pub summaries: Interner<Summary>,
    /// Lists of messages that are sent at once.
    pub replies: Interner<Box<[Sending]>>,
    /// Results of [`Code::enter_term`], by its arguments.
    entered: DashMap<(u32, u64), (u32, u32), FixedState>,
    /// Numbers of the actor states before and after each step of an actor, for the test of dropped messages. Empty if no
    /// message can be dropped.
    pub local_steps: Mutex<Vec<(u32, u32)>>,
    pub effects: Interner<Effect>,
    /// Number of actor states, messages and global states created so far. Records the creation order for checkpoints.
    created: AtomicU32,
    pub globals: Interner<Global>,
    /// Next global state, by the numbers of the previous one (upper half) and of the effect (lower half).
    effects_applied: DashMap<u64, u32, FixedState>,
    /// Memory that cells own on the heap: their inboxes, fingerprints and rows.
    cell_bytes: AtomicUsize,
    /// First error that was found in the model.
    pub error: OnceLock<Error>,
}

impl Deref for Machine<'_> {
    type Target = Tables;

    fn deref(&self) -> &Tables {
        self.tables
    }
}

impl Tables {
    /// Creates empty tables for `system`.
    pub fn new<S: System + ?Sized>(
        system: &S,
        properties: PropertyList,
        group: Group,
        reductions: Reductions,
        seed: u64,
    ) -> Tables {
        let model = system.model();
        let network = NetworkKind::of(&model.init_network);

        let tables = Tables {
            properties,
            kinds: system.kinds(),
            actors: model.actors.len(),
            network,
            reductions,
            seed,
            max_crashes: model.max_crashes,
            lossy: model.lossy_network == LossyNetwork::Yes,
            // A message is dead if its receiver will ignore it forever. Term order treats messages of earlier terms as
            // dead. An ordered network keeps dead messages, because one at the head of a queue still blocks the rest.
            removes_dead: (system.removes_dead() || reductions.term_order)
                && network != NetworkKind::Queues,
            has_boundary: system.has_boundary(),
            records_history: system.records_history(),
            remembers_last_message: system.remembers_last_message(),
            locals: Interner::new(),
            envelopes: Interner::new(),
            bundles: Interner::new(),
            cells: Interner::new(),
            cell_locals: Chunks::new(),
            reactions: Interner::new(),
            outcomes: Chunks::new(),
            outcome_count: AtomicU32::new(0),
            cause_sets: Interner::new(),
            arrivals: model.actors.iter().map(|_| Arrivals::new()).collect(),
            summaries: Interner::new(),
            replies: Interner::new(),
            entered: DashMap::default(),
            local_steps: Mutex::default(),
            effects: Interner::new(),
            created: AtomicU32::new(0),
            globals: Interner::new(),
            group,
            effects_applied: DashMap::default(),
            cell_bytes: AtomicUsize::new(0),
            error: OnceLock::new(),
        };

        // An effect is a step's change to the global part of a state. The search takes effect 0 to mean "no change", so
        // the empty effect must be stored first.
        let empty = Effect::default();
        let key = content_hash(Domain::Effect, &empty);
        tables.effects.intern(key, || empty);
        tables
    }

    /// Returns the first error that was found in the model, if any.
    pub fn error(&self) -> Option<Error> {
        self.error.get().cloned()
    }

    pub(crate) fn record_error(&self, error: Error) {
        self.error.get_or_init(|| error);
    }

    /// Records that one step leads from the actor state `before` to `after`.
    pub(crate) fn record_step(&self, before: u32, after: u32) {
        if self.removes_dead && before != after {
            self.local_steps.lock().push((before, after));
        }
    }

    /// Returns the place of the next actor state, message or global state in the order of creation.
    pub fn next_sequence(&self) -> u32 {
        self.created.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the sender and the receiver of a message.
    #[inline]
    pub fn flow(&self, envelope: u32) -> (Id, Id) {
        self.envelopes.get(envelope).flow
    }

    /// Returns the number of the actor state in a cell.
    #[inline]
    pub fn local_of(&self, cell: u32) -> u32 {
        self.cell_locals.get(cell).load(Ordering::Relaxed)
    }

    /// Returns what `global` adds to the fingerprint of a state.
    #[inline]
    pub(crate) fn global_fingerprint(&self, global: u32) -> u64 {
        self.globals.get(global).fingerprints[0]
    }

    /// Returns what a cell or a global state adds to the fingerprint of a state under each permutation, followed by what
    /// it adds to the check fingerprint, which tells states apart whose first ones collide. `key` returns its content hash
    /// under the permutation with a given index.
    pub(crate) fn fingerprints(&self, key: impl Fn(usize) -> u128) -> Box<[u64]> {
        let permutations = self.group.len();
        let mut fingerprints = vec![0; 2 * permutations];
        for by in 0..permutations {
            let key = key(by);
            fingerprints[by] = fold(key, self.seed);
            fingerprints[permutations + by] = fold(key, !self.seed);
        }
        fingerprints.into()
    }

    /// Returns the content hash of an inbox under the permutation with the index `by`.
    pub(crate) fn inbox_key(&self, inbox: &[u32], by: usize) -> u128 {
        self.network.key(
            inbox,
            |message| self.envelopes.get(message).keys[by],
            |message| self.flow(message),
        )
    }

    /// Returns whether one more actor may crash in a state with these cells.
    pub(crate) fn may_crash(&self, cells: &[&Cell]) -> bool {
        self.max_crashes > 0 && cells.iter().filter(|cell| cell.crashed).count() < self.max_crashes
    }

    /// Returns the id of an effect: a step's change to the global state. The empty effect has id 0.
    pub(crate) fn effect_number(&self, effect: Effect) -> u32 {
        if effect == Effect::default() {
            return 0;
        }
        self.effects
            .intern(content_hash(Domain::Effect, &effect), || effect)
            .0
    }
}

impl Machine<'_> {
    /// Returns the memory used by all tables, in bytes, without what actor states own on the heap.
    pub fn bytes(self) -> usize {
        let cells =
            self.cells.bytes() + self.cell_locals.bytes() + self.cell_bytes.load(Ordering::Relaxed);
        let parts = self.locals.bytes()
            + self.envelopes.bytes()
            + self.bundles.bytes()
            + self.globals.bytes();
        let maps = (self.effects_applied.len() + self.entered.len()) * 64;
        let reactions = self.reactions.bytes() + self.outcomes.bytes();
        cells + parts + maps + reactions + self.code.bytes()
    }

    /// Returns the global state after `effect`.
    pub(crate) fn apply_effect(self, global: u32, effect: u32) -> u32 {
        let key = u64::from(global) << 32 | u64::from(effect);
        if let Some(next) = self.effects_applied.get(&key) {
            return *next;
        }

        // The model's code runs outside the lock, so two threads may compute the same result.
        let next = self.code.apply_effect(global, effect);
        self.effects_applied.insert(key, next);
        next
    }
}
