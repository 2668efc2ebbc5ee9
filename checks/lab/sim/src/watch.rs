//! Observation of the servers in a simulation.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use raftlab_core::ServerId;
use raftlab_replica::replica::Observer;

/// Observes the cores of a simulation, without influencing them.
pub trait SimulationObserver: fmt::Debug + Send {
    /// Called when a server starts. Returns an observer for everything that its core receives, or `None`.
    ///
    /// `incarnation` counts the server's starts, from 1. `real` always contains the true time in microseconds.
    fn server_started(
        &mut self,
        server: ServerId,
        incarnation: u64,
        real: &Arc<AtomicU64>,
    ) -> Option<Box<dyn Observer>>;
    /// Called when a server has ended, either in an orderly way or by a crash.
    fn server_ended(&mut self, server: ServerId, incarnation: u64, is_orderly: bool);
}

/// Observes nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoObserver;

impl SimulationObserver for NoObserver {
    fn server_started(
        &mut self,
        _: ServerId,
        _: u64,
        _: &Arc<AtomicU64>,
    ) -> Option<Box<dyn Observer>> {
        None
    }

    fn server_ended(&mut self, _: ServerId, _: u64, _: bool) {}
}
