//! An execution, step by step: what each server did, and why. Traces record it, and the viewer draws it.

mod damage;
mod ending;
mod fields;
mod forgotten;
mod mistake;

use raftlab_actors::{
    Action, Event, LastStep, Moment, NO_PANIC, Property, RaftModel, Sent, Server, State,
    StepOutput, Violation, at, label,
};
use raftlab_common::format::counted;
use raftlab_core::{Command, Flow, Index, Log, LogId, Raft, Role, ServerId, Standing, Timer};
use raftlab_viewer::stream::{EntryKind, Meaning};
use stateright::Model;

pub use self::damage::Damage;
pub use self::ending::Ending;
pub use self::forgotten::Forgotten;
use crate::explain::{Reason, Weight, explain};
use crate::stream::role;

/// Maximum number of the entries of a log that one step shows. Otherwise long logs would make each step longer.
pub(crate) const SHOWN_ENTRIES_MAX: usize = 40;

/// An execution of the model.
#[derive(Clone, Debug)]
pub struct Execution {
    /// Steps before `initial`. There are none, except in the replay of a long trace that is only drawn.
    pub forgotten: Forgotten,
    /// State before the first step.
    pub initial: State,
    /// Steps in order.
    pub steps: Vec<Transition>,
    /// Returns the kind, the text and the meaning of a command, for the viewer.
    pub describe: fn(&Command) -> (EntryKind, String, Meaning),
    /// True if the bounds allow membership changes. Each step then shows the configuration of its server.
    pub changes_configuration: bool,
    /// The invariants and obligations that its steps break, and are allowed to. `None` unless broken ones are marked.
    pub allowed: Option<Vec<&'static str>>,
}

/// One step of an execution.
#[derive(Clone, Debug)]
pub struct Transition {
    /// Action of the model.
    pub action: Action,
    /// Server and event of this step, or `None` if only the network changes.
    pub at: Option<(ServerId, Event)>,
    /// The step in one line.
    pub label: String,
    /// Writes that reached the disk of the server, and messages that it sent.
    pub done: StepOutput,
    /// State of the world after the step.
    pub after: State,
    /// Reasons for the step.
    pub reasons: Vec<Reason>,
    /// For a faulty step, a sentence that says what is wrong with it.
    pub mistake: Option<String>,
}

impl Transition {
    /// Describes the step from `before` to `after`, which may have no effect.
    fn new(model: &RaftModel, before: &State, action: Action, after: State) -> Transition {
        let done = model.explain(before, &action);
        let at = at(&action);
        let reasons = match &at {
            Some((id, event)) => reasons(before.server(*id), event, &after, &done),
            None => vec![Reason::remark("networks can lose messages")],
        };
        Transition {
            label: label(&action),
            action,
            at,
            done,
            after,
            reasons,
            mistake: None,
        }
    }

    /// Returns the reasons that traces and pictures show. Many steps have none.
    pub fn highlights(&self) -> impl Iterator<Item = String> {
        let notable = self
            .reasons
            .iter()
            .filter(|reason| reason.weight >= Weight::Notable);
        notable.map(Reason::text)
    }

    /// Returns the sentence that marks a faulty step in every format.
    pub fn mark(&self) -> Option<String> {
        self.mistake.as_ref().map(|mistake| format!("⚠ {mistake}"))
    }
}

impl Execution {
    /// Returns the number of steps that are not the loss of a message.
    pub fn steps_of_servers(&self) -> usize {
        self.steps.iter().filter(|step| step.at.is_some()).count()
    }

    /// Creates an execution without steps that starts in `initial`.
    pub fn at(model: &RaftModel, initial: State) -> Execution {
        let changes_configuration = model.setup().bounds.max_config_changes > 0;
        let describe = crate::stream::model_command;
        Execution {
            forgotten: Forgotten::default(),
            initial,
            steps: Vec::new(),
            describe,
            changes_configuration,
            allowed: None,
        }
    }

    /// Takes `actions` from the initial state of `model`. Returns `None` if one of them is not possible.
    pub fn of(model: &RaftModel, actions: impl IntoIterator<Item = Action>) -> Option<Execution> {
        let mut execution = Execution::at(model, model.initial());
        for action in actions {
            execution.push(model, action)?;
        }
        Some(execution)
    }

    /// Explains the steps of a violation that a search has found, and marks the faulty ones.
    ///
    /// # Panics
    ///
    /// Panics if the core is not deterministic, and so takes other steps than when the violation was confirmed.
    pub fn of_violation(violation: &Violation) -> Execution {
        let mut execution = Execution::of(&violation.model, violation.actions.clone())
            .expect("a replay has taken these steps");
        execution.mark_broken_invariants(violation.model.setup(), violation.property);
        execution
    }

