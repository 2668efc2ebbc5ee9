//! Fuzz test of one server with forged messages.
//!
//! Forged messages may cause wrong decisions. They must not make a server panic, change a vote within a term, send a
//! message before the write that it depends on is durable, or stop without a running timer.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use raftlab_core::{
    AppendResult, Body, Chunk, Command, Config, Durable, Effects, Entry, Features, Index, Input,
    Lease, Limits, Log, LogId, Membership, Message, Outbox, Payload, Persisted, Raft, ReadId,
    ReadMode, Role, Round, Rule, ServerId, Span, Term, Time, Timer, Voters, Write,
};

const CASES: u32 = 4_096;
const INPUTS: usize = 60;
const ME: ServerId = ServerId(1);

/// A number in a forged message, relative to a number that the server has, or at the ends of the range.
#[derive(Clone, Copy, Debug)]
enum Number {
    Zero,
    Near(i8),
    Huge,
    Max,
}

impl Number {
    fn relative_to(self, known: u64) -> u64 {
        match self {
            Number::Zero => 0,
            Number::Near(by) => known.saturating_add_signed(by.into()),
            Number::Huge => u64::MAX / 2,
            Number::Max => u64::MAX,
        }
    }
}

/// A log position relative to the end of the server's log, in a term relative to its own.
type Position = (Number, Number);

/// A message body whose numbers are still relative.
#[derive(Clone, Debug)]
enum AnyBody {
    RequestVote(Position, bool),
    TimeoutNow,
    VoteReply(bool),
    /// Consecutive entries after `prev`, as a leader sends them. Each term exceeds the previous one by the given
    /// number.
    Append {
        prev: Position,
        rises: Vec<u8>,
        commit: Number,
    },
    /// Entries that start within the server's own log, as the leader of its term could resend them.
    Repeat {
        back: u8,
        rises: Vec<u8>,
        commit: Number,
    },
    /// Entries without any order.
    Scattered {
        prev: Position,
        entries: Vec<Position>,
        commit: Number,
    },
    Accepted(Number),
    Rejected(Number, Position),
    NewerTerm,
    PreVote(Position),
    PreVoteReply(Number, bool),
    /// A chunk of the snapshot that the server is receiving, or of one that ends near the end of its log.
    Chunk {
        new: Option<Position>,
        offset: Number,
        bytes: u8,
    },
    SnapshotReply(Position, Number, Option<Number>),
    Removed(Position),
}

/// An input for the server.
#[derive(Clone, Debug)]
enum Action {
    Message {
        from: ServerId,
        term: Number,
        body: AnyBody,
    },
    Timeout(Timer),
    Propose,
    Read,
    Transfer(ServerId),
    /// The host compacts the log.
    Compact(Number),
    Sync,
    /// The host confirms an earlier write a second time.
    OldToken(prop::sample::Index),
    /// A crash. Some of the pending writes survive, and the whole disk does.
    Restart {
        keep: prop::sample::Index,
    },
}

fn number() -> impl Strategy<Value = Number> {
    prop_oneof![
        1 => Just(Number::Zero),
        20 => (-3_i8..=2).prop_map(Number::Near),
        1 => Just(Number::Huge),
        1 => Just(Number::Max),
    ]
}

/// Draws mostly the server's own term. Terms never decrease, so frequent high terms would soon end the range.
fn term() -> impl Strategy<Value = Number> {
    prop_oneof![
        2 => Just(Number::Zero),
        200 => Just(Number::Near(0)),
        40 => (-2_i8..=1).prop_map(Number::Near),
        1 => Just(Number::Huge),
        1 => Just(Number::Max),
    ]
}

