//! The property of snapshots: the function behind [`COMPACTION`](crate::COMPACTION).

use raftlab_core::Membership;

use super::{CheckResult, safety};
use crate::server::Observed;
use crate::snapshot::{decode, encode, memberships};

/// Checks that every snapshot, in memory or on disk, equals the state of a state machine that applied the entries up
/// to its last index, and contains the configuration in force there.
pub fn snapshots_match(servers: &[Observed]) -> CheckResult {
    let applied = servers
        .iter()
        .map(|server| &server.ghosts.applied)
        .max_by_key(|applied| applied.len());
    let applied = applied.map_or(&[][..], Vec::as_slice);
    let initial_voters = Membership::of(safety::initial_voters(servers).clone());
    for server in servers {
        for snapshot in [server.raft.snapshot(), server.disk.snapshot.as_ref()]
            .into_iter()
            .flatten()
        {
            let end = usize::try_from(snapshot.last.index.0).unwrap_or(usize::MAX);
            let covered = applied.get(..end).unwrap_or_default();
            let is_state = encode(covered) == *snapshot.reference
                && snapshot.length == snapshot.reference.len() as u64
                && covered.last().is_some_and(|last| last.id == snapshot.last);
            let changes = memberships(&snapshot.reference);
            let in_force = changes.last().map_or(&initial_voters, |members| &**members);
            if !is_state || *snapshot.membership != *in_force {
                return Err(format!(
                    "{} has a snapshot {snapshot} of {:?}, but the state machines applied {applied:?}",
                    server.id(),
                    decode(&snapshot.reference)
                ));
            }
        }
    }
    Ok(())
}
