//! A step of the real core in the words of `RULES.md`. The rules themselves are generated from that page.
//!
//! This mapping is trusted, and it must not share a mistake with the core. So it reads the core's fields, entries and
//! messages as plain data, and computes everything else itself: the term at an index, the latest configuration, a
//! majority. It calls only accessors that return a field, and `ChunkToSend::message`, whose result it checks.

mod log;
mod message;
mod words;

use std::cell::{Cell, OnceCell};

use raftlab_core::{
    Chunk, ChunkToSend, Durable, Effects, Input, Message, NodeId, Raft, Snapshot, Write,
};

pub use self::log::ConfigScan;
use self::log::{LogView, Slot};
use self::message::Note;
pub use self::rule::RULES;
use self::rule::Words;

/// Each rule as a constant, and the trait through which the rules read a step.
#[allow(clippy::all, clippy::pedantic, reason = "generated code")]
#[allow(
    missing_docs,
    unused_parens,
    unused_comparisons,
    reason = "generated code"
)]
pub mod rule {
    use super::{StepRule, between, majority};
    include!(concat!(env!("OUT_DIR"), "/rules.rs"));
}

/// Number of entries before the first written one that are compared. In a search, that is the whole log.
const COMPARED: u64 = 8;

/// A rule of `RULES.md`.
#[derive(Debug)]
pub struct StepRule {
    /// Name.
    pub name: &'static str,
    /// The rule in one sentence.
    pub statement: &'static str,
    /// Source: § is the paper, and D the dissertation.
    pub section: &'static str,
    /// Names of the [`Rule`](raftlab_core::Rule)s in the core that uphold it.
    pub guards: &'static [&'static str],
    /// True if the proof relies on this rule. Otherwise the core is only checked against it.
    pub is_proved: bool,
    check: fn(&Step) -> bool,
}

/// One step of one server.
pub struct Step<'a> {
    before: &'a Raft,
    after: &'a Raft,
    /// The log before the step. Before a crash, it includes entries whose compaction was not on disk.
    log: LogView<'a>,
    log_after: LogView<'a>,
    cause: Cause<'a>,
    received: Note<'a>,
    sent: Vec<Note<'a>>,
    /// Chunks that the host must store.
    stored: Vec<Note<'a>>,
    scan: Option<&'a ConfigScan>,
    unchanged: OnceCell<u64>,
    /// True if a rule has asked for something that the server does not have, such as an entry that is only in its
    /// snapshot. The rule then counts as broken.
    is_blind: Cell<bool>,
}

/// What has happened to the server.
#[derive(Clone, Copy)]
enum Cause<'a> {
    Input(&'a Input, &'a Effects),
    /// A crash, and a restart with this snapshot on the disk.
    Crash(Option<&'a Snapshot>),
    Unknown,
}

impl StepRule {
    /// Returns the rule with this name.
    pub fn named(name: &str) -> Option<&'static StepRule> {
        RULES.iter().find(|rule| rule.name == name)
    }
}

impl<'a> Step<'a> {
    /// Describes one call of [`Raft::step`].
    pub fn new(
        before: &'a Raft,
        input: &'a Input,
        after: &'a Raft,
        effects: &'a Effects,
    ) -> Step<'a> {
        let mut step = Step {
            cause: Cause::Input(input, effects),
            ..Step::between(before, after)
        };
        if let Input::Receive { from, message } = input {
            step.received = Note::of_message(*from, before.id(), message);
        }

        step.add_messages(effects.messages());
        step.add_chunks(&effects.chunks_to_send, &effects.chunks_to_store);
        step
    }

    /// Describes a change without its input and effects. That suffices for some rules, such as `term-never-falls`.
    pub fn between(before: &'a Raft, after: &'a Raft) -> Step<'a> {
        Step {
            before,
            after,
            log: LogView::of_server(before),
            log_after: LogView::of_server(after),
            cause: Cause::Unknown,
            received: Note::default(),
            sent: Vec::new(),
            stored: Vec::new(),
            scan: None,
            unchanged: OnceCell::new(),
            is_blind: Cell::new(false),
        }
    }

    /// Describes a crash of a server whose snapshot is on its disk, and the restart after it.
    pub fn crash(before: &'a Raft, after: &'a Raft) -> Step<'a> {
        let saved = before.snapshot().map(|snapshot| &**snapshot);
        Step {
            cause: Cause::Crash(saved),
            ..Step::between(before, after)
        }
    }

    /// Describes a crash that can also undo compactions. `uncompacted` has the snapshot that is on the disk, and all
    /// entries that the server has had after it.
    pub(crate) fn crash_before_compaction(
        before: &'a Raft,
        uncompacted: &'a Durable,
        after: &'a Raft,
    ) -> Step<'a> {
        Step {
            log: LogView::of_log(&uncompacted.log),
            cause: Cause::Crash(uncompacted.snapshot.as_deref()),
            ..Step::between(before, after)
        }
    }

    /// Lets the step continue the search for configurations where the server's earlier steps have ended it.
    #[must_use]
    pub fn continuing(self, scan: Option<&'a ConfigScan>) -> Step<'a> {
        Step { scan, ..self }
    }

    /// Adds messages to those that the step sends.
    pub(crate) fn add_messages(&mut self, messages: impl Iterator<Item = &'a (NodeId, Message)>) {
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

    /// Returns whether the step obeys a rule.
    pub fn obeys(&self, rule: &StepRule) -> bool {
        let holds = (rule.check)(self);
        let was_blind = self.is_blind.take();
        holds && !was_blind
    }

    /// Returns the rules that the step breaks.
    pub fn broken(&self) -> impl Iterator<Item = &'static StepRule> {
        RULES.iter().filter(|rule| !self.obeys(rule))
    }

    /// Says what the step changes, such as "n1 changes its vote from n2 to n3".
    pub fn describe(&self) -> String {
        let values = |raft: &Raft| {
            let vote = raft
                .voted_for()
                .map_or("nobody".to_string(), |vote| vote.to_string());
            let last = LogView::of_server(raft).last();
            [
                raft.term().to_string(),
                vote,
                raft.commit().to_string(),
                last.to_string(),
            ]
        };
        let names = ["term", "vote", "commitIndex", "last entry"];

        let mut changes = Vec::new();
        for ((name, was), is) in names
            .iter()
            .zip(values(self.before))
            .zip(values(self.after))
        {
            if was != is {
                changes.push(format!("its {name} from {was} to {is}"));
            }
        }
        if changes.is_empty() {
            changes.push("neither its term nor its log".into());
        }
        format!("{} changes {}", self.before.id(), changes.join(" and "))
    }

    fn effects(&self) -> Option<&'a Effects> {
        if let Cause::Input(_, effects) = self.cause {
            Some(effects)
        } else {
            None
        }
    }

    /// Returns a value that a rule has asked for. If there is none, the rule counts as broken.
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

/// Returns the voters of the latest configuration in a server's log or snapshot.
pub(crate) fn latest_voters(raft: &Raft) -> Vec<NodeId> {
    let step = &Step::between(raft, raft);
    step.voters(step.config()).flatten().collect()
}

/// Returns the numbers above `low`, up to and including `high`.
fn between(low: u64, high: u64) -> impl Iterator<Item = u64> {
    (low..high).map(|number| number + 1)
}

/// Returns whether `counts` holds for more than half of the voters.
fn majority<Server>(voters: impl Iterator<Item = Server>, counts: impl Fn(Server) -> bool) -> bool {
    let mut total = 0;
    let mut counted = 0;
    for voter in voters {
        total += 1;
        counted += usize::from(counts(voter));
    }
    2 * counted > total
}
