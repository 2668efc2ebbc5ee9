//! Finds a read by its id. A leader can have thousands of reads, and the obligations look up each of them.

use raftlab_core::{ReadAt, ReadId};

/// The reads of one step.
pub(super) struct StepReads {
    /// Reads before the step that wait for the open round, and those that wait for their no-op.
    pub in_round: ById,
    pub logged: ById,
    /// Reads of both kinds after the step.
    pub after: ById,
    pub answered: ById,
}

/// Reads in the order of their ids, and then of their indexes.
pub(super) struct ById(Vec<ReadAt>);

impl ById {
    pub fn of(reads: impl Iterator<Item = ReadAt>) -> ById {
        let mut reads: Vec<_> = reads.collect();
        reads.sort_unstable_by_key(|read| (read.id, read.index));
        ById(reads)
    }

    /// Returns the index of the read with this `id`, if there is one. If it is there twice, the lower index counts.
    pub fn index(&self, id: ReadId) -> Option<u64> {
        let first = self.0.get(self.0.partition_point(|read| read.id < id))?;
        (first.id == id).then_some(first.index.0)
    }
}
