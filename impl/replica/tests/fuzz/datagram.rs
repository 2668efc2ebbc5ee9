//! Datagrams from the network: noise, damaged datagrams, and datagrams with a valid authentication tag but invalid
//! content. Messages that are accepted go to Raft cores in every role.
//!
//! The core must not panic, and it checks its own invariants after each step. It must write all changes of its durable
//! state to disk. Neither its term nor its commitIndex may decrease, and other servers must be able to decode every
//! message that it sends.

use std::sync::{Arc, OnceLock};

use raftlab_core::{
    AppendResult, Body, Chunk, Command, Config, Durable, Entry, Features, Index, Input, Lease,
    LogId, Membership, Message, Payload, Raft, ReadMode, Round, ServerId, Snapshot, Span, Term,
    Time, Timer, Voters, Write,
};
use raftlab_replica::network::wire::{
    Arrivals, Codec, Content, DATAGRAM_BYTES_MAX, Dropped, Header, Key, RoundTrip, Stamps,
};
use raftlab_replica::storage::amnesia::{Claims, WriteId};
use raftlab_replica::store;
use raftlab_testing::fuzz::{Reached, Source};

const CLUSTER: u128 = 0xfeed;
const SECRET: [u8; 32] = [7; 32];
const OWN: ServerId = ServerId(1);

/// Length of the authentication tag at the end of a datagram.
const TAG_BYTES: usize = 16;

/// Maximum number of datagrams in one case.
const DATAGRAMS_MAX: usize = 4;

const TIMERS: [Timer; 7] = {
    use Timer::{Commit, Election, Heartbeat, LeaderContact, Quorum, Retry, Transfer};
    [
        Election,
        Heartbeat,
        Retry(ServerId(2)),
        Commit,
        LeaderContact,
        Quorum,
        Transfer,
    ]
};

/// Sends a few datagrams to servers in several roles. Each datagram passes the decoder, the replay filter and the
/// estimator of round trips before its message reaches the servers.
///
/// The fuzzer's `input` is the source of all random choices. `reached` counts the cases that occur.
///
/// # Panics
///
/// Panics if a server panics, or if its disk does not match its state.
pub fn run(input: &[u8], reached: &mut Reached) {
    let mut source = Source::new(input);
    let codec = codec(OWN, 9);
    let mut arrivals = Arrivals::default();
    let mut round_trip = RoundTrip::default();
    let mut servers: Vec<Server> = servers()
        .iter()
        .filter(|_| source.coin())
        .cloned()
        .collect();

    for _ in 0..=source.below(DATAGRAMS_MAX) {
        let bytes = datagram(&mut source);
        reached.note("datagrams");
        match codec.decode(&bytes) {
            Ok(received) => {
                reached.note("accepted datagrams");

                // Whatever the replay filter says of the first arrival, it must reject the second.
                let header = received.header;
                let _ = arrivals.note(received.incarnation, header.sequence);
                let duplicate = arrivals.note(received.incarnation, header.sequence);
                assert!(!duplicate.is_first(), "a duplicate datagram was accepted");

                // The estimator may compute anything from random timestamps, but it must not panic.
                let now = source.number();
                let _ = round_trip.receive(now, header.stamps);
                let _ = round_trip.stamps(now);

                if let Content::Message(message) = &received.content {
                    for server in &mut servers {
                        server.receive(received.from, message, &mut source, reached);
                    }
                }
            }
            Err(Dropped::Malformed) => reached.note("authenticated datagrams with invalid content"),
            Err(_) => reached.note("rejected datagrams"),
        }
    }
}

fn codec(own: ServerId, incarnation: u64) -> Codec {
    Codec::new(CLUSTER, own, incarnation, Key::new(SECRET))
}

