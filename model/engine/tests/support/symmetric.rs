//! Symmetry reduction for models whose types implement stateright's [`Rewrite`].

use std::ops::Range;

use raftlab_engine::{Msg, Permutation, Random, State, Storage, System, Timer};
use stateright::actor::{ActorModel, Id};
use stateright::{Rewrite, RewritePlan};

/// A model without a boundary, and the range of its actors that are declared interchangeable.
pub struct Symmetric<'a, S>(pub &'a S, pub Range<usize>);

impl<S> System for Symmetric<'_, S>
where
    S: System<History: Rewrite<Id>>,
    State<S>: Rewrite<Id>,
    Msg<S>: Rewrite<Id>,
    Timer<S>: Rewrite<Id>,
    Random<S>: Rewrite<Id>,
    Storage<S>: Rewrite<Id>,
{
    type Actor = S::Actor;
    type Config = S::Config;
    type History = S::History;

    fn model(&self) -> &ActorModel<S::Actor, S::Config, S::History> {
        self.0.model()
    }

    fn has_boundary(&self) -> bool {
        false
    }

    fn symmetries(&self) -> Vec<Permutation> {
        Permutation::all_of(self.1.clone(), self.model().actors.len())
    }

    fn permute_state(&self, _: Id, state: &State<S>, by: &Permutation) -> State<S> {
        rewrite(state, by)
    }

    fn permute_message(&self, message: &Msg<S>, by: &Permutation) -> Msg<S> {
        rewrite(message, by)
    }

    fn permute_timer(&self, timer: &Timer<S>, by: &Permutation) -> Timer<S> {
        rewrite(timer, by)
    }

    fn permute_random(&self, random: &Random<S>, by: &Permutation) -> Random<S> {
        rewrite(random, by)
    }

    fn permute_storage(&self, storage: &Storage<S>, by: &Permutation) -> Storage<S> {
        rewrite(storage, by)
    }

    fn permute_history(&self, history: &S::History, by: &Permutation) -> S::History {
        rewrite(history, by)
    }
}

/// Renames the actors in a value.
pub fn rewrite<T: Rewrite<Id>>(value: &T, by: &Permutation) -> T {
    value.rewrite(&RewritePlan::new(by, |id, by| by.of(*id)))
}
