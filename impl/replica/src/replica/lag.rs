//! Replication lag of a server, measured in time.
//!
//! A number of entries would say little: a thousand are a moment under load, and hours without. So a server is *behind*
//! unless it knows that it has applied what its leader had committed an election timeout ago. A server that has just
//! started is behind until it has caught up once.

use raftlab_core::{Index, Time};

/// Progress of a server towards its leader's commitIndex.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lag {
    /// A commitIndex of the leader that is not applied yet, and when this server heard of it.
    target: Option<(Index, Time)>,
    /// Time at which this server heard of the last target that it has reached.
    reached: Option<Time>,
    /// Highest commitIndex that this server has heard of. A late message has a lower one, which proves nothing.
    highest: Index,
}

impl Lag {
    /// Records the leader's commitIndex.
    pub fn hear(&mut self, commit: Index, now: Time) {
        self.highest = self.highest.max(commit);
        self.target.get_or_insert((self.highest, now));
    }

    /// Records the last applied entry.
    pub fn apply(&mut self, applied: Index) {
        if let Some((_, heard)) = self.target.take_if(|(commit, _)| *commit <= applied) {
            self.reached = Some(heard);
        }
    }

    /// Returns the latest time for which the server knows that it has applied all that its leader had reported by then.
    pub fn current_at(&self) -> Option<Time> {
        self.reached
    }
}
