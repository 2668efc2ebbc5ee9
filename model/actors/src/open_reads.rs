//! The reads whose clients wait. They are taken from a server's inputs and outputs, so they fit any design.

use raftlab_core::{Answer, Effects, Input, ReadId};

/// The reads that a server has accepted, and has neither answered nor refused. An id can occur twice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct OpenReads(Vec<ReadId>);

impl OpenReads {
    /// Returns the read that an `input` asks for, if it does.
    pub(crate) fn asked_in(input: &Input) -> Option<ReadId> {
        match input {
            Input::Read(id) => Some(*id),
            _ => None,
        }
    }

    /// Returns whether a step with these `effects` has accepted its read.
    pub(crate) fn is_accepted(effects: &Effects) -> bool {
        effects.answer == Some(Answer::Reading)
    }

    pub(crate) fn open(&mut self, id: ReadId) {
        let place = self.0.partition_point(|open| *open < id);
        self.0.insert(place, id);
    }

    /// Records that a read was answered or refused.
    pub(crate) fn close(&mut self, id: ReadId) {
        if let Ok(place) = self.0.binary_search(&id) {
            self.0.remove(place);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
