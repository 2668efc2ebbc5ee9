//! Random settings and events for one replica.

use std::num::NonZeroUsize;

use raftlab_api::chaos::Damage;
use raftlab_api::protocol::Settings;
use raftlab_common::random::Rng;
use raftlab_core::{
    Body, Change, Chunk, Compaction, Config, DiskIo, Features, Index, Input, Limits, Message,
    Payload, Raft, ReadMode, Request as InSession, Sequence, ServerId, Span, Term, Timing, Voters,
};
use raftlab_one_server::sample::{Generator, LONG_LEASE};
use raftlab_replica::replica::{ReplicaLimits, Request};
use raftlab_replica::storage::disk::Fault;
use raftlab_replica::store::quota::Quota;
use raftlab_replica::store::{Bytes, Command, FoundingId, MemberChange, Operation, Store};
use raftlab_sim::host::HostSettings;
use raftlab_sim::server::address_of;
use raftlab_sim::single_replica::{
    ArrivingChunk, Event, SingleReplica, SingleReplicaSettings, Thread,
};

/// The replica under test.
const ME: ServerId = ServerId(1);

/// Minimum election timeout, in microseconds.
const ELECTION: u64 = 1_000_000;

/// A function that draws an event of one kind. It returns `None` if no such event is possible now.
type Draw = fn(&mut Events, &SingleReplica) -> Option<Event>;

/// All kinds of event except the host's turns, each with its weight.
const KINDS: [(usize, Draw); 16] = [
    (400, |events, single| Some(events.input(single))),
    (250, Events::request),
    (250, |_, single| {
        single.replica().driver().writing().map(|_| Event::Sync)
    }),
    (120, |events, single| events.work(single, Thread::Files)),
    (200, |events, single| events.work(single, Thread::Chunks)),
    (120, |_, single| report(single, Thread::Files)),
    (200, |_, single| report(single, Thread::Chunks)),
    (20, |events, _| Some(events.wait())),
    (15, |_, _| Some(Event::Prepare)),
    (8, |_, _| Some(Event::TakeSnapshot)),
    (4, |events, _| Some(events.restart())),
    (3, |events, _| Some(events.fault())),
    (2, |events, _| Some(Event::Rot(events.bits()))),
    (6, |events, _| Some(events.inspection())),
    (3, |_, _| Some(Event::Scrape)),
    (1, |_, _| Some(Event::Settle)),
];

/// A source of random events.
pub struct Events {
    /// Source of the core's inputs.
    inputs: Generator,
    random: Rng,
    /// Factor for the weight of each kind during this phase.
    factors: [usize; KINDS.len()],
    /// True if the state machine lags during this phase.
    applies_slowly: bool,
    /// True if the replica has had an input since the host's last turn.
    has_news: bool,
}

impl Events {
    /// Returns the settings of a seed, and the source of its events.
    pub fn new(seed: u64) -> (SingleReplicaSettings, Events) {
        let mut random = Rng::for_walk(seed, 0);
        let voters = random.one_of(&[1, 2, 2, 3, 3, 3]);
        let servers = (1..=voters + 2).map(ServerId).collect();
        let term_jump = 2;

        let mut events = Events {
            inputs: Generator::new(servers, term_jump, Rng::for_walk(seed, 1)),
            random,
            factors: [1; KINDS.len()],
            applies_slowly: false,
            has_news: false,
        };
        let settings = SingleReplicaSettings {
            config: events.config(voters),
            host: events.host_settings(seed),
            quota: events.random.one_of(&[Quota::TINY, Quota::DEFAULT]),
        };
        (settings, events)
    }

    fn config(&mut self, voters: u64) -> Config {
        let config = if self.one_in(10) {
            Ok(Config::joining(ME))
        } else {
            Config::new(ME, Voters::new((1..=voters).map(ServerId)))
        };
        let limits = Limits {
            chunk_bytes: self.random.one_of(&[50, 5000]),
            kept_bytes: 100,
            ..Limits::default()
        };
        let config = config.and_then(|config| config.with_limits(limits));
        config
            .expect("the settings are valid")
            .with(self.features())
    }

    fn features(&mut self) -> Features {
        let modes = [ReadMode::Log, ReadMode::Index, ReadMode::Lease(LONG_LEASE)];
        Features {
            pre_vote: !self.one_in(4),
            check_quorum: self.one_in(2),
            disregard_votes: self.one_in(4),
            reads: self.random.one_of(&modes),
        }
    }

