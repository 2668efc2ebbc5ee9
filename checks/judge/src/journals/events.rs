//! The events of a replay, for the viewer.
//!
//! A long run keeps only its *key* steps: elections, truncations, snapshots, membership changes, restarts, *named*
//! writes (those not from a load generator), and the commits just before and after each such step or fault. Texts are
//! made only for what is kept.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::mem;
use std::ops::Range;

use raftlab_checker::explain::{self, Reason};
use raftlab_checker::stream;
use raftlab_core::{
    AppendResult, Body, Command, Entry, Index, Input, NodeId, Payload, Raft, Stored, Timer,
};
use raftlab_model::{self as model, StepOutput, Tick};
use raftlab_node::kv::{self, Operation};
use raftlab_viewer::stream::{
    EntryKind, Event, Kind, Mark, Message, ServerState, Stream, Violation,
};

use super::properties::Violated;
use super::sent_messages::fingerprint_of;
use super::server::{Server, StepResult};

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

/// Prefixes of the keys that load generators write. These writes are too many to show one by one.
const GENERATED: [&[u8]; 2] = [b"load/", b"measure/"];

/// A message's id, its fingerprint, and the time at which it was sent.
type Sent = (u64, u64, u64);

/// The events of a run, ordered by real time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Events {
    /// The events. Times are in microseconds, on the clock of the run.
    pub list: Vec<Event>,
    /// Closing event with the final states of the servers. `None` if `list` already shows these states.
    pub end: Option<Event>,
    /// True if only key steps become events, such as elections, truncations and restarts.
    pub is_brief: bool,
    /// Time in microseconds from which all steps are kept: `is_brief` then becomes false.
    pub all_from: Option<u64>,
    /// True if only heartbeats and their replies are left out while `is_brief`.
    pub keeps_changes: bool,
    /// Messages on their way, by sender and receiver.
    in_flight: BTreeMap<(NodeId, NodeId), VecDeque<Sent>>,
    /// Time of the last step.
    now: u64,
    /// Periods in which a link loses all messages.
    pub outages: Outages,
    messages: u64,
    /// Last state shown for each server, in two forms: the model's, for fast comparison, and the viewer's.
    states: BTreeMap<NodeId, (model::Server, ServerState)>,
    /// Servers whose latest steps are not in `list`.
    changed: BTreeSet<NodeId>,
    /// Time at which each server last started its election timer.
    timers: BTreeMap<NodeId, u64>,
    /// Time of the last step that was left out of `list`.
    left_out_at: u64,
    /// Number of steps kept so far to show named writes: those not from a load generator.
    named: usize,
    /// Highest commitIndex of any server so far.
    commit: Index,
    /// Time, server and index of the last commit, if it was left out of `list`.
    last_commit: Option<(u64, NodeId, Index)>,
    /// True if the next commit is kept although it is no key step: it is the first one after a key step or a fault.
    is_commit_due: bool,
    /// Times of the faults that the replay has not reached yet, in microseconds.
    faults: BTreeSet<u64>,
}

/// Periods in which a link is cut or its receiver is down, by sender and receiver. Times are in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outages(pub BTreeMap<(NodeId, NodeId), Vec<Range<u64>>>);

impl Outages {
    /// Returns whether a message that is on its way during `flight` meets an outage.
    pub fn has_lost(&self, from: NodeId, to: NodeId, flight: Range<u64>) -> bool {
        self.0
            .get(&(from, to))
            .into_iter()
            .flatten()
            .any(|outage| outage.start < flight.end && flight.start < outage.end)
    }
}

