//! The test of liveness: once the faults end, any majority must elect a leader and commit a new entry.
//!
//! The schedule is as kind as it can be. Old messages are lost, new ones arrive in order, and disks are fast. A leader sends
//! heartbeats, and only servers that hear none time out, one at a time. So a Raft that stalls here is not just
//! unlucky.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;

use super::actor::InputOf;
use super::execution::{Execution, Path, Step};
use super::purpose::Purpose;
use super::raft::{Entry, RaftState, Role};
use super::{Event, Node};

/// Name of the property that a majority elects a leader and commits a new entry, once the faults end.
pub const PROGRESS: &str = "progress once the faults end";

/// Number of timeouts and heartbeats after which the servers count as stalled, if their logs are empty.
const ROUNDS: u64 = 30;
/// Number of further rounds for each entry: a leader may need one to step back over it, and one to send it.
const ROUNDS_PER_ENTRY: u64 = 2;
/// Number of steps after which the next round begins, even if the servers still answer each other.
const STEPS_MAX: usize = 200;
/// In one of this many rounds, a leader that gets nowhere hears from its transport, and its timer expires. That ends the
/// wait for a snapshot or a transfer that cannot succeed.
const TIMERS_EVERY: u64 = 5;

/// The end of a [`Recovery`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Recovered,
    Stalled,
    /// The servers do not offer the inputs that a recovery needs, or may need others, whose meaning is not known. Or a change
    /// of the members has left them without a majority.
    Unknown,
}

/// A function that takes a step in an execution, and returns the message of a panic as an error.
type Take<'a, 'b, N> =
    &'b mut dyn FnMut(&mut Execution<'a, N>, &Arc<Step<N>>) -> Result<(), String>;

/// An execution from the moment at which its faults end.
pub(super) struct Recovery<'a, 'b, N: Node> {
    execution: &'b mut Execution<'a, N>,
    take: Take<'a, 'b, N>,
    /// Servers that can reach each other, the most up-to-date one first.
    connected: Vec<u64>,
    /// Messages between these servers that have not arrived yet, oldest first.
    pending: VecDeque<Arc<Step<N>>>,
    /// Number of rounds without a leader so far.
    elections: usize,
    /// Term of the latest leader, and the index of the new entry that it has to commit.
    goal: Option<(u64, u64)>,
    /// True if a stall would prove nothing: see [`Outcome::Unknown`].
    is_in_doubt: bool,
}

/// Returns the servers that take part in a recovery, if the faults end among the `connected` ones. If these are not a
/// majority of every server's configuration, it takes all servers.
pub(super) fn participants<N: Node>(execution: &Execution<N>, connected: &[u64]) -> Vec<u64> {
    if execution
        .ids()
        .all(|id| suffice_for(id, execution, connected))
    {
        connected.to_vec()
    } else {
        execution.ids().collect()
    }
}

/// Returns whether the `connected` servers are known to be a majority of the configuration of server `id`.
fn suffice_for<N: Node>(id: u64, execution: &Execution<N>, connected: &[u64]) -> bool {
    let raft = execution.server(id).raft();
    let servers = execution.servers.len();
    match &raft.configuration {
        _ if connected.len() == servers => true,
        Some(members) => members.has_majority(|voter| connected.contains(&voter)),
        None => connected.len() > servers / 2 && !raft.log.iter().any(Entry::is_change),
    }
}

impl<'a, 'b, N: Node> Recovery<'a, 'b, N> {
    /// Prepares the recovery of the `connected` servers, which must be [`participants`].
    pub fn new(
        execution: &'b mut Execution<'a, N>,
        connected: &[u64],
        take: Take<'a, 'b, N>,
    ) -> Self {
        let mut connected = connected.to_vec();
        connected.sort_by_key(|id| Reverse(execution.server(*id).raft().log_end()));

        // A limit of 0 hides an input, which may be the one that the servers need.
        let limits = &execution.cluster.actor().limits;
        let is_in_doubt = limits.iter().any(|(max, _)| *max == 0);
        Recovery {
            execution,
            take,
            connected,
            pending: VecDeque::new(),
            elections: 0,
            goal: None,
            is_in_doubt,
        }
    }