    fn host_settings(&mut self, seed: u64) -> HostSettings {
        let policies = [
            None,
            Some(Compaction::Entries(4)),
            Some(Compaction::Bytes(1000)),
        ];
        let replica = Settings {
            timing: Timing::new(Span(ELECTION / 10), Span(ELECTION)).expect("the timing is valid"),
            seed,
            disk_io: if self.one_in(8) {
                DiskIo::Inline
            } else {
                DiskIo::Parallel
            },
            compaction: self.random.one_of(&policies),
        };
        let limits = ReplicaLimits {
            wait: Span(self.random.one_of(&[3, 30]) * ELECTION),
            uncommitted: self.random.one_of(&[4, 20]),
            ..ReplicaLimits::default()
        };
        HostSettings {
            replica,
            limits,
            sessions_max: NonZeroUsize::MIN.saturating_add(self.random.below(4)),
            segment_bytes: self.random.one_of(&[512, 1024, 4096]),
            address: address_of(ME),
            listed: Vec::new(),
            founding_id: Some(FoundingId(seed)),
        }
    }

    /// Makes some kinds of event rare and others frequent. For example, jobs pile up only while their thread is slow.
    pub fn begin_phase(&mut self) {
        self.inputs.begin_walk();
        self.applies_slowly = self.one_in(4);
        for factor in &mut self.factors {
            *factor = self.random.one_of(&[1, 8, 8, 16]);
        }
        // Without messages, little else can happen.
        self.factors[0] = 8;
    }

    /// Returns an event that can happen to the replica now.
    pub fn next(&mut self, single: &SingleReplica) -> Event {
        if self.has_news && self.one_in(2) {
            self.has_news = false;
            let applied_max = if self.applies_slowly {
                self.random.one_of(&[0, 0, 1])
            } else {
                usize::MAX
            };
            return Event::Turn(applied_max);
        }

        self.has_news = true;
        loop {
            let weights = KINDS
                .iter()
                .zip(self.factors)
                .map(|((weight, _), factor)| weight * factor);
            let (_, draw) = KINDS[self.random.weighted_index(weights).unwrap_or_default()];
            if let Some(event) = draw(self, single) {
                return event;
            }
        }
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.random.below(count) == 0
    }

    fn bits(&mut self) -> usize {
        self.random.below(1 << 31)
    }
}

/// Events of peers and clients.
impl Events {
    /// Draws an input for the core, and gives it the form and the contents that a replica expects.
    fn input(&mut self, single: &SingleReplica) -> Event {
        let raft = single.replica().raft();
        match self.inputs.input(raft) {
            Input::Transfer(to) => Event::Request(Request::Transfer(to)),
            Input::Reconfigure(change) => Event::Request(match change {
                Change::AddLearner(server) => Request::Add(server, address_of(server)),
                Change::Remove(server) if self.one_in(2) => Request::ForceRemoval(server),
                Change::PromoteAfterRound { learner, .. } => {
                    Request::Change(Change::Promote(learner))
                }
                // The API cannot change several servers at once, so a request without any effect takes its place.
                Change::To(_) => Request::GetStale("".into()),
                change => Request::Change(change),
            }),
            Input::Receive {
                from,
                message:
                    Message {
                        term,
                        body: Body::InstallSnapshot(chunk),
                    },
            } => self.chunk(raft, from, term, chunk),
            Input::Receive { from, mut message } => {
                if let Body::AppendEntries { entries, .. } = &mut message.body {
                    for entry in entries {
                        self.fill(&mut entry.payload, single);
                    }
                }
                Event::Input(Input::Receive { from, message })
            }
            timeout => Event::Input(timeout),
        }
    }

    /// Returns whether to keep a configuration that was drawn. In a long walk, too many changes would leave the replica
    /// outside of the cluster most of the time, where it never leads.
    fn keeps_change(&mut self, raft: &Raft) -> bool {
        !raft.membership().voters().contains(ME) || self.one_in(3)
    }

    /// Replaces most payloads by real commands.
    fn fill(&mut self, payload: &mut Payload, single: &SingleReplica) {
        let is_kept = match payload {
            Payload::Membership(_) => self.keeps_change(single.replica().raft()),
            _ => self.one_in(8),
        };
        if is_kept {
            return;
        }

        let server = ServerId(self.random.one_of(&[2, 3, 4]));
        let command = match self.random.below(16) {
            0 => Command::Prepare(MemberChange::Add(server, address_of(server))),
            1 => Command::Prepare(MemberChange::Remove(server)),
            2 => Command::Found(FoundingId(self.bits() as u64)),
            _ => self.command(single.replica().store()),
        };
        *payload = Payload::Command(command.encode());
    }

