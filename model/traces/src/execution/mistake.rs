//! Finds the faulty steps of an execution.
//!
//! With a disabled rule, these are the steps in which a correct server, in the same state, would do something else. In an
//! edited core, they are the steps that break an internal invariant.

use std::collections::BTreeSet;

use raftlab_actors::{
    Action, Allowed, Check, Class, Event, Fault, Property, RaftModel, Server, Setup, State,
    StepOutput, Tick, Weakening,
};
use raftlab_core::{Body, Index, Message, Role};

use super::{Execution, Transition};
use crate::explain::{Reason, Weight};
use crate::gallery;

impl Execution {
    /// Marks each step that breaks an internal invariant of the world `setup`, in which this execution takes place, and
    /// violates a `property`. With a disabled rule, the steps have better marks already, and a question has no wrong step.
    /// A step that breaks only what `setup` allows is no mistake, and gets a remark.
    pub(crate) fn mark_broken_invariants(&mut self, setup: &Setup, property: &Property) {
        if setup.weakening.is_some() || matches!(property.check, Check::Never(_)) {
            return;
        }
        let lenient = Invariants::new(setup, setup.allowed.with_new_record());
        let strict = Invariants::new(setup, Allowed::default());

        for index in 0..self.steps.len() {
            let (before, action) = (self.before(index), &self.steps[index].action);
            if let Some((invariant, why)) = lenient.broken_by(before, action) {
                // The ending says what is wrong with the last step.
                let is_ending = index + 1 == self.steps.len() && invariant.name == property.name;
                self.steps[index].mistake = Some(if is_ending {
                    "This step breaks an internal invariant.".into()
                } else {
                    format!("This step breaks an internal invariant: {why}.")
                });
            } else if let Some((_, why)) = strict.broken_by(before, action) {
                let remark = Reason::remark(format!("◇ allowed: {why}"));
                self.steps[index].reasons.push(remark.notable());
            }
        }

        let record = &lenient.model.setup().allowed;
        if let Check::Liveness(schedule) = property.check
            && *record != Allowed::default()
        {
            schedule.run_marking(&self.last().servers(), record);
        }
        let broken = record.broken().into_iter();
        self.allowed = Some(broken.filter(|name| record.has(name)).collect());
    }
}

/// The internal invariants of a world, with a model that checks them.
struct Invariants {
    all: Vec<&'static Property>,
    model: RaftModel,
}

impl Invariants {
    fn new(setup: &Setup, allowed: Allowed) -> Invariants {
        let is_invariant = |property: &&Property| property.class == Class::Invariant;
        let with_all_properties = Setup::new(setup.bounds.clone());
        let all: Vec<_> = with_all_properties.judged().filter(is_invariant).collect();
        let model = RaftModel::new(Setup {
            focus: all.clone(),
            allowed,
            unreduced: true,
            ..setup.clone()
        });
        Invariants { all, model }
    }

    /// Returns the first invariant that one step breaks and is not allowed to, with the reason. Such a step halts its
    /// server, so each step of an execution is taken on its own.
    fn broken_by(&self, before: &State, action: &Action) -> Option<(&'static Property, String)> {
        let after = self.model.next(before, action.clone())?;
        self.all.iter().find_map(|invariant| {
            invariant.holds(&before.servers()).ok()?;
            let why = invariant.holds(&after.servers()).err()?;
            let is_allowed = self.model.setup().allowed.excuses(invariant.name);
            (!is_allowed).then_some((*invariant, why))
        })
    }
}

/// Marks a step as faulty if the `intact` model, which follows all rules, would take it differently. `weakening` is the
/// disabled rule or the host bug with which the step was taken. A faulty step also loses those of its explanations
/// (reasons) that only apply to a correct server.
pub(super) fn mark(
    step: &mut Transition,
    before: &State,
    weakening: Weakening,
    intact: &RaftModel,
) {
    let Some((id, event)) = &step.at else { return };

    // Repeat the step from the same state with all rules enabled, to see what a correct server would do.
    let before = intact.adopt(before);
    let after = intact.next(&before, step.action.clone());
    let after = after.unwrap_or_else(|| before.clone());
    let correct = Transition::new(intact, &before, step.action.clone(), after);
    let was = before.server(*id);
    let is = step.after.server(*id);
    let would_be = correct.after.server(*id);

    // In general, a step is faulty if it deviates from the correct one, which the last arm tests. The other arms are
    // the cases in which that comparison would blame the wrong step.
    let is_faulty = match event {
        // Some faults include a wrong reaction of the host, which is then the mistake.
        Event::Fault(fault) if is_mishandled(*fault) => true,
        // A server may postpone a request. The mistake comes later, when the server grants the vote without checking
        // the request again (`Tick::Grant`).
        Event::Deliver { .. }
            if step.done == StepOutput::default() && is.postponed != was.postponed =>
        {
            false
        }
        Event::Tick(Tick::Grant) => true,
        // The paper allows an election without a pre-vote.
        Event::Tick(Tick::Election)
            if matches!(would_be.raft().role(), Role::PreCandidate { .. })
                && matches!(is.raft().role(), Role::Candidate { .. }) =>
        {
            false
        }
        // A stopped clock is not the server's mistake, but answering a read with it is.
        _ if is.clock.stopped => is.ghosts.reads_answered > was.ghosts.reads_answered,
        // If even the correct server would violate a property here, the mistake was made earlier.
        _ => {
            would_be.violation.is_none() && deviates(was, is, would_be, [&step.done, &correct.done])
        }
    };
    if !is_faulty {
        return;
    }

    // Each entry of the gallery has a sentence about its faulty server. Here that sentence follows a colon, so its
    // first letter is changed to lower case.
    let instead =
        gallery::of_weakening(weakening).map_or("It breaks the rule.", |entry| entry.instead);
    let (first_letter, rest) = instead.split_at(1);
    step.mistake = Some(format!(
        "The mistake of {id}: {}{rest}",
        first_letter.to_lowercase()
    ));

    // A reason that cites a section claims that the server follows Raft. Keep such a reason only if the correct server
    // has it too, or if it points out the broken rule.
    step.reasons.retain(|reason| {
        reason.weight == Weight::AgainstRule
            || reason.section.is_none()
            || correct.reasons.contains(reason)
    });
}

