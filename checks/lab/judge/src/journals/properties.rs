//! Decides when each of the model's properties is checked in a recorded run.
//!
//! The model checks every property on the whole cluster after each step. A run has millions of steps and logs with
//! thousands of entries. So a property is checked only when something happened that could violate it, and it sees only
//! the part of the logs that changed. A property that held before a step still holds for everything that the step did
//! not touch.

use std::collections::BTreeSet;

use raftlab_actors::{
    Check, CheckResult, CoreStep, Observed, PROOF_OBLIGATIONS, Property, restart_meets_obligations,
};
use raftlab_core::{Raft, ServerId};

use super::notation::brief;

/// The kind of event in a replay that triggers the check of a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// Every step. Covers the entries that it changed.
    Step,
    /// Every step of a core, with its input and its effects. Not with a disabled rule, which breaks the core's contract on
    /// purpose: the run is to show the damage that follows.
    CoreStep,
    /// The election of a leader. Covers its whole log. The leader is checked again when a server in an earlier term is
    /// the first to apply an entry.
    Leader,
    /// An entry or a snapshot reaches a state machine. Covers these entries.
    Applied,
    /// A leader commits entries, a follower's commitIndex exceeds all earlier ones, or a disk loses entries. Covers
    /// these entries.
    Committed,
    /// A matchIndex changes. Covers the entries between the old value and the new one.
    MatchIndex,
    /// A server restarts, or its role, term or configuration changes. Also checked at regular intervals and at the end.
    Change,
    /// A snapshot replaces entries. The state machine of the real process is replayed for this.
    Snapshot,
    /// Every input that is replayed through the core. Used to check that the core does not panic.
    Replay,
    /// The property is never checked in a recorded run. The text says why.
    Never(&'static str),
}

const MODEL_STATE_MACHINE: &str =
    "it needs the model's state machine; `snapshots match the state machine` replays the real one";
const CORE_STEPS: &str =
    "the model checks every step of the core, and the replay shows that the process ran this core";

/// The properties of a core's step that read its whole log, which takes too long in a run.
const WHOLE_LOG: [&str; 2] = ["replies are true", "windows are respected"];

/// The properties of a state that are not checked at [`When::Change`], by name.
pub const MOMENTS: &[(&str, When)] = &[
    ("Election Safety", When::Leader),
    ("Leader Completeness", When::Leader),
    ("State Machine Safety", When::Applied),
    ("committed on a quorum", When::Committed),
    ("matchIndex is correct", When::MatchIndex),
    ("nextIndex above matchIndex", When::Step),
    (
        "Linearizability of reads",
        When::Never("the clients' history is checked separately"),
    ),
    ("persistent state is on disk", When::Never(CORE_STEPS)),
    ("snapshots match the state machine", When::Snapshot),
    ("exactly once", When::Never(MODEL_STATE_MACHINE)),
    (
        "state machines match their logs",
        When::Never(MODEL_STATE_MACHINE),
    ),
];

/// Returns the moment at which a property is checked, or the reason why it never is.
pub fn when(property: &Property) -> When {
    match property.check {
        Check::One(_) | Check::Pair(_) | Check::All(_) => {
            let listed = MOMENTS.iter().find(|(name, _)| *name == property.name);
            listed.map_or(When::Change, |(_, when)| *when)
        }
        Check::Step(_) | Check::Recovery(_) => When::Step,
        Check::NoPanic => When::Replay,
        Check::Core(_) if WHOLE_LOG.contains(&property.name) => When::Never(CORE_STEPS),
        Check::Core(_) => When::CoreStep,
        Check::Liveness(_) => When::Never("a liveness property: it needs a period without faults"),
        Check::Never(_) => When::Never("a question to the model checker"),
    }
}

/// A property and the result of its checks.
#[derive(Debug)]
pub struct CheckedProperty {
    /// The property.
    pub property: &'static Property,
    /// Moment at which the property is checked.
    pub when: When,
    /// Number of checks.
    pub times: u64,
    /// Description of the first violation. The property is not checked again after that.
    pub violation: Option<String>,
}

impl CheckedProperty {
    /// Returns whether the property held. `None` if it was never checked.
    pub fn holds(&self) -> Option<bool> {
        (self.times > 0).then_some(self.violation.is_none())
    }

    /// Says how often the property was checked, that it was violated, or why it was not checked.
    pub fn details(&self) -> String {
        match (self.holds(), self.when) {
            (Some(true), _) => format!("evaluated {} times", self.times),
            // This name alone does not say which obligation is broken.
            (Some(false), _) if self.property.name == PROOF_OBLIGATIONS => {
                brief(self.violation.as_deref().unwrap_or_default())
            }
            (Some(false), _) => "violated".into(),
            (None, When::Never(why)) => why.into(),
            (None, _) => "never evaluated".into(),
        }
    }
}

