//! Broken models that a careless search verifies. Each must be violated or refused, or verified under an assumption that
//! the report states.

use std::borrow::Cow;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use raftlab_engine::{
    Assumption, Difference, Error, Explorable, Mode, Report, Spill, Verdict, explore, explore_model,
};
use stateright::Expectation::{Always, Eventually};
use stateright::actor::{Actor, ActorModel, Id, Out, model_timeout};
use stateright::{Checker, Model, Property, Rewrite, RewritePlan};

use crate::support::{bag, queues, set};

/// Actor 0 is a client that asks all servers. They refuse, and the client ignores that.
#[derive(Clone)]
struct Refusals {
    servers: usize,
    retries: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Call {
    Request,
    Refusal,
}

impl Refusals {
    fn model<H: Clone + std::fmt::Debug + Hash>(self, history: H) -> ActorModel<Refusals, (), H> {
        ActorModel::new((), history).actors(vec![self.clone(); self.servers + 1])
    }

    fn ask(&self, out: &mut Out<Self>) {
        for server in 1..=self.servers {
            out.send(Id::from(server), Call::Request);
        }
        if self.retries {
            out.set_timer((), model_timeout());
        }
    }
}

impl Actor for Refusals {
    type Msg = Call;
    type State = ();
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) {
        if id == Id::from(0) {
            self.ask(out);
        }
    }

    fn on_msg(&self, _: Id, _: &mut Cow<()>, from: Id, call: Call, out: &mut Out<Self>) {
        if call == Call::Request {
            out.send(from, Call::Refusal);
        }
    }

    fn on_timeout(&self, _: Id, _: &mut Cow<()>, (): &(), out: &mut Out<Self>) {
        self.ask(out);
    }
}

const ONE_REQUEST: Refusals = Refusals {
    servers: 1,
    retries: false,
};

#[test]
fn bookkeeping_does_not_hide_a_deadlock() {
    for (servers, retries) in [(1, false), (2, false), (1, true), (2, true)] {
        let with_last_message = Refusals { servers, retries }.model(());
        let report = explore(&with_last_message)
            .no_deadlock(|_, _| false)
            .run()
            .unwrap();
        assert_eq!(
            report.verdict(),
            Verdict::Violated,
            "{servers} servers, retries: {retries}"
        );

        let with_history = Refusals { servers, retries }
            .model(false)
            .record_msg_in(|(), is_odd, _| Some(!is_odd));
        let report = explore(&with_history)
            .no_deadlock(|_, _| false)
            .run()
            .unwrap();
        assert_eq!(
            report.verdict(),
            Verdict::Violated,
            "{servers} servers, retries: {retries}"
        );
    }
}

#[test]
fn the_liveness_of_actors_is_refused_as_a_plain_model() {
    let model = Refusals {
        servers: 2,
        retries: false,
    }
    .model(());
    let result = explore_model(&model).no_deadlock(|_, _| false).run();
    assert_eq!(result.err(), Some(Error::NeedsActors("no deadlock")));
}

#[test]
fn a_property_of_the_network_sees_that_an_ignored_message_is_gone() {
    let model = ONE_REQUEST.model(()).init_network(bag()).property(
        Always,
        "a message is in flight",
        |_, state| state.network.len() > 0,
    );
    assert!(
        model
            .clone()
            .checker()
            .spawn_bfs()
            .join()
            .discoveries()
            .is_empty()
    );

    for exploration in [
        explore(&model),
        explore(&model).take_ignored_deliveries(true),
    ] {
        let report = exploration.run().unwrap();
        assert_eq!(report.verdict(), Verdict::Violated);
        assert_eq!(report.differences, [Difference::IgnoredDeliveries]);
    }

    let as_stateright = explore(&model)
        .take_ignored_deliveries(false)
        .run()
        .unwrap();
    assert_eq!(as_stateright.verdict(), Verdict::Verified);
    assert!(
        as_stateright
            .assumptions
            .contains(&Assumption::IgnoredDeliveries { tested_depth: None })
    );
}

