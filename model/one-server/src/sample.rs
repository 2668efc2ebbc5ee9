//! Samples the executions of one server with all features on, guided by what has not been seen yet.
//!
//! **Problem.** With pre-vote, leases, membership changes, snapshots and a slow disk all at once, even one server has
//! too many states to visit. Plain random inputs do not help: they mostly repeat the common situations, and a bug that
//! needs four features at once stays hidden.
//!
//! **Idea.** A state is summed up by some thirty *traits*, such as its role, or whether a chunk waits for the disk. A
//! state is *new* if it has three values of traits that no earlier state had together. New states are kept, and each
//! short random walk starts from one of them. So a rare situation need be reached only once, and is then explored as
//! much as a common one. This is novelty search of width 3 (Lipovetzky and Geffner, ECAI 2012), with the archive of
//! Go-Explore (Ecoffet et al., 2019).
//!
//! **Example.** One walk leaves a chunk waiting at a follower. A later walk starts there, and begins a pre-vote. That is
//! new, too, so further walks try what can happen to a pre-candidate with a waiting chunk.
//!
//! The seeds are fixed, so every run takes the same steps.

pub(super) mod bursts;
mod events;
mod traits;

use std::fmt;
use std::sync::Arc;

use raftlab_actors::{Allowed, MessageKinds};
use raftlab_common::format::grouped;
use raftlab_common::random::Rng;
use raftlab_core::{
    Compaction, Config, DiskIo, Entry, Features, Input, Lease, Limits, Options, Raft, ReadMode,
    Rule, ServerId, Span, Timer, Timing, Voters,
};

use self::bursts::{Burst, INPUTS_MAX, VOTERS_MAX};
pub use self::events::Generator;
use self::traits::Seen;
use super::host::Host;
use super::shrink::simplified;
use super::{
    ELECTION, Ending, Event, FAR, LEASES, ME, MustStop, SHIPPED_FEATURES, StepsViolation, Tier,
    shipped_limits,
};

/// Number of events in one walk.
const WALK_LENGTH: u64 = 12;

/// Greatest depth of a kept state. Deeper states have longer logs, which cost time and show nothing new.
const DEPTH_MAX: usize = 100;

/// Number and length of the short campaigns that look for a simpler example of a violation.
const RETRIES: usize = 32;
const RETRY_STEPS: u64 = 8_000;

/// Number of single events that take about as long as one burst.
const STEPS_PER_BURST: u64 = 3_125;

/// Situations that a campaign with single events, and one with bursts, must reach.
pub(super) const WITNESS: &str = "a leader with a snapshot commits a membership change";
pub(super) const BURSTS_WITNESS: &str = "the longest burst is committed";

/// A lease whose promise outlasts any election timeout, and so decides when a follower may vote again.
pub const LONG_LEASE: Lease = Lease {
    promise: Span(3 * ELECTION),
    drift: Span(1),
};

/// Situation that a campaign with the [`LONG_LEASE`] must reach, too.
pub const PROMISE_WITNESS: &str = "a promise from before a restart decides a timer";

/// One run of the sampler: the settings with which the server starts, and the effort.
#[derive(Clone, Copy, Debug)]
pub struct Campaign {
    /// Number of voters at the start.
    voters: u64,
    variant: Variant,
    /// Way to read at the start. A restart can change it, and can turn any feature off.
    reads: ReadMode,
    /// Number of events to try.
    steps: u64,
    seed: u64,
}

/// Setting that no restart changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Variant {
    /// Messages, windows and the entries behind a snapshot have room for two or three entries.
    SmallLimits,
    /// The limits are those of `raftlab-server`.
    ShippedLimits,
    /// Small limits, and the server starts without a configuration.
    Joining,
    /// Small limits, and ids that are 2^32 apart. Terms and rounds can also jump by that much.
    LargeNumbers,
    /// Small limits, and a simpler host: it waits for each write, and compacts after a number of entries.
    InlineWrites,
    /// The settings of production, and each event is a whole [`Burst`]. Only the obligations and the fields are checked,
    /// because the other properties take too long with so many entries.
    Bursts,
}

