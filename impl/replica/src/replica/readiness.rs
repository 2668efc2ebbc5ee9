//! What a server may say about itself: which leader it names, and whether it is ready for clients.
//!
//! **Problem.** The core remembers its leader until something replaces it. Nothing does on a learner whose cluster is dead, on
//! a cut-off leader without check-quorum, or on a server whose thread is stuck.
//!
//! **Idea.** The replica publishes no answers, but only its [`Evidence`], with the time at which it got each piece. The reader
//! brings the present time. So every answer expires unless the replica renews it.
//!
//! **Rule.** A follower has *contact* when it hears from its leader, and a leader when a majority replies. A server is ready for
//! at most one election timeout after its last contact. It names the leader for two, which is the longest that a voter waits.

use raftlab_core::{ServerId, Span, Time};

use crate::replica::Blockage;

/// What a server knows of its ability to serve clients. All times are on the server's own clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// Leader according to the core, and the time of the last contact.
    pub(crate) contact: Option<(ServerId, Time)>,
    /// Latest time at which the store is known to have been up to date.
    pub(crate) current_at: Option<Time>,
    pub(crate) blockage: Option<Blockage>,
    pub(crate) is_removed: bool,
    /// Minimum election timeout.
    pub(crate) election: Span,
}

/// Reason why a server is not ready for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unready {
    /// The server is no longer a member.
    #[error("this server was removed from the cluster")]
    Removed,
    /// The server has had no contact for an election timeout.
    #[error("no leader is known to work")]
    NoLeader,
    /// Writes do not get through.
    #[error("{0}")]
    Blocked(Blockage),
    /// The store may lack what was committed an election timeout ago.
    #[error("this server has not caught up with the leader")]
    Behind,
}

impl Evidence {
    /// Returns the leader that the server may name to clients and in metrics at the time `now`.
    pub fn leader(&self, now: Time) -> Option<ServerId> {
        let (leader, heard_at) = self.contact?;
        let expires_at = heard_at.after(self.election).after(self.election);
        (now <= expires_at).then_some(leader)
    }

    /// Checks that the server can serve clients at the time `now`, or send them to a leader that can.
    ///
    /// # Errors
    ///
    /// Returns the first reason why it cannot.
    pub fn readiness(&self, now: Time) -> Result<(), Unready> {
        let is_recent = |time: Time| now <= time.after(self.election);

        if self.is_removed {
            return Err(Unready::Removed);
        }
        // A full disk comes first, because it may be the reason why there is no leader.
        if self.blockage == Some(Blockage::DiskFull) {
            return Err(Unready::Blocked(Blockage::DiskFull));
        }
        if !self
            .contact
            .is_some_and(|(_, heard_at)| is_recent(heard_at))
        {
            return Err(Unready::NoLeader);
        }
        if let Some(blockage) = self.blockage {
            return Err(Unready::Blocked(blockage));
        }

        if self.current_at.is_some_and(is_recent) {
            Ok(())
        } else {
            Err(Unready::Behind)
        }
    }
}
