//! A schedule in progress: the drivers of all servers, with a clock, a network and disks that obey a [`Phase`].

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::hash::Hash;
use std::rc::Rc;

use raftlab_core::{
    Apply, Batch, Body, Driver, Index, Input, Message, Output, Raft, ServerId, Span, Time, Timer,
    Timing,
};
use smallvec::SmallVec;

use super::claims::must_serve;
use super::client::{Client, Member, Next};
use super::repeats::Repeats;
use super::stopwatch::Stopwatch;
use super::timeline::Timeline;
use super::{
    ELECTION, FIRST_PROPOSAL, HEARTBEAT, Length, PATIENCE, PROPOSAL, Phase, Request, Timeouts,
    WATCH,
};
use crate::open_reads::OpenReads;
use crate::passed::{Case, settings};
use crate::property::{BrokenGuarantee, CheckResult, CoreStep};
use crate::server::Server;
use crate::snapshot::{self, Received};

/// Number of deliveries at one moment after which the schedule reports an endless exchange of messages.
const DELIVERIES_MAX: u32 = 10_000;
/// Number of times that servers may wake up in one phase. More than that means that timers fire without end.
const WAKEUPS_MAX: u32 = 50_000;

/// Maximum number of moments from which a thread remembers the end of the phase.
const REMEMBERED_MAX: usize = 1 << 15;
/// Number of moments at the start of a phase at which a run asks whether another one has been there.
const LOOKUPS: usize = 4;

/// Hash of the faults of a phase, of the times of its end and its next proposal, and of a run at some moment of it.
type Moment = Case;

thread_local! {
    /// Cache from a moment of a phase to the run at the end of that phase. It pays off because most
    /// states of a search become equal after one round of heartbeats or one election.
    static REMEMBERED: RefCell<HashMap<Moment, Rc<Run>>> = RefCell::default();
}

/// A schedule in progress.
#[derive(Clone, Default, Hash)]
pub(super) struct Run {
    hosts: Vec<Host>,
    in_flight: VecDeque<(ServerId, ServerId, Message)>,
    /// Messages on a slow link. They arrive at the next multiple of [`HEARTBEAT`].
    delayed: Vec<(ServerId, ServerId, Message)>,
    /// Time in microseconds. All servers read the same clock.
    now: u64,
    /// Changes of roles and terms, with their times, if an explanation is wanted.
    timeline: Option<Timeline>,
    /// Receiver and index of each entry that has arrived. Recorded only with a timeline.
    arrived: Vec<(ServerId, Index)>,
    /// Number of messages that were sent on lossy links.
    at_risk: u32,
    /// The client for which the phase waits, if it has no fixed length.
    client: Option<Client>,
}

/// A server without its ghost variables, which would keep two runs from ever being equal.
#[derive(Clone, Hash)]
struct Host {
    driver: Driver,
    /// Batch that the disk is writing. Only a stalled disk does not finish at once.
    writing: Option<Batch>,
    received: Received,
    /// Last index that the state machine has applied.
    applied: Index,
    open_reads: OpenReads,
    /// Inputs that follow from earlier outputs.
    inputs: VecDeque<Input>,
    /// Retry timers that have fired in this phase, if it allows each of them only once.
    retried: Vec<Timer>,
    /// `None` unless the schedule checks the timers.
    stopwatch: Option<Stopwatch>,
}

impl Host {
    /// Creates the host for a server of the search, and starts its timers, which have had no deadlines so far. `first`
    /// is the first phase of the schedule.
    fn start(server: &Server, now: Time, first: &Phase) -> Host {
        let raft = server.raft();
        let election = match first.hasty {
            None => ELECTION,
            Some(hasty) if hasty == raft.id() => ELECTION / 2,
            Some(_) => 2 * ELECTION,
        };

        // The seed depends on the term too, so that the same server is not the first to time out in every state.
        let seed = (raft.term().0 << 32) | raft.id().0;
        let mut driver = server.driver.clone();
        driver.start_timers(now, timing(election), seed);

        // A snapshot that the server is taking is finished at once.
        let compaction = server.saving.map(|through| snapshot::take(raft, through));
        Host {
            driver,
            writing: server.writing.clone(),
            received: server.received.clone(),
            applied: server.applied,
            open_reads: server.ghosts.open_reads.clone(),
            inputs: compaction.into_iter().collect(),
            retried: Vec::new(),
            stopwatch: first
                .checks_timers
                .then(|| Stopwatch::start(timing(ELECTION), now, raft)),
        }
    }

