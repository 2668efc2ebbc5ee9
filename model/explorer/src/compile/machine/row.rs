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
    pub steps: Box<[Step]>,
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

/// A step that one actor can take from a `Cell`: its state and its incoming messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    /// Change of the state's fingerprint, caused by the change of this cell.
    pub delta: u64,
    /// Id of the actor's cell (state and inbox) after the step.
    pub cell: u32,
    /// Number of the [`Reaction`]. The upper bits are flags.
    reaction: u32,
}

impl Step {
    const FLAGS_AT: u32 = 28;
    /// Flag of a step that does more than change its actor's state and inbox: it sends messages, changes the global
    /// state, violates or reaches a property, or is a crash.
    const HAS_MORE: u32 = 1 << Step::FLAGS_AT;
    /// Flag of a step that changes the actor's own state, and not only messages.
    const CHANGES_ACTOR: u32 = 2 << Step::FLAGS_AT;

    fn new(delta: u64, cell: u32, number: u32, reaction: &Reaction) -> Step {
        assert!(number < Step::HAS_MORE, "too many reactions");
        let needs_more = !reaction.sends.is_empty()
            || reaction.effect != 0
            || reaction.findings != 0
            || reaction.is_crash;
        let more = if needs_more { Step::HAS_MORE } else { 0 };
        let changes = if reaction.changes_actor {
            Step::CHANGES_ACTOR
        } else {
            0
        };
        Step {
            delta,
            cell,
            reaction: number | more | changes,
        }
    }

    /// Returns the id of the step's `Reaction`, without the flags.
    pub fn reaction(self) -> u32 {
        self.reaction & (Step::HAS_MORE - 1)
    }

    pub fn has_more(self) -> bool {
        self.reaction & Step::HAS_MORE != 0
    }

    pub fn changes_actor(self) -> bool {
        self.reaction & Step::CHANGES_ACTOR != 0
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
    /// Actions that the actor ignores, and that are therefore not steps: kind, budget (cause), and count.
    pub no_ops: Vec<(u8, Option<u8>, u32)>,
    /// Ids of reactions in which the actor's code panics: at most one for each budget (cause).
    pub panics: Vec<u32>,
}

impl<'m> Machine<'m> {
    /// Returns all steps that an actor can take from `cell`: its state and its incoming messages.
    pub fn row(self, cell: u32) -> &'m Row {
        self.row_of(cell, self.tables.cells.get(cell))
    }

    /// Returns all steps from `cell`, like `row`, for a caller that already has the cell and its id `number`.
    #[inline]
    pub fn row_of(self, number: u32, cell: &'m Cell) -> &'m Row {
        cell.row.get_or_init(|| self.make_row(number, cell))
    }

    fn make_row(&self, number: u32, cell: &Cell) -> Row {
        let (mut steps, mut send_only_steps) = (Vec::new(), Vec::new());
        let mut summary = Summary::default();
        let mut add = |reaction: u32| {
            if let Some(step) = self.step(number, cell, reaction, &mut summary) {
                let only_sends = self.network == NetworkKind::Set && step.cell == number;
                let reaction = self.reaction(reaction);
                let only_sends_messages =
                    only_sends && reaction.effect == 0 && reaction.findings == 0;
                if only_sends_messages {
                    &mut send_only_steps
                } else {
                    &mut steps
                }
                .push(step);
            }
        };
        for envelope in self.network.heads(&self.messages(cell), |at| self.flow(at)) {
            if self.lossy {
                add(self.on_loss(cell.local, envelope));
            }
            add(self.on_arrival(cell.local, envelope));
        }
        self.on_internal(cell.local).iter().copied().for_each(add);
        let send_only_from = u32::try_from(steps.len()).expect("a row that fits");
        let send_only = if send_only_steps.is_empty() {
            0
        } else {
            self.send_only_of(&send_only_steps)
        };
        steps.extend(send_only_steps);
        self.step_count
            .fetch_add(steps.len() as u64, Ordering::Relaxed);
        summary.unconditional.sort_unstable();
        summary.no_ops.sort_unstable();
        let is_special = !summary.panics.is_empty()
            || summary.no_ops.iter().any(|(_, cause, _)| cause.is_some());
        let summary = self
            .summaries
            .intern(content_hash(Domain::Summary, &summary), || summary)
            .0;
        Row {
            steps: steps.into(),
            summary,
            is_special,
            send_only_from,
            send_only,
        }
    }

    /// Collects the messages that these steps send, by receiver. Returns the number of the collection.
    fn send_only_of(&self, steps: &[Step]) -> u32 {
        let mut masks: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for &(to, bundle) in steps
            .iter()
            .flat_map(|step| &self.reaction(step.reaction()).sends)
        {
            self.mask(masks.entry(to).or_default(), bundle);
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

    /// Returns the step for reaction `at` in `cell`, or `None` if it changes nothing or panics. Updates `summary`.
    fn step(&self, number: u32, cell: &Cell, at: u32, summary: &mut Summary) -> Option<Step> {
        let reaction = self.reaction(at);
        let next = match &reaction.result {
            ReactionResult::NoOp => {
                summary.count_no_op(reaction);
                return None;
            }
            ReactionResult::Panic(_) => {
                if summary
                    .panics
                    .iter()
                    .all(|other| self.reaction(*other).cause != reaction.cause)
                {
                    summary.panics.push(at);
                }
                return None;
            }
            ReactionResult::Loss => self.next_cell(number, cell, reaction.event, cell.local, &[]),
            ReactionResult::Step { local, to_self } => {
                self.next_cell(number, cell, reaction.event, *local, to_self)
            }
        };
        if reaction.effect == 0 {
            summary.count_unconditional(reaction.kind);
            if next == number
                && (reaction.sends.is_empty() || self.happens_at_once(cell.local, reaction))
            {
                summary.self_loops += 1;
                return None;
            }
        }
        let delta = self
            .cells
            .get(next)
            .fingerprint
            .wrapping_sub(cell.fingerprint);
        Some(Step::new(delta, next, at, reaction))
    }

    /// Returns the first reaction in which the actor's code panics and for which this global state has budget left.
    pub fn panic(&self, summary: u32, global: u32) -> Option<u32> {
        let panics = &self.summaries.get(summary).panics;
        panics
            .iter()
            .copied()
            .find(|at| self.code.affords(global, self.reaction(*at).cause))
    }

    /// Returns the messages to nonexistent actors that can be lost next: message id, effect id, and kind of action.
    pub fn losses(&self, global: u32) -> Vec<(u32, u32, u8)> {
        if !self.lossy {
            return Vec::new();
        }
        let loss = |at| {
            let (cause, kind) = self.code.loss(at);
            let effect = self.effect_number(Effect {
                cause,
                lost: Some(at),
                ..Effect::default()
            });
            (at, effect, kind)
        };
        let heads = self
            .network
            .heads(&self.globals.get(global).undeliverable, |at| self.flow(at));
        heads.into_iter().map(loss).collect()
    }
}

impl Summary {
    fn count_no_op(&mut self, reaction: &Reaction) {
        match self
            .no_ops
            .iter_mut()
            .find(|(kind, cause, _)| (*kind, *cause) == (reaction.kind, reaction.cause))
        {
            Some((.., count)) => *count += 1,
            None => self.no_ops.push((reaction.kind, reaction.cause, 1)),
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