#[test]
fn a_property_of_the_history_sees_an_ignored_message() {
    let counting_refusals = |network| {
        ONE_REQUEST
            .model(0)
            .init_network(network)
            .record_msg_in(|(), refusals: &u8, envelope| {
                (*envelope.msg == Call::Refusal).then(|| 2.min(refusals + 1))
            })
    };
    for network in [queues(), bag(), set()] {
        let model = counting_refusals(network)
            .property(Always, "no refusal", |_, state| state.history == 0);
        assert_eq!(explore(&model).run().unwrap().verdict(), Verdict::Violated);
    }

    // Only the author of a model knows whether its history should have the duplicates that a client ignores.
    let model =
        counting_refusals(set()).property(Always, "one refusal", |_, state| state.history <= 1);
    assert_eq!(
        explore(&model).run().err(),
        Some(Error::IgnoredDuplicates("one refusal"))
    );
    for (takes, verdict) in [(true, Verdict::Violated), (false, Verdict::Verified)] {
        assert_eq!(
            explore(&model)
                .take_ignored_deliveries(takes)
                .run()
                .unwrap()
                .verdict(),
            verdict
        );
    }
}

#[test]
fn a_verdict_says_if_ignored_deliveries_were_tested_only_in_part() {
    let many_refusals = Refusals {
        servers: 9,
        retries: false,
    }
    .model(())
    .init_network(bag());
    let model = many_refusals.property(Always, "true", |_, _| true);
    let report = explore(&model).run().unwrap();
    assert_eq!(report.progress.states, 1 << 9);
    assert!(report.assumptions.contains(&Assumption::IgnoredDeliveries {
        tested_depth: Some(7)
    }));
}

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
    assert_eq!(report.verdict(), Verdict::Violated);
    assert_eq!(report.differences, [Difference::OwnersOfTimers]);

    let directory = tempfile::tempdir().unwrap();
    let by_fingerprints = explore_model(&model).mode(Mode::Fingerprints { seed: 1 });
    let on_disk = explore_model(&model).spill(Spill::new(directory.path()));
    for exploration in [explore_model(&model), by_fingerprints, on_disk] {
        assert!(matches!(exploration.run(), Err(Error::StateHashLoses(..))));
    }
}

#[test]
fn a_history_with_an_incomplete_hash_is_refused() {
    let model = ONE_REQUEST
        .model(Unhashed(0))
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
    let result = explore(&model).interchangeable(0..2).max_depth(2).run();
    assert!(matches!(result, Err(Error::HashLoses(..))));
}

/// Walks from the origin to the right and upwards.
#[derive(Clone, Copy, Debug, Hash)]
struct Field {
    width: u32,
    height: u32,
    /// Place that must not be reached.
    pit: (u32, u32),
    /// Place from which a third action leads into the pit.
    trapdoor: Option<(u32, u32)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Move {
    Right,
    Up,
    Fall,
}

impl Model for Field {
    type State = (u32, u32);
    type Action = Move;

    fn init_states(&self) -> Vec<(u32, u32)> {
        vec![(0, 0)]
    }

    fn actions(&self, place: &(u32, u32), actions: &mut Vec<Move>) {
        actions.extend([Move::Right, Move::Up]);
        if self.trapdoor == Some(*place) {
            actions.push(Move::Fall);
        }
    }

    fn next_state(&self, &(x, y): &(u32, u32), action: Move) -> Option<(u32, u32)> {
        Some(match action {
            Move::Right => (x + 1, y),
            Move::Up => (x, y + 1),
            Move::Fall => self.pit,
        })
    }

    fn within_boundary(&self, &(x, y): &(u32, u32)) -> bool {
        (x < self.width && y < self.height) || (self.trapdoor.is_some() && (x, y) == self.pit)
    }

