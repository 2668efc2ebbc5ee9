//! The engine runs an actor's code as seldom as it can, and its sample of audits still has the rarest step.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use raftlab_engine::{Action, AuditSample, Error, Permutation, System, explore};
use stateright::actor::{Actor, ActorModel, ActorModelAction, Id, Network, Out, model_timeout};

/// Number of ticks after which a clock rings.
const TICKS: u8 = 60;

/// A flaw in how a clock handles [`Sound::Ring`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flaw {
    None,
    /// It hears only a clock with a lower id.
    Asymmetric,
    /// It hears only on every other call.
    Nondeterministic,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Sound {
    Tick(u8),
    Ring,
}

/// Tells the other clock of each tick, and rings at the last. It hears a ring only after its own first tick.
struct Clock {
    flaw: Flaw,
    timeouts: AtomicU32,
    rings: AtomicU32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    ticks: u8,
    heard: u8,
}

impl Actor for Clock {
    type Msg = Sound;
    type Timer = ();
    type State = State;
    type Storage = ();
    type Random = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> State {
        out.set_timer((), model_timeout());
        State::default()
    }

    fn on_msg(&self, id: Id, state: &mut Cow<State>, from: Id, sound: Sound, _: &mut Out<Self>) {
        let hears_ring = || match self.flaw {
            Flaw::None => true,
            Flaw::Asymmetric => from < id,
            Flaw::Nondeterministic => self.rings.fetch_add(1, Ordering::Relaxed) % 2 == 1,
        };
        match sound {
            Sound::Tick(ticks) => state.to_mut().heard = ticks,
            Sound::Ring if state.ticks == 1 && hears_ring() => state.to_mut().heard = TICKS,
            Sound::Ring => {}
        }
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<State>, (): &(), out: &mut Out<Self>) {
        self.timeouts.fetch_add(1, Ordering::Relaxed);
        state.to_mut().ticks += 1;
        let other = Id::from(1 - usize::from(id));
        if state.ticks < TICKS {
            out.set_timer((), model_timeout());
            out.send(other, Sound::Tick(state.ticks));
        } else {
            out.send(other, Sound::Ring);
        }
    }
}

/// Two clocks on an ordered network, with a budget of timeouts.
struct Clocks {
    model: ActorModel<Clock>,
    timeouts_max: u32,
}

impl Clocks {
    fn with(flaw: Flaw) -> Clocks {
        let clock = |_| Clock {
            flaw,
            timeouts: 0.into(),
            rings: 0.into(),
        };
        let model = ActorModel::new((), ()).actors((0..2).map(clock));
        Clocks {
            model: model.init_network(Network::new_ordered([])),
            timeouts_max: u32::from(TICKS) + 1,
        }
    }

    /// Returns how often the code for a timeout has run.
    fn timeouts(&self) -> u32 {
        let clocks = self.model.actors.iter();
        clocks
            .map(|clock| clock.timeouts.load(Ordering::Relaxed))
            .sum()
    }
}

impl System for Clocks {
    type Actor = Clock;
    type Config = ();
    type History = ();

    fn model(&self) -> &ActorModel<Clock> {
        &self.model
    }

    fn has_boundary(&self) -> bool {
        false
    }

    fn budgets(&self) -> Vec<u32> {
        vec![self.timeouts_max]
    }

    fn cause(&self, action: &Action<Self>) -> Option<usize> {
        matches!(action, ActorModelAction::Timeout(..)).then_some(0)
    }

    fn kinds(&self) -> usize {
        8
    }

    /// The state stands for a role.
    fn kind(&self, state: Option<&State>, action: &Action<Self>) -> usize {
        match action {
            ActorModelAction::Deliver {
                msg: Sound::Ring, ..
            } => 6 + usize::from(state.is_some_and(|state| state.ticks == 1)),
            _ => self.model().kind(state, action),
        }
    }

    fn symmetries(&self) -> Vec<Permutation> {
        Permutation::all_of(0..2, 2)
    }
}

/// Returns a sample that searches without a ring have used up.
fn used_sample() -> Arc<AuditSample> {
    let sample = Arc::default();
    let mut clocks = Clocks::with(Flaw::None);
    clocks.timeouts_max = u32::from(TICKS) - 1;
    for _ in 0..3 {
        explore(&clocks)
            .audits(Arc::clone(&sample))
            .run()
            .expect("a report");
    }
    sample
}

#[test]
fn a_flaw_in_one_rare_message_is_noticed_late_in_a_run() {
    let error = |flaw| {
        explore(&Clocks::with(flaw))
            .audits(used_sample())
            .run()
            .err()
    };

    assert!(error(Flaw::None).is_none());
    assert!(matches!(
        error(Flaw::Asymmetric),
        Some(Error::NotSymmetric(_))
    ));
    assert!(matches!(
        error(Flaw::Nondeterministic),
        Some(Error::NotDeterministic { .. })
    ));
}

#[test]
fn a_later_search_repeats_few_steps_unless_all_are_audited() {
    let runs = |sample| {
        let clocks = Clocks::with(Flaw::None);
        // Two threads may compute the same step at once.
        let search = explore(&clocks).audits(sample).threads(1);
        search.run().expect("a report");
        clocks.timeouts()
    };
    let complete = used_sample();
    complete.include_all();

    // An audit runs a step twice more.
    let (sampled, all) = (runs(used_sample()), runs(complete));
    let steps = all / 3;
    assert!(
        all % 3 == 0 && (steps..steps + steps / 4).contains(&sampled),
        "{sampled} and {all}"
    );
}

#[test]
fn an_event_that_no_state_can_afford_is_not_computed() {
    let mut clocks = Clocks::with(Flaw::None);
    clocks.timeouts_max = 0;
    explore(&clocks).run().expect("a report");
    assert_eq!(clocks.timeouts(), 0);
}
