//! Writes of another system's server to its disk, in order: the files `journals/n1.jsonl`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use raftlab_units::Failure;
use serde::{Deserialize, Serialize};

/// A write to the log of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskWrite {
    /// The term, the vote and commitIndex.
    State {
        /// currentTerm.
        term: u64,
        /// votedFor.
        vote: Option<String>,
        /// commitIndex.
        commit: u64,
    },
    /// An entry. It replaces the one with the same index, and all later ones.
    Entry {
        /// Index.
        index: u64,
        /// Term.
        term: u64,
        /// Content for people, such as `x=1`.
        value: String,
        /// Digest of the whole content.
        digest: u64,
    },
    /// A snapshot that covers the log up to this entry.
    Snapshot {
        /// Index of the last entry that it covers.
        index: u64,
        /// Term of this entry.
        term: u64,
    },
    /// The meaning of an entry for a key. This is no write to the disk of its own.
    Key(KeyWrite),
}

/// A write to the key-value store in an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyWrite {
    /// Index of the entry.
    pub index: u64,
    /// Term of the entry.
    pub term: u64,
    /// Key.
    pub key: String,
    /// End of a range of keys that starts at `key`, exclusive. As in etcd, `"\0"` means that it has no end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// New value; `None` for a delete.
    pub value: Option<String>,
    /// True for a compare-and-swap, or a transaction.
    pub is_conditional: bool,
    /// Whether the write takes effect if its entry is committed; `None` if the log does not show that.
    pub has_effect: Option<bool>,
}

/// Reads the writes of all servers from a directory. Files of other kinds are skipped.
///
/// # Errors
///
/// If a file cannot be read.
pub fn read(journals: &Path) -> Result<BTreeMap<String, Vec<DiskWrite>>, Failure> {
    let mut all = BTreeMap::new();
    for file in fs::read_dir(journals).map_err(|error| Failure::at(journals, &error))?.flatten() {
        let path = file.path();
        let Some(server) = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".jsonl")) else {
            continue;
        };
        let text = fs::read_to_string(&path).map_err(|error| Failure::at(&path, &error))?;
        let writes = text.lines().map(serde_json::from_str).collect::<Result<_, _>>();
        let writes = writes.map_err(|error| Failure::data(format!("{}: {error}", path.display())))?;
        all.insert(server.to_string(), writes);
    }
    Ok(all)
}
