//! Engines with one typical bug each. Comparing their counts on the random systems detects every one of them. So a
//! comparison over these systems is a meaningful test.

use std::cell::RefCell;

use crate::support::random_system::{
    STATES_MAX, System, TableModel, TableModelState, for_each_system,
};
use crate::support::step::{Response, TableCommand, Transition};
use crate::support::walk::{Counts, TooLarge, walk, walk_by};
use stateright::actor::{ActorModelAction as Action, Command, Envelope, Id, LossyNetwork, Network};
use stateright::{Checker, Model};

const SYSTEMS: u32 = 1_000;

/// Minimum number of systems that must detect a bug. Fewer could be luck.
const DETECTIONS_MIN: usize = 5;

/// A bug in an engine.
#[derive(Clone, Copy)]
enum Bug {
    /// Explores a different model.
    ChangesModel(fn(&mut TableModel)),
    /// Skips steps for which this holds.
    SkipsStep(fn(&Transition<'_>) -> bool),
    /// Adds a step to the same state where there is none, if this holds.
    AddsStep(fn(&Transition<'_>) -> bool),
    /// Changes the result of a step.
    ChangesResult(fn(&Transition<'_>, &mut TableModelState)),
}

const MODEL_BUGS: [(&str, Bug); 11] = [
    (
        "all actors behave like the first",
        Bug::ChangesModel(|model| {
            let first = model.actors[0].clone();
            model.actors.fill(first);
        }),
    ),
    (
        "ignores holes in the boundary",
        Bug::ChangesModel(|model| {
            if let Some(boundary) = &mut model.cfg.boundary {
                boundary.holes = None;
            }
        }),
    ),
    (
        "never loses messages",
        Bug::ChangesModel(|model| model.lossy_network = LossyNetwork::No),
    ),
    (
        "never crashes an actor",
        Bug::ChangesModel(|model| model.max_crashes = 0),
    ),
    (
        "crashes only one actor at a time",
        Bug::ChangesModel(|model| model.max_crashes = model.max_crashes.min(1)),
    ),
    (
        "ignores the boundary",
        Bug::ChangesModel(|model| model.within_boundary = |_, _| true),
    ),
    (
        "does not record delivered messages",
        Bug::ChangesModel(|model| model.record_msg_in = |_, _, _| None),
    ),
    (
        "does not record sent messages",
        Bug::ChangesModel(|model| model.record_msg_out = |_, _, _| None),
    ),
    (
        "starts with an empty network",
        Bug::ChangesModel(|model| retain(&mut model.init_network, |_, _| false)),
    ),
    (
        "starts without a last delivered message",
        Bug::ChangesModel(|model| {
            if let Network::UnorderedDuplicating(_, last) = &mut model.init_network {
                *last = None;
            }
        }),
    ),
    (
        "treats a multiset as a set",
        Bug::ChangesModel(|model| {
            if let Network::UnorderedNonDuplicating(bag) = &model.init_network {
                model.init_network = Network::new_unordered_duplicating(bag.keys().copied());
            }
        }),
    ),
];

const NETWORK_BUGS: [(&str, Bug); 13] = [
    (
        "two equal messages cancel out, as with an XOR hash",
        Bug::ChangesResult(|_, next| {
            if let Network::UnorderedNonDuplicating(bag) = &mut next.network {
                bag.retain(|_, copies| *copies % 2 == 1);
            }
        }),
    ),
    (
        "ignores the sender of a message",
        Bug::ChangesResult(|_, next| {
            if let Network::UnorderedDuplicating(set, _) = &mut next.network {
                let all: Vec<_> = set.iter().copied().collect();
                let same = |envelope: &Envelope<u8>, other: &Envelope<u8>| {
                    (envelope.dst, envelope.msg) == (other.dst, other.msg)
                };
                set.retain(|envelope| {
                    !all.iter()
                        .any(|other| same(envelope, other) && other.src < envelope.src)
                });
            }
        }),
    ),
    (
        "loses all copies of a message at once",
        Bug::ChangesResult(|step, next| {
            if let (Network::UnorderedNonDuplicating(bag), Action::Drop(lost)) =
                (&mut next.network, step.action)
            {
                bag.remove(lost);
            }
        }),
    ),
    (
        "keeps only one copy of a message",
        Bug::ChangesResult(|_, next| {
            if let Network::UnorderedNonDuplicating(bag) = &mut next.network {
                bag.values_mut().for_each(|copies| *copies = 1);
            }
        }),
    ),
    (
        "sorts a queue",
        Bug::ChangesResult(|_, next| {
            if let Network::Ordered(queues) = &mut next.network {
                for queue in queues.values_mut() {
                    queue.make_contiguous().sort_unstable();
                }
            }
        }),
    ),
    (
        "forgets the last delivered message",
        Bug::ChangesResult(|_, next| {
            if let Network::UnorderedDuplicating(_, last) = &mut next.network {
                *last = None;
            }
        }),
    ),
    (
        "treats a lost message as the last delivered one",
        Bug::ChangesResult(|step, next| {
            if let (Network::UnorderedDuplicating(_, last), Action::Drop(lost)) =
                (&mut next.network, step.action)
            {
                *last = Some(*lost);
            }
        }),
    ),
    (
        "discards messages to missing actors",
        Bug::ChangesResult(|step, next| {
            retain(&mut next.network, |_, dst| {
                usize::from(dst) < step.model.actors.len()
            });
        }),
    ),
    (
        "discards messages of an actor to itself",
        Bug::ChangesResult(|_, next| retain(&mut next.network, |src, dst| src != dst)),
    ),
    (
        "discards messages to crashed actors",
        Bug::ChangesResult(|_, next| {
            let down: Vec<_> = next.crashed.clone();
            retain(&mut next.network, |_, dst| {
                down.get(usize::from(dst)) != Some(&true)
            });
        }),
    ),
    (
        "counts deliveries to crashed actors as steps",
        Bug::AddsStep(|step| step.envelope().is_some() && !step.delivers()),
    ),
    (
        "counts deliveries without an effect as steps",
        Bug::AddsStep(|step| step.delivers() && step.is_silent()),
    ),
    (
        "ignores deliveries without an effect, even in a queue",
        Bug::SkipsStep(|step| step.delivers() && step.is_silent()),
    ),
];

const TIMER_AND_CHOICE_BUGS: [(&str, Bug); 12] = [
    (
        "counts a renewed timer as a step",
        Bug::AddsStep(|step| step.fires() && step.next.is_none()),
    ),
    (
        "ignores a timer that is renewed twice",
        Bug::SkipsStep(|step| step.fires() && step.next == Some(step.from)),
    ),
    (
        "ignores a timeout without a response",
        Bug::SkipsStep(|step| step.fires() && step.is_silent()),
    ),
    (
        "keeps a timer set after it fires",
        Bug::ChangesResult(|step, next| {
            if let Action::Timeout(id, timer) = step.action {
                next.timers_set[usize::from(*id)].set(*timer);
            }
        }),
    ),
    (
        "clears a timer after handling its timeout, not before",
        Bug::ChangesResult(|step, next| {
            if let Action::Timeout(id, timer) = step.action {
                next.timers_set[usize::from(*id)].cancel(timer);
            }
        }),
    ),
    (
        "ignores cancelled timers",
        Bug::ChangesResult(|step, next| {
            for (index, command) in commands(step) {
                if let Command::CancelTimer(timer) = command
                    && step.from.timers_set[index].iter().any(|set| set == timer)
                {
                    next.timers_set[index].set(*timer);
                }
            }
        }),
    ),
    (
        "keeps timers across a crash",
        Bug::ChangesResult(|step, next| {
            if let Some(index) = step.crashes() {
                next.timers_set[index] = step.from.timers_set[index].clone();
            }
        }),
    ),
    (
        "keeps choices across a crash",
        Bug::ChangesResult(|step, next| {
            if let Some(index) = step.crashes() {
                next.random_choices[index] = step.from.random_choices[index].clone();
            }
        }),
    ),
    (
        "removes duplicate choices",
        Bug::ChangesResult(|_, next| choices(next).for_each(Vec::dedup)),
    ),
    (
        "sorts choices",
        Bug::ChangesResult(|_, next| choices(next).for_each(|among| among.sort_unstable())),
    ),
    (
        "clears a choice after handling it, not before",
        Bug::ChangesResult(|step, next| {
            if let Action::SelectRandom { actor, key, .. } = step.action {
                next.random_choices[usize::from(*actor)].remove(key);
            }
        }),
    ),
    (
        "ignores withdrawn choices",
        Bug::ChangesResult(|step, next| {
            for (index, command) in commands(step) {
                if let Command::ChooseRandom(key, among) = command
                    && among.is_empty()
                    && let Some(pending) = step.from.random_choices[index].map.get(key)
                {
                    next.random_choices[index].insert(key.clone(), pending.clone());
                }
            }
        }),
    ),
];

const ACTOR_BUGS: [(&str, Bug); 9] = [
    (
        "ignores all steps to the same state",
        Bug::SkipsStep(|step| step.next == Some(step.from)),
    ),
    (
        "ignores calls to `to_mut` without a change",
        Bug::SkipsStep(|step| {
            let same = step
                .next
                .is_some_and(|next| next.actor_states == step.from.actor_states);
            let ordered = matches!(step.from.network, Network::Ordered(_));
            step.delivers() && step.commands().is_empty() && same && !ordered
        }),
    ),
    (
        "forgets the notes of actors",
        Bug::ChangesResult(|_, next| {
            for state in &mut next.actor_states {
                std::sync::Arc::make_mut(state).notes.clear();
            }
        }),
    ),
    (
        "resets the state of crashed actors",
        Bug::ChangesResult(|step, next| {
            if let Some(index) = step.crashes() {
                std::sync::Arc::make_mut(&mut next.actor_states[index]).value = 0;
            }
        }),
    ),
    (
        "keeps the old state after recovery",
        Bug::ChangesResult(|step, next| {
            if let Some(index) = step.recovers() {
                next.actor_states[index] = step.from.actor_states[index].clone();
            }
        }),
    ),
    (
        "recovers without storage",
        Bug::ChangesResult(|step, next| {
            if let Some(index) = step.recovers() {
                let mut wiped = step.from.clone();
                wiped.actor_storages[index] = None;
                let recovered = step.model.next_state(&wiped, step.action.clone());
                let saved = step.from.actor_storages[index];
                *next = recovered.expect("an actor that is down recovers");
                next.actor_storages[index] = next.actor_storages[index].or(saved);
            }
        }),
    ),
    (
        "never changes storage",
        Bug::ChangesResult(|step, next| next.actor_storages.clone_from(&step.from.actor_storages)),
    ),
    (
        "loses storage in a crash",
        Bug::ChangesResult(|step, next| {
            if let Some(index) = step.crashes() {
                next.actor_storages[index] = None;
            }
        }),
    ),
    (
        "records sent messages before the delivered one",
        Bug::ChangesResult(|step, next| {
            let Action::Deliver { src, dst, msg } = *step.action else {
                return;
            };
            let cfg = &step.model.cfg;
            let mut history = step.from.history.clone();
            for (to, sent) in step.response.iter().flat_map(Response::sends) {
                let envelope = Envelope {
                    src: dst,
                    dst: to,
                    msg: &sent,
                };
                history = (step.model.record_msg_out)(cfg, &history, envelope).unwrap_or(history);
            }
            let envelope = Envelope {
                src,
                dst,
                msg: &msg,
            };
            next.history = (step.model.record_msg_in)(cfg, &history, envelope).unwrap_or(history);
        }),
    ),
];

/// Keeps the messages for whose sender and receiver `test` holds.
fn retain(network: &mut Network<u8>, test: impl Fn(Id, Id) -> bool) {
    match network {
        Network::UnorderedDuplicating(set, _) => {
            set.retain(|envelope| test(envelope.src, envelope.dst));
        }
        Network::UnorderedNonDuplicating(bag) => {
            bag.retain(|envelope, _| test(envelope.src, envelope.dst));
        }
        Network::Ordered(queues) => queues.retain(|(src, dst), _| test(*src, *dst)),
    }
}

/// Returns the commands of the actor, with its index.
fn commands<'a>(step: &'a Transition<'_>) -> impl Iterator<Item = (usize, &'a TableCommand)> {
    let response = step.response.iter();
    response.flat_map(|response| {
        response
            .commands
            .iter()
            .map(|command| (usize::from(response.id), command))
    })
}

/// Returns the values of all pending random choices.
fn choices(state: &mut TableModelState) -> impl Iterator<Item = &mut Vec<u8>> {
    state
        .random_choices
        .iter_mut()
        .flat_map(|choices| choices.map.values_mut())
}

/// Counts states with a bug.
fn count_with_bug(system: &System, bug: Bug) -> Result<Counts, TooLarge> {
    let mut model = system.model();
    if let Bug::ChangesModel(change) = bug {
        change(&mut model);
    }
    walk_by(&model, STATES_MAX, |from, action| {
        let right = model.next_state(from, action.clone());
        let step = Transition::of(&model, from, &action, right.as_ref());
        match (bug, right.clone()) {
            (Bug::ChangesResult(change), Some(mut next)) => {
                change(&step, &mut next);
                Some(next)
            }
            (Bug::SkipsStep(holds), Some(_)) if holds(&step) => None,
            (Bug::AddsStep(holds), None) if holds(&step) => Some(from.clone()),
            (_, right) => right,
        }
    })
}

#[test]
#[ignore = "tests the generator, with a thousand systems"]
fn every_wrong_engine_is_detected_in_all_cases() {
    let systems = RefCell::new(Vec::new());
    for_each_system(SYSTEMS, |system| {
        let right = walk(&system.model(), STATES_MAX).expect("the systems are small");
        systems.borrow_mut().push((system.clone(), right));
        Ok(())
    });
    let systems = systems.into_inner();

    let engines = MODEL_BUGS
        .into_iter()
        .chain(NETWORK_BUGS)
        .chain(TIMER_AND_CHOICE_BUGS)
        .chain(ACTOR_BUGS);
    let mut undetected = Vec::new();
    for (name, bug) in engines {
        let detects = |(number, (system, right)): (usize, &(System, Counts))| {
            let same = |counts: Counts| {
                (counts.unique, counts.generated) == (right.unique, right.generated)
            };
            (!count_with_bug(system, bug).is_ok_and(same)).then_some(number + 1)
        };
        let detected: Vec<_> = systems
            .iter()
            .enumerate()
            .filter_map(detects)
            .take(DETECTIONS_MIN)
            .collect();
        println!("{name}: detected by systems {detected:?}");
        if detected.len() < DETECTIONS_MIN {
            undetected.push(name);
        }
    }

    assert!(
        undetected.is_empty(),
        "detected by fewer than {DETECTIONS_MIN} of {SYSTEMS} systems: {undetected:?}"
    );
}

/// stateright's hash of a set does not include its length. Different states can therefore have the same fingerprint,
/// and one of them is never visited.
#[test]
#[ignore = "tests the generator, with a thousand systems"]
fn incomplete_hash_of_stateright_is_detected_in_all_cases() {
    let detected = RefCell::new(0);
    for_each_system(SYSTEMS, |system| {
        let right = system.counts(STATES_MAX).expect("the systems are small");
        let checker = system.model().checker().spawn_bfs().join();
        let counts = (checker.unique_state_count(), checker.state_count());
        *detected.borrow_mut() += usize::from(counts != (right.unique, right.generated));
        Ok(())
    });
    println!("detected by {} of {SYSTEMS} systems", detected.borrow());
    assert!(*detected.borrow() >= DETECTIONS_MIN);
}
