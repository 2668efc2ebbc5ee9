//! Liveness checks after the recovery: one fault that must not disturb the leader, or after which another server must
//! become leader. The model checks the same properties.

use std::fmt;

use raftlab_core::{Index, NodeId, Span, Term};
use raftlab_node::chaos::DiskFault;
use raftlab_node::kv::Operation;
use raftlab_node::role::Role;
use raftlab_sim::{ClientId, ClientRequest, ClientResponse};

use super::{LOOKS_EVERY_US, RECOVERS_WITHIN_US, Recovery, Run};
use crate::random::plan::RecoveryCheck;
use crate::scenario::{Fault, Target};

/// A violation of a liveness property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the property, as in the model.
    pub property: &'static str,
    /// Description of what happened.
    pub why: String,
}

/// The leader before the check, and the other voters.
pub(super) struct Before {
    pub leader: NodeId,
    term: Term,
    pub followers: Vec<NodeId>,
}

impl RecoveryCheck {
    /// Returns whether servers with these settings guarantee the property.
    fn is_guaranteed(self, run: &Run, voters: usize) -> bool {
        let features = run.world.spec().features;
        let disregards = features.disregard_votes || features.lease().is_some();
        match self {
            RecoveryCheck::RejoiningFollower | RecoveryCheck::CutLink => features.pre_vote,
            RecoveryCheck::DeafFollower => features.pre_vote || disregards,
            RecoveryCheck::StalledDisk => features.check_quorum,
            RecoveryCheck::OneLink => features.check_quorum && features.pre_vote && voters == 5,
        }
    }
}