/// A state that was new when a walk reached it.
struct Kept {
    host: Box<Host>,
    /// Position of the state from which that walk started. `None` for the initial state.
    parent: Option<usize>,
    /// Events that lead here from the parent.
    events: Vec<Event>,
    /// Number of events that lead here from the initial state.
    depth: usize,
    /// Number of walks that have started here.
    walks: u32,
}

impl Campaign {
    /// Returns the campaigns of a tier. The deep tier has other seeds, and ten times the steps.
    pub(super) fn all(tier: Tier) -> impl Iterator<Item = Campaign> {
        let lease = ReadMode::Lease(LEASES[0]);
        let settings = [
            (3, Variant::SmallLimits, lease),
            (2, Variant::SmallLimits, ReadMode::Index),
            (3, Variant::ShippedLimits, ReadMode::Index),
            (1, Variant::SmallLimits, lease),
            (4, Variant::SmallLimits, ReadMode::Lease(LONG_LEASE)),
            (2, Variant::Joining, ReadMode::Log),
            (5, Variant::LargeNumbers, ReadMode::Index),
            (3, Variant::InlineWrites, ReadMode::Log),
            (3, Variant::Bursts, ReadMode::Index),
            (6, Variant::Bursts, ReadMode::Log),
            (19, Variant::Bursts, lease),
            (VOTERS_MAX, Variant::Bursts, ReadMode::Index),
        ];
        let (steps, first_seed) = match tier {
            Tier::Quick => (150_000, 0),
            Tier::Deep => (1_500_000, 100),
        };

        let campaign = move |(seed, (voters, variant, reads))| Campaign {
            voters,
            variant,
            reads,
            steps: if variant == Variant::Bursts {
                steps / STEPS_PER_BURST
            } else {
                steps
            },
            seed,
        };
        (first_seed..).zip(settings).map(campaign)
    }

    /// Takes the walks, optionally with a disabled rule of the core. Returns the number of checked steps, and adds to
    /// the kinds of message that were `drawn`.
    pub(super) fn run(
        self,
        without: Option<Rule>,
        allowed: &Allowed,
        must_stop: MustStop,
        drawn: &mut MessageKinds,
    ) -> (u64, Ending) {
        let mut note = |_: &Host, event: &Event| {
            if let Event::Input(Input::Receive { message, .. }) = event {
                drawn.insert(message.body.name());
            }
        };
        let start = |campaign: Campaign| campaign.start(without).allowing(allowed);
        let (steps, ending) = self.explore(start(self), DEPTH_MAX, must_stop, &mut note);
        let mut best = match ending {
            Ending::Steps(violation) => violation,
            Ending::Missed(witness) if allowed.excuses(witness) => return (steps, Ending::Passed),
            _ => return (steps, ending),
        };

        // Removing events does not make a violation simple if it has come about in a roundabout way. So short campaigns
        // with all kinds of settings look for the same violation near the start.
        let name = best.broken()[0].name;
        let with_single_events: Vec<_> = Campaign::all(Tier::Quick)
            .filter(|campaign| campaign.variant != Variant::Bursts)
            .collect();
        for (seed, campaign) in (0..).zip(with_single_events.iter().cycle().take(RETRIES)) {
            let retry = Campaign {
                steps: RETRY_STEPS,
                seed,
                ..*campaign
            };
            if let (_, Ending::Steps(other)) =
                retry.explore(start(retry), best.length(), must_stop, &mut |_, _| {})
                && other.broken()[0].name == name
                && other.complexity() < best.complexity()
            {
                best = other;
            }
        }
        (steps, Ending::Steps(best))
    }

    /// Takes the first `steps` of the walks, and shows `observer` each single input that the core gets.
    pub fn show_inputs(self, steps: u64, observer: &mut dyn FnMut(Input)) {
        let mut observe = |host: &Host, event: &Event| {
            if let Some(input) = host.clone().input_of(event) {
                observer(input);
            }
        };
        if self.variant != Variant::Bursts {
            self.explore(
                self.start(None),
                DEPTH_MAX,
                &|taken| taken >= steps,
                &mut observe,
            );
        }
    }

    /// Returns the server with which all walks begin.
    fn start(self, without: Option<Rule>) -> Host {
        let config = Arc::new(without.into_iter().fold(self.config(), Config::without));
        match self.variant {
            Variant::Bursts => Host::new(&config),
            _ => Host::with_all_properties(&config, self.options()),
        }
    }