/// Returns a datagram for the server [`OWN`]: valid, damaged, with invalid content, or noise.
fn datagram(source: &mut Source) -> Vec<u8> {
    // Of 16 datagrams, 1 is noise, 8 are valid, 2 are damaged, and 5 have invalid content under a valid tag.
    let kind = source.byte() % 16;
    if kind == 0 {
        let count = source.below(200);
        return source.bytes(count).to_vec();
    }

    // All but noise begin as a valid datagram from one of n2 to n5, with a random header and a random message.
    let from = ServerId(2 + u64::from(source.byte() % 4));
    let incarnation = source.number();
    let receiver_incarnation = source.number();
    let sequence = source.number();
    let stamp = |source: &mut Source| u32::try_from(source.number()).unwrap_or(u32::MAX);
    let stamps = Stamps {
        sent: stamp(source),
        echo: stamp(source),
        held: stamp(source),
    };
    let message = message(source);
    let mut content = postcard::to_vec(&message).expect("a message has an encoding");

    let mut write = || WriteId {
        incarnation: source.number(),
        number: source.number(),
    };
    let claims = Claims {
        last: write(),
        earlier: write(),
        of_receiver: write(),
        founding_id: Some(raftlab_replica::store::FoundingId(u64::MAX)),
    };
    let header = Header {
        receiver_incarnation,
        sequence,
        stamps,
        claims,
    };
    let mut bytes = codec(from, incarnation).encode(OWN, header, &Content::Message(message));

    match kind {
        // Unchanged.
        1..=8 => {}
        // Damaged on the way.
        9 | 10 => source.mutate(&mut bytes),
        // Cut off the message and the tag, and append a changed message or random bytes. A new, valid tag lets them
        // get past the authentication.
        _ => {
            bytes.truncate(bytes.len() - content.len() - TAG_BYTES);
            if kind == 15 {
                let count = source.below(100);
                content = source.bytes(count).to_vec();
            } else {
                source.mutate(&mut content);
            }
            bytes.extend(content);
            let tag = blake3::keyed_hash(&SECRET, &bytes);
            bytes.extend(&tag.as_bytes()[..TAG_BYTES]);
        }
    }
    bytes.truncate(DATAGRAM_BYTES_MAX);
    bytes
}

/// Returns any message, including ones that no correct server sends.
fn message(source: &mut Source) -> Message {
    let term = Term(source.number());
    let body = match source.byte() % 16 {
        0 => Body::RequestVote {
            last: id(source),
            transfer: source.coin(),
        },
        1 => Body::VoteReply {
            granted: source.coin(),
        },
        2 => Body::PreVote { last: id(source) },
        3 => Body::PreVoteReply {
            asked: Term(source.number()),
            granted: source.coin(),
        },
        4..=8 => {
            let prev = id(source);
            let commit = Index(source.number());
            let round = Round(source.number());
            Body::AppendEntries {
                prev,
                entries: entries(source, prev),
                commit,
                round,
            }
        }
        9 => Body::AppendReply {
            answer: AppendResult::Accepted {
                matched: Index(source.number()),
            },
            round: Round(source.number()),
            promise: Span(source.number()),
        },
        10 => Body::AppendReply {
            answer: AppendResult::Rejected {
                prev: Index(source.number()),
                hint: id(source),
            },
            round: Round(source.number()),
            promise: Span(source.number()),
        },
        11..=13 => chunk(source),
        14 => Body::SnapshotReply {
            last: id(source),
            held: source.number(),
            refused: source.coin().then(|| source.number()),
        },
        _ => {
            let removed = Body::Removed {
                at: LogId::new(Term(1), Index(source.number())),
            };
            source
                .one_of(&[Body::TimeoutNow, Body::NewerTerm, removed])
                .clone()
        }
    };
    Message { term, body }
}

fn id(source: &mut Source) -> LogId {
    LogId::new(Term(source.number()), Index(source.number()))
}

/// Returns log entries, which usually fit after `prev`.
fn entries(source: &mut Source, prev: LogId) -> Vec<Entry> {
    let count = source.below(5);
    let follows = !source.byte().is_multiple_of(8);
    let mut last = prev;
    let mut next = |source: &mut Source| {
        let term = Term(
            last.term
                .0
                .saturating_add(u64::from(source.byte().is_multiple_of(8)))
                .max(1),
        );
        last = if follows {
            LogId::new(term, last.index.next())
        } else {
            id(source)
        };
        Entry {
            id: last,
            payload: payload(source),
        }
    };
    (0..count).map(|_| next(source)).collect()
}

fn payload(source: &mut Source) -> Payload {
    let count = source.below(12);
    match source.byte() % 8 {
        0 => Payload::Noop,
        1 | 2 => Payload::Membership(membership(source)),
        _ => Payload::Command(Command::new(source.bytes(count))),
    }
}

