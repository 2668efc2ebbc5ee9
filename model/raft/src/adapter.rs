//! The Raft core as a stateright actor.
//!
//! [`ServerActor::react`] carries out one step: a pure function of a server and an event. The implementation of
//! stateright's `Actor` at the end of the file only converts between stateright's types and that function.

use std::borrow::Cow;
use std::convert::Infallible;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use raftlab_core::{
    Body, Config, DiskQueue, Durable, Effects, Entry, Index, Input, Membership, Message, NodeId, Outbox,
    Payload, Raft, ReadAt, ReadId, Role, Round, Rule, Snapshot, Span, Standing, Time, Timer, Voters, Write,
};
use raftlab_explorer::{catch_panic, panic_message};
use stateright::actor::{Actor, Id, Out, model_timeout};

use crate::bounds::{Bounds, Disk};
use crate::event::{Event, Fault, Label, Reconfiguration, Tick};
use crate::host_bug::{self, HostBug};
use crate::property::{self, CoreStep, Property};
use crate::server::{Clock, Ghosts, Server, StepViolation};
use crate::snapshot;
use crate::state_machine::{self, StateMachine};
use crate::weakening::Weakening;

/// The part of a server that never changes: its configurations, the bounds, and how it is weakened. [`Server`] is the
/// part that changes.
#[derive(Clone, Debug)]
pub struct ServerActor {
    config: Arc<Config>,
    /// Settings after a restart. They equal `config`, unless the world restarts servers with another read mode.
    restart_config: Arc<Config>,
    bounds: Bounds,
    initial_voters: Voters,
    way: Option<Weakening>,
    /// The only step property to check, or `None` to check all.
    focus: Option<&'static Property>,
    /// True to report a term, log or other number that grows without end, which would keep a search from finishing.
    reports_growth: bool,
    /// State in which the server starts. `None` for a new server with an empty disk.
    start: Option<Box<Server>>,
    /// Values to try for `Tick::Read`, besides 0: the log index of the last command acknowledged before the read.
    known: RangeInclusive<u64>,
}

/// Output of one step, besides the changed server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepOutput {
    /// Messages sent, in order.
    pub sent: Vec<(NodeId, Message)>,
    /// Writes that reached the disk, as the disk stored them. A host bug may have changed them.
    pub written: Vec<Write>,
}

impl ServerActor {
    /// Creates the actor for server `id`. `way` is a deliberate defect: a disabled rule or a host bug. If `focus` is
    /// given, it is the only property that is checked after each step.
    pub fn new(
        id: NodeId,
        bounds: &Bounds,
        way: Option<Weakening>,
        focus: Option<&'static Property>,
    ) -> ServerActor {
        let without = match way {
            Some(Weakening::Rule(rule)) => Some(rule),
            _ => None,
        };
        let config = bounds.config(id, without);
        ServerActor {
            restart_config: config.clone().with(bounds.restart_features()).into(),
            config: config.into(),
            bounds: bounds.clone(),
            initial_voters: bounds.voters(),
            way,
            focus,
            reports_growth: false,
            start: None,
            known: 1..=bounds.max_index().0,
        }
    }

    /// Makes `server` the initial state, in place of a new server with an empty disk. `last` is the last index in any log
    /// of the cluster.
    #[must_use]
    pub fn starting_as(self, server: Server, last: Index) -> ServerActor {
        let known = server.raft.commit().0.max(1)..=last.0 + self.bounds.max_index().0;
        let raft = server.raft.clone().with_config(Arc::clone(&self.config));
        let applied = &server.ghosts.applied;
        let applied = &applied[..applied.partition_point(|entry| entry.id.index <= server.applied)];
        let machine = self.machine().map(|machine| machine.restored(applied, None));
        ServerActor { start: Some(Server { raft, machine, ..server }.into()), known, ..self }
    }

    /// Returns this server, which now reports endless growth as a violation of [`NO_GROWTH`](property::NO_GROWTH).
    #[must_use]
    pub(crate) fn reporting_growth(self) -> ServerActor {
        ServerActor { reports_growth: true, ..self }
    }

    /// Returns the server's configurations: the first one, and the one after a restart.
    pub fn configs(&self) -> [&Arc<Config>; 2] {
        [&self.config, &self.restart_config]
    }

    /// Returns the initial state: the one given to [`starting_as`](ServerActor::starting_as), or a new server with an
    /// empty disk.
    pub fn start(&self) -> Server {
        if let Some(server) = &self.start {
            return Server::clone(server);
        }
        let (raft, _) = Raft::recover(Arc::clone(&self.config), Durable::default());
        Server {
            raft,
            disk: Durable::default(),
            writing: None,
            queue: DiskQueue::default(),
            applied: Index(0),
            machine: self.machine(),
            ghosts: Ghosts::default(),
            postponed: None,
            clock: Clock::default(),
            proposed: 0,
            violation: None,
        }
    }

