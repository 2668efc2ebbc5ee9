//! Replays the checker's counterexamples on real nodes.
//!
//! **Problem.** The checker disables a rule and prints the shortest execution that then breaks Raft. That is a
//! statement about the core inside the model. Does it also hold for the code that runs in production?
//!
//! **Idea.** Run everything of a server process except its threads, sockets and time: a real
//! [`Node`](raftlab_node::node::Node) with its core, its key-value store, its write-ahead log on a disk, and recovery.
//! The trace of a counterexample decides what happens: which message arrives, which timer fires, when a disk finishes,
//! which server crashes and what its disk keeps. A message arrives only if a real node has sent it.
//!
//! Each trace is replayed twice. With the rule disabled, the nodes must do what the model did, step by step, and
//! violate the same property. With the rule enabled, they must not violate anything. That replay ends where the nodes
//! no longer do what the trace needs, and this shows how the rule prevents the bug.
//!
//! **Example.** `one-vote-per-term.trace`: with the rule disabled, n1 votes twice, and two servers lead term 1. With
//! the rule enabled, step 4 differs: "n1 did not grant: it voted for n1 in term 1 (§5.2)".
//!
//! The model's own properties judge the real nodes: their cores, what their disks would contain after a crash, and the
//! responses to their clients. Real nodes differ from the model only in the bytes of commands and snapshots
//! (`translation.rs`).
//!
//! | file | subject |
//! |---|---|
//! | `stepped_node.rs`, `events.rs` | one real node, and how the model's events happen to it |
//! | `translation.rs` | converts the messages and states of real nodes to those of the model |
//! | `host_bugs.rs` | host bugs around a real node, and those that are impossible there |
//! | `replay.rs` | one replay, and the properties that it violates |
//! | `render.rs` | both replays side by side, for people |
//!
//! # Limits
//!
//! Timers fire only when the trace says so. The one exception is a lease promise (a follower's promise not to elect
//! another leader for a while), which ends when the server's clock says so.

mod events;
pub(crate) mod host_bugs;
mod render;
mod replay;
mod stepped_node;
mod translation;

use raftlab_check::failure::Failure;
use raftlab_check::trace::{Trace, TraceError};
use raftlab_check::verdict::exit;
use raftlab_model::{Property, Setup, Weakening};
use serde::Serialize;

pub use self::host_bugs::Irreproducible;
pub use self::replay::{Replay, ReplayedStep, StepReason, Violation};

/// Directory of the traces that `--from all` replays.
pub const GALLERY: &str = "counterexamples";

/// The result of replaying a trace on real nodes.
#[derive(Debug, Serialize)]
pub struct BridgedTrace {
    /// Rule that the trace disables.
    pub rule: String,
    /// Way in which the rule is disabled: `rule` in the core, or `host` by a bug in the program around the core.
    pub way: String,
    /// Property that the trace violates.
    pub property: String,
    /// Both replays, or the reason why there are none.
    #[serde(flatten)]
    pub outcome: Outcome,
}

/// Result of replaying a trace, or the reason why that is impossible.
#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The trace was replayed.
    Replayed(Replays),
    /// Real nodes cannot replay the trace.
    Irreproducible(Irreproducible),
}

/// Both replays of a trace.
#[derive(Debug, Serialize)]
pub struct Replays {
    /// Replay with the rule disabled.
    pub off: Replay,
    /// Replay with the rule enabled.
    pub on: Replay,
    /// First difference between the replays: where the rule takes effect. `None` if all steps are the same.
    pub held: Option<StepReason>,
}

/// Replays a trace, first in the model and then on real nodes.
///
/// # Errors
///
/// Fails if the model does not confirm the trace.
pub fn bridge(trace: &Trace) -> Result<BridgedTrace, TraceError> {
    let story = trace.replay()?;
    let setup = trace.setup()?;
    let word = |key: &str, stop: &str| {
        trace.fact(key).and_then(|fact| fact.split(stop).next()).unwrap_or_default().to_string()
    };
    let bridged = |outcome| BridgedTrace {
        rule: word("rule", " "),
        way: setup.weakening.map_or("none".to_string(), |way| way.to_string()),
        property: word("violates", "  "),
        outcome,
    };
    if let Some(why) = host_bugs::irreproducible(setup.weakening) {
        return Ok(bridged(Outcome::Irreproducible(why)));
    }
    let properties = properties(&setup);
    let replay = |weakening: Option<Weakening>| {
        let replay = replay::replay(&story, &setup, weakening, &properties);
        replay.map_err(|error| TraceError { line: 1, reason: error.to_string() })
    };
    let (off, on) = (replay(setup.weakening)?, replay(None)?);
    let held = first_difference(&off, &on);
    Ok(bridged(Outcome::Replayed(Replays { off, on, held })))
}

/// Returns the properties to check: all of the trace's world, and the one that the trace is about.
fn properties(setup: &Setup) -> Vec<&'static Property> {
    let liveness = setup.focus.filter(|property| property.is_liveness()).into_iter().collect();
    let all = Setup { liveness, ..Setup::new(setup.bounds.clone()) };
    let mut properties: Vec<_> = all.judged().collect();
    properties.extend(setup.focus.filter(|focus| all.judged().all(|property| property.name != focus.name)));
    properties
}

/// Returns the first step at which the replays differ, and what happened there with the rule enabled.
fn first_difference(off: &Replay, on: &Replay) -> Option<StepReason> {
    let first = (0..off.steps.len().max(on.steps.len())).find(|at| {
        let did = |replay: &Replay| replay.steps.get(*at).map(|step| step.did.clone());
        did(off) != did(on)
    })?;
    let Some(step) = on.steps.get(first) else {
        return on.end.as_ref().map(|end| StepReason { step: end.step, why: end.why.clone() });
    };
    let other = off.steps.get(first);
    let reason = step.because.iter().find(|line| other.is_none_or(|off| !off.because.contains(line)));
    let did = || step.did.iter().find(|line| other.is_none_or(|off| !off.did.contains(line)));
    let did_not = || other.and_then(|off| off.did.iter().find(|line| !step.did.contains(line)));
    let why = reason.or_else(did).cloned();
    let why = why.or_else(|| did_not().map(|line| format!("only with the rule disabled: {line}")));
    // If `why` is `None`, both replays had the same effects in this step, but not equally often.
    Some(StepReason { step: first + 1, why: why.unwrap_or_else(|| step.did.join("; ")) })
}

impl Replay {
    /// Returns the violation of this property, if there is one.
    pub fn violation_of(&self, property: &str) -> Option<&Violation> {
        self.broken.iter().find(|broken| broken.property == property)
    }
}

impl BridgedTrace {
    /// Returns an error with its exit code if the replays are not as expected.
    ///
    /// Returns `None` if the nodes violate the same property as the model with the rule disabled, and no property with
    /// the rule enabled. Also returns `None` if real nodes cannot replay the trace.
    pub fn failure(&self) -> Option<Failure> {
        let failure = |exit, message| Some(Failure { exit, message });
        let Outcome::Replayed(Replays { off, on, .. }) = &self.outcome else { return None };
        if let Some(StepReason { step, why }) = &off.end {
            let message = format!("step {step}, rule disabled: the real nodes differ from the model: {why}");
            return failure(exit::DIVERGED, message);
        }
        if off.violation_of(&self.property).is_none() {
            let message = format!("rule disabled: the real nodes do not violate `{}`", self.property);
            return failure(exit::DIVERGED, message);
        }
        let Violation { property, step, why } = on.broken.first()?;
        failure(exit::VIOLATED, format!("step {step}, rule enabled: `{property}` is violated: {why}"))
    }
}
