//! Incorrect models and damaged checkpoints are detected, and reported with a specific error.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fs;
use std::hash::{Hash, Hasher};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use raftlab_engine::{
    ACTORS_MAX, Action, Error, Exploration, Limit, Mode, PANIC, Property, Reads, Report, System,
    explore,
};
use stateright::Expectation;
use stateright::actor::{
    Actor, ActorModel, ActorModelAction, ActorModelState, Id, Network, Out, model_timeout,
};

/// A bug in [`Counter`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// The hash of a state does not include `lost`.
    HashLoses,
    /// The hash of a state includes `added`, which equality ignores.
    HashAdds,
    /// All messages have the same hash.
    MessageHashLoses,
    /// The actor counts how often it is called.
    Counts,
    /// The actor does nothing on every other call.
    Alternates,
    /// The result depends on the iteration order of a hash map.
    HashMapOrder,
    PanicsOnStart,
    PanicsOnMessage,
    PanicsOnTimeout,
    /// The actor panics when it restarts after a crash.
    PanicsOnRecovery,
}

/// Counts timeouts, and sends each count to the next actor.
struct Counter {
    bug: Bug,
    called: AtomicU32,
    max: u8,
}

#[derive(Clone, Debug)]
struct State {
    bug: Bug,
    count: u8,
    lost: u8,
    added: u32,
}

impl PartialEq for State {
    fn eq(&self, other: &State) -> bool {
        (self.count, self.lost) == (other.count, other.lost)
    }
}

impl Hash for State {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.count.hash(hasher);
        if self.bug != Bug::HashLoses {
            self.lost.hash(hasher);
        }
        self.added.hash(hasher);
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Message {
    /// True if the hash does not include `count`.
    is_lost: bool,
    count: u8,
}

impl Hash for Message {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        if !self.is_lost {
            self.count.hash(hasher);
        }
    }
}

impl Actor for Counter {
    type Msg = Message;
    type State = State;
    type Timer = ();
    type Random = ();
    type Storage = u8;

    fn on_start(&self, id: Id, stored: &Option<u8>, out: &mut Out<Self>) -> State {
        assert!(self.bug != Bug::PanicsOnStart, "cannot start");
        assert!(
            self.bug != Bug::PanicsOnRecovery || stored.is_none(),
            "cannot start again"
        );
        out.set_timer((), model_timeout());
        out.save(u8::try_from(usize::from(id)).expect("two actors"));
        State {
            bug: self.bug,
            count: 0,
            lost: 0,
            added: 0,
        }
    }

    fn on_msg(&self, _: Id, state: &mut Cow<State>, _: Id, message: Message, _: &mut Out<Self>) {
        assert!(
            self.bug != Bug::PanicsOnMessage || message.count < 2,
            "a second message"
        );
        let state = state.to_mut();
        state.lost = state.lost.max(message.count);
        if self.bug == Bug::HashAdds {
            state.added += 1;
        }
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<State>, (): &(), out: &mut Out<Self>) {
        let called = self.called.fetch_add(1, Ordering::Relaxed);
        if self.bug == Bug::Alternates && called.is_multiple_of(2) || state.count == self.max {
            out.set_timer((), model_timeout());
            return;
        }

        assert!(
            self.bug != Bug::PanicsOnTimeout || state.count < 2,
            "a third tick"
        );
        let state = state.to_mut();
        state.count += 1;
        out.set_timer((), model_timeout());

        let message = |count| Message {
            is_lost: self.bug == Bug::MessageHashLoses,
            count,
        };
        let next = Id::from((usize::from(id) + 1) % 2);
        match self.bug {
            Bug::Counts => out.send(next, message((called % 200) as u8)),
            Bug::HashMapOrder => {
                let shuffled: HashMap<u8, ()> = (0..16).map(|count| (count, ())).collect();
                let first = shuffled.into_keys().next().expect("sixteen");
                out.send(next, message(first));
            }
            _ => out.send(next, message(state.count)),
        }
    }
}

fn model(bug: Bug) -> ActorModel<Counter> {
    bounded(bug, 3)
}

fn bounded(bug: Bug, max: u8) -> ActorModel<Counter> {
    let actor = || Counter {
        bug,
        called: AtomicU32::new(0),
        max,
    };
    ActorModel::new((), ())
        .actor(actor())
        .actor(actor())
        .init_network(Network::new_unordered_nonduplicating([]))
        .property(Expectation::Always, "counts are small", |_, state| {
            state.actor_states.iter().all(|state| state.count < 100)
        })
}

