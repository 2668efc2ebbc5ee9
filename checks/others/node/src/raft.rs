//! The state that every Raft server has, and what is checked on it for any implementation.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use raftlab_engine::ACTORS_MAX;
use raftlab_engine::logs::Placed;
use raftlab_viewer::stream::{EntryKind, LogEntry, ServerState};
pub use raftlab_viewer::stream::{Progress, Role};
use serde::Deserialize;

use super::Node;
pub use super::check::{Check, Identity, Listener, Names, Subject, Summary, Violation};
pub use super::counterexample::{Confirmed, Finding};
pub use super::purpose::Purpose;
pub use super::raft_properties::{
    ELECTION_SAFETY, LEADER_COMPLETENESS, LINEARIZABLE_READS, LOG_MATCHING, MATCH_IS_TRUE,
    NEXT_ABOVE_MATCH, READ_IS_TESTED, STATE_MACHINE_SAFETY,
};
pub use super::recovery::PROGRESS;
pub use super::rules::{
    APPEND_ONLY, APPLIES_COMMITTED, CHANGE_AFTER_COMMIT, COMMIT_GROWS, COMMIT_IN_LOG,
    COMMIT_OWN_TERM, COMMIT_QUORUM, DURABLE, ELECTION_QUORUM, LEARNER, MATCH_GROWS, MATCH_STARTS,
    NO_SECOND_VOTE, ONE_CHANGE, ONE_VOTE, OVERLAP, READ_QUORUM, READS_ARE_LISTED, STALE_IS_IGNORED,
    STEPS_DOWN, TERM_GROWS, TRANSFER, UP_TO_DATE,
};
pub use super::walks::{Walked, Walks};

/// A node that runs Raft.
///
/// [`Check`] and [`Nodes::raft`](super::Nodes::raft) then check, with the names of the Raft paper (Figure 3):
///
/// - *Election Safety*: a term has at most one election with a winner.
/// - *Log Matching*: if two logs ever have an entry with the same index and term, they are equal up to it.
/// - *Leader Completeness*: a leader has all entries that were committed in earlier terms, or by itself.
/// - *State Machine Safety*: different entries are never considered committed at the same index, and servers that have
///   applied the same entries have the same state.
/// - *linearizable reads*: a [read](super::Nodes::reads) sees every command that was committed before it began.
/// - *the logs match up to matchIndex*: a follower has the entries that its leader counts for it.
/// - *nextIndex above matchIndex*: a leader does not send again what it knows a follower to have. A violation is
///   safe, but wastes bandwidth, and can stall a follower.
///
/// Each step of each server must also follow the rules that the constants of this module name, such as [`ONE_VOTE`]. A
/// violation of one usually shows the cause of a bug, long before it does harm. Only [random walks](Walks) check
/// [`ELECTION_QUORUM`], [`READ_QUORUM`], [`UP_TO_DATE`], [`NO_SECOND_VOTE`], [`DURABLE`] and [`PROGRESS`], and they need inputs with a
/// known [`Purpose`].
///
/// [`Nodes::skip`](super::Nodes::skip) leaves out a rule that your Raft changes on purpose.
///
/// Each node is compared with the others, and with its own past, which it may have forgotten in a restart. Only a sole
/// voter that offers [`Purpose::Sync`] may lose a term or a commit, if it has sent nothing since, and
/// [`RaftState::applied`] shows that it has applied nothing.
///
/// A property is *not checked* if [`RaftState`] never has the data for it, such as [`RaftState::progress`].
///
/// Two more properties report whether a leader is ever elected, and whether an entry is ever committed. Without that,
/// the others would hold only because nothing happens. Nodes with reads must also reach [`READ_IS_TESTED`].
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
    /// Pre-vote breaks a premise, which ends that search with [`Error::NotOrdered`](crate::Error::NotOrdered). A [`Check`]
    /// goes on without term order instead.
    fn newer_term(_term: u64) -> Option<Self::Message> {
        None
    }
}

/// State that every Raft server has. Indexes start at 1. The [tutorial](crate::tutorial) fills it from a real library.
///
/// The safety properties of the paper need `role`, `term`, `snapshot`, `log` and `commit`. Each other field that you fill lets
/// more be checked, except `leader`, which is only shown.
///
/// ```
/// use raftlab_node::raft::{Entry, Progress, RaftState, Role};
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
    /// Configuration that the server uses. `None` means that all nodes vote.
    pub configuration: Option<Configuration>,
    /// Server to which this leader is transferring its leadership.
    pub transfer: Option<u64>,
    /// The state machine.
    pub applied: Option<Applied>,
    /// One element for each read that a client has begun at this server, oldest first, also from before a restart. It is `None`
    /// until the read is answered, and then the index of the last entry that the state machine had applied.
    pub reads: Vec<Option<u64>>,
}

/// Members of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Configuration {
    /// Voters. In a joint configuration, these are the new ones.
    pub voters: BTreeSet<u64>,
    /// Old voters of a joint configuration, of whom a majority is needed, too. Otherwise, this is empty.
    pub outgoing: BTreeSet<u64>,
    /// Members that receive entries, but do not vote.
    pub learners: BTreeSet<u64>,
}

/// A state machine after some entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Applied {
    /// Index of the last entry that was applied.
    pub index: u64,
    /// All that the entries up to there determine, such as the commands and the members, as text.
    pub state: String,
}

/// A log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Entry {
    /// Term in which a leader created the entry.
    pub term: u64,
    /// The command. It is empty for the entry with which a leader begins its term, and begins with `change` for an entry that
    /// changes the configuration.
    pub value: String,
}