    /// Returns how the recovery ends, or the message of a panic.
    pub fn run(mut self) -> Result<Outcome, String> {
        self.settle()?;

        let longest_log = self.states().map(RaftState::last_index).max().unwrap_or(0);
        for round in 1..=ROUNDS + ROUNDS_PER_ENTRY * longest_log {
            match self.leader() {
                Some(leader) => self.replicate(leader, round)?,
                None => self.elect()?,
            }
            if self.has_recovered() {
                return Ok(Outcome::Recovered);
            }
        }

        let has_candidate = |id: &u64| self.offered(*id, Purpose::Timeout).is_some();
        let can_elect = self.leader().is_some() || self.connected.iter().any(has_candidate);
        Ok(if self.is_in_doubt || !can_elect {
            Outcome::Unknown
        } else {
            Outcome::Stalled
        })
    }

    /// Takes a round without a leader.
    fn elect(&mut self) -> Result<(), String> {
        for id in self.connected.clone() {
            self.give(id, Purpose::Expire)?;
        }

        // Each server has two turns in a row, because the first may only tell it the current term.
        let id = self.connected[self.elections / 2 % self.connected.len()];
        self.elections += 1;
        let is_deposed = self.execution.server(id).raft().role == Role::Leader;
        if is_deposed {
            self.give(id, Purpose::Heartbeat)?;
        } else {
            // A server that ignores its timer may not have been told of the cluster yet, by one that is now cut off.
            let steps = self.execution.path.len();
            let is_blank = self.execution.server(id).raft().last_index() == 0;
            let is_partial = self.connected.len() < self.execution.servers.len();
            self.give(id, Purpose::Timeout)?;
            self.is_in_doubt |= is_blank && is_partial && self.execution.path.len() == steps;
        }
        Ok(())
    }

    /// Takes a round with this leader.
    fn replicate(&mut self, id: u64, round: u64) -> Result<(), String> {
        let before: Vec<_> = self.states().cloned().collect();
        let leader = self.execution.server(id).raft();
        let known_goal = self.goal.filter(|(term, _)| *term == leader.term);
        let (term, index) = known_goal.unwrap_or((leader.term, leader.last_index() + 1));
        self.goal = Some((term, index));

        let needs_command = leader.last_index() < index && leader.transfer.is_none();
        if needs_command && !self.give(id, Purpose::Propose)? {
            self.is_in_doubt = true;
        }
        let still_leads = self.leader() == Some(id);
        if still_leads && !self.give(id, Purpose::Heartbeat)? {
            self.is_in_doubt = true;
        }

        // The timer may end the leader's term, and with it a long repair. It also fires once halfway, in case the states change in a cycle.
        let is_stuck = self.states().eq(&before) || round == ROUNDS / 2;
        if is_stuck && round.is_multiple_of(TIMERS_EVERY) && !self.has_recovered() {
            for report in self.all_offered(id, Purpose::Report) {
                if self.execution.offers(&report) {
                    self.take_one(&report)?;
                }
            }
            self.give(id, Purpose::Expire)?;
            self.wake_unaware_members()?;
        }
        Ok(())
    }

    /// Fires the timers of the members that several heartbeats have not made followers of the leader's term.
    fn wake_unaware_members(&mut self) -> Result<(), String> {
        for id in self.connected.clone() {
            let Some(leader) = self.leader().filter(|leader| *leader != id) else {
                continue;
            };
            let state = self.execution.server(id).raft();
            let term = self.execution.server(leader).raft().term;
            if self.is_member(id) && (state.role, state.term) != (Role::Follower, term) {
                self.give(id, Purpose::Expire)?;
                self.give(id, Purpose::Timeout)?;
            }
        }
        Ok(())
    }