    /// Takes walks from states that are at most `depth_max` events away from the `start`, until one finds a violation.
    /// Returns the number of steps taken, and the outcome.
    ///
    /// Each short random walk starts from a state in the archive. A state is archived if it has a new combination of
    /// traits, which are coarse facts about the server's role, log, disk and so on. So a rare situation is explored as
    /// much as a common one.
    fn explore(
        self,
        start: Host,
        depth_max: usize,
        must_stop: MustStop,
        observer: &mut dyn FnMut(&Host, &Event),
    ) -> (u64, Ending) {
        // Starting the server is checked too, so there can be a violation without any event.
        if let Some(violation) = StepsViolation::replay(start.clone(), &[]) {
            return (0, Ending::Steps(violation.into()));
        }

        // `generator` draws events from stream 0 of the seed. All other random choices use stream 1.
        let mut generator = self.generator();
        let mut random = Rng::for_walk(self.seed, 1);
        let mut seen = Seen::new();
        let mut archive = vec![Kept {
            host: start.clone().into(),
            parent: None,
            events: Vec::new(),
            depth: 0,
            walks: 0,
        }];

        let mut steps = 0;
        while steps < self.steps {
            if must_stop(steps) {
                return (steps, Ending::Stopped);
            }

            let mut origin = pick_origin(&mut archive, &mut random);
            // The server of the walk, unless it is still that of its origin.
            let mut latest: Option<Box<Host>> = None;
            let mut events = Vec::new();
            generator.begin_walk();

            for _ in 0..WALK_LENGTH {
                steps += 1;
                let host = latest.as_deref().unwrap_or(&archive[origin].host);
                let event = match self.variant {
                    // A burst is a long series of similar inputs. `steps` gives each burst a unique number.
                    Variant::Bursts => Event::Burst(Burst::draw(host, steps, &mut random)),
                    _ => generator.event(host),
                };
                observer(host, &event);

                // An event that is impossible or has no effect counts as a step, but is left out of the path.
                let Some(next) = host.after_or_panic(&event) else {
                    continue;
                };
                events.push(event);

                // Replay the whole path from the initial state, and simplify the violation. `must_stop` takes the
                // number of steps so far, so passing 0 exempts the simplification from the limit on steps.
                if !next.broken.is_empty() {
                    let path = [path_to(&archive, origin), events].concat();
                    let violation =
                        StepsViolation::replay(start, &path).expect("the core is deterministic");
                    let violation = simplified(violation, &|| must_stop(0));
                    return (steps, Ending::Steps(violation.into()));
                }

                // Archive a state with new traits for later walks. It also becomes the origin of the rest of this walk,
                // so that `events` always holds the events since the last archived state.
                let depth = archive[origin].depth + events.len();
                if depth <= depth_max && seen.insert(host, &next) {
                    archive.push(Kept {
                        host: next,
                        parent: Some(origin),
                        events: std::mem::take(&mut events),
                        depth,
                        walks: 0,
                    });
                    origin = archive.len() - 1;
                    latest = None;
                } else {
                    latest = Some(next);
                }
            }
        }

        (steps, self.ending(&archive))
    }

    /// Returns the ending of a campaign without a violation, which has kept the states in `archive`.
    fn ending(self, archive: &[Kept]) -> Ending {
        let hosts = || archive.iter().map(|kept| &*kept.host);
        let has_long_lease = self.reads == ReadMode::Lease(LONG_LEASE);

        if self.variant == Variant::Bursts {
            let has_long_log = hosts().any(|host| host.raft().commit().0 >= INPUTS_MAX);
            if has_long_log {
                Ending::Passed
            } else {
                Ending::Missed(BURSTS_WITNESS)
            }
        } else if !hosts().any(is_witness) {
            Ending::Missed(WITNESS)
        } else if has_long_lease && !hosts().any(|host| is_promise_witness(host.raft())) {
            Ending::Missed(PROMISE_WITNESS)
        } else {
            Ending::Passed
        }
    }

    fn generator(self) -> Generator {
        let jump = if self.variant == Variant::LargeNumbers {
            FAR
        } else {
            2
        };
        Generator::new(self.servers(), jump, Rng::for_walk(self.seed, 0))
    }

