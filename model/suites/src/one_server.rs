//! Checks of one real server, without a cluster around it.
//!
//! Most rules of Raft say what a single server may do in a single step. To test them, the other servers need not be
//! simulated: the server gets any well-formed input, also those that no correct peer would send. It then reaches in
//! a few steps what takes a whole cluster dozens of them.
//!
//! | module | inputs | features | what is checked |
//! |---|---|---|---|
//! | [`sample`] | a sample, guided by what has not been seen yet | all together | every property of one server |
//! | [`rows`] | all, within small bounds | few at a time | the proof obligations, and the fields |
//! | [`bursts`] | a sample, at the sizes of production | as in production | the proof obligations, and the fields |
//!
//! The session table is sampled on its own. One more check has two servers, and needs no search either: [`LongLogs`].

pub mod bursts;
mod calm;
mod duties;
mod event;
mod group;
mod host;
mod inputs;
mod properties;
pub mod rows;
pub mod sample;
mod sessions;
mod symmetry;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use raftlab_actors::LongLogs;
use raftlab_common::format::grouped;
use raftlab_common::{Failure, Verdict};
use raftlab_core::{Config, Features, Lease, Limits, Raft, ReadMode, Rule, ServerId, Span};
use raftlab_engine::{Growth, catch_panic, located_panic_message};
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::bursts::BurstViolation;
pub use self::event::{Event, describe_features};
use self::host::Host;
pub use self::host::{Broken, StepDetails};
use self::rows::ServerBounds;
use self::sample::Campaign;
use crate::catalogue::Tier;
use crate::search::Plan;

/// The server under test.
const ME: ServerId = ServerId(1);

/// Distance between numbers that look equal if they are cut to 32 bits or fewer, or are used to select a bit.
const FAR: u64 = 1 << 32;

/// Minimum election timeout of a server that has deadlines, in microseconds.
const ELECTION: u64 = 1_000_000;

/// Lease with which a server starts, and a shorter one with which it can restart.
const LEASES: [Lease; 2] = [
    Lease {
        promise: Span(4),
        drift: Span(1),
    },
    Lease {
        promise: Span(2),
        drift: Span(1),
    },
];

/// Features with which `raftlab-server` starts if it gets no options. A test in `raftlab-judge` keeps them up to date.
pub const SHIPPED_FEATURES: Features = Features {
    pre_vote: true,
    check_quorum: true,
    disregard_votes: false,
    reads: ReadMode::Index,
};

/// Returns the limits of `raftlab-server`. The same test keeps them up to date.
pub fn shipped_limits() -> Limits {
    Limits {
        message_bytes: 32_000,
        chunk_bytes: 64_000,
        ..Limits::default()
    }
}

/// A function that says whether a check must stop, after this many steps or cases.
type MustStop<'a> = &'a dyn Fn(u64) -> bool;

/// One of the checks that need no cluster. Each runs on one thread.
#[derive(Clone, Copy, Debug)]
pub enum ServerCheck {
    /// Guided random inputs, with all features on.
    Sample(Campaign),
    /// Every input, within the bounds of a row.
    Exhaustive(ServerBounds),
    /// This many walks with long bursts of inputs.
    Bursts(u64),
    /// Every case of [`LongLogs`].
    LongLogs,
    /// Random clients of one session table.
    Sessions,
}

/// Result of a [`ServerCheck`].
#[derive(Debug)]
pub struct ServerResult {
    /// The check.
    pub check: ServerCheck,
    /// Number of checked steps in a sample, of distinct states in a row, or of cases with long logs.
    pub count: u64,
    /// Duration of the check.
    pub elapsed: Duration,
    /// The way in which it has ended.
    pub ending: Ending,
}

/// End of a [`ServerCheck`].
#[derive(Debug)]
pub enum Ending {
    /// The check has done all that it was meant to, without a violation.
    Passed,
    /// A limit or an interrupt has stopped it.
    Stopped,
    /// The search found far more states than its bounds explain, and these fields kept growing.
    Endless(Vec<Growth>),
    /// The check has never reached this situation, so it proves little.
    Missed(&'static str),
    /// The last of these steps is a violation.
    Steps(Box<StepsViolation>),
    /// A step within a burst is a violation.
    Burst(Box<BurstViolation>),
    /// The case with this description is a violation.
    Case(String, Broken),
}

/// An execution of one server whose last step breaks something, or panics.
#[derive(Debug)]
pub struct StepsViolation {
    /// Settings with which the server has started.
    pub config: Arc<Config>,
    /// Each event, with the core after it. A step that panics leaves the core as it was.
    pub steps: Vec<(Event, Raft)>,
    /// Effects of the last step.
    pub last_step: StepDetails,
    /// Properties, obligations and premises that the last step breaks.
    pub broken: Vec<Broken>,
}

impl ServerCheck {
    /// Returns the checks of a tier, those that find most for their time first.
    pub fn all(tier: Tier) -> Vec<ServerCheck> {
        let (rows, walks) = match tier {
            Tier::Quick => (rows::QUICK, 12),
            Tier::Deep => (rows::DEEP, 120),
        };

        let mut checks: Vec<_> = Campaign::all(tier).map(ServerCheck::Sample).collect();
        if tier == Tier::Quick {
            checks.extend([ServerCheck::Sessions, ServerCheck::LongLogs]);
        }
        checks.extend(rows.iter().copied().map(ServerCheck::Exhaustive));
        checks.push(ServerCheck::Bursts(walks));
        checks
    }

