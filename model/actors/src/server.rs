//! One server of the model: the core, the disk rebuilt from its writes, and the ghost variables that record its
//! history.

use std::borrow::Cow;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use raftlab_core::{
    Batch, Driver, Durable, Effects, Entry, Index, LogId, Membership, Message, Payload, Raft,
    ReadAt, ReadId, Role, ServerId, Snapshot, Term, Voters, Write,
};

use crate::host_bug::HostBug;
use crate::open_reads::OpenReads;
use crate::snapshot::{self, Received};
use crate::spec::reads::unanswered;
use crate::state_machine::StateMachine;

/// Distance between the ids of reads whose clients know the same index. It is above every index.
const READ_ID_STRIDE: u64 = 1 << 32;

/// The state of one server of the model. Each step copies it, so copies share the parts that few steps change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Server {
    /// Core with the effects that wait for the disk, as the process holds them in memory.
    pub driver: Driver,
    /// Contents of the disk: the replay of all synced writes, never a copy of the core's own state.
    pub disk: Arc<Durable>,
    /// Batch that the disk is writing. Always `None` on an atomic disk.
    pub writing: Option<Batch>,
    /// Bytes of a leader's snapshot that have arrived.
    pub received: Received,
    /// Last index of the snapshot that the driver has asked for, while the server takes it.
    pub saving: Option<Index>,
    /// Progress of a group of inputs that share one output.
    pub group: Group,
    /// Index of the last entry applied since the process started.
    pub applied: Index,
    /// State machine. Absent unless clients may retry commands ([`Bounds::max_resends`](crate::Bounds::max_resends)).
    pub machine: Option<StateMachine>,
    /// History recorded only for checking properties, such as the terms in which the server led.
    pub ghosts: Arc<Ghosts>,
    /// Request that a host bug handles in two steps: a vote that is checked but not yet granted, or a replacement of
    /// entries that the disk has not finished.
    pub postponed: Option<(ServerId, Message)>,
    /// Clock of the server. Stays at 0 unless leases are used.
    pub clock: Clock,
    /// Number of proposals made at this server, across restarts. It makes proposed values distinct.
    pub proposed: u32,
    /// First property that a step of this server violated. The server takes no further step.
    pub violation: Option<StepViolation>,
}

/// Progress of a group of two inputs, after which the host takes one output for both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Group {
    /// The host takes an output after each input.
    None,
    /// The next input is the first of a group.
    Empty,
    /// The next input is the second of a group.
    Started,
}

/// A server's clock in ticks, and what the host derives from it. It keeps running across crashes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Clock {
    /// Current reading.
    pub now: u32,
    /// Time at which the leader-contact timer fires, or 0 if it is not running. Used only with leases: without them,
    /// this timer may fire at any time, like all others.
    pub due: u32,
    /// Reading that the host took before its last event. Used only by a host bug.
    pub sampled: u32,
    /// Whether the clock has stopped. Set only by a host bug.
    pub stopped: bool,
}

/// A read whose answer missed a command that had been acknowledged before the read was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StaleRead {
    /// Index of the last command that had been acknowledged to a client.
    pub known: Index,
    /// Index of the last entry that the state machine had applied when it answered.
    pub shown: Index,
}

/// Ghost variables, also called history variables: properties read them, the core never does. They survive crashes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ghosts {
    /// Terms in which this server was leader, in order.
    pub led_terms: Vec<Term>,
    /// Entries that the state machine ever applied. The first has index 1.
    pub applied: Vec<Entry>,
    /// Term of the server when it learned that an entry is committed, for each index from 1. A crash loses this for
    /// entries that the state machine had not applied yet.
    pub committed_in: Vec<Term>,
    /// Highest commitIndex that this server ever had. Recorded only if configurations change: nothing else reads it.
    pub highest_commit: Index,
    /// Entries that this server committed as leader under a configuration other than the initial one.
    pub commit_quorums: Vec<CommitQuorum>,
    /// A mistake in applying entries.
    pub misapplied: Option<Misapplied>,
    /// Number of reads answered.
    pub reads_answered: u32,
    /// First stale read.
    pub stale: Option<StaleRead>,
    /// Reads whose clients wait for this server. A crash ends their wait.
    pub open_reads: OpenReads,
}

