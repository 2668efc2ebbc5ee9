//! The test of liveness: once the faults end, any majority must elect a leader and commit a new entry.
//!
//! The schedule is as kind as it can be. Old messages are lost, and new ones arrive in order. A leader sends heartbeats,
//! and only while there is none do the servers time out, one at a time. So a Raft that stalls here is not just unlucky.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;

use raftlab_engine::raft::{RaftState, Role};

use crate::execution::{Execution, Step};
use crate::process::Fault;
use crate::properties::last_index;
use crate::protocol::{HEARTBEAT, Input, PROPOSE, Request, TIMEOUT};
use crate::rules::log_end;

/// Number of timeouts and heartbeats after which the servers count as stalled, if their logs are empty.
const ROUNDS: u64 = 30;
/// Number of further rounds for each entry: a leader may need one to step back over it, and one to send it.
const ROUNDS_PER_ENTRY: u64 = 2;
/// Number of deliveries after which the next round begins, even if the servers still answer each other.
const DELIVERIES_MAX: usize = 200;

/// The end of a [`Recovery`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Recovered,
    Stalled,
    /// The program does not offer the three usual inputs, or may need others, whose meaning is not known.
    Unknown,
}

/// A function that takes a step in an execution.
type Take<'a, 'b> = &'b mut dyn FnMut(&mut Execution<'a>, &Arc<Step>) -> Result<(), Fault>;

/// An execution from the moment at which its faults end.
pub struct Recovery<'a, 'b> {
    execution: &'b mut Execution<'a>,
    take: Take<'a, 'b>,
    /// Servers that can reach each other, the most up-to-date one first.
    connected: Vec<u64>,
    /// Messages between these servers that have not arrived yet, oldest first.
    pending: VecDeque<Arc<Step>>,
    /// Number of rounds without a leader so far.
    elections: usize,
    /// Term of the latest leader, and the index of the new entry that it has to commit.
    goal: Option<(u64, u64)>,
}

/// Lets the `connected` servers of an execution recover.
pub fn run(execution: &mut Execution, connected: &[u64]) -> Result<Outcome, Fault> {
    let mut take = |execution: &mut Execution, step: &Arc<Step>| execution.take(step).map(drop);
    Recovery::new(execution, connected, &mut take).run()
}

impl<'a, 'b> Recovery<'a, 'b> {
    /// Prepares the recovery of the `connected` servers, which must be a majority.
    pub fn new(execution: &'b mut Execution<'a>, connected: &[u64], take: Take<'a, 'b>) -> Self {
        let mut connected = connected.to_vec();
        connected.sort_by_key(|id| Reverse(log_end(execution.server(*id).raft())));
        Recovery {
            execution,
            take,
            connected,
            pending: VecDeque::new(),
            elections: 0,
            goal: None,
        }
    }

    pub fn run(mut self) -> Result<Outcome, Fault> {
        let longest_log = self.states().map(last_index).max().unwrap_or(0);
        for _ in 0..ROUNDS + ROUNDS_PER_ENTRY * longest_log {
            for (id, name) in self.next_inputs() {
                let Some(step) = self.offered(id, name) else {
                    return Ok(Outcome::Unknown);
                };
                self.take_and_deliver(&step)?;
                if self.has_recovered() {
                    return Ok(Outcome::Recovered);
                }
            }
        }

        let program = self.execution.program;
        if program.has_view(|view| !view.inputs.iter().all(Input::is_usual)) {
            return Ok(Outcome::Unknown);
        }
        Ok(Outcome::Stalled)
    }

    /// Returns the inputs of the next round, each with its server.
    fn next_inputs(&mut self) -> Vec<(u64, &'static str)> {
        let Some(id) = self.leader() else {
            // Each server has two turns in a row, because the first may only tell it the current term.
            let id = self.connected[self.elections / 2 % self.connected.len()];
            self.elections += 1;
            let is_deposed = self.execution.server(id).raft().role == Role::Leader;
            return vec![(id, if is_deposed { HEARTBEAT } else { TIMEOUT })];
        };

        let leader = self.execution.server(id).raft();
        let known_goal = self.goal.filter(|(term, _)| *term == leader.term);
        let (term, index) = known_goal.unwrap_or((leader.term, last_index(leader) + 1));
        self.goal = Some((term, index));
        if last_index(leader) < index {
            vec![(id, PROPOSE), (id, HEARTBEAT)]
        } else {
            vec![(id, HEARTBEAT)]
        }
    }

    /// Returns the step for an input, if the server offers it.
    fn offered(&self, id: u64, name: &str) -> Option<Arc<Step>> {
        let inputs = &self.execution.server(id).last.view.inputs;
        let input = inputs.iter().find(|input| input.name() == name)?.clone();
        Some(Step::new(id, Request::Input { input }))
    }

    /// Takes a step, and delivers the messages that follow from it.
    fn take_and_deliver(&mut self, step: &Arc<Step>) -> Result<(), Fault> {
        self.take_one(step)?;
        for _ in 0..DELIVERIES_MAX {
            let Some(delivery) = self.pending.pop_front() else {
                break;
            };
            self.take_one(&delivery)?;
        }
        Ok(())
    }

    fn take_one(&mut self, step: &Arc<Step>) -> Result<(), Fault> {
        (self.take)(self.execution, step)?;

        let from = step.server;
        for (to, message) in &self.execution.server(from).last.sent.send {
            if self.connected.contains(to) {
                let message = Arc::clone(message);
                let delivery = Step::new(*to, Request::Deliver { from, message });
                self.pending.push_back(delivery);
            }
        }
        Ok(())
    }

    /// Returns whether all servers have committed the new entry, and all but one are followers.
    fn has_recovered(&self) -> bool {
        let Some((_, index)) = self.goal else {
            return false;
        };
        let not_following = self.states().filter(|state| state.role != Role::Follower);
        not_following.count() == 1 && self.states().all(|state| state.commit >= index)
    }

    /// Returns the leader of the highest term among the connected servers, if there is one.
    fn leader(&self) -> Option<u64> {
        let term = self.states().map(|state| state.term).max()?;
        let mut servers = self.connected.iter().zip(self.states());
        let (id, _) =
            servers.find(|(_, state)| state.role == Role::Leader && state.term == term)?;
        Some(*id)
    }

    fn states(&self) -> impl Iterator<Item = &RaftState> {
        let ids = self.connected.iter();
        ids.map(|id| self.execution.server(*id).raft())
    }
}