fn body() -> impl Strategy<Value = AnyBody> {
    let position = || (term(), number());
    let rises = || prop::collection::vec(0_u8..2, 0..4);
    prop_oneof![
        1 => (position(), any::<bool>()).prop_map(|(last, transfer)| AnyBody::RequestVote(last, transfer)),
        1 => Just(AnyBody::TimeoutNow),
        3 => prop::bool::weighted(0.8).prop_map(AnyBody::VoteReply),
        1 => (position(), rises(), number()).prop_map(|(prev, rises, commit)| AnyBody::Append {
            prev,
            rises,
            commit
        }),
        2 => (0_u8..4, rises(), number()).prop_map(|(back, rises, commit)| AnyBody::Repeat {
            back,
            rises,
            commit
        }),
        1 => (position(), prop::collection::vec(position(), 1..4), number())
            .prop_map(|(prev, entries, commit)| AnyBody::Scattered { prev, entries, commit }),
        3 => number().prop_map(AnyBody::Accepted),
        1 => (number(), position()).prop_map(|(prev, hint)| AnyBody::Rejected(prev, hint)),
        1 => Just(AnyBody::NewerTerm),
        1 => position().prop_map(AnyBody::PreVote),
        1 => (term(), prop::bool::weighted(0.8)).prop_map(|(asked, granted)| AnyBody::PreVoteReply(asked, granted)),
        3 => (prop::option::of(position()), number(), 0_u8..4).prop_map(|(new, offset, bytes)| AnyBody::Chunk {
            new,
            offset,
            bytes
        }),
        1 => (position(), number(), prop::option::of(number()))
            .prop_map(|(last, held, refused)| AnyBody::SnapshotReply(last, held, refused)),
        1 => (Just(Number::Near(-1)), number()).prop_map(AnyBody::Removed),
    ]
}

fn action() -> impl Strategy<Value = Action> {
    let from = prop_oneof![
        8 => Just(ServerId(2)),
        8 => Just(ServerId(3)),
        1 => Just(ME),
        1 => Just(ServerId(0)),
        1 => Just(ServerId(u64::MAX)),
    ];
    let timer = prop_oneof![
        2 => Just(Timer::Election), 1 => Just(Timer::Heartbeat), 1 => Just(Timer::Retry(ServerId(2))),
        1 => Just(Timer::LeaderContact), 1 => Just(Timer::Quorum), 1 => Just(Timer::Transfer),
        1 => Just(Timer::Commit),
    ];
    prop_oneof![
        30 => (from, term(), body()).prop_map(|(from, term, body)| Action::Message { from, term, body }),
        5 => timer.prop_map(Action::Timeout),
        5 => Just(Action::Propose),
        2 => Just(Action::Read),
        2 => (1_u64..=4).prop_map(|id| Action::Transfer(ServerId(id))),
        2 => number().prop_map(Action::Compact),
        8 => Just(Action::Sync),
        3 => any::<prop::sample::Index>().prop_map(Action::OldToken),
        1 => any::<prop::sample::Index>().prop_map(|keep| Action::Restart { keep }),
    ]
}

/// A server with a disk, and everything it has ever promised.
struct Host {
    raft: Raft,
    disk: Durable,
    pending: Effects,
    is_slow: bool,
    tokens: Vec<Persisted>,
    /// Committed entries since the process started or its state machine was last replaced.
    committed: Vec<Entry>,
    /// lastApplied.
    applied: Index,
    /// Candidate that the server has voted for in each term, across restarts.
    votes: BTreeMap<Term, ServerId>,
    proposals: u64,
    /// Running timers. As in a real host, a timer starts only if the core says so.
    timers: BTreeSet<Timer>,
    /// Things that happened at least once. A run in which nothing happens shows nothing.
    seen: BTreeSet<&'static str>,
}