/// History of a node since its first start. The node itself may have forgotten parts of it in a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Record {
    /// Term of each election that the node won.
    pub(super) led: Vec<u64>,
    /// Entries that the node considered committed, from index 1. `None` if it had them only in a snapshot.
    pub(super) committed: Vec<Option<Entry>>,
    /// Term of the node when it last advanced commitIndex.
    pub(super) committed_in: u64,
    /// Entries that the node has truncated or lost.
    pub(super) discarded: BTreeSet<Placed<String>>,
    /// The record to which a crash returns, if the latest steps exist only in the memory of a sole voter.
    pub(super) public: Option<Box<Record>>,
}

impl RaftState {
    /// Returns the entry at this index, unless the log ends before it, or it is only in the snapshot.
    pub fn entry(&self, index: u64) -> Option<&Entry> {
        let place = index.checked_sub(self.snapshot + 1)?;
        self.log.get(usize::try_from(place).ok()?)
    }

    /// Returns the index of the last entry, which may be in the snapshot.
    pub fn last_index(&self) -> u64 {
        self.snapshot + self.log.len() as u64
    }

    /// Returns whether two logs have different entries at some index.
    pub fn conflicts_with(&self, other: &RaftState) -> bool {
        (1..=self.last_index()).any(|index| self.differs_at(other, index))
    }

    pub(super) fn differs_at(&self, other: &RaftState, index: u64) -> bool {
        let entries = self.entry(index).zip(other.entry(index));
        entries.is_some_and(|(entry, other_entry)| entry != other_entry)
    }

    /// Returns the term and the index of the last entry, or `None` if that entry is only in the snapshot.
    pub(super) fn log_end(&self) -> Option<(u64, u64)> {
        match self.log.last() {
            Some(entry) => Some((entry.term, self.last_index())),
            None => (self.snapshot == 0).then_some((0, 0)),
        }
    }

    pub(super) fn has_change_at(&self, index: u64) -> bool {
        self.entry(index).is_some_and(Entry::is_change)
    }

    /// Returns the number of entries after commitIndex that change the configuration.
    pub(super) fn uncommitted_changes(&self) -> usize {
        let uncommitted = self.commit + 1..=self.last_index();
        uncommitted
            .filter(|index| self.has_change_at(*index))
            .count()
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
        let members = self.configuration.clone().unwrap_or_default();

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
            applied: self.applied.as_ref().map_or(0, |applied| applied.index),
            members: self.configuration.as_ref().map(Configuration::to_string),
            voters: members.all_voters().map(|id| name(&id)).collect(),
            learners: members.learners.iter().map(name).collect(),
            ..ServerState::default()
        }
    }
}

impl Configuration {
    /// Creates a configuration that has only these voters.
    pub fn new(voters: impl IntoIterator<Item = u64>) -> Configuration {
        Configuration {
            voters: voters.into_iter().collect(),
            ..Configuration::default()
        }
    }

    /// Returns the old and the new voters, each once.
    pub(super) fn all_voters(&self) -> impl Iterator<Item = u64> {
        self.voters.union(&self.outgoing).copied()
    }

    pub(super) fn contains(&self, id: u64) -> bool {
        self.learners.contains(&id) || self.all_voters().any(|voter| voter == id)
    }

    pub(super) fn is_learner(&self, id: u64) -> bool {
        self.learners.contains(&id) && self.all_voters().all(|voter| voter != id)
    }

    /// Returns whether the servers that agree are a majority of the voters, and of the outgoing ones, if there are any.
    pub(super) fn has_majority(&self, agrees: impl Fn(u64) -> bool) -> bool {
        let is_majority = |voters: &BTreeSet<u64>| {
            let votes = voters.iter().filter(|id| agrees(**id)).count();
            votes > voters.len() / 2
        };
        is_majority(&self.voters) && (self.outgoing.is_empty() || is_majority(&self.outgoing))
    }

    /// Returns whether every majority of this configuration has a server in common with every majority of the other.
    pub(super) fn overlaps(&self, other: &Configuration) -> bool {
        // Try each way to split the voters into two sides. A side is a set of bits, one for each id.
        let highest = self.all_voters().chain(other.all_voters()).max();
        let mut sides = 0..2_u64 << highest.unwrap_or(0).min(ACTORS_MAX as u64);
        !sides.any(|side| {
            let is_inside = |id: u64| id <= ACTORS_MAX as u64 && side >> id & 1 == 1;
            self.has_majority(is_inside) && other.has_majority(|id| !is_inside(id))
        })
    }
}

/// Shows the voters, then the outgoing voters after `&`, and the learners after `|`: `{n1 n2 & n1 n3 | n4}`.
impl fmt::Display for Configuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = |ids: &BTreeSet<u64>| {
            let names: Vec<_> = ids.iter().map(|id| format!("n{id}")).collect();
            names.join(" ")
        };

        write!(f, "{{{}", names(&self.voters))?;
        for (sign, ids) in [('&', &self.outgoing), ('|', &self.learners)] {
            if !ids.is_empty() {
                write!(f, " {sign} {}", names(ids))?;
            }
        }
        f.write_str("}")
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

    pub(super) fn is_change(&self) -> bool {
        self.value.starts_with("change")
    }

    pub(super) fn is_command(&self) -> bool {
        !self.value.is_empty() && !self.is_change()
    }

    fn show(&self, index: u64) -> LogEntry {
        let (kind, value) = match self.value.as_str() {
            "" => (EntryKind::NoOp, "no-op"),
            value if self.is_change() => (EntryKind::Configuration, value),
            value => (EntryKind::Command, value),
        };
        LogEntry {
            index,
            term: self.term,
            kind,
            value: value.to_string(),
            durable: true,
            change: None,
        }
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
        if before == now {
            return record;
        }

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
