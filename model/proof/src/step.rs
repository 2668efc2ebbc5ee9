//! A step of the real core in the words of `OBLIGATIONS.md`. The obligations themselves are generated from that page.
//!
//! This mapping is trusted, and it must not share a mistake with the core. So it reads the core's fields, entries and
//! messages as plain data, and computes everything else itself: the term at an index, the latest configuration, a
//! majority. It calls only accessors that return a field, and `ChunkToSend::message`, whose result it checks.

mod log;
mod message;
mod reads;
mod words;

use std::cell::{Cell, OnceCell};

use raftlab_common::format::joined;
use raftlab_core::{
    Chunk, ChunkToSend, Durable, Effects, Input, LeaseState, Message, Raft, Role, ServerId,
    Snapshot, Time, Write,
};

pub use self::log::ConfigScan;
use self::log::{LogView, Slot};
use self::message::Note;
pub use self::obligation::OBLIGATIONS;
use self::reads::StepReads;

/// Each obligation as a constant, and the trait through which the obligations read a step.
#[allow(clippy::all, clippy::pedantic, reason = "generated code")]
#[allow(
    missing_docs,
    non_camel_case_types,
    unused_parens,
    unused_comparisons,
    reason = "generated code"
)]
pub mod obligation {
    use super::{ProofObligation, between, majority};
    include!(concat!(env!("OUT_DIR"), "/obligations.rs"));
}

/// Number of entries before the first written one that are compared. In a search, that is the whole log.
const COMPARED: u64 = 8;

/// A condition that each step of a server must meet, as stated in `OBLIGATIONS.md`.
#[derive(Debug)]
pub struct ProofObligation {
    /// Name in `OBLIGATIONS.md`, such as `term-never-falls`.
    pub name: &'static str,
    /// The obligation in one sentence.
    pub statement: &'static str,
    /// Source: § is the paper, and D the dissertation.
    pub section: &'static str,
    /// Names of the [`Rule`](raftlab_core::Rule)s in the core that uphold it.
    pub guards: &'static [&'static str],
    check: fn(&Transition) -> bool,
}

/// One step of one server: its state before and after, its input, and its effects.
pub struct Transition<'a> {
    before: &'a Raft,
    after: &'a Raft,
    /// The log before the step. Before a crash, it includes entries whose compaction was not on disk.
    log: LogView<'a>,
    log_after: LogView<'a>,
    cause: Cause<'a>,
    /// Reading of the server's clock. It is 0 unless the cause is an input.
    now: Time,
    received: Note<'a>,
    sent: Vec<Note<'a>>,
    /// Chunks that the host must store.
    stored: Vec<Note<'a>>,
    scan: Option<&'a ConfigScan>,
    unchanged: OnceCell<u64>,
    reads: OnceCell<StepReads>,
    /// True if an obligation has asked for something that the server does not have, such as an entry that is only in
    /// its snapshot. The obligation then counts as broken.
    is_blind: Cell<bool>,
}

/// The reason for a transition.
#[derive(Clone, Copy)]
enum Cause<'a> {
    Input(&'a Input, &'a Effects),
    /// A crash, and a restart with this snapshot on the disk.
    Crash(Option<&'a Snapshot>),
    Unknown,
}

impl ProofObligation {
    /// Returns the obligation with this name.
    pub fn named(name: &str) -> Option<&'static ProofObligation> {
        OBLIGATIONS
            .iter()
            .find(|obligation| obligation.name == name)
    }
}

impl<'a> Transition<'a> {
    /// Describes one call of [`Raft::step`] at the time `now`.
    pub fn new(
        before: &'a Raft,
        now: Time,
        input: &'a Input,
        after: &'a Raft,
        effects: &'a Effects,
    ) -> Transition<'a> {
        let mut step = Transition {
            cause: Cause::Input(input, effects),
            now,
            ..Transition::between(before, after)
        };
        if let Input::Receive { from, message } = input {
            step.received = Note::of_message(*from, before.id(), message);
        }