fn run<S: System>(exploration: &Exploration<S>) -> Result<Report<S>, Error> {
    exploration.run()
}

fn error_of(bug: Bug) -> Error {
    let model = model(bug);
    let error_with =
        |mode, threads| match run(&explore(&model).mode(mode).threads(threads).max_depth(12)) {
            Ok(report) => panic!(
                "{bug:?} was not detected in {} states",
                report.progress.states
            ),
            Err(error) => error,
        };
    error_with(Mode::Fingerprints { seed: 1 }, 2);
    error_with(Mode::Exact, 1)
}

#[test]
fn correct_model_causes_no_error() {
    let model = model(Bug::None);
    let report = run(&explore(&model)).expect("no error");
    assert!(report.is_complete() && report.discoveries.is_empty());
}

#[test]
fn hash_that_omits_a_compared_field() {
    assert!(matches!(error_of(Bug::HashLoses), Error::HashLoses(..)));
    let error = error_of(Bug::MessageHashLoses);
    assert!(
        matches!(error, Error::PartHashLoses("message", ..)),
        "{error}"
    );
}

#[test]
fn hash_that_includes_an_ignored_field() {
    assert!(matches!(error_of(Bug::HashAdds), Error::HashAdds(_)));
}

#[test]
fn nondeterministic_actors() {
    for bug in [Bug::Counts, Bug::Alternates, Bug::HashMapOrder] {
        let error = error_of(bug);
        assert!(
            matches!(&error, Error::NotDeterministic { results: [a, b], .. } if a != b),
            "{bug:?}: {error}"
        );
    }
}

#[test]
fn too_many_actors_or_properties_are_rejected() {
    let mut many = model(Bug::None);
    for index in 0..33 {
        let name = format!("property {index}").leak();
        many = many.property(Expectation::Always, name, |_, _| true);
    }
    assert_eq!(
        run(&explore(&many)).err(),
        Some(Error::TooManyProperties(34))
    );

    let actor = |_| Counter {
        bug: Bug::None,
        called: AtomicU32::new(0),
        max: 0,
    };
    let model_with = |actors| ActorModel::new((), ()).actors((0..actors).map(actor));
    assert_eq!(
        run(&explore(&model_with(ACTORS_MAX + 1))).err(),
        Some(Error::TooManyActors(16))
    );
    assert!(run(&explore(&model_with(ACTORS_MAX))).is_ok());
}

#[test]
fn an_eventually_property_is_rejected() {
    let model = model(Bug::None).property(Expectation::Eventually, "goal", |_, _| true);
    assert_eq!(run(&explore(&model)).err(), Some(Error::Eventually("goal")));
}

/// Returns the number of steps to the panic, and its message. Both must be the same in every configuration.
fn panic_of<S: System>(system: &S) -> (usize, String) {
    let mut found = Vec::new();
    for (mode, threads) in [(Mode::Exact, 1), (Mode::Fingerprints { seed: 4 }, 2)] {
        let report = run(&explore(system).mode(mode).threads(threads)).expect("a report");
        assert_eq!(report.limit, Some(Limit::Violation));
        let panic = report.discovery(PANIC).expect("a panic");
        assert!(panic.is_violation);
        found.push((panic.path.len(), panic.message.clone().expect("a message")));
    }
    assert_eq!(found[0], found[1]);
    found.remove(0)
}

#[test]
fn panic_in_a_handler_is_a_counterexample() {
    assert_eq!(
        panic_of(&model(Bug::PanicsOnTimeout)),
        (3, "a third tick".into())
    );
    assert_eq!(
        panic_of(&model(Bug::PanicsOnMessage)),
        (3, "a second message".into())
    );
    let crashing = model(Bug::PanicsOnRecovery).max_crashes(1);
    assert_eq!(panic_of(&crashing), (2, "cannot start again".into()));
}

#[test]
fn panic_in_on_start_is_an_error() {
    let error = run(&explore(&model(Bug::PanicsOnStart))).err();
    assert_eq!(error, Some(Error::Panicked("cannot start".into())));
}

