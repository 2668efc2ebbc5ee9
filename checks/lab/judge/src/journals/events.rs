//! The events of a replay, for the viewer.
//!
//! A long run keeps only its *key* steps: elections, truncations, snapshots, membership changes, restarts, *named*
//! writes (those not from a load generator), and the commits just before and after each such step or fault. Texts are
//! made only for what is kept.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;

use raftlab_actors::{self as model};
use raftlab_core::{
    Answer, AppendResult, Body, Change, Command, Entry, Index, Input, Payload, Raft, ServerId,
    Timer,
};
use raftlab_replica::store;
use raftlab_traces::explain::{self, Reason};
use raftlab_traces::stream;
use raftlab_viewer::stream::{Event, Kind, Mark, Message, ServerState, Violation};

use super::input::Outages;
use super::notation::{brief, describe_command, is_named, make_readable, readable};
use super::periods::Periods;
use super::properties::Violated;
use super::sent_messages::fingerprint_of;
use super::server::{Cause, ReplayedServer, StepResult};

/// Maximum number of log entries that a state shows.
const ENTRIES_MAX: usize = 20;

/// Maximum number of log entries that a state shows under load, where the entries look alike.
const LOADED_ENTRIES_MAX: usize = 5;

/// Maximum length of a message's description, in characters. Under load, a message can contain many entries.
const TEXT_MAX: usize = 50;

/// Maximum number of messages on their way that are remembered for each link. The oldest ones are dropped.
const IN_FLIGHT_MAX: usize = 64;

/// Maximum number of steps that a long run keeps to show named writes: those not from a load generator.
const NAMED_MAX: usize = 100;

/// A message on its way.
#[derive(Clone, Debug, PartialEq)]
struct InFlight {
    /// Number by which events refer to the message.
    id: u64,
    fingerprint: u64,
    sent_at: u64,
}

/// A leader's commit that no event shows.
#[derive(Clone, Debug, PartialEq)]
struct UnseenCommit {
    at: u64,
    leader: ServerId,
    index: Index,
}

/// A server's answer to an operator's request to change the configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct AnsweredChange {
    /// Time of the answer in microseconds, on the clock of the run.
    pub at_us: u64,
    /// The requested change.
    pub change: Change,
    /// Answer of the server's core.
    pub answer: Answer,
}

/// The events of a run, ordered by real time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Events {
    /// The events. Times are in microseconds, on the clock of the run.
    pub list: Vec<Event>,
    /// Closing event with the final states of the servers. `None` if `list` already shows these states.
    pub end: Option<Event>,
    /// Answers to all requests to change the configuration.
    pub answers: Vec<AnsweredChange>,
    /// True if only key steps become events, such as elections, truncations and restarts.
    pub is_brief: bool,
    /// Time in microseconds from which all steps are kept: `is_brief` then becomes false.
    pub all_from: Option<u64>,
    /// True if only heartbeats and their replies are left out while `is_brief`.
    pub keeps_changes: bool,
    /// Messages on their way, by sender and receiver.
    in_flight: BTreeMap<(ServerId, ServerId), VecDeque<InFlight>>,
    /// Time of the last step.
    now: u64,
    /// Periods in which a link loses all messages.
    pub outages: Outages,
    /// Number of messages that the events show.
    messages: u64,
    /// Last state shown for each server, in two forms: the model's, for fast comparison, and the viewer's.
    states: BTreeMap<ServerId, (model::Server, ServerState)>,
    /// Servers whose latest steps are not in `list`.
    unshown: BTreeSet<ServerId>,
    /// Time at which each server last started its election timer.
    timers: BTreeMap<ServerId, u64>,
    periods: Periods,
    /// Time of the last step that was left out of `list`.
    left_out_at: u64,
    /// Number of steps kept so far to show named writes: those not from a load generator.
    named: usize,
    /// Highest commitIndex of any server so far.
    highest_commit: Index,
    /// Last commit, if it was left out of `list`.
    last_commit: Option<UnseenCommit>,
    /// True if the next commit is kept although it is no key step: it is the first one after a key step or a fault.
    is_commit_due: bool,
    /// Times of the faults that the replay has not reached yet, in microseconds.
    faults: BTreeSet<u64>,
}