fn membership(source: &mut Source) -> Arc<Membership> {
    let voters = source.byte();
    let learners = source.byte();
    let named = |bits: u8| {
        (0..8)
            .filter(move |at| bits >> at & 1 == 1)
            .map(|at| ServerId(at + 1))
    };
    Arc::new(Membership::of(Voters::new(named(voters))).with_learners(named(learners)))
}

/// Returns a snapshot chunk, often with the whole snapshot.
fn chunk(source: &mut Source) -> Body {
    let count = source.below(30);
    let is_whole = source.coin();
    let data = source.bytes(count);
    let (offset, length) = if is_whole {
        (0, data.len() as u64)
    } else {
        (source.number(), source.number())
    };
    Body::InstallSnapshot(Chunk {
        last: id(source),
        membership: membership(source),
        offset,
        length,
        data: data.into(),
    })
}

/// A server and its disk.
#[derive(Clone, Debug)]
struct Server {
    raft: Raft,
    durable: Durable,
    now: Time,
}

impl Server {
    fn receive(
        &mut self,
        from: ServerId,
        message: &Message,
        source: &mut Source,
        reached: &mut Reached,
    ) {
        reached.note(match self.raft.role() {
            raftlab_core::Role::Follower { .. } => "steps of a follower",
            raftlab_core::Role::PreCandidate { .. } => "steps of a pre-candidate",
            raftlab_core::Role::Candidate { .. } => "steps of a candidate",
            raftlab_core::Role::Leader { .. } => "steps of a leader",
        });

        let message = message.clone();
        self.step(Input::Receive { from, message }, reached);

        // Timeouts and client requests can reveal what an invalid message has damaged.
        match source.byte() % 16 {
            0 => self.step(Input::Timeout(*source.one_of(&TIMERS)), reached),
            1 => self.step(Input::Propose(Command::new(b"x")), reached),
            2 => self.step(Input::Read(raftlab_core::ReadId(1)), reached),
            3 => self.step(
                Input::Compact {
                    through: self.raft.commit(),
                    length: 1,
                    reference: [].into(),
                },
                reached,
            ),
            4 => self.restart(),
            _ => {}
        }
    }

    /// Processes one input as a host with an instant disk would, and asserts what must hold after any input, even a
    /// forged one.
    fn step(&mut self, input: Input, reached: &mut Reached) {
        self.now = self.now.after(Span(1000));
        let old_term = self.raft.term();
        let old_commit = self.raft.commit();
        let old_vote = self.raft.voted_for();
        let mut effects = self.raft.step(self.now, input);
        let chunks_to_store = std::mem::take(&mut effects.chunks_to_store);

        // The host reads the data of outgoing snapshot chunks from a file. Here any bytes will do.
        let data = |length| vec![7; usize::try_from(length).expect("a chunk is short")].into();
        let chunk_messages = effects
            .chunks_to_send
            .iter()
            .map(|chunk| (chunk.to, chunk.message(data(chunk.length))));
        self.assert_decodable(chunk_messages.collect());

        let outbox = effects.persist(|writes| {
            reached.note("steps with writes");
            for write in writes {
                self.durable.apply(write);
            }
            Ok::<(), ()>(())
        });
        let outbox = outbox.expect("this disk does not fail");

        // The term and commitIndex never decrease, and a vote stands until the term ends.
        let raft = &self.raft;
        assert!(
            raft.term() >= old_term,
            "{raft:?}: the term decreased from {old_term}"
        );
        assert!(
            raft.commit() >= old_commit,
            "{raft:?}: commitIndex decreased from {old_commit}"
        );
        let vote = raft.voted_for();
        let is_vote_kept = old_vote.is_none() || old_vote == vote;
        assert!(
            raft.term() > old_term || is_vote_kept,
            "{raft:?}: vote changed in a term: ({old_vote:?}, {vote:?})"
        );
        self.assert_durable();
        self.assert_decodable(outbox.messages);

        if outbox.restored.is_some() {
            reached.note("installed snapshots");
        }
        for entry in outbox.committed {
            reached.note("committed entries");
            if let Payload::Command(command) = entry.payload {
                // The command may be invalid, but decoding it must not panic.
                let _ = store::Command::decode(&command);
            }
        }

        // Confirm the writes and the received chunks to the core. Each confirmation is a step with the same checks.
        if let Some(persisted) = outbox.persisted {
            self.step(Input::Persisted(persisted), reached);
        }
        for chunk in chunks_to_store {
            let stored = if chunk.is_last() {
                chunk.completed([].into())
            } else {
                chunk.stored()
            };
            self.step(stored, reached);
        }
    }

