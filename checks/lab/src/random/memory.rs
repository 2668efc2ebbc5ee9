//! The inputs of each simulated server's Raft core, kept in memory to be replayed and checked after the run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use raftlab_core::NodeId;
use raftlab_node::journal::Record;
use raftlab_node::replica::Observer;
use raftlab_sim::WorldObserver;

use raftlab_judge::journals::{Journals, Recorder};

/// Inputs of all cores in a simulated world, by server and incarnation.
#[derive(Clone, Debug, Default)]
pub struct Incarnations(Recorder);

/// Observer that records the inputs of a Raft core, separately for each start of its server.
#[derive(Debug)]
pub struct Recorders(Incarnations);

impl Incarnations {
    /// Returns the size of the recording: the number of inputs plus the number of log entries that they carry.
    pub fn size(&self) -> u64 {
        self.0.size()
    }

    /// Removes and returns the inputs: for each server a list of incarnations, each with its inputs.
    pub fn take(&self) -> BTreeMap<NodeId, Vec<Vec<Record>>> {
        let Journals::Records(records) = self.0.take() else { return BTreeMap::new() };
        records
    }
}

impl Recorders {
    /// Creates recorders that write to `incarnations`.
    pub fn new(incarnations: &Incarnations) -> Recorders {
        Recorders(incarnations.clone())
    }
}

impl WorldObserver for Recorders {
    fn server_started(&mut self, server: NodeId, _: u64, real: &Arc<AtomicU64>) -> Option<Box<dyn Observer>> {
        Some(self.0.0.start(server, real))
    }

    fn server_ended(&mut self, _: NodeId, _: u64, _: bool) {}
}
