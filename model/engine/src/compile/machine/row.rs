//! Rows: the steps that an actor can take from a cell (its state and its incoming messages). A row is computed once,
//! and read for every state that contains the cell.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use super::reaction::{Reaction, ReactionResult};
use super::{Cell, Machine};
use crate::compile::global::Effect;
use crate::compile::inbox::NetworkKind;
use crate::store::hash::{Domain, content_hash};

/// All steps that one actor can take from a `Cell`: its state and its incoming messages.
pub(crate) struct Row {
    /// Steps that lead to another state. Those that only send messages come last.
    pub steps: Box<[Successor]>,
    /// Id of the [`Summary`], which counts the actions of this row for the statistics.
    pub summary: u32,
    /// True if the summary depends on the global state, or contains a panic. Its visits are then counted for each
    /// global state separately.
    pub is_special: bool,
    /// Index in `steps` of the first step that only sends messages. These steps can be skipped if all their messages
    /// are already in flight.
    pub send_only_from: u32,
    /// Number of the entry in [`Tables::send_only`](super::Tables::send_only) that contains all messages of
    /// the steps that only send messages. 0 if there are no such steps.
    pub send_only: u32,
}

/// Messages to one actor, from all steps in a row that only send messages.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SendOnly {
    pub to: u32,
    /// Bit mask for [`Machine::is_redundant`].
    pub mask: Box<[u32]>,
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

    fn new(delta: u64, cell: u32, number: u32, reaction: &Reaction) -> Successor {
        assert!(number < Successor::COMPLEX, "too many reactions");
        let is_complex = !reaction.sends.is_empty()
            || reaction.effect != 0
            || reaction.findings != 0
            || reaction.is_crash;
        let complex = if is_complex { Successor::COMPLEX } else { 0 };
        let changes = if reaction.changes_actor {
            Successor::CHANGES_ACTOR
        } else {
            0
        };
        Successor {
            delta,
            cell,
            reaction: number | complex | changes,
        }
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
}

/// Counts of the actions that are possible in a cell (an actor's state and inbox). They are added to the statistics for
/// every state that contains the cell. Many cells share one summary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Summary {
    /// Kind and number of the steps without an effect on the global state. They are enabled in every state that
    /// contains the cell.
    pub unconditional: Vec<(u8, u32)>,
    /// Number of unconditional steps that change nothing. They are not in the row.
    pub self_loops: u32,
    /// Actions that the actor ignores, and that are therefore not steps.
    pub no_ops: Vec<NoOps>,
    /// Ids of reactions in which the actor's code panics: at most one for each budget (cause).
    pub panics: Vec<u32>,
}

/// The number of ignored actions of one kind that use one budget (cause).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NoOps {
    pub kind: u8,
    pub cause: Option<u8>,
    pub count: u32,
}

/// A step in which the network loses a message to an actor that does not exist.
pub(crate) struct Loss {
    pub envelope: u32,
    /// Number of the step's effect on the global state.
    pub effect: u32,
    /// Kind of the action.
    pub kind: u8,
}