    /// Returns an empty state machine. `None` unless the bounds allow clients to retry commands.
    fn machine(&self) -> Option<StateMachine> {
        (self.bounds.max_resends > 0).then(StateMachine::new)
    }

    /// Handles one event. Returns the server afterwards, and its output.
    ///
    /// A panic of the core is reported as a violated property. A server that has violated a property ignores all
    /// further events: otherwise its next event would clear the verdict.
    pub fn react(&self, before: &Server, event: &Event) -> (Server, StepOutput) {
        if before.violation.is_some() || !self.is_ready(before, event) {
            return (before.clone(), StepOutput::default());
        }
        let server = before.clone();
        let mut step = Step { actor: self, server, done: StepOutput::default(), parts: 0, broken: None };
        let outcome = catch_panic(|| step.handle(event));
        let Step { mut server, done, broken, .. } = step;
        server.note_committed();
        server.ghosts.has_unsent = has_unsent(before, event, &server.raft, &done);
        if self.bounds.max_config_changes > 0 {
            server.ghosts.note_commit(&server.raft, before.raft.commit(), &self.initial_voters);
        }
        if let Err(panic) = outcome {
            let why = panic_message(&*panic);
            server = Server {
                violation: Some(StepViolation { property: property::NO_PANIC, why }),
                ..before.clone()
            };
            return (server, StepOutput::default());
        }
        let restarted = matches!(event, Event::Fault(fault) if fault.is_restart());
        let violation = if restarted && !before.is_synced() {
            property::broken_step(self.focus, &self.synced(before), &server, restarted)
        } else {
            property::broken_step(self.focus, before, &server, restarted)
        };
        server.violation = violation.or(broken).or_else(|| self.endless_growth(&server, event));
        (server, done)
    }

    /// Returns whether the server handles `event` now, or only after the disk has finished its batch.
    ///
    /// A real server handles every event at once. But all effects of a follower wait for the disk, so no other server can
    /// tell whether it handled an event during a write or after it, and a crash during the write makes it forget the
    /// event. The model therefore lets a follower's events wait, which saves most of the states. A leader's effects need
    /// not wait, and a candidate counts its own vote when the disk has it: both handle events during a write.
    fn is_ready(&self, server: &Server, event: &Event) -> bool {
        let is_of_the_host = matches!(event, Event::Fault(_) | Event::Tick(Tick::Sync | Tick::Clock));
        let has_votes = matches!(server.raft.role(), Role::Candidate { .. } | Role::Leader { .. });
        server.is_synced() || is_of_the_host || has_votes || self.bounds.unreduced
    }

    /// Returns a violation of [`NO_GROWTH`](property::NO_GROWTH) if `event` has made a number of the server so large
    /// that only an endless repetition can explain it.
    ///
    /// The limits are higher than what any correct server needs: a no-op and one more entry in each term, and two
    /// rounds of heartbeats for each cause.
    fn endless_growth(&self, server: &Server, event: &Event) -> Option<StepViolation> {
        let (raft, bounds) = (&server.raft, &self.bounds);
        let rounds = 2 * [1, bounds.max_reads, bounds.max_heartbeats, bounds.max_retries]
            .map(u64::from)
            .iter()
            .sum::<u64>();
        let sizes = [
            ("term", raft.term().0, bounds.max_term + 1),
            ("log", raft.log().last().index.0, bounds.max_index().0 + bounds.max_term),
            ("number of heartbeat rounds", raft.reads().map_or(0, |reads| reads.round.0), rounds),
        ];
        let (what, size, _) =
            sizes.into_iter().find(|(_, size, limit)| self.judges_growth() && size > limit)?;
        let label = Label(raft.id(), event);
        let why = format!("the {what} of {} grows to {size} and beyond, last by `{label}`", raft.id());
        Some(StepViolation { property: property::NO_GROWTH, why })
    }

    fn judges_growth(&self) -> bool {
        self.reports_growth && self.focus.is_none_or(|focus| focus.name == property::NO_GROWTH)
    }

    /// Returns `server` with its core recovered from disk, which means without unsynced writes. A restart must preserve
    /// all of this state.
    fn synced(&self, server: &Server) -> Server {
        let (raft, _) = Raft::recover(Arc::clone(&self.restart_config), server.disk.clone());
        Server { raft, ..server.clone() }
    }

