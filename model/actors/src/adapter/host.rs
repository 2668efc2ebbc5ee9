//! The host of the model: it passes an event to the core's `Driver`, and carries out the output on a simulated disk,
//! network and state machine. The order of all this is the driver's, as in real servers.

use std::convert::Infallible;

use raftlab_common::sort::sort_short_by_key;
use raftlab_core::{
    Apply, Batch, Body, Effects, Index, Input, Message, Output, Payload, Raft, ServerId, Time,
    Timer, Write,
};

use super::{ServerActor, StepOutput};
use crate::bounds::Disk;
use crate::event::{Event, Tick};
use crate::host_bug::{self, HostBug};
use crate::open_reads::OpenReads;
use crate::passed::{Case, settings};
use crate::property::{self, CoreStep};
use crate::server::{Clock, Group, Server, StepViolation};
use crate::{snapshot, state_machine};

/// Maximum number of core inputs that one event may cause before it counts as an endless loop. A correct core needs one
/// for each write.
const INPUTS_MAX: u32 = 100;

/// A server's reaction to one event, while it is in progress. It can take several steps of the core.
pub(super) struct Reaction<'a> {
    pub(super) actor: &'a ServerActor,
    pub(super) server: &'a mut Server,
    pub(super) output: StepOutput,
    /// Number of core inputs in this step so far, counted to detect an endless loop.
    inputs: u32,
    /// First violation of the contract between core and host during this step.
    pub(super) violation: Option<StepViolation>,
    /// Name of the property that is being checked right now.
    pub(super) checking: Option<&'static str>,
}