    /// Returns the initial voters, and then two servers that can join. The first is the server under test.
    fn servers(self) -> Vec<ServerId> {
        let distance = if self.variant == Variant::LargeNumbers {
            FAR
        } else {
            1
        };
        let id = |position| ServerId(ME.0 + position * distance);
        (0..self.voters + 2).map(id).collect()
    }

    fn options(self) -> Options {
        let (disk_io, compaction) = if self.variant == Variant::InlineWrites {
            (DiskIo::Inline, Compaction::Entries(3))
        } else {
            (
                DiskIo::Parallel,
                Compaction::Bytes(3 * Entry::OVERHEAD_BYTES),
            )
        };
        let heartbeats_per_election = if self.voters % 2 == 1 { 10 } else { 3 };
        let heartbeat = Span(ELECTION / heartbeats_per_election);
        Options {
            timing: Timing::new(heartbeat, Span(ELECTION)).ok(),
            disk_io,
            compaction: Some(compaction),
            ..Options::default()
        }
    }

    fn config(self) -> Config {
        let features = Features {
            disregard_votes: self.variant != Variant::Bursts,
            reads: self.reads,
            ..SHIPPED_FEATURES
        };

        let entry = Entry::OVERHEAD_BYTES;
        let limits = match self.variant {
            Variant::ShippedLimits => shipped_limits(),
            Variant::Bursts => Limits::default(),
            _ => Limits {
                message_entries: 3,
                message_bytes: 2 * entry + 10,
                chunk_bytes: 1,
                window_bytes_min: 2,
                window_bytes_max: 3 * entry,
                kept_bytes: 3 * entry,
            },
        };

        let mut voters = self.servers();
        voters.truncate(voters.len() - 2);
        let config = match self.variant {
            Variant::Joining => Ok(Config::joining(ME)),
            _ => Config::new(ME, Voters::new(voters)),
        };
        let config = config.and_then(|config| config.with_limits(limits));
        config.expect("the settings are valid").with(features)
    }
}

/// Returns the position of the state from which the next walk starts: the less explored of two random ones.
fn pick_origin(archive: &mut [Kept], random: &mut Rng) -> usize {
    let first = random.below(archive.len());
    let second = random.below(archive.len());
    let origin = if archive[first].walks <= archive[second].walks {
        first
    } else {
        second
    };
    archive[origin].walks += 1;
    origin
}

/// Returns the events that lead from the initial state to a kept one.
fn path_to(archive: &[Kept], position: usize) -> Vec<Event> {
    let ancestors = std::iter::successors(Some(&archive[position]), |kept| {
        kept.parent.map(|parent| &archive[parent])
    });
    let mut pieces: Vec<&[Event]> = ancestors.map(|kept| kept.events.as_slice()).collect();
    pieces.reverse();
    pieces.concat()
}

fn is_witness(host: &Host) -> bool {
    let raft = host.raft();
    let is_own_and_committed =
        |index| index <= raft.commit() && raft.log().term_at(index) == Some(raft.term());
    let has_changed = raft
        .log()
        .changes()
        .any(|(index, _)| is_own_and_committed(index));
    raft.is_leader() && raft.snapshot().is_some() && has_changed
}

/// Returns whether a server waits out the promise of the [`LONG_LEASE`], although it has restarted without that lease.
pub fn is_promise_witness(raft: &Raft) -> bool {
    let has_other_settings = raft.config().features().reads != ReadMode::Lease(LONG_LEASE);
    has_other_settings && raft.promise() == LONG_LEASE.promise && raft.runs(Timer::LeaderContact)
}

impl fmt::Display for Campaign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.voters == 1 { "" } else { "s" };
        let reads = match self.reads {
            ReadMode::Log => "log reads",
            ReadMode::Index => "index reads",
            ReadMode::Lease(_) => "leases",
        };
        let variant = match self.variant {
            Variant::SmallLimits => "",
            Variant::ShippedLimits => " · real limits",
            Variant::Joining => " · joining",
            Variant::LargeNumbers => " · large numbers",
            Variant::InlineWrites => " · inline writes",
            Variant::Bursts => &format!(" · bursts of {}", grouped(INPUTS_MAX)),
        };
        write!(f, "{} voter{plural} · {reads}{variant}", self.voters)
    }
}
