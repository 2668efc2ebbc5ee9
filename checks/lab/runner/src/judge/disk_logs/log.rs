//! The log of another system's server, rebuilt from its writes to disk.

use raftlab_viewer::stream::EntryKind;

use crate::record::disk_log::DiskWrite;

/// The log of a server at one moment, with its term, vote and commitIndex.
#[derive(Clone, Debug, Default)]
pub struct Log<'a> {
    pub term: u64,
    pub vote: Option<&'a String>,
    pub commit: u64,
    /// Last entry that the latest snapshot covers.
    pub snapshot: EntryId,
    pub entries: Vec<Entry<'a>>,
    /// The entries that each truncation has removed. None of these lists is empty.
    pub truncations: Vec<Vec<Entry<'a>>>,
}

/// Identity of an entry. Its content, and its predecessor, must be the same on all servers.
#[derive(Clone, Copy, Debug, Default)]
pub struct EntryId {
    pub index: u64,
    pub term: u64,
}

/// An entry with its content.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    pub id: EntryId,
    pub kind: EntryKind,
    /// Content for people, such as `x=1`.
    pub value: &'a str,
    /// Digest of the whole content.
    pub digest: u64,
}

impl<'a> Log<'a> {
    /// Returns the log after these writes.
    pub fn replay(writes: &'a [DiskWrite]) -> Log<'a> {
        let mut log = Log::default();
        for write in writes {
            log.apply(write);
        }
        log
    }

    pub fn apply(&mut self, write: &'a DiskWrite) {
        match *write {
            DiskWrite::State {
                term,
                ref vote,
                commit,
            } => {
                self.term = term;
                self.vote = vote.as_ref();
                self.commit = commit;
            }
            DiskWrite::Entry {
                index,
                term,
                kind,
                ref value,
                digest,
            } => {
                let id = EntryId { index, term };
                self.append(Entry {
                    id,
                    kind,
                    value,
                    digest,
                });
            }
            DiskWrite::Snapshot { index, term } => self.install(EntryId { index, term }),
            DiskWrite::Key(_) => {}
        }
    }

    /// Adds an entry, in place of the one with its index and all later ones. Ignores it if the snapshot covers it.
    fn append(&mut self, entry: Entry<'a>) {
        if entry.id.index <= self.snapshot.index {
            return;
        }
        let kept = self
            .entries
            .partition_point(|other| other.id.index < entry.id.index);
        let removed = self.entries.split_off(kept);
        if !removed.is_empty() {
            self.truncations.push(removed);
        }
        self.entries.push(entry);
    }

    /// Adopts a snapshot, unless it is older than the present one.
    fn install(&mut self, snapshot: EntryId) {
        if snapshot.index <= self.snapshot.index {
            return;
        }
        // The log stays only if it has the snapshot's last entry (§7).
        if self.term_at(snapshot.index) != Some(snapshot.term) {
            self.entries.clear();
        }
        self.snapshot = snapshot;
    }

    /// Returns the term of the entry with this index, if the log or its snapshot shows it.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        match self
            .entries
            .binary_search_by_key(&index, |entry| entry.id.index)
        {
            Ok(position) => Some(self.entries[position].id.term),
            Err(_) if index == self.snapshot.index => Some(self.snapshot.term),
            Err(_) => None,
        }
    }

    /// Returns the index of the first entry, or the one after the snapshot if there are no entries.
    pub fn first_index(&self) -> u64 {
        let first = self.entries.first();
        first.map_or(self.snapshot.index + 1, |entry| entry.id.index)
    }

    /// Returns the highest index in the log or its snapshot.
    pub fn last_index(&self) -> u64 {
        let last = self.entries.last().map_or(0, |entry| entry.id.index);
        last.max(self.snapshot.index)
    }

    pub fn committed(&self) -> impl Iterator<Item = &Entry<'a>> {
        let entries = self.entries.iter();
        entries.filter(|entry| entry.id.index <= self.commit)
    }
}