impl Events {
    /// Creates an empty list for a run with faults at these times. If it `is_brief`, it keeps only key steps.
    pub fn new(is_brief: bool, faults: BTreeSet<u64>) -> Events {
        Events {
            is_brief,
            faults,
            ..Events::default()
        }
    }

    /// Records a step of server `id` at the time `at`, in microseconds. `servers` are all servers after the step.
    ///
    /// Normally, each step becomes an event, unless it is a periodic check that sends nothing. A long run has too many
    /// steps for that. So while `is_brief`, the list keeps only *key* steps, such as elections and truncations, and the
    /// first commit after each key step or fault. One event then summarizes the steps that were left out in between.
    pub fn record(
        &mut self,
        at: u64,
        id: ServerId,
        cause: Cause<'_>,
        servers: &BTreeMap<ServerId, ReplayedServer>,
        done: &StepResult,
    ) {
        let Some(server) = servers.get(&id) else {
            return;
        };

        // Track answers to membership changes, election timers and the commitIndex, even if the step is left out.
        self.now = at;
        self.note_answer(cause, done);
        let timeout = self.note_timer(id, cause, done);
        let is_commit = server.raft().commit() > self.highest_commit;
        self.highest_commit = self.highest_commit.max(server.raft().commit());

        // A restart has replaced the server's state, so the steps that were left out before its crash cannot be shown.
        if matches!(cause, Cause::Start) {
            self.unshown.remove(&id);
        }

        // Two more kinds of step count as key steps. A *named* step proposes or replicates a write that is not from a
        // load generator. And with the option `keeps_changes`, every step that concerns a log counts.
        let is_key = is_key(cause, server, done)
            || self.is_named_step(cause)
            || (self.keeps_changes && self.is_brief && concerns_log(cause, server, done));

        // Summarize the steps that were left out, so that their changes do not seem to be caused by what follows.
        let is_after_fault = self.pass_faults();
        let ends_brief_period = self.end_brief_period();
        if is_key || is_after_fault || ends_brief_period {
            let states_before_step = self.changed_states(servers, Some(id));
            self.summarize_left_out(id, states_before_step);
        }

        let delivered = match cause {
            Cause::Input(Input::Receive { from, message }) => self.arrive(*from, id, message),
            _ => None,
        };
        // The step counts as unshown until an event or a summary shows the server's new state.
        self.unshown.insert(id);
        self.periods.note(at, cause, server, done);

        // Decide whether the step becomes an event. A commit that is left out is remembered for the next summary.
        let is_wanted = !self.is_brief || (is_commit && self.is_commit_due);
        let is_kept = is_key || (is_wanted && !is_idle(cause, done));
        if !is_kept {
            self.left_out_at = at;
            if is_commit {
                self.last_commit = Some(UnseenCommit {
                    at,
                    leader: id,
                    index: server.raft().commit(),
                });
            }
            return;
        }

        // After a key step, the next commit is kept, too.
        self.is_commit_due = is_key;
        let event = self.show_step(id, cause, servers, done, is_commit);
        self.list.push(Event {
            delivered,
            timeout,
            ..event
        });
    }

    /// Returns the event for the step that server `id` has just taken, and notes its messages and states as shown.
    fn show_step(
        &mut self,
        id: ServerId,
        cause: Cause<'_>,
        servers: &BTreeMap<ServerId, ReplayedServer>,
        done: &StepResult,
        is_commit: bool,
    ) -> Event {
        let server = &servers[&id];
        let sent = self.send(id, &done.sent);
        let after = self.changed_states(servers, None);
        let mark = if server.raft().is_leader() && !server.before.is_leader() {
            Some(Mark::Election)
        } else {
            is_commit.then_some(Mark::Commit)
        };

        let (in_model, _) = &self.states[&id];
        let mut event = describe(self.now, id, cause, server, in_model.raft(), done);
        // A change of role replaces the kind of the event, except for a truncation or a restart.
        if has_new_role(server) && !matches!(event.kind, Kind::Truncate | Kind::Restart) {
            event.kind = Kind::Role;
        }
        Event {
            sent,
            periods: self.periods.take(self.now),
            after,
            mark,
            ..event
        }
    }