impl Host {
    fn new(is_slow: bool, is_extended: bool, without: Option<Rule>) -> Host {
        let config = Config::new(ME, Voters::new([ME, ServerId(2), ServerId(3)])).unwrap();
        let limits = Limits {
            message_entries: 2,
            chunk_bytes: 1,
            window_bytes_min: 2,
            window_bytes_max: 100,
            ..Limits::default()
        };
        let config = config.with_limits(limits).unwrap();

        let lease = Lease {
            promise: Span(3),
            drift: Span(2),
        };
        let reads = ReadMode::Lease(lease);
        let all = Features {
            pre_vote: true,
            check_quorum: true,
            disregard_votes: true,
            reads,
        };
        let config = config.with(if is_extended {
            all
        } else {
            Features::default()
        });
        let config = without.into_iter().fold(config, Config::without);
        let disk = Durable::default();
        let (raft, _) = Raft::recover(config, disk.clone());
        Host {
            raft,
            disk,
            pending: Effects::default(),
            is_slow,
            tokens: Vec::new(),
            committed: Vec::new(),
            applied: Index(0),
            votes: BTreeMap::new(),
            proposals: 0,
            timers: [Timer::Election].into(),
            seen: BTreeSet::new(),
        }
    }

    fn apply(&mut self, action: &Action) {
        match action {
            Action::Message { from, term, body } => {
                let message = self.message(*term, body);
                self.step(Input::Receive {
                    from: *from,
                    message,
                });
            }
            Action::Timeout(timer) => {
                self.timers.remove(timer);
                self.step(Input::Timeout(*timer));
            }
            Action::Propose => {
                self.proposals += 1;
                self.step(Input::Propose(Command::new(&self.proposals.to_be_bytes())));
            }
            Action::Read => self.step(Input::Read(ReadId(0))),
            Action::Transfer(to) => self.step(Input::Transfer(*to)),
            Action::Compact(through) => {
                let through = Index(through.relative_to(self.raft.commit().0));
                self.step(Input::Compact {
                    through,
                    length: 3,
                    reference: [1, 2, 3].into(),
                });
            }
            Action::Sync => self.sync(),
            Action::OldToken(choice) => {
                if !self.tokens.is_empty() {
                    self.step(Input::Persisted(*choice.get(&self.tokens)));
                }
            }
            Action::Restart { keep } => self.restart(*keep),
        }
    }

    /// Returns the message with numbers relative to the server's current state.
    fn message(&self, term: Number, body: &AnyBody) -> Message {
        let term = self.term(term);
        Message {
            term,
            body: self.body(term, body),
        }
    }

    /// Returns a term relative to the server's own.
    fn term(&self, term: Number) -> Term {
        Term(term.relative_to(self.raft.term().0))
    }

    /// Returns an index relative to the end of the server's log.
    fn index(&self, index: Number) -> Index {
        Index(index.relative_to(self.raft.log().last().index.0))
    }

    fn log_id(&self, (term, index): Position) -> LogId {
        LogId::new(self.term(term), self.index(index))
    }

