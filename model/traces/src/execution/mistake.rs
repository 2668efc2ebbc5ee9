//! Finds the faulty steps of an execution with a disabled rule: those in which a correct server, in the same state, would
//! do something else.

use raftlab_actors::{Action, Event, Fault, Property, RaftModel, Server, State, StepOutput};
use raftlab_core::{LeaseState, Role};

use super::{Execution, Transition, server};
use crate::explain::Weight;
use crate::stream::role;

/// A function that describes one part of a server, as the things that a server has done to get there.
type Aspect = fn(&Server) -> Vec<String>;

/// The parts that matter more than the messages of a step. Each text continues the words "a correct server would".
const MAJOR_ASPECTS: &[Aspect] = &[
    |server| vec![format!("move to term {}", server.raft().term())],
    |server| vec![format!("become a {}", role(server.raft().role()).name())],
    |server| {
        Vec::from_iter(
            server
                .raft()
                .voted_for()
                .map(|id| format!("record a vote for {id} in term {}", server.raft().term())),
        )
    },
    |server| {
        Vec::from_iter(
            server
                .raft()
                .voted_for()
                .is_none()
                .then(|| "forget its vote".into()),
        )
    },
    |server| {
        server
            .raft()
            .log()
            .entries()
            .iter()
            .map(|entry| format!("append {entry}"))
            .collect()
    },
    |server| {
        Vec::from_iter(
            server.raft().snapshot().map(|snapshot| {
                format!("install the snapshot up to {} in this state", snapshot.last)
            }),
        )
    },
    |server| vec![format!("cut its log to {}", server.raft().log())],
    |server| {
        vec![format!(
            "use the configuration {}",
            server.raft().membership()
        )]
    },
    |server| vec![format!("set commitIndex to {}", server.raft().commit())],
    |server| {
        let followers = server.raft().all_progress();
        followers
            .map(|(id, progress)| format!("set the matchIndex of {id} to {}", progress.match_index))
            .collect()
    },
    |server| {
        let waiting = server
            .raft()
            .reads()
            .filter(|reads| !reads.waiting.is_empty());
        Vec::from_iter(waiting.map(|_| "let the read wait, and confirm it later".into()))
    },
];

/// The parts that matter less.
const MINOR_ASPECTS: &[Aspect] = &[
    |server| {
        vec![format!(
            "skip the entries up to index {}, which it has applied",
            server.driver.skips_through()
        )]
    },
    |server| match server.raft().role() {
        Role::Leader { own_match, .. } if own_match.0 > 0 => {
            vec![format!("count its own copy up to index {own_match}")]
        }
        Role::Candidate { votes } => votes
            .iter()
            .map(|id| format!("count a vote of {id}"))
            .collect(),
        Role::Follower {
            in_contact: true, ..
        } => vec!["refuse votes until its promise to the leader has ended".into()],
        Role::Follower { .. } => vec!["be ready for an election yet".into()],
        _ => Vec::new(),
    },
    |server| match server.raft().reads().map(|reads| reads.lease) {
        Some(LeaseState::Until(end)) => {
            vec![format!("take a lease until its clock reads {}", end.0)]
        }
        Some(LeaseState::GivenUp) => vec!["give up its lease for this term".into()],
        _ => vec!["allow itself a new lease".into()],
    },
    |server| Vec::from_iter(server.raft().incoming().map(|part| format!("hold {part}"))),
    |server| {
        Vec::from_iter(
            server
                .raft()
                .kept()
                .map(|kept| format!("keep {kept} for its followers")),
        )
    },
    |server| {
        vec![format!(
            "treat its log as applied up to index {}",
            server.applied
        )]
    },
];

/// Marks a step if the `intact` model would take it differently, and then drops the reasons that only hold for a correct
/// server.
pub(super) fn mark(step: &mut Transition, before: &State, intact: &RaftModel) {
    let Some((id, event)) = &step.at else { return };
    if let Event::Fault(fault) = event
        && let Some(advice) = handling_of(*fault)
    {
        step.mistake = Some(advice.into());
        return;
    }

    let before = intact.adopt(before);
    let correct = Transition::new(intact, &before, step.action.clone());
    let was = server(&before, *id);
    let is = server(&step.after, *id);
    let would_be = server(&correct.after, *id);
    if would_be.violation.is_some() {
        return;
    }

    let actual = effects(was, is, &step.done);
    let expected = effects(was, would_be, &correct.done);
    let mut pairs = actual.iter().zip(&expected);
    step.mistake = pairs
        .find_map(|(actual, expected)| difference(actual, expected))
        .or_else(|| hidden_difference(is, would_be));

    if step.mistake.is_some() {
        step.reasons.retain(|reason| {
            reason.weight == Weight::AgainstRule
                || reason.section.is_none()
                || correct.reasons.contains(reason)
        });
    }
}