/// Something that a state machine should not have been given.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum Misapplied {
    /// The entry at `index`, although the one at `next` was due.
    OutOfOrder { index: Index, next: Index },
    /// An `entry` at an index where this server has applied an `earlier` one.
    Replaced { entry: Entry, earlier: Entry },
    /// A snapshot whose last entry no server has applied.
    UnknownSnapshot(LogId),
}

impl Misapplied {
    /// Says what a server does. The text follows its name.
    pub fn action(&self) -> String {
        match self {
            Misapplied::OutOfOrder { index, next } if index < next => {
                format!("applies entry {index} a second time, instead of entry {next}")
            }
            Misapplied::OutOfOrder { index, next } => {
                format!("applies entry {index} before entry {next}")
            }
            Misapplied::Replaced { entry, earlier } => {
                format!("applies {entry}, but has applied {earlier} at that index before")
            }
            Misapplied::UnknownSnapshot(last) => format!(
                "restores a snapshot that ends in entry {last}, which no server has applied"
            ),
        }
    }
}

/// Entries that a leader committed, and the configuration whose majority it counted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CommitQuorum {
    /// Index of the first entry.
    pub from: Index,
    /// Index of the last entry.
    pub to: Index,
    /// Configuration in force when the leader counted acknowledgements.
    pub members: Membership,
}

/// A violated step property, and the reason.
///
/// Equality and hash ignore the reason, which names servers and quotes the state before the step. The server takes no
/// further step, so two servers that differ only in the reason have the same future and the same verdict.
#[derive(Clone, Debug)]
pub struct StepViolation {
    /// Name of a proof obligation that the step has broken, if any.
    pub obligation: Option<&'static str>,
    /// Name of the property.
    pub property: &'static str,
    /// Explanation for people.
    pub why: String,
}

/// The view of a server that properties read. Every engine provides it, and so do journals of real processes.
///
/// In the model, logs are short and a snapshot can be decoded into its entries, so properties read everything. A real
/// process has thousands of entries, and only its state machine can read its snapshots. There, properties read a
/// *window* of the log, and [`AppliedHistory`] answers questions about earlier entries.
#[derive(Clone, Copy, Debug)]
pub struct Observed<'a> {
    /// Core in memory.
    pub raft: &'a Raft,
    /// Contents of the disk.
    pub disk: &'a Durable,
    /// History recorded only for checking properties (ghost variables). The lists `applied` and `committed_in` start
    /// with the first entry after index `after`.
    pub ghosts: &'a Ghosts,
    /// Index of the last entry that the state machine has applied (lastApplied).
    pub applied: Index,
    /// State machine of the model. `None` if clients never retry commands, and for journals of real processes.
    pub machine: Option<&'a StateMachine>,
    /// Log index after which properties read entries. Either 0, to read all, or at least the last compacted index.
    /// Servers that are checked together have the same value.
    pub after: Index,
    /// True if the disk has nothing left to write.
    pub is_synced: bool,
    /// Record of the entries that snapshots have replaced. `None` if the snapshots themselves can be decoded.
    pub history: Option<&'a dyn AppliedHistory>,
}

/// Record of which entries were applied.
pub trait AppliedHistory: fmt::Debug {
    /// Returns whether `entry` was applied at its index.
    fn holds(&self, entry: &Entry) -> bool;
}

impl PartialEq for StepViolation {
    fn eq(&self, other: &StepViolation) -> bool {
        self.property == other.property
    }
}

impl Eq for StepViolation {}

impl Hash for StepViolation {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.property.hash(state);
    }
}

impl Server {
    /// Creates a server with this driver and this disk. It has applied nothing, and its ghost variables are empty.
    pub fn new(driver: Driver, disk: Durable) -> Server {
        Server {
            driver,
            disk: disk.into(),
            writing: None,
            received: Received::default(),
            saving: None,
            group: Group::None,
            applied: Index(0),
            machine: None,
            ghosts: Arc::default(),
            postponed: None,
            clock: Clock::default(),
            proposed: 0,
            violation: None,
        }
    }