/// Events as inputs of the core.
impl<'a> Reaction<'a> {
    pub(super) fn new(actor: &'a ServerActor, server: &'a mut Server) -> Reaction<'a> {
        Reaction {
            actor,
            server,
            output: StepOutput::default(),
            inputs: 0,
            violation: None,
            checking: None,
        }
    }

    /// Passes `event` to the driver, and carries out the output unless the host waits for another input of a group.
    pub(super) fn handle(&mut self, event: &Event) {
        let is_in_group = self.server.group != Group::None;
        let driver_before = is_in_group.then(|| self.server.driver.clone());

        match event {
            Event::Deliver { from, message } => self.deliver(*from, message.clone()),
            Event::Tick(tick) => self.tick(*tick),
            Event::Fault(fault) => self.fail(*fault),
        }

        // Count the input towards the group only if it has changed the driver. If every delivery counted, it would
        // always change the server's state, and no message would ever be dead.
        if driver_before.is_some_and(|before| before != self.server.driver) {
            self.server.group = match self.server.group {
                Group::Empty => Group::Started,
                Group::Started | Group::None => Group::None,
            };
        }
        if self.server.group == Group::None {
            self.carry_out();
        }

        // With this bug, the host reads its clock now, and uses that time for its next event.
        let is_clock_tick = *event == Event::Tick(Tick::Clock);
        if !is_clock_tick && self.actor.bug() == Some(HostBug::NowSampledBeforeReceive) {
            self.server.clock.sampled = self.server.clock.now;
        }
        self.finish();
    }

    /// Checks the driver after an event, and brings the server into the form in which states are compared.
    fn finish(&mut self) {
        let Server {
            driver,
            writing,
            received,
            ..
        } = &mut *self.server;

        assert_eq!(
            driver.writing(),
            writing.as_ref().map(Batch::writes),
            "driver and disk disagree"
        );

        driver.order_by_receiver();
        received.drop_unless_incoming(driver.raft());

        // Recording leadership once per event is enough: no single event both elects a leader and deposes it.
        self.server.note_leadership();
    }

    fn tick(&mut self, tick: Tick) {
        match tick {
            Tick::Election => self.step(Input::Timeout(Timer::Election)),
            Tick::Heartbeat => self.step(Input::Timeout(Timer::Heartbeat)),
            Tick::Retry => self.retry(),
            Tick::RetryOne(follower) => self.step(Input::Timeout(Timer::Retry(follower))),
            Tick::Announce => self.step(Input::Timeout(Timer::Commit)),
            Tick::Contact => self.step(Input::Timeout(Timer::LeaderContact)),
            Tick::Quorum => self.step(Input::Timeout(Timer::Quorum)),
            Tick::Transfer(to) => self.step(Input::Transfer(to)),
            Tick::Abandon => self.step(Input::Timeout(Timer::Transfer)),
            Tick::Change(requested) => {
                let change = requested.passed_to(self.server.raft());
                self.step(Input::Reconfigure(change));
            }
            Tick::Compact => self.compact(),
            Tick::Store => self.store(),
            Tick::FailSnapshot => self.fail_snapshot(),
            Tick::Propose => self.propose(),
            Tick::Resend(index) => self.resend(index),
            Tick::Read(known) => self.step(Input::Read(self.server.new_read_id(known))),
            Tick::Clock => self.clock(),
            Tick::Sync => self.sync(),
            Tick::Group => self.server.group = Group::Empty,
            Tick::Grant => self.grant(),
        }
    }

    /// Passes a message to the core, after a host bug has had its chance to change or postpone it.
    fn deliver(&mut self, from: ServerId, mut message: Message) {
        self.actor.delivered.note(&message.body);
        if let Some(bug) = self.actor.bug() {
            bug.corrupt_message(self.server.raft(), &mut message);
            if bug.postpones(from, self.server.raft(), &message) {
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

    fn receive(&mut self, from: ServerId, message: Message) {
        let Some(bug) = self.actor.bug() else {
            self.step(Input::Receive { from, message });
            return;
        };

        let before = self.server.raft().clone();
        let heard = (from, message.clone());
        self.step(Input::Receive { from, message });
        self.inject_acknowledgements(bug, &before, Some(&heard));
    }

    /// Takes the snapshot that the driver has asked for, or else one of all applied entries, and compacts the log.
    fn compact(&mut self) {
        let through = self.server.saving.take().unwrap_or(self.server.applied);
        self.step(snapshot::take(self.server.raft(), through));
    }

    /// Fires the retry timers of all followers. A retry changes hardly any state, so this also stands for the retry of
    /// a single follower: that is taken to be the same as retrying all of them and losing the other messages.
    fn retry(&mut self) {
        let timers = self
            .server
            .raft()
            .timers()
            .filter(|timer| matches!(timer, Timer::Retry(_)));
        for timer in timers.collect::<Vec<_>>() {
            self.step(Input::Timeout(timer));
        }
    }

    /// Grants a vote that a host bug checked earlier, even if this server's log has grown since.
    fn grant(&mut self) {
        let Some((from, mut message)) = self.server.postponed.take() else {
            return;
        };
        if let Body::RequestVote { last, .. } = &mut message.body {
            *last = self.server.raft().log().last().max(*last);
        }
        self.receive(from, message);
    }

    fn propose(&mut self) {
        let number = self.server.proposed + 1;
        let last_before = self.server.raft().log().last();
        let value = state_machine::value(self.server.raft().id(), number);
        self.step(Input::Propose(value));

        // A proposal that the core refuses must leave the server as it was.
        if self.server.raft().log().last() != last_before {
            self.server.proposed = number;
        }
    }

    /// Proposes the command at `index` of the log again, as a client that retries does. To Raft, a retry is a
    /// command like any other.
    fn resend(&mut self, index: Index) {
        let entries = self.server.observed().entries().into_owned();
        let entry = entries.into_iter().find(|entry| entry.id.index == index);
        if let Some(Payload::Command(command)) = entry.map(|entry| entry.payload) {
            self.step(Input::Propose(command));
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
            self.step(Input::Timeout(Timer::LeaderContact));
        }
    }

    /// Finishes the batch that the disk is writing.
    fn sync(&mut self) {
        let Some(batch) = self.server.writing.take() else {
            return;
        };
        let before = self
            .actor
            .bug()
            .map(|bug| (bug, self.server.raft().clone()));

        let Ok(confirmation) = batch.write(|writes| {
            for write in writes {
                self.write(write);
            }
            Ok::<(), Infallible>(())
        });
        self.step(confirmation);

        if let Some((bug, before)) = before {
            self.inject_acknowledgements(bug, &before, None);
        }
    }

    /// Stores the oldest chunk that waits for the disk.
    fn store(&mut self) {
        if let Some(stored) = self.server.received.store() {
            self.step(stored);
        }
    }

    /// Gives up the snapshot that the server is storing, or else the one that it is taking.
    fn fail_snapshot(&mut self) {
        if let Some(failed) = self.server.received.fail() {
            self.step(failed);
        } else if self.server.saving.take().is_some() {
            self.server.driver.snapshot_failed();
        }
    }

    /// Passes `input` to the driver, with the time that the host believes it is, and checks the step of the core.
    pub(super) fn step(&mut self, input: Input) {
        self.inputs += 1;
        assert!(
            self.inputs <= INPUTS_MAX,
            "{} never stops writing to its disk",
            self.server.raft().id()
        );

        let actor = self.actor;
        let now = self.now();

        // A step needs no check, and so no copy of the core, if it has passed before.
        let raft = self.server.raft();
        let case_of = |checks| Case::of("step", &(checks, settings(raft), raft, now, &input));
        let unchecked = actor
            .core_checks
            .map(case_of)
            .filter(|case| !case.has_passed());
        let origin = unchecked.map(|case| (case, raft.clone(), input.clone()));

        // The driver may join or delay the core's effects. Only the closure below sees them as the core returned them,
        // so it checks the step, and saves what is needed afterwards.
        let mut restarts_contact = false;
        let mut effects_for_bug = None;
        let mut read = OpenReads::asked_in(&input);
        self.server
            .driver
            .step_observed(now, input, |raft, effects| {
                if let Some((case, before, input)) = &origin
                    && self.violation.is_none()
                {
                    let step = CoreStep::new(Some((before, input)), now, raft, effects);
                    let properties = &actor.step_properties;
                    if property::keeps_interface(properties, &step, &mut self.checking) {
                        case.note_passed();
                    } else {
                        self.violation = property::broken_interface(
                            properties,
                            &actor.allowed,
                            &step,
                            &mut self.checking,
                        );
                    }
                }
                restarts_contact = effects.restart.contains(&Timer::LeaderContact);
                read = read.filter(|_| OpenReads::is_accepted(effects));
                effects_for_bug = actor.bug().map(|bug| (bug, Box::new(effects.clone())));
            });

        if let Some(id) = read {
            self.server.ghosts_mut().open_reads.open(id);
        }
        if restarts_contact {
            self.restart_contact();
        }
        if actor.bounds.disk == Disk::Buffered
            && let Some((bug, effects)) = effects_for_bug
        {
            self.release_early(bug, *effects);
        }
    }

    fn now(&self) -> Time {
        let Clock { now, sampled, .. } = self.server.clock;
        let samples_early = self.actor.bug() == Some(HostBug::NowSampledBeforeReceive);
        Time(u64::from(if samples_early { sampled } else { now }))
    }

    /// Restarts the leader-contact timer if the server has a clock.
    ///
    /// The timer runs for the minimum election timeout, and at least as long as the server's lease promise.
    pub(super) fn restart_contact(&mut self) {
        let raft = self.server.raft();
        let lease = raft.config().lease().or(self.actor.bounds.lease());
        if let Some(lease) = lease {
            let ticks = u32::try_from(lease.promise.max(raft.promise()).0).unwrap_or(u32::MAX);
            self.server.clock.due = self.server.clock.now.saturating_add(ticks);
        }
    }
}

/// The driver's output.
impl Reaction<'_> {
    /// Carries out what the driver asks for, until it asks for nothing more. An atomic disk finishes at once.
    pub(super) fn carry_out(&mut self) {
        loop {
            let inputs_before = self.inputs;
            let Output {
                messages,
                batch,
                apply,
                refused,
                chunks_to_send,
                chunks_to_store,
            } = self.server.driver.output();

            let id = self.server.raft().id();
            let chunks = chunks_to_send.iter().map(|chunk| snapshot::read(id, chunk));
            self.send(messages.into_iter().chain(chunks));
            self.apply(apply);

            // The client of a refused read would ask another server, which the model allows at any time.
            for id in refused {
                self.server.ghosts_mut().open_reads.close(id);
            }

            self.server.writing = self.server.writing.take().or(batch);
            self.server.received.add(chunks_to_store);
            if self.actor.bounds.disk == Disk::Atomic {
                self.sync();
                self.store();
            }

            // Stop if this pass gave the core no new input, such as the confirmation of a write: only an input can
            // cause more output.
            if self.inputs == inputs_before {
                break;
            }
        }
    }

    fn send(&mut self, messages: impl IntoIterator<Item = (ServerId, Message)>) {
        for (to, mut message) in messages {
            if let Some(bug) = self.actor.bug() {
                bug.forge_message(self.server.raft(), &mut message);
            }
            self.output.sent.push((to, message));
        }
    }

    fn apply(&mut self, mut work: Vec<Apply>) {
        let server = &mut *self.server;
        let bug = self.actor.bug();
        if bug == Some(HostBug::AnswersBeforeApply) {
            // Move the reads to the front.
            sort_short_by_key(&mut work, |apply| !matches!(apply, Apply::Read(_)));
        }

        let skips = bug == Some(HostBug::CommittedTakenForApplied);
        for apply in work {
            match apply {
                Apply::Restore(snapshot) => server.restore(&snapshot, self.actor.machine(), bug),
                Apply::Entry(entry) if skips && entry.id.index <= server.applied => {}
                Apply::Entry(entry) => server.apply(&[entry], bug),
                Apply::Read(read) => server.answer(read),
                Apply::TakeSnapshot(through) => server.saving = Some(through),
            }
        }
    }

    /// Applies a write to the disk, as recovery would replay it. A host bug may change or drop the write.
    pub(super) fn write(&mut self, write: &Write) {
        let written = match self.actor.bug() {
            Some(bug) => bug.disk_write(write),
            None => Some(write.clone()),
        };
        let Some(write) = written else { return };

        self.server.disk_mut().apply(&write);
        self.output.written.push(write);
    }
}

/// Host bugs.
impl Reaction<'_> {
    /// Delivers acknowledgements that were never sent, if a host bug makes the leader believe in them. `before` is the
    /// core before its latest step, and `heard` is the message that arrived in that step, if any, with its sender.
    fn inject_acknowledgements(
        &mut self,
        bug: HostBug,
        before: &Raft,
        heard: Option<&(ServerId, Message)>,
    ) {
        let message = heard.map(|(_, message)| message);
        let Some(forged) = bug.injected_reply(before, self.server.raft(), message) else {
            return;
        };

        // A new leader believes that all followers have replied. A server that was already leader believes this only of
        // the sender of the message.
        let is_from_all = !before.is_leader();
        let sender = heard.map(|(from, _)| *from);
        let peers: Vec<_> = self.server.raft().peers().collect();
        for peer in peers {
            if !is_from_all && sender != Some(peer) {
                continue;
            }
            let body = Body::append_reply(forged);
            let message = Message {
                term: self.server.raft().term(),
                body,
            };
            self.step(Input::Receive {
                from: peer,
                message,
            });
        }
    }

    /// Sends messages or confirms writes before the disk has synced, if `bug` makes that mistake.
    fn release_early(&mut self, bug: HostBug, effects: Effects) {
        let is_confirmed = bug.confirms_early(effects.writes());
        let has_to_wait = !effects.writes().is_empty() || self.server.writing.is_some();
        let Ok(outbox) = effects.persist(|_| Ok::<(), Infallible>(()));

        let messages = outbox.messages.into_iter();
        self.send(messages.filter(|(_, message)| has_to_wait && bug.leaves_early(message)));

        // The early confirmation is a step of the core, whose effects may leave early in turn.
        if is_confirmed && let Some(persisted) = outbox.persisted {
            let now = self.now();
            let mut next_effects = Effects::default();
            self.server
                .driver
                .confirm_early(now, persisted, |_, effects| next_effects = effects.clone());
            self.release_early(bug, next_effects);
        }
    }
}