#[test]
fn panic_in_a_property_of_whole_states_is_a_counterexample() {
    let late = model(Bug::None).property(Expectation::Always, "panics", |_, state| {
        assert!(state.actor_states[1].count < 2, "cannot judge");
        true
    });
    assert_eq!(
        panic_of(&late),
        (2, "a property panicked: cannot judge".into())
    );

    let outside = model(Bug::None).within_boundary(|(), state: &ActorModelState<Counter>| {
        assert!(state.actor_states[1].count < 3, "no boundary");
        true
    });
    assert_eq!(
        panic_of(&outside),
        (3, "the boundary panicked: no boundary".into())
    );

    let first = model(Bug::None).property(Expectation::Always, "panics", |_, _| panic!("never"));
    let error = run(&explore(&first)).err();
    assert_eq!(
        error,
        Some(Error::Panicked("a property panicked: never".into()))
    );
}

/// [`Counter`] with a property, or another method of [`System`], that panics.
struct Parts {
    model: ActorModel<Counter>,
    panics: &'static str,
}

impl System for Parts {
    type Actor = Counter;
    type Config = ();
    type History = ();

    fn model(&self) -> &ActorModel<Counter> {
        &self.model
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let reads: Reads<Self> = match self.panics {
            "one" => Reads::One(Box::new(|_, state: &State| {
                assert!(state.count < 2, "one");
                true
            })),
            "pair" => Reads::Pair(Box::new(|(_, a): (Id, &State), (_, b): (Id, &State)| {
                assert!(a.count + b.count < 2, "pair");
                true
            })),
            "all" => Reads::All(Box::new(|all: &[&State]| {
                assert!(all[0].count < 2, "all");
                true
            })),
            "step" => Reads::Step(Box::new(|_, _: &State, after: &State| {
                assert!(after.count < 2, "step");
                true
            })),
            _ => Reads::One(Box::new(|_, _| true)),
        };
        vec![Property {
            expectation: Expectation::Always,
            name: "panics",
            reads,
        }]
    }

    fn removes_dead(&self) -> bool {
        self.panics == "is_dead"
    }

    fn is_dead(&self, _: Id, _: &State, _: Id, message: &Message) -> bool {
        assert!(message.count < 2, "is_dead");
        false
    }

    fn cause(&self, action: &Action<Self>) -> Option<usize> {
        assert!(
            self.panics != "cause" || !matches!(action, ActorModelAction::Deliver { .. }),
            "cause"
        );
        None
    }
}

#[test]
fn panic_in_another_property_is_a_counterexample_or_an_error() {
    let parts = |panics| Parts {
        model: model(Bug::None),
        panics,
    };
    for panics in ["pair", "all"] {
        assert_eq!(
            panic_of(&parts(panics)),
            (2, format!("a property panicked: {panics}"))
        );
    }
    for panics in ["one", "step", "is_dead", "cause"] {
        for threads in [1, 2] {
            let error = run(&explore(&parts(panics)).threads(threads)).err();
            assert_eq!(error, Some(Error::Panicked(panics.into())));
        }
    }
}

/// A directory that is removed at the end of the test.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Scratch {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        let name = format!(
            "raftlab-engine-faults-{}-{}",
            std::process::id(),
            NEXT.fetch_add(1, Ordering::Relaxed)
        );
        let path = std::env::temp_dir().join(name);
        fs::create_dir_all(&path).expect("a directory");
        Scratch(path)
    }

    fn file(&self) -> PathBuf {
        self.0.join("checkpoint")
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

const NEVER: Duration = Duration::from_secs(1_000);

fn resumed<'a, S: System>(system: &'a S, mode: Mode, scratch: &Scratch) -> Exploration<'a, S> {
    explore(system).threads(1).mode(mode).resume(&scratch.0)
}

/// Returns why a checkpoint was rejected. Panics if it was accepted.
fn reason(result: Result<Report<impl System>, Error>) -> String {
    match result {
        Err(Error::Checkpoint(_, reason)) => reason,
        Err(other) => panic!("another error: {other}"),
        Ok(report) => panic!("resumed, with {} states", report.progress.states),
    }
}

