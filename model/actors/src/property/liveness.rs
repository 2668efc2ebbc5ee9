//! Bounded liveness: from every state of a search, the cluster must get back to work, even if some faults last.
//!
//! `claims.rs` states that once. `table.rs` adds schedules about delays and wasted work, which a cluster survives.
//!
//! Fairness alone is too weak to decide this: two servers that time out together forever are treated fairly. Instead,
//! each property runs a fixed schedule:
//!
//! 1. Messages are delivered at once, in the order in which they were sent. A message on a cut link is lost.
//! 2. When no message is left, time advances to the earliest deadline, and that timer fires. Servers whose timers are
//!    due at the same moment all act before any of them hears from another.
//! 3. A phase ends after a fixed time, or when the cluster has served a client ([`Length`]). The next phase may have
//!    other faults.
//!
//! The deadlines are those of a real server: they come from the core's `driver/timers.rs`, with its random election
//! timeouts, its measured round trips and its backoff. The schedule only chooses the settings, and a seed for each
//! server. Every timer that runs in a state of the search starts anew with the schedule. That the core has started it
//! at all is the property `timers are started`.
//!
//! A cluster also makes progress with many wrong durations. The property `timers fire in time` therefore compares each
//! timeout with its documented limits (`liveness/stopwatch.rs`).
//!
//! Messages that were in flight when the schedule starts are lost. This excludes nothing: the search also visits the
//! states in which they have arrived, and runs the schedule from there. The result therefore depends on the servers
//! alone.
//!
//! Success within a limited time, from *every* state within the bounds, is strong evidence for liveness, but not a
//! proof.

mod claims;
mod client;
mod goals;
mod long_logs;
mod repeats;
mod run;
mod situations;
mod stopwatch;
mod table;
mod timeline;

use raftlab_common::faults::{Faults, Links};
use raftlab_common::panics::{catch_panic, located_panic_message};
use raftlab_core::{Command, Input, Raft, ReadId, ServerId, Timer};

pub use self::claims::{CLAIMS, LEADER_STAYS, SERVES, SERVES_DESPITE_FAULTS, draw_faults, stuck};
pub use self::long_logs::LongLogs;
use self::run::Run;
pub use self::stopwatch::{Stopwatch, timer_name};
pub use self::table::LIVENESS;
use self::timeline::Timeline;
use super::{BrokenGuarantee, CheckResult, NO_PANIC, Property, Tolerates};
use crate::allowed::Allowed;
use crate::server::Server;

/// A function that checks the result of a schedule. It receives the servers at the end of each phase.
type Goal = fn(&[Vec<Raft>]) -> CheckResult;

/// A deterministic liveness test: phases with fixed faults to run the cluster through.
#[derive(Debug)]
pub struct Schedule {
    /// Phases, in order.
    pub phases: &'static [Phase],
    /// What the schedule demands besides that each phase ends. `None` if it is a special case of the [`CLAIMS`].
    pub goal: Option<Goal>,
}

/// What happens in a schedule that is shown.
#[derive(Debug, Default)]
pub struct Sequel {
    /// Events, in words.
    pub events: Vec<String>,
    /// What is wrong at the end, if anything is.
    pub failure: Option<String>,
    /// The first guarantee that one of its steps breaks.
    pub broken: Option<BrokenGuarantee>,
}

/// A period in which the faults do not change.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Phase {
    /// Cut links, stopped servers and stalled disks.
    pub faults: Faults,
    /// Links on which messages take up to a heartbeat interval.
    pub slow: Links,
    /// Links on which every third message is lost.
    pub lossy: Links,
    /// Server whose election timeout is always the shortest, and less than half of the others'. `None` if all have the
    /// same settings. The first phase decides this for the whole schedule.
    pub hasty: Option<ServerId>,
    /// Whether each timeout is compared with its limits. The first phase decides this for the whole schedule.
    pub checks_timers: bool,
    /// The timers that fire. All others start again when they are due.
    pub timeouts: Timeouts,
    /// Whether a client keeps proposing commands to every server.
    pub proposes: bool,
    /// Input that every leader gets at the start of the phase. The messages that it causes are subject to
    /// the cut links of this phase. `None` for no input.
    pub request: Option<Request>,
    /// Duration of the phase.
    pub length: Length,
}

/// The timers that fire in a phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timeouts {
    /// All of them.
    All,
    /// All but the election timer. A new election would otherwise make up for a leader that neglects a follower.
    NoElection,
    /// The commit timer, and each follower's retry timer once. Such a phase shows that the cluster need not wait for a
    /// heartbeat or an election.
    OneRetry,
}

/// The duration of a phase.
///
/// A phase that waits for the cluster fails after 200 election timeouts. With random timeouts, few attempts are not
/// enough: if two servers use different configurations, each may fail with a chance of more than a half. If its faults
/// leave no cluster that could serve, the phase just lasts for eight election timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Length {
    /// This many microseconds. 0 ends the phase when the messages that its request causes are delivered or lost.
    Exactly(u64),
    /// Until the cluster [serves](SERVES).
    UntilServed,
    /// Until the leader that has served has also stayed for eight election timeouts.
    UntilStable,
}

