//! Random events for one server: those of its host, and the inputs that each feature's specification draws.

use raftlab_actors::{DrawInput, INPUT_KINDS, InputGenerator, RoleWeights};
use raftlab_common::panics::catch_panic;
use raftlab_common::random::Rng;
use raftlab_core::{Features, Index, Input, Raft, ReadId, ReadMode, Role, ServerId, Time};

use crate::driver_checks::{LOADING_MAX, STUCK_AFTER};
use crate::host::{Host, reference};
use crate::{ELECTION, Event, FAR, LEASES};

/// One in this many events is a group, of at most that many events.
const GROUP_EVERY: usize = 16;
const GROUP_MAX: usize = 5;

/// A function that draws an event. It returns `None` if no such event is possible now.
#[derive(Clone, Copy, Debug)]
enum Draw {
    /// The event involves the host's disk, clock or clients.
    ForHost(fn(&mut Generator, &Host) -> Option<Event>),
    /// The event is an input that suits a core under any host.
    ForCore(DrawInput),
}

/// The kinds of event besides [`INPUT_KINDS`].
// A table, which is easier to read with one row in each line.
#[rustfmt::skip]
const HOST_KINDS: [(RoleWeights, Draw); 10] = [
    ([30, 30, 40, 30], Draw::ForHost(|_, host| host.is_writing().then_some(Event::Sync))),
    ([20, 20, 10, 10], Draw::ForHost(Generator::store)),
    ([4, 2, 2, 2], Draw::ForHost(Generator::crash)),
    ([20, 4, 4, 16], Draw::ForCore(InputGenerator::timeout)),
    ([6, 6, 6, 8], Draw::ForHost(Generator::compaction)),
    ([2, 1, 1, 2], Draw::ForHost(|_, host| host.is_saving().then_some(Event::FailToSave))),
    ([0, 0, 0, 7], Draw::ForHost(Generator::passing_time)),
    ([0, 0, 0, 5], Draw::ForHost(|_, _| Some(Event::Settle))),
    ([1, 1, 1, 10], Draw::ForHost(|generator, _| Some(Event::Input(Input::Propose(generator.inputs.command()))))),
    ([1, 1, 1, 12], Draw::ForHost(|_, host| read(host))),
];

/// Returns all kinds of event.
fn kinds() -> impl Iterator<Item = (RoleWeights, Draw)> {
    let inputs = INPUT_KINDS
        .iter()
        .map(|(weights, draw)| (*weights, Draw::ForCore(*draw)));
    HOST_KINDS.into_iter().chain(inputs)
}

/// A source of random events.
#[derive(Debug)]
pub struct Generator {
    inputs: InputGenerator,
    /// Each kind of event, with the factor for its weights during this walk.
    kinds: Vec<(RoleWeights, Draw, usize)>,
}

impl Generator {
    /// Creates a generator of events that involve `servers`. Terms and rounds sometimes leap by `jump`.
    pub fn new(servers: Vec<ServerId>, jump: u64, random: Rng) -> Generator {
        Generator {
            inputs: InputGenerator {
                servers,
                jump,
                random,
            },
            kinds: kinds().map(|(weights, draw)| (weights, draw, 1)).collect(),
        }
    }

    /// Makes some kinds of event rare and others frequent, so that the walks differ (swarm testing). For example, a
    /// queue grows only in a walk whose disk is slow.
    pub fn begin_walk(&mut self) {
        for (.., factor) in &mut self.kinds {
            *factor = self.inputs.random.one_of(&[1, 8, 8, 32]);
        }
    }

    /// Returns an event that can happen to the server now. It may have no effect.
    pub(super) fn event(&mut self, host: &Host) -> Event {
        loop {
            let event = if self.inputs.one_in(GROUP_EVERY) {
                self.group(host)
            } else {
                let kind = self.kind(host.raft());
                self.draw(kind, host)
            };
            if let Some(event) = event {
                return event;
            }
        }
    }

    /// Returns a message, a timeout or an operator's request for `raft`. This is for a host with its own disk and clients.
    pub fn input(&mut self, raft: &Raft) -> Input {
        loop {
            if let Draw::ForCore(draw) = self.kind(raft)
                && let Some(input) = draw(&mut self.inputs, raft)
            {
                return input;
            }
        }
    }

