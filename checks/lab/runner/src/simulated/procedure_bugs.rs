//! Host bugs that show only when an operator works on the cluster. The model has no operator, so they are not in its gallery.

use raftlab_sim::{Flaw, HostBugs};
use strum::VariantArray;

/// A bug, named after the rule that it breaks: `--without durable-refusal`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr, strum::VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum ProcedureBug {
    /// After a majority has lost its disks, servers accept their peers with whatever data they have.
    RememberPeers,
    /// Datagrams have no founding id, so all clusters with one token are the same.
    FoundingId,
    /// Any server may accuse another of having lost data.
    OnlyMembersAccuse,
    /// A server that was refused does not save that.
    DurableRefusal,
    /// A restored server starts with an empty log.
    RestoredLogRequired,
    /// A restored cluster hands out the session ids that the old one did after the backup.
    FreshSessionIds,
    /// Addresses in the log count more than those in flags and greetings.
    NewestAddressWins,
}

impl ProcedureBug {
    /// All bugs.
    pub const ALL: &[ProcedureBug] = ProcedureBug::VARIANTS;

    /// Returns the name for `--without`.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns the bug with this name.
    pub fn named(name: &str) -> Option<ProcedureBug> {
        ProcedureBug::ALL
            .iter()
            .copied()
            .find(|bug| bug.name() == name)
    }
}

impl HostBugs for ProcedureBug {
    fn has(&self, flaw: Flaw) -> bool {
        match flaw {
            Flaw::ForgetsPeersAfterLostMajority => *self == ProcedureBug::RememberPeers,
            Flaw::HidesFoundingId => *self == ProcedureBug::FoundingId,
            Flaw::TakesSendersForMembers => *self == ProcedureBug::OnlyMembersAccuse,
            Flaw::ForgetsRefusal => *self == ProcedureBug::DurableRefusal,
            Flaw::StartsWithoutBackup => *self == ProcedureBug::RestoredLogRequired,
            Flaw::ReusesSessionIds => *self == ProcedureBug::FreshSessionIds,
            Flaw::PrefersLoggedAddresses => *self == ProcedureBug::NewestAddressWins,
            _ => false,
        }
    }
}