    /// Returns the core.
    #[inline]
    pub fn raft(&self) -> &Raft {
        self.driver.raft()
    }

    /// Returns the disk, to change it.
    pub fn disk_mut(&mut self) -> &mut Durable {
        Arc::make_mut(&mut self.disk)
    }

    /// Returns the ghost variables, to change them.
    pub fn ghosts_mut(&mut self) -> &mut Ghosts {
        Arc::make_mut(&mut self.ghosts)
    }

    /// Returns the view that properties read.
    #[inline]
    pub fn observed(&self) -> Observed<'_> {
        Observed {
            raft: self.raft(),
            disk: &self.disk,
            ghosts: &self.ghosts,
            applied: self.applied,
            machine: self.machine.as_ref(),
            after: Index(0),
            is_synced: self.is_synced(),
            history: None,
        }
    }

    /// Returns whether an event would reach the core now. It would not after a violation, or while the driver waits.
    pub fn takes_input(&self) -> bool {
        self.violation.is_none() && (self.writing.is_none() || self.driver.accepts_input())
    }

    /// Returns whether the disk has finished everything, so that a crash loses no write.
    #[inline]
    pub fn is_synced(&self) -> bool {
        self.driver
            .unsynced()
            .all(|effects| effects.writes().is_empty())
    }

    /// Returns the writes that the disk has not finished, in order. A crash can keep some of the first ones, but none
    /// that still wait for the next batch.
    pub fn unsynced(&self) -> impl Iterator<Item = &Write> {
        self.driver.unsynced().flat_map(Effects::writes)
    }

    /// Applies entries to the state machine.
    ///
    /// Records in the ghost variables what must never happen: an entry applied twice by one process, a gap, or a
    /// different entry than an earlier process applied at that index.
    pub fn apply(&mut self, committed: &[Entry], bug: Option<HostBug>) {
        for entry in committed {
            let known = self.ghosts.applied_at(entry.id.index);
            let index = entry.id.index;
            let next = self.applied.next();
            if let Some(earlier) = known.filter(|known| *known != entry) {
                self.ghosts_mut().misapplied = Some(Misapplied::Replaced {
                    entry: entry.clone(),
                    earlier: earlier.clone(),
                });
            } else if index != next {
                self.ghosts_mut().misapplied = Some(Misapplied::OutOfOrder { index, next });
            } else if known.is_none() {
                self.ghosts_mut().applied.push(entry.clone());
            }

            self.applied = entry.id.index;
            if let Some(machine) = &mut self.machine {
                machine.apply(entry, bug);
            }
        }
    }

    /// Replaces the state machine with the contents of a snapshot. `machine` is an empty state machine to fill, if the
    /// servers have one.
    pub fn restore(
        &mut self,
        snapshot: &Snapshot,
        machine: Option<StateMachine>,
        bug: Option<HostBug>,
    ) {
        let entries = snapshot::decode(&snapshot.reference);
        self.machine = machine.map(|machine| machine.restored(&entries, bug));
        self.applied = snapshot.last.index;

        // The snapshot must agree with all that this server has ever applied. The rest of it counts as applied now.
        let ghosts = self.ghosts_mut();
        let mut pairs = entries.iter().zip(&ghosts.applied);
        if let Some((restored, applied)) = pairs.find(|(restored, applied)| restored != applied) {
            ghosts.misapplied = Some(Misapplied::Replaced {
                entry: restored.clone(),
                earlier: applied.clone(),
            });
        }
        let known = ghosts.applied.len();
        ghosts.applied.extend(entries.into_iter().skip(known));
    }

    /// Records the current term for all entries that the server has learned to be committed since the last call.
    pub(crate) fn note_committed(&mut self) {
        let commit = usize::try_from(self.raft().commit().0).unwrap_or(usize::MAX);
        let known = self.ghosts.committed_in.len();
        let count = known.max(commit).max(self.ghosts.applied.len());
        if count > known {
            let term = self.raft().term();
            self.ghosts_mut().committed_in.resize(count, term);
        }
    }

    /// Records the current term if the server leads it.
    pub(crate) fn note_leadership(&mut self) {
        let raft = self.driver.raft();
        if raft.is_leader() && !self.ghosts.has_last_led(raft.term()) {
            Arc::make_mut(&mut self.ghosts).note_leadership(raft);
        }
    }

    /// Records commitIndex, which was `before` until now. See [`Ghosts::note_commit`].
    pub(crate) fn note_commit(&mut self, before: Index, initial_voters: &Voters) {
        let raft = self.driver.raft();
        if raft.commit() > before.min(self.ghosts.highest_commit) {
            Arc::make_mut(&mut self.ghosts).note_commit(raft, before, initial_voters);
        }
    }

    /// Returns the id for a read whose client knows the index `known`. The id records that index, and differs from
    /// those of the reads that wait, because the proof obligations tell reads apart by their ids.
    pub(crate) fn new_read_id(&self, known: Index) -> ReadId {
        let waiting = unanswered(self.raft());
        let mut id = ReadId(known.0);
        while waiting.contains(&id) {
            id.0 += READ_ID_STRIDE;
        }
        id
    }

    /// Answers a read from the state machine. A stale answer is recorded in the ghost variables.
    pub fn answer(&mut self, read: ReadAt) {
        let known = Index(read.id.0 % READ_ID_STRIDE);
        let shown = self.applied;
        let ghosts = self.ghosts_mut();
        ghosts.reads_answered += 1;
        ghosts.open_reads.close(read.id);
        if shown < known {
            ghosts.stale.get_or_insert(StaleRead { known, shown });
        }
    }

    /// Returns the index of the last command that the state machine ever applied, or 0. The client of that command may
    /// have got its response.
    pub(crate) fn last_command(&self) -> Index {
        let is_command = |entry: &&Entry| matches!(entry.payload, Payload::Command(_));
        self.ghosts
            .applied
            .iter()
            .rev()
            .find(is_command)
            .map_or(Index(0), |entry| entry.id.index)
    }

    /// Describes what the state machine did since `before`, one line per command.
    pub fn executions_since(&self, before: &Server) -> Vec<String> {
        let (Some(old), Some(new)) = (&before.machine, &self.machine) else {
            return Vec::new();
        };
        let id = self.raft().id();

        let mut lines = Vec::new();
        for (index, response) in new.answered.iter().skip(old.answered.len()) {
            let entry = match self.ghosts.applied_at(*index) {
                Some(entry) => entry.to_string(),
                None => index.to_string(),
            };
            if index == response {
                lines.push(format!("{id} executes {entry}"));
            } else {
                lines.push(format!(
                    "{id} answers {entry} from its session table, as at {response}"
                ));
            }
        }
        lines
    }
}