    /// Returns the events that can happen to the server now, except messages and faults: timeouts, client requests,
    /// finished disk writes and so on.
    pub fn armed(&self, server: &Server) -> Vec<Tick> {
        if server.violation.is_some() {
            return Vec::new();
        }
        let leads = server.raft.is_leader();
        let runs = |timer| server.raft.timers().contains(&timer);
        let Clock { now, stopped, .. } = server.clock;
        let has_clock = self.bounds.lease().is_some() && !stopped;
        let has_term = self.bounds.allows_election_after(server.raft.term());
        // Clients and operators may ask any server, and every election timer runs out. A correct core does nothing if it
        // is not the leader, or may not start an election.
        let armed = [
            (Tick::Election, runs(Timer::Election) && has_term),
            (Tick::Heartbeat, leads && self.bounds.max_heartbeats > 0),
            (Tick::Retry, leads && self.bounds.max_retries > 0),
            (Tick::RetryUnsent, server.ghosts.has_unsent),
            (Tick::Contact, runs(Timer::LeaderContact) && self.bounds.lease().is_none()),
            (Tick::Quorum, runs(Timer::Quorum)),
            (Tick::Abandon, runs(Timer::Transfer)),
            (Tick::Compact, self.bounds.max_compactions > 0 && server.raft.can_compact(server.applied)),
            (Tick::Propose, self.bounds.max_proposals > 0),
            (Tick::Clock, has_clock && now < self.bounds.max_ticks),
            (Tick::Sync, !server.is_synced()),
            (Tick::Grant, self.bug() == Some(HostBug::VoteCheckTornFromGrant) && server.postponed.is_some()),
        ];
        let armed = armed.into_iter().filter_map(|(tick, on)| on.then_some(tick));
        // The election that a transfer starts needs a term within the bounds.
        let may_transfer = has_term && self.bounds.max_transfers > 0;
        let transfers = self.bounds.ids().filter(|_| may_transfer).map(Tick::Transfer);
        // Offer one read for each index that could be the last acknowledged one. `budgets.rs` allows only the read with
        // the true index.
        let may_read = self.bounds.max_reads > 0;
        let known = std::iter::once(0).chain(self.known.clone()).filter(|_| may_read);
        let reads = known.map(|known| Tick::Read(Index(known)));
        let resends = self.resends(server).into_iter().map(Tick::Resend);
        armed
            .chain(transfers)
            .chain(self.changes(server).map(Tick::Change))
            .chain(resends)
            .chain(reads)
            .collect()
    }

    /// Returns the indexes of the commands in a leader's log that a client may retry. A command that is in the log
    /// twice is listed once, by its first index.
    fn resends(&self, server: &Server) -> Vec<Index> {
        if self.bounds.max_resends == 0 || !server.raft.is_leader() {
            return Vec::new();
        }
        let observed = server.observed();
        let entries = observed.entries();
        let is_first = |(at, entry): &(usize, &Entry)| {
            matches!(entry.payload, Payload::Command(_))
                && entries[..*at].iter().all(|before| before.payload != entry.payload)
        };
        entries.iter().enumerate().filter(is_first).map(|(_, entry)| entry.id.index).collect()
    }

    /// Returns the configuration changes that a leader would accept now. With `bounds.unreduced`, also returns those
    /// that the server would refuse, even if it is not the leader.
    ///
    /// A removed server rejoins only in an unreduced world. The leader starts with fresh progress for it, and old
    /// replies that count as dead can take effect again (see `dead.rs`).
    fn changes<'a>(&'a self, server: &'a Server) -> impl Iterator<Item = Reconfiguration> + 'a {
        let raft = &server.raft;
        let asks_all = self.bounds.unreduced;
        let may = self.bounds.max_config_changes > 0 && (raft.is_leader() || asks_all);
        let was_removed = |id: NodeId| {
            !self.bounds.unreduced
                && raft.membership().standing(id) == Standing::NonMember
                && (self.initial_voters.contains(id)
                    || configurations(server).any(|then| then.standing(id) != Standing::NonMember))
        };
        let all = self.bounds.ids().filter(move |id| may && !was_removed(*id));
        let all = all.flat_map(Reconfiguration::all_of);
        // In a cluster of two, keeping one server equals removing the other. Offer only one of the two changes.
        let named_once = |requested: &Reconfiguration| {
            !matches!(requested, Reconfiguration::KeepOnly(_))
                || self.way == Some(Weakening::Rule(Rule::OneServerAtATime))
        };
        let is_possible =
            move |requested: &Reconfiguration| asks_all || raft.check_change(&requested.change()).is_ok();
        all.filter(named_once).filter(is_possible)
    }