/// Returns whether a server that `was` in some state `is` not where a correct one `would_be`, or has another output.
fn deviates(was: &Server, is: &Server, would_be: &Server, outputs: [&StepOutput; 2]) -> bool {
    let [actual, correct] = outputs;
    let has_other_output =
        actual.written != correct.written || contents(actual) != contents(correct);
    let has_other_results = is.applied != would_be.applied
        || is.machine != would_be.machine
        || is.ghosts.stale != would_be.ghosts.stale
        || is.ghosts.reads_answered != would_be.ghosts.reads_answered;

    // A server does no harm yet if it is late to commit, or to use a configuration.
    let [old, new, right] = [was, is, would_be].map(Server::raft);
    if new.commit() == old.commit() && new.commit() < right.commit() {
        return new.log() != right.log();
    }
    let has_wrong_members =
        new.membership() != old.membership() && new.membership() != right.membership();

    is.violation.is_some()
        || has_other_output
        || has_other_results
        || has_wrong_members
        || variables(is) != variables(would_be)
}

/// Returns the variables of a server that Raft's rules speak of, except its configuration.
fn variables(server: &Server) -> impl PartialEq {
    let raft = server.raft();
    let (role, votes, own_match) = match raft.role() {
        Role::Follower { in_contact, .. } => (u8::from(*in_contact), None, Index(0)),
        Role::PreCandidate { .. } => (2, None, Index(0)),
        Role::Candidate { votes } => (3, Some(votes), Index(0)),
        Role::Leader { own_match, .. } => (4, None, *own_match),
    };
    let followers = raft.all_progress();
    let matched: Vec<_> = followers
        .map(|(_, progress)| progress.match_index)
        .collect();

    let election = (raft.term(), raft.voted_for(), role, votes);
    let replication = (raft.log(), raft.commit(), own_match, matched);
    let snapshots = (raft.snapshot(), raft.incoming(), raft.kept());
    let reads = raft
        .reads()
        .map(|reads| (reads.round, reads.lease, &reads.waiting));
    (
        election,
        replication,
        snapshots,
        reads,
        server.driver.skips_through(),
    )
}

/// Returns what a server says in a step. A leader may send any heartbeat, and a message to a needless receiver is harmless.
fn contents(output: &StepOutput) -> BTreeSet<&Message> {
    let is_heartbeat = |message: &&Message| matches!(&message.body, Body::AppendEntries { entries, .. } if entries.is_empty());
    let messages = output.sent.iter().map(|(_, message)| message);
    messages.filter(|message| !is_heartbeat(message)).collect()
}

/// Removes the marks of the steps that the violation of `property` does not need: it also occurs if they are corrected.
pub(super) fn keep_decisive(execution: &mut Execution, model: &RaftModel, property: &Property) {
    let intact = model.intact();
    let mut corrected = Vec::new();
    for index in 0..execution.steps.len() {
        // A rule that derives a value, and stores none, fails again after each correction. So the last mark stays,
        // unless the violation is one of liveness, whose faulty steps can all come after the execution.
        let marks = execution
            .steps
            .iter()
            .filter(|step| step.mistake.is_some())
            .count();
        let is_last_mark = marks == 1 && !property.is_liveness();
        if execution.steps[index].mistake.is_none() || is_last_mark {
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
            Action::SelectRandom { random, .. } => !is_corrected || !is_mishandled(*random),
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

/// Returns whether the step of this fault includes a wrong reaction to it. The model gives these faults only to faulty hosts.
fn is_mishandled(fault: Fault) -> bool {
    !matches!(fault, Fault::Crash { .. } | Fault::Pause)
}
