//! A step of the real core in the words of `RULES.md`. The rules themselves are generated from that page.
//!
//! This mapping is trusted. It reads the core's fields, and calls none of its decisions, such as `Raft::membership`.
//! It relies on the log's list of configurations, which the search of one server compares with the entries.

use std::cell::{Cell, OnceCell};

use raftlab_core::{
    AppendResult, Body, Effects, Entry, Index, Input, Log, LogId, Membership, Message, NodeId, Payload, Raft,
    Role, Stored, Term, Write,
};

pub use self::rule::RULES;

/// Each rule as a constant.
#[allow(clippy::all, clippy::pedantic, unused_parens, unused_comparisons, reason = "generated code")]
pub mod rule {
    use super::*;
    include!(concat!(env!("OUT_DIR"), "/rules.rs"));
}

/// Number of entries before the first written one that are compared. In a search, that is the whole log.
const COMPARED: u64 = 8;

type Bool = bool;
type Number = u64;
type Server = Option<NodeId>;
type Tag = u8;

const NOBODY: Server = None;
const FOLLOWER: Tag = 0;
const CANDIDATE: Tag = 1;
const LEADER: Tag = 2;
const REQUEST: Tag = 4;
const VOTE: Tag = 5;
const APPEND: Tag = 6;
const ACK: Tag = 7;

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
    check: fn(&Step) -> bool,
}

/// One step of one server.
pub struct Step<'a> {
    before: &'a Raft,
    after: &'a Raft,
    /// The log before the step. Before a crash, it includes entries whose compaction was not on disk.
    log: &'a Log,
    input: Option<&'a Input>,
    effects: Option<&'a Effects>,
    received: Note<'a>,
    sent: Vec<Note<'a>>,
    crashes: bool,
    unchanged: OnceCell<Number>,
    /// True if a rule has asked for an entry that is only in a snapshot. It then counts as broken.
    is_blind: Cell<bool>,
}

/// A message as the rules see it. The default stands for all that they ignore, such as refusals and pre-votes.
#[derive(Default)]
struct Note<'a> {
    kind: Tag,
    from: Server,
    to: Server,
    term: Term,
    prev: LogId,
    end: Index,
    commit: Index,
    entries: &'a [Entry],
    snapshot: Option<(LogId, &'a Membership)>,
}

/// The term of an entry and its content, as far as they exist and are known.
type Slot<'a> = (Number, Option<&'a Payload>);

impl<'a> Note<'a> {
    fn new(from: NodeId, to: NodeId, message: &'a Message) -> Note<'a> {
        let note = Note { from: Some(from), to: Some(to), term: message.term, ..Note::default() };
        match message.body {
            Body::RequestVote { last, .. } => Note { kind: REQUEST, prev: last, ..note },
            Body::VoteReply { granted: true } => Note { kind: VOTE, ..note },
            Body::AppendReply { answer: AppendResult::Accepted { matched }, .. } => {
                Note { kind: ACK, end: matched, ..note }
            }
            Body::AppendEntries { prev, ref entries, commit, .. } => {
                let end = Index(prev.index.0.saturating_add(entries.len() as u64));
                Note { kind: APPEND, prev, end, commit, entries, ..note }
            }
            Body::InstallSnapshot(ref chunk) => note.with_snapshot(chunk.last, &chunk.membership),
            _ => note,
        }
    }

    fn with_snapshot(self, last: LogId, members: &'a Membership) -> Note<'a> {
        Note { kind: APPEND, end: last.index, commit: last.index, snapshot: Some((last, members)), ..self }
    }
}

impl StepRule {
    /// Returns the rule with this name.
    pub fn named(name: &str) -> Option<&'static StepRule> {
        RULES.iter().find(|rule| rule.name == name)
    }
}

impl<'a> Step<'a> {
    /// Describes one call of [`Raft::step`].
    pub fn new(before: &'a Raft, input: &'a Input, after: &'a Raft, effects: &'a Effects) -> Step<'a> {
        let (me, incoming) = (before.id(), before.incoming().map(|part| (part.last, part.received)));
        let received = match input {
            Input::Receive { from, message } => Note::new(*from, me, message),
            // The stored chunks together are a message of this term's leader.
            Input::Stored(Stored::Whole(whole)) if incoming == Some((whole.last, whole.length)) => {
                Note { to: Some(me), term: before.term(), ..Note::default() }
                    .with_snapshot(whole.last, &whole.membership)
            }
            _ => Note::default(),
        };
        let chunks = effects.chunks_to_send.iter().map(|chunk| {
            let note = Note { from: Some(me), term: chunk.message([].into()).term, ..Note::default() };
            note.with_snapshot(chunk.snapshot.last, &chunk.snapshot.membership)
        });
        let (input, sent) = (Some(input), chunks.collect());
        Step { input, effects: Some(effects), received, sent, ..Step::between(before, after) }
            .sending(effects.messages())
    }

