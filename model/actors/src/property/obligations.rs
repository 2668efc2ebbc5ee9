//! Checks steps and crashes against the proof obligations.

use raftlab_core::{Driver, Durable, Raft};
use raftlab_proof::{ProofObligation, Transition};

use super::{CheckResult, CoreStep};
use crate::allowed::Allowed;
use crate::server::Observed;

/// Checks a proof obligation that needs only the states before and after a step.
pub fn obeys(obligation: &ProofObligation, before: Observed, after: Observed) -> CheckResult {
    let step = Transition::between(before.raft, after.raft);
    if step.obeys(obligation) {
        Ok(())
    } else {
        let rule = obligation.statement.trim_end_matches('.');
        Err(format!("{}. That breaks the rule: {rule}", step.describe()))
    }
}

/// Checks all proof obligations in `OBLIGATIONS.md`.
pub fn obeys_all(step: &CoreStep) -> CheckResult {
    match transition(step) {
        Some(transition) => meets_obligations(&transition),
        None => Ok(()),
    }
}

/// Returns the first proof obligation that a step of the core breaks, and is not `allowed` to: its name, and what is wrong.
pub(super) fn unexcused(step: &CoreStep, allowed: &Allowed) -> Option<(&'static str, String)> {
    let step = transition(step)?;
    let mut broken = step.broken();
    let obligation = broken.find(|obligation| !allowed.excuses(obligation.name))?;
    Some((obligation.name, breach(&step, obligation)))
}

/// Returns a step as the proof sees it, or `None` for a start that follows no known crash.
fn transition<'a>(step: &CoreStep<'a>) -> Option<Transition<'a>> {
    if let Some(crashed) = step.crashed {
        return Some(Transition::crash(crashed, step.raft));
    }
    let transition = Transition::new(step.before?, step.now, step.input?, step.raft, step.effects);
    Some(transition.continuing(step.scan))
}

/// Returns the core with which a restart is compared, if the crash of `driver` leaves `found` on the disk.
///
/// Usually this is the core after its last step. But no other server has seen a step that still waits for the disk,
/// unless it is a leader's. Such steps do not count if their writes are lost, so the core is then recovered from
/// `found`: see "The slow disk" in `checks/PROPERTIES.md`. The same goes for a leader whose compaction is lost.
pub fn core_at_crash(driver: &Driver, found: &Durable) -> Raft {
    let raft = driver.raft();
    let is_seen = raft.is_leader() && raft.log().base() == found.log.base();
    if is_seen || driver.unsynced().next().is_none() {
        raft.clone()
    } else {
        Raft::recover(raft.config().clone(), found.clone()).0
    }
}

/// Checks all proof obligations for a crash of `before`, which restarts as `after`.
///
/// # Errors
///
/// Returns the first obligation that is broken, and what has changed.
pub fn restart_meets_obligations(before: &Raft, after: &Raft) -> CheckResult {
    meets_obligations(&Transition::crash(before, after))
}

fn meets_obligations(step: &Transition) -> CheckResult {
    let first = step.broken().next();
    first.map_or(Ok(()), |obligation| Err(breach(step, obligation)))
}

fn breach(step: &Transition, obligation: &ProofObligation) -> String {
    format!(
        "{}. That breaks the proof obligation “{}”: {}",
        step.describe(),
        obligation.name,
        obligation.statement.trim_end_matches('.')
    )
}