        step.log_after = LogView::after_step(before, after);
        step.add_messages(effects.messages());
        step.add_chunks(&effects.chunks_to_send, &effects.chunks_to_store);
        step
    }

    /// Describes a change without its input and effects. That suffices for some obligations, such as
    /// `term-never-falls`.
    pub fn between(before: &'a Raft, after: &'a Raft) -> Transition<'a> {
        Transition {
            before,
            after,
            log: LogView::of_server(before),
            log_after: LogView::of_server(after),
            cause: Cause::Unknown,
            now: Time(0),
            received: Note::default(),
            sent: Vec::new(),
            stored: Vec::new(),
            scan: None,
            unchanged: OnceCell::new(),
            reads: OnceCell::new(),
            is_blind: Cell::new(false),
        }
    }

    /// Describes a crash of a server whose snapshot is on its disk, and the restart after it.
    pub fn crash(before: &'a Raft, after: &'a Raft) -> Transition<'a> {
        let saved = before.snapshot().map(|snapshot| &**snapshot);
        Transition {
            cause: Cause::Crash(saved),
            ..Transition::between(before, after)
        }
    }

    /// Describes a crash that can also undo compactions. `uncompacted` has the snapshot that is on the disk, and all
    /// entries that the server has had after it.
    pub fn crash_before_compaction(
        before: &'a Raft,
        uncompacted: &'a Durable,
        after: &'a Raft,
    ) -> Transition<'a> {
        Transition {
            log: LogView::of_log(&uncompacted.log),
            cause: Cause::Crash(uncompacted.snapshot.as_deref()),
            ..Transition::between(before, after)
        }
    }

    /// Lets the step continue the search for configurations where the server's earlier steps have ended it.
    #[must_use]
    pub fn continuing(self, scan: Option<&'a ConfigScan>) -> Transition<'a> {
        Transition { scan, ..self }
    }

    /// Adds messages to those that the step sends.
    pub fn add_messages(&mut self, messages: impl Iterator<Item = &'a (ServerId, Message)>) {
        let me = self.after.id();
        self.sent
            .extend(messages.map(|(to, message)| Note::of_message(me, *to, message)));
    }

    fn add_chunks(&mut self, to_send: &'a [ChunkToSend], to_store: &'a [Chunk]) {
        let me = self.after.id();
        self.sent.extend(
            to_send
                .iter()
                .map(|request| Note::of_chunk_to_send(me, request)),
        );
        for chunk in to_store {
            self.stored.push(self.received.with_chunk(chunk));
        }
    }

    /// Returns whether the step obeys an obligation.
    pub fn obeys(&self, obligation: &ProofObligation) -> bool {
        let holds = (obligation.check)(self);
        let was_blind = self.is_blind.take();
        holds && !was_blind
    }

    /// Returns the obligations that the step breaks.
    pub fn broken(&self) -> impl Iterator<Item = &'static ProofObligation> {
        OBLIGATIONS
            .iter()
            .filter(|obligation| !self.obeys(obligation))
    }

    /// Describes what the server does in the step, such as `n1 changes its vote from n2 to n3, and sends VoteReply`.
    pub fn describe(&self) -> String {
        let old_values = variables(self.before);
        let mut actions = Vec::new();
        if matches!(self.cause, Cause::Crash(_)) {
            let office = if self.after.is_leader() {
                " as leader"
            } else {
                ""
            };
            actions.push(format!("restarts{office}"));
        }
        for (name, new) in variables(self.after) {
            if let Some((_, old)) = old_values
                .iter()
                .find(|(known, old)| *known == name && *old != new)
            {
                actions.push(format!("changes {name} from {old} to {new}"));
            }
        }

        if let Some(snapshot) = self.after.snapshot()
            && self.before.snapshot() != Some(snapshot)
        {
            actions.push(self.describe_snapshot(snapshot));
        }

        if let Some(effects) = self.effects() {
            for (_, message) in effects.messages() {
                actions.push(format!("sends {}", message.body.name()));
            }
            if !effects.reads().is_empty() {
                actions.push(self.describe_read());
            }
            if !self.stored.is_empty() {
                actions.push("stores a chunk of a snapshot".into());
            }
            actions.dedup();
        }

        let id = self.before.id();
        if actions.is_empty() {
            return format!("{id} changes none of its variables, and sends nothing");
        }
        format!("{id} {}", joined(actions, ", and "))
    }

    /// Says what a new snapshot contains. If the server has taken it, also says what its log had at that index.
    fn describe_snapshot(&self, snapshot: &Snapshot) -> String {
        let last = snapshot.last;
        let words = format!(
            "now has a snapshot up to entry {} of term {}, with the configuration {}",
            last.index, last.term, snapshot.membership
        );
        if !matches!(self.cause, Cause::Input(Input::Compact { .. }, _)) {
            return words;
        }

        let log = self.before.log();
        let in_log = log.changes().rfind(|(index, _)| *index <= last.index);
        let below = self.before.snapshot().map(|earlier| &*earlier.membership);
        let in_force = in_log
            .map(|(_, members)| &**members)
            .or(below)
            .unwrap_or(self.before.config().initial_membership());
        let term = log.term_at(last.index).unwrap_or_default();
        format!("{words} (at that index, its log had term {term} and the configuration {in_force})")
    }

    /// Says that the server answers a read, and how far the heartbeat round for its reads had come.
    fn describe_read(&self) -> String {
        let Some(round) = self.before.reads().and_then(|reads| reads.open.as_ref()) else {
            return "answers a read".into();
        };
        let confirmed = round.confirmed.len();
        let voters = self.before.membership().voters().len();
        format!(
            "answers a read (it has {voters} voters, and before this step {confirmed} of its followers had confirmed its leadership)"
        )
    }

    fn effects(&self) -> Option<&'a Effects> {
        if let Cause::Input(_, effects) = self.cause {
            Some(effects)
        } else {
            None
        }
    }

    /// Returns a value that an obligation has asked for. If there is none, the obligation counts as broken.
    fn seen<T: Default>(&self, value: Option<T>) -> T {
        if value.is_none() {
            self.is_blind.set(true);
        }
        value.unwrap_or_default()
    }

    /// Returns the highest index up to which the step changes no entry that the server still has.
    fn last_unchanged(&self) -> u64 {
        let start = self.log_after.first_known();
        let end = self.log.last().index.0.min(self.log_after.last().index.0);
        let is_replaced =
            self.log.slot(start).map(Slot::term) != self.log_after.slot(start).map(Slot::term);
        if is_replaced || start > end {
            return 0;
        }

        // A long log is compared only where the step writes, and shortly before.
        let mut first_written = end;
        for write in self.effects().map_or(&[][..], Effects::writes) {
            if let Write::Log { after, .. } = write {
                first_written = first_written.min(after.0);
            }
        }

        let mut compared = between(start.max(first_written.saturating_sub(COMPARED)), end);
        let first_changed =
            compared.find(|&index| self.log.slot(index) != self.log_after.slot(index));
        first_changed.map_or(end, |index| index - 1)
    }
}