    /// Describes a change without its input and effects. That suffices for some rules, such as `term-never-falls`.
    pub fn between(before: &'a Raft, after: &'a Raft) -> Step<'a> {
        let (received, sent, unchanged, is_blind) = Default::default();
        Step {
            before,
            after,
            log: before.log(),
            input: None,
            effects: None,
            received,
            sent,
            crashes: false,
            unchanged,
            is_blind,
        }
    }

    /// Describes a crash and the restart after it. `log` is that of `before`, without any compaction that was not on disk.
    pub fn crash(before: &'a Raft, log: &'a Log, after: &'a Raft) -> Step<'a> {
        Step { log, crashes: true, ..Step::between(before, after) }
    }

    /// Adds messages to those that the step sends.
    pub(crate) fn sending(mut self, messages: impl Iterator<Item = &'a (NodeId, Message)>) -> Step<'a> {
        self.sent.extend(messages.map(|(to, message)| Note::new(self.after.id(), *to, message)));
        self
    }

    /// Returns whether the step obeys a rule.
    pub fn obeys(&self, rule: &StepRule) -> bool {
        let holds = (rule.check)(self);
        !self.is_blind.take() && holds
    }

    /// Returns the rules that the step breaks.
    pub fn broken(&self) -> impl Iterator<Item = &'static StepRule> {
        RULES.iter().filter(|rule| !self.obeys(rule))
    }

    /// Says what the step changes, such as "n1 changes its vote from n2 to n3".
    pub fn describe(&self) -> String {
        let [before, after] = [self.before, self.after].map(|raft| {
            let vote = raft.voted_for().map_or("nobody".to_string(), |vote| vote.to_string());
            [raft.term().to_string(), vote, raft.commit().to_string(), raft.log().last().to_string()]
        });
        let all = ["term", "vote", "commitIndex", "last entry"].iter().zip(before).zip(after);
        let changes: Vec<_> = all
            .filter(|((_, was), is)| was != is)
            .map(|((name, was), is)| format!("its {name} from {was} to {is}"))
            .collect();
        let changes =
            if changes.is_empty() { "neither its term nor its log".into() } else { changes.join(" and ") };
        format!("{} changes {changes}", self.before.id())
    }

    /// Returns the entry at an index, from the log or from what a leader keeps behind its snapshot.
    fn slot(&self, raft: &'a Raft, log: &'a Log, index: Number) -> Slot<'a> {
        let (index, log) = (Index(index), raft.kept().filter(|_| index <= log.base().index.0).unwrap_or(log));
        self.is_blind.set(self.is_blind.get() || Index(0) < index && index < log.base().index);
        (log.term_at(index).unwrap_or_default().0, log.get(index).map(|entry| &entry.payload))
    }

    fn last_unchanged(&self) -> Number {
        let first =
            |raft: &Raft, log: &Log| raft.kept().map_or(log.base(), Log::base).index.min(log.base().index).0;
        let (start, end) =
            (first(self.after, self.after.log()), self.last_index().min(self.last_index_after()));
        if self.installs() || start < first(self.before, self.log) {
            return 0;
        }
        let written =
            self.effects.into_iter().flat_map(Effects::writes).fold(end, |lowest, write| match write {
                Write::Log { after, .. } => lowest.min(after.0),
                _ => lowest,
            });
        let mut compared = between(start.max(written.saturating_sub(COMPARED)), end);
        compared.find(|&i| self.slot(self.before, self.log, i) != self.log_after(i)).map_or(end, |i| i - 1)
    }

    fn chunk(&self) -> Option<&'a raftlab_core::Chunk> {
        self.effects?.chunks_to_store.last()
    }
}