    /// Takes one more step. Returns `None` if it is not possible.
    pub fn push(&mut self, model: &RaftModel, action: Action) -> Option<&Transition> {
        let before = self.last();
        let after = model.next(before, action.clone())?;
        let mut step = Transition::new(model, before, action, after);
        let setup = model.setup();
        if let Some(weakening) = setup.weakening {
            mistake::mark(&mut step, before, weakening, &model.intact());
        }
        self.steps.push(step);

        if setup.weakening.is_some()
            && let Some(violated) = setup
                .judged()
                .find(|property| self.violation(property).is_some())
        {
            mistake::keep_decisive(self, model, violated);
        }
        self.steps.last()
    }

    /// Takes the step with this [`label`]. Returns `None` if the bounds allow no such step, or it would change nothing
    /// in a model without idle steps.
    pub fn take(&mut self, model: &RaftModel, wanted: &str) -> Option<&Transition> {
        let state = self.last();
        let mut possible = Vec::new();
        model.actions(state, &mut possible);

        let has_effect = |action: &Action| {
            model
                .next(state, action.clone())
                .is_some_and(|next| next != *state)
        };
        let action = possible.into_iter().find(|action| {
            label(action) == wanted && (model.setup().idle_steps || has_effect(action))
        })?;
        self.push(model, action)
    }

    /// Returns the first `count` steps, after which the servers follow the rules of another `model`.
    #[must_use]
    pub fn continued_in(&self, model: &RaftModel, count: usize) -> Execution {
        let mut execution = self.clone();
        execution.steps.truncate(count);
        let last = execution.last_mut();
        *last = model.adopt(last);
        execution
    }

    /// Returns the state after the last step.
    pub fn last(&self) -> &State {
        self.steps.last().map_or(&self.initial, |step| &step.after)
    }

    pub(crate) fn last_mut(&mut self) -> &mut State {
        let last = self.steps.last_mut();
        last.map_or(&mut self.initial, |step| &mut step.after)
    }

    /// Returns the [`logs`] of the last state.
    pub fn logs(&self) -> Vec<Vec<u64>> {
        logs(self.last())
    }

    /// Returns how the last state violates `property`, or `None` if it does not.
    pub fn violation(&self, property: &Property) -> Option<String> {
        property.violation_after(self.steps.len(), &|steps| self.moment(steps))
    }

    /// Returns the initial state and the state after each step. The loss of a message has no step of a server.
    pub fn history(&self) -> Vec<Moment<'_>> {
        (0..=self.steps.len())
            .map(|steps| self.moment(steps))
            .collect()
    }

    /// Returns the actions of all steps.
    pub fn actions(&self) -> Vec<Action> {
        self.steps.iter().map(|step| step.action.clone()).collect()
    }

    fn moment(&self, steps: usize) -> Moment<'_> {
        Moment {
            servers: self.before(steps).servers(),
            step: steps
                .checked_sub(1)
                .and_then(|last| self.step_of_server(last)),
        }
    }

    fn step_of_server(&self, index: usize) -> Option<LastStep<'_>> {
        let (id, event) = self.steps[index].at.as_ref()?;
        let before = self.before(index).server(*id);
        Some(LastStep { before, event })
    }

    /// Returns the state before step `index`, counted from 0.
    pub fn before(&self, index: usize) -> &State {
        match index {
            0 => &self.initial,
            _ => &self.steps[index - 1].after,
        }
    }

    /// Returns what happened in step `index`, counted from 0, as the indented lines of a trace.
    pub fn record(&self, index: usize) -> Vec<String> {
        let step = &self.steps[index];
        // If the network loses a message, no server takes part, and the step's label says all.
        let Some((id, event)) = &step.at else {
            return Vec::new();
        };
        let before = self.before(index).server(*id);
        let after = step.after.server(*id);

        // First come the changes to the server's disk and Raft state.
        let mut lines = Vec::new();
        for write in &step.done.written {
            lines.push(format!("{id} disk: {write}"));
        }
        if matches!(event, Event::Fault(fault) if fault.is_restart()) {
            let log = after.raft().log();
            let line = format!("{id} restarts with {after}");
            lines.push(line.replacen(&log.to_string(), &abridged(log), 1));
            lines.extend(surviving_state_machine(after));
        } else {
            lines.extend(changes(before.raft(), after.raft()));
            lines.extend(contacts(before.raft(), after.raft()));
        }
        if self.changes_configuration {
            lines.push(configuration(after.raft()));
        }

        // Then comes what the server's state machine has done.
        lines.extend(applications(before, after));
        if let (None, Some(through)) = (before.saving, after.saving) {
            lines.push(format!("{id} starts a snapshot up to index {through}"));
        }
        lines.extend(after.executions_since(before));

        // Last come the messages that the server has sent, the reasons for the step, and the mark of a faulty step.
        for (to, message) in &step.done.sent {
            let sent = Sent {
                from: *id,
                to: *to,
                message,
            };
            lines.push(sent.to_string());
        }

        lines.extend(step.highlights().chain(step.mark()));
        lines
    }
}