#[test]
fn damaged_checkpoints_are_rejected() {
    let model = bounded(Bug::None, 2);
    for mode in [Mode::Exact, Mode::Fingerprints { seed: 1 }] {
        // Write a checkpoint when the search stops after five states, and no periodic ones (`NEVER`).
        let scratch = Scratch::new();
        let exploration = explore(&model)
            .threads(1)
            .mode(mode)
            .max_states(5)
            .checkpoint(&scratch.0, NEVER);
        assert_eq!(
            run(&exploration).expect("a part").limit,
            Some(Limit::States)
        );
        let original = fs::read(scratch.file()).expect("a checkpoint");

        // Changed, missing and additional bytes are all noticed. At most 4,000 evenly spaced offsets are tried.
        let refused = |bytes: &[u8]| {
            fs::write(scratch.file(), bytes).expect("a file");
            reason(run(&resumed(&model, mode, &scratch)))
        };
        for offset in (0..original.len()).step_by(original.len().div_ceil(4_000)) {
            for flip in [1, 0x80] {
                let mut damaged = original.clone();
                damaged[offset] ^= flip;
                assert!(refused(&damaged).contains("damaged"), "byte {offset}");
            }
        }
        for length in [0, 1, 7, 8, 9, 40, original.len() / 2, original.len() - 1] {
            assert!(
                refused(&original[..length]).contains("damaged"),
                "{length} bytes"
            );
        }
        assert!(refused(&[&original[..], &[0]].concat()).contains("damaged"));

        // The intact file still works.
        fs::write(scratch.file(), &original).expect("a file");
        let rest = run(&resumed(&model, mode, &scratch)).expect("the rest");
        let all = run(&explore(&model).mode(mode)).expect("all");
        assert_eq!(
            (rest.progress.states, &rest.levels),
            (all.progress.states, &all.levels)
        );
    }
}

#[test]
fn checkpoints_of_another_model_are_rejected() {
    // Write a checkpoint when the search stops after five states, and no periodic ones (`NEVER`). Each case below tries
    // to resume the checkpoint with something changed.
    let scratch = Scratch::new();
    let fingerprints = Mode::Fingerprints { seed: 1 };
    let original = model(Bug::None);
    let exploration = explore(&original)
        .mode(fingerprints)
        .max_states(5)
        .checkpoint(&scratch.0, NEVER);
    run(&exploration).expect("a part");

    // These models have the same actors, but differ in their crashes, their network or their properties.
    let others = [
        model(Bug::None).max_crashes(1),
        model(Bug::None).lossy_network(stateright::actor::LossyNetwork::Yes),
        model(Bug::None).init_network(Network::new_ordered([])),
        model(Bug::None).init_network(Network::new_unordered_duplicating([])),
        model(Bug::None).property(Expectation::Always, "another", |_, _| true),
    ];
    for other in &others {
        assert!(reason(run(&resumed(other, fingerprints, &scratch))).contains("another model"));
    }

    // Fingerprints depend on the seed, and exact mode does not store them.
    let seed = Mode::Fingerprints { seed: 2 };
    assert!(reason(run(&resumed(&original, seed, &scratch))).contains("another"));
    assert!(reason(run(&resumed(&original, Mode::Exact, &scratch))).contains("another"));

    // A model that differs only in its actors' behaviour is detected when the actors are run again. For that, the
    // checkpoint must contain a step in which the two differ, so a new one is written much later in the search.
    let stops_earlier = bounded(Bug::None, 1);
    let states = run(&explore(&original)).expect("all").progress.states;
    let deep = explore(&original)
        .mode(fingerprints)
        .max_states(states * 2 / 3)
        .checkpoint(&scratch.0, NEVER);
    assert_eq!(run(&deep).expect("a part").limit, Some(Limit::States));
    assert!(reason(run(&resumed(&stops_earlier, fingerprints, &scratch))).contains("has changed"));
    assert!(run(&resumed(&original, fingerprints, &scratch)).is_ok());
}

#[test]
fn unreadable_and_unwritable_checkpoints_are_errors() {
    let scratch = Scratch::new();
    let model = model(Bug::None);
    let file = scratch.0.join("a file");
    fs::write(&file, "not a directory").expect("a file");
    for directory in [file.clone(), file.join("below")] {
        let written = run(&explore(&model).max_states(5).checkpoint(&directory, NEVER));
        assert!(matches!(written, Err(Error::Checkpoint(..))));
        assert!(!reason(run(&explore(&model).resume(&directory))).is_empty());
    }
    assert!(!reason(run(&explore(&model).resume(scratch.0.join("nothing there")))).is_empty());
}
