//! Rows: the steps that an actor can take from a cell (its state and its incoming messages). A row is computed once,
//! and read for every state that contains the cell.
//!
//! A row has only the steps that the budgets afford, so the actor's code never runs for an event that no state allows.
//! Most states have used up their budgets, and most cells need only one row.

use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use smallvec::SmallVec;

use super::reaction::{Reaction, ReactionResult};
use super::{Cell, Machine};
use crate::compile::causes::Causes;
use crate::compile::global::Effect;
use crate::compile::local::{Event, Outcome};
use crate::store::hash::{Domain, content_hash};

/// All steps that one actor can take from a `Cell`, while the budgets afford certain causes.
pub(crate) struct Row {
    /// Steps that can lead to another state.
    pub steps: Box<[Successor]>,
    /// Id of the [`Summary`], which counts the actions of this row for the statistics.
    pub summary: u32,
    /// Id of the affordable causes for which this row was made.
    affordable: u32,
    /// Row of the same cell for other affordable causes.
    next: OnceLock<Box<Row>>,
}

/// An entry of a [`Row`]: the cell that follows when the actor takes one step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Successor {
    /// Change of the state's fingerprint, caused by the change of this cell.
    pub delta: u64,
    /// Id of the actor's cell (state and inbox) after the step.
    pub cell: u32,
    /// Number of the [`Reaction`]. The upper bits are flags.
    reaction: u32,
}

impl Successor {
    const FLAGS_AT: u32 = 28;
    /// Flag of a step that does more than change its actor's state and inbox: it sends messages, changes the global
    /// state, violates or reaches a property, or is a crash.
    const COMPLEX: u32 = 1 << Successor::FLAGS_AT;
    /// Flag of a step that changes the actor's own state, and not only messages.
    const CHANGES_ACTOR: u32 = 2 << Successor::FLAGS_AT;
    /// Flag of a step that does nothing but send messages.
    const ONLY_SENDS: u32 = 4 << Successor::FLAGS_AT;

    /// Returns the flags of a step with this `reaction`, which `keeps_cell` or not.
    fn flags(reaction: &Reaction, keeps_cell: bool) -> u32 {
        let is_local = reaction.effect == 0 && reaction.findings == 0 && !reaction.is_crash;
        let flag = |is_set: bool, bit: u32| if is_set { bit } else { 0 };
        flag(!is_local || !reaction.sends.is_empty(), Successor::COMPLEX)
            | flag(reaction.changes_actor, Successor::CHANGES_ACTOR)
            | flag(is_local && keeps_cell, Successor::ONLY_SENDS)
    }

    /// Returns the id of the step's `Reaction`, without the flags.
    pub fn reaction(self) -> u32 {
        self.reaction & (Successor::COMPLEX - 1)
    }

    pub fn is_complex(self) -> bool {
        self.reaction & Successor::COMPLEX != 0
    }

    pub fn changes_actor(self) -> bool {
        self.reaction & Successor::CHANGES_ACTOR != 0
    }

    pub fn only_sends(self) -> bool {
        self.reaction & Successor::ONLY_SENDS != 0
    }
}

/// Counts of the actions that are possible in a row. They are added to the statistics for every state that uses the row.
/// Many rows share one summary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Summary {
    /// Number of steps of each kind.
    pub taken: KindCounts,
    /// Number of actions of each kind that the actor ignores, and that are therefore not steps.
    pub no_ops: KindCounts,
    /// Number of steps of each kind in which the actor neither changes nor sends.
    pub idle: KindCounts,
    /// Number of steps that are not in the row, because they change nothing, or have the same result as another one.
    pub omitted: u32,
    /// Id of the first reaction in which the actor's code panics.
    pub panic: Option<u32>,
    /// Causes of all events of the cell, also of those that are not affordable.
    causes: Causes,
}

/// Kinds of action in their order, each with a number above 0.
type KindCounts = SmallVec<(u8, u32), 4>;

/// A step in which the network loses a message to an actor that does not exist.
pub(crate) struct Loss {
    pub envelope: u32,
    /// Number of the step's effect on the global state.
    pub effect: u32,
    /// Kind of the action.
    pub kind: u8,
}

/// A row that is being computed.
struct Draft<'m> {
    machine: Machine<'m>,
    /// Id of the cell.
    number: u32,
    cell: &'m Cell,
    affordable: &'m Causes,
    steps: SmallVec<Successor, 32>,
    summary: Summary,
}