    fn draw(&mut self, kind: Draw, host: &Host) -> Option<Event> {
        match kind {
            Draw::ForHost(draw) => draw(self, host),
            Draw::ForCore(draw) => draw(&mut self.inputs, host.raft()).map(Event::Input),
        }
    }

    fn kind(&mut self, raft: &Raft) -> Draw {
        let role = match raft.role() {
            Role::Follower { .. } => 0,
            Role::PreCandidate { .. } => 1,
            Role::Candidate { .. } => 2,
            Role::Leader { .. } => 3,
        };

        let weights = self
            .kinds
            .iter()
            .map(|(weights, _, factor)| weights[role] * factor);
        let chosen = self
            .inputs
            .random
            .weighted_index(weights)
            .unwrap_or_default();
        self.kinds[chosen].1
    }
}

/// Events of the host.
impl Generator {
    fn store(&mut self, host: &Host) -> Option<Event> {
        host.chunks().first()?;
        Some(if self.inputs.one_in(8) {
            Event::FailToStore
        } else {
            Event::Store
        })
    }

    #[expect(clippy::unnecessary_wraps, reason = "all kinds have one signature")]
    fn crash(&mut self, host: &Host) -> Option<Event> {
        if !self.inputs.one_in(3) {
            return Some(Event::Crash {
                written: self.inputs.random.below(host.pending().count().min(3) + 1),
                keeps_applied: self.inputs.one_in(3),
            });
        }

        let [long, short] = LEASES.map(ReadMode::Lease);
        let modes = [ReadMode::Log, ReadMode::Index, long, long, short];
        Some(Event::RestartWith(Features {
            pre_vote: self.inputs.one_in(2),
            check_quorum: self.inputs.one_in(2),
            disregard_votes: self.inputs.one_in(2),
            reads: self.inputs.random.one_of(&modes),
        }))
    }

    /// Reports a snapshot of applied entries. A newer snapshot may have overtaken it.
    fn compaction(&mut self, host: &Host) -> Option<Event> {
        let applied = host.applied().0;
        let through = Index(applied.checked_sub(self.inputs.random.one_of(&[0, 0, 0, 1, 2]))?);
        (through > Index(0)).then(|| {
            Event::Input(Input::Compact {
                through,
                length: self.inputs.random.one_of(&[0, 1, 3, 3, 6, 3000]),
                reference: reference(through),
            })
        })
    }

    #[expect(clippy::unnecessary_wraps, reason = "all kinds have one signature")]
    fn passing_time(&mut self, host: &Host) -> Option<Event> {
        if self.inputs.jump == FAR && self.inputs.one_in(4) {
            return Some(Event::SkipRounds);
        }

        // A lease lasts for a few ticks of the clock, and the driver's patience for some election timeouts.
        let pause = if self.inputs.one_in(4) {
            self.inputs.random.one_of(&[1, 3, LOADING_MAX, STUCK_AFTER]) * ELECTION
        } else {
            self.inputs.random.one_of(&[1, 1, 2, 3])
        };
        Some(Event::WaitUntil(Time(host.now().0 + pause)))
    }

    /// Returns some events, each of which suits the server as the earlier ones leave it.
    fn group(&mut self, host: &Host) -> Option<Event> {
        let mut ahead = host.clone();
        let mut events = Vec::new();
        let mut kind = self.kind(host.raft());

        for _ in 0..GROUP_MAX {
            // Events of one kind have the effects that the driver joins.
            if self.inputs.one_in(2) {
                kind = self.kind(ahead.raft());
            }
            if let Some(event) = self.draw(kind, &ahead)
                && let Some(input) = ahead.input_of(&event)
            {
                events.push(event);
                // A panic is reported when the group is tested.
                if catch_panic(|| ahead.feed(&input, |_, _| {})).is_err() {
                    break;
                }
            }
        }
        (!events.is_empty()).then_some(Event::Group(events))
    }
}

/// Returns a read with the lowest id that no waiting read has.
fn read(host: &Host) -> Option<Event> {
    let unused = (1..=u64::MAX).map(ReadId).find(|id| !host.has_read(*id))?;
    Some(Event::Input(Input::Read(unused)))
}
