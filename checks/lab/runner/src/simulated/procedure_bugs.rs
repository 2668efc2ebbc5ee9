//! Host bugs that show only when an operator works on the cluster. The model has no operator, so they are not in its gallery.

use raftlab_sim::HostBugs;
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
    fn forgets_peers_after_lost_majority(&self) -> bool {
        *self == ProcedureBug::RememberPeers
    }

    fn hides_founding_id(&self) -> bool {
        *self == ProcedureBug::FoundingId
    }

    fn takes_senders_for_members(&self) -> bool {
        *self == ProcedureBug::OnlyMembersAccuse
    }

    fn forgets_refusal(&self) -> bool {
        *self == ProcedureBug::DurableRefusal
    }

    fn starts_without_backup(&self) -> bool {
        *self == ProcedureBug::RestoredLogRequired
    }

    fn reuses_session_ids(&self) -> bool {
        *self == ProcedureBug::FreshSessionIds
    }

    fn prefers_logged_addresses(&self) -> bool {
        *self == ProcedureBug::NewestAddressWins
    }
}
