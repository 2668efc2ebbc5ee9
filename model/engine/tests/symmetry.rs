//! Symmetry reduction: if states differ only in the names of actors, one of them is explored, and all are counted.
//!
//! The results are compared with a naive search that renames whole states with stateright's own functions. Systems
//! that are not symmetric are rejected.

use std::collections::HashSet;
use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

use crate::support::lottery::{Forget, History, Lottery, Message, Player, State, lottery};
use crate::support::symmetric::{Symmetric, rewrite};
use crate::support::{bag, queues, set};
use raftlab_engine::{
    Error, Exploration, Limit, Mode, Permutation, Property, Reads, Report, System, explore,
};
use stateright::actor::{
    Actor, ActorModel, ActorModelState, Envelope, Id, LossyNetwork, Network, RandomChoices, Timers,
};
use stateright::{Expectation, Model, Rewrite, RewritePlan};

/// Size of a state space. An *orbit* is a set of states that differ only in the names of the actors.
struct Orbits {
    /// Number of new orbits in each level.
    by_level: Vec<u64>,
    /// Number of states in all orbits together.
    states: u64,
}

/// Moves each item to its new index, and applies `change`.
fn moved<T>(items: &[T], by: &Permutation, change: impl Fn(&T) -> T) -> Vec<T> {
    let mut moved: Vec<_> = by
        .places()
        .iter()
        .copied()
        .zip(items.iter().map(change))
        .collect();
    moved.sort_by_key(|(place, _)| *place);
    moved.into_iter().map(|(_, item)| item).collect()
}

fn permuted<A, H>(state: &ActorModelState<A, H>, by: &Permutation) -> ActorModelState<A, H>
where
    A: Actor<Msg: Ord, Timer: Ord>,
    A::State: Rewrite<Id>,
    A::Msg: Rewrite<Id>,
    A::Timer: Rewrite<Id>,
    A::Random: Rewrite<Id>,
    A::Storage: Rewrite<Id>,
    H: Rewrite<Id>,
{
    let plan = RewritePlan::new(by.clone(), |id: &Id, by: &Permutation| by.of(*id));
    // When stateright 0.31 rewrites a set of timers, it does not rewrite the timers.
    let timers = |timers: &Timers<A::Timer>| {
        let mut renamed = Timers::new();
        for timer in timers.iter() {
            renamed.set(timer.rewrite(&plan));
        }
        renamed
    };
    ActorModelState {
        actor_states: moved(&state.actor_states, by, |item| item.rewrite(&plan)),
        network: state.network.rewrite(&plan),
        timers_set: moved(&state.timers_set, by, timers),
        random_choices: moved(&state.random_choices, by, |choices: &RandomChoices<_>| {
            choices.rewrite(&plan)
        }),
        crashed: moved(&state.crashed, by, |is_crashed| *is_crashed),
        history: state.history.rewrite(&plan),
        actor_storages: moved(&state.actor_storages, by, |item| item.rewrite(&plan)),
    }
}

/// Counts the orbits within this many `steps`, naively: expands the first state that it finds of each orbit, and marks
/// every renaming of that state as seen.
fn orbits<A, C, H>(model: &ActorModel<A, C, H>, steps: usize) -> Orbits
where
    A: Actor<Msg: Ord, Timer: Ord, State: Eq, Random: Eq, Storage: Eq>,
    A::State: Rewrite<Id>,
    A::Msg: Rewrite<Id>,
    A::Timer: Rewrite<Id>,
    A::Random: Rewrite<Id>,
    A::Storage: Rewrite<Id>,
    H: Clone + Debug + Hash + Eq + Rewrite<Id>,
{
    let group = Permutation::all_of(0..model.actors.len(), model.actors.len());
    let mut seen: HashSet<ActorModelState<A, H>> = HashSet::new();
    let mut next = model.init_states();
    let mut by_level = Vec::new();

    for _ in 0..=steps {
        let mut representatives = Vec::new();
        for state in std::mem::take(&mut next) {
            if !seen.contains(&state) {
                seen.extend(group.iter().map(|by| permuted(&state, by)));
                representatives.push(state);
            }
        }

        by_level.push(representatives.len() as u64);
        next = representatives
            .iter()
            .flat_map(|state| model.next_states(state))
            .collect();
    }
    let states = seen.len() as u64;
    Orbits { by_level, states }
}

