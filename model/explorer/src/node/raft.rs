//! The state that every Raft server has, on which the safety properties of any implementation are checked.

use std::collections::BTreeMap;

pub use raftlab_viewer::stream::Role;
use raftlab_viewer::stream::{LogEntry, ServerState};

use super::Node;

/// A node that runs Raft.
///
/// [`Nodes::raft`](super::Nodes::raft) then checks, with the names of the Raft paper (Figure 3):
///
/// - *Election Safety*: at most one node becomes leader in a term.
/// - *Log Matching*: if two logs have an entry with the same index and term, they are equal up to it.
/// - *Leader Completeness*: a leader has all entries that were committed in earlier terms.
/// - *State Machine Safety*: no two nodes consider different entries committed at the same index. Neither does one node
///   before and after a restart.
/// - *nextIndex above matchIndex*: a leader does not send again what it knows a follower to have. A violation wastes
///   bandwidth, and is safe.
///
/// Two more properties report whether a leader is ever elected, and whether an entry is ever committed. Without that,
/// the others would hold only because nothing happens.
pub trait Raft: Node {
    /// Returns the part of a view that every Raft server has.
    fn raft(view: &Self::View) -> RaftState;
}

/// State that every Raft server has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RaftState {
    /// Role.
    pub role: Role,
    /// Current term.
    pub term: u64,
    /// votedFor in the current term.
    pub vote: Option<u64>,
    /// Leader, if the node knows one.
    pub leader: Option<u64>,
    /// Index of the last entry that is only in a snapshot, or 0.
    pub snapshot: u64,
    /// Log entries after the snapshot.
    pub log: Vec<Entry>,
    /// commitIndex.
    pub commit: u64,
    /// matchIndex and nextIndex of each follower. They only matter if the node is the leader.
    pub progress: BTreeMap<u64, Progress>,
}

/// A log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Entry {
    /// Term in which a leader created the entry.
    pub term: u64,
    /// Command or configuration. Empty for the entry with which a leader begins its term.
    pub value: String,
}

/// Progress of a follower, as far as its leader knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Progress {
    /// matchIndex.
    pub matched: u64,
    /// nextIndex.
    pub next: u64,
}

/// History of a node since its first start. The node itself may have forgotten parts of it in a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Record {
    /// Terms in which the node was leader.
    pub led: Vec<u64>,
    /// Entries that the node considered committed, from index 1. `None` if it had them only in a snapshot.
    pub committed: Vec<Option<Entry>>,
    /// Term of the node when it last advanced commitIndex.
    pub committed_in: u64,
}

impl RaftState {
    pub(super) fn entry(&self, index: u64) -> Option<&Entry> {
        let place = index.checked_sub(self.snapshot + 1)?;
        self.log.get(usize::try_from(place).ok()?)
    }

    /// Returns the index of the last entry.
    pub(super) fn last(&self) -> u64 {
        self.snapshot + self.log.len() as u64
    }

    /// Returns the state as the viewer shows it.
    pub(super) fn show(&self) -> ServerState {
        let name = |id: &u64| format!("n{id}");
        let entries = (self.snapshot + 1..).zip(&self.log);
        let progress = self.progress.iter().filter(|_| self.role == Role::Leader);
        ServerState {
            role: self.role,
            term: self.term,
            vote: self.vote.as_ref().map(name),
            leader: self.leader.as_ref().map(name),
            progress: progress.map(|(id, of)| (name(id), format!("{}/{}", of.matched, of.next))).collect(),
            log: entries.map(|(index, entry)| entry.show(index)).collect(),
            commit: self.commit,
            snapshot: (self.snapshot > 0).then_some(self.snapshot),
            ..ServerState::default()
        }
    }
}

impl Progress {
    /// Creates the progress of a follower from its matchIndex and nextIndex.
    pub fn new(matched: u64, next: u64) -> Progress {
        Progress { matched, next }
    }
}

impl Entry {
    /// Creates a log entry.
    pub fn new(term: u64, value: impl Into<String>) -> Entry {
        Entry { term, value: value.into() }
    }

    fn show(&self, index: u64) -> LogEntry {
        let value = if self.value.is_empty() { "no-op" } else { &self.value };
        LogEntry { index, term: self.term, value: value.to_string(), durable: true }
    }
}

impl Record {
    /// Returns this record of led terms and committed entries, updated with the node's new state `raft`.
    pub fn after(&self, raft: &RaftState) -> Record {
        let mut record = self.clone();
        if raft.role == Role::Leader && !record.led.contains(&raft.term) {
            record.led.push(raft.term);
        }
        let known = record.committed.len() as u64;
        if raft.commit > known {
            record.committed.extend((known + 1..=raft.commit).map(|index| raft.entry(index).cloned()));
            record.committed_in = raft.term;
        }
        record
    }

    /// Returns the record with all nodes renamed. `old` and `new` are the node's state before and after that.
    pub fn renamed(&self, old: &RaftState, new: &RaftState) -> Record {
        let mut record = self.clone();
        for (index, entry) in (1..).zip(&mut record.committed) {
            if entry.is_some() && old.entry(index) == entry.as_ref() {
                *entry = new.entry(index).cloned();
            }
        }
        record
    }

    /// Returns the entries that the node considered committed, with their indexes.
    pub fn committed(&self) -> impl Iterator<Item = (u64, &Entry)> {
        (1..).zip(&self.committed).filter_map(|(index, entry)| Some((index, entry.as_ref()?)))
    }
}