/// Returns the log of each server, as the terms of its entries.
pub fn logs(state: &State) -> Vec<Vec<u64>> {
    let terms = |server: &Server| {
        let entries = server.raft().log().entries().iter();
        entries.map(|entry| entry.id.term.0).collect()
    };
    state.servers().into_iter().map(terms).collect()
}

/// Writes a log as `check logs` reads it: `1,1,2`, or `-` if it is empty.
pub fn log_text(log: &[u64]) -> String {
    let terms: Vec<_> = log.iter().map(u64::to_string).collect();
    if terms.is_empty() {
        "-".into()
    } else {
        terms.join(",")
    }
}

/// Writes a log as the core does, but with `…` in place of all but its newest entries.
pub(crate) fn abridged(log: &Log) -> String {
    let older = log.entries().len().saturating_sub(SHOWN_ENTRIES_MAX);
    if older == 0 {
        return log.to_string();
    }
    let newest: Vec<_> = log.entries()[older..]
        .iter()
        .map(ToString::to_string)
        .collect();
    match log.base() {
        LogId::ZERO => format!("[… {}]", newest.join(" ")),
        base => format!("..{base} [… {}]", newest.join(" ")),
    }
}

/// Explains the step of a server that has led to the state `after`.
fn reasons(was: &Server, event: &Event, after: &State, done: &StepOutput) -> Vec<Reason> {
    let is = after.server(was.raft().id());
    let mut reasons = explain(was.raft(), event, is.raft(), &done.sent);

    // Raft's rules do not explain a step that violates a property, and a panic leaves no outcome to explain.
    if let Some(violation) = &is.violation {
        reasons.retain(|reason| {
            reason.weight == Weight::AgainstRule && violation.property != NO_PANIC
        });
    }
    let remarks = damage::remarks(was, event, after).into_iter();
    reasons.extend(remarks.map(|text| Reason::remark(text).notable()));
    reasons
}

/// Returns lines about the changes of the Raft state. Role and term share one line. votedFor has none here, because its
/// changes appear among the disk writes.
fn changes(before: &Raft, after: &Raft) -> Vec<String> {
    let id = after.id();
    let mut lines = Vec::new();

    let term_and_role =
        |raft: &Raft| format!("{}@{} {}", raft.id(), raft.term(), role(raft.role()).name());
    if term_and_role(before) != term_and_role(after) {
        lines.push(format!(
            "{} ⇨ {}",
            term_and_role(before),
            term_and_role(after)
        ));
    }

    // Report changes of the log and of snapshots, and that the server has learned of its removal. `kept` are compacted
    // entries that a leader still keeps for slow followers, and `incoming` is the received part of a snapshot.
    if before.log() != after.log() {
        let [old, new] = [before.log(), after.log()].map(abridged);
        lines.push(format!("{id} log {old} ⇨ {new}"));
    }
    if before.snapshot() != after.snapshot()
        && let Some(snapshot) = after.snapshot()
    {
        lines.push(format!("{id} snapshot {snapshot}"));
    }
    if before.kept() != after.kept()
        && let Some(kept) = after.kept()
    {
        lines.push(format!("{id} keeps {kept} for its followers"));
    }
    if after.is_removed() && !before.is_removed() {
        lines.push(format!("{id} knows that it is removed"));
    }
    if before.incoming() != after.incoming()
        && let Some(part) = after.incoming()
    {
        lines.push(format!("{id} holds {part}"));
    }

    // Report changes in what a leader knows about each follower's log. A server that has just won or stepped down has
    // nothing to compare, and gets no such lines.
    for peer in after.peers() {
        if let (Some(old), Some(new)) = (before.progress(peer), after.progress(peer))
            && (old.match_index, old.next_index, old.flow)
                != (new.match_index, new.next_index, new.flow)
        {
            let method = match new.flow {
                Flow::Probe => ", and probes its log".into(),
                Flow::Replicate { .. } => String::new(),
                Flow::Snapshot { held, sent } => {
                    format!(
                        ", and has sent it {sent} bytes of the snapshot, {held} of them acknowledged"
                    )
                }
            };
            lines.push(format!(
                "{id} has matchIndex {} and nextIndex {} for {peer}{method}",
                new.match_index, new.next_index
            ));
        }
    }
    if before.commit() != after.commit() {
        lines.push(format!(
            "{id} commit {} ⇨ {}",
            before.commit(),
            after.commit()
        ));
    }
    lines
}

