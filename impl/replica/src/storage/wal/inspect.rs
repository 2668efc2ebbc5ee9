//! Read-only inspection of a log.

use raftlab_core::Durable;

use super::error::{Identity, OpenError, Recovery};
use super::recover::{self, Record, Recovered};
use crate::storage::amnesia::KnownWrites;
use crate::storage::disk::Disk;

/// Log from which a server could start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspected {
    /// Cluster and server that the log belongs to.
    pub identity: Identity,
    /// State from which the server would start.
    pub durable: Durable,
    /// Ids of the server's own writes and of its peers', and the founding id of its cluster.
    pub known: KnownWrites,
    /// Summary of the recovery.
    pub recovery: Recovery,
}

/// Reads a log like [recovery](super), but changes nothing. Returns `None` if there is no log.
///
/// The log may belong to any server. `show` is called for each valid record in order, so it also receives all records
/// before a damaged one.
///
/// # Errors
///
/// Returns an error if a server would refuse to start from this log.
pub fn inspect<D: Disk>(
    disk: &D,
    show: &mut dyn FnMut(&Record<'_>),
) -> Result<Option<Inspected>, OpenError> {
    let owner = recover::owner(disk)?;
    // Without a segment there is no owner. Then no file can belong to another server either.
    let identity = owner.unwrap_or(Identity {
        cluster: 0,
        server: raftlab_core::ServerId(0),
    });
    let Recovered {
        durable,
        known,
        report: recovery,
        ..
    } = recover::recover(disk, identity, show)?;
    Ok(owner.map(|identity| Inspected {
        identity,
        durable,
        known,
        recovery,
    }))
}
