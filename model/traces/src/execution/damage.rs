//! The effects of an execution that clients and operators can observe.

use std::fmt;

use raftlab_actors::main_properties::ELECTION_SAFETY;
use raftlab_actors::{Event, Server, State, Tick};
use raftlab_common::panics::catch_panic;
use raftlab_core::{Body, Entry, Input, LeaseState, Message, Payload, ServerId, Term, Time};

use super::Execution;

/// A failure that can be seen from outside the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum Damage {
    /// Two servers have led one term.
    TwoLeaders([ServerId; 2]),
    /// A `server` has applied an `other` entry in place of a confirmed write.
    LostWrite {
        write: Entry,
        server: ServerId,
        other: Entry,
    },
    /// A `server` has answered a read without a write that was confirmed before the read began.
    StaleRead { write: Entry, server: ServerId },
}

impl Execution {
    /// Returns the damage in the last state, if there is any.
    pub fn damage(&self) -> Option<Damage> {
        let servers = self.last().servers();
        let to_client = self
            .confirmed()
            .find_map(|write| servers.iter().find_map(|server| damage_to(write, server)));
        to_client.or_else(|| {
            ELECTION_SAFETY
                .violating_pair(&servers)
                .map(Damage::TwoLeaders)
        })
    }

    /// Returns the writes that leaders have confirmed to their clients.
    pub fn confirmed(&self) -> impl Iterator<Item = &Entry> {
        let steps = self.steps.iter().enumerate();
        steps
            .filter_map(|(index, step)| {
                let (id, _) = step.at.as_ref()?;
                Some(confirmed(
                    self.before(index).server(*id),
                    step.after.server(*id),
                ))
            })
            .flatten()
    }
}

fn damage_to(write: &Entry, server: &Server) -> Option<Damage> {
    let write = write.clone();
    let index = write.id.index;
    let ghosts = &server.ghosts;
    let snapshot_end = server.raft().log().base().index;
    let server = server.raft().id();

    if ghosts
        .stale
        .is_some_and(|read| read.shown < index && index <= read.known)
    {
        return Some(Damage::StaleRead { write, server });
    }
    let other = ghosts
        .applied
        .iter()
        .find(|entry| {
            index > snapshot_end && entry.id.index == index && entry.payload != write.payload
        })?
        .clone();
    Some(Damage::LostWrite {
        write,
        server,
        other,
    })
}

/// Returns the writes that a leader has applied in a step, and whose clients wait for this very server.
fn confirmed<'a>(was: &Server, is: &'a Server) -> impl Iterator<Item = &'a Entry> {
    let applied = is.ghosts.applied.iter().skip(was.ghosts.applied.len());
    applied.filter(|entry| {
        is.raft().is_leader()
            && is.ghosts.led_terms.contains(&entry.id.term)
            && matches!(entry.payload, Payload::Command(_))
    })
}

/// Describes what clients are told in a step, and what it means for clocks and leases.
pub(super) fn remarks(was: &Server, event: &Event, after: &State) -> Vec<String> {
    let id = was.raft().id();
    let is = after.server(id);
    let mut remarks = Vec::new();

    // Report the writes that a leader confirms. In a world where clients retry, the server has a state machine, and the
    // lines about that machine say what clients are told.
    if is.machine.is_none() {
        remarks.extend(
            confirmed(was, is)
                .map(|write| format!("{id} confirms {} to its client", write.payload)),
        );
    }

    // The model records answered reads in `ghosts`, variables that a real server does not have. Only for a stale read
    // does it record how far the server had applied its log when it answered (`shown`). The server may have applied
    // more entries later in the same step.
    if is.ghosts.reads_answered > was.ghosts.reads_answered {
        let index = is.ghosts.stale.map_or(is.applied, |read| read.shown);
        remarks.push(if index < is.applied {
            format!("before it applied these entries, {id} answered a read at index {index}")
        } else {
            format!("{id} answers a read at index {index}")
        });
    }

    // A lease has two sides: the leader relies on it, and each follower promises not to vote until its leader-contact
    // timer is due.
    let lease = |server: &Server| server.raft().reads().map(|reads| reads.lease);
    if lease(was) != lease(is)
        && let Some(LeaseState::Until(end)) = lease(is)
    {
        remarks.push(format!(
            "{id} takes a lease until its clock reads {}",
            end.0
        ));
    }
    if is.clock.due > was.clock.due && is.raft().config().lease().is_some() && !would_vote(is) {
        remarks.push(format!(
            "{id} promises not to vote until its clock reads {}",
            is.clock.due
        ));
    }
    if *event == Event::Tick(Tick::Clock) {
        let reading = |server: &Server| format!("{} at {}", server.clock.now, server.raft().id());
        let readings: Vec<_> = after.servers().into_iter().map(reading).collect();
        remarks.push(format!("the clocks read {}", readings.join(", ")));
    }
    remarks
}

/// Returns whether a copy of a server grants its vote to a peer that has the same log, and campaigns in the next term.
fn would_vote(server: &Server) -> bool {
    let mut raft = server.raft().clone();
    let Some(from) = raft.peers().next() else {
        return false;
    };
    let message = Message {
        term: Term(raft.term().0.saturating_add(1)),
        body: Body::RequestVote {
            last: raft.log().last(),
            transfer: false,
        },
    };

    let now = Time(server.clock.now.into());
    let ask = || drop(raft.step(now, Input::Receive { from, message }));
    catch_panic(ask).is_ok() && raft.term() > server.raft().term() && raft.voted_for() == Some(from)
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Damage::TwoLeaders([first, second]) => {
                write!(f, "{first} and {second} were both leaders of the same term")
            }
            Damage::LostWrite {
                write,
                server,
                other,
            } => write!(
                f,
                "{} was confirmed at index {}, but {server} has applied {} there",
                write.payload, write.id.index, other.payload
            ),
            Damage::StaleRead { write, server } => write!(
                f,
                "{} was confirmed, but a later read at {server} does not see it",
                write.payload
            ),
        }
    }
}