impl Ghosts {
    /// Records the current term if `raft` leads it.
    pub fn note_leadership(&mut self, raft: &Raft) {
        if raft.is_leader() && !self.has_last_led(raft.term()) {
            self.led_terms.push(raft.term());
        }
    }

    fn has_last_led(&self, term: Term) -> bool {
        self.led_terms.last() == Some(&term)
    }

    /// Records commitIndex. If `raft` has advanced it from `before` as leader, also records the configuration whose
    /// majority it counted.
    pub fn note_commit(&mut self, raft: &Raft, before: Index, initial_voters: &Voters) {
        let commit = raft.commit();
        self.highest_commit = self.highest_commit.max(commit);

        if commit <= before || !self.has_last_led(raft.term()) {
            return;
        }

        let members = raft.membership();
        if let Some(last) = self.commit_quorums.last_mut()
            && last.members == *members
        {
            last.to = commit;
        } else if members.voters() != initial_voters {
            self.commit_quorums.push(CommitQuorum {
                from: before.next(),
                to: commit,
                members: members.clone(),
            });
        }
    }

    /// Returns the first entry that was ever applied at `index`, if there is one.
    pub(crate) fn applied_at(&self, index: Index) -> Option<&Entry> {
        let position = usize::try_from(index.0).ok()?.checked_sub(1)?;
        self.applied.get(position)
    }
}