    /// Asserts that other servers can decode these messages.
    fn assert_decodable(&self, messages: Vec<(ServerId, Message)>) {
        let own = codec(OWN, 9);
        for (to, message) in messages.into_iter().filter(|(to, _)| *to != OWN) {
            let message = Content::Message(message);
            let read = codec(to, 9).decode(&own.encode(to, Header::default(), &message));
            let is_read = read.as_ref().is_ok_and(|read| read.content == message);
            assert!(
                is_read,
                "{:?} sends {message:?}, but {to} decodes {read:?}",
                self.raft
            );
        }
    }

    /// Asserts that the disk contains everything that the server must remember.
    fn assert_durable(&self) {
        let Durable {
            term,
            voted_for,
            log,
            promise,
            ..
        } = &self.durable;
        assert_eq!(
            (*term, *voted_for),
            (self.raft.term(), self.raft.voted_for()),
            "{:?}",
            self.raft
        );
        assert_eq!(
            (log, *promise),
            (self.raft.log(), self.raft.promise()),
            "{:?}",
            self.raft
        );
    }

    fn restart(&mut self) {
        let config = self.raft.config().clone();
        let (raft, _) = Raft::recover(config, self.durable.clone());
        self.raft = raft;
    }
}

/// Returns servers in every role, with and without optional features, with a log and with a snapshot.
fn servers() -> &'static [Server] {
    static SERVERS: OnceLock<Vec<Server>> = OnceLock::new();
    SERVERS.get_or_init(|| {
        let lease = Lease {
            promise: Span(10_000),
            drift: Span(1000),
        };
        let all = Features {
            pre_vote: true,
            check_quorum: true,
            disregard_votes: true,
            reads: ReadMode::Lease(lease),
        };

        let logs = [Durable::default(), short_log(), behind_a_snapshot()];
        let mut servers = Vec::new();
        for features in [Features::default(), all] {
            for log in &logs {
                let follower = recovered(features, log.clone());
                let candidate = campaigning(follower.clone());
                servers.extend([follower, candidate.clone(), leading(candidate)]);
            }
        }
        servers
    })
}

fn recovered(features: Features, durable: Durable) -> Server {
    let config =
        Config::new(OWN, Voters::new([1, 2, 3].map(ServerId))).expect("the server is a voter");
    let (raft, _) = Raft::recover(config.with(features), durable.clone());
    Server {
        raft,
        durable,
        now: Time(0),
    }
}

fn short_log() -> Durable {
    let mut durable = Durable::default();
    let entry = |term, index| Entry {
        id: LogId::new(Term(term), Index(index)),
        payload: Payload::Command(Command::new(b"old")),
    };
    durable.apply(&Write::Vote {
        term: Term(3),
        voted_for: Some(ServerId(2)),
    });
    durable.apply(&Write::Log {
        after: Index(0),
        entries: vec![entry(1, 1), entry(1, 2), entry(3, 3), entry(3, 4)],
    });
    durable
}

fn behind_a_snapshot() -> Durable {
    let mut durable = short_log();
    durable.apply(&Write::Snapshot(Arc::new(Snapshot {
        last: LogId::new(Term(1), Index(2)),
        membership: Arc::new(Membership::of(Voters::new([1, 2, 3].map(ServerId)))),
        length: 5,
        reference: [].into(),
    })));
    durable
}

fn campaigning(mut server: Server) -> Server {
    server.step(Input::Timeout(Timer::Election), &mut Reached::default());
    server
}

fn leading(mut server: Server) -> Server {
    let granted = |body, term| Input::Receive {
        from: ServerId(2),
        message: Message { term, body },
    };
    let asked = server.raft.term();
    let reached = &mut Reached::default();
    server.step(
        granted(
            Body::PreVoteReply {
                asked,
                granted: true,
            },
            asked,
        ),
        reached,
    );
    let term = server.raft.term();
    server.step(granted(Body::VoteReply { granted: true }, term), reached);
    assert!(server.raft.is_leader(), "{:?} was not elected", server.raft);
    server
}