impl<'m> Machine<'m> {
    /// Returns all steps that an `actor` can take in a `state`.
    pub fn row_in(self, state: &[u32], actor: usize) -> &'m Row {
        self.row(
            state[actor],
            self.globals.get(state[self.actors]).affordable,
        )
    }

    /// Returns all steps from the cell with this `number` while the causes with the id `affordable` are possible.
    #[inline]
    pub fn row(self, number: u32, affordable: u32) -> &'m Row {
        let cell = self.tables.cells.get(number);
        let make = || self.make_row(number, cell, affordable);

        let mut row = cell.row.get_or_init(make);
        while !self.fits(row, affordable) {
            row = row.next.get_or_init(|| Box::new(make()));
        }
        row
    }

    /// Returns whether `row` has exactly the events of its cell that are `affordable`.
    fn fits(self, row: &Row, affordable: u32) -> bool {
        let of_cell = |id| {
            let causes = &self.summaries.get(row.summary).causes;
            causes.common(self.cause_sets.get(id))
        };
        row.affordable == affordable || of_cell(row.affordable) == of_cell(affordable)
    }

    /// Computes a row of `cell`, whose id is `number`.
    fn make_row(self, number: u32, cell: &'m Cell, affordable: u32) -> Row {
        let mut draft = Draft {
            machine: self,
            number,
            cell,
            affordable: self.tables.cause_sets.get(affordable),
            steps: SmallVec::new(),
            summary: Summary::default(),
        };

        // Each message that can arrive next is delivered, or lost if the network is lossy. The actor's own events, such
        // as timeouts and crashes, follow.
        let mut messages = self.messages(cell);
        self.network
            .keep_heads(&mut messages, |message| self.flow(message));
        self.touch_arrivals(cell.local, &messages);
        for &message in &messages {
            let known = self.envelopes.get(message);
            if self.lossy {
                draft.add(known.cause_of_loss, || self.on_loss(cell.local, message));
            }
            draft.add(known.cause_of_delivery, || {
                self.on_arrival(cell.local, message)
            });
        }
        for offered in self.offered(cell.local) {
            draft.add(offered.cause, || self.on_offered(cell.local, offered));
        }

        let Draft { steps, summary, .. } = draft;
        self.cell_bytes.fetch_add(
            size_of::<Row>() + size_of_val(&steps[..]),
            Ordering::Relaxed,
        );
        let key = content_hash(Domain::Summary, &summary);
        Row {
            steps: steps[..].into(),
            summary: self.summaries.intern(key, || summary).0,
            affordable,
            next: OnceLock::new(),
        }
    }

    /// Returns the steps that lose a message to an actor that does not exist.
    pub fn losses(&self, global: u32) -> Vec<Loss> {
        if !self.lossy {
            return Vec::new();
        }

        let global = self.globals.get(global);
        let affordable = self.cause_sets.get(global.affordable);
        let loss = |envelope| {
            let cause = self.envelopes.get(envelope).cause_of_loss;
            affordable.allow(cause).then(|| Loss {
                envelope,
                effect: self.effect_number(Effect {
                    cause: cause.map(usize::from),
                    lost: Some(envelope),
                    ..Effect::default()
                }),
                kind: self.code.kind_of_loss(envelope),
            })
        };
        let mut messages = global.undeliverable[..].into();
        self.network
            .keep_heads(&mut messages, |message| self.flow(message));
        messages.into_iter().filter_map(loss).collect()
    }
}

impl Draft<'_> {
    /// Adds an event with this `cause`, if that is affordable. Only then is its `outcome` computed.
    fn add(&mut self, cause: Option<u8>, outcome: impl FnOnce() -> Outcome) {
        if let Some(cause) = cause {
            self.summary.causes.insert(cause);
        }
        if self.affordable.allow(cause) {
            self.add_outcome(outcome());
        }
    }

    /// Counts an outcome in the summary, and adds its step if the search must take it.
    fn add_outcome(&mut self, outcome: Outcome) {
        let machine = self.machine;
        let reaction = machine.reaction(outcome.reaction);
        let to_self = match &reaction.result {
            ReactionResult::Step { to_self } => &to_self[..],
            ReactionResult::Loss => &[],
            ReactionResult::NoOp => return count(&mut self.summary.no_ops, reaction.kind),
            ReactionResult::Skipped => return,
            ReactionResult::Panic(_) => {
                self.summary.panic.get_or_insert(outcome.reaction);
                return;
            }
        };
        count(&mut self.summary.taken, reaction.kind);
        let is_silent = reaction.sends.is_empty() && to_self.is_empty();
        if is_silent && !reaction.changes_actor && !matches!(reaction.event, Event::Drop(_)) {
            count(&mut self.summary.idle, reaction.kind);
        }

        // A state's fingerprint is a sum over its parts, so the search can update it by adding the difference between
        // the two cells.
        assert!(outcome.reaction < Successor::COMPLEX, "too many reactions");
        let event = reaction.event;
        let next = machine.next_cell(self.number, self.cell, event, outcome.local, to_self);
        let fingerprint = machine.cells.get(next).fingerprint;
        let step = Successor {
            delta: fingerprint.wrapping_sub(self.cell.fingerprint),
            cell: next,
            reaction: outcome.reaction | Successor::flags(reaction, next == self.number),
        };

        if step.only_sends() && self.sends_nothing_new(reaction) {
            self.summary.omitted += 1;
        } else {
            self.steps.push(step);
        }
    }

    /// Returns whether a step that only sends can be left out: it has no message, a reduction has already sent its
    /// messages, or an earlier step of the row sends the same ones.
    fn sends_nothing_new(&self, reaction: &Reaction) -> bool {
        let machine = self.machine;
        let sends_the_same = |other: &Successor| {
            other.only_sends() && machine.reaction(other.reaction()).sends == reaction.sends
        };

        // A step that leaves the model's boundary is not counted, so each step must be tried if there is a boundary.
        reaction.sends.is_empty()
            || machine.happens_at_once(reaction)
            || (!machine.has_boundary && self.steps.iter().any(sends_the_same))
    }
}

/// Counts one action of this `kind`. The order of the kinds lets all rows with the same counts share one summary.
fn count(counts: &mut KindCounts, kind: u8) {
    match counts.binary_search_by_key(&kind, |(other, _)| *other) {
        Ok(position) => counts[position].1 += 1,
        Err(position) => counts.insert(position, (kind, 1)),
    }
}