    fn properties(&self) -> Vec<Property<Field>> {
        vec![Property::always(
            "not in the pit",
            |field: &Field, place| *place != field.pit,
        )]
    }
}

const SAFE_FIELD: Field = Field {
    width: 3,
    height: 40,
    pit: (4, 1),
    trapdoor: None,
};

/// Another boundary, another property and another action. Each matters only in the first steps.
const UNSAFE_FIELDS: [Field; 3] = [
    Field {
        width: 6,
        ..SAFE_FIELD
    },
    Field {
        pit: (1, 1),
        ..SAFE_FIELD
    },
    Field {
        trapdoor: Some((1, 1)),
        ..SAFE_FIELD
    },
];

fn verdict_of(result: Result<Report<impl Explorable>, Error>) -> Verdict {
    result.map_or(Verdict::Error, |report| report.verdict())
}

#[test]
fn a_resumed_search_of_a_changed_model_has_the_verdict_of_a_fresh_one() {
    let directory = tempfile::tempdir().unwrap();
    let first = explore_model(&SAFE_FIELD)
        .max_depth(15)
        .checkpoint(directory.path(), Duration::MAX);
    assert_eq!(verdict_of(first.run()), Verdict::Incomplete);

    for field in UNSAFE_FIELDS {
        assert_eq!(
            verdict_of(explore_model(&field).resume(directory.path()).run()),
            Verdict::Violated
        );
    }
    let unchanged = explore_model(&SAFE_FIELD)
        .resume(directory.path())
        .run()
        .unwrap();
    assert_eq!(unchanged.verdict(), Verdict::Verified);
    assert!(unchanged.is_repeated);
}

#[test]
fn a_resumed_search_of_actors_checks_the_old_states_with_the_new_property() {
    let directory = tempfile::tempdir().unwrap();
    let model = || {
        Refusals {
            servers: 2,
            retries: false,
        }
        .model(())
        .init_network(queues())
    };
    for expectation in [Always, Eventually] {
        let old = model().property(expectation.clone(), "property", |_, _| true);
        let first = explore(&old)
            .max_depth(3)
            .checkpoint(directory.path(), Duration::MAX);
        assert_eq!(verdict_of(first.run()), Verdict::Incomplete);

        let new = match expectation {
            Always => model().property(Always, "property", |_, state| state.network.len() < 2),
            _ => model().property(Eventually, "property", |_, _| false),
        };
        assert_eq!(
            verdict_of(explore(&new).resume(directory.path()).run()),
            Verdict::Violated
        );
    }
}

#[test]
fn a_model_id_saves_the_repetition_and_refuses_another_model() {
    let directory = tempfile::tempdir().unwrap();
    let first = explore_model(&SAFE_FIELD)
        .model_id(SAFE_FIELD)
        .max_depth(15);
    first
        .checkpoint(directory.path(), Duration::MAX)
        .run()
        .unwrap();

    let resume = |field: Field| {
        explore_model(&field)
            .model_id(field)
            .resume(directory.path())
            .run()
    };
    for field in UNSAFE_FIELDS {
        assert!(matches!(resume(field), Err(Error::Checkpoint(..))));
    }
    let unchanged = resume(SAFE_FIELD).unwrap();
    assert_eq!(unchanged.verdict(), Verdict::Verified);
    assert!(!unchanged.is_repeated && unchanged.assumptions.contains(&Assumption::SameModel));
}

#[test]
fn a_verdict_says_if_only_some_states_were_compared() {
    let field = Field {
        width: 300,
        height: 300,
        pit: (300, 300),
        trapdoor: None,
    };
    let small = Field { width: 30, ..field };
    assert_eq!(explore_model(&small).run().unwrap().assumptions, []);

    let large = explore_model(&field).run().unwrap();
    assert_eq!(large.verdict(), Verdict::Verified);
    assert!(matches!(
        large.assumptions[..],
        [Assumption::EqualHashes { one_in: 2.. }]
    ));
}

/// A lamp that blinks. One action finishes while it is on, and another one while it is off.
struct Lamp;

impl Model for Lamp {
    /// 0 and 1 are off and on, and 2 is finished.
    type State = u32;
    /// 0 and 1 finish from that state, and 2 switches the lamp.
    type Action = u32;

    fn init_states(&self) -> Vec<u32> {
        vec![0]
    }

    fn actions(&self, state: &u32, actions: &mut Vec<u32>) {
        if *state < 2 {
            actions.extend([*state, 2]);
        }
    }

    fn next_state(&self, state: &u32, action: u32) -> Option<u32> {
        Some(if action == 2 { 1 - state } else { 2 })
    }

    fn properties(&self) -> Vec<Property<Lamp>> {
        vec![Property::eventually("finished", |_, state| *state == 2)]
    }
}

#[test]
fn fairness_classes_with_the_same_hash_stay_apart() {
    // Neither action stays possible, so weak fairness forces neither.
    let exploration =
        explore_model(&Lamp).fairness(|action| (*action < 2).then_some(Unhashed(*action)));
    assert_eq!(verdict_of(exploration.run()), Verdict::Violated);
}
