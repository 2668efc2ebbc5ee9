//! Turns a record into the steps that matter.
//!
//! A step is what one server does in one go: it gets a message or a call, changes, prints and sends. Steps that change
//! nothing, such as idle heartbeats, are left out.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_viewer::stream::{
    EntryKind, Kind, LogEntry, Message, Progress, Role, ServerState, Status,
};

use crate::judge::Problem;
use crate::record::{Entry, Links, Place, Record, Sent, Server};

/// What a server does within so many microseconds belongs to one step.
const STEP_WINDOW: u64 = 500;

/// If a server gets two messages within so many microseconds, either may have caused what it does next.
const SIMULTANEOUS: u64 = 100;

/// A message that takes so many microseconds is late.
const LATE: u64 = 100_000;

/// Number of steps that are kept of one of the course's tests.
const TAIL_STEPS_MAX: usize = 100;

/// Number of entries that are shown at the end of each log.
const LOG_SHOWN: usize = 40;

/// Number of characters that are shown of a command.
const COMMAND_SHOWN: usize = 5;

/// The steps that lead to a problem.
pub struct Trace {
    /// States of the servers before the first step.
    pub initial: BTreeMap<Server, ServerState>,
    /// True if earlier steps are left out.
    pub is_tail: bool,
    pub steps: Vec<Step>,
    /// All messages by id, each with the time at which it was sent.
    pub messages: BTreeMap<u64, (u64, Message)>,
    /// Time at which the problem shows.
    pub end: u64,
}

#[derive(Default)]
pub struct Step {
    pub time: u64,
    /// The server that acts, or 0 for a fault of the network.
    pub server: Server,
    pub cause: Cause,
    pub changes: Vec<(Server, Change)>,
    /// States of the servers after the step.
    pub after: BTreeMap<Server, ServerState>,
    pub output: Vec<(Server, String)>,
    pub sent: Vec<u64>,
    /// Pauses that ended since the server's previous step, with their durations.
    pub pauses: Vec<(Place, u64)>,
    /// True if this step may have caused the changes of a later one.
    may_be_cause: bool,
}

#[derive(Default, PartialEq)]
pub enum Cause {
    /// A timer, or a goroutine that runs only now.
    #[default]
    Itself,
    Message(u64),
    /// Calls of `Start`.
    Commands,
    Crash,
    Start,
    Links(Links),
}

#[derive(PartialEq)]
pub enum Change {
    Crashes,
    Restarts,
    Role(Role, u64),
    Votes(Server),
    Stores(Vec<u64>),
    Deletes(Vec<u64>),
    /// The server answers a request with success, but does not hold these of its commands.
    AcknowledgesWithout(Vec<u64>),
    /// The commands are applied at consecutive indexes, from this one.
    Applies {
        index: i64,
        commands: Vec<String>,
    },
    TakesSnapshot(u64),
    InstallsSnapshot(i64),
    /// A late message changes nextIndex or matchIndex.
    Progress {
        follower: String,
        progress: Progress,
    },
}

#[derive(Default)]
struct Builder {
    steps: Vec<Step>,
    messages: BTreeMap<u64, (u64, Message)>,
    states: BTreeMap<Server, ServerState>,
    /// Position of each server's latest step, and the time of its last entry.
    latest: BTreeMap<Server, (usize, u64)>,
    /// Index and term that `Start` returned for each command.
    accepted: BTreeMap<u64, (u64, u64)>,
    /// Commands that each server holds.
    held: BTreeMap<Server, Vec<u64>>,
    /// Commands in each message.
    carried: BTreeMap<u64, Vec<u64>>,
}

pub fn name(server: Server) -> String {
    format!("n{server}")
}

