//! Injects the model's host bugs (bugs in the program around the Raft core) into simulated servers.

use std::sync::Arc;

use raftlab_check::failure::Failure;
use raftlab_check::gallery::Counterexample;
use raftlab_core::{Message, NodeId, Raft, Write};
use raftlab_model::{HostBug, Weakening};
use raftlab_node::kv::Command;
use raftlab_node::node::Request;
use raftlab_sim::{HostBugs, World};

use crate::bridge::GALLERY;
use crate::bridge::host_bugs::{also_hears, grants_unchecked, irreproducible, syncs_later};

/// The program around a simulated Raft core, with this bug injected.
#[derive(Clone, Copy, Debug)]
struct BuggyHost(HostBug);

/// Returns whether simulated servers can have this bug.
pub fn is_possible(bug: HostBug) -> bool {
    // A state machine without a session table is simulated by removing the session from all commands.
    bug == HostBug::NoSessions || irreproducible(Some(Weakening::HostBug(bug))).is_none()
}

/// Returns the disabled rule or injected bug of a counterexample, for use in the simulator.
///
/// # Errors
///
/// If the simulator cannot reproduce the bug.
pub fn simulated(&Counterexample { name, weakening, .. }: &Counterexample) -> Result<Weakening, Failure> {
    match weakening {
        Weakening::HostBug(bug) if !is_possible(bug) => {
            let why = irreproducible(Some(weakening)).map_or(String::new(), |why| format!(": {why}"));
            Err(Failure::usage(format!(
                "{name} is not simulated{why}; its counterexample is {GALLERY}/{name}.trace"
            )))
        }
        _ => Ok(weakening),
    }
}

/// Disables a rule in all servers of a world.
pub fn weaken(world: World, weakening: Option<Weakening>) -> World {
    match weakening {
        Some(Weakening::Rule(rule)) => world.with_shape(Box::new(move |config| config.without(rule))),
        Some(Weakening::HostBug(bug)) => world.with_host_bugs(Arc::new(BuggyHost(bug))),
        None => world,
    }
}

impl HostBugs for BuggyHost {
    fn skips_sync(&self, raft: &Raft, writes: &[Write]) -> bool {
        syncs_later(self.0, raft, writes)
    }

    fn writes_kept(&self, writes: &[Write]) -> Option<Vec<Write>> {
        match self.0 {
            HostBug::VoteNotPersisted | HostBug::TermNotPersisted => {
                Some(writes.iter().filter_map(|write| self.0.disk_write(write)).collect())
            }
            _ => None,
        }
    }

    fn ignores_write_errors(&self) -> bool {
        self.0 == HostBug::WriteErrorSwallowed
    }

    fn replaces_entries_in_two_writes(&self) -> bool {
        self.0 == HostBug::TruncateAppendTorn
    }

    fn truncates_at_corruption(&self) -> bool {
        self.0 == HostBug::CorruptTailTruncated
    }

    fn erases_rejected_log(&self) -> bool {
        self.0 == HostBug::WipedServerReturns
    }

    /// The model's hosts have no guard against lost data. With one, a server would exit before its bug shows.
    fn trusts_disks(&self) -> bool {
        true
    }

    fn reads_clock_too_early(&self) -> bool {
        self.0 == HostBug::NowSampledBeforeReceive
    }

    fn stops_clock_in_pause(&self) -> bool {
        self.0 == HostBug::ClockStopsInPause
    }

    fn corrupt_request(&self, ask: &mut Request) {
        if let (HostBug::NoSessions, Request::Execute(Command::Execute { request, .. })) = (self.0, ask) {
            *request = None;
        }
    }

    fn corrupt_message(&self, raft: &Raft, message: &mut Message) {
        self.0.corrupt_message(raft, message);
    }

    fn postpones(&self, raft: &Raft, from: NodeId, message: &Message) -> bool {
        self.0.postpones(from, raft, message)
    }

    fn skip_check(&self, raft: &Raft, message: &mut Message) {
        grants_unchecked(raft, message);
    }

    fn inject_messages(
        &self,
        before: &Raft,
        after: &Raft,
        heard: (NodeId, &Message),
    ) -> Vec<(NodeId, Message)> {
        also_hears(self.0, before, after, Some(heard))
    }

    fn injects_messages(&self) -> bool {
        matches!(self.0, HostBug::MatchSeeded | HostBug::RejectionTakenForMatch)
    }

    fn forge_message(&self, raft: &Raft, message: &mut Message) {
        self.0.forge_message(raft, message);
    }
}
