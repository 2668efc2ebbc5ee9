//! Symmetry reduction for systems whose types implement stateright's [`Rewrite`].

use std::ops::Range;

use stateright::actor::{Actor, Id};
use stateright::{Rewrite, RewritePlan};

use crate::api::exploration::Exploration;
use crate::api::symmetry::Permutation;
use crate::api::system::{Msg, Random, State, Storage, System, Timer};

/// Function that renames the actors in a value.
type Rename<T> = fn(&T, &Permutation) -> T;

/// A symmetry group and the functions that rename each part of a state. They replace those of the [`System`].
pub struct Rewrites<A: Actor, H> {
    pub group: Vec<Permutation>,
    pub state: Rename<A::State>,
    pub message: Rename<A::Msg>,
    pub timer: Rename<A::Timer>,
    pub random: Rename<A::Random>,
    pub storage: Rename<A::Storage>,
    pub history: Rename<H>,
}

impl<S> Exploration<'_, S>
where
    S: System<History: Rewrite<Id>>,
    State<S>: Rewrite<Id>,
    Msg<S>: Rewrite<Id>,
    Timer<S>: Rewrite<Id>,
    Random<S>: Rewrite<Id>,
    Storage<S>: Rewrite<Id>,
{
    /// Declares the actors in this range interchangeable. Of all states that differ only in the names of these actors,
    /// one is explored.
    ///
    /// Everything that an actor stores or sends must implement [`Rewrite`] for ids. Three more conditions must hold. The
    /// compiler cannot check them, but the engine tests them on a sample of all steps, and ends with
    /// [`Error::NotSymmetric`](crate::Error::NotSymmetric) if one is false:
    ///
    /// - Actors only compare ids for equality. Breaking ties by the lower id, for example, is not symmetric.
    /// - `Rewrite` rewrites every id, including array indices that stand for actors.
    /// - No property distinguishes between the actors.
    ///
    /// `Rewrite` keeps the order of lists. A list that is sorted by id, such as random choices among all actors, is
    /// therefore a different list after rewriting. Use sets instead.
    ///
    /// # Panics
    ///
    /// Panics if the range exceeds the number of actors.
    ///
    /// ```
    /// use raftlab_engine::explore;
    /// # use stateright::actor::{Actor, ActorModel, Id, Out, model_timeout};
    /// # struct Clock;
    /// # impl Actor for Clock {
    /// #     type Msg = ();
    /// #     type State = u8;
    /// #     type Timer = ();
    /// #     type Random = ();
    /// #     type Storage = ();
    /// #     fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> u8 {
    /// #         out.set_timer((), model_timeout());
    /// #         0
    /// #     }
    /// #     fn on_timeout(&self, _: Id, ticks: &mut std::borrow::Cow<u8>, (): &(), out: &mut Out<Self>) {
    /// #         *ticks.to_mut() += 1;
    /// #         out.set_timer((), model_timeout());
    /// #     }
    /// # }
    ///
    /// // Three actors that count their timeouts.
    /// let model = ActorModel::<Clock>::new((), ()).actors([Clock, Clock, Clock]);
    /// let all = explore(&model).max_depth(5).run()?;
    /// let representatives = explore(&model).interchangeable(0..3).max_depth(5).run()?;
    /// assert_eq!(representatives.full_states, all.progress.states);
    /// assert!(representatives.progress.states < all.progress.states / 3);
    /// # Ok::<(), raftlab_engine::Error>(())
    /// ```
    #[must_use]
    pub fn interchangeable(mut self, range: Range<usize>) -> Self {
        let actors = self.system.model().actors.len();
        assert!(
            range.end <= actors,
            "the range {range:?} exceeds the {actors} actors"
        );
        self.symmetry = Some(Rewrites {
            group: Permutation::all_of(range, actors),
            state: rewrite,
            message: rewrite,
            timer: rewrite,
            random: rewrite,
            storage: rewrite,
            history: rewrite,
        });
        self
    }
}

fn rewrite<T: Rewrite<Id>>(value: &T, by: &Permutation) -> T {
    value.rewrite(&RewritePlan::new(by, |id, by| by.of(*id)))
}