/// The words of `RULES.md`. A name that ends in `_after` has a prime there.
#[rustfmt::skip]
#[expect(clippy::unused_self, clippy::unnecessary_wraps, reason = "the generated code calls all words alike")]
impl<'a> Step<'a> {
    fn me(&self) -> Server { Some(self.before.id()) }
    fn crashes(&self) -> bool { self.crashes }
    fn term(&self) -> Number { self.before.term().0 }
    fn term_after(&self) -> Number { self.after.term().0 }
    fn voted_for(&self) -> Server { self.before.voted_for() }
    fn voted_for_after(&self) -> Server { self.after.voted_for() }
    fn role(&self) -> Tag { role(self.before) }
    fn role_after(&self) -> Tag { role(self.after) }
    fn commit_index(&self) -> Number { self.before.commit().0 }
    fn commit_index_after(&self) -> Number { self.after.commit().0 }
    fn votes(&self, n: Server) -> bool { votes(self.before).any(|voter| voter == n) }
    fn votes_after(&self) -> impl Iterator<Item = Server> { votes(self.after) }
    fn match_index(&self, n: Server) -> Number { match_index(self.before, n) }
    fn match_index_after(&self, n: Server) -> Number { match_index(self.after, n) }

    fn last_index(&self) -> Number { self.log.last().index.0 }
    fn last_index_after(&self) -> Number { self.after.log().last().index.0 }
    fn log_after(&self, i: Number) -> Slot<'a> { self.slot(self.after, self.after.log(), i) }
    fn term_at(&self, i: Number) -> Number { self.slot(self.before, self.log, i).0 }
    fn term_at_after(&self, i: Number) -> Number { self.log_after(i).0 }
    fn unchanged(&self) -> Number { *self.unchanged.get_or_init(|| self.last_unchanged()) }
    fn entry_term(&self, entry: Slot) -> Number { entry.0 }
    fn is_config(&self, entry: Slot) -> bool { matches!(entry.1, Some(Payload::Membership(_))) }
    fn config(&self) -> &'a Membership { self.config_at(self.last_index()) }
    fn config_index(&self) -> Number { self.log.changes().next_back().map_or(self.log.base().index, |last| last.0).0 }

    fn input(&self) -> &Note<'a> { &self.received }
    fn sent(&self) -> impl Iterator<Item = &Note<'a>> { self.sent.iter() }
    fn kind_of(&self, m: &Note) -> Tag { m.kind }
    fn term_of(&self, m: &Note) -> Number { m.term.0 }
    fn sender(&self, m: &Note) -> Server { m.from }
    fn receiver(&self, m: &Note) -> Server { m.to }
    fn prev_index(&self, m: &Note) -> Number { m.prev.index.0 }
    fn prev_term(&self, m: &Note) -> Number { m.prev.term.0 }
    fn end(&self, m: &Note) -> Number { m.end.0 }
    fn leader_commit(&self, m: &Note) -> Number { m.commit.0 }

    fn snapshot_index_after(&self) -> Number { self.after.log().base().index.0 }
    fn snapshot_config_after(&self) -> &'a Membership { snapshot_config(self.after) }
    fn installs(&self) -> bool { !self.log.contains(self.after.log().base()) }
    fn is_snapshot(&self, m: &Note) -> bool { m.snapshot.is_some() }
    fn is_own_snapshot(&self, m: &Note) -> bool { m.snapshot == Some((self.after.log().base(), snapshot_config(self.after))) }
    fn is_whole(&self) -> bool { matches!(self.input, Some(Input::Stored(_))) }
    fn stores_chunk(&self) -> bool { self.chunk().is_some() }
    fn chunk_start(&self) -> Number { self.chunk().map_or(0, |chunk| chunk.offset) }
    fn chunk_end(&self) -> Number { self.chunk().map_or(0, raftlab_core::Chunk::end) }
    fn held_bytes_after(&self) -> Number { self.after.incoming().map_or(0, |part| part.received) }

