//! How much of the lab a solution has. It is tested only for that.

use raftlab_scenario::{Command, Expected, Fault, Scenario};
use raftlab_units::Failure;

use crate::checkout::Edition;
use crate::plan::{Detail, SNAPSHOTS, has_flag, with_seed};
use crate::record::Entry;
use crate::solution::Solution;

/// The parts A to D of the lab. Each needs the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Elections,
    Replication,
    Persistence,
    Snapshots,
}

impl Stage {
    /// Finds the stage of a solution, by running it without faults.
    pub fn of_solution(solution: &Solution) -> Result<Stage, Failure> {
        let applies = |entry: &Entry| matches!(entry, Entry::Applied { .. });
        let saves = |entry: &Entry| {
            matches!(
                entry,
                Entry::Finished {
                    state_bytes: 1..,
                    ..
                }
            )
        };
        let compacts = |entry: &Entry| {
            matches!(
                entry,
                Entry::Finished {
                    snapshot_bytes: 1..,
                    ..
                }
            )
        };
        let has_snapshots = solution.checkout().edition > Edition::Until2020;

        Ok(if !shows(solution, "", applies)? {
            Stage::Elections
        } else if !shows(solution, "", saves)? {
            Stage::Replication
        } else if !has_snapshots || !shows(solution, &format!("{SNAPSHOTS} 2"), compacts)? {
            Stage::Persistence
        } else {
            Stage::Snapshots
        })
    }

    /// Returns the stage that one of the course's tests needs. Its name ends with the part, as in `TestBackup3B`.
    pub fn of_test(name: &str) -> Stage {
        match name.as_bytes() {
            [.., b'0'..=b'9', b'B'] => Stage::Replication,
            [.., b'0'..=b'9', b'C'] => Stage::Persistence,
            [.., b'0'..=b'9', b'D'] => Stage::Snapshots,
            _ => Stage::Elections,
        }
    }

    /// Returns the stage that a scenario needs.
    pub fn of_scenario(scenario: &Scenario) -> Stage {
        if has_flag(scenario, SNAPSHOTS) {
            return Stage::Snapshots;
        }
        let needs = scenario
            .statements
            .iter()
            .map(|statement| match &statement.command {
                Command::Fault(Fault::Start(_)) => Stage::Persistence,
                Command::Operate(_) => Stage::Replication,
                Command::Expect(expect) if !matches!(expect.what, Expected::Leader(_)) => {
                    Stage::Replication
                }
                _ => Stage::Elections,
            });
        needs.max().unwrap_or(Stage::Elections)
    }
}

/// Returns whether a few commands lead to this evidence. A run that crashes or is stuck counts, too, because a part
/// that is broken must be tested and not skipped.
fn shows(
    solution: &Solution,
    flags: &str,
    is_evidence: fn(&Entry) -> bool,
) -> Result<bool, Failure> {
    let commands = "expect a request succeeds within 10s\n".repeat(5);
    let text = format!("up 3 {flags}\n{commands}wait 1s");
    let probe = Scenario::parse("probe", &text).expect("the probe is a scenario");

    for seed in 1..=3 {
        let record = solution.play(&with_seed(&probe, seed), Detail::Verdict)?;
        let has_ended_well = record.has(|entry| matches!(entry, Entry::Finished { .. }));
        if record.has(is_evidence) || !has_ended_well {
            return Ok(true);
        }
    }
    Ok(false)
}