    /// Returns the faults that can happen to the server now.
    pub fn faults(&self, server: &Server) -> Vec<Fault> {
        if server.violation.is_some() {
            return Vec::new();
        }
        let of = server.writing.as_ref().map_or(0, |batch| batch.writes().len());
        let crashes = (0..=of).map(|keep| Fault::Crash { keep, of }).filter(|_| self.bounds.max_crashes > 0);
        let added = self.bug().and_then(|bug| fault_of(bug, server)).filter(|_| self.bounds.max_faults > 0);
        crashes.chain(added).collect()
    }

    fn bug(&self) -> Option<HostBug> {
        match self.way {
            Some(Weakening::HostBug(bug)) => Some(bug),
            _ => None,
        }
    }
}

/// Returns whether a leader has new entries for a follower, and relies on its retry timer to send them.
fn has_unsent(before: &Server, event: &Event, raft: &Raft, done: &StepOutput) -> bool {
    let (was, last) = (&before.raft, raft.log().last());
    let is_sent = |peer| {
        let sends = |body: &Body| matches!(body, Body::AppendEntries { entries, .. } if !entries.is_empty());
        done.sent.iter().any(|(to, message)| *to == peer && sends(&message.body))
    };
    let is_unsent = |peer| {
        let is_new = was.log().last() != last || was.progress(peer) != raft.progress(peer);
        let lacks = |next| next > raft.log().base().index && next <= last.index;
        is_new && raft.progress(peer).is_some_and(|progress| lacks(progress.next_index)) && !is_sent(peer)
    };
    let has_fired = matches!(event, Event::Tick(Tick::Retry | Tick::RetryUnsent));
    raft.is_leader() && (before.ghosts.has_unsent && !has_fired || raft.peers().any(is_unsent))
}

/// Returns the fault that a host bug can cause in the server's current state.
fn fault_of(bug: HostBug, server: &Server) -> Option<Fault> {
    let writing = server.writing.as_ref().map_or(&[][..], Effects::writes);
    let unsynced_entries = writing.iter().any(|write| matches!(write, Write::Log { .. }));
    let unsynced_snapshot = writing.iter().any(|write| matches!(write, Write::Snapshot(_)));
    let (fault, possible) = match bug {
        HostBug::CorruptTailTruncated => (Fault::Corrupt, !server.disk.log.entries().is_empty()),
        HostBug::WipedServerReturns => (Fault::Wipe, server.disk != Durable::default()),
        HostBug::TruncateAppendTorn => (Fault::Tear, server.postponed.is_some()),
        HostBug::WriteErrorSwallowed => (Fault::FailWrite, !server.is_synced()),
        HostBug::RewriteAfterError => (Fault::FailWrite, server.raft.is_leader() && unsynced_entries),
        HostBug::CompactedBeforeSnapshot => (Fault::Tear, unsynced_snapshot),
        HostBug::ClockStopsInPause => (Fault::Pause, !server.clock.stopped),
        HostBug::ApplyErrorSwallowed => {
            (Fault::FailApply, server.machine.as_ref().is_some_and(|machine| !machine.is_failing()))
        }
        _ => return None,
    };
    possible.then_some(fault)
}

/// Maximum number of core inputs and disk batches that one event may cause before it counts as an endless loop. A
/// correct core needs one of each for each write.
const PARTS_MAX: u32 = 100;

/// A step in progress.
struct Step<'a> {
    actor: &'a ServerActor,
    server: Server,
    done: StepOutput,
    /// Number of core inputs plus disk batches in this step so far, counted to detect an endless loop.
    parts: u32,
    /// First violation found during this step: a broken contract between core and host, or endless growth.
    broken: Option<StepViolation>,
}