    /// Notes the answer, if the step was a request to change the configuration.
    fn note_answer(&mut self, cause: Cause<'_>, done: &StepResult) {
        if let Cause::Input(Input::Reconfigure(change)) = cause
            && let Some(answer) = done.answer
        {
            self.answers.push(AnsweredChange {
                at_us: self.now,
                change: change.clone(),
                answer,
            });
        }
    }

    /// Notes when a step restarts the election timer. If it was that timer that fired, returns how long it had run.
    fn note_timer(&mut self, id: ServerId, cause: Cause<'_>, done: &StepResult) -> Option<u64> {
        if !done.restarts_timer {
            return None;
        }
        let started = self.timers.insert(id, self.now)?;
        let has_fired = matches!(cause, Cause::Input(Input::Timeout(Timer::Election)));
        has_fired.then_some(self.now.saturating_sub(started))
    }

    /// Removes the faults that are now in the past, and returns whether there were any.
    fn pass_faults(&mut self) -> bool {
        let has_passed = self.faults.first().is_some_and(|fault| *fault < self.now);
        if has_passed {
            self.faults = self.faults.split_off(&self.now);
            self.is_commit_due = true;
        }
        has_passed
    }

    /// Starts to keep all steps if the time for that has come. Returns true only at that moment.
    fn end_brief_period(&mut self) -> bool {
        let is_over = self.is_brief && self.all_from.is_some_and(|from| from <= self.now);
        if is_over {
            self.is_brief = false;
        }
        is_over
    }

    /// Keeps only key steps until a time in microseconds, unless that has passed.
    pub(super) fn be_brief_until(&mut self, all_from: u64) {
        self.is_brief |= all_from > self.now;
        self.all_from = Some(all_from);
    }

    /// Takes the events so far, which end with the present states of `servers`.
    pub(super) fn take(&mut self, servers: &BTreeMap<ServerId, ReplayedServer>) -> Vec<Event> {
        if self.is_brief
            && let Some(&id) = self.unshown.first()
        {
            let after = self.changed_states(servers, None);
            self.summarize_left_out(id, after);
        }
        mem::take(&mut self.list)
    }

    /// Stores in `end` the final server states that no event shows yet. `servers` are all servers after the last step.
    pub fn finish(&mut self, servers: &BTreeMap<ServerId, ReplayedServer>) {
        let after = self.changed_states(servers, None);
        let label = "the run ends".to_string();
        let end = Event {
            at: self.left_out_at,
            label,
            after,
            ..Event::default()
        };
        self.end = Some(end).filter(|end| !end.after.is_empty());
    }

    /// Returns whether a step of a long run proposes or replicates a write that is not from a load generator. Counts
    /// these steps, and returns false after `NAMED_MAX` of them.
    fn is_named_step(&mut self, cause: Cause<'_>) -> bool {
        if !self.is_brief || self.named >= NAMED_MAX {
            return false;
        }

        let is_named = match cause {
            Cause::Input(Input::Propose(command)) => is_named(command),
            Cause::Input(Input::Receive { message, .. }) => has_named(message),
            _ => false,
        };
        self.named += usize::from(is_named);
        is_named
    }

    /// Adds one event that stands for the steps that were left out, and shows the server states `after` them. Without
    /// it, the next event would seem to have caused all their changes. Server `id` took the last step.
    fn summarize_left_out(&mut self, id: ServerId, after: BTreeMap<String, ServerState>) {
        let event = match self.last_commit.take() {
            Some(UnseenCommit { at, leader, index }) => {
                let label = format!("{leader} commits index {index}");
                let because = [Reason::of_unseen_commit(leader)];
                Event {
                    mark: Some(Mark::Commit),
                    ..event(at, leader, Kind::Commit, label, &because)
                }
            }
            None if after.is_empty() => return,
            None => {
                let label = "steps that are left out".to_string();
                event(self.left_out_at, id, Kind::Other, label, &[])
            }
        };
        let periods = self.periods.take(event.at);
        self.list.push(Event {
            periods,
            after,
            ..event
        });
    }