impl<'m> Machine<'m> {
    /// Returns all steps that an actor can take from `cell`: its state and its incoming messages.
    pub fn row(self, cell: u32) -> &'m Row {
        self.row_of(cell, self.tables.cells.get(cell))
    }

    /// Returns all steps from `cell`, like `row`, for a caller that already has the cell and its id `number`.
    #[inline]
    pub(crate) fn row_of(self, number: u32, cell: &'m Cell) -> &'m Row {
        cell.row.get_or_init(|| self.make_row(number, cell))
    }

    /// Computes the row of `cell`, whose id is `number`: all steps that the actor can take with this state and this
    /// inbox, and a summary that counts its actions for the statistics.
    fn make_row(&self, number: u32, cell: &Cell) -> Row {
        let mut steps = Vec::new();
        let mut send_only_steps = Vec::new();
        let mut summary = Summary::default();

        // Turn a reaction into a step. In a duplicating network, a step may do nothing but send messages: it keeps its
        // cell, has no effect on the global state, and violates or reaches no property (no findings). Such steps are
        // collected separately.
        let mut add = |reaction_id: u32| {
            let Some(step) = self.step(number, cell, reaction_id, &mut summary) else {
                return;
            };
            let reaction = self.reaction(reaction_id);
            let only_sends = self.network == NetworkKind::Set
                && step.cell == number
                && reaction.effect == 0
                && reaction.findings == 0;
            if only_sends {
                send_only_steps.push(step);
            } else {
                steps.push(step);
            }
        };

        // Each message that can arrive next is delivered, or lost if the network is lossy. The actor's own events, such
        // as timeouts and crashes, follow.
        for envelope in self
            .network
            .heads(&self.messages(cell), |message| self.flow(message))
        {
            if self.lossy {
                add(self.on_loss(cell.local, envelope));
            }
            add(self.on_arrival(cell.local, envelope));
        }
        for &reaction in self.on_internal(cell.local) {
            add(reaction);
        }

        // The steps that only send come last, so that the search can skip them all at once.
        let send_only_from = u32::try_from(steps.len()).expect("a row that fits");
        let send_only = if send_only_steps.is_empty() {
            0
        } else {
            self.send_only_of(&send_only_steps)
        };
        steps.extend(send_only_steps);
        self.step_count
            .fetch_add(steps.len() as u64, Ordering::Relaxed);

        // Sorting lets all cells with the same counts share one summary. A summary is *special* if the search must also
        // read the global state to use it: it has a panic, or an ignored action (no-op) that needs a budget (`cause`).
        summary.unconditional.sort_unstable();
        summary.no_ops.sort_unstable();
        let depends_on_budgets = summary.no_ops.iter().any(|no_ops| no_ops.cause.is_some());
        let is_special = depends_on_budgets || !summary.panics.is_empty();
        let key = content_hash(Domain::Summary, &summary);
        let (summary_id, _) = self.summaries.intern(key, || summary);

        Row {
            steps: steps.into(),
            summary: summary_id,
            is_special,
            send_only_from,
            send_only,
        }
    }

    /// Collects the messages that these steps send, by receiver. Returns the number of the collection.
    fn send_only_of(&self, steps: &[Successor]) -> u32 {
        let mut masks: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for step in steps {
            for &(to, bundle) in &self.reaction(step.reaction()).sends {
                self.mask(masks.entry(to).or_default(), bundle);
            }
        }

        let send_only: Box<[SendOnly]> = masks
            .into_iter()
            .map(|(to, mask)| SendOnly {
                to,
                mask: mask.into(),
            })
            .collect();
        self.send_only
            .intern(content_hash(Domain::Summary, &send_only), || send_only)
            .0
    }

    /// Returns the step that a reaction gives in `cell`, whose id is `number`. A *reaction* is the stored result of
    /// running the actor's code for one event. Returns `None` if the search has no step to take, because the reaction
    /// changes nothing or panics. Adds the reaction to `summary`, the cell's counts for the statistics.
    fn step(
        &self,
        number: u32,
        cell: &Cell,
        reaction_id: u32,
        summary: &mut Summary,
    ) -> Option<Successor> {
        let reaction = self.reaction(reaction_id);
        let (next_local, to_self): (u32, &[u32]) = match &reaction.result {
            ReactionResult::Step { local, to_self } => (*local, &to_self[..]),
            ReactionResult::Loss => (cell.local, &[]),
            // The other results are no steps, and only appear in the summary.
            ReactionResult::NoOp => {
                summary.count_no_op(reaction);
                return None;
            }
            ReactionResult::Panic(_) => {
                // A panic can only happen while the budget that its event uses (its cause) lasts. So one panic for each
                // budget is enough to tell whether a state has any.
                let has_same_cause = |other: &u32| self.reaction(*other).cause == reaction.cause;
                if !summary.panics.iter().any(has_same_cause) {
                    summary.panics.push(reaction_id);
                }
                return None;
            }
        };
        let next = self.next_cell(number, cell, reaction.event, next_local, to_self);

        // Effect 0 leaves the global part of the state, such as the budgets, unchanged. Such a step is possible in
        // every state that contains the cell, so the summary counts it. The search counts other steps state by state.
        if reaction.effect == 0 {
            summary.count_unconditional(reaction.kind);
            // A step that leads back to the same state is only counted. That includes a delivery that only causes
            // replies, if a reduction has already sent these replies together with the message (`happens_at_once`).
            if next == number
                && (reaction.sends.is_empty() || self.happens_at_once(cell.local, reaction))
            {
                summary.self_loops += 1;
                return None;
            }
        }

        // A state's fingerprint is a sum over its parts, so the search can update it by adding the difference between
        // the two cells.
        let delta = self
            .cells
            .get(next)
            .fingerprint
            .wrapping_sub(cell.fingerprint);
        Some(Successor::new(delta, next, reaction_id, reaction))
    }

    /// Returns the first reaction in which the actor's code panics and for which this global state has budget left.
    pub fn panic(&self, summary: u32, global: u32) -> Option<u32> {
        let panics = &self.summaries.get(summary).panics;
        panics
            .iter()
            .copied()
            .find(|reaction| self.code.affords(global, self.reaction(*reaction).cause))
    }

    /// Returns the steps that lose a message to an actor that does not exist.
    pub fn losses(&self, global: u32) -> Vec<Loss> {
        if !self.lossy {
            return Vec::new();
        }

        let loss = |envelope| {
            let (cause, kind) = self.code.loss(envelope);
            let effect = self.effect_number(Effect {
                cause,
                lost: Some(envelope),
                ..Effect::default()
            });
            Loss {
                envelope,
                effect,
                kind,
            }
        };
        let undeliverable = &self.globals.get(global).undeliverable;
        let heads = self
            .network
            .heads(undeliverable, |message| self.flow(message));
        heads.into_iter().map(loss).collect()
    }
}

impl Summary {
    fn count_no_op(&mut self, reaction: &Reaction) {
        let Reaction { kind, cause, .. } = *reaction;
        let mut known = self.no_ops.iter_mut();
        match known.find(|no_ops| no_ops.kind == kind && no_ops.cause == cause) {
            Some(no_ops) => no_ops.count += 1,
            None => self.no_ops.push(NoOps {
                kind,
                cause,
                count: 1,
            }),
        }
    }

    fn count_unconditional(&mut self, kind: u8) {
        match self
            .unconditional
            .iter_mut()
            .find(|(other, _)| *other == kind)
        {
            Some((_, count)) => *count += 1,
            None => self.unconditional.push((kind, 1)),
        }
    }
}