/// The results for all properties.
#[derive(Debug)]
pub struct PropertyChecks {
    /// Result for each property.
    pub all: Vec<CheckedProperty>,
    /// Violations that were not reported yet.
    new_violations: Vec<Violated>,
    /// Violated properties that are not among `all`.
    reported: BTreeSet<&'static str>,
}

/// A violation of a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violated {
    /// Name of the property.
    pub property: &'static str,
    /// Description of the violation.
    pub why: String,
    /// The two servers that violate it together, if there are any.
    pub pair: Option<[ServerId; 2]>,
}

impl Default for PropertyChecks {
    fn default() -> PropertyChecks {
        let unchecked = |property| CheckedProperty {
            property,
            when: when(property),
            times: 0,
            violation: None,
        };
        PropertyChecks {
            all: Property::all().map(unchecked).collect(),
            new_violations: Vec::new(),
            reported: BTreeSet::new(),
        }
    }
}

impl PropertyChecks {
    /// Returns the violations since the last call. Each property is reported once.
    pub fn new_violations(&mut self) -> Vec<Violated> {
        std::mem::take(&mut self.new_violations)
    }

    /// Calls `check` for every property that `when` triggers and that is not violated yet.
    pub(super) fn check(
        &mut self,
        when: When,
        check: impl FnMut(&'static Property) -> CheckResult,
    ) {
        self.check_with_pairs(when, &std::iter::empty(), check);
    }

    /// Checks every property that `when` triggers and that is not violated yet: those about pairs on `pairs`, and the
    /// others by `check`.
    pub(super) fn check_with_pairs<'a>(
        &mut self,
        when: When,
        pairs: &(impl Iterator<Item = (Observed<'a>, Observed<'a>)> + Clone),
        mut check: impl FnMut(&'static Property) -> CheckResult,
    ) {
        for checked in &mut self.all {
            if checked.when != when || checked.violation.is_some() {
                continue;
            }

            let property = checked.property;
            checked.times += 1;
            let result = match property.check {
                Check::Pair(judge) => pairs.clone().try_for_each(|(a, b)| judge(a, b)),
                _ => check(property),
            };
            let Err(why) = result else { continue };

            let culprits = pairs
                .clone()
                .find(|(a, b)| property.check.is_violated_by_pair(*a, *b));
            checked.violation = Some(why.clone());
            self.new_violations.push(Violated {
                property: property.name,
                why,
                pair: culprits.map(|(a, b)| [a.id(), b.id()]),
            });
        }
    }

    /// Records `verdict` as the result of a check for every property that `when` triggers.
    pub fn record(&mut self, when: When, verdict: &CheckResult) {
        self.check(when, |_| verdict.clone());
    }

    /// Reports a violation of a property that the model does not have, unless it was reported before.
    pub fn report(&mut self, property: &'static str, why: String) {
        if self.reported.insert(property) {
            self.new_violations.push(Violated {
                property,
                why,
                pair: None,
            });
        }
    }

    /// Checks the contract between a core and its host in one step.
    pub(crate) fn check_core_step(&mut self, step: &CoreStep) {
        self.check(When::CoreStep, |property| match property.check {
            Check::Core(judge) => judge(step),
            _ => Ok(()),
        });
    }

    /// Checks a crash and the restart after it against the proof obligations.
    pub(super) fn check_restart(&mut self, before: &Raft, after: &Raft) {
        let obligations = self
            .all
            .iter_mut()
            .find(|checked| checked.property.name == PROOF_OBLIGATIONS);
        let Some(checked) = obligations.filter(|checked| checked.violation.is_none()) else {
            return;
        };

        checked.times += 1;
        if let Err(why) = restart_meets_obligations(before, after) {
            checked.violation = Some(why.clone());
            self.new_violations.push(Violated {
                property: PROOF_OBLIGATIONS,
                why,
                pair: None,
            });
        }
    }

    /// Checks the properties that `when` triggers on these servers, all together or in pairs with the first one.
    pub(super) fn check_servers(&mut self, when: When, servers: &[Observed]) {
        let pairs = servers.iter().skip(1).map(|other| (servers[0], *other));
        self.check_with_pairs(when, &pairs, |property| match property.check {
            Check::All(judge) => judge(servers),
            _ => Ok(()),
        });
    }
}