impl Observed<'_> {
    /// Returns the name of the server.
    pub fn id(&self) -> ServerId {
        self.raft.id()
    }

    /// Returns every entry in the window that this server considers committed, with the term in which it first did.
    ///
    /// These are the entries that its state machine ever applied, and those that the core knows to be committed now.
    /// A crash loses the knowledge of entries that were committed but not applied, here as in reality.
    pub fn committed(&self) -> impl Iterator<Item = (&Entry, Term)> {
        let last_applied = Index(self.after.0 + self.ghosts.applied.len() as u64);
        let not_applied = self.raft.log().between(last_applied, self.raft.commit());

        let committed_in = |entry: &Entry| {
            let offset = entry.id.index.0 - self.after.0;
            let position = usize::try_from(offset).unwrap_or(usize::MAX) - 1;
            let recorded = self.ghosts.committed_in.get(position);
            recorded.copied().unwrap_or(self.raft.term())
        };
        self.ghosts
            .applied
            .iter()
            .chain(not_applied)
            .map(move |entry| (entry, committed_in(entry)))
    }

    /// Returns the configurations under which this server committed the entry at `index` as leader, except the
    /// initial one.
    pub fn counted(&self, index: Index) -> impl Iterator<Item = &Membership> {
        let covers = move |counted: &&CommitQuorum| (counted.from..=counted.to).contains(&index);
        self.ghosts
            .commit_quorums
            .iter()
            .filter(covers)
            .map(|counted| &counted.members)
    }

    /// Returns the position in [`entries`](Observed::entries) of the entry at `index`, or `usize::MAX` if it comes before
    /// all of them.
    pub(crate) fn position(&self, index: Index) -> usize {
        if index <= self.after {
            return usize::MAX;
        }
        usize::try_from(index.0 - self.after.0 - 1).unwrap_or(usize::MAX)
    }

    /// Returns the log entries after index `after`. If `after` is 0, they include the entries that a snapshot replaced.
    pub fn entries(&self) -> Cow<'_, [Entry]> {
        if self.after > Index(0) {
            return Cow::Borrowed(self.raft.log().after(self.after, usize::MAX));
        }
        snapshot::whole(self.raft.snapshot().map(AsRef::as_ref), self.raft.log())
    }

    /// Returns the log entries on disk, including those that a snapshot replaced.
    pub fn durable_entries(&self) -> Cow<'_, [Entry]> {
        snapshot::whole(self.disk.snapshot.as_deref(), &self.disk.log)
    }

    /// Returns whether the disk holds this entry, or a snapshot that covers it.
    pub fn has_durable(&self, entry: &Entry) -> bool {
        if entry.id.index > self.disk.log.base().index {
            return self.disk.log.get(entry.id.index) == Some(entry);
        }

        // The entry is compacted. Ask the history if there is one, and decode the snapshot otherwise.
        if let Some(history) = self.history {
            return history.holds(entry);
        }
        let whole = self.durable_entries();
        whole.iter().find(|held| held.id.index == entry.id.index) == Some(entry)
    }
}

impl fmt::Display for Server {
    /// Formats the server as one column of a trace. For example, `F 1 vote=n2 [1@1] commit=0` is a follower in term 1.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = match self.raft().role() {
            Role::Follower { .. } => 'F',
            Role::PreCandidate { .. } => 'P',
            Role::Candidate { .. } => 'C',
            Role::Leader { .. } => 'L',
        };

        write!(f, "{role} {}", self.raft().term())?;
        if !self.raft().is_leader()
            && let Some(vote) = self.raft().voted_for()
        {
            write!(f, " vote={vote}")?;
        }
        write!(f, " {} commit={}", self.raft().log(), self.raft().commit())?;
        if !self.is_synced() {
            write!(f, " unsynced={}", self.unsynced().count())?;
        }
        if self.clock != Clock::default() {
            write!(f, " clock={}", self.clock.now)?;
        }
        Ok(())
    }
}