    /// Returns whether there is a leader, and its configuration has this server.
    fn is_member(&self, id: u64) -> bool {
        self.leader().is_some_and(|leader| {
            let configuration = self.execution.server(leader).raft().configuration.as_ref();
            configuration.is_none_or(|members| members.contains(id))
        })
    }

    /// Gives a server an input, and takes the steps that follow from it. Returns false if the server does not offer it.
    fn give(&mut self, id: u64, purpose: Purpose) -> Result<bool, String> {
        let Some(step) = self.offered(id, purpose) else {
            return Ok(false);
        };
        self.take_one(&step)?;
        self.settle()?;
        Ok(true)
    }

    /// Returns the step for the first input with this purpose that a server offers.
    fn offered(&self, id: u64, purpose: Purpose) -> Option<Arc<Step<N>>> {
        self.all_offered(id, purpose).into_iter().next()
    }

    fn all_offered(&self, id: u64, purpose: Purpose) -> Path<N> {
        let inputs = self.execution.server(id).state.inputs.iter();
        let suitable = inputs.filter(|input| Purpose::of(input) == Some(purpose));
        let step = |input: &InputOf<N>| Step::new(id, Event::Input(input.clone()));
        suitable.map(step).collect()
    }

    /// Lets the servers finish their work, and delivers their messages.
    fn settle(&mut self) -> Result<(), String> {
        for _ in 0..STEPS_MAX {
            let Some(step) = self.background_work().or_else(|| self.pending.pop_front()) else {
                break;
            };
            self.take_one(&step)?;
        }
        Ok(())
    }

    fn background_work(&self) -> Option<Arc<Step<N>>> {
        self.connected.iter().find_map(|id| {
            let write = self.offered(*id, Purpose::Sync);
            write.or_else(|| self.offered(*id, Purpose::Apply))
        })
    }

    fn take_one(&mut self, step: &Arc<Step<N>>) -> Result<(), String> {
        (self.take)(self.execution, step)?;

        let from = step.server;
        let server = self.execution.server(from);
        let mut inputs = server.state.inputs.iter();
        self.is_in_doubt |= inputs.any(|input| Purpose::of(input).is_none());
        self.is_in_doubt |= !suffice_for(from, self.execution, &self.connected);

        for (to, message) in server.sent.iter() {
            if self.connected.contains(to) {
                let message = message.clone();
                let delivery = Step::new(*to, Event::Deliver { from, message });
                self.pending.push_back(delivery);
            }
        }
        Ok(())
    }

    /// Returns whether all members of the leader's configuration follow it, and have committed the new entry.
    fn has_recovered(&self) -> bool {
        let (Some(leader), Some((_, index))) = (self.leader(), self.goal) else {
            return false;
        };

        let mut servers = self.connected.iter().zip(self.states());
        servers.all(|(id, state)| {
            let follows = *id == leader || state.role == Role::Follower;
            !self.is_member(*id) || follows && state.commit >= index
        })
    }

    /// Returns a leader of whose members none has a later term. A leader that has removed itself does not count.
    fn leader(&self) -> Option<u64> {
        let servers = || self.connected.iter().copied().zip(self.states());
        let is_in_office = |(id, leader): &(u64, &RaftState)| {
            let configuration = leader.configuration.as_ref();
            let is_member = |id: u64| configuration.is_none_or(|members| members.contains(id));
            let is_deposed = servers().any(|(id, other)| is_member(id) && other.term > leader.term);
            leader.role == Role::Leader && is_member(*id) && !is_deposed
        };

        let leaders = servers().filter(is_in_office);
        leaders
            .max_by_key(|(_, state)| state.term)
            .map(|(id, _)| id)
    }

    fn states(&self) -> impl Iterator<Item = &RaftState> {
        let ids = self.connected.iter();
        ids.map(|id| self.execution.server(*id).raft())
    }
}
