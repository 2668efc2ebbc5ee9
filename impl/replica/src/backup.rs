//! Backups: the one way to go on after a majority of the servers has lost its data.
//!
//! A backup is a [`Store`]. It comes from a running leader, or [from the log](from_log) of a stopped server. Each server of
//! a *new* cluster then gets a log that [begins with it](restore). etcd recovers in the same way.
//!
//! The old cluster cannot simply go on with empty servers. They have forgotten their votes, so one of them could win an
//! old term for the second time, or a later one with an empty log.
//!
//! The new cluster has the keys and values of the old one, and nothing else:
//!
//! - It has its own [`token`] and its own [founding id](crate::kv::FoundingId), so old servers cannot disturb it.
//! - It has no sessions, and gives out other session ids. An old client is told that its session has expired.

use std::sync::Arc;

use raftlab_core::{Config, Durable, LogId, Membership, Snapshot, Voters, Write};

use crate::amnesia::Amnesia;
use crate::disk::Disk;
use crate::kv::{RestoreError, Store, Summary};
use crate::peers::Peers;
use crate::snapshots;
use crate::wal::{Identity, OpenError, SEGMENT_BYTES, Wal, inspect};
use crate::wire::cluster_id;

/// Name of the file in which a restored data directory keeps the token of its cluster.
pub const TOKEN_FILE: &str = "restored-token";

/// Last word of a restored cluster's token, before the hash.
const TOKEN_MARK: &str = "restored-";

/// Number of hexadecimal digits of that hash.
const TOKEN_DIGITS: usize = 12;

/// Backup from the log of a stopped server.
#[derive(Debug)]
pub struct Salvaged {
    /// State after the last entry of the log.
    pub store: Store,
    /// Proof that this log is an old copy, if the server was refused.
    pub refusal: Option<Amnesia>,
}

/// Reason why a log gives no backup.
#[derive(Debug, thiserror::Error)]
pub enum SalvageError {
    /// There is no log, or it has no entries.
    #[error("it contains no entries: use the directory of a server that still has its data")]
    Empty,
    /// The log is damaged, or cannot be read.
    #[error(transparent)]
    Log(#[from] OpenError),
    /// The snapshot is damaged, or cannot be read.
    #[error(transparent)]
    Snapshot(#[from] RestoreError),
}

/// Returns the store after all entries of a stopped server's log. Changes nothing on the disk.
///
/// A log does not say which of its entries are committed. Leaving one out could lose an acknowledged write, so all are
/// applied. The last ones may be writes whose clients got no answer.
///
/// # Errors
///
/// Returns an error if the log is empty, or a server could not start from it.
pub fn from_log(disk: &impl Disk) -> Result<Salvaged, SalvageError> {
    let inspected = inspect(disk, &mut |_| {})?.ok_or(SalvageError::Empty)?;
    let Durable { log, snapshot, .. } = &inspected.durable;
    if log.last() == LogId::ZERO {
        return Err(SalvageError::Empty);
    }

    let mut store = snapshots::load(disk, snapshot.as_deref())?;
    let applied = store.applied().index;
    for entry in log.entries() {
        if entry.id.index > applied {
            store.apply(entry);
        }
    }

    Ok(Salvaged {
        store,
        refusal: inspected.known.refusal(),
    })
}

/// Returns the token of a cluster of `members` that is restored from a backup: `restored-` and a hash.
///
/// `last` and `checksum` identify the backup. Servers that were restored from different backups, or for different
/// members, get different tokens, and so ignore each other.
pub fn token(last: LogId, checksum: [u8; 4], members: &Peers) -> String {
    let checksum = u32::from_le_bytes(checksum);
    let hash = cluster_id(&format!("{last} {checksum:08x} {members}"));
    let shortened = hash >> (128 - 4 * TOKEN_DIGITS);
    format!("{TOKEN_MARK}{shortened:0TOKEN_DIGITS$x}")
}

/// Creates the log of one server of a new cluster of `members`, with the keys and values of `store`. The disk must be empty.
///
/// # Errors
///
/// Returns the disk's error.
pub fn restore(
    disk: impl Disk,
    identity: Identity,
    store: Store,
    members: &Peers,
) -> Result<(), OpenError> {
    let mut wal = Wal::open(disk, identity, SEGMENT_BYTES)?.wal;
    let last = store.applied();
    let Summary { length, checksum } = snapshots::save(wal.disk(), store.for_new_cluster())?;

    let membership = Arc::new(Membership::of(Voters::new(members.names())));
    let snapshot = Snapshot {
        last,
        membership,
        length,
        reference: checksum.into(),
    };
    let vote = Write::Vote {
        term: last.term,
        voted_for: None,
    };
    wal.write(&[vote, Write::Snapshot(snapshot.into())])?;
    Ok(())
}

/// Returns whether a server is an initial member of a restored cluster, but its log does not have the backup.
///
/// It must not start: it could elect a leader with other such servers, and the cluster would be healthy and empty.
pub fn is_missing(token: &str, config: &Config, durable: &Durable) -> bool {
    let is_hash = |hash: &str| {
        hash.len() == TOKEN_DIGITS && hash.chars().all(|digit| digit.is_ascii_hexdigit())
    };
    let is_restored = token
        .rsplit_once(TOKEN_MARK)
        .is_some_and(|(_, hash)| is_hash(hash));
    let is_initial_member = config.initial_membership().servers().next().is_some();

    is_restored && is_initial_member && durable.snapshot.is_none()
}