/// Removes the marks of the steps that the violation of `property` does not need: it also occurs if they are corrected.
pub(super) fn keep_decisive(execution: &mut Execution, model: &RaftModel, property: &Property) {
    let intact = model.intact();
    let mut corrected = Vec::new();
    for index in 0..execution.steps.len() {
        // A rule that derives a value, and stores none, fails again after each correction. So the last mark stays.
        let marks = execution
            .steps
            .iter()
            .filter(|step| step.mistake.is_some())
            .count();
        if execution.steps[index].mistake.is_none() || marks == 1 {
            continue;
        }

        corrected.push(index);
        let end = end_with_corrections(execution, &corrected, model, &intact);
        if end.is_some_and(|state| property.holds(&state.servers()).is_err()) {
            execution.steps[index].mistake = None;
        } else {
            corrected.pop();
        }
    }
}

/// Returns the last state if the `corrected` steps follow all rules. `None` if a later step is then impossible.
fn end_with_corrections(
    execution: &Execution,
    corrected: &[usize],
    model: &RaftModel,
    intact: &RaftModel,
) -> Option<State> {
    let mut state = execution.initial.clone();
    for (index, Transition { action, .. }) in execution.steps.iter().enumerate() {
        let is_corrected = corrected.contains(&index);
        let is_possible = match action {
            Action::Deliver { src, dst, msg } => state
                .messages()
                .iter()
                .any(|sent| (sent.src, sent.dst, sent.msg) == (*src, *dst, msg)),
            Action::SelectRandom { random, .. } => !is_corrected || handling_of(*random).is_none(),
            Action::Drop(_) => false,
            _ => true,
        };
        if !is_possible {
            return None;
        }

        let rules = if is_corrected { intact } else { model };
        state = rules
            .next(&rules.adopt(&state), action.clone())
            .unwrap_or(state);
    }
    Some(state)
}

/// Lists what a server has done in a step, by aspect, the most important first.
fn effects(was: &Server, is: &Server, output: &StepOutput) -> Vec<Vec<String>> {
    let changes = |aspect: &Aspect| {
        let old = aspect(was);
        aspect(is)
            .into_iter()
            .filter(|new| !old.contains(new))
            .collect()
    };
    let has_answered = is.ghosts.reads_answered > was.ghosts.reads_answered;

    let mut effects: Vec<Vec<String>> = MAJOR_ASPECTS.iter().map(changes).collect();
    effects.push(Vec::from_iter(
        has_answered.then(|| "answer the read at this point".into()),
    ));
    effects.push(
        output
            .written
            .iter()
            .map(|write| format!("store “{write}”"))
            .collect(),
    );
    effects.push(
        output
            .sent
            .iter()
            .map(|(to, message)| format!("send “{}” to {to} at this point", message.body))
            .collect(),
    );
    effects.extend(MINOR_ASPECTS.iter().map(changes));
    effects
}

/// Says what a correct server would do, or else what it would leave undone.
fn difference(actual: &[String], expected: &[String]) -> Option<String> {
    let missing = expected.iter().find(|effect| !actual.contains(effect));
    let surplus = actual.iter().find(|effect| !expected.contains(effect));
    missing
        .cloned()
        .or(surplus.map(|effect| format!("not {effect}")))
}

/// Describes a difference that only the state machine or a property shows.
fn hidden_difference(is: &Server, would_be: &Server) -> Option<String> {
    let executions = |server: &Server| {
        server
            .machine
            .as_ref()
            .map(|machine| machine.executed.len())
    };

    if let Some(violation) = &is.violation {
        Some(format!("see to it that {}", violation.property))
    } else if is.ghosts.stale != would_be.ghosts.stale {
        Some("apply all committed entries before it answers the read".into())
    } else if executions(is) > executions(would_be) {
        Some("not let the command take effect a second time".into())
    } else if is.machine != would_be.machine {
        Some("keep a session table, by which it recognizes a retry".into())
    } else {
        None
    }
}

/// Says how a correct server deals with a fault that the model only gives to faulty ones.
fn handling_of(fault: Fault) -> Option<&'static str> {
    match fault {
        Fault::Crash { .. } => None,
        Fault::Tear => Some("delete entries only in the same atomic write that replaces them"),
        Fault::Corrupt => Some("refuse to start with a damaged log"),
        Fault::Wipe => Some("not return under its old name without its data"),
        Fault::FailWrite | Fault::FailApply => Some("stop after this error"),
        Fault::Pause => Some("measure its lease with a clock that never stops"),
    }
}