    /// Returns the body of a message in `term`.
    fn body(&self, term: Term, body: &AnyBody) -> Body {
        let round = self
            .raft
            .reads()
            .map_or(Round::default(), |reads| reads.round);
        let append = |prev, entries, commit: &Number| Body::AppendEntries {
            prev,
            entries,
            commit: self.index(*commit),
            round,
        };
        let reply = |answer| Body::AppendReply {
            answer,
            round,
            promise: Span(0),
        };

        match body {
            AnyBody::RequestVote(last, transfer) => Body::RequestVote {
                last: self.log_id(*last),
                transfer: *transfer,
            },
            // A vote that was granted before it was requested would make a leader whose term is not durable. Only a
            // forger can send one, because RequestVote leaves after that write.
            AnyBody::VoteReply(granted) => {
                let asked = self.votes.get(&term) == Some(&ME);
                Body::VoteReply {
                    granted: *granted && asked,
                }
            }
            AnyBody::Append {
                prev,
                rises,
                commit,
            } => {
                let prev = self.log_id(*prev);
                append(prev, entries_after(prev, rises), commit)
            }
            AnyBody::Repeat {
                back,
                rises,
                commit,
            } => {
                let log = self.raft.log();
                let index = Index(log.last().index.0.saturating_sub((*back).into()));
                let prev = LogId::new(log.term_at(index).unwrap_or_default(), index);
                append(prev, entries_after(prev, rises), commit)
            }
            AnyBody::Scattered {
                prev,
                entries,
                commit,
            } => {
                let entries = entries.iter().map(|id| noop(self.log_id(*id))).collect();
                append(self.log_id(*prev), entries, commit)
            }
            AnyBody::Accepted(matched) => reply(AppendResult::Accepted {
                matched: self.index(*matched),
            }),
            AnyBody::Rejected(prev, hint) => reply(AppendResult::Rejected {
                prev: self.index(*prev),
                hint: self.log_id(*hint),
            }),
            AnyBody::NewerTerm => Body::NewerTerm,
            AnyBody::TimeoutNow => Body::TimeoutNow,
            AnyBody::PreVote(last) => Body::PreVote {
                last: self.log_id(*last),
            },
            AnyBody::PreVoteReply(asked, granted) => Body::PreVoteReply {
                asked: self.term(*asked),
                granted: *granted,
            },
            AnyBody::Chunk { new, offset, bytes } => {
                let last = new.map(|last| self.log_id(last));
                self.chunk(last, *offset, *bytes)
            }
            AnyBody::SnapshotReply(last, held, refused) => Body::SnapshotReply {
                last: self.log_id(*last),
                held: held.relative_to(1),
                refused: refused.map(|offset| offset.relative_to(1)),
            },
            AnyBody::Removed(entry) => Body::Removed {
                at: self.log_id(*entry),
            },
        }
    }

    /// Returns a chunk of a three-byte snapshot: of a new one, or of the one that the server is receiving.
    fn chunk(&self, new: Option<LogId>, offset: Number, bytes: u8) -> Body {
        let incoming = self.raft.incoming();
        let held = incoming.map_or(0, |incoming| incoming.received);
        let last = incoming.map_or(self.raft.log().last(), |incoming| incoming.last);
        Body::InstallSnapshot(Chunk {
            last: new.unwrap_or(last),
            membership: Membership::of(self.raft.config().initial_membership().voters().clone())
                .into(),
            offset: offset.relative_to(held),
            length: 3,
            data: vec![7; usize::from(bytes)].into(),
        })
    }

    fn step(&mut self, input: Input) {
        let term = self.raft.term();
        let vote = self.raft.voted_for();
        let commit = self.raft.commit();
        let log = self.raft.log().clone();

        let effects = self.raft.step(Time::default(), input);
        self.record_situations(commit, &log);
        self.start_timers(&effects.restart);

        assert!(self.raft.term() >= term, "the term decreased");
        assert!(self.raft.commit() >= commit, "commitIndex decreased");
        let keeps_vote = vote.is_none() || self.raft.voted_for() == vote;
        assert!(
            keeps_vote || self.raft.term() > term,
            "the vote of term {term} changed"
        );

        let chunks = effects.chunks_to_store.clone();
        self.carry_out(effects);
        self.assert_keeps_committed();

        for chunk in chunks {
            let report = if chunk.is_last() {
                chunk.completed([7; 3].into())
            } else {
                chunk.stored()
            };
            self.step(report);
        }
    }

    /// Starts these timers. Checks that they belong to the server's role, and that no other one is missing.
    fn start_timers(&mut self, timers: &[Timer]) {
        self.timers.extend(timers);
        let belong_to_role = timers.iter().all(|timer| self.raft.runs(*timer));
        assert!(belong_to_role, "{} must not start {timers:?}", self.raft);

        // In the highest possible term there is no further election to wait for.
        let is_last_term = self.raft.term() == Term(u64::MAX);
        let is_running = |timer: Timer| self.timers.contains(&timer);
        assert!(
            is_last_term || self.raft.timers().all(is_running),
            "{} lacks a timer, only {:?} are running",
            self.raft,
            self.timers
        );
    }

