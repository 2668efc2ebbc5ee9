//! The state that every Raft server has, on which the safety properties of any implementation are checked.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_viewer::stream::{EntryKind, LogEntry, ServerState};
pub use raftlab_viewer::stream::{Progress, Role};

use super::Node;
pub use super::raft_properties::{
    ELECTION_SAFETY, LEADER_COMPLETENESS, LOG_MATCHING, NEXT_ABOVE_MATCH, STATE_MACHINE_SAFETY,
    Seen, log_matching, state_machine_safety, violations,
};

/// A node that runs Raft.
///
/// [`Nodes::raft`](super::Nodes::raft) then checks, with the names of the Raft paper (Figure 3):
///
/// - *Election Safety*: a term has at most one election with a winner.
/// - *Log Matching*: if two logs ever have an entry with the same index and term, they are equal up to it.
/// - *Leader Completeness*: a leader has all entries that were committed in earlier terms, or by itself.
/// - *State Machine Safety*: different entries are never considered committed at the same index.
/// - *nextIndex above matchIndex*: a leader does not send again what it knows a follower to have. A violation wastes
///   bandwidth, and is safe.
///
/// Each node is compared with the others, and with its own past, which it may have forgotten in a restart. So a sole
/// voter that leads before its term is on disk can win that term twice: report it as a candidate until then.
///
/// A property is *not checked* if [`RaftState`] never has the data for it, such as [`RaftState::progress`].
///
/// Two more properties report whether a leader is ever elected, and whether an entry is ever committed. Without that,
/// the others would hold only because nothing happens.
pub trait Raft: Node {
    /// Returns the part of a view that every Raft server has.
    fn raft(view: &Self::View) -> RaftState;

    /// Returns the term of a message, or `None` if it has none, which is the default.
    ///
    /// The engine then discards *dead messages*, such as a vote that comes too late, and visits several times fewer
    /// states. It learns from your code when each type of message is dead; the type is the first word of [`Node::show`].
    /// After the search, it tests that on all states and messages, and searches again if it was wrong. So a bug that
    /// needs a stale message is still found. In a distributed search, each process tests only what it has seen.
    fn term(_message: &Self::Message) -> Option<u64> {
        None
    }

    /// Returns a message that only tells its receiver of a higher term, such as a refused vote. Its sender is node 0,
    /// which does not exist. By default, there is none.
    ///
    /// With this and [`Raft::term`], nodes can be searched in [term order](crate::Terms): use
    /// [`Network::Duplicating`](crate::Network::Duplicating), add no conditions of your own, and pass
    /// `Reductions { all_premises: true, ..Reductions::ALL }` to [`Exploration::reductions`](crate::Exploration::reductions).
    /// Pre-vote breaks a premise, which ends the search with [`Error::NotOrdered`](crate::Error::NotOrdered).
    fn newer_term(_term: u64) -> Option<Self::Message> {
        None
    }
}

/// State that every Raft server has. Indexes start at 1. The [tutorial](crate::tutorial) fills it from a real library.
///
/// The safety properties read `role`, `term`, `snapshot`, `log` and `commit`. `vote` and `leader` are only shown.
///
/// ```
/// use raftlab_engine::raft::{Entry, Progress, RaftState, Role};
///
/// // The leader of term 2 has the entries 1 and 2. Node 3 has acknowledged the first, which is committed.
/// let state = RaftState {
///     role: Role::Leader,
///     term: 2,
///     log: vec![Entry::new(2, ""), Entry::new(2, "x=1")],
///     commit: 1,
///     progress: [(3, Progress::new(1, 2))].into(),
///     ..RaftState::default()
/// };
/// ```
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
    /// matchIndex and nextIndex of each follower. They only matter if the node is the leader. Without them,
    /// "nextIndex above matchIndex" is reported as not checked.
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

/// History of a node since its first start. The node itself may have forgotten parts of it in a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Record {
    /// Term of each election that the node won.
    pub(super) led: Vec<u64>,
    /// Entries that the node considered committed, from index 1. `None` if it had them only in a snapshot.
    pub(super) committed: Vec<Option<Entry>>,
    /// Term of the node when it last advanced commitIndex.
    pub(super) committed_in: u64,
    /// Entries that the node has truncated or lost.
    pub(super) discarded: BTreeSet<Placed<String>>,
}

/// An entry, and its place in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Placed<V> {
    /// Index of the entry.
    pub index: u64,
    /// Term of the previous entry. `None` if that is not in the log.
    pub previous_term: Option<u64>,
    /// Term of the entry.
    pub term: u64,
    /// Content of the entry, or anything that tells contents apart, such as a hash.
    pub value: V,
}