/// Returns lines about contact with the leader and about leadership transfers, if these features are enabled.
fn contacts(before: &Raft, after: &Raft) -> Vec<String> {
    let id = after.id();
    let mut lines = Vec::new();

    // A follower is in contact while it assumes that a leader is alive, even if it does not know which server leads.
    let is_in_contact = |raft: &Raft| {
        matches!(
            raft.role(),
            Role::Follower {
                in_contact: true,
                ..
            }
        )
    };
    // A loss of contact gets a line only if it is not just part of a change of leader or term.
    match (is_in_contact(before), is_in_contact(after), after.leader()) {
        (false, true, Some(leader)) => lines.push(format!("{id} is in contact with {leader}")),
        (true, false, Some(leader)) if before.leader() == Some(leader) => {
            lines.push(format!("{id} has lost contact with {leader}"));
        }
        (true, false, None) if before.term() == after.term() => {
            lines.push(format!("{id} no longer expects messages from a leader"));
        }
        _ => {}
    }

    // A transfer lasts as long as its timer runs. It also ends when the leader steps down, but the line about the new
    // role says that already.
    let is_transferring = |raft: &Raft| raft.runs(Timer::Transfer);
    match (is_transferring(before), is_transferring(after)) {
        (false, true) => lines.push(format!(
            "{id} transfers leadership, and accepts no proposals"
        )),
        (true, false) if after.is_leader() => {
            lines.push(format!("{id} has ended the leadership transfer"));
        }
        _ => {}
    }
    lines
}

/// Returns lines about entries and snapshots that were applied to the state machine.
fn applications(before: &Server, after: &Server) -> Vec<String> {
    let id = after.raft().id();
    let base = after.raft().log().base();
    let new = after
        .ghosts
        .applied
        .iter()
        .skip(before.ghosts.applied.len());
    // Entries up to the base of the log have reached the state machine through a snapshot.
    let (restored, applied): (Vec<_>, Vec<_>) = new
        .filter(|entry| entry.id.index <= after.applied)
        .partition(|entry| entry.id.index <= base.index);

    let mut lines = Vec::new();
    if !restored.is_empty() {
        lines.push(format!("{id} restores its state machine as of {base}"));
    }
    if let (None, Some(mistake)) = (&before.ghosts.misapplied, &after.ghosts.misapplied) {
        lines.push(format!("{id} {}", mistake.action()));
    }
    for entry in applied {
        lines.push(format!("{id} applies {entry}"));
    }
    lines
}

/// Returns a line about a state machine that is not empty after a restart: it is durable by itself, or its host has a bug.
fn surviving_state_machine(server: &Server) -> Option<String> {
    let executed = &server.machine.as_ref()?.executed;
    let applied = server.applied;
    if executed.is_empty() && applied == Index(0) {
        return None;
    }

    let id = server.raft().id();
    let commands: Vec<_> = executed
        .iter()
        .map(|(command, _)| command.to_string())
        .collect();
    Some(format!(
        "{id} treats its log as applied up to {applied}, and has executed [{}]",
        commands.join(" ")
    ))
}

/// Describes the configuration that a server uses:
/// `n1 is a voter in {n1 n2 n3 | n4}: 3 voters, quorum 2, tolerates 1 failed`.
fn configuration(raft: &Raft) -> String {
    let id = raft.id();
    let members = raft.membership();
    let voters = members.voters();
    if voters.is_empty() {
        return format!("{id} has no configuration");
    }

    let standing = match members.standing(id) {
        Standing::Voter => "is a voter",
        Standing::Learner => "is a learner",
        Standing::NonMember => "is not",
    };
    let count = counted(voters.len(), "voter");
    let quorum = voters.majority();
    let tolerates = members.tolerates();
    format!("{id} {standing} in {members}: {count}, quorum {quorum}, tolerates {tolerates} failed")
}
