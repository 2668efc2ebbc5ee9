//! Features of stateright's actor models that an engine can get wrong, as predicates over transitions.

use std::collections::BTreeSet;

use stateright::Model;
use stateright::actor::{ActorModelAction as Action, Command, Envelope, Network};

use super::random_system::{History, STATES_MAX, System, TableModel, TableModelState};
use super::step::{Response, Transition};
use super::walk::walk_by;

/// Returns the names of all features.
pub fn features() -> impl Iterator<Item = &'static str> {
    STARTS
        .into_iter()
        .map(|(name, _)| name)
        .chain(steps().map(|(name, _)| name))
}

/// Returns the features that occur in the initial state or in the steps of `system`.
///
/// # Panics
///
/// Panics if it has more than [`STATES_MAX`] states.
pub fn occurring_features(system: &System) -> BTreeSet<&'static str> {
    let model = system.model();
    let start = model.init_states().remove(0);
    let mut found: BTreeSet<_> = STARTS
        .iter()
        .filter(|(_, occurs)| occurs(&model, &start))
        .map(|(name, _)| *name)
        .collect();

    let mut missing: Vec<_> = steps().collect();
    let walked = walk_by(&model, STATES_MAX, |from, action| {
        let next = model.next_state(from, action.clone());
        let step = Transition::of(&model, from, &action, next.as_ref());
        found.extend(
            missing
                .extract_if(.., |(_, occurs)| occurs(&step))
                .map(|(name, _)| name),
        );
        next
    });
    walked.expect("the system is small");
    found
}

fn steps() -> impl Iterator<Item = Feature> {
    LOSS_AND_CRASHES
        .into_iter()
        .chain(TIMERS_CHOICES_STORAGE)
        .chain(MESSAGES_AND_NETWORKS)
        .chain(HISTORY_AND_BOUNDARY)
}

/// A feature of a transition.
type Feature = (&'static str, fn(&Transition<'_>) -> bool);