impl Run<'_> {
    /// Runs the randomly chosen check `drawn`. If the servers' settings do not guarantee its property, runs the next
    /// check for which they do.
    pub(super) fn check_recovery(&mut self, drawn: RecoveryCheck) -> Result<(), Recovery> {
        // Earlier requests may still change the leader or the membership.
        self.pass_timeouts(4);
        self.pass(self.world.now().0 + 1_000_000);
        self.settle()?;
        let Some(before) = self.before() else { return Ok(()) };
        let first = RecoveryCheck::ALL.iter().position(|check| *check == drawn).unwrap_or(0);
        let mut all = RecoveryCheck::ALL.into_iter().cycle().skip(first).take(RecoveryCheck::ALL.len());
        let voters = before.followers.len() + 1;
        let Some(check) = all.find(|check| check.is_guaranteed(self, voters)) else { return Ok(()) };
        self.check = Some(check);
        let members = self.newest();
        let (leader, follower) = (before.leader, before.followers[0]);
        let why = match check {
            RecoveryCheck::RejoiningFollower => {
                self.inject(&Fault::Isolate(Target::Server(follower)));
                self.leader_changes(&before, 5).or_else(|| {
                    self.inject(&Fault::Heal);
                    self.leader_changes(&before, 5)
                })
            }
            RecoveryCheck::CutLink => {
                // Stop the writes: otherwise the follower's log falls behind, and it could not win an election anyway.
                self.are_clients_done = true;
                self.pass(self.world.now().0 + 1_000_000);
                self.cut(&[leader], &[follower], false);
                self.leader_changes(&before, 8)
            }
            RecoveryCheck::DeafFollower => {
                let all = self.world.servers().map(|server| server.id);
                let others: Vec<_> = all.filter(|other| *other != follower).collect();
                self.cut(&others, &[follower], true);
                self.leader_changes(&before, 8)
            }
            RecoveryCheck::StalledDisk => {
                let fault = DiskFault { stall: true, ..DiskFault::default() };
                self.inject(&Fault::Disk { server: Target::Server(leader), fault });
                // A leader without anything to write cannot notice the stall.
                self.put("stalled");
                self.leader_remains(&before)
            }
            RecoveryCheck::OneLink => {
                let [dead, _, others @ ..] = &before.followers[..] else {
                    unreachable!("this check needs five voters")
                };
                self.inject(&Fault::Kill(Target::Server(*dead)));
                self.cut(&[leader], others, false);
                self.leader_remains(&before)
            }
        };
        self.inject(&Fault::Heal);
        // Report no violation if a delayed request changed the membership: that can also change the leader.
        let is_same = members == self.newest();
        let violation = why.filter(|_| is_same).map(|why| Violation { property: check.property(), why });
        violation.map_or(Ok(()), |violation| Err(Recovery::Violated(violation)))
    }

    /// Waits until all members follow one leader again. Otherwise a cluster that loses its leader without any fault
    /// would escape the check.
    fn settle(&mut self) -> Result<(), Recovery> {
        if self.agree(Index(0)) { Ok(()) } else { self.recover() }
    }

    /// Returns the leader and its followers, if there are at least three voters and all of them are running.
    pub(super) fn before(&mut self) -> Option<Before> {
        self.stop_outsiders();
        let leader = self.leader()?;
        let status = self.world.status(leader)?;
        let voters: Vec<_> = status.membership.voters().iter().collect();
        let is_up = |voter: &NodeId| self.world.status(*voter).is_some_and(|own| own.term == status.term);
        if voters.len() < 3 || !voters.contains(&leader) || !voters.iter().all(is_up) {
            return None;
        }
        let followers = voters.into_iter().filter(|voter| *voter != leader).collect();
        Some(Before { leader, term: status.term, followers })
    }

    fn cut(&mut self, from: &[NodeId], to: &[NodeId], is_one_way: bool) {
        let side = |servers: &[NodeId]| servers.iter().copied().map(Target::Server).collect();
        self.inject(&Fault::Partition { from: side(from), to: side(to), is_one_way });
    }

    /// Waits for this many election timeouts. Describes what happened if the leader or its term changed; otherwise
    /// returns `None`.
    fn leader_changes(&mut self, before: &Before, timeouts: u64) -> Option<String> {
        let Before { leader, term, .. } = before;
        let until = self.world.now().0 + timeouts * self.election_us();
        while self.world.now().0 < until {
            self.pass(self.world.now().0 + LOOKS_EVERY_US);
            let leads =
                self.world.status(*leader).is_some_and(|own| own.role == Role::Leader && own.term == *term);
            if !leads || self.leader() != Some(*leader) {
                let now = self.describe();
                return Some(format!("{leader} is no longer leader of term {}: {now}", term.0));
            }
        }
        None
    }

    /// Waits until another leader serves a client, and returns `None`. Describes the state of the cluster if that takes
    /// too long.
    fn leader_remains(&mut self, before: &Before) -> Option<String> {
        let until = self.world.now().0 + RECOVERS_WITHIN_US;
        let mut client = None;
        while self.world.now().0 < until {
            let next = self.leader().filter(|next| *next != before.leader);
            if let (Some(_), None) = (next, client) {
                client = Some(self.put("next"));
            }
            let look = self.world.now().0 + LOOKS_EVERY_US;
            match client {
                Some(client) => {
                    if let Some(ClientResponse::Done(_)) = self.pass_for(look, client) {
                        return None;
                    }
                }
                None => self.pass(look),
            }
        }
        let (leader, term, now) = (before.leader, before.term.0, self.describe());
        Some(format!("no other server serves clients in place of {leader}, the leader of term {term}: {now}"))
    }

    /// Lets a new client, which must find the leader, start a write. Does not wait for the response.
    fn put(&mut self, key: &str) -> ClientId {
        let client = self.world.client(None);
        let put = Operation::Put { key: key.into(), value: "word".into() };
        self.world.request_with_timeout(client, ClientRequest::Execute(put), Span(RECOVERS_WITHIN_US));
        client
    }

    fn election_us(&self) -> u64 {
        self.world.spec().timing.election().0
    }

    pub(super) fn pass_timeouts(&mut self, timeouts: u64) {
        self.pass(self.world.now().0 + timeouts * self.election_us());
    }
}

impl fmt::Display for RecoveryCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RecoveryCheck::RejoiningFollower => "a follower is cut off and rejoins",
            RecoveryCheck::CutLink => "the link between leader and a follower is cut",
            RecoveryCheck::DeafFollower => "a follower receives nothing",
            RecoveryCheck::StalledDisk => "the leader's disk stalls",
            RecoveryCheck::OneLink => "one server fails, and the leader reaches only one other",
        })
    }
}
