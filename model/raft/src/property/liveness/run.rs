//! A schedule in progress: the drivers of all servers, with a clock, a network and disks that obey a [`Phase`].

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::hash::Hash;
use std::rc::Rc;

use raftlab_core::{Apply, Batch, Driver, Input, Message, NodeId, Output, Raft, Role, Term, Time, Timer};
use siphasher::sip128::{Hasher128, SipHasher13};

use super::{COMMIT, ELECTION, HEARTBEAT, PROPOSAL, Phase, propose};
use crate::property::CheckResult;
use crate::server::Server;
use crate::snapshot::{self, Received};

/// Number of different election timeouts.
const ELECTION_TIMEOUTS: u64 = 7;
/// Number of deliveries within one tick after which the schedule reports an endless exchange of messages.
const DELIVERIES_MAX: u32 = 10_000;

/// Maximum number of moments from which a thread remembers the end of the phase.
const REMEMBERED_MAX: usize = 1 << 15;
/// Number of moments at the start of a phase at which a run looks for its end among the remembered ones.
const LOOKUPS: usize = 4;

/// Hash of the faults of a phase, of the times of its end and its next proposal, and of a run at some moment of it.
type Moment = u128;

thread_local! {
    /// Runs at the end of a phase, by earlier moments of it. One round of heartbeats or one election makes most states of
    /// a search equal.
    static REMEMBERED: RefCell<HashMap<Moment, Rc<Run>>> = RefCell::default();
}

/// A schedule in progress.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Run {
    hosts: Vec<Host>,
    in_flight: VecDeque<(NodeId, NodeId, Message)>,
    /// Messages on a slow link. They arrive at the next multiple of [`HEARTBEAT`].
    delayed: Vec<(NodeId, NodeId, Message)>,
    /// Deadline of each running timer in ticks, with the position of its server. The earliest is first.
    deadlines: Vec<(u64, usize, Timer)>,
    pub(super) now: u64,
    /// Changes of roles and terms, with their times, if an explanation is wanted.
    pub(super) timeline: Option<Vec<String>>,
}

/// A server without its ghost variables, which would keep a run from ever repeating itself.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Host {
    driver: Driver,
    /// Batch that the disk is writing. Only a stalled disk does not finish at once.
    writing: Option<Batch>,
    received: Received,
    /// Inputs that follow from earlier outputs.
    inputs: VecDeque<Input>,
}

impl Run {
    pub(super) fn of(servers: &[&Server], hasty: Option<NodeId>) -> Run {
        let host = |server: &&Server| Host {
            driver: server.driver.clone(),
            writing: server.writing.clone(),
            received: server.received.clone(),
            inputs: server.saving.map(|through| snapshot::take(server.raft(), through)).into_iter().collect(),
        };
        let now = servers.iter().map(|server| u64::from(server.clock.now)).max().unwrap_or_default();
        let mut deadlines = Vec::new();
        for (at, raft) in servers.iter().map(|server| server.raft()).enumerate() {
            deadlines.extend(raft.timers().map(|timer| (now + duration(raft, timer, hasty), at, timer)));
        }
        deadlines.sort_unstable();
        let (hosts, in_flight) = (servers.iter().map(host).collect(), VecDeque::new());
        Run { hosts, in_flight, delayed: Vec::new(), deadlines, now, timeline: None }
    }

    /// Returns the cores.
    pub(super) fn rafts(&self) -> impl Iterator<Item = &Raft> {
        self.hosts.iter().map(|host| host.driver.raft())
    }