    /// Checks that the log still has all committed entries that are not compacted.
    fn assert_keeps_committed(&self) {
        let base = self.raft.log().base().index;
        let start = self.raft.log().between(base, self.raft.commit());
        let compacted = self
            .committed
            .iter()
            .take_while(|entry| entry.id.index <= base)
            .count();
        let known = &self.committed[compacted..];
        assert!(
            start.starts_with(known),
            "{known:?} was committed, but now the log has {start:?}"
        );
    }

    fn record_situations(&mut self, commit: Index, log: &Log) {
        let raft = &self.raft;
        let committed = raft.commit() > commit;
        for (occurs, what) in [
            (raft.is_leader(), "led"),
            (committed && raft.is_leader(), "committed as a leader"),
            (committed && !raft.is_leader(), "committed as a follower"),
            (
                raft.log().base() == log.base() && !raft.log().entries().starts_with(log.entries()),
                "replaced entries",
            ),
            (
                raft.log().base().index > log.base().index && !committed,
                "compacted its log",
            ),
            (raft.log().base().index > commit, "installed a snapshot"),
            (
                matches!(raft.role(), Role::PreCandidate { .. }),
                "started a pre-vote",
            ),
            (raft.term() == Term(u64::MAX), "reached the highest term"),
        ] {
            if occurs {
                self.seen.insert(what);
            }
        }
    }

    /// Sends early messages. Everything else happens now, or waits for the disk.
    fn carry_out(&mut self, mut effects: Effects) {
        for (to, message) in effects.take_at_once() {
            let may_be_early =
                matches!(message.body, Body::AppendEntries { .. } | Body::TimeoutNow);
            assert!(may_be_early, "{message} was sent early");
            self.send(to, &message);
        }
        self.pending.merge(effects);
        if !self.is_slow || self.pending.writes().is_empty() {
            self.sync();
        }
    }

    fn sync(&mut self) {
        let disk = &mut self.disk;
        let outbox = std::mem::take(&mut self.pending).persist(|writes| {
            for write in writes {
                disk.apply(write);
            }
            Ok::<_, std::convert::Infallible>(())
        });
        let Ok(Outbox {
            messages,
            restored,
            committed,
            persisted,
            reads: _,
        }) = outbox;

        let memory = Durable {
            term: self.raft.term(),
            voted_for: self.raft.voted_for(),
            snapshot: self.raft.snapshot().cloned(),
            log: self.raft.log().clone(),
            promise: self.raft.promise(),
        };
        assert_eq!(self.disk, memory, "disk and memory differ");

        for (to, message) in messages {
            self.send(to, &message);
        }

        // Pass the snapshot and the committed entries to the state machine.
        if let Some(snapshot) = restored {
            assert!(
                snapshot.last.index > self.applied,
                "the snapshot is older than the state machine"
            );
            self.committed.clear();
            self.applied = snapshot.last.index;
        }
        for entry in committed {
            assert_eq!(
                entry.id.index,
                self.applied.next(),
                "committed out of order"
            );
            self.applied = entry.id.index;
            self.committed.push(entry);
        }

        if let Some(token) = persisted {
            self.tokens.push(token);
            self.step(Input::Persisted(token));
        }
    }

    /// Checks and records a message that is sent, because it cannot be taken back.
    fn send(&mut self, to: ServerId, message: &Message) {
        assert!(
            message.term <= self.disk.term,
            "{message} was sent, but the disk is in term {}",
            self.disk.term
        );

        let vote = match message.body {
            Body::RequestVote { .. } => ME,
            Body::VoteReply { granted: true } => to,
            Body::AppendReply { promise, .. } => {
                assert!(
                    promise <= self.disk.promise,
                    "{message} was sent, but the disk has {}",
                    self.disk.promise
                );
                return;
            }
            _ => return,
        };

        let first = *self.votes.entry(message.term).or_insert(vote);
        assert_eq!(first, vote, "two votes in term {}", message.term);
    }