    fn as_member(&self) -> Member<'_> {
        Member {
            raft: self.driver.raft(),
            applied: self.applied,
            has_open_read: !self.open_reads.is_empty(),
        }
    }

    fn runs_in(&self, phase: &Phase) -> bool {
        !phase.faults.is_stopped(self.driver.raft().id().0)
    }

    /// Returns whether a timer that is due may fire in this phase, and counts it if it is a retry.
    fn lets_fire(&mut self, timer: Timer, phase: &Phase) -> bool {
        match (phase.timeouts, timer) {
            (Timeouts::All, _) | (Timeouts::OneRetry, Timer::Commit) => true,
            (Timeouts::NoElection, _) => timer != Timer::Election,
            (Timeouts::OneRetry, Timer::Retry(_)) if !self.retried.contains(&timer) => {
                self.retried.push(timer);
                true
            }
            (Timeouts::OneRetry, _) => false,
        }
    }
}

impl Run {
    /// Returns a run that records its events in this `timeline`.
    pub(super) fn recording(timeline: Timeline) -> Run {
        Run {
            timeline: Some(timeline),
            ..Run::default()
        }
    }

    /// Returns the first guarantee that was broken, if the run checks them.
    pub(super) fn broken_guarantee(&self) -> Option<BrokenGuarantee> {
        self.timeline.as_ref()?.broken_guarantee()
    }

    /// Returns the recorded events.
    pub(super) fn into_timeline(self) -> Vec<String> {
        let mut timeline = self.timeline.unwrap_or_default();
        timeline.push(self.now, "the run ends".into());
        timeline.lines()
    }

    /// Returns how many entries up to the index `last` have arrived at a server, if the run has a timeline.
    pub(super) fn entries_arrived(&self, server: ServerId, last: Index) -> u64 {
        let counts = |(to, index): &&(ServerId, Index)| *to == server && *index <= last;
        self.arrived.iter().filter(counts).count() as u64
    }

    /// Runs these servers through the phases. Returns the cores at the end of each phase, if the caller `needs_ends`.
    pub(super) fn run_phases(
        &mut self,
        servers: &[&Server],
        phases: &[Phase],
        needs_ends: bool,
    ) -> Result<Vec<Vec<Raft>>, String> {
        let Some(first) = phases.first() else {
            return Ok(Vec::new());
        };

        // Start at the latest reading of any server's clock. A lease from the search ends at a reading of that clock,
        // so time must not go back for any server.
        self.now = servers
            .iter()
            .map(|server| u64::from(server.clock.now))
            .max()
            .unwrap_or_default();
        self.hosts = servers
            .iter()
            .map(|server| Host::start(server, Time(self.now), first))
            .collect();

        let mut ends = Vec::new();
        for (position, phase) in phases.iter().enumerate() {
            if let Some(timeline) = &mut self.timeline {
                let servers: Vec<_> = self.hosts.iter().map(|host| host.driver.raft()).collect();
                timeline.begin_phase(self.now, phase, &servers);
            }

            let is_last = position + 1 == phases.len();
            if self.timeline.is_some() {
                // Such a run must record every event, so it cannot skip ahead.
                self.run_until(phase, &mut |_| false)?;
            } else if is_last && !needs_ends {
                self.run_until_passed(phase)?;
            } else {
                self.run_until_remembered(phase)?;
            }
            if needs_ends {
                ends.push(self.rafts().cloned().collect());
            }
        }
        Ok(ends)
    }

    fn rafts(&self) -> impl Iterator<Item = &Raft> {
        self.hosts.iter().map(|host| host.driver.raft())
    }