    /// Runs a phase. A run without a timeline skips the rest of it if another run has been at the same moment.
    pub(super) fn run_phase(&mut self, phase: &Phase) -> CheckResult {
        let mut moments = Vec::new();
        let end = self.run_until_remembered(phase, &mut moments)?;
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

    /// Runs a phase to its end, or returns that end as soon as it is remembered. Adds the unknown moments to `moments`.
    fn run_until_remembered(
        &mut self,
        phase: &Phase,
        moments: &mut Vec<Moment>,
    ) -> Result<Option<Rc<Run>>, String> {
        let (end, mut proposal) = (self.now + phase.ticks, self.now + 3);
        for (due, ..) in self
            .deadlines
            .iter_mut()
            .filter(|(.., timer)| *timer == Timer::Heartbeat && !phase.has_heartbeats)
        {
            *due = end + 1;
        }
        self.deadlines.sort_unstable();
        (0..self.hosts.len()).for_each(|at| self.carry_out(at, phase));
        if let Some(request) = phase.request {
            self.deliver_all(phase)?;
            self.ask_leaders(request, phase);
        }
        let mut cycles = CycleDetector::default();
        loop {
            self.deliver_all(phase)?;
            let is_settled = self.deadlines.first().is_none_or(|(due, ..)| *due > self.now);
            if is_settled && self.timeline.is_none() && moments.len() < LOOKUPS && self.now < end {
                let moment = self.moment(phase, [end, proposal]);
                let known = REMEMBERED.with_borrow(|remembered| remembered.get(&moment).cloned());
                // The hash lacks some settings, such as a disabled rule, and an earlier search may have had others.
                if let Some(end) =
                    known.filter(|end| end.rafts().map(Raft::config).eq(self.rafts().map(Raft::config)))
                {
                    return Ok(Some(end));
                }
                moments.push(moment);
            }
            if !phase.proposes
                && let Some(past) = cycles.find(self)
            {
                self.skip_repetitions(past, end);
            }
            let timeout = self.deadlines.first().map_or(u64::MAX, |(due, ..)| *due);
            let arrival =
                if self.delayed.is_empty() { u64::MAX } else { (self.now + 1).next_multiple_of(HEARTBEAT) };
            let next = timeout.min(arrival).min(if phase.proposes { proposal } else { u64::MAX });
            self.now = next.min(end);
            if next > end {
                return Ok(None);
            } else if next == arrival {
                for (from, to, message) in std::mem::take(&mut self.delayed) {
                    self.deliver(to, Input::Receive { from, message }, phase);
                }
            } else if phase.proposes && next == proposal {
                proposal += PROPOSAL;
                self.ask_leaders(propose, phase);
            } else {
                let (_, at, timer) = self.deadlines.remove(0);
                self.hosts[at].inputs.push_back(Input::Timeout(timer));
                self.carry_out(at, phase);
            }
        }
    }

    fn moment(&self, phase: &Phase, times: [u64; 2]) -> Moment {
        let &Phase { is_cut, is_slow, is_stalled, hasty, proposes, .. } = phase;
        let mut hasher = SipHasher13::new();
        ([is_cut as usize, is_slow as usize, is_stalled as usize], hasty, proposes, times, self)
            .hash(&mut hasher);
        hasher.finish128().as_u128()
    }

    /// Skips as many whole repetitions of what happened since `earlier` as fit into the phase.
    fn skip_repetitions(&mut self, earlier: &Run, end: u64) {
        let every = self.now - earlier.now;
        let by = end.saturating_sub(self.now) / every * every;
        self.now += by;
        self.deadlines.iter_mut().for_each(|(due, ..)| *due += by);
        if by > 0
            && self.timeline != earlier.timeline
            && let Some(timeline) = &mut self.timeline
        {
            timeline.push(format!("the same every {every} ticks, until {}", self.now));
        }
    }

    /// Returns whether the cluster is as it was in `earlier`, with the same time left until each deadline. The absolute
    /// time does not matter: no rule that liveness properties depend on reads the clock.
    fn equals(&self, earlier: &Run) -> bool {
        let passed = self.now - earlier.now;
        let shifted = earlier.deadlines.iter().map(|(due, at, timer)| (due + passed, *at, *timer));
        shifted.eq(self.deadlines.iter().copied())
            && self.hosts == earlier.hosts
            && self.delayed.is_empty()
            && earlier.delayed.is_empty()
    }

    /// Sends a request to every leader.
    fn ask_leaders(&mut self, request: fn(&Raft) -> Input, phase: &Phase) {
        let leaders = self.rafts().filter(|raft| raft.is_leader());
        let requests: Vec<_> = leaders.map(|leader| (leader.id(), request(leader))).collect();
        for (id, request) in requests {
            self.deliver(id, request, phase);
        }
    }

    fn deliver_all(&mut self, phase: &Phase) -> CheckResult {
        let mut left = DELIVERIES_MAX;
        while let Some((from, to, message)) = self.in_flight.pop_front() {
            if (phase.is_cut)(from, to) {
                continue;
            }
            left = left.checked_sub(1).ok_or("the servers exchange messages without end")?;
            if (phase.is_slow)(from, to) {
                self.delayed.push((from, to, message));
            } else {
                self.deliver(to, Input::Receive { from, message }, phase);
            }
        }
        Ok(())
    }

    fn deliver(&mut self, id: NodeId, input: Input, phase: &Phase) {
        let Some(at) = self.rafts().position(|raft| raft.id() == id) else { return };
        self.hosts[at].inputs.push_back(input);
        self.carry_out(at, phase);
    }

    /// Passes a server its inputs and carries out its outputs, until it has nothing to do or waits for a stalled disk.
    fn carry_out(&mut self, at: usize, phase: &Phase) {
        loop {
            if let Some(input) = self.hosts[at].inputs.pop_front() {
                self.step(at, input, phase.hasty);
            }
            let Host { driver, writing, received, inputs } = &mut self.hosts[at];
            let Output { messages, batch, apply, chunks_to_send, chunks_to_store, .. } = driver.output();
            let (raft, id) = (driver.raft(), driver.raft().id());
            let sent =
                messages.into_iter().chain(chunks_to_send.iter().map(|chunk| snapshot::read(id, chunk)));
            self.in_flight.extend(sent.map(|(to, message)| (id, to, message)));
            *writing = writing.take().or(batch);
            if let Some(batch) = writing.take_if(|_| !(phase.is_stalled)(id)) {
                inputs.extend(batch.write(|_| Ok::<(), Infallible>(())));
            }
            received.add(chunks_to_store);
            inputs.extend(std::iter::from_fn(|| received.store()));
            inputs.extend(apply.into_iter().filter_map(|apply| match apply {
                Apply::TakeSnapshot(through) => Some(snapshot::take(raft, through)),
                _ => None,
            }));
            if inputs.is_empty() {
                return;
            }
        }
    }

    /// Passes a server one input. Starts the timers that its core asks for, and drops those that have stopped.
    fn step(&mut self, at: usize, input: Input, hasty: Option<NodeId>) {
        let Run { hosts, deadlines, now, timeline, .. } = self;
        let was = term_and_role(hosts[at].driver.raft());
        hosts[at].driver.step_observed(Time(*now), input, |raft, effects| {
            let is = term_and_role(raft);
            if let Some(timeline) = timeline.as_mut().filter(|_| was != is) {
                timeline.push(format!("{now} {} {} {}", raft.id(), is.1, is.0));
            }
            deadlines
                .retain(|(_, of, timer)| *of != at || raft.runs(*timer) && !effects.restart.contains(timer));
            for timer in effects.restart.iter().filter(|timer| raft.runs(**timer)) {
                let deadline = (*now + duration(raft, *timer, hasty), at, *timer);
                if let Err(place) = deadlines.binary_search(&deadline) {
                    deadlines.insert(place, deadline);
                }
            }
        });
    }
}

/// Detects that a run repeats itself, with Brent's algorithm (1980): compares each moment with one earlier moment,
/// which is replaced after 1, 2, 4, 8 … steps.
#[derive(Default)]
struct CycleDetector {
    past: Option<Run>,
    steps: u32,
}

impl CycleDetector {
    /// Returns the earlier moment that equals the current one, if there is one.
    fn find(&mut self, run: &Run) -> Option<&Run> {
        self.steps += 1;
        if self.past.as_ref().is_some_and(|past| run.now > past.now && run.equals(past)) {
            return self.past.as_ref();
        }
        if self.steps.is_power_of_two() {
            self.past = Some(run.clone());
        }
        None
    }
}

/// Returns the term and role of a server, as the timeline shows them.
fn term_and_role(raft: &Raft) -> (Term, &'static str) {
    let role = match raft.role() {
        Role::Follower { .. } => "follows in term",
        Role::PreCandidate { .. } => "starts a pre-vote in term",
        Role::Candidate { .. } => "campaigns in term",
        Role::Leader { .. } => "leads term",
    };
    (raft.term(), role)
}

fn duration(raft: &Raft, timer: Timer, hasty: Option<NodeId>) -> u64 {
    match timer {
        Timer::Election if hasty == Some(raft.id()) => ELECTION + 1,
        Timer::Election if hasty.is_some() => 2 * ELECTION + 3 * raft.id().0,
        Timer::Commit => COMMIT,
        Timer::Heartbeat | Timer::Retry(_) => HEARTBEAT,
        Timer::LeaderContact | Timer::Quorum | Timer::Transfer => ELECTION,
        // Stands in for a random timeout. For up to seven servers, the products differ modulo 7, and their order
        // changes from term to term. In one term of seven all are 0, which costs one failed election.
        Timer::Election => ELECTION + 2 * (1 + raft.id().0 * (raft.term().0 + 1) % ELECTION_TIMEOUTS),
    }
}
