//! Writes of another system's server to its disk, in order: the files `journals/n1.jsonl`.

use std::collections::BTreeMap;

use raftlab_viewer::stream::EntryKind;
use serde::{Deserialize, Serialize};

/// The writes of all servers, by name.
pub type Logs = BTreeMap<String, Vec<DiskWrite>>;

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
        /// Kind of the content.
        kind: EntryKind,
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