/// A millisecond in microseconds, the unit of the core and of all times here.
const MS: u64 = 1000;
/// Minimum election timeout.
const ELECTION: u64 = 1000 * MS;
/// Heartbeat interval. It is longer than a server's default, because an idle cluster then takes fewer steps.
const HEARTBEAT: u64 = 400 * MS;
/// Time within which a leader must announce a commit.
const COMMIT: u64 = 100 * MS;
/// Interval of proposals.
const PROPOSAL: u64 = 1000 * MS;
/// Time from the start of a phase to its first proposal.
const FIRST_PROPOSAL: u64 = 300 * MS;
/// Time for which a leader must stay. By then, every server that does not hear from it has timed out several times.
const WATCH: u64 = 8 * ELECTION;
/// Time after which a cluster that has not served counts as stuck.
const PATIENCE: u64 = 200 * ELECTION;

impl Schedule {
    /// Runs the schedule from these servers and checks the result.
    ///
    /// # Errors
    ///
    /// Returns an explanation if the condition does not hold, or if the servers never stop exchanging messages.
    pub fn holds(&self, servers: &[&Server]) -> CheckResult {
        finish(&mut Run::default(), self.phases, self.goal, servers)
    }

    /// Runs the schedule as [`holds`](Schedule::holds) does, but also records its events, and checks the guarantees in
    /// each of its steps. That is too slow for a search.
    pub fn run(&self, servers: &[&Server]) -> Sequel {
        self.observe(Timeline::observing(servers), servers)
    }

    /// Does the same as [`run`](Schedule::run), and marks the first step that breaks an internal invariant about the core's
    /// steps, unless that is `allowed`.
    pub fn run_marking(&self, servers: &[&Server], allowed: &Allowed) -> Sequel {
        let mut timeline = Timeline::observing(servers);
        timeline.marks_beyond = Some(allowed.clone());
        self.observe(timeline, servers)
    }

    fn observe(&self, timeline: Timeline, servers: &[&Server]) -> Sequel {
        let mut run = Run::recording(timeline);
        let ended = finish_or_panic(&mut run, self.phases, self.goal, servers);
        let panic = ended.clone().err().zip(Property::named(NO_PANIC));
        let panic = panic.map(|(why, guarantee)| BrokenGuarantee { guarantee, why });
        Sequel {
            broken: run.broken_guarantee().or(panic),
            failure: ended.flatten().err(),
            events: run.into_timeline(),
        }
    }
}

/// Runs all `phases` and checks the `goal`. No search has taken these steps, so a panic of the core is reported here.
fn finish(run: &mut Run, phases: &[Phase], goal: Option<Goal>, servers: &[&Server]) -> CheckResult {
    finish_or_panic(run, phases, goal, servers)?
}

/// Does the same as [`finish`], but returns a panic as the outer error.
fn finish_or_panic(
    run: &mut Run,
    phases: &[Phase],
    goal: Option<Goal>,
    servers: &[&Server],
) -> Result<CheckResult, String> {
    let ends = catch_panic(|| run.run_phases(servers, phases, goal.is_some()))
        .map_err(|panic| format!("the core panics: {}", located_panic_message(&*panic)))?;
    Ok(ends.and_then(|ends| goal.map_or(Ok(()), |goal| goal(&ends))))
}

/// A phase without faults.
const NO_FAULTS: Phase = Phase {
    faults: Faults::NONE,
    slow: Links::NONE,
    lossy: Links::NONE,
    hasty: None,
    checks_timers: false,
    timeouts: Timeouts::All,
    proposes: false,
    request: None,
    length: Length::UntilStable,
};
/// A phase without faults and without elections. It is long enough for the longest backoff, and then for a heartbeat.
const UNDER_ONE_LEADER: Phase = Phase {
    timeouts: Timeouts::NoElection,
    length: Length::Exactly(2 * ELECTION),
    ..NO_FAULTS
};

/// The schedules refer to servers by name, and depend on the servers that are still in earlier terms.
const LIVENESS_TOLERATES: Tolerates = Tolerates {
    symmetry: false,
    term_order: false,
    skipped_inputs: true,
};

/// An input with which a phase begins.
#[derive(Clone, Copy, Debug, Hash)]
pub enum Request {
    /// A client writes.
    Propose,
    /// A client reads.
    Read,
    /// An operator asks for a transfer of leadership to another voter.
    Transfer,
    /// The heartbeat timer fires.
    Heartbeat,
}

impl Request {
    fn input(self, leader: &Raft) -> Input {
        match self {
            Request::Propose => Input::Propose(Command::new(b"live")),
            Request::Read => Input::Read(ReadId(0)),
            Request::Transfer => Input::Transfer(successor(leader)),
            Request::Heartbeat => Input::Timeout(Timer::Heartbeat),
        }
    }

    fn in_words(self, leader: &Raft) -> String {
        let id = leader.id();
        match self {
            Request::Propose => format!("a client writes at {id}"),
            Request::Read => format!("a client reads at {id}"),
            Request::Transfer => format!(
                "an operator asks {id} to transfer leadership to {}",
                successor(leader)
            ),
            Request::Heartbeat => format!("the heartbeat timer of {id} fires"),
        }
    }
}

/// Returns the voter to which the schedule transfers leadership, or the leader itself if it is the only voter.
fn successor(leader: &Raft) -> ServerId {
    leader
        .membership()
        .voters()
        .iter()
        .find(|id| *id != leader.id())
        .unwrap_or(leader.id())
}

/// Returns the leader of the highest term.
fn leader<'a>(servers: impl IntoIterator<Item = &'a Raft>) -> Option<&'a Raft> {
    servers
        .into_iter()
        .filter(|raft| raft.is_leader())
        .max_by_key(|raft| raft.term())
}