/// The reason for a replayed step.
#[derive(Clone, Copy, Debug)]
pub enum Cause<'a> {
    /// The process started.
    Start,
    /// Input of the core.
    Input(&'a Input),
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
    pub fn record(
        &mut self,
        at: u64,
        id: NodeId,
        cause: Cause<'_>,
        servers: &BTreeMap<NodeId, Server>,
        done: &StepResult,
    ) {
        let Some(server) = servers.get(&id) else {
            return;
        };
        self.now = at;
        let started = done
            .restarts_timer
            .then(|| self.timers.insert(id, at))
            .flatten();
        let fires = matches!(cause, Cause::Input(Input::Timeout(Timer::Election)));
        let timeout = started
            .filter(|_| fires)
            .map(|started| at.saturating_sub(started));
        let is_commit = server.raft().commit() > self.commit;
        self.commit = self.commit.max(server.raft().commit());
        let is_key = is_key(cause, server, done)
            || self.is_named_step(cause)
            || (self.keeps_changes && self.is_brief && changes_log(cause, server));
        let is_after_fault = self.faults.first().is_some_and(|fault| *fault < at);
        if is_after_fault {
            self.faults = self.faults.split_off(&at);
            self.is_commit_due = true;
        }
        let is_first_of_all = self.is_brief && self.all_from.is_some_and(|from| from <= at);
        self.is_brief &= !is_first_of_all;
        if is_key || is_after_fault || is_first_of_all {
            let before = self.changed_states(servers, Some(id));
            self.catch_up(id, before);
        }
        let delivered = match cause {
            Cause::Input(Input::Receive { from, message }) => self.arrive(*from, id, message),
            _ => None,
        };
        let is_idle = matches!(
            cause,
            Cause::Input(Input::Timeout(Timer::Retry(_) | Timer::Quorum))
        ) && done.sent.is_empty()
            && !is_key;
        if is_idle || (self.is_brief && !is_key && !(is_commit && self.is_commit_due)) {
            self.changed.insert(id);
            self.left_out_at = at;
            if is_commit {
                self.last_commit = Some((at, id, server.raft().commit()));
            }
            return;
        }
        self.is_commit_due = is_key;
        let sent = self.send(id, &done.sent);
        self.changed.insert(id);
        let after = self.changed_states(servers, None);
        let mark = if server.raft().is_leader() && !server.before.is_leader() {
            Some(Mark::Election)
        } else {
            is_commit.then_some(Mark::Commit)
        };
        let (now, _) = &self.states[&id];
        let mut event = describe(at, id, cause, (server, now), done);
        if has_new_role(server) && !matches!(event.kind, Kind::Truncate | Kind::Restart) {
            event.kind = Kind::Role;
        }
        self.list.push(Event {
            sent,
            delivered,
            timeout,
            after,
            mark,
            ..event
        });
    }

    /// Stores in `end` the final server states that no event shows yet. `servers` are all servers after the last step.
    pub fn finish(&mut self, servers: &BTreeMap<NodeId, Server>) {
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
        let is_named = self.is_brief
            && self.named < NAMED_MAX
            && match cause {
                Cause::Input(Input::Propose(command)) => is_named(command),
                Cause::Input(Input::Receive { message, .. }) => has_named(message),
                _ => false,
            };
        self.named += usize::from(is_named);
        is_named
    }

    /// Adds an event with the states `after` the steps that were left out. Otherwise the next event would seem to have
    /// changed them. Server `id` took the last step.
    fn catch_up(&mut self, id: NodeId, after: BTreeMap<String, ServerState>) {
        let event = match self.last_commit.take() {
            Some((at, leader, index)) => {
                let because = [Reason::of_unseen_commit()];
                let event = event(
                    at,
                    leader,
                    Kind::Commit,
                    format!("{leader} commits index {index}"),
                    &because,
                );
                Event {
                    mark: Some(Mark::Commit),
                    ..event
                }
            }
            None if after.is_empty() => return,
            None => event(
                self.left_out_at,
                id,
                Kind::Other,
                "steps that are left out".to_string(),
                &[],
            ),
        };
        self.list.push(Event { after, ..event });
    }

    /// Adds the messages that server `id` sent in `done` to the last event. They are from an output that did not follow
    /// a step directly.
    pub fn release(&mut self, id: NodeId, done: &StepResult) {
        // A step that was not kept has changed the server since the last event.
        if done.sent.is_empty() || self.changed.contains(&id) {
            return;
        }
        let sent = self.send(id, &done.sent);
        if let Some(last) = self.list.last_mut() {
            last.sent.extend(sent);
        }
    }

    /// Records that the last step violates a property. Server `id` took it, and `servers` are all servers after it.
    pub fn violate(&mut self, id: NodeId, violated: &Violated, servers: &BTreeMap<NodeId, Server>) {
        if self.changed.contains(&id) {
            // The violating step is not in `list`: add an event that shows its result.
            let after = self.changed_states(servers, None);
            self.catch_up(id, after);
        }
        if let Some(last) = self.list.last_mut() {
            let involved = violated.pair.map_or(vec![id], Vec::from);
            last.violation.get_or_insert(Violation {
                property: violated.property.to_string(),
                text: super::brief(&violated.why),
                servers: involved.iter().map(ToString::to_string).collect(),
            });
            last.mark = Some(Mark::Violation);
        }
    }

    /// Returns the states of the servers that have changed since the last event. If `before` names a server, uses the
    /// state that this server had before its last step.
    fn changed_states(
        &mut self,
        servers: &BTreeMap<NodeId, Server>,
        before: Option<NodeId>,
    ) -> BTreeMap<String, ServerState> {
        let changed = mem::take(&mut self.changed).into_iter().filter_map(|id| {
            let server = servers.get(&id)?;
            let raft = if before == Some(id) {
                &server.before
            } else {
                server.raft()
            };
            Some((
                id.to_string(),
                self.changed_state(id, server.in_model(raft))?,
            ))
        });
        changed.collect()
    }

    /// Returns the state of a server for the viewer, or `None` if it has not changed since it was last shown.
    fn changed_state(&mut self, id: NodeId, server: model::Server) -> Option<ServerState> {
        // Most steps change nothing, and comparing servers is much faster than describing them.
        if self
            .states
            .get(&id)
            .is_some_and(|(shown, _)| *shown == server)
        {
            return None;
        }
        let state = state_of(&server);
        let shown = self.states.insert(id, (server, state.clone()));
        shown
            .is_none_or(|(_, shown)| shown != state)
            .then_some(state)
    }

    fn send(&mut self, from: NodeId, sent: &[(NodeId, raftlab_core::Message)]) -> Vec<Message> {
        let is_shown = |(_, message): &&(NodeId, raftlab_core::Message)| {
            !self.is_brief || self.keeps_changes || is_key_message(message) || has_named(message)
        };
        let mut shown = Vec::new();
        for (to, message) in sent.iter().filter(is_shown) {
            self.messages += 1;
            let link = self.in_flight.entry((from, *to)).or_default();
            link.push_back((self.messages, fingerprint_of(from, *to, message), self.now));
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
    fn arrive(&mut self, from: NodeId, to: NodeId, message: &raftlab_core::Message) -> Option<u64> {
        let link = self
            .in_flight
            .get_mut(&(from, to))
            .filter(|link| !link.is_empty())?;
        let fingerprint = fingerprint_of(from, to, message);
        // A retry equals the message that was lost before it.
        let equal = link
            .iter()
            .enumerate()
            .filter(|(_, (_, sent, _))| *sent == fingerprint);
        let (place, _) =
            equal.min_by_key(|(_, (.., at))| self.outages.has_lost(from, to, *at..self.now))?;
        link.remove(place).map(|(id, ..)| id)
    }
}

fn event(at: u64, id: NodeId, kind: Kind, label: String, because: &[Reason]) -> Event {
    Event {
        at,
        kind,
        server: Some(id.to_string()),
        label,
        ..stream::explained(because)
    }
}

/// Returns whether a step has changed the role or the term.
fn has_new_role(server: &Server) -> bool {
    let standing = |raft: &Raft| (raft.term(), mem::discriminant(raft.role()));
    standing(&server.before) != standing(server.raft())
}

/// Returns whether a step is a key step: the events of a long run show only those.
fn is_key(cause: Cause<'_>, server: &Server, done: &StepResult) -> bool {
    let (was, is) = (&server.before, server.raft());
    let standing = |raft: &Raft| {
        (
            raft.term(),
            raft.voted_for(),
            mem::discriminant(raft.role()),
        )
    };
    let truncated = done
        .unchanged_to
        .is_some_and(|index| index < was.log().last().index);
    let is_received =
        matches!(cause, Cause::Input(Input::Receive { message, .. }) if is_key_message(message));
    matches!(
        cause,
        Cause::Start | Cause::Input(Input::Transfer(_) | Input::Reconfigure(_))
    ) || is_received
        || done
            .sent
            .iter()
            .any(|(_, sent)| matches!(sent.body, Body::RequestVote { .. } | Body::VoteReply { .. }))
        || truncated
        || !done.snapshots.is_empty()
        || standing(was) != standing(is)
        || was.membership() != is.membership()
}

/// Returns whether a step changes a log, what is durable or committed of it, or what a leader knows about it.
fn changes_log(cause: Cause<'_>, server: &Server) -> bool {
    let (was, is) = (&server.before, server.raft());
    let matched = |raft: &Raft, peer| raft.progress(peer).map(|progress| progress.match_index);
    matches!(cause, Cause::Input(Input::Persisted(_)))
        || (was.log().last(), was.commit()) != (is.log().last(), is.commit())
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

/// Returns whether a command is a client's write that is not from a load generator, judging by its key.
fn is_named(command: &Command) -> bool {
    let Ok(kv::Command::Execute { operation, .. }) = kv::Command::decode(command) else {
        return false;
    };
    !is_generated(&operation.key().0)
}

/// Returns whether a key is one that load generators write.
pub fn is_generated(key: &[u8]) -> bool {
    GENERATED.iter().any(|start| key.starts_with(start))
}

/// Describes a step and its reasons. `is` is the server after the step, in the form of the model.
fn describe(
    at: u64,
    id: NodeId,
    cause: Cause<'_>,
    (server, is): (&Server, &model::Server),
    done: &StepResult,
) -> Event {
    let told = |(kind, label, reason)| event(at, id, kind, label, &[reason]);
    let input = match cause {
        Cause::Start => return told((Kind::Restart, format!("{id} starts"), Reason::of_start())),
        Cause::Input(Input::Reconfigure(change)) => {
            return told(explain::change(id, change, done.answer));
        }
        Cause::Input(Input::Transfer(to)) => return told(explain::transfer(id, *to, done.answer)),
        Cause::Input(input) => model_event(input),
    };
    let was = server.in_model(&server.before);
    // Most replies are sent only after fsync. Include those that still wait, to explain the step.
    let Ok(waiting) = server.unsynced().persist(|_| Ok::<(), Infallible>(()));
    let sent = done.sent.iter().cloned().chain(waiting.messages).collect();
    let output = StepOutput {
        sent,
        written: Vec::new(),
    };
    let because = explain::explain(&was, &input, is, &output);
    let (kind, label) = explain::describe(id, &input);
    let removed = done
        .unchanged_to
        .map_or(&[][..], |index| was.raft().log().after(index, usize::MAX));
    let label = match removed {
        [only] => format!("{id} deletes an uncommitted entry{}", entry_text(only)),
        [first, rest @ ..] => {
            format!(
                "{id} deletes uncommitted entries{}, and {} more",
                entry_text(first),
                rest.len()
            )
        }
        [] => return event(at, id, kind, label, &because),
    };
    event(at, id, Kind::Truncate, label, &because)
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

/// Returns the event of the model that corresponds to an input.
fn model_event(input: &Input) -> model::Event {
    model::Event::Tick(match input {
        Input::Receive { from, message } => {
            return model::Event::Deliver {
                from: *from,
                message: message.clone(),
            };
        }
        Input::Timeout(Timer::Election) => Tick::Election,
        Input::Timeout(Timer::Heartbeat) => Tick::Heartbeat,
        Input::Timeout(Timer::Retry(_)) => Tick::Retry,
        Input::Timeout(Timer::Commit) => Tick::Announce,
        Input::Timeout(Timer::LeaderContact) => Tick::Contact,
        Input::Timeout(Timer::Quorum) => Tick::Quorum,
        Input::Timeout(Timer::Transfer) => Tick::Abandon,
        Input::Propose(_) => Tick::Propose,
        Input::Read(_) => Tick::Read(Index(0)),
        Input::Transfer(to) => Tick::Transfer(*to),
        // `Reconfigure` never gets here: `describe` handles it first.
        Input::Reconfigure(_) | Input::Compact { .. } => Tick::Compact,
        Input::Stored(Stored::Failed(_)) => Tick::FailSnapshot,
        Input::Stored(_) => Tick::Store,
        Input::Persisted(_) => Tick::Sync,
    })
}

/// Returns the state of a server, with its newest log entries.
fn state_of(server: &model::Server) -> ServerState {
    let is_load = |entry: &Entry| {
        let Payload::Command(command) = &entry.payload else {
            return false;
        };
        matches!(
            kv::Command::decode(command),
            Ok(kv::Command::Execute { .. })
        ) && !is_named(command)
    };
    let has_load = server
        .raft()
        .log()
        .entries()
        .iter()
        .rev()
        .take(ENTRIES_MAX)
        .any(is_load);
    let entries_max = if has_load {
        LOADED_ENTRIES_MAX
    } else {
        ENTRIES_MAX
    };
    let mut state = stream::recent_state(server, entries_max, describe_command);
    make_readable(&mut state);
    state
}

fn make_readable(state: &mut ServerState) {
    state
        .unsynced
        .iter_mut()
        .chain([&mut state.disk.log])
        .for_each(replace);
}

/// Replaces encoded commands by text in events that the model produced from the servers of a real run.
pub fn decode_commands(stream: &mut Stream) {
    stream.initial.values_mut().for_each(make_readable);
    for event in &mut stream.events {
        event.after.values_mut().for_each(make_readable);
        let messages = event.sent.iter_mut().map(|message| &mut message.text);
        let texts = messages
            .chain([&mut event.label])
            .chain(&mut event.because)
            .chain(&mut event.output);
        texts.for_each(replace);
    }
}

fn replace(text: &mut String) {
    *text = readable(mem::take(text));
}

/// Replaces encoded commands of the key-value store by text: `x=1` for `0x0100…`.
///
/// The core does not know what a command means, and prints its bytes. This only translates that notation, wherever it
/// stands. It does not depend on the words around it.
pub fn readable(text: String) -> String {
    if !text.contains("0x") {
        return text;
    }
    let mut parts = text.split("0x");
    let mut result = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let end = part
            .find(|c: char| !c.is_ascii_hexdigit())
            .unwrap_or(part.len());
        let byte = |at: usize| u8::from_str_radix(part.get(at..at + 2)?, 16).ok();
        let bytes: Vec<u8> = (0..end / 2).filter_map(|at| byte(2 * at)).collect();
        match kv::Command::decode(&Command(bytes.into())) {
            Ok(command) => result.push_str(&command_text(&command)),
            Err(_) => result.extend(["0x", &part[..end]]),
        }
        result.push_str(&part[end..]);
    }
    result
}

/// Returns the kind of a command, and its text, such as `x=1`.
pub fn describe_command(command: &Command) -> (EntryKind, String) {
    match kv::Command::decode(command) {
        Ok(open @ kv::Command::Open) => (EntryKind::Session, command_text(&open)),
        Ok(decoded) if is_named(command) => (EntryKind::Command, command_text(&decoded)),
        Ok(decoded) => (EntryKind::Routine, command_text(&decoded)),
        Err(_) => (EntryKind::Command, command.to_string()),
    }
}

fn command_text(command: &kv::Command) -> String {
    const SHOWN_BYTES_MAX: usize = 64;
    let text = |bytes: &kv::Bytes| match bytes.0.split_at_checked(SHOWN_BYTES_MAX) {
        Some((shown, [_, ..])) => format!("{}…", String::from_utf8_lossy(shown)),
        _ => String::from_utf8_lossy(&bytes.0).into_owned(),
    };
    match command {
        kv::Command::Open => "session".to_string(),
        kv::Command::Probe(learner) => format!("probe-{learner}"),
        kv::Command::Found(_) => "founding-id".to_string(),
        kv::Command::Note { server, .. }
        | kv::Command::Prepare(kv::MemberChange::Add(server, _)) => {
            format!("address-of-{server}")
        }
        kv::Command::Prepare(kv::MemberChange::Remove(server)) => format!("retire-{server}"),
        kv::Command::Execute { operation, .. } => match operation {
            Operation::Put { key, value } => format!("{}={}", text(key), text(value)),
            Operation::Delete { key } => format!("delete-{}", text(key)),
            Operation::CompareAndSwap { key, value, .. } => {
                format!(
                    "{}={}",
                    text(key),
                    value.as_ref().map_or("nothing".to_string(), text)
                )
            }
        },
    }
}