    fn restart(&mut self, keep: prop::sample::Index) {
        let pending = std::mem::take(&mut self.pending);
        let writes: &[Write] = pending.writes();
        let survive = keep.index(writes.len() + 1);
        if survive < writes.len() {
            self.seen.insert("lost writes");
        }
        for write in &writes[..survive] {
            self.disk.apply(write);
        }

        let config = self.raft.config().clone();
        // Each restart of a server with leases changes the lease promise, from 3 to 1 or back.
        let mut features = config.features();
        if let ReadMode::Lease(lease) = &mut features.reads {
            lease.promise = Span(4 - lease.promise.0);
        }

        let (raft, start) = Raft::recover(config.with(features), self.disk.clone());
        self.raft = raft;
        self.timers = start.restart.into_iter().collect();
        self.committed.clear();
        self.applied = self.raft.log().base().index;
    }
}

fn noop(id: LogId) -> Entry {
    Entry {
        id,
        payload: Payload::Noop,
    }
}

/// Returns consecutive no-ops after `prev`. The term of each exceeds the previous one by its number in `rises`.
fn entries_after(prev: LogId, rises: &[u8]) -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut last = prev;
    for &rise in rises {
        let term = Term(last.term.0.saturating_add(rise.into()));
        last = LogId::new(term, last.index.next());
        entries.push(noop(last));
    }
    entries
}

proptest! {
    #![proptest_config(ProptestConfig { cases: CASES, ..ProptestConfig::default() })]

    #[test]
    fn forged_messages_never_break_a_promise(
        is_slow in any::<bool>(),
        is_extended in any::<bool>(),
        run in prop::collection::vec(action(), INPUTS),
    ) {
        let mut host = Host::new(is_slow, is_extended, None);
        for action in &run {
            host.apply(action);
        }
        host.sync();
    }
}

/// Returns runs with their hosts, the same ones every time.
fn runs(without: Option<Rule>) -> impl Iterator<Item = (Host, Vec<Action>)> {
    let mut runner = TestRunner::deterministic();
    (0..1_600).map(move |run| {
        let actions = prop::collection::vec(action(), INPUTS)
            .new_tree(&mut runner)
            .unwrap()
            .current();
        (Host::new(run % 2 == 0, run % 4 == 0, without), actions)
    })
}

/// Checks that the inputs are useful: every situation occurs in many runs.
#[test]
fn every_situation_occurs_in_many_runs() {
    let mut seen = BTreeMap::new();
    for (mut host, actions) in runs(None) {
        for action in &actions {
            host.apply(action);
        }
        for what in host.seen {
            *seen.entry(what).or_insert(0) += 1;
        }
    }
    assert_eq!(seen.len(), 9, "{seen:?}");
    assert!(
        seen.values().all(|runs| *runs >= 20),
        "number of 1,600 runs with each situation: {seen:?}"
    );
}

/// The test can fail: without any of these rules, some run breaks a promise.
#[test]
fn without_a_rule_some_run_breaks_a_promise() {
    for rule in [
        Rule::TermNeverFalls,
        Rule::OneVotePerTerm,
        Rule::KeepVoteWithinTerm,
        Rule::CandidateVotesForItself,
        Rule::OnlyLeaderAppends,
        Rule::CommitNeverFalls,
    ] {
        let breaks = |(mut host, actions): (Host, Vec<Action>)| {
            let run = || {
                for action in &actions {
                    host.apply(action);
                }
            };
            catch_unwind(AssertUnwindSafe(run)).is_err()
        };
        assert!(
            runs(Some(rule)).any(breaks),
            "without {rule}, no run breaks a promise"
        );
    }
}