/// Returns a command, or only its beginning: the course's tests submit random numbers of 19 digits.
fn abbreviated(command: &impl ToString) -> String {
    let text = command.to_string();
    match text.char_indices().nth(COMMAND_SHOWN) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Returns a list of commands. Of a long one, it has only the ends.
pub fn list<T: ToString>(commands: &[T]) -> String {
    let words: Vec<_> = commands.iter().map(abbreviated).collect();
    match &words[..] {
        [first, _, _, _, .., last] => format!("{first} to {last} ({} commands)", words.len()),
        _ => words.join(", "),
    }
}

impl Trace {
    /// Creates the trace of the first `length` entries of a record.
    pub fn new(record: &Record, length: usize, problem: &Problem) -> Trace {
        // What follows a deadlock only shows that the others go on.
        let mut entries = &record.entries[..length];
        if let Problem::Stuck { since, .. } = problem {
            entries = &entries[..entries.partition_point(|(time, _)| *time <= since + STEP_WINDOW)];
        }

        // A command can reach a follower before `Start` has returned its index.
        let mut builder = Builder::default();
        for (_, entry) in &record.entries {
            if let Entry::Accepted {
                command,
                index,
                term,
                ..
            } = *entry
            {
                builder.accepted.entry(command).or_insert((index, term));
            }
        }
        for (time, entry) in entries {
            builder.add(*time, entry);
        }

        let servers = builder.states.into_keys();
        Trace {
            initial: servers
                .map(|server| (server, ServerState::default()))
                .collect(),
            is_tail: false,
            steps: condense(join_link_changes(builder.steps)),
            messages: builder.messages,
            end: entries.last().map_or(0, |(time, _)| *time),
        }
    }

    /// Shortens the trace of one of the course's tests to its end. Its record has messages and logs from this time.
    pub fn keep_tail(&mut self, detailed_from: u64) {
        // After a failure, the tester shuts down all servers.
        let is_cleanup = |step: &mut Step| {
            matches!(step.cause, Cause::Crash | Cause::Links(_))
                && step.time + 2 * STEP_WINDOW > self.end
        };
        while self.steps.pop_if(is_cleanup).is_some() {}

        // When its log is first looked at, a server seems to store all of it.
        let settled = if detailed_from == 0 {
            0
        } else {
            detailed_from + 1_000_000
        };
        let early = self.steps.partition_point(|step| step.time < settled);
        let omitted = early.max(self.steps.len().saturating_sub(TAIL_STEPS_MAX));
        self.is_tail = omitted > 0;

        // The last change of the network stays, because it is still in force.
        let mut network = None;
        for step in self.steps.drain(..omitted) {
            if matches!(step.cause, Cause::Links(_)) {
                network = Some(step);
            } else {
                self.initial.extend(step.after);
            }
        }
        self.steps.splice(..0, network);
    }
}

impl Builder {
    /// Adds an entry that begins a step, and passes on all others.
    fn add(&mut self, time: u64, entry: &Entry) {
        match entry {
            Entry::Started { server, snapshot } => {
                self.begin(time, *server, Cause::Start);
                self.change(time, *server, Some(Change::Restarts), |state| {
                    state.status = Status::Running;
                    state.applied = *snapshot;
                    state.snapshot = (*snapshot > 0).then_some(*snapshot);
                });
            }
            Entry::Killed { server } => {
                self.begin(time, *server, Cause::Crash);
                self.change(time, *server, Some(Change::Crashes), |state| {
                    state.status = Status::Down;
                    state.role = Role::Follower;
                });
            }
            Entry::Links(links) => self.begin(time, 0, Cause::Links(links.clone())),
            Entry::Submitted { server, .. } => self.begin(time, *server, Cause::Commands),
            Entry::Delivered { id, server } => self.begin(time, *server, Cause::Message(*id)),
            _ => self.add_effect(time, entry),
        }
    }

    /// Adds an entry to the step that its server is taking.
    fn add_effect(&mut self, time: u64, entry: &Entry) {
        match entry {
            Entry::Accepted {
                server,
                command,
                index,
                term,
            } => {
                // The course's tests submit some commands more than once.
                self.accepted.insert(*command, (*index, *term));
                let mut commands = self.held.get(server).cloned().unwrap_or_default();
                commands.push(*command);
                self.hold(time, *server, &commands);
            }
            Entry::State {
                server,
                term,
                is_leader,
            } => self.set_role(time, *server, term.unsigned_abs(), *is_leader),

            Entry::Applied {
                server,
                index,
                command,
            } => {
                let change = Change::Applies {
                    index: *index,
                    commands: vec![command.clone()],
                };
                self.change(time, *server, Some(change), |state| {
                    state.applied = index.unsigned_abs();
                });
            }
            Entry::Snapshot { server, index } => {
                let change = Change::TakesSnapshot(*index);
                self.change(time, *server, Some(change), |state| {
                    state.snapshot = state.snapshot.max(Some(*index));
                });
            }
            Entry::Installed { server, index, .. } => {
                let change = Change::InstallsSnapshot(*index);
                self.change(time, *server, Some(change), |state| {
                    state.applied = index.unsigned_abs();
                    state.snapshot = Some(state.applied);
                });
            }

            Entry::Inspected {
                server,
                commands,
                next_index,
                match_index,
            } => {
                self.hold(time, *server, commands);
                self.set_progress(time, *server, next_index, match_index);
            }

            Entry::Sent(sent) => self.send(time, sent),
            Entry::Printed {
                server: server @ 1..,
                line,
            } => self
                .current(time, *server)
                .output
                .push((*server, line.clone())),
            Entry::Paused {
                server,
                place,
                duration,
            } if *duration > STEP_WINDOW => {
                self.current(time, *server)
                    .pauses
                    .push((place.clone(), *duration));
            }
            _ => {}
        }
    }

    fn send(&mut self, time: u64, sent: &Sent) {
        let text = match &sent.commands[..] {
            [] => sent.text.clone(),
            commands => format!("{} [{}]", sent.text, list(commands)),
        };
        let message = Message {
            id: sent.id,
            from: name(sent.server),
            to: name(sent.to),
            kind: sent.name.clone(),
            term: self.states[&sent.server].term,
            label: sent.name.chars().filter(char::is_ascii_uppercase).collect(),
            text,
            is_heartbeat: false,
        };
        self.messages.insert(sent.id, (time, message));
        self.carried.insert(sent.id, sent.commands.clone());
        self.current(time, sent.server).sent.push(sent.id);

        // The lab's interface does not show what a reply means, but nearly all solutions use the paper's names.
        let fields = sent.text.to_lowercase();
        if fields.contains("granted=true") {
            self.change(time, sent.server, Some(Change::Votes(sent.to)), |_| {});
        }
        let missing = self.missing(sent.server, sent.answers);
        if fields.contains("success=true") && !missing.is_empty() {
            self.change(
                time,
                sent.server,
                Some(Change::AcknowledgesWithout(missing)),
                |_| {},
            );
        }
    }

    /// Returns the commands of a message that a server neither holds nor has applied, as far as its log can be seen.
    fn missing(&self, server: Server, message: u64) -> Vec<u64> {
        let is_any_log_visible = self.held.values().any(|commands| !commands.is_empty());
        let (Some(held), Some(carried), true) = (
            self.held.get(&server),
            self.carried.get(&message),
            is_any_log_visible,
        ) else {
            return Vec::new();
        };

        let applied = self.states[&server].applied;
        let is_missing = |command: &u64| {
            let is_unapplied = self
                .accepted
                .get(command)
                .is_some_and(|(index, _)| *index > applied);
            is_unapplied && !held.contains(command)
        };
        carried.iter().copied().filter(is_missing).collect()
    }

    fn begin(&mut self, time: u64, server: Server, cause: Cause) {
        self.latest.insert(server, (self.steps.len(), time));
        self.steps.push(Step {
            time,
            server,
            cause,
            ..Step::default()
        });
    }

    /// Returns the step that a server is taking. It begins one if its last step is over.
    fn current(&mut self, time: u64, server: Server) -> &mut Step {
        if self
            .latest
            .get(&server)
            .is_none_or(|(_, last)| time > last + STEP_WINDOW)
        {
            self.begin(time, server, Cause::Itself);
        }
        let (position, _) = self.latest[&server];
        self.latest.insert(server, (position, time));
        &mut self.steps[position]
    }

    fn change(
        &mut self,
        time: u64,
        server: Server,
        change: Option<Change>,
        update: impl FnOnce(&mut ServerState),
    ) {
        let state = self.states.entry(server).or_default();
        update(state);
        state.commit = state.applied;

        let mut shown = state.clone();
        shown.log.retain(|entry| Some(entry.index) > state.snapshot);

        let step = self.current(time, server);
        step.after.insert(server, shown);
        if let Some(change) = change {
            step.push(server, change);
        }
    }

    /// Notes a new answer of `GetState`, which does not say who is a candidate. That is a server whose term rises
    /// without a message.
    fn set_role(&mut self, time: u64, server: Server, term: u64, is_leader: bool) {
        let has_new_term = term > self.states[&server].term;
        let role = if is_leader {
            Role::Leader
        } else if has_new_term && self.current(time, server).cause == Cause::Itself {
            Role::Candidate
        } else {
            Role::Follower
        };
        self.change(time, server, Some(Change::Role(role, term)), |state| {
            state.role = role;
            state.term = term;
            state.progress.clear();
        });
    }

    /// Notes the commands that a server holds. Their indexes and terms are those that `Start` returned.
    fn hold(&mut self, time: u64, server: Server, commands: &[u64]) {
        let is_known = |command: &u64| self.accepted.contains_key(command);
        let now: BTreeSet<_> = commands.iter().copied().filter(is_known).collect();
        let before = self.held.insert(server, now.iter().copied().collect());
        let before: BTreeSet<_> = before.into_iter().flatten().collect();

        let in_order = |commands: Vec<&u64>| {
            let mut commands: Vec<u64> = commands.into_iter().copied().collect();
            commands.sort_by_key(|command| self.accepted[command]);
            commands
        };
        let all = in_order(now.iter().collect());
        let newest = &all[all.len().saturating_sub(LOG_SHOWN)..];
        let mut log = BTreeMap::new();
        for command in newest {
            let (index, term) = self.accepted[command];
            let entry = LogEntry {
                index,
                term,
                kind: EntryKind::Command,
                value: abbreviated(command),
                durable: true,
            };
            log.insert(index, entry);
        }

        let snapshot = self.states[&server].snapshot;
        let is_not_compacted = |command: &&u64| Some(self.accepted[*command].0) > snapshot;
        let deleted = in_order(before.difference(&now).filter(is_not_compacted).collect());
        let stored = in_order(now.difference(&before).collect());

        self.change(time, server, None, |state| {
            state.log = log.into_values().collect();
        });
        if !deleted.is_empty() {
            self.change(time, server, Some(Change::Deletes(deleted)), |_| {});
        }
        if !stored.is_empty() {
            self.change(time, server, Some(Change::Stores(stored)), |state| {
                if state.role == Role::Candidate {
                    state.role = Role::Follower;
                }
            });
        }
    }

    fn set_progress(&mut self, time: u64, server: Server, next_index: &[i64], match_index: &[i64]) {
        if self.states[&server].role != Role::Leader {
            return;
        }
        let late_sender = match self.current(time, server).delivered() {
            Some(id) if time > self.messages[&id].0 + LATE => {
                Some(self.messages[&id].1.from.clone())
            }
            _ => None,
        };

        for (follower, (next, matched)) in (1..).zip(next_index.iter().zip(match_index)) {
            let progress =
                Progress::new(matched.max(&0).unsigned_abs(), next.max(&0).unsigned_abs());
            if follower == server
                || self.states[&server].progress.get(&name(follower)) == Some(&progress)
            {
                continue;
            }
            let follower = name(follower);
            let is_late = late_sender.as_ref() == Some(&follower);
            let change = is_late.then(|| Change::Progress {
                follower: follower.clone(),
                progress,
            });
            self.change(time, server, change, |state| {
                state.progress.insert(follower, progress);
            });
        }
    }
}

/// Makes one step of the many calls by which the course's tester cuts or restores the links of a server.
fn join_link_changes(steps: Vec<Step>) -> Vec<Step> {
    let is_testers = |step: &Step| {
        matches!(
            step.cause,
            Cause::Links(Links {
                statement: None,
                ..
            })
        )
    };

    let mut joined: Vec<Step> = Vec::new();
    for step in steps {
        if is_testers(&step) {
            let mut recent = joined
                .iter()
                .rev()
                .take_while(|other| other.time + STEP_WINDOW > step.time);
            if let Some(distance) = recent.position(is_testers) {
                joined.remove(joined.len() - 1 - distance);
            }
        }
        joined.push(step);
    }

    // A change that leaves the links as they were is no step.
    let mut cut = Vec::new();
    joined.retain(|step| match &step.cause {
        Cause::Links(links) if is_testers(step) => {
            std::mem::replace(&mut cut, links.cut.clone()) != links.cut
        }
        _ => true,
    });
    joined
}

/// Marks the replies that arrive together with one after which a server's role changes. The driver notices a new role
/// a moment later, and cannot tell which of them was the cause.
fn mark_possible_causes(steps: &mut [Step]) {
    for position in 0..steps.len() {
        let (earlier, rest) = steps.split_at_mut(position);
        let step = &rest[0];
        let changes_role = step
            .changes
            .iter()
            .any(|(_, change)| matches!(change, Change::Role(..)));
        if !changes_role || step.delivered().is_none() {
            continue;
        }

        let recent = earlier
            .iter_mut()
            .rev()
            .take_while(|other| other.time + SIMULTANEOUS > step.time);
        for other in
            recent.filter(|other| other.server == step.server && other.delivered().is_some())
        {
            other.may_be_cause = true;
        }
    }
}

/// Leaves out the steps that change nothing, and joins those that belong together.
fn condense(mut steps: Vec<Step>) -> Vec<Step> {
    mark_possible_causes(&mut steps);
    let needed: BTreeSet<_> = steps
        .iter()
        .filter(|step| step.matters())
        .filter_map(Step::delivered)
        .collect();
    let last_active = steps.iter().rposition(|step| step.server > 0);
    let last_change = steps.iter().rposition(Step::matters);

    let mut started = BTreeSet::new();
    let mut kept: Vec<Step> = Vec::new();
    let mut pauses = BTreeMap::<Server, Vec<(u64, Place, u64)>>::new();
    for (position, mut step) in steps.into_iter().enumerate() {
        // A pause is shown where it may have mattered: at the server's steps while it lasts, and just after it.
        let recent = pauses.entry(step.server).or_default();
        recent.extend(
            step.pauses
                .drain(..)
                .map(|(place, duration)| (step.time + duration, place, duration)),
        );
        recent.retain(|(end, ..)| end + 2 * STEP_WINDOW > step.time);
        step.sent.retain(|id| needed.contains(id));

        let is_initial = step.cause == Cause::Start && started.insert(step.server);
        if is_initial || !(step.matters() || Some(position) == last_active) {
            // The messages of such a step are shown as sent by the server's previous one, in the same state.
            if let Some(previous) = kept
                .iter_mut()
                .rfind(|previous| previous.server == step.server)
            {
                previous.sent.append(&mut step.sent);
            }
            continue;
        }
        step.pauses = recent
            .drain(..)
            .map(|(_, place, duration)| (place, duration))
            .collect();

        // Of several elections in a row that no other server notices, only the last one is shown.
        let own_previous = kept
            .iter()
            .rposition(|previous| previous.server == step.server);
        if let Some(previous) = own_previous
            && step.is_timeout()
            && kept[previous].is_timeout()
            && kept[previous].sent.is_empty()
        {
            kept.remove(previous);
        }

        match kept.last_mut() {
            Some(previous) if Some(position) < last_change && step.continues(previous) => {
                previous.absorb(step);
            }
            _ => kept.push(step),
        }
    }
    kept
}

impl Step {
    pub fn delivered(&self) -> Option<u64> {
        match self.cause {
            Cause::Message(id) => Some(id),
            _ => None,
        }
    }

    pub fn kind(&self) -> Kind {
        match self.cause {
            Cause::Itself if self.is_timeout() => Kind::Timeout,
            Cause::Itself => Kind::Other,
            Cause::Message(_) => Kind::Deliver,
            Cause::Commands => Kind::Client,
            Cause::Crash => Kind::Crash,
            Cause::Start => Kind::Restart,
            Cause::Links(_) => Kind::Fault,
        }
    }

    fn matters(&self) -> bool {
        !self.changes.is_empty() || self.may_be_cause || matches!(self.cause, Cause::Links(_))
    }

    fn is_timeout(&self) -> bool {
        matches!(self.changes[..], [(_, Change::Role(Role::Candidate, _))])
    }

    /// Returns whether the step is a further crash, restart or call of `Start`, or only hands the service what is
    /// already committed.
    fn continues(&self, previous: &Step) -> bool {
        if matches!(self.cause, Cause::Crash | Cause::Start) {
            return previous.cause == self.cause && self.time < previous.time + STEP_WINDOW;
        }
        if self.cause == Cause::Commands {
            return previous.cause == Cause::Commands && previous.server == self.server;
        }
        let is_routine = |(_, change): &(_, Change)| {
            matches!(change, Change::Applies { .. } | Change::TakesSnapshot(_))
        };
        let only_applies =
            |step: &Step| !step.changes.is_empty() && step.changes.iter().all(is_routine);
        only_applies(self) && previous.changes.iter().any(is_routine) && self.sent.is_empty()
    }

    /// Adds a change, and joins it with the server's previous one if both store or apply commands.
    fn push(&mut self, server: Server, change: Change) {
        let previous = self.changes.iter_mut().rfind(|(other, _)| *other == server);
        match (previous, change) {
            (Some((_, Change::Stores(commands))), Change::Stores(further)) => {
                commands.extend(further)
            }
            (
                Some((_, Change::Applies { index, commands })),
                Change::Applies {
                    index: next,
                    commands: further,
                },
            ) if usize::try_from(next - *index) == Ok(commands.len()) => {
                commands.extend(further);
            }
            // The new term is noticed after the vote, although it came first.
            (Some((_, vote @ Change::Votes(_))), role @ Change::Role(Role::Follower, _)) => {
                let vote = std::mem::replace(vote, role);
                self.changes.push((server, vote));
            }
            (_, change) => self.changes.push((server, change)),
        }
    }

    fn absorb(&mut self, next: Step) {
        for (server, change) in next.changes {
            self.push(server, change);
        }
        self.after.extend(next.after);
        self.output.extend(next.output);
        self.sent.extend(next.sent);
    }
}
