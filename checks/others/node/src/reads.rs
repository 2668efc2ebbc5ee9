//! Linearizable reads.
//!
//! **Problem.** A read must see every command that was committed, at any server, before the read began. That is a fact
//! about the order of steps at different servers, which no server's state has.
//!
//! **Idea.** Tell it to the server that begins the read. The *floor* of a read is the index of the last command that is
//! committed at that moment. The search keeps the present floor beside its budgets. A server offers its read once for each
//! floor, and only the one with the present floor is affordable. The server's state then remembers the floor, and the
//! property compares it with the answer.
//!
//! **Which inputs are reads?** The view tells: a read is any input that adds to its `reads`. Floors make a search
//! larger, and rule out term order, so only these inputs get one. The audit usually sees all of their names. If the search
//! meets another, it starts again.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use parking_lot::{Mutex, RwLock};

use super::raft::Record;
use super::{Node, NodeState};

/// Highest floor. A read need not see a command with a higher index.
pub(super) const FLOOR_MAX: u32 = 12;
/// Number of different floors.
pub(super) const FLOORS: usize = FLOOR_MAX as usize + 1;

/// The facts about reads that the nodes of a cluster have shown so far.
#[derive(Default)]
pub(super) struct KnownReads {
    /// Names of the inputs that have begun a read.
    seen: Mutex<BTreeSet<String>>,
    /// Those of these names that get a floor. They do not change during a search.
    adopted: RwLock<BTreeSet<String>>,
    /// Floor of a read before any step, which is above 0 if a node starts with a committed command.
    first_floor: AtomicU32,
}

impl KnownReads {
    /// Notes that an input with this name has begun a read.
    pub fn record_input(&self, name: &str) {
        self.seen.lock().insert(name.to_string());
    }

    /// Notes the commands that a node has committed when it starts.
    pub fn record_start(&self, record: &Record) {
        self.first_floor
            .fetch_max(floor(last_command(record)), Relaxed);
    }

    /// Returns the floor of a read before any step.
    pub fn first_floor(&self) -> u32 {
        self.first_floor.load(Relaxed)
    }

    /// Gives floors to all inputs that have begun a read so far. Must not be called during a search.
    pub fn adopt(&self) {
        let seen = self.seen.lock();
        self.adopted.write().clone_from(&seen);
    }

    /// Returns whether an input without a floor has begun a read, so that the search must be repeated.
    pub fn has_missed_input(&self) -> bool {
        *self.seen.lock() != *self.adopted.read()
    }

    /// Returns whether the inputs with this name get a floor.
    pub fn contains(&self, name: &str) -> bool {
        self.adopted.read().contains(name)
    }

    /// Returns whether no input gets a floor.
    pub fn is_empty(&self) -> bool {
        self.adopted.read().is_empty()
    }
}

/// Returns the index of the last command that a server with this record has considered committed, or 0.
pub(super) fn last_command(record: &Record) -> u64 {
    // No client can know of a commit that a crash may still undo.
    let public = record.public.as_deref().unwrap_or(record);
    let commands = public.committed().filter(|(_, entry)| entry.is_command());
    commands.last().map_or(0, |(index, _)| index)
}

/// Returns the floor of a read that begins while the command with this index is the last committed one.
pub(super) fn floor(index: u64) -> u32 {
    u32::try_from(index).map_or(FLOOR_MAX, |index| index.min(FLOOR_MAX))
}

/// Returns the text for one of the [answered reads](NodeState::answered_reads).
pub(super) fn describe((floor, answer): (u64, u64)) -> String {
    if answer < floor {
        format!("a read at {answer} that began after {floor} was committed")
    } else {
        format!("a read at {answer}")
    }
}

impl<N: Node> NodeState<N> {
    /// Returns the reads that the server has answered: the floor of each, and the index at which it was answered.
    pub(super) fn answered_reads(&self) -> impl Iterator<Item = (u64, u64)> {
        let reads = self.floors.iter().zip(&self.raft().reads);
        reads.filter_map(|(floor, answer)| Some((u64::from(*floor), (*answer)?)))
    }

    /// Returns whether the server has answered a read that could have been found stale. The highest floor does not
    /// count, because it also stands for all later commands.
    pub(super) fn has_tested_read(&self) -> bool {
        let exact = 1..u64::from(FLOOR_MAX);
        self.answered_reads()
            .any(|(floor, _)| exact.contains(&floor))
    }

    /// Returns the floors of the reads that the server has not answered.
    pub(super) fn open_reads(&self) -> impl Iterator<Item = u64> {
        let reads = self.floors.iter().zip(&self.raft().reads);
        let open = reads.filter(|(_, answer)| answer.is_none());
        open.map(|(floor, _)| u64::from(*floor))
    }
}
