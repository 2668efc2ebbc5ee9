//! Broken models that a careless search verifies. Each must be violated or refused.

use std::borrow::Cow;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use raftlab_engine::{Error, explore};
use stateright::Expectation::Always;
use stateright::actor::{
    Actor, ActorModel, Envelope, Id, LossyNetwork, Network, Out, model_timeout,
};
use stateright::{Checker, Model, Rewrite, RewritePlan};

use crate::support::symmetric::Symmetric;
use crate::support::{bag, queues};

/// A number whose hash is the same for all values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Unhashed(u32);

impl Hash for Unhashed {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Rewrite<Id> for Unhashed {
    fn rewrite<S>(&self, _: &RewritePlan<Id, S>) -> Self {
        *self
    }
}

/// Actor 0 starts with a timer, and hands it over to actor 1.
#[derive(Clone)]
struct Handover;

impl Actor for Handover {
    type Msg = ();
    type State = ();
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) {
        if id == Id::from(0) {
            out.set_timer((), model_timeout());
        }
    }

    fn on_timeout(&self, id: Id, _: &mut Cow<()>, (): &(), out: &mut Out<Self>) {
        if id == Id::from(0) {
            out.send(Id::from(1), ());
        }
    }

    fn on_msg(&self, _: Id, _: &mut Cow<()>, _: Id, (): (), out: &mut Out<Self>) {
        out.set_timer((), model_timeout());
    }
}

#[test]
fn a_network_without_actors_still_loses_messages() {
    let message = Envelope {
        src: Id::from(0),
        dst: Id::from(1),
        msg: (),
    };
    let model = ActorModel::<Handover>::new((), ())
        .init_network(Network::new_unordered_nonduplicating([message]))
        .lossy_network(LossyNetwork::Yes)
        .property(Always, "nothing is lost", |_, state| {
            state.network.len() == 1
        });

    let report = explore(&model).run().unwrap();
    assert!(report.discovery("nothing is lost").is_some());
}

#[test]
fn states_that_the_hash_of_stateright_merges_are_told_apart_or_refused() {
    let model = ActorModel::new((), ())
        .actors([Handover, Handover])
        .init_network(bag())
        .property(Always, "actor 1 has no timer", |_, state| {
            state.timers_set[1].iter().next().is_none()
        });
    assert!(
        model
            .clone()
            .checker()
            .spawn_bfs()
            .join()
            .discoveries()
            .is_empty()
    );

    let report = explore(&model).run().unwrap();
    assert!(report.discovery("actor 1 has no timer").is_some());
}

#[test]
fn a_history_with_an_incomplete_hash_is_refused() {
    let model = ActorModel::new((), Unhashed(0))
        .actors([Handover, Handover])
        .init_network(queues())
        .record_msg_in(|(), deliveries, _| Some(Unhashed(deliveries.0 + 1)))
        .property(Always, "nothing arrives", |_, state| state.history.0 == 0);
    assert!(matches!(
        explore(&model).run(),
        Err(Error::PartHashLoses("history", ..))
    ));
}

/// Of two equal actors, the first to time out tells the other one. Their next steps reach states with the same hash.
#[derive(Clone)]
struct Twin;

impl Actor for Twin {
    type Msg = ();
    type State = (u8, Unhashed);
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> Self::State {
        out.set_timer((), model_timeout());
        (0, Unhashed(0))
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<Self::State>, (): &(), out: &mut Out<Self>) {
        if state.0 == 0 {
            out.send(Id::from(1 - usize::from(id)), ());
            out.set_timer((), model_timeout());
        }
        state.to_mut().0 += 1;
    }

    fn on_msg(&self, _: Id, state: &mut Cow<Self::State>, _: Id, (): (), out: &mut Out<Self>) {
        if state.0 == 0 {
            *state.to_mut() = (2, Unhashed(1));
            out.cancel_timer(());
        }
    }
}

#[test]
fn symmetry_does_not_hide_an_incomplete_hash() {
    // Within two steps, only one actor reaches each of the two states.
    let model = ActorModel::new((), ())
        .actors([Twin, Twin])
        .init_network(bag());
    let result = explore(&Symmetric(&model, 0..2)).max_depth(2).run();
    assert!(matches!(result, Err(Error::HashLoses(..))));
}

#[test]
fn a_checkpoint_with_another_model_id_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let model = ActorModel::new((), ())
        .actors([Handover, Handover])
        .init_network(bag());
    let first_part = explore(&model)
        .model_id("first")
        .max_depth(1)
        .checkpoint(directory.path(), Duration::MAX);
    assert!(!first_part.run().unwrap().is_complete());

    let resume = |id: &str| explore(&model).model_id(id).resume(directory.path()).run();
    assert!(matches!(resume("second"), Err(Error::Checkpoint(..))));
    assert!(resume("first").unwrap().is_complete());
}
