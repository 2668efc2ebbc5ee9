//! Checks all guarantees in an execution that is shown, whichever property its search was about.

use std::hash::{Hash, Hasher};

use raftlab_core::{Apply, Driver, Index, ReadAt, ReadId, ServerId};

use super::Property;
use crate::server::Server;
use crate::spec::reads::unanswered;
use crate::state_machine::StateMachine;

/// A guarantee that an execution breaks.
#[derive(Clone, Debug)]
pub struct BrokenGuarantee {
    /// The guarantee.
    pub guarantee: &'static Property,
    /// Explanation for people.
    pub why: String,
}

impl BrokenGuarantee {
    /// Returns the first guarantee that these `servers` break.
    pub fn in_state(servers: &[&Server]) -> Option<BrokenGuarantee> {
        Property::guarantees().find_map(|guarantee| {
            let why = guarantee.holds(servers).err()?;
            Some(BrokenGuarantee { guarantee, why })
        })
    }

    /// Returns the first guarantee that one step of a server breaks.
    pub fn in_step(before: &Server, after: &Server, restarted: bool) -> Option<BrokenGuarantee> {
        Property::guarantees().find_map(|guarantee| {
            let result = guarantee.holds_of_step(before.observed(), after.observed(), restarted);
            let why = result.err()?;
            Some(BrokenGuarantee { guarantee, why })
        })
    }
}

impl Hash for BrokenGuarantee {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.guarantee.name.hash(state);
    }
}

/// The servers of a fair schedule with their ghost variables, which the schedule itself leaves out for speed.
#[derive(Clone, Hash)]
pub(super) struct Observer {
    servers: Vec<Server>,
    /// Reads without an answer, the oldest first. Each has the id that the model would give it, which records the last
    /// command that it must reflect.
    reads: Vec<((ServerId, ReadId), ReadId)>,
    /// The first guarantee that was broken.
    pub broken: Option<BrokenGuarantee>,
}

impl Observer {
    pub fn new(servers: &[&Server]) -> Observer {
        let mut reads = Vec::new();
        for raft in servers.iter().map(|server| server.raft()) {
            reads.extend(unanswered(raft).into_iter().map(|id| ((raft.id(), id), id)));
        }
        Observer {
            servers: servers.iter().copied().cloned().collect(),
            reads,
            broken: None,
        }
    }

    /// Records that a client sends a read to a `server`.
    pub fn note_read(&mut self, server: ServerId, id: ReadId) {
        let acknowledged = self.servers.iter().map(Server::last_command).max();
        let Index(known) = acknowledged.unwrap_or(Index(0));
        self.reads.push(((server, id), ReadId(known)));
    }

    /// Records a step of the server at this `position`, which has given `work` to its state machine. Returns the
    /// guarantee that the step breaks, if it is the first step to break one.
    pub fn note_step(
        &mut self,
        position: usize,
        driver: &Driver,
        work: &[Apply],
    ) -> Option<&'static Property> {
        let server = &mut self.servers[position];
        if self.broken.is_some() || (work.is_empty() && server.raft() == driver.raft()) {
            return None;
        }

        let before = server.clone();
        server.driver.clone_from(driver);
        for item in work {
            match item {
                Apply::Entry(entry) => server.apply(std::slice::from_ref(entry), None),
                Apply::Restore(snapshot) => {
                    let machine = server.machine.is_some().then(StateMachine::new);
                    server.restore(snapshot, machine, None);
                }
                Apply::Read(read) => {
                    let asked = (driver.raft().id(), read.id);
                    let oldest = self.reads.iter().position(|(other, _)| *other == asked);
                    let id = oldest.map_or(read.id, |oldest| self.reads.remove(oldest).1);
                    server.answer(ReadAt { id, ..*read });
                }
                Apply::TakeSnapshot(_) => {}
            }
        }
        server.note_committed();
        server.note_leadership();

        let in_step = BrokenGuarantee::in_step(&before, server, false);
        let servers: Vec<_> = self.servers.iter().collect();
        self.broken = in_step.or_else(|| BrokenGuarantee::in_state(&servers));
        self.broken.as_ref().map(|broken| broken.guarantee)
    }
}