impl Step<'_> {
    fn handle(&mut self, event: &Event) {
        match event {
            Event::Deliver { from, message } => self.deliver(*from, message.clone()),
            Event::Tick(Tick::Election) => self.step(Input::Timeout(Timer::Election), None),
            Event::Tick(Tick::Heartbeat) => self.step(Input::Timeout(Timer::Heartbeat), None),
            Event::Tick(Tick::Retry | Tick::RetryUnsent) => self.step(Input::Timeout(Timer::Retry), None),
            Event::Tick(Tick::Contact) => self.step(Input::Timeout(Timer::LeaderContact), None),
            Event::Tick(Tick::Quorum) => self.step(Input::Timeout(Timer::Quorum), None),
            Event::Tick(Tick::Transfer(to)) => self.step(Input::Transfer(*to), None),
            Event::Tick(Tick::Abandon) => self.step(Input::Timeout(Timer::Transfer), None),
            Event::Tick(Tick::Change(requested)) => self.step(Input::Reconfigure(requested.change()), None),
            Event::Tick(Tick::Compact) => self.compact(),
            Event::Tick(Tick::Propose) => self.propose(),
            Event::Tick(Tick::Resend(place)) => self.resend(*place),
            Event::Tick(Tick::Read(Index(known))) => self.step(Input::Read(ReadId(*known)), None),
            Event::Tick(Tick::Clock) => self.clock(),
            Event::Tick(Tick::Sync) => self.sync(),
            Event::Tick(Tick::Grant) => self.grant(),
            Event::Fault(fault) => self.fail(*fault),
        }
        let is_event = *event != Event::Tick(Tick::Clock);
        if is_event && self.actor.bug() == Some(HostBug::NowSampledBeforeReceive) {
            self.server.clock.sampled = self.server.clock.now;
        }
        self.start_write();
        // The queue must agree with `writing`: real servers rely on it alone to know whether the disk is busy.
        let Server { queue, writing, .. } = &self.server;
        let is_busy = queue.is_writing() || queue.waiting().is_some();
        assert_eq!(is_busy, writing.is_some(), "the disk queue is wrong about whether the disk is busy");
        // Recording leadership once per event is enough: no single event both elects a leader and deposes it.
        self.server.ghosts.note_leadership(&self.server.raft);
    }

    fn deliver(&mut self, from: NodeId, mut message: Message) {
        if let Some(bug) = self.actor.bug() {
            bug.corrupt_message(&self.server.raft, &mut message);
            if bug.postpones(from, &self.server.raft, &message) {
                self.server.postponed = Some((from, message));
                return;
            }
            if bug == HostBug::TruncateAppendTorn {
                let replaces = host_bug::replaces(&self.server.disk, &message);
                self.server.postponed = replaces.then(|| (from, message.clone()));
            }
        }
        self.receive(from, message);
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        let heard = (from, message.clone());
        self.step(Input::Receive { from, message }, Some(&heard));
    }

    /// Grants a vote that a host bug checked earlier, even if this server's log has grown since.
    fn grant(&mut self) {
        let Some((from, mut message)) = self.server.postponed.take() else { return };
        if let Body::RequestVote { last, .. } = &mut message.body {
            *last = self.server.raft.log().last().max(*last);
        }
        self.receive(from, message);
    }

    fn propose(&mut self) {
        let (next, end) = (self.server.proposed + 1, self.server.raft.log().last());
        let value = state_machine::value(self.server.raft.id(), next);
        self.step(Input::Propose(value), None);
        if self.server.raft.log().last() != end {
            self.server.proposed = next;
        }
    }

    /// Takes a snapshot and compacts the log. In the model, a snapshot consists of the applied entries, which are in
    /// the log and in the previous snapshot.
    fn compact(&mut self) {
        let through = self.server.applied;
        let observed = self.server.observed();
        let entries = observed.entries();
        let applied = entries.len().min(usize::try_from(through.0).unwrap_or(usize::MAX));
        let state = snapshot::encode(&entries[..applied]).into();
        self.step(Input::Compact { through, state }, None);
    }

    /// Proposes the command at index `place` of the log again, as a client that retries does. To Raft, a retry is a
    /// command like any other.
    fn resend(&mut self, place: Index) {
        let entries = self.server.observed().entries().into_owned();
        let entry = entries.into_iter().find(|entry| entry.id.index == place);
        if let Some(Payload::Command(command)) = entry.map(|entry| entry.payload) {
            self.step(Input::Propose(command), None);
        }
    }

    /// Advances the clock by one tick, and fires the leader-contact timer if it is due.
    ///
    /// A real timer may fire later. That has the same effect as a vote request that arrives later, which the network
    /// already allows.
    fn clock(&mut self) {
        self.server.clock.now += 1;
        if self.server.clock.now == self.server.clock.due {
            self.server.clock.due = 0;
            self.step(Input::Timeout(Timer::LeaderContact), None);
        }
    }

    /// Gives the disk its next batch, if it is free and something waits. A batch without writes is finished at once.
    fn start_write(&mut self) {
        while let Some(batch) = self.server.queue.next_batch() {
            if !batch.writes().is_empty() || self.goes_on_for_ever(&batch) {
                self.server.writing = Some(batch);
                return;
            }
            self.server.queue.finish();
            self.persist(batch);
        }
    }

    /// Finishes the batch that the disk is writing.
    fn sync(&mut self) {
        if let Some(batch) = self.server.writing.take() {
            self.server.queue.finish();
            self.persist(batch);
        }
    }

    fn fail(&mut self, fault: Fault) {
        match fault {
            Fault::Crash { keep, .. } => {
                let batch = self.server.writing.take().unwrap_or_default();
                batch.writes().iter().take(keep).for_each(|write| self.write(write));
            }
            Fault::Tear if self.actor.bug() == Some(HostBug::CompactedBeforeSnapshot) => self.tear_snapshot(),
            Fault::Tear => {
                if let Some((_, Message { body: Body::AppendEntries { prev, .. }, .. })) =
                    &self.server.postponed
                {
                    self.server.disk.log.replace_after(prev.index, &[]);
                }
            }
            Fault::Corrupt => {
                let end = self.server.disk.log.last().index.prev();
                self.server.disk.log.replace_after(end, &[]);
            }
            Fault::Wipe => self.server.disk = Durable::default(),
            Fault::FailWrite => return self.fail_write(),
            Fault::Pause => {
                self.server.clock.stopped = true;
                return;
            }
            Fault::FailApply => return self.server.machine.iter_mut().for_each(StateMachine::fail),
        }
        self.restart();
    }

    /// Writes what is on disk if the server crashes after it compacted its log, but before it wrote the snapshot that
    /// replaces the compacted entries.
    fn tear_snapshot(&mut self) {
        for write in self.server.writing.take().unwrap_or_default().writes() {
            if let Write::Snapshot(snapshot) = write {
                return self.server.disk.log.compact(snapshot.last);
            }
            self.write(write);
        }
    }

    /// Handles a failed write as a faulty host does: it either ignores the error, or drops the entries and reuses
    /// their indexes.
    fn fail_write(&mut self) {
        let batch = self.server.writing.take().unwrap_or_default();
        self.server.queue.finish();
        if self.actor.bug() == Some(HostBug::RewriteAfterError) {
            self.server.queue = DiskQueue::default();
            self.server.raft.forget_after(self.server.disk.log.last().index);
        } else {
            let Ok(outbox) = batch.persist(|_| Ok::<(), Infallible>(()));
            self.release(outbox);
        }
    }

    fn restart(&mut self) {
        let committed = self.server.raft.commit();
        let config = Arc::clone(&self.actor.restart_config);
        let (raft, effects) = Raft::recover(config, self.server.disk.clone());
        let step = CoreStep::new(None, &raft, &effects);
        self.broken = property::broken_interface(self.actor.focus, &step);
        self.server.raft = raft;
        (self.server.writing, self.server.queue) = (None, DiskQueue::default());
        self.server.ghosts.committed_in.truncate(self.server.ghosts.applied.len());
        self.server.clock.due = 0;
        self.restart_contact(&effects.restart);
        self.server.postponed = None;
        self.restart_machine(committed);
        let Ok(outbox) = effects.persist(|_| Ok::<(), Infallible>(()));
        if let Some(snapshot) = outbox.restored {
            self.restore(&snapshot);
        }
        if self.actor.bug() == Some(HostBug::RestartAppliesLog) {
            self.server.raft.assume_committed();
            let all = self.server.raft.log().entries().to_vec();
            self.apply(&all);
        }
    }

    /// Replaces the state machine with an empty one, as a restart does. The core then passes it the committed entries
    /// again. `committed` is the commitIndex before the restart, which one host bug mistakes for lastApplied.
    fn restart_machine(&mut self, committed: Index) {
        let kept = self.server.machine.take();
        self.server.machine = match self.actor.bug() {
            Some(HostBug::EffectsOutliveApplied) => kept.map(|machine| machine.effects_alone()),
            _ => self.actor.machine(),
        };
        self.server.applied = match self.actor.bug() {
            Some(HostBug::CommittedTakenForApplied) => committed,
            _ => Index(0),
        };
    }

    /// Restores the state machine from a snapshot, including its session table.
    fn restore(&mut self, snapshot: &Snapshot) {
        self.server.restore(snapshot, self.actor.machine(), self.actor.bug());
    }

    fn apply(&mut self, entries: &[Entry]) {
        self.server.apply(entries, self.actor.bug());
    }

    /// Passes `input` to the core and carries out the effects. A host bug may then inject acknowledgements.
    fn step(&mut self, input: Input, heard: Option<&(NodeId, Message)>) {
        let before = self.actor.bug().map(|bug| (bug, self.server.raft.clone()));
        self.step_core(input);
        if let Some((bug, before)) = before {
            self.inject_acknowledgements(bug, &before, heard);
        }
    }

    /// Delivers acknowledgements that were never sent, if a host bug makes the leader believe in them.
    fn inject_acknowledgements(&mut self, bug: HostBug, before: &Raft, heard: Option<&(NodeId, Message)>) {
        let message = heard.map(|(_, message)| message);
        let Some(forged) = bug.injected_reply(before, &self.server.raft, message) else { return };
        let from_all = !before.is_leader();
        let peers: Vec<_> = self.server.raft.peers().collect();
        for peer in peers.into_iter().filter(|peer| from_all || heard.is_some_and(|(from, _)| from == peer)) {
            let body = Body::AppendReply { answer: forged, round: Round::default(), promise: Span(0) };
            let message = Message { term: self.server.raft.term(), body };
            self.step_core(Input::Receive { from: peer, message });
        }
    }

    /// Counts one more core input or disk batch for this event. Returns whether there were so many that only an endless
    /// repetition can explain it, which is then a violation of [`NO_GROWTH`](property::NO_GROWTH).
    fn goes_on_for_ever(&mut self, what: &dyn fmt::Debug) -> bool {
        self.parts += 1;
        if self.parts > PARTS_MAX {
            self.report_growth(format!("an event at {} never ends: {what:?}", self.server.raft));
        }
        self.parts > PARTS_MAX
    }

    fn report_growth(&mut self, why: String) {
        if self.actor.judges_growth() {
            self.broken.get_or_insert(StepViolation { property: property::NO_GROWTH, why });
        }
    }

    /// Passes `input` to the core, with the time that the host believes it is, and carries out the effects.
    fn step_core(&mut self, input: Input) {
        if self.goes_on_for_ever(&input) {
            return;
        }
        let Clock { now, sampled, .. } = self.server.clock;
        let samples_early = self.actor.bug() == Some(HostBug::NowSampledBeforeReceive);
        let now = Time(u64::from(if samples_early { sampled } else { now }));
        let raft = &mut self.server.raft;
        let (before, given) = (raft.clone(), input.clone());
        let effects = raft.step(now, input);
        let step = CoreStep::new(Some((&before, &given)), raft, &effects);
        let broken = property::broken_interface(self.actor.focus, &step);
        self.broken = self.broken.take().or(broken);
        self.carry_out_effects(effects);
    }

    /// Sends the messages that need not wait for the disk. The other effects are carried out now if the disk is atomic.
    /// Otherwise they happen in the order of real servers ([`DiskQueue`]).
    fn carry_out_effects(&mut self, mut effects: Effects) {
        let early = effects.take_at_once();
        self.send(early);
        self.restart_contact(&effects.restart);
        // In the model, timers may fire at any time, and a client whose request is refused asks another server.
        effects.restart.clear();
        effects.refused.clear();
        effects.answer = None;
        effects.ignored = None;
        if self.actor.bounds.disk == Disk::Atomic {
            self.persist(effects);
        } else {
            let has_to_wait = !effects.writes().is_empty() || self.server.queue.is_writing();
            let early = self.actor.bug().filter(|_| has_to_wait).map(|bug| (bug, effects.clone()));
            let outbox = self.server.queue.release_or_keep(effects);
            self.release(outbox);
            if let Some((bug, effects)) = early {
                self.release_early(bug, effects);
            }
        }
    }

    /// Restarts the leader-contact timer if `restart` names it and the server has a clock.
    ///
    /// The timer runs for the minimum election timeout, and at least as long as the server's lease promise.
    fn restart_contact(&mut self, restart: &[Timer]) {
        let raft = &self.server.raft;
        let lease = raft.config().lease().or(self.actor.bounds.lease());
        if let Some(lease) = lease.filter(|_| restart.contains(&Timer::LeaderContact)) {
            let ticks = u32::try_from(lease.promise.max(raft.promise()).0).unwrap_or(u32::MAX);
            self.server.clock.due = self.server.clock.now.saturating_add(ticks);
        }
    }

    /// Sends messages or confirms writes before the disk has synced, if `bug` makes that mistake.
    fn release_early(&mut self, bug: HostBug, effects: Effects) {
        let is_confirmed = bug.confirms_early(effects.writes());
        let Ok(outbox) = effects.persist(|_| Ok::<(), Infallible>(()));
        let early = outbox.messages.into_iter().filter(|(_, message)| bug.leaves_early(message)).collect();
        self.send(early);
        if let Some(persisted) = outbox.persisted.filter(|_| is_confirmed) {
            self.step_core(Input::Persisted(persisted));
        }
    }

    fn persist(&mut self, effects: Effects) {
        let Ok(outbox) = effects.persist(|writes| {
            for write in writes {
                self.write(write);
            }
            Ok::<(), Infallible>(())
        });
        self.release(outbox);
    }

    /// Applies a write to the disk, as recovery would replay it. A host bug may change or drop the write.
    fn write(&mut self, write: &Write) {
        let written = match self.actor.bug() {
            Some(bug) => bug.disk_write(write),
            None => Some(write.clone()),
        };
        if let Some(write) = written {
            let before = self.server.disk.clone();
            self.server.disk.apply(&write);
            if self.server.disk == before && self.actor.bug().is_none() {
                self.report_growth(format!("{} rewrites data already on disk: {write}", self.server.raft));
            }
            self.done.written.push(write);
        }
    }

    fn release(&mut self, outbox: Outbox) {
        self.send(outbox.messages);
        if let Some(snapshot) = outbox.restored {
            self.restore(&snapshot);
        }
        let bug = self.actor.bug();
        let (mut reads, answers_first) = (outbox.reads, bug == Some(HostBug::AnswersBeforeApply));
        if answers_first {
            self.answer(std::mem::take(&mut reads));
        }
        let (applied, skips) = (self.server.applied, bug == Some(HostBug::CommittedTakenForApplied));
        let new_entries: Vec<_> =
            outbox.committed.into_iter().filter(|entry| !skips || entry.id.index > applied).collect();
        self.apply(&new_entries);
        self.answer(reads);
        if let Some(persisted) = outbox.persisted {
            self.step_core(Input::Persisted(persisted));
        }
    }

    fn answer(&mut self, reads: Vec<ReadAt>) {
        for read in reads {
            self.server.answer(read);
        }
    }

    fn send(&mut self, messages: Vec<(NodeId, Message)>) {
        for (to, mut message) in messages {
            if let Some(bug) = self.actor.bug() {
                bug.forge_message(&self.server.raft, &mut message);
            }
            self.done.sent.push((to, message));
        }
    }
}

