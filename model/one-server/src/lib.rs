//! Checks of one real server, without a cluster around it.
//!
//! Most rules of Raft say what a single server may do in a single step. To test them, the other servers need not be
//! simulated: the server gets any well-formed input, also those that no correct peer would send. It then reaches in
//! a few steps what takes a whole cluster dozens of them.
//!
//! The inputs are a [`sample`], and `host.rs` checks each step. `shrink.rs` simplifies a violation, and `violation.rs`
//! describes it.
//!
//! The session table is sampled on its own. One more check has three servers, and needs no search either: [`LongLogs`].

mod driver_checks;
mod event;
mod group;
mod host;
mod leader_progress;
mod properties;
pub mod sample;
mod sessions;
mod shrink;
mod violation;

use std::any::type_name;
use std::fmt;
use std::hash::Hash;
use std::time::{Duration, Instant};

use raftlab_actors::{Allowed, Bounds, Case, Class, LongLogs, MessageKinds, Property};
use raftlab_common::Verdict;
use raftlab_core::{Features, Lease, Limits, ReadMode, Rule, ServerId, Span};
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::event::Event;
pub use self::host::Broken;
use self::sample::Campaign;
pub use self::violation::StepsViolation;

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

/// Names of all that these checks demand besides the properties and the proof obligations.
pub const NAMES: [&str; 16] = [
    host::WRITES_MATCH_STATE,
    host::EFFECTS_WAIT_FOR_DISK,
    host::APPLY_IN_ORDER,
    host::LEADER_CAN_CRASH,
    host::DISK_SURVIVES_SAVING.0,
    host::FEATURES_KEEP_SETTINGS.0,
    host::WRITES_CANNOT_TEAR.0,
    host::CHUNKS_ARE_PASSED_ON.0,
    driver_checks::SNAPSHOTS_WHEN_DUE,
    driver_checks::CHUNKS_CONTINUE,
    driver_checks::FOLLOWERS_ARE_TRACKED,
    group::NAME,
    leader_progress::NAME,
    sample::WITNESS,
    sample::BURSTS_WITNESS,
    sample::PROMISE_WITNESS,
];

/// A function that says whether a check must stop, after this many steps or cases.
pub type MustStop<'a> = &'a dyn Fn(u64) -> bool;

/// Effort of a run of all checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tier {
    /// Under a minute on two cores for everything.
    #[default]
    Quick,
    /// Larger worlds and longer samples: over ten minutes, and 1.5 GiB.
    Deep,
}

/// One of the checks that need no cluster. Each runs on one thread.
#[derive(Clone, Copy, Debug)]
pub enum ServerCheck {
    /// Guided random inputs, with all features on.
    Sample(Campaign),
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
    /// Number of checked steps in a sample, or of cases with long logs.
    pub count: u64,
    /// Kinds of message that a sample has drawn.
    pub drawn: MessageKinds,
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
    /// The check has never reached this situation, so it proves little.
    Missed(&'static str),
    /// The last of these steps is a violation.
    Steps(Box<StepsViolation>),
    /// A case of the session table or of long logs is a violation.
    Case(CaseViolation),
}

/// A violation that is not one of the core's single steps.
#[derive(Debug)]
pub struct CaseViolation {
    /// Situation at the start, in whole sentences.
    pub setting: String,
    /// Events that lead to the violation, one sentence each.
    pub events: Vec<String>,
    /// The violation.
    pub broken: Broken,
}

impl ServerCheck {
    /// Returns the checks of a tier, those that find most for their time first.
    pub fn all(tier: Tier) -> Vec<ServerCheck> {
        let short: &[_] = match tier {
            Tier::Quick => &[ServerCheck::Sessions, ServerCheck::LongLogs],
            Tier::Deep => &[],
        };
        let campaigns = Campaign::all(tier).map(ServerCheck::Sample);
        short.iter().copied().chain(campaigns).collect()
    }

    /// Runs the check, optionally with a disabled rule of the core, until it ends or `must_stop`.
    pub fn run(
        self,
        without: Option<Rule>,
        allowed: &Allowed,
        must_stop: MustStop,
    ) -> ServerResult {
        let start = Instant::now();
        let mut drawn = MessageKinds::new();
        let (count, ending) = match self {
            ServerCheck::Sample(campaign) => campaign.run(without, allowed, must_stop, &mut drawn),
            ServerCheck::LongLogs => check_long_logs(without, allowed, must_stop),
            ServerCheck::Sessions => sessions::run(allowed, must_stop),
        };
        ServerResult {
            check: self,
            count,
            drawn,
            elapsed: start.elapsed(),
            ending,
        }
    }
}

/// Returns whether a value is the same after it was written and read again, in the binary format of the servers and in
/// JSON. The two take different paths through serde.
fn survives_saving<T: Serialize + DeserializeOwned + PartialEq + Hash>(value: &T) -> bool {
    let through_postcard = || postcard::from_bytes(&postcard::to_vec(value).ok()?).ok();
    let through_json = || serde_json::from_slice(&serde_json::to_vec(value).ok()?).ok();

    Case::of(type_name::<T>(), value).holds(|| {
        let copies: [Option<T>; 2] = [through_postcard(), through_json()];
        copies.iter().all(|copy| copy.as_ref() == Some(value))
    })
}

fn check_long_logs(without: Option<Rule>, allowed: &Allowed, must_stop: MustStop) -> (u64, Ending) {
    let mut count = 0;
    for case in LongLogs::all() {
        if must_stop(count) {
            return (count, Ending::Stopped);
        }
        count += 1;
        if let Err((name, why, events)) = case.check(without)
            && !allowed.excuses(name)
        {
            let violation = CaseViolation {
                setting: case.to_string(),
                events,
                broken: Broken { name, why },
            };
            return (count, Ending::Case(violation));
        }
    }
    (count, Ending::Passed)
}

impl ServerResult {
    /// Returns the most informative violation. A guarantee comes first. A property comes before a proof obligation, because
    /// its message describes this particular case.
    pub fn worst(&self) -> Option<&Broken> {
        let rank = |broken: &&Broken| {
            (
                broken.class() != Class::Guarantee,
                Property::named(broken.name).is_none(),
            )
        };
        self.broken().iter().min_by_key(rank)
    }

    /// Returns a small cluster with the features that the violation has used, if there is one.
    pub fn world(&self) -> Option<Bounds> {
        match (&self.ending, self.check) {
            (Ending::Steps(violation), _) => Some(violation.world()),
            (Ending::Case(_), ServerCheck::Sessions) => sessions::WORLD.parse().ok(),
            _ => None,
        }
    }

    /// Returns the verdict.
    pub fn verdict(&self) -> Verdict {
        match self.ending {
            Ending::Passed => Verdict::Verified,
            Ending::Stopped => Verdict::Incomplete,
            Ending::Missed(_) => Verdict::Vacuous,
            Ending::Steps(_) | Ending::Case(_) => Verdict::Violated,
        }
    }

    /// Returns the properties, obligations and premises that are broken.
    pub fn broken(&self) -> &[Broken] {
        match &self.ending {
            Ending::Steps(violation) => violation.broken(),
            Ending::Case(violation) => std::slice::from_ref(&violation.broken),
            Ending::Passed | Ending::Stopped | Ending::Missed(_) => &[],
        }
    }
}

impl fmt::Display for ServerCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ServerCheck::Sample(campaign) => write!(f, "all features · {campaign}"),
            ServerCheck::LongLogs => f.write_str("a leader repairs a long log"),
            ServerCheck::Sessions => f.write_str("the session table"),
        }
    }
}
