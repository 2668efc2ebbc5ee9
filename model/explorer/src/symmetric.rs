//! Symmetry reduction for systems whose types implement stateright's [`Rewrite`].

use std::ops::Range;

use raftlab_viewer::stream::{Kind, ServerState};
use stateright::actor::{ActorModel, Id};
use stateright::{Rewrite, RewritePlan};

use crate::error::Error;
use crate::symmetry::Permutation;
use crate::system::{Action, Msg, Property, Random, Reads, State, Storage, System, Timer};

/// A system in which some actors are interchangeable. Of all states that differ only in the names of these actors,
/// one is explored.
///
/// Everything that an actor stores or sends must implement [`Rewrite`] for ids. Three more conditions must hold. The
/// compiler cannot check them, but the explorer tests them on a sample of all steps, and ends with
/// [`Error::NotSymmetric`](crate::Error::NotSymmetric) if one is false:
///
/// - Actors only compare ids for equality. Breaking ties by the lower id, for example, is not symmetric.
/// - `Rewrite` rewrites every id, including array indices that stand for actors.
/// - No property distinguishes between the actors.
///
/// `Rewrite` keeps the order of lists. A list that is sorted by id, such as random choices among all actors, is
/// therefore a different list after rewriting. Use sets instead.
///
/// ```
/// use raftlab_explorer::{Symmetric, explore};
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
/// let symmetric = Symmetric::new(&model, 0..3);
/// let representatives = explore(&symmetric).max_depth(5).run()?;
/// assert_eq!(representatives.full_states, all.progress.states);
/// assert!(representatives.progress.states < all.progress.states / 3);
/// # Ok::<(), raftlab_explorer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Symmetric<'a, S> {
    system: &'a S,
    group: Vec<Permutation>,
}

impl<'a, S: System> Symmetric<'a, S> {
    /// Declares the actors in this range of `system` interchangeable.
    ///
    /// # Panics
    ///
    /// Panics if the range exceeds the number of actors.
    pub fn new(system: &'a S, interchangeable: Range<usize>) -> Symmetric<'a, S> {
        let actors = system.model().actors.len();
        assert!(interchangeable.end <= actors, "the range {interchangeable:?} exceeds the {actors} actors");
        Symmetric { system, group: Permutation::all_of(interchangeable, actors) }
    }
}

fn plan(by: &Permutation) -> RewritePlan<Id, &Permutation> {
    RewritePlan::new(by, |id, by| by.of(*id))
}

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
        self.system.model()
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let again = |own: Property<S>| {
            let reads = match own.reads {
                Reads::State(holds) => Reads::State(holds),
                Reads::One(holds) => Reads::One(holds),
                Reads::Pair(holds) => Reads::Pair(holds),
                Reads::All(holds) => Reads::All(holds),
                Reads::Step(holds) => Reads::Step(holds),
                Reads::Message(holds) => Reads::Message(holds),
                Reads::History(holds) => Reads::History(holds),
            };
            Property { expectation: own.expectation, name: own.name, reads }
        };
        self.system.properties().into_iter().map(again).collect()
    }

    fn has_boundary(&self) -> bool {
        self.system.has_boundary()
    }

    fn records_history(&self) -> bool {
        self.system.records_history()
    }

    fn remembers_last_message(&self) -> bool {
        self.system.remembers_last_message()
    }

    fn budgets(&self) -> Vec<u32> {
        self.system.budgets()
    }

    fn cause(&self, action: &Action<Self>) -> Option<usize> {
        self.system.cause(action)
    }

    fn spend(&self, budgets: &[u32], cause: usize, spent: &mut [u32]) -> bool {
        self.system.spend(budgets, cause, spent)
    }

    fn observation(&self, before: &State<S>, after: &State<S>) -> Option<u32> {
        self.system.observation(before, after)
    }

    fn record_observation(&self, news: u32, spent: &mut [u32]) {
        self.system.record_observation(news, spent);
    }

    fn permute_spent(&self, spent: &[u32], by: &Permutation) -> Vec<u32> {
        self.system.permute_spent(spent, by)
    }

    fn kinds(&self) -> &'static [&'static str] {
        self.system.kinds()
    }

    fn kind(&self, action: &Action<Self>) -> usize {
        self.system.kind(action)
    }

    fn is_dead(&self, receiver: Id, state: &State<S>, sender: Id, message: &Msg<S>) -> bool {
        self.system.is_dead(receiver, state, sender, message)
    }

    fn removes_dead(&self) -> bool {
        self.system.removes_dead()
    }

    fn symmetries(&self) -> Vec<Permutation> {
        self.group.clone()
    }

    fn permute_state(&self, _: Id, state: &State<S>, by: &Permutation) -> State<S> {
        state.rewrite(&plan(by))
    }

    fn permute_message(&self, message: &Msg<S>, by: &Permutation) -> Msg<S> {
        message.rewrite(&plan(by))
    }

    fn permute_timer(&self, timer: &Timer<S>, by: &Permutation) -> Timer<S> {
        timer.rewrite(&plan(by))
    }

    fn permute_random(&self, random: &Random<S>, by: &Permutation) -> Random<S> {
        random.rewrite(&plan(by))
    }

    fn permute_storage(&self, storage: &Storage<S>, by: &Permutation) -> Storage<S> {
        storage.rewrite(&plan(by))
    }

    fn permute_history(&self, history: &S::History, by: &Permutation) -> S::History {
        history.rewrite(&plan(by))
    }

    fn audit(&self) -> Result<(), Error> {
        self.system.audit()
    }

    fn name(&self, actor: Id) -> String {
        self.system.name(actor)
    }

    fn describe(&self, action: &Action<Self>) -> (Kind, String) {
        self.system.describe(action)
    }

    fn show(&self, state: &State<S>) -> ServerState {
        self.system.show(state)
    }
}
