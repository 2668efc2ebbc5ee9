//! Linearizable reads.
//!
//! **Problem.** A read must see every command that was committed, at any server, before the read began. That is a fact
//! about the order of steps at different servers, which no server's state has.
//!
//! **Idea.** Tell it to the server that begins the read. The *floor* of a read is the index of the last command that is
//! committed at that moment. The search keeps the present floor beside its budgets. A server offers its read once for each
//! floor, and only the one with the present floor is affordable. The server's state then remembers the floor, and the
//! property compares it with the answer.

use super::raft::Record;
use super::{Node, NodeState};

/// Highest floor. A read need not see a command with a higher index.
pub(super) const FLOOR_MAX: u32 = 12;

/// Returns the index of the last command that a server with this record has considered committed, or 0.
pub(super) fn last_command(record: &Record) -> u64 {
    let commands = record.committed().filter(|(_, entry)| entry.is_command());
    commands.last().map_or(0, |(index, _)| index)
}

/// Returns the floor of a read that begins while the command with this index is the last committed one.
pub(super) fn floor(index: u64) -> u32 {
    u32::try_from(index).map_or(FLOOR_MAX, |index| index.min(FLOOR_MAX))
}

impl<N: Node> NodeState<N> {
    /// Returns the reads that the server has answered: the floor of each, and the index at which it was answered.
    pub(super) fn answered_reads(&self) -> impl Iterator<Item = (u64, u64)> {
        let reads = self.floors.iter().zip(&self.raft().reads);
        reads.filter_map(|(floor, answer)| Some((u64::from(*floor), (*answer)?)))
    }

    /// Returns the floors of the reads that the server has not answered.
    pub(super) fn open_reads(&self) -> impl Iterator<Item = u64> {
        let reads = self.floors.iter().zip(&self.raft().reads);
        let open = reads.filter(|(_, answer)| answer.is_none());
        open.map(|(floor, _)| u64::from(*floor))
    }
}
