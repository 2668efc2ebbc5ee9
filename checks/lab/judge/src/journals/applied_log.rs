//! All entries that any state machine applied. A run can have millions, so old ones are kept as fingerprints.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use raftlab_actors::AppliedHistory;
use raftlab_core::{Command, Entry, Index, LogId, Membership, Payload, ServerId, Term};
use siphasher::sip::SipHasher13;

/// Number of recent entries that are kept in full. A server that compacts its log holds fewer than this.
pub const RECENT_MAX: usize = 1 << 17;

/// Size of the commands in bytes from which fewer entries are kept in full.
const RECENT_BYTES_MAX: usize = 512 << 20;

/// Every entry that any state machine applied, by index, from 1.
#[derive(Debug, Default)]
pub struct AppliedLog {
    summaries: Vec<Summary>,
    /// The last entries, in full.
    recent: VecDeque<Entry>,
    /// Size of their commands.
    recent_bytes: usize,
    /// Cluster configurations among the applied entries, by log index.
    memberships: BTreeMap<Index, Arc<Membership>>,
}

/// All that is kept of every entry, however old it is.
#[derive(Clone, Copy, Debug)]
struct Summary {
    term: Term,
    /// Fingerprint of the payload.
    payload: u64,
    committed_in: Term,
    server: ServerId,
    /// Digest of all entries up to this one.
    digest: Digest,
}

impl AppliedLog {
    /// Returns the last index that any state machine applied.
    pub fn end(&self) -> Index {
        Index(self.summaries.len() as u64)
    }

    /// Appends the next entry. `server` applied it first, in term `committed_in`.
    pub fn push(&mut self, entry: &Entry, committed_in: Term, server: ServerId) {
        debug_assert_eq!(entry.id.index, self.end().next());
        self.summaries.push(Summary {
            term: entry.id.term,
            payload: fingerprint(&entry.payload),
            committed_in,
            server,
            digest: self.digest_at(self.end()).with(entry),
        });

        self.recent.push_back(entry.clone());
        self.recent_bytes += command_bytes(entry);
        while self.recent.len() > RECENT_MAX || self.recent_bytes > RECENT_BYTES_MAX {
            self.recent_bytes -= self.recent.pop_front().as_ref().map_or(0, command_bytes);
        }
        if let Payload::Membership(members) = &entry.payload {
            self.memberships.insert(entry.id.index, Arc::clone(members));
        }
    }

    /// Returns the index and term of the entry at `index`. `None` if no state machine applied it.
    pub fn id_at(&self, index: Index) -> Option<LogId> {
        self.summary(index)
            .map(|summary| LogId::new(summary.term, index))
    }

    /// Returns a digest of all entries up to `index`.
    pub(crate) fn digest_at(&self, index: Index) -> Digest {
        self.summary(index)
            .map_or(Digest::default(), |summary| summary.digest)
    }

    /// Returns the server that applied the entry at `index` first.
    pub(crate) fn first_applied_by(&self, index: Index) -> Option<ServerId> {
        self.summary(index).map(|summary| summary.server)
    }

    /// Returns the last index whose entry is kept only as a fingerprint.
    pub fn summarized_to(&self) -> Index {
        Index((self.summaries.len() - self.recent.len()) as u64)
    }

    /// Returns the entry at `index`, or a placeholder if only its fingerprint is kept.
    pub fn entry(&self, index: Index) -> Option<Entry> {
        match index.0.checked_sub(self.summarized_to().0 + 1) {
            Some(place) => self.recent.get(usize::try_from(place).ok()?).cloned(),
            None => self
                .summary(index)
                .map(|summary| placeholder(LogId::new(summary.term, index), summary.payload)),
        }
    }

    /// Returns `entry` in the form that [`entry`](Self::entry) returns for its index, so that the two can be compared.
    pub fn comparable(&self, entry: &Entry) -> Entry {
        let is_recent = entry.id.index > self.summarized_to();
        if is_recent {
            entry.clone()
        } else {
            placeholder(entry.id, fingerprint(&entry.payload))
        }
    }

    /// Returns the entries after `after` up to `end`, with the terms in which they were first committed.
    pub fn window(&self, after: Index, end: Index) -> (Vec<Entry>, Vec<Term>) {
        let indexes = (after.next().0..=end.0.min(self.end().0)).map(Index);
        let known = indexes
            .filter_map(|index| Some((self.entry(index)?, self.summary(index)?.committed_in)));
        known.unzip()
    }

    /// Returns the latest configuration applied up to `index`.
    pub fn membership_at(&self, index: Index) -> Option<&Membership> {
        self.memberships
            .range(..=index)
            .next_back()
            .map(|(_, members)| &**members)
    }

    fn summary(&self, index: Index) -> Option<&Summary> {
        let position = usize::try_from(index.0.checked_sub(1)?).ok()?;
        self.summaries.get(position)
    }
}

impl AppliedHistory for AppliedLog {
    fn holds(&self, entry: &Entry) -> bool {
        let summary = self.summary(entry.id.index);
        summary.is_some_and(|summary| {
            summary.term == entry.id.term && summary.payload == fingerprint(&entry.payload)
        })
    }
}

fn command_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        Payload::Command(command) => command.0.len(),
        Payload::Noop | Payload::Membership(_) => 0,
    }
}

/// Returns an entry with a fingerprint in place of its payload. Two placeholders are equal only if the original entries
/// are.
fn placeholder(id: LogId, payload: u64) -> Entry {
    Entry {
        id,
        payload: Payload::Command(Command::new(&payload.to_be_bytes())),
    }
}

/// Returns the fingerprint of a value.
pub fn fingerprint(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// A digest of a sequence of entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest(u64);

impl Digest {
    /// Returns the digest of the sequence that results from appending `entry`.
    #[must_use]
    pub fn with(self, entry: &Entry) -> Digest {
        // Digests are part of recorded reports, so this needs the encoded bytes and a hash that is the same
        // on every platform.
        let mut hasher = SipHasher13::new();
        hasher.write(&self.0.to_le_bytes());
        hasher.write(&postcard::to_vec(entry).unwrap_or_default());
        Digest(hasher.finish())
    }
}

impl std::fmt::Display for Digest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