/// Returns the configurations in the server's log and in its snapshot.
fn configurations(server: &Server) -> impl Iterator<Item = Arc<Membership>> {
    let in_log = server.raft.log().changes().map(|(_, members)| Arc::clone(members));
    let below = server.raft.snapshot().map(|snapshot| snapshot::memberships(&snapshot.state));
    below.unwrap_or_default().into_iter().chain(in_log)
}

/// Name of the stateright choice that injects faults.
const FAULT: &str = "fault";

/// Returns the server that an actor represents. stateright counts actors from 0, Raft names servers from 1.
pub fn node(id: Id) -> NodeId {
    NodeId(usize::from(id) as u64 + 1)
}

/// Returns the actor that represents a server.
pub fn actor_id(node: NodeId) -> Id {
    Id::from(usize::try_from(node.0).unwrap_or(usize::MAX).wrapping_sub(1))
}

impl ServerActor {
    /// Handles an event, and passes the resulting messages, timers and possible faults to stateright through `out`.
    ///
    /// Sets timers and choices only when they change, and touches the state only when it changes. The checker can
    /// then recognise an event without effect.
    fn handle(&self, state: &mut Cow<Server>, event: &Event, out: &mut Out<Self>) {
        let (after, done) = self.react(state, event);
        for (to, message) in done.sent {
            out.send(actor_id(to), message);
        }
        let is_changed = after != **state;
        if !is_changed && matches!(event, Event::Deliver { .. }) {
            return;
        }
        let (was, now) = (self.armed(state), self.armed(&after));
        let fired = |tick: &Tick| *event == Event::Tick(*tick);
        for tick in now.iter().filter(|tick| !was.contains(tick) || fired(tick)) {
            out.set_timer(*tick, model_timeout());
        }
        for tick in was.iter().filter(|tick| !now.contains(tick) && !fired(tick)) {
            out.cancel_timer(*tick);
        }
        let faults = self.faults(&after);
        if faults != self.faults(state) || matches!(event, Event::Fault(_)) {
            out.choose_random(FAULT, faults);
        }
        if is_changed {
            *state.to_mut() = after;
        }
    }
}

impl Actor for ServerActor {
    type Msg = Message;
    type Timer = Tick;
    type State = Server;
    type Storage = ();
    type Random = Fault;

    fn on_start(&self, _id: Id, _storage: &Option<()>, out: &mut Out<Self>) -> Server {
        let server = self.start();
        self.armed(&server).into_iter().for_each(|tick| out.set_timer(tick, model_timeout()));
        out.choose_random(FAULT, self.faults(&server));
        server
    }

    fn on_msg(&self, _id: Id, state: &mut Cow<Server>, src: Id, message: Message, out: &mut Out<Self>) {
        self.handle(state, &Event::Deliver { from: node(src), message }, out);
    }

    fn on_timeout(&self, _id: Id, state: &mut Cow<Server>, tick: &Tick, out: &mut Out<Self>) {
        self.handle(state, &Event::Tick(*tick), out);
    }

    fn on_random(&self, _id: Id, state: &mut Cow<Server>, fault: &Fault, out: &mut Out<Self>) {
        self.handle(state, &Event::Fault(*fault), out);
    }

    fn name(&self) -> String {
        self.config.id().to_string()
    }
}