/// Explores in every configuration, and compares with the naive search and with an exploration without symmetry.
fn compare<A, C, H>(model: &ActorModel<A, C, H>, steps: u32)
where
    ActorModel<A, C, H>: System<Actor = A, Config = C, History = H>,
    A: Actor<Msg: Ord + Send + Sync, Timer: Ord + Send + Sync, State: Eq + Send + Sync> + Sync,
    A: Actor<Random: Eq + Send + Sync, Storage: Eq + Send + Sync>,
    A::State: Rewrite<Id>,
    A::Msg: Rewrite<Id>,
    A::Timer: Rewrite<Id>,
    A::Random: Rewrite<Id>,
    A::Storage: Rewrite<Id>,
    C: Sync,
    H: Clone + Debug + Hash + Eq + Rewrite<Id> + Send + Sync,
{
    let system = Symmetric(model, 0..model.actors.len());
    let symmetric = || explore(&system);

    // The model is only a useful test if it has some size, and symmetry saves more than a third of its states.
    let naive = orbits(model, steps as usize);
    let reduced: u64 = naive.by_level.iter().sum();
    let full = naive.states;
    assert!(
        reduced > 100 && 2 * full > 3 * reduced,
        "{reduced} orbits of {full} states are too few"
    );

    // Without symmetry, the engine stores every state.
    let unreduced = symmetric()
        .symmetry(false)
        .keep_going()
        .max_depth(steps)
        .run()
        .expect("all");
    assert_eq!(unreduced.progress.states, full);

    // With symmetry, it stores one state of each orbit, but must still count all states, and find paths as short.
    let check = |report: &Report<_>, setting: &str| {
        assert_eq!(report.full_states, full, "{setting}");
        assert_eq!(report.progress.states, reduced, "{setting}");
        let levels: Vec<_> = report.levels.iter().map(|level| level.states).collect();
        assert_eq!(levels, naive.by_level, "{setting}");
        let path_lengths = |report: &Report<_>| -> Vec<_> {
            let mut found: Vec<_> = report
                .discoveries
                .iter()
                .map(|discovery| (discovery.property, discovery.path.len()))
                .collect();
            found.sort_unstable();
            found
        };
        assert_eq!(path_lengths(report), path_lengths(&unreduced), "{setting}");
    };

    for mode in [Mode::Exact, Mode::Fingerprints { seed: 1 }] {
        let configure = || symmetric().keep_going().mode(mode).max_depth(steps);
        for threads in 1..=3 {
            let setting = format!("{mode:?}, {threads} threads");
            check(
                &configure().threads(threads).run().expect("an exploration"),
                &setting,
            );
        }

        // Stop halfway, and resume from the checkpoint.
        let name = format!("raftlab-engine-symmetry-{}-{full}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        let first = configure()
            .max_states(reduced / 2)
            .checkpoint(&directory, Duration::from_secs(60))
            .threads(2);
        assert_eq!(first.run().expect("a part").limit, Some(Limit::States));
        check(
            &configure().resume(&directory).run().expect("the rest"),
            "in parts",
        );
        let _ = std::fs::remove_dir_all(directory);
    }
}

#[test]
fn ids_in_every_part_of_a_state() {
    compare(&lottery(3, false, bag()), 5);
    compare(&lottery(3, false, queues()), 5);
    compare(&lottery(2, false, set()), 7);
    compare(
        &lottery(4, false, bag())
            .lossy_network(LossyNetwork::No)
            .max_crashes(2),
        4,
    );
}

fn symmetry_error<S: System>(exploration: Exploration<S>) -> String {
    match exploration
        .keep_going()
        .max_depth(8)
        .max_states(200_000)
        .run()
    {
        Err(Error::NotSymmetric(error)) => error,
        Err(other) => panic!("another error: {other}"),
        Ok(report) => panic!("explored, with {} states", report.progress.states),
    }
}

#[test]
fn comparing_the_order_of_ids_is_detected() {
    let model = lottery(3, true, bag());
    assert!(symmetry_error(explore(&Symmetric(&model, 0..3))).contains("an event"));
}

#[test]
fn symmetry_can_be_limited_to_some_actors() {
    let model = lottery(3, false, bag());
    let report = explore(&Symmetric(&model, 1..3))
        .max_depth(5)
        .run()
        .expect("an exploration");
    let all = explore(&model).max_depth(5).run().expect("an exploration");
    assert_eq!(
        (report.symmetry, report.full_states),
        (2, all.progress.states)
    );
}

/// The lottery with a mistake in its symmetry.
struct WithMistake {
    model: Lottery,
    mistake: Mistake,
}

/// A mistake in a [`System`].
enum Mistake {
    /// Declares these permutations.
    Symmetries(Vec<Permutation>),
    /// Changes states in another way than by renaming.
    State(fn(original: &State, renamed: State) -> State),
    /// Does not rename messages.
    Messages,
    /// Adds a property of each server.
    One(fn(Id, &State) -> bool),
    /// Adds a property of each pair of servers.
    Pair(fn([(Id, &State); 2]) -> bool),
    /// Adds a property of all servers.
    All(fn(&[&State]) -> bool),
}

impl System for WithMistake {
    type Actor = Player;
    type Config = ();
    type History = History;

    fn model(&self) -> &Lottery {
        &self.model
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let reads = match self.mistake {
            Mistake::One(holds) => Reads::One(Box::new(holds)),
            Mistake::Pair(holds) => Reads::Pair(Box::new(move |a, b| holds([a, b]))),
            Mistake::All(holds) => Reads::All(Box::new(holds)),
            _ => return Vec::new(),
        };
        vec![Property {
            expectation: Expectation::Always,
            name: "wrong",
            reads,
        }]
    }

    fn symmetries(&self) -> Vec<Permutation> {
        match &self.mistake {
            Mistake::Symmetries(group) => group.clone(),
            _ => Permutation::all_of(0..3, 3),
        }
    }

    fn permute_state(&self, _: Id, state: &State, by: &Permutation) -> State {
        let permuted = rewrite(state, by);
        match self.mistake {
            Mistake::State(change) => change(state, permuted),
            _ => permuted,
        }
    }

    fn permute_message(&self, message: &Message, by: &Permutation) -> Message {
        match self.mistake {
            Mistake::Messages => *message,
            _ => rewrite(message, by),
        }
    }

    fn permute_timer(&self, timer: &Forget, by: &Permutation) -> Forget {
        rewrite(timer, by)
    }

    fn permute_random(&self, chosen: &Id, by: &Permutation) -> Id {
        by.of(*chosen)
    }

    fn permute_storage(&self, stored: &Id, by: &Permutation) -> Id {
        by.of(*stored)
    }

    fn permute_history(&self, history: &History, by: &Permutation) -> History {
        rewrite(history, by)
    }

    fn has_boundary(&self) -> bool {
        false
    }
}

fn with_mistake(mistake: Mistake) -> WithMistake {
    WithMistake {
        model: lottery(3, false, bag()),
        mistake,
    }
}

fn error_of(mistake: Mistake) -> String {
    symmetry_error(explore(&with_mistake(mistake)))
}

#[test]
fn incomplete_renaming_is_detected() {
    let mistakes: [fn(&State, State) -> State; 2] = [
        |original, renamed| State {
            favourite: original.favourite,
            ..renamed
        },
        |original, renamed| State {
            votes: original.votes.clone(),
            ..renamed
        },
    ];
    for mistake in mistakes {
        assert!(!error_of(Mistake::State(mistake)).is_empty());
    }
    assert!(!error_of(Mistake::Messages).is_empty());
}

#[test]
fn asymmetric_property_is_detected() {
    let error = error_of(Mistake::One(|id, state| {
        id != Id::from(0) || state.favourite.is_none()
    }));
    assert!(
        error.contains("distinguishes between the actors"),
        "{error}"
    );
}

/// The search visits only states in which certain players move first, so it could miss these violations.
#[test]
fn asymmetric_property_of_several_actors_is_detected() {
    let of_pair = Mistake::Pair(|[(first, _), (second, state)]| {
        first != Id::from(1) || second != Id::from(2) || state.favourite.is_none()
    });
    let of_all = Mistake::All(|states| states[2].votes.len() <= states[0].votes.len());

    for mistake in [of_pair, of_all] {
        let error = error_of(mistake);
        assert!(
            error.contains("distinguishes between the actors"),
            "{error}"
        );
    }
}

#[test]
fn invalid_symmetry_groups_are_rejected() {
    let new = |places: &[usize]| Permutation::new(places.to_vec()).expect("a permutation");
    let identity = new(&[0, 1, 2]);
    let swap = new(&[1, 0, 2]);
    let other = new(&[0, 2, 1]);
    let rotation = new(&[1, 2, 0]);

    for (group, reason) in [
        (vec![], "identity"),
        (vec![swap.clone(), identity.clone()], "identity"),
        (vec![new(&[0, 1])], "identity"),
        (vec![identity.clone(), new(&[1, 0])], "does not permute 3"),
        (vec![identity.clone(), swap.clone(), swap.clone()], "twice"),
        (vec![identity.clone(), swap.clone(), other], "is missing"),
        (vec![identity.clone(), rotation.clone()], "is missing"),
    ] {
        let error = error_of(Mistake::Symmetries(group));
        assert!(error.contains(reason), "{error}");
    }

    // Rotations form a group, and the servers are interchangeable under it too.
    let rotations = Mistake::Symmetries(vec![identity, rotation, new(&[2, 0, 1])]);
    let report = explore(&with_mistake(rotations))
        .max_depth(5)
        .run()
        .expect("a group");
    let all = explore(&lottery(3, false, bag()))
        .max_depth(5)
        .run()
        .map(|all| all.progress.states);
    assert_eq!((report.symmetry, Some(report.full_states)), (3, all.ok()));
    assert!(Permutation::new(vec![0, 3, 1]).is_none());
}

#[test]
fn an_asymmetric_initial_state_is_detected() {
    let greeting = Envelope {
        src: Id::from(0),
        dst: Id::from(0),
        msg: Message::Greeting,
    };
    let model = lottery(3, false, Network::new_unordered_nonduplicating([greeting]));
    let error = symmetry_error(explore(&Symmetric(&model, 0..3)));
    assert!(error.contains("initial state"), "{error}");
}
