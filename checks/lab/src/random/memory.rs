//! The inputs of each simulated server's Raft core, kept in memory to be replayed and checked after the run.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};

use raftlab_core::NodeId;
use raftlab_node::journal::Record;
use raftlab_node::replica::Observer;
use raftlab_sim::WorldObserver;

use raftlab_judge::journals::Recorder;

/// Inputs of all cores in a simulated world, by server and incarnation.
#[derive(Clone, Debug, Default)]
pub struct Incarnations(Arc<Mutex<BTreeMap<NodeId, Vec<Recorder>>>>);

/// Observer that records the inputs of a Raft core, separately for each start of its server.
#[derive(Debug)]
pub struct Recorders(Incarnations);

impl Incarnations {
    /// Returns the size of the recording: the number of inputs plus the number of log entries that they carry.
    pub fn size(&self) -> u64 {
        let incarnations = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        incarnations.values().flatten().map(Recorder::size).sum()
    }

    /// Removes and returns the inputs: for each server a list of incarnations, each with its inputs.
    pub fn take(&self) -> BTreeMap<NodeId, Vec<Vec<Record>>> {
        let mut incarnations = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let taken = std::mem::take(&mut *incarnations).into_iter();
        taken
            .map(|(server, incarnations)| (server, incarnations.iter().map(Recorder::take).collect()))
            .collect()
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
        let recorder = Recorder::new(Arc::clone(real));
        let mut incarnations = self.0.0.lock().unwrap_or_else(PoisonError::into_inner);
        incarnations.entry(server).or_default().push(recorder.clone());
        Some(Box::new(recorder))
    }

    fn server_ended(&mut self, _: NodeId, _: u64, _: bool) {}
}