    /// Adds the messages in `done` to the last event. Server `id` sent them in an output that did not directly follow a
    /// step, so they have no event of their own.
    pub fn release(&mut self, id: ServerId, done: &StepResult) {
        // If the server's latest step was left out, its messages do not belong to the last event, and are left out too.
        if done.sent.is_empty() || self.unshown.contains(&id) {
            return;
        }
        let sent = self.send(id, &done.sent);
        if let Some(last) = self.list.last_mut() {
            last.sent.extend(sent);
        }
    }

    /// Records that the last step violates a property. Server `id` took it, and `servers` are all servers after it.
    pub fn violate(
        &mut self,
        id: ServerId,
        violated: &Violated,
        servers: &BTreeMap<ServerId, ReplayedServer>,
    ) {
        if self.unshown.contains(&id) {
            // The violating step is not in `list`: add an event that shows its result.
            let after = self.changed_states(servers, None);
            self.summarize_left_out(id, after);
        }
        if let Some(last) = self.list.last_mut() {
            let involved = violated.pair.map_or(vec![id], Vec::from);
            last.violation.get_or_insert(Violation {
                property: violated.property.to_string(),
                text: brief(&violated.why),
                servers: involved.iter().map(ToString::to_string).collect(),
            });
            last.mark = Some(Mark::Violation);
        }
    }

    /// Returns the states of the servers that have changed since the last event. If `before` names a server, uses the
    /// state that this server had before its last step.
    fn changed_states(
        &mut self,
        servers: &BTreeMap<ServerId, ReplayedServer>,
        before: Option<ServerId>,
    ) -> BTreeMap<String, ServerState> {
        let mut states = BTreeMap::new();
        for id in mem::take(&mut self.unshown) {
            let Some(server) = servers.get(&id) else {
                continue;
            };
            let raft = if before == Some(id) {
                &server.before
            } else {
                server.raft()
            };
            if let Some(state) = self.changed_state(id, server.in_model(raft)) {
                states.insert(id.to_string(), state);
            }
        }
        states
    }

    /// Returns the state of a server for the viewer, or `None` if it has not changed since it was last shown.
    fn changed_state(&mut self, id: ServerId, server: model::Server) -> Option<ServerState> {
        // Most steps change nothing, and comparing servers is much faster than describing them.
        if let Some((shown, _)) = self.states.get(&id)
            && *shown == server
        {
            return None;
        }

        let state = state_of(&server);
        match self.states.insert(id, (server, state.clone())) {
            Some((_, shown)) if shown == state => None,
            _ => Some(state),
        }
    }

    /// Returns the messages that an event shows, and remembers that they are on their way.
    fn send(&mut self, from: ServerId, sent: &[(ServerId, raftlab_core::Message)]) -> Vec<Message> {
        let shows_all = !self.is_brief || self.keeps_changes;
        let mut shown = Vec::new();
        for (to, message) in sent {
            if !(shows_all || is_key_message(message) || has_named(message)) {
                continue;
            }
            self.messages += 1;

            let link = self.in_flight.entry((from, *to)).or_default();
            link.push_back(InFlight {
                id: self.messages,
                fingerprint: fingerprint_of(from, *to, message),
                sent_at: self.now,
            });
            if link.len() > IN_FLIGHT_MAX {
                link.pop_front();
            }

            let message = stream::message(self.messages, from, *to, message);
            let text = readable(message.text).chars().take(TEXT_MAX).collect();
            shown.push(Message { text, ..message });
        }
        shown
    }

    /// Removes an arriving message from those on their way, and returns its id. `None` if it is not one of them.
    fn arrive(
        &mut self,
        from: ServerId,
        to: ServerId,
        message: &raftlab_core::Message,
    ) -> Option<u64> {
        let link = self.in_flight.get_mut(&(from, to))?;
        if link.is_empty() {
            return None;
        }

        // A retry equals the message that was lost before it, so prefer the oldest one that has met no outage.
        let fingerprint = fingerprint_of(from, to, message);
        let is_lost = |sent: &InFlight| self.outages.has_lost(from, to, sent.sent_at..self.now);
        let (position, _) = link
            .iter()
            .enumerate()
            .filter(|(_, sent)| sent.fingerprint == fingerprint)
            .min_by_key(|(_, sent)| is_lost(sent))?;
        link.remove(position).map(|sent| sent.id)
    }
}

