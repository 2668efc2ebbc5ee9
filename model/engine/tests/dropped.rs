//! The engine does not trust `System::is_dead`: it tests each dropped message, in all later states of its receiver.

use std::borrow::Cow;
use std::path::Path;
use std::time::Duration;

use raftlab_engine::{Error, Permutation, System, explore};
use stateright::actor::{Actor, ActorModel, Id, Network, Out, model_timeout};

/// Number of times that a sleeper's timer fires.
const TICKS: u8 = 6;

/// Sends one message to each other actor at the start, and counts the ticks of its timer.
struct Sleeper {
    /// Number of ticks at which a message wakes it.
    listens_at: Option<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    ticks: u8,
    is_awake: bool,
}

impl Actor for Sleeper {
    type Msg = ();
    type Timer = ();
    type State = State;
    type Storage = ();
    type Random = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> State {
        for other in (0..3).map(Id::from).filter(|other| *other != id) {
            out.send(other, ());
        }
        out.set_timer((), model_timeout());
        State {
            ticks: 0,
            is_awake: false,
        }
    }

    fn on_msg(&self, _: Id, state: &mut Cow<State>, _: Id, (): (), _: &mut Out<Self>) {
        if self.listens_at == Some(state.ticks) && !state.is_awake {
            state.to_mut().is_awake = true;
        }
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<State>, (): &(), out: &mut Out<Self>) {
        state.to_mut().ticks += 1;
        if state.ticks < TICKS {
            out.set_timer((), model_timeout());
        }
    }
}

/// Three sleepers. Their messages count as dead after the first tick, and only then.
struct Sleepers(ActorModel<Sleeper>);

impl Sleepers {
    fn listening_at(listens_at: Option<u8>) -> Sleepers {
        let model = ActorModel::new((), ()).actors((0..3).map(|_| Sleeper { listens_at }));
        Sleepers(model.init_network(Network::new_unordered_duplicating([])))
    }
}

impl System for Sleepers {
    type Actor = Sleeper;
    type Config = ();
    type History = ();

    fn model(&self) -> &ActorModel<Sleeper> {
        &self.0
    }

    fn remembers_last_message(&self) -> bool {
        false
    }

    fn is_dead(&self, _: Id, state: &State, _: Id, (): &()) -> bool {
        state.ticks == 1
    }

    fn removes_dead(&self) -> bool {
        true
    }

    fn symmetries(&self) -> Vec<Permutation> {
        Permutation::all_of(0..3, 3)
    }
}

#[test]
fn a_message_that_is_really_dead_passes() {
    for listens_at in [None, Some(0)] {
        let report = explore(&Sleepers::listening_at(listens_at))
            .run()
            .expect("a report");
        assert!(report.is_complete() && report.dropped_pairs > 0);
    }
}

#[test]
fn a_dropped_message_is_tested_at_once_and_in_all_later_states() {
    for ticks in 1..=TICKS {
        for symmetry in [false, true] {
            let error = explore(&Sleepers::listening_at(Some(ticks)))
                .symmetry(symmetry)
                .run()
                .err();
            assert!(
                matches!(error, Some(Error::NotDead(_))),
                "{ticks} ticks: {error:?}"
            );
        }
    }
}

#[test]
fn a_message_that_was_dropped_before_a_checkpoint_is_tested_after_it() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("dropped");
    let mut sleepers = Sleepers::listening_at(Some(TICKS));
    // With one actor, the resumed search does not come by the first tick again.
    sleepers.0.actors.truncate(1);
    let to_itself = stateright::actor::Envelope {
        src: Id::from(0),
        dst: Id::from(0),
        msg: (),
    };
    sleepers.0.init_network = Network::new_unordered_duplicating([to_itself]);

    let search = || explore(&sleepers).symmetry(false);
    let first_part = search()
        .max_depth(3)
        .checkpoint(&dir, Duration::MAX)
        .run()
        .expect("no error so far");
    assert!(!first_part.is_complete());

    let error = search().resume(&dir).run().err();
    assert!(matches!(error, Some(Error::NotDead(_))), "{error:?}");
}
