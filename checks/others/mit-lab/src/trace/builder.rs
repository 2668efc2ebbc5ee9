//! Groups the entries of a record into steps, and finds out what each of them changes.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_viewer::stream::{EntryKind, LogEntry, Message, Progress, Role, ServerState, Status};

use super::{Cause, Change, Pause, STEP_WINDOW, Step, abbreviated, list, name};
use crate::record::{Entry, Record, Sent, Server, Vote};

/// A message that takes so many microseconds is late.
const LATE: u64 = 100_000;

/// Number of calls that are shown of a goroutine that pauses.
const PAUSE_CALLS_SHOWN: usize = 2;

/// Number of entries that are shown at the end of each log.
const LOG_SHOWN: usize = 40;

/// Follows the states of the servers through a record.
#[derive(Default)]
pub struct Builder {
    pub steps: Vec<Step>,
    pub messages: BTreeMap<u64, (u64, Message)>,
    pub states: BTreeMap<Server, ServerState>,
    /// Position of each server's latest step, and the time of its last entry.
    latest: BTreeMap<Server, (usize, u64)>,
    /// Index and term that `Start` returned for each command.
    accepted: BTreeMap<u64, (u64, u64)>,
    /// Commands that each server holds.
    held: BTreeMap<Server, Vec<u64>>,
    /// Highest term in the messages that each server has received.
    heard: BTreeMap<Server, u64>,
    /// The latest vote in the structures of each server.
    votes: BTreeMap<Server, Vote>,
    /// Commands in each message.
    carried: BTreeMap<u64, Vec<u64>>,
}

impl Builder {
    pub fn new(record: &Record) -> Builder {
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
        builder
    }

    /// Adds an entry that begins a step, and passes on all others.
    pub fn add(&mut self, time: u64, entry: &Entry) {
        match entry {
            Entry::Started { server, snapshot } => {
                self.heard.remove(server);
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
            Entry::Delivered { id, server } => {
                let (_, message) = &self.messages[id];
                let heard = self.heard.entry(*server).or_default();
                *heard = message.term.max(*heard);
                self.begin(time, *server, Cause::Message(*id));
            }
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

                // To compare a long log after each command would be slow, so that is left to the next inspection.
                let held = self.held.get(server).map_or(&[][..], Vec::as_slice);
                if held.len() < LOG_SHOWN {
                    let commands = [held, &[*command]].concat();
                    self.hold(time, *server, &commands);
                }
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
                vote,
            } => {
                if let Some(vote) = vote {
                    self.set_vote(time, *server, *vote);
                }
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
                stack,
                duration,
            } if *duration > STEP_WINDOW => {
                let pause = Pause {
                    calls: stack.iter().take(PAUSE_CALLS_SHOWN).cloned().collect(),
                    duration: *duration,
                    end: time + duration,
                };
                self.current(time, *server).pauses.push(pause);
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
            term: if sent.term > 0 {
                sent.term
            } else {
                self.states[&sent.server].term
            },
            label: sent.name.chars().filter(char::is_ascii_uppercase).collect(),
            text,
            fields: Vec::new(),
            is_refusal: false,
            plain_label: None,
            is_heartbeat: false,
        };
        self.messages.insert(sent.id, (time, message));
        self.carried.insert(sent.id, sent.commands.clone());
        self.current(time, sent.server).sent.push(sent.id);
        if sent.answers > 0 {
            self.postpone_delivery(time, sent.server, sent.answers);
        }

        // The lab's interface does not show what a reply means, but nearly all solutions use the paper's names.
        let fields = sent.text.to_lowercase();
        if fields.contains("granted=true") {
            self.change(time, sent.server, Some(Change::Votes(sent.to)), |_| {});
        }
        if fields.contains("success=false") {
            let sender = sent.to;
            self.change(
                time,
                sent.server,
                Some(Change::Rejects { sender, count: 1 }),
                |_| {},
            );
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

    /// Moves the delivery of a request to the step in which it is answered, if its handler had to wait until then.
    fn postpone_delivery(&mut self, time: u64, server: Server, request: u64) {
        if self.current(time, server).cause != Cause::Itself {
            return;
        }
        let arrival = self
            .steps
            .iter_mut()
            .rfind(|step| step.delivered() == Some(request));
        if let Some(arrival) = arrival.filter(|step| step.changes.is_empty()) {
            arrival.cause = Cause::Itself;

            // The wait must not look like a delay in the network.
            let wait = time - arrival.time;
            self.messages
                .entry(request)
                .and_modify(|(sent, _)| *sent += wait);
            self.current(time, server).cause = Cause::Message(request);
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
    pub fn current(&mut self, time: u64, server: Server) -> &mut Step {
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
    /// above all that it has heard of.
    fn set_role(&mut self, time: u64, server: Server, term: u64, is_leader: bool) {
        let has_new_term = term > self.states[&server].term;
        let is_own_term = self.heard.get(&server).is_none_or(|heard| term > *heard);
        let has_led = self.states[&server].role == Role::Leader;
        let step = self.current(time, server);
        let has_voted = step
            .changes
            .iter()
            .any(|(_, change)| matches!(change, Change::Votes(_)));
        let has_other_cause = has_voted || step.cause == Cause::Start;
        let role = if is_leader {
            Role::Leader
        } else if has_new_term && is_own_term && !has_other_cause {
            Role::Candidate
        } else {
            Role::Follower
        };

        // An election is a step of its own, even if it starts just after a message has arrived.
        if role == Role::Candidate && self.current(time, server).delivered().is_some() {
            self.begin(time, server, Cause::Itself);
        }
        let change = if has_led && role == Role::Follower {
            Change::StepsDown(term)
        } else {
            Change::Role(role, term)
        };
        self.change(time, server, Some(change), |state| {
            state.role = role;
            state.term = term;
            state.progress.clear();
        });
    }

    /// Notes the vote that a server holds. That it votes for itself, and has no vote in a new term, goes without saying.
    fn set_vote(&mut self, time: u64, server: Server, mut vote: Vote) {
        if vote.term == 0 {
            vote.term = self.states[&server].term;
        }
        // Before the first term, a field may have Go's zero value, which would be a vote for n1.
        if vote.term == 0 {
            return;
        }
        let before = self.votes.insert(server, vote).unwrap_or_default();
        if before == vote {
            return;
        }

        let has_voted = before.candidate > 0 && before.term == vote.term;
        let change = match vote.candidate {
            0 => has_voted.then_some(Change::ForgetsVote(before.candidate)),
            candidate if candidate == server && !has_voted => None,
            candidate => Some(Change::Votes(candidate)),
        };
        self.change(time, server, change, |state| {
            state.vote = (vote.candidate > 0).then(|| name(vote.candidate));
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
            commands.sort_by_cached_key(|command| self.accepted[command]);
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
                change: None,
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