    /// Returns a chunk that mostly continues the transfer in progress, if it is of the same snapshot.
    fn chunk(&mut self, raft: &Raft, from: ServerId, term: Term, mut header: Chunk) -> Event {
        if let Some(incoming) = raft.incoming()
            && incoming.last == header.last
            && !self.one_in(8)
        {
            header.offset = incoming.received;
        }
        if !self.keeps_change(raft) {
            header.membership = raft.membership().clone().into();
        }
        Event::Chunk(ArrivingChunk {
            from,
            term,
            header,
            bytes_max: self.random.one_of(&[0, 10, 100, 9000, 9000, 9000]),
            is_damaged: self.one_in(16),
        })
    }

    fn request(&mut self, single: &SingleReplica) -> Option<Event> {
        if !single.replica().raft().is_leader() && !self.one_in(20) {
            return None;
        }
        Some(Event::Request(match self.random.below(12) {
            0 => Request::GetStale(key(&mut self.random)),
            1..=3 => Request::Get(key(&mut self.random)),
            _ => Request::Execute(self.command(single.replica().store())),
        }))
    }

    /// Returns the command of a client. It is mostly in an open session, where it may be a retry.
    fn command(&mut self, store: &Store) -> Command {
        if self.one_in(8) {
            return Command::Open;
        }
        let ids = (1..=store.applied().index.0).map(|index| store.session_opened_at(Index(index)));
        let sessions: Vec<_> = ids.filter(|session| store.is_open(*session)).collect();
        if sessions.is_empty() || self.one_in(3) {
            return Command::Execute {
                request: None,
                operation: operation(&mut self.random),
            };
        }

        let session = self.random.one_of(&sessions);
        let unanswered = store.applied().index.0 / 8;
        let sequence = unanswered + self.random.one_of(&[0, 1, 2]);
        Command::Execute {
            request: Some(InSession {
                session,
                sequence: Sequence(sequence),
                unanswered: Sequence(unanswered),
            }),
            // A retry has the same operation as the first attempt.
            operation: operation(&mut Rng::for_walk(session.0.0, sequence)),
        }
    }
}

/// Events of the machine.
impl Events {
    fn work(&mut self, single: &SingleReplica, thread: Thread) -> Option<Event> {
        let one_in = if thread == Thread::Files { 8 } else { 30 };
        let event = if self.one_in(one_in) {
            Event::WorkOnFullDisk(thread)
        } else {
            Event::Work(thread)
        };
        single.has_job(thread).then_some(event)
    }

    fn wait(&mut self) -> Event {
        let tenths = self.random.one_of(&[1, 1, 5, 10, 20, 30, 100]);
        Event::Wait(Span(tenths * ELECTION / 10))
    }

    fn restart(&mut self) -> Event {
        let survivors = self.bits();
        Event::Restart {
            operations: self.disk_operations(),
            power_cut: self.random.one_of(&[None, Some(0), Some(survivors)]),
            features: self.features(),
        }
    }

    fn fault(&mut self) -> Event {
        let fault = self.random.one_of(&[Fault::Error, Fault::Full]);
        Event::Fault(1 + self.disk_operations(), fault)
    }

    /// Returns a number of disk operations. An append has two, and a checkpoint up to a dozen.
    fn disk_operations(&mut self) -> u64 {
        let limit = self.random.one_of(&[3, 16]);
        self.random.below(limit) as u64
    }

    fn inspection(&mut self) -> Event {
        let kinds = [Damage::Bit, Damage::Bit, Damage::Zeros, Damage::LastSegment];
        Event::Inspect(self.random.one_of(&kinds), self.bits())
    }
}

fn report(single: &SingleReplica, thread: Thread) -> Option<Event> {
    single.next_result(thread).map(|_| Event::Report(thread))
}

fn key(random: &mut Rng) -> Bytes {
    random.one_of(&["0", "1", "2", "3"]).into()
}

/// Returns an operation. Three of its longest values exceed the tiny quota.
fn operation(random: &mut Rng) -> Operation {
    let key = key(random);
    let length = random.one_of(&[0, 1, 1, 200, 700]);
    let value = Bytes(vec![random.one_of(b"ab"); length].into());
    match random.below(6) {
        0 => Operation::Delete { key },
        1 => Operation::CompareAndSwap {
            key,
            expected: None,
            value: Some(value),
        },
        _ => Operation::Put { key, value },
    }
}