fn event(at: u64, id: ServerId, kind: Kind, label: String, because: &[Reason]) -> Event {
    Event {
        at,
        kind,
        server: Some(id.to_string()),
        label,
        ..stream::explained(because)
    }
}

/// Returns whether a step has changed the role or the term.
fn has_new_role(server: &ReplayedServer) -> bool {
    let standing = |raft: &Raft| (raft.term(), mem::discriminant(raft.role()));
    standing(&server.before) != standing(server.raft())
}

/// Returns whether a step is a key step: the events of a long run show only those.
fn is_key(cause: Cause<'_>, server: &ReplayedServer, done: &StepResult) -> bool {
    let is_key_cause = match cause {
        Cause::Start | Cause::Input(Input::Transfer(_) | Input::Reconfigure(_)) => true,
        Cause::Input(Input::Receive { message, .. }) => is_key_message(message),
        Cause::Input(_) => false,
    };
    let is_about_votes = |body: &Body| {
        matches!(
            body,
            Body::RequestVote { .. }
                | Body::VoteReply { .. }
                | Body::PreVoteReply { granted: false, .. }
        )
    };

    let was = &server.before;
    let is = server.raft();
    let is_truncated = done
        .unchanged_to
        .is_some_and(|index| index < was.log().last().index);

    is_key_cause
        || done.sent.iter().any(|(_, sent)| is_about_votes(&sent.body))
        || is_truncated
        || !done.snapshots.is_empty()
        || has_new_role(server)
        || was.voted_for() != is.voted_for()
        || was.membership() != is.membership()
}

/// Returns whether a step is a periodic check that had nothing to send.
fn is_idle(cause: Cause<'_>, done: &StepResult) -> bool {
    let is_periodic = matches!(
        cause,
        Cause::Input(Input::Timeout(Timer::Retry(_) | Timer::Quorum))
    );
    is_periodic && done.sent.is_empty()
}

/// Returns whether a step changes a log, what is durable or committed of it, or what a leader knows about it. A
/// rejection of entries changes nothing, but counts as well.
fn concerns_log(cause: Cause<'_>, server: &ReplayedServer, done: &StepResult) -> bool {
    let was = &server.before;
    let is = server.raft();
    let matched = |raft: &Raft, peer| raft.progress(peer).map(|progress| progress.match_index);

    matches!(cause, Cause::Input(Input::Persisted(_)))
        || was.log().last() != is.log().last()
        || was.commit() != is.commit()
        || done.sent.iter().any(|(_, sent)| is_key_message(sent))
        || is
            .peers()
            .any(|peer| matched(was, peer) != matched(is, peer))
}

/// Returns whether a message belongs to an election, a transfer, or the repair of a log.
fn is_key_message(message: &raftlab_core::Message) -> bool {
    match &message.body {
        Body::AppendEntries { .. } | Body::SnapshotReply { .. } => false,
        Body::InstallSnapshot(chunk) => chunk.offset == 0 || chunk.is_last(),
        Body::AppendReply { answer, .. } => matches!(answer, AppendResult::Rejected { .. }),
        _ => true,
    }
}

/// Returns whether a message replicates a client's write that is not from a load generator.
fn has_named(message: &raftlab_core::Message) -> bool {
    let Body::AppendEntries { entries, .. } = &message.body else {
        return false;
    };
    entries
        .iter()
        .any(|entry| matches!(&entry.payload, Payload::Command(command) if is_named(command)))
}