    /// Runs the check, optionally with a disabled rule of the core. It obeys the plan's timeout and interrupt. The limit
    /// on states also limits the steps of a sample.
    ///
    /// # Errors
    ///
    /// Fails if the engine has a bug.
    pub fn run(self, without: Option<Rule>, plan: &Plan) -> Result<ServerResult, Failure> {
        let start = Instant::now();
        let must_stop =
            |count| plan.must_stop(start) || plan.max_states.is_some_and(|max| count >= max);

        let (count, ending) = match self {
            ServerCheck::Sample(campaign) => campaign.run(without, &must_stop),
            ServerCheck::Exhaustive(row) => row.search(without, plan)?,
            ServerCheck::Bursts(walks) => bursts::run(walks, without, &must_stop),
            ServerCheck::LongLogs => check_long_logs(without, &must_stop),
            ServerCheck::Sessions => sessions::run(&must_stop),
        };
        Ok(ServerResult {
            check: self,
            count,
            elapsed: start.elapsed(),
            ending,
        })
    }
}

/// Returns whether a value is the same after it was written and read again, in the binary format of the servers and in
/// JSON. The two take different paths through serde.
fn survives_saving<T: Serialize + DeserializeOwned + PartialEq>(value: &T) -> bool {
    let through_postcard = || postcard::from_bytes(&postcard::to_stdvec(value).ok()?).ok();
    let through_json = || serde_json::from_slice(&serde_json::to_vec(value).ok()?).ok();

    let copies: [Option<T>; 2] = [through_postcard(), through_json()];
    copies.iter().all(|copy| copy.as_ref() == Some(value))
}

fn check_long_logs(without: Option<Rule>, must_stop: MustStop) -> (u64, Ending) {
    let mut count = 0;
    for case in LongLogs::all() {
        if must_stop(count) {
            return (count, Ending::Stopped);
        }
        count += 1;
        if let Err(why) = case.check(without) {
            let name = LongLogs::PROPERTY;
            return (count, Ending::Case(case.to_string(), Broken { name, why }));
        }
    }
    (count, Ending::Passed)
}

impl ServerResult {
    /// Returns the verdict.
    pub fn verdict(&self) -> Verdict {
        match self.ending {
            Ending::Passed => Verdict::Verified,
            Ending::Stopped | Ending::Endless(_) => Verdict::Incomplete,
            Ending::Missed(_) => Verdict::Vacuous,
            Ending::Steps(_) | Ending::Burst(_) | Ending::Case(..) => Verdict::Violated,
        }
    }

    /// Returns the names of the properties, obligations and premises that are broken.
    pub fn broken(&self) -> Vec<&'static str> {
        let broken = match &self.ending {
            Ending::Steps(violation) => &violation.broken,
            Ending::Burst(violation) => &violation.broken,
            Ending::Case(_, broken) => return vec![broken.name],
            Ending::Passed | Ending::Stopped | Ending::Endless(_) | Ending::Missed(_) => {
                return Vec::new();
            }
        };
        broken.iter().map(|broken| broken.name).collect()
    }
}

impl StepsViolation {
    /// Gives a server these events, up to the first that breaks something. Returns `None` if none does. Events that
    /// have no effect are left out.
    fn replay(mut host: Host, events: &[Event]) -> Option<StepsViolation> {
        let config = Arc::new(host.raft().config().clone());
        let mut steps = Vec::new();

        for event in events {
            let Some(next) = host.after_or_panic(event) else {
                continue;
            };
            steps.push((event.clone(), next.raft().clone()));

            if !next.broken.is_empty() {
                let details = catch_panic(|| host.details(event, &next));
                return Some(StepsViolation {
                    config,
                    steps,
                    last_step: details.unwrap_or_default(),
                    broken: next.broken,
                });
            }
            host = next;
        }
        None
    }
}

impl Host {
    /// Returns the server after an event, as [`Host::after`] does. A panic leaves it as it was, and counts as broken.
    fn after_or_panic(&self, event: &Event) -> Option<Host> {
        catch_panic(|| self.after(event)).unwrap_or_else(|panic| {
            let mut host = self.clone();
            host.broken = vec![Broken::panic(located_panic_message(&*panic))];
            Some(host)
        })
    }
}

impl fmt::Display for ServerCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ServerCheck::Sample(campaign) => write!(f, "sampled: all features · {campaign}"),
            ServerCheck::Exhaustive(row) => write!(f, "{row}"),
            ServerCheck::Bursts(_) => write!(
                f,
                "sampled: {} voters · bursts of {} inputs",
                bursts::VOTERS_MAX,
                grouped(bursts::INPUTS_MAX)
            ),
            ServerCheck::LongLogs => f.write_str("sampled: a leader repairs a long log"),
            ServerCheck::Sessions => f.write_str("sampled: the session table"),
        }
    }
}
