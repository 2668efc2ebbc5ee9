//! The servers that can reach each other during a round.
//!
//! Damage needs decisions that only just succeed. The search does not know how large a quorum is. So a group begins with
//! the server at which the round does, and grows by one server at a time, until that has achieved something.

use raftlab_common::random::Rng;
use raftlab_common::sort::sort_short_by_key;

use crate::cluster::Few;

/// The servers that take part in a round, by their positions.
pub(crate) struct Group {
    pub members: Few<usize>,
    /// Servers that may still join, the next one last.
    waiting: Few<usize>,
}

impl Group {
    /// Returns the group of `origin`, which all `others` may join. The `preferred` ones come first.
    pub fn new(origin: usize, others: &[usize], preferred: &[usize], rng: &mut Rng) -> Group {
        let mut waiting = Few::from(others);
        waiting.retain(|at| *at != origin);
        for last in 1..waiting.len() {
            waiting.swap(last, rng.below(last + 1));
        }
        sort_short_by_key(&mut waiting, |at| preferred.contains(at));
        Group {
            members: Few::from(&[origin][..]),
            waiting,
        }
    }

    /// Keeps some of the waiting servers out, but not all.
    pub fn limit(&mut self, rng: &mut Rng) {
        if self.waiting.len() > 1 {
            self.waiting.drain(..=rng.below(self.waiting.len() - 1));
        }
    }

    /// Keeps all waiting servers out.
    pub fn close(&mut self) {
        self.waiting.clear();
    }

    /// Admits the next server. Returns false if none is waiting.
    pub fn grow(&mut self) -> bool {
        let next = self.waiting.pop();
        self.members.extend(next);
        next.is_some()
    }
}