impl RaftState {
    /// Returns the entry at this index, unless the log ends before it, or it is only in the snapshot.
    pub fn entry(&self, index: u64) -> Option<&Entry> {
        let place = index.checked_sub(self.snapshot + 1)?;
        self.log.get(usize::try_from(place).ok()?)
    }

    fn placed(&self) -> impl Iterator<Item = Placed<&str>> {
        (self.snapshot + 1..)
            .zip(&self.log)
            .map(|(index, entry)| Placed {
                index,
                previous_term: self.entry(index - 1).map(|previous| previous.term),
                term: entry.term,
                value: entry.value.as_str(),
            })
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
            progress: progress
                .map(|(id, progress)| (name(id), *progress))
                .collect(),
            log: entries.map(|(index, entry)| entry.show(index)).collect(),
            commit: self.commit,
            snapshot: (self.snapshot > 0).then_some(self.snapshot),
            ..ServerState::default()
        }
    }
}

impl Entry {
    /// Creates a log entry.
    pub fn new(term: u64, value: impl Into<String>) -> Entry {
        Entry {
            term,
            value: value.into(),
        }
    }

    fn show(&self, index: u64) -> LogEntry {
        let (kind, value) = match self.value.as_str() {
            "" => (EntryKind::NoOp, "no-op"),
            value => (EntryKind::Command, value),
        };
        LogEntry {
            index,
            term: self.term,
            kind,
            value: value.to_string(),
            durable: true,
        }
    }
}

impl Placed<String> {
    fn borrowed(&self) -> Placed<&str> {
        self.with(&self.value)
    }
}

impl<V: PartialEq> Placed<V> {
    fn with<W>(&self, value: W) -> Placed<W> {
        Placed {
            index: self.index,
            previous_term: self.previous_term,
            term: self.term,
            value,
        }
    }

    /// Returns whether both have the same index, term and content, and no different predecessors.
    pub(super) fn is_same(&self, other: &Placed<V>) -> bool {
        let predecessors_agree = match (self.previous_term, other.previous_term) {
            (Some(term), Some(other_term)) => term == other_term,
            _ => true,
        };
        self.index == other.index
            && self.term == other.term
            && self.value == other.value
            && predecessors_agree
    }
}

impl Record {
    /// Returns the record of a node that has just started in the state `now`.
    pub fn first(now: &RaftState) -> Record {
        Record::default().after(&RaftState::default(), now)
    }

    /// Returns the record after a step of the node from the state `before` to the state `now`.
    #[must_use]
    pub fn after(&self, before: &RaftState, now: &RaftState) -> Record {
        let mut record = self.clone();

        let was_already_leader = before.role == Role::Leader && before.term == now.term;
        if now.role == Role::Leader && !was_already_leader {
            // At most two wins of a term are recorded. Two are a violation already, and recording more would make the
            // exploration endless.
            let wins = self.led.iter().filter(|term| **term == now.term).count();
            if wins < 2 {
                record.led.push(now.term);
            }
        }

        // Keep the first entry that the node considers committed at each index.
        let commit = usize::try_from(now.commit).unwrap_or(usize::MAX);
        if commit > record.committed.len() {
            record.committed.resize(commit, None);
            record.committed_in = now.term;
        }
        for (index, entry) in (1..=now.commit).zip(&mut record.committed) {
            if entry.is_none() {
                *entry = now.entry(index).cloned();
            }
        }

        // An entry is discarded if the node has had it, has not compacted it, and does not have it now.
        for placed in before.placed() {
            if placed.index > now.snapshot {
                record
                    .discarded
                    .insert(placed.with(placed.value.to_string()));
            }
        }
        let is_held = |old: &Placed<String>| now.placed().any(|held| held.is_same(&old.borrowed()));
        record.discarded.retain(|old| !is_held(old));
        record
    }

    /// Returns the entries that a node with this record has in the state `now`, and those that it has discarded.
    pub fn ever_held<'a>(&'a self, now: &'a RaftState) -> impl Iterator<Item = Placed<&'a str>> {
        now.placed()
            .chain(self.discarded.iter().map(Placed::borrowed))
    }

    /// Returns the entries that the node considered committed, with their indexes.
    pub fn committed(&self) -> impl Iterator<Item = (u64, &Entry)> {
        (1..)
            .zip(&self.committed)
            .filter_map(|(index, entry)| Some((index, entry.as_ref()?)))
    }
}