/// A feature of an initial state.
type Start = (&'static str, fn(&TableModel, &TableModelState) -> bool);

const STARTS: [Start; 6] = [
    (
        "initial messages are recorded in the history",
        |_, start| start.history != History::default(),
    ),
    ("a timer is set initially", |_, start| {
        start
            .timers_set
            .iter()
            .any(|timers| timers.iter().count() > 0)
    }),
    ("a choice is pending initially", |_, start| {
        start
            .random_choices
            .iter()
            .any(|choices| !choices.map.is_empty())
    }),
    ("storage is written initially", |_, start| {
        start.actor_storages.iter().any(Option::is_some)
    }),
    (
        "the initial network has a last delivered message",
        |_, start| matches!(start.network, Network::UnorderedDuplicating(_, Some(_))),
    ),
    ("two actors have the same initial state", |model, start| {
        let states = &start.actor_states;
        (0..model.actors.len()).any(|actor| states[..actor].contains(&states[actor]))
    }),
];

const LOSS_AND_CRASHES: [Feature; 11] = [
    ("a message is lost", |step| {
        step.taken().is_some() && matches!(step.action, Action::Drop(_))
    }),
    ("a message to a missing actor is lost", |step| {
        step.taken().is_some()
            && matches!(step.action, Action::Drop(lost) if step.is_missing_actor(lost.dst))
    }),
    ("one of two equal messages is lost", |step| {
        step.taken().is_some() && matches!(step.action, Action::Drop(lost) if step.copies(lost) > 1)
    }),
    ("the last delivered message is lost", |step| {
        step.taken().is_some()
            && matches!(step.action, Action::Drop(lost) if step.delivered() == Some(lost))
    }),
    ("an actor crashes", |step| step.crashes().is_some()),
    ("two actors are crashed at the same time", |step| {
        step.taken()
            .is_some_and(|next| next.crashed.iter().filter(|down| **down).count() == 2)
    }),
    ("a crash clears timers", |step| {
        step.crashes()
            .is_some_and(|index| step.from.timers_set[index].iter().next().is_some())
    }),
    ("a crash clears choices", |step| {
        step.crashes()
            .is_some_and(|index| !step.from.random_choices[index].map.is_empty())
    }),
    ("an actor recovers from storage", |step| {
        step.recovers()
            .is_some_and(|index| step.from.actor_storages[index].is_some())
    }),
    ("an actor recovers without storage", |step| {
        step.recovers()
            .is_some_and(|index| step.from.actor_storages[index].is_none())
    }),
    (
        "a message waits for a crashed actor",
        |step| matches!(step.action, Action::Deliver { dst, .. } if step.from.crashed[usize::from(*dst)]),
    ),
];

const TIMERS_CHOICES_STORAGE: [Feature; 13] = [
    ("a timer fires", |step| {
        step.fires() && step.taken().is_some()
    }),
    ("a timer fires without a response", |step| {
        step.fires() && step.taken().is_some() && step.is_silent()
    }),
    ("a renewed timer is ignored", |step| {
        step.fires() && step.next.is_none()
    }),
    (
        "a timer renewed twice is a step to the same state",
        |step| step.fires() && step.taken() == Some(step.from) && !step.calls_to_mut(),
    ),
    (
        "a renewed timer with `to_mut` is a step to the same state",
        |step| {
            step.fires()
                && step.taken() == Some(step.from)
                && step.calls_to_mut()
                && step.commands().len() == 1
        },
    ),
    ("a timer is cancelled while set", |step| {
        step.commands().iter().any(
            |command| matches!(command, Command::CancelTimer(timer) if step.timers().any(|set| set == timer)),
        ) && step.taken().is_some()
    }),
    ("a choice is made", |step| step.chooses().is_some()),
    ("one of two equal values is chosen", |step| {
        step.chooses()
            .is_some_and(|among| among.len() == 2 && among[0] == among[1])
    }),
    ("one of two different values is chosen", |step| {
        step.chooses()
            .is_some_and(|among| among.len() == 2 && among[0] != among[1])
    }),
    ("a pending choice is withdrawn", |step| {
        step.offers(|among, pending| among.is_empty() && pending)
    }),
    ("a pending choice is replaced", |step| {
        step.offers(|among, pending| !among.is_empty() && pending)
    }),
    ("storage is written for the first time", |step| {
        step.saves(|before, after| before.is_none() && after.is_some())
    }),
    ("storage is overwritten", |step| {
        step.saves(|before, after| before.is_some() && before != after)
    }),
];

const MESSAGES_AND_NETWORKS: [Feature; 13] = [
    ("a delivery without effect is ignored", |step| {
        step.delivers() && step.is_silent() && step.next.is_none()
    }),
    ("a delivery without effect moves a queue", |step| {
        step.delivers() && step.is_silent() && step.taken().is_some()
    }),
    ("calling `to_mut` without a change is a step", |step| {
        step.delivers()
            && step.calls_to_mut()
            && step.commands().is_empty()
            && step
                .taken()
                .is_some_and(|next| next.actor_states == step.from.actor_states)
    }),
    ("an actor sends a message to itself", |step| {
        step.response
            .as_ref()
            .is_some_and(|response| response.sends().any(|(dst, _)| dst == response.id))
            && step.taken().is_some()
    }),
    ("a message is sent to a missing actor", |step| {
        step.response
            .as_ref()
            .is_some_and(|response| response.sends().any(|(dst, _)| step.is_missing_actor(dst)))
            && step.taken().is_some()
    }),
    ("a message arrives from a missing actor", |step| {
        matches!(step.action, Action::Deliver { src, .. } if step.is_missing_actor(*src))
            && step.taken().is_some()
    }),
    ("a message is sent twice in one step", |step| {
        let sends: Vec<_> = step.response.iter().flat_map(Response::sends).collect();
        step.taken().is_some() && sends.windows(2).any(|pair| pair[0] == pair[1])
    }),
    ("one of two equal messages is delivered", |step| {
        step.taken().is_some()
            && step
                .envelope()
                .is_some_and(|delivered| step.copies(&delivered) > 1)
    }),
    ("a queue has several messages", |step| {
        matches!(&step.from.network, Network::Ordered(queues) if queues.values().any(|queue| queue.len() > 1))
            && step.taken().is_some()
    }),
    (
        "the first of different messages in a queue is delivered",
        |step| {
            let Network::Ordered(queues) = &step.from.network else {
                return false;
            };
            let waits = |delivered: Envelope<u8>| {
                queues[&(delivered.src, delivered.dst)]
                    .iter()
                    .any(|msg| *msg != delivered.msg)
            };
            step.taken().is_some() && step.envelope().is_some_and(waits)
        },
    ),
    ("a message is delivered again", |step| {
        step.taken().is_some() && step.delivered().copied() == step.envelope() && step.delivers()
    }),
    (
        "two states differ only in the last delivered message",
        |step| {
            let Some(next) = step.taken() else {
                return false;
            };
            let mut forgetful = (next.clone(), step.from.clone());
            for state in [&mut forgetful.0, &mut forgetful.1] {
                if let Network::UnorderedDuplicating(_, last) = &mut state.network {
                    *last = None;
                }
            }
            next != step.from && forgetful.0 == forgetful.1
        },
    ),
    ("an actor notes an event", |step| {
        step.taken().is_some_and(|next| {
            let notes = |state: &TableModelState| -> usize {
                state
                    .actor_states
                    .iter()
                    .map(|state| state.notes.len())
                    .sum()
            };
            notes(next) > notes(step.from)
        })
    }),
];

const HISTORY_AND_BOUNDARY: [Feature; 6] = [
    ("a delivery changes the history", |step| {
        step.recorded_in()
            .is_some_and(|history| history != step.from.history)
    }),
    ("a delivery records the history unchanged", |step| {
        step.recorded_in()
            .is_some_and(|history| history == step.from.history)
    }),
    ("a sent message changes the history", |step| {
        step.changes_history_by_sending()
    }),
    ("a step changes the history twice", |step| {
        step.changes_history_by_sending()
            && step
                .recorded_in()
                .is_some_and(|history| history != step.from.history)
    }),
    (
        "the boundary excludes a state with too many messages",
        |step| step.cut().is_some_and(|full| full),
    ),
    ("the boundary excludes a hole", |step| {
        step.cut().is_some_and(|full| !full)
    }),
];
