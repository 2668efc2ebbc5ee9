//! Judges a random run.

use raftlab_model::Weakening;
use raftlab_units::exit;

use super::plan::Plan;
use super::run::recovery::Violation;
use super::run::{self, Outcome, Recovery};
use raftlab_judge::history::{History, HistoryError};
use raftlab_judge::journals::{self, Options};
use raftlab_judge::linearizable::{self, Limits, Linearizability as Order};

/// A violation, or another problem of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Name of the violated property, or of the check that failed.
    pub property: String,
    /// Description of the problem.
    pub why: String,
    /// Exit code of `lab random` for this finding.
    pub exit: u8,
}

/// Runs a plan, and judges the run. Returns a finding if something is wrong.
pub fn run(plan: &Plan, weakening: Option<Weakening>) -> (Outcome, Option<Finding>) {
    let mut outcome = run::run(plan, weakening, true);
    let finding = judge(&mut outcome, weakening);
    (outcome, finding)
}

fn judge(outcome: &mut Outcome, weakening: Option<Weakening>) -> Option<Finding> {
    let incarnations = std::mem::take(&mut outcome.incarnations);
    let options = Options { replaced_disks: outcome.replaced_disks.clone(), ..Options::weakened(weakening) };
    let report = journals::judge(
        &journals::Journals::Records(incarnations),
        &Options { is_verdict_only: true, ..options },
    );
    if let Some(finding) = report.findings.first() {
        let property = finding.property.map_or("replay", |property| property).to_string();
        return Some(Finding { property, why: finding.to_string(), exit: report.verdict.exit() });
    }
    if let Some(why) = &outcome.panicked {
        return Some(Finding { property: "no panic".into(), why: why.clone(), exit: exit::VIOLATED });
    }
    if let Some(finding) = check_history(outcome) {
        return Some(finding);
    }
    if let Some(why) = &outcome.failure {
        let property = "a server fails only because of a fault".into();
        return Some(Finding { property, why: why.clone(), exit: exit::NOT_LIVE });
    }
    match &outcome.recovery {
        Recovery::Stuck(why) => {
            Some(Finding { property: "liveness".into(), why: why.clone(), exit: exit::NOT_LIVE })
        }
        Recovery::Violated(Violation { property, why }) => {
            let (property, why) = ((*property).to_string(), why.clone());
            Some(Finding { property, why, exit: exit::NOT_LIVE })
        }
        Recovery::Recovered | Recovery::Impossible => None,
    }
}

/// Checks the clients' history for linearizability. Takes the operations out of `outcome`.
pub fn check_history(outcome: &mut Outcome) -> Option<Finding> {
    let finding = |why: String, exit| Some(Finding { property: "linearizability".into(), why, exit });
    let history = match History::new(std::mem::take(&mut outcome.operations)) {
        Ok(history) => history,
        Err(error @ HistoryError::NothingDone(_)) if outcome.recovery == Recovery::Recovered => {
            return Some(Finding {
                property: "liveness".into(),
                why: error.to_string(),
                exit: exit::NOT_LIVE,
            });
        }
        // Without responses there is nothing to check. The result of the recovery says why there are none.
        Err(HistoryError::Empty | HistoryError::NothingDone(_)) => return None,
        Err(error) => return finding(error.to_string(), exit::INTERNAL),
    };
    match linearizable::judge(&history, Limits::default()) {
        Order::Linearizable => None,
        Order::NotLinearizable { key, evidence } => finding(
            format!("the responses for key {key:?} contradict each other\n{evidence}"),
            exit::NOT_LINEARIZABLE,
        ),
        Order::Undecided { key, why } => Some(Finding {
            property: "linearizability, undecided".into(),
            why: format!("key {key:?}: {why}"),
            exit: exit::UNDECIDED,
        }),
    }
}
