//! The transcript of a cluster's membership changes, and the check that it never had two disjoint majorities.

use raftlab_common::format::seconds;
use raftlab_runner::report::configurations::Members;

use crate::observed::{Configuration, Observed};

/// The configurations of a run, in order.
#[derive(Debug)]
pub struct Growth<'a> {
    pub steps: Vec<Step<'a>>,
}

/// One configuration.
#[derive(Debug)]
pub struct Step<'a> {
    pub configuration: &'a Configuration,
    /// The difference from the last committed configuration, such as `add n4`.
    pub change: String,
    /// Earlier configurations by which servers could still decide when this one appeared.
    pub concurrent: Vec<&'a Members>,
}

impl<'a> Growth<'a> {
    pub fn of(observed: &'a Observed) -> Growth<'a> {
        let all = &observed.configurations;
        let mut steps = Vec::new();
        for (position, configuration) in all.iter().enumerate() {
            let earlier = &all[..position];
            let previous = earlier.iter().rfind(|other| other.committed_at.is_some());
            steps.push(Step {
                configuration,
                change: match previous {
                    Some(previous) => change(&previous.members, &configuration.members),
                    None => "start".into(),
                },
                concurrent: in_force(earlier, configuration.at),
            });
        }
        Growth { steps }
    }

    /// Checks that any two majorities that could decide at the same time share a server. For raftlab's own servers, the
    /// replay has also checked that in every step, with the configuration that each server really used.
    pub fn check(&self) -> Result<(), String> {
        match self.steps.iter().find(|step| step.min_overlap() == 0) {
            Some(step) => Err(format!(
                "at {}, two majorities could have no server in common",
                seconds(step.configuration.at)
            )),
            None => Ok(()),
        }
    }
}

impl Step<'_> {
    /// Returns the fewest servers that a majority of this configuration shares with any majority in force, including the
    /// other majorities of the same configuration.
    pub fn min_overlap(&self) -> usize {
        let members = &self.configuration.members;
        let overlaps = self
            .concurrent
            .iter()
            .map(|other| members.min_overlap(other));
        overlaps.fold(members.min_overlap(members), usize::min)
    }
}

/// Returns those of the `earlier` configurations that are in force at the time `at`: the last one that is committed by
/// then, and all after it (dissertation 4.1).
fn in_force(earlier: &[Configuration], at: u64) -> Vec<&Members> {
    let is_committed =
        |configuration: &Configuration| configuration.committed_at.is_some_and(|time| time <= at);
    let last_committed = earlier.iter().rposition(is_committed).unwrap_or(0);

    // An entry that was never committed can decide nothing any more: a leader changes the members only after it has
    // committed an entry of its own term.
    earlier[last_committed..]
        .iter()
        .filter(|configuration| configuration.committed_at.is_some())
        .map(|configuration| &configuration.members)
        .collect()
}

/// Describes the difference between two configurations.
fn change(old: &Members, new: &Members) -> String {
    let is_member =
        |members: &Members, name| members.voters.contains(name) || members.learners.contains(name);

    let mut parts = Vec::new();
    for name in new.voters.iter().chain(&new.learners) {
        if !is_member(old, name) {
            parts.push(format!("add {name}"));
        } else if new.voters.contains(name) && !old.voters.contains(name) {
            parts.push(format!("promote {name}"));
        }
    }
    for name in old.voters.iter().chain(&old.learners) {
        if !is_member(new, name) {
            parts.push(format!("remove {name}"));
        }
    }
    parts.join(", ")
}
