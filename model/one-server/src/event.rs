//! The events that can happen to one server.

use raftlab_core::{Features, Input, Time};

use super::sample::bursts::Burst;

/// Something that happens to the server.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A message, a timeout or a request.
    Input(Input),
    /// Several events happen before the host asks for the output. This is only tested: the server stays as it was.
    Group(Vec<Event>),
    /// The disk finishes its batch.
    Sync,
    /// The disk stores the oldest chunk that waits.
    Store,
    /// The disk fails to store that chunk.
    FailToStore,
    /// The host fails to take the snapshot that it was asked for.
    FailToSave,
    /// The server crashes and restarts.
    Crash {
        /// Number of records of the unfinished batch that have reached the disk.
        written: usize,
        /// True if the state machine is durable by itself.
        keeps_applied: bool,
    },
    /// The server crashes, loses its unfinished batch, and restarts with these features.
    RestartWith(Features),
    /// A leader's clock moves on to this time.
    WaitUntil(Time),
    /// A leader finishes 2^32 rounds of heartbeats.
    SkipRounds,
    /// A leader's disk finishes, its timers fire, and its followers accept everything, until it has nothing left to do.
    Settle,
    /// Many similar events follow each other, and only some of them are checked.
    Burst(Burst),
}
