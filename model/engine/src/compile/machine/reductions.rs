//! The steps that [`Reductions`](crate::Reductions) add: sending all replies, and beginning the next term.

use smallvec::SmallVec;

use super::reaction::{Reaction, ReactionResult, Sending};
use super::{Cell, Machine};
use crate::compile::inbox::MessageList;
use crate::compile::local::Event;
use crate::store::hash::{Domain, content_hash};

/// Number of times that actors may answer after one step. No limit of the search could end an endless exchange.
const REPLY_ROUNDS_MAX: u32 = 1000;

impl<'m> Machine<'m> {
    /// Returns whether a reaction happens at once: it is a delivery that only sends messages to others.
    pub(crate) fn happens_at_once(self, reaction: &Reaction) -> bool {
        let stays =
            matches!(&reaction.result, ReactionResult::Step { to_self } if to_self.is_empty());
        self.reductions.replies_at_once
            && matches!(reaction.event, Event::Deliver(_))
            && stays
            && !reaction.changes_actor
            && reaction.effect == 0
    }

    /// Returns the reactions to the messages of `cell` that happen at once.
    pub(crate) fn reactions_at_once(
        self,
        cell: &Cell,
    ) -> impl Iterator<Item = &'m Reaction> + use<'m> {
        let local = cell.local;
        let messages = self.messages(cell).into_iter();
        let reactions = messages.map(move |envelope| {
            self.tables
                .reaction(self.on_arrival(local, envelope).reaction)
        });
        reactions.filter(move |reaction| self.happens_at_once(reaction))
    }

    /// Returns all that the actor of a cell sends at once.
    #[inline]
    fn replies_of(self, cell: u32) -> &'m [Sending] {
        let cell = self.tables.cells.get(cell);
        let number = *cell.replies.get_or_init(|| {
            let mut sent = MessageList::new();
            for reaction in self.reactions_at_once(cell) {
                for sending in &reaction.sends {
                    sent.extend(&self.bundles.get(sending.bundle)[..]);
                }
            }
            sent.sort_unstable();
            sent.dedup();

            let make = || {
                self.route(self.locals.get(cell.local).actor, &sent)
                    .to_others
            };
            self.replies
                .intern(content_hash(Domain::Bundle, &sent), make)
                .0
        });
        self.tables.replies.get(number)
    }

    /// Adds to `state` all replies that are sent at once, and the replies to those replies. `before` is the previous
    /// state, which already contains all of its replies, so only cells that differ from it are examined. `add` must
    /// give the same results as [`Machine::add`].
    ///
    /// A cell holds an actor's state and its incoming messages. These replies only add messages to cells, and change no
    /// actor's state, so the result does not depend on the order in which they are sent.
    #[inline]
    pub(crate) fn send_replies(
        self,
        state: &mut [u32],
        before: &[u32],
        mut add: impl FnMut(u32, u32) -> u32,
    ) {
        // Bit `i` is set if the cell of actor `i` has changed, so that it may have new replies.
        let mut changed = 0_u32;
        for (actor, cell) in state[..self.actors].iter().enumerate() {
            changed |= u32::from(before.get(actor) != Some(cell)) << actor;
        }

        let mut rounds = 0;
        while changed != 0 {
            rounds += 1;
            assert!(
                rounds < REPLY_ROUNDS_MAX,
                "actors that do not change answer each other without end"
            );

            // Remove the lowest actor from the set, and send its replies.
            let actor = changed.trailing_zeros() as usize;
            changed &= changed - 1;
            for &Sending { to, bundle, .. } in self.replies_of(state[actor]) {
                let cell = add(state[to as usize], bundle);
                changed |= u32::from(cell != state[to as usize]) << to;
                state[to as usize] = cell;
            }
        }
    }

    /// Makes all actors of `state` enter the lowest term for which one of them waits. Returns the properties that they
    /// violate or reach by it, as a bit set, or `None` if no actor waits.
    pub(crate) fn begin_next_term(self, state: &mut [u32]) -> Option<u32> {
        let cells: SmallVec<&Cell, 8> = state[..self.actors]
            .iter()
            .map(|&cell| self.cells.get(cell))
            .collect();
        let term = cells
            .iter()
            .filter_map(|cell| self.locals.get(cell.local).waits_for)
            .min()?;

        let mut findings = 0;
        for (number, cell) in state.iter_mut().zip(cells) {
            let (local, found) = self.enter_term(cell.local, term);
            *number = self.next_cell(*number, cell, Event::Enter(term), local, &[]);
            findings |= found;
        }
        Some(findings)
    }

    /// Returns the same as [`Code::enter_term`](super::Code::enter_term), and computes it only once.
    #[inline]
    fn enter_term(self, local: u32, term: u64) -> (u32, u32) {
        if let Some(entered) = self.entered.get(&(local, term)) {
            return *entered;
        }

        // The model's code runs outside the lock, so two threads may compute the same result.
        let entered = self.code.enter_term(local, term);
        self.entered.insert((local, term), entered);
        entered
    }
}