    fn members(hosts: &[Host]) -> SmallVec<Member<'_>, 5> {
        hosts.iter().map(Host::as_member).collect()
    }

    /// Runs a phase whose end does not matter. Stops at a moment from which another run has come through it.
    fn run_until_passed(&mut self, phase: &Phase) -> CheckResult {
        let moments = self.run_until(phase, &mut Case::has_passed)?;
        for moment in moments {
            moment.note_passed();
        }
        Ok(())
    }

    /// Runs a phase. At a moment at which another run has been, takes over the end that it has reached.
    fn run_until_remembered(&mut self, phase: &Phase) -> CheckResult {
        let mut end = None;
        let moments = self.run_until(phase, &mut |moment| {
            end = REMEMBERED.with_borrow(|remembered| remembered.get(&moment).cloned());
            end.is_some()
        })?;
        if let Some(end) = &end {
            self.clone_from(end);
        }

        if !moments.is_empty() {
            let end = end.unwrap_or_else(|| Rc::new(self.clone()));
            REMEMBERED.with_borrow_mut(|remembered| {
                if remembered.len() >= REMEMBERED_MAX {
                    remembered.clear();
                }
                remembered.extend(moments.into_iter().map(|moment| (moment, Rc::clone(&end))));
            });
        }
        Ok(())
    }

    /// Runs a phase to its end, or to one of its first moments that `is_known`. Returns those that were not.
    ///
    /// A phase is a period of virtual time with fixed faults. A [`Moment`] is a hash of all that decides the rest of it.
    fn run_until(
        &mut self,
        phase: &Phase,
        is_known: &mut dyn FnMut(Moment) -> bool,
    ) -> Result<Vec<Moment>, String> {
        let mut moments = Vec::new();
        let end = self.now + self.begin_phase(phase)?;
        // In a phase without proposals, the next one is never due.
        let mut next_proposal = if phase.proposes {
            self.now + FIRST_PROPOSAL
        } else {
            u64::MAX
        };

        for _ in 0..WAKEUPS_MAX {
            // A timer that fires can send messages, so repeat until no message and no timer is due now.
            self.deliver_all(phase)?;
            if self.fire_due_timers(phase)? {
                continue;
            }

            let client = self.client.as_mut();
            match client.map(|client| client.next(self.now, &Run::members(&self.hosts))) {
                None | Some(Next::Wait) => {}
                Some(Next::Leave) => return Ok(moments),
                Some(Next::Ask(leader, requests)) => {
                    for request in requests {
                        self.deliver(leader, request, phase);
                    }
                    continue;
                }
            }

            // Before time advances, ask whether the rest of the phase is known.
            if moments.len() < LOOKUPS && self.now < end {
                let moment = self.moment(phase, end, next_proposal);
                if is_known(moment) {
                    return Ok(moments);
                }
                moments.push(moment);
            }

            // Advance to the next timeout, proposal or arrival over a slow link, or else to the end of the phase.
            let arrival = self.next_arrival();
            let of_client = self.client.as_ref().map_or(u64::MAX, Client::wakes_at);
            let next = self
                .next_timeout(phase)
                .min(arrival)
                .min(next_proposal)
                .min(of_client);
            // What happens in the second half of a wait is what goes on for ever.
            if self.now + PATIENCE / 2 < end {
                self.forget_repeats();
            }
            self.advance_to(next.min(end))?;
            if next > end {
                return self.complaint().map_or(Ok(moments), Err);
            }

            // Handle what is due at the new time. All delayed messages arrive at once. Timers fire in the next round.
            if next == arrival {
                for (from, to, message) in std::mem::take(&mut self.delayed) {
                    self.deliver(to, Input::Receive { from, message }, phase);
                }
            }
            if next == next_proposal {
                next_proposal += PROPOSAL;
                self.propose_to_all(phase);
            }
        }
        Err("timers are due again and again, while hardly any time passes".into())
    }

    /// Returns the time at which the next timer of any server is due, or `u64::MAX` if none runs.
    fn next_timeout(&self, phase: &Phase) -> u64 {
        let running = self.hosts.iter().filter(|host| host.runs_in(phase));
        let deadlines = running.filter_map(|host| host.driver.next_due());
        deadlines.min().map_or(u64::MAX, |due| due.0)
    }

    /// Returns the time at which the messages on slow links arrive, or `u64::MAX` if there are none.
    fn next_arrival(&self) -> u64 {
        if self.delayed.is_empty() {
            u64::MAX
        } else {
            (self.now + 1).next_multiple_of(HEARTBEAT)
        }
    }

    /// Lets the disks that are no longer stalled finish, and makes the request of the phase. Returns how long it may last.
    fn begin_phase(&mut self, phase: &Phase) -> Result<u64, String> {
        self.client = None;
        for position in 0..self.hosts.len() {
            self.hosts[position].retried.clear();
            self.carry_out(position, phase);
        }
        if let Some(request) = phase.request {
            self.deliver_all(phase)?;
            self.ask_leaders(request, phase);
        }

        if let Length::Exactly(duration) = phase.length {
            return Ok(duration);
        }
        if !must_serve(phase.faults, &self.rafts().collect::<Vec<_>>()) {
            return Ok(WATCH);
        }
        let must_stay = phase.length == Length::UntilStable;
        self.client = Some(Client::new(phase.faults, must_stay, self.now));
        Ok(PATIENCE)
    }

    /// Says why the client still waits at the end of its phase. Returns `None` if there is no client.
    fn complaint(&mut self) -> Option<String> {
        let client = self.client.as_ref()?;
        let (why, pair) = client.complaint(self.now, &Run::members(&self.hosts));
        if let Some(timeline) = &mut self.timeline {
            timeline.note_trap(pair);
        }
        Some(why)
    }

    fn forget_repeats(&mut self) {
        if let Some(timeline) = &mut self.timeline {
            timeline.repeats = Repeats::default();
        }
    }

    /// Moves the clock forward. Fails if a timer has a wrong deadline.
    fn advance_to(&mut self, time: u64) -> CheckResult {
        self.now = self.now.max(time);
        for host in &self.hosts {
            if let Some(stopwatch) = &host.stopwatch {
                stopwatch.check(&host.driver)?;
            }
        }
        Ok(())
    }

    /// Fires one timer at each server that has one due, and returns whether there was any. No message is delivered in
    /// between, so candidates with equal timeouts split the vote, as they would on any real network.
    fn fire_due_timers(&mut self, phase: &Phase) -> Result<bool, String> {
        let now = Time(self.now);
        let mut was_any_due = false;
        for position in 0..self.hosts.len() {
            let host = &mut self.hosts[position];
            let Some(timer) = host.driver.due(now).filter(|_| host.runs_in(phase)) else {
                continue;
            };
            was_any_due = true;
            if !host.lets_fire(timer, phase) {
                host.driver.skip_timeout(now, timer);
                continue;
            }

            if let (Some(stopwatch), Timer::Election) = (&mut host.stopwatch, timer) {
                stopwatch.note_election_timeout(now, host.driver.raft().id())?;
            }
            host.inputs.push_back(Input::Timeout(timer));
            self.carry_out(position, phase);
        }
        Ok(was_any_due)
    }

    fn moment(&self, phase: &Phase, end: u64, proposal: u64) -> Moment {
        let settings: SmallVec<_, 5> = self.rafts().map(settings).collect();
        Case::of("moment", &(phase, end, proposal, self, settings))
    }

    /// Sends a command to every server. Only a leader accepts it.
    fn propose_to_all(&mut self, phase: &Phase) {
        for position in 0..self.hosts.len() {
            let host = &mut self.hosts[position];
            host.inputs
                .push_back(Request::Propose.input(host.driver.raft()));
            self.carry_out(position, phase);
        }
    }

    /// Sends a request to every leader.
    fn ask_leaders(&mut self, request: Request, phase: &Phase) {
        let leaders = self.rafts().filter(|raft| raft.is_leader());
        let requests: Vec<_> = leaders
            .map(|leader| (leader.id(), request.input(leader)))
            .collect();
        for (id, request) in requests {
            self.deliver(id, request, phase);
        }
    }

    fn deliver_all(&mut self, phase: &Phase) -> CheckResult {
        let mut remaining = DELIVERIES_MAX;
        while let Some((from, to, message)) = self.in_flight.pop_front() {
            if self.loses(from, to, phase) {
                continue;
            }
            if remaining == DELIVERIES_MAX / 2 {
                self.forget_repeats();
            }
            if remaining == 0 {
                if let Some(timeline) = &mut self.timeline {
                    timeline.note_trap(Some([from, to]));
                }
                return Err(format!(
                    "{from} and {to} are stuck: they exchange messages without end, and get no further"
                ));
            }
            remaining -= 1;
            if phase.slow.contains(from.0, to.0) {
                self.delayed.push((from, to, message));
            } else {
                self.deliver(to, Input::Receive { from, message }, phase);
            }
        }
        Ok(())
    }

    /// Returns whether the next message on a link is lost.
    fn loses(&mut self, from: ServerId, to: ServerId, phase: &Phase) -> bool {
        if !phase.lossy.contains(from.0, to.0) {
            return !phase.faults.reaches(from.0, to.0);
        }
        self.at_risk += 1;
        self.at_risk.is_multiple_of(3)
    }

    fn deliver(&mut self, id: ServerId, input: Input, phase: &Phase) {
        let Some(position) = self.rafts().position(|raft| raft.id() == id) else {
            return;
        };
        let recorded = self.timeline.is_some().then(|| input.clone());
        let sent_before = self.in_flight.len();
        self.hosts[position].inputs.push_back(input);
        self.carry_out(position, phase);

        if let (Some(timeline), Some(Input::Receive { from, message })) =
            (&mut self.timeline, recorded)
            && !message.body.is_reply()
        {
            if let Body::AppendEntries { entries, .. } = &message.body {
                let arrivals = entries.iter().map(|entry| (id, entry.id.index));
                self.arrived.extend(arrivals);
            }
            let mut sent = self.in_flight.range(sent_before..);
            let answer = sent
                .find(|(_, to, _)| *to == from)
                .map(|(.., answer)| &answer.body);
            let is_lost = !phase.faults.reaches(id.0, from.0);
            timeline
                .repeats
                .note([from, id], &message.body, answer, is_lost);
        }
    }

    /// Passes a server its inputs and carries out its outputs, until it has nothing to do or waits for a stalled disk.
    fn carry_out(&mut self, position: usize, phase: &Phase) {
        loop {
            if let Some(input) = self.hosts[position].inputs.pop_front() {
                self.step(position, input);
            }

            let Host {
                driver,
                writing,
                received,
                applied,
                open_reads,
                inputs,
                ..
            } = &mut self.hosts[position];
            let Output {
                messages,
                batch,
                apply,
                chunks_to_send,
                chunks_to_store,
                refused,
            } = driver.output();
            let raft = driver.raft();
            let id = raft.id();
            if let Some(timeline) = &mut self.timeline {
                timeline.note_output(self.now, position, driver, &apply);
            }

            // The driver only names the chunks to send. The host reads their bytes and builds the messages.
            for (to, message) in messages {
                self.in_flight.push_back((id, to, message));
            }
            for chunk in &chunks_to_send {
                let (to, message) = snapshot::read(id, chunk);
                self.in_flight.push_back((id, to, message));
            }

            // Work for the disk is done at once, and each result becomes an input. A stalled disk holds up the batch of
            // writes, but still stores chunks and snapshots.
            *writing = writing.take().or(batch);
            if let Some(batch) = writing.take_if(|_| !phase.faults.is_stalled(id.0)) {
                let Ok(confirmation) = batch.write(|_| Ok::<(), Infallible>(()));
                inputs.push_back(confirmation);
            }
            received.add(chunks_to_store);
            while let Some(report) = received.store() {
                inputs.push_back(report);
            }
            for id in refused {
                open_reads.close(id);
            }
            for work in apply {
                match &work {
                    Apply::Entry(entry) => *applied = entry.id.index,
                    Apply::Restore(snapshot) => *applied = snapshot.last.index,
                    Apply::TakeSnapshot(through) => {
                        inputs.push_back(snapshot::take(raft, *through));
                    }
                    Apply::Read(read) => open_reads.close(read.id),
                }
                if let Some(client) = &mut self.client {
                    client.note(id, &work);
                }
            }

            if inputs.is_empty() {
                return;
            }
        }
    }

    /// Passes a server one input.
    fn step(&mut self, position: usize, input: Input) {
        let now = Time(self.now);
        let Host {
            driver,
            stopwatch,
            open_reads,
            ..
        } = &mut self.hosts[position];
        let before = self
            .timeline
            .is_some()
            .then(|| (driver.raft().clone(), input.clone()));
        let read = OpenReads::asked_in(&input);
        if let (Some(timeline), Some(read)) = (&mut self.timeline, read) {
            timeline.note_read(driver.raft().id(), read);
        }
        driver.step_observed(now, input, |raft, effects| {
            if let Some(id) = read.filter(|_| OpenReads::is_accepted(effects)) {
                open_reads.open(id);
            }
            if let (Some(timeline), Some((before, input))) = (&mut self.timeline, &before) {
                timeline.note_core_step(
                    now.0,
                    &CoreStep::new(Some((before, input)), now, raft, effects),
                );
            }
            if let Some(stopwatch) = stopwatch {
                stopwatch.note_step(now, raft, &effects.restart);
            }
        });

        if let (Some(timeline), Some((before, _))) = (&mut self.timeline, before) {
            timeline.note_step(self.now, &before, driver.raft());
        }
    }
}

/// Returns the settings with this minimum election timeout, in microseconds.
fn timing(election: u64) -> Timing {
    Timing::new(Span(HEARTBEAT), Span(election)).expect("heartbeats are more frequent")
}