/// Returns the names and values of the variables that a description of a step compares.
fn variables(raft: &Raft) -> Vec<(String, String)> {
    // Every server has these variables. Names and values are worded to fit into "changes … from … to …".
    let role = match raft.role() {
        Role::Follower { .. } => "follower",
        Role::PreCandidate { .. } => "pre-candidate",
        Role::Candidate { .. } => "candidate",
        Role::Leader { .. } => "leader",
    };
    let vote = raft
        .voted_for()
        .map_or("nobody".into(), |candidate| candidate.to_string());
    let last = LogView::of_server(raft).last();
    let own = [
        ("its role", role.to_string()),
        ("its term", raft.term().to_string()),
        ("its vote", vote),
        ("its commitIndex", raft.commit().to_string()),
        ("its last index", last.index.to_string()),
        // A configuration is printed as `{voters | learners}`.
        (
            "its configuration",
            raft.membership()
                .to_string()
                .replace('|', "and the learners"),
        ),
        ("its promise not to vote", raft.promise().0.to_string()),
    ];
    let mut variables: Vec<_> = own.map(|(name, value)| (name.to_string(), value)).into();

    // The remaining variables exist only on a leader.
    for (follower, progress) in raft.all_progress() {
        variables.push((
            format!("the matchIndex of {follower}"),
            progress.match_index.to_string(),
        ));
    }
    if let Some(reads) = raft.reads() {
        let end = match reads.lease {
            LeaseState::Until(end) => format!("valid until its clock shows {}", end.0),
            LeaseState::None => "none".into(),
            LeaseState::GivenUp => "given up for this term".into(),
        };
        variables.push(("its lease".into(), end));
    }

    // These names contain the number of the round, so that counts from different rounds are never compared.
    if let Some(round) = raft.reads().and_then(|reads| reads.open.as_ref()) {
        let name = |what| {
            format!(
                "the number of {what} heartbeat round {}",
                raft.reads().map_or(0, |reads| reads.round.0)
            )
        };
        variables.push((name("reads that rely on"), round.reads.len().to_string()));
        variables.push((
            name("followers that have confirmed"),
            round.confirmed.len().to_string(),
        ));
    }
    variables
}

/// Returns the numbers above `low`, up to and including `high`.
fn between(low: u64, high: u64) -> impl Iterator<Item = u64> {
    (low..high).map(|number| number + 1)
}

/// Returns whether `counts` holds for more than half of the voters.
fn majority<Voter>(voters: impl Iterator<Item = Voter>, counts: impl Fn(Voter) -> bool) -> bool {
    let mut total = 0;
    let mut counted = 0;
    for voter in voters {
        total += 1;
        counted += usize::from(counts(voter));
    }
    2 * counted > total
}
