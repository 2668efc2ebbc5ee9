//! How much of the lab a solution has. It is tested only for that.

use raftlab_common::Failure;
use raftlab_scenario::{Command, Expected, Fault, Scenario};

use crate::checkout::Edition;
use crate::plan::{Detail, SNAPSHOTS, has_flag, with_seed};
use crate::record::{Entry, FIRST_COMMAND};
use crate::solution::Solution;

/// The parts A to D of the lab. Each needs the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Elections,
    Replication,
    Persistence,
    Snapshots,
}

/// How far a solution has come.
#[derive(Clone, Copy)]
pub struct Reach {
    pub stage: Stage,
    /// True if the solution crashed or got stuck before it showed that stage, so that nothing is known of later ones.
    pub is_broken: bool,
}

enum Probe {
    Shown,
    Absent,
    Broken,
}

impl Stage {
    /// Finds the stage of a solution, by running it without faults.
    pub fn of_solution(solution: &Solution) -> Result<Reach, Failure> {
        let mut stage = Stage::Elections;
        for next in [Stage::Replication, Stage::Persistence, Stage::Snapshots] {
            if next == Stage::Snapshots && solution.checkout().edition == Edition::Until2020 {
                break;
            }
            match next.probe(solution)? {
                Probe::Shown => stage = next,
                Probe::Absent => break,
                // A part that is broken must be tested, and not skipped.
                Probe::Broken => {
                    return Ok(Reach {
                        stage: next,
                        is_broken: true,
                    });
                }
            }
        }
        Ok(Reach {
            stage,
            is_broken: false,
        })
    }

    /// Submits a few commands, and looks for signs of this stage.
    fn probe(self, solution: &Solution) -> Result<Probe, Failure> {
        let flags = if self == Stage::Snapshots {
            format!("{SNAPSHOTS} 2")
        } else {
            String::new()
        };
        let commands = "put x 1\nwait 500ms\n".repeat(5);
        let text = format!("up 3 {flags}\nexpect leader within 10s\n{commands}wait 2s");
        let scenario = Scenario::parse("probe", &text).expect("the probe is a scenario");

        let mut result = Probe::Absent;
        for seed in 1..=3 {
            let record = solution.play(&with_seed(&scenario, seed), Detail::Trace)?;
            if record.has(|entry| self.is_shown_by(entry)) {
                return Ok(Probe::Shown);
            }
            if !record.has(|entry| matches!(entry, Entry::Finished { .. })) {
                result = Probe::Broken;
            }
        }
        Ok(result)
    }

    /// Returns whether an entry shows that this stage was begun. It need not show that it works.
    fn is_shown_by(self, entry: &Entry) -> bool {
        match (self, entry) {
            (Stage::Replication, Entry::Applied { .. }) => true,
            (Stage::Replication, Entry::Accepted { index, .. }) => *index > 0,
            (Stage::Persistence, Entry::Finished { state_bytes, .. }) => *state_bytes > 0,
            (Stage::Snapshots, Entry::Finished { snapshot_bytes, .. }) => *snapshot_bytes > 0,

            // Without faults, only a snapshot removes the first command from a log.
            (Stage::Snapshots, Entry::Inspected { commands, .. }) => {
                commands.iter().any(|command| *command > FIRST_COMMAND)
                    && !commands.contains(&FIRST_COMMAND)
            }
            _ => false,
        }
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