    fn held_bytes(&self) -> Number {
        let last = self.chunk().map(|chunk| chunk.last).or(self.after.incoming().map(|part| part.last));
        let same = self.before.incoming().filter(|part| Some(part.last) == last && self.term() == self.term_after());
        same.map_or(0, |part| part.received)
    }

    fn matched_after(&self) -> impl Iterator<Item = Server> {
        let peers = if let Role::Leader { peers, .. } = self.after.role() { Some(peers.keys()) } else { None };
        peers.into_iter().flatten().copied().chain(self.me()).map(Some).filter(|n| self.match_index_after(*n) != 0)
    }

    fn saved_index(&self) -> Number {
        let Some(Input::Persisted(saved)) = self.input else { return 0 };
        saved.last_entry().filter(|last| last.term == self.after.term()).map_or(0, |last| last.index.0)
    }

    fn applied(&self) -> impl Iterator<Item = Number> {
        self.effects.into_iter().flat_map(Effects::committed).map(|entry| entry.id.index.0)
    }

    fn applied_entry(&self, i: Number) -> Slot<'a> {
        self.among(self.effects.map_or(&[], Effects::committed), i)
    }

    fn entry(&self, m: &Note<'a>, i: Number) -> Slot<'a> {
        m.snapshot.filter(|_| i == m.end.0).map_or_else(|| self.among(m.entries, i), |(last, _)| (last.term.0, None))
    }

    fn among(&self, entries: &'a [Entry], i: Number) -> Slot<'a> {
        let at = entries.binary_search_by_key(&i, |entry| entry.id.index.0).inspect_err(|_| self.is_blind.set(true));
        at.map_or((0, None), |at| (entries[at].id.term.0, Some(&entries[at].payload)))
    }

    fn config_at(&self, i: Number) -> &'a Membership {
        // If a crash has undone a compaction, the log continues the snapshot on the disk.
        let start = if self.log.base() == self.before.log().base() { self.before } else { self.after };
        self.log.membership_at_or_below(Index(i)).map_or(snapshot_config(start), |(_, members)| members)
    }

    fn majority(&self, counts: impl Fn(Server) -> bool) -> bool {
        let voters = self.config().voters();
        2 * voters.iter().filter(|voter| counts(Some(*voter))).count() > voters.len()
    }

    fn adjacent(&self, old: &Membership, new: Slot) -> bool {
        let only_in = |a: &Membership, b: &Membership| a.voters().iter().filter(|n| !b.voters().contains(*n)).count();
        matches!(new.1, Some(Payload::Membership(new)) if only_in(old, new) + only_in(new, old) <= 1)
    }
}

fn between(low: Number, high: Number) -> impl Iterator<Item = Number> {
    (low..high).map(|i| i + 1)
}

fn role(raft: &Raft) -> Tag {
    match raft.role() {
        Role::Follower { .. } | Role::PreCandidate { .. } => FOLLOWER,
        Role::Candidate { .. } => CANDIDATE,
        Role::Leader { .. } => LEADER,
    }
}

fn votes(raft: &Raft) -> impl Iterator<Item = Server> {
    let votes = if let Role::Candidate { votes } = raft.role() { Some(votes) } else { None };
    votes.into_iter().flatten().copied().map(Some)
}

fn match_index(raft: &Raft, server: Server) -> Number {
    match (raft.role(), server) {
        (Role::Leader { own_match, .. }, Some(id)) if id == raft.id() => own_match.0,
        _ => server.and_then(|id| raft.progress(id)).map_or(0, |progress| progress.match_index.0),
    }
}

fn snapshot_config(raft: &Raft) -> &Membership {
    raft.snapshot().map_or(raft.config().initial_membership(), |snapshot| &snapshot.membership)
}