/// Describes a step and its reasons. `is` is the server's core after the step.
fn describe(
    at: u64,
    id: ServerId,
    cause: Cause<'_>,
    server: &ReplayedServer,
    is: &Raft,
    done: &StepResult,
) -> Event {
    // The model has no events for a start, nor for the answers to an operator, so these are described directly.
    let event_from = |(kind, label, reason)| event(at, id, kind, label, &[reason]);
    let input = match cause {
        Cause::Start => {
            return event_from((Kind::Restart, format!("{id} starts"), Reason::of_start()));
        }
        Cause::Input(Input::Reconfigure(change)) => {
            return event_from(explain::change(id, change, done.answer));
        }
        Cause::Input(Input::Transfer(to)) => {
            return event_from(explain::transfer(id, *to, done.answer));
        }
        Cause::Input(input) => input,
    };

    // Some commands come from the leader itself and not from a client. They have explanations of their own.
    if let Input::Propose(command) = input
        && server.before.is_leader()
        && let Some(reason) = explain_own_entry(id, command)
    {
        let label = format!("{id} proposes an entry of its own");
        return event_from((Kind::Other, label, reason));
    }

    // Every other step is explained in the same way as a step of the model.
    let input = model::Event::from(input);
    let was = &server.before;
    let because = explain::explain(was, &input, is, &done.sent);

    // A truncation is more important than the input that caused it, so the event is named after the truncation.
    let removed = match done.unchanged_to {
        Some(index) => was.log().after(index, usize::MAX),
        None => &[],
    };
    if let [first, rest @ ..] = removed {
        let entry = entry_text(first);
        let label = match rest.len() {
            0 => format!("{id} deletes an uncommitted entry{entry}"),
            more => format!("{id} deletes uncommitted entries{entry}, and {more} more"),
        };
        return event(at, id, Kind::Truncate, label, &because);
    }

    // `is_explained` keeps the viewer from inferring further reasons from the states before and after the step.
    let (kind, label) = explain::describe(id, &input);
    Event {
        is_explained: true,
        ..event(at, id, kind, label, &because)
    }
}

/// Explains why the leader `id` proposes a command that no client has sent. Returns `None` for a client's command.
fn explain_own_entry(id: ServerId, command: &Command) -> Option<Reason> {
    Some(match store::Command::decode(command).ok()? {
        store::Command::Open | store::Command::Execute { .. } => return None,
        store::Command::Found(_) => Reason::plain(
            format_args!("{id} gives the cluster an id"),
            "servers and clients must be able to tell it from any other cluster",
        ),
        store::Command::Note { server, .. }
        | store::Command::Prepare(store::MemberChange::Add(server, _)) => Reason::plain(
            format_args!("{id} puts the address of {server} into the log"),
            format_args!("every server must be able to reach {server}"),
        ),
        store::Command::Prepare(store::MemberChange::Remove(server)) => Reason::plain(
            format_args!("{id} retires the name {server}"),
            "a late message from a removed server must never count for a new one",
        ),
        store::Command::Probe(learner) => Reason::citing(
            "D 4.2.1",
            format_args!("{id} sends a probe"),
            format_args!("{learner} must show that it keeps up before it gets a vote"),
        ),
    })
}

/// Returns the text for an entry, such as `: x=1 (index 5, term 2)`. Only the index and term are shown for no-ops, new
/// sessions and generated load.
fn entry_text(entry: &Entry) -> String {
    let text = match &entry.payload {
        Payload::Command(command) if is_named(command) => {
            format!(": {}", describe_command(command).1)
        }
        Payload::Membership(members) => format!(": {members}"),
        Payload::Noop | Payload::Command(_) => String::new(),
    };
    format!("{text} (index {}, term {})", entry.id.index, entry.id.term)
}

/// Returns the state of a server, with its newest log entries.
fn state_of(server: &model::Server) -> ServerState {
    let is_load = |entry: &Entry| {
        let Payload::Command(command) = &entry.payload else {
            return false;
        };
        matches!(
            store::Command::decode(command),
            Ok(store::Command::Execute { .. })
        ) && !is_named(command)
    };

    let newest = server.raft().log().entries().iter().rev();
    let entries_max = if newest.take(ENTRIES_MAX).any(is_load) {
        LOADED_ENTRIES_MAX
    } else {
        ENTRIES_MAX
    };
    let mut state = stream::recent_state(server, entries_max, describe_command);
    make_readable(&mut state);
    state
}
