//! Candidates: states that were reached by a step and may be new.

use serde::{Deserialize, Serialize};

use crate::store::records::State;

/// Identifier of a step from a given state: index of the actor, index of the step in the row of the actor's cell, and
/// whether the actor's own state changes. An actor index after the last actor stands for the loss of an undeliverable
/// message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct StepId(pub u32);

/// Last step on the path to a state that violates or reaches a property. Of several such steps for one property, the
/// one with the lowest fingerprint is kept, so that the result does not depend on the order of threads.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct LastStep {
    pub fingerprint: u64,
    pub parent: u32,
    pub via: StepId,
    /// Message of the panic, if the model's code panicked in this step or in the state after it.
    pub panic: Option<String>,
}

/// A state that may be new.
#[derive(Clone, Copy)]
pub(crate) struct Candidate<const W: usize> {
    pub fingerprint: u64,
    /// Check fingerprint: a second fingerprint, for states whose first one collides. Only exact mode with symmetry uses it.
    pub check: u64,
    pub state: State<W>,
    pub parent: u32,
    pub via: StepId,
}

impl StepId {
    /// The step in which all actors enter the next term.
    pub const NEXT_TERM: StepId = StepId(u32::MAX << StepId::STEP_BITS);
    const STEP_BITS: u32 = 22;
    const CHANGES_ACTOR: u32 = 1 << 31;
    const PANIC: usize = (1 << StepId::STEP_BITS) - 1;

    #[expect(
        clippy::cast_possible_truncation,
        reason = "a row has fewer than four million steps, and there are at most 15 actors"
    )]
    /// Returns the id of the step at position `step` in the row of `actor`. `changes_actor` is true if it changes that
    /// actor's state.
    pub fn new(actor: usize, step: usize, changes_actor: bool) -> StepId {
        assert!(step < 1 << StepId::STEP_BITS, "too many steps in one row");
        StepId(u32::from(changes_actor) << 31 | (actor as u32) << StepId::STEP_BITS | step as u32)
    }

    /// Returns the id for the loss of the undeliverable message at `index`, in a model with this many `actors`.
    #[inline]
    pub fn loss(actors: usize, index: usize) -> StepId {
        let changes_actor = false;
        StepId::new(actors, index, changes_actor)
    }

    /// Returns the id for a panic in the code of `actor`.
    pub fn panic(actor: usize) -> StepId {
        StepId::new(actor, StepId::PANIC, false)
    }

    pub fn is_panic(self) -> bool {
        self.step() == StepId::PANIC
    }

    pub fn actor(self) -> usize {
        ((self.0 & !StepId::CHANGES_ACTOR) >> StepId::STEP_BITS) as usize
    }

    pub fn step(self) -> usize {
        (self.0 & ((1 << StepId::STEP_BITS) - 1)) as usize
    }

    pub fn changes_actor(self) -> bool {
        self.0 & StepId::CHANGES_ACTOR != 0
    }
}

impl<const W: usize> Candidate<W> {
    /// Replaces the part of the state at `place` by the one with this `number`, which adds `delta` to the fingerprint.
    #[inline]
    pub fn replace(&mut self, place: usize, number: u32, delta: u64) {
        self.state[place] = number;
        self.fingerprint = self.fingerprint.wrapping_add(delta);
    }

    /// Returns the step that led to this candidate state, to report a property that is violated or reached there.
    pub fn last_step(&self) -> LastStep {
        LastStep {
            fingerprint: self.fingerprint,
            parent: self.parent,
            via: self.via,
            panic: None,
        }
    }
}
