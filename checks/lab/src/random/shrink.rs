//! Shrinks a failing run: fewer faults, and a shorter time.

use std::time::Duration;

use raftlab_checker::shrink;
use raftlab_model::Weakening;

use super::judge::{Finding, run};
use super::plan::Plan;

/// Maximum number of runs in which smaller plans are tried.
const TRIES: usize = 300;

/// Returns a smaller run that violates the same property, and its finding.
pub fn shrink(plan: Plan, finding: Finding, weakening: Option<Weakening>) -> (Plan, Finding) {
    let mut shrinking = Shrinking { plan, finding, weakening, tries: 0 };
    shrinking.end_sooner();
    shrinking.leave_out();
    shrinking.end_sooner();
    (shrinking.plan, shrinking.finding)
}

struct Shrinking {
    plan: Plan,
    finding: Finding,
    weakening: Option<Weakening>,
    tries: usize,
}

impl Shrinking {
    /// Replaces the plan by a smaller one if that violates the same property. Returns whether it did.
    fn accept(&mut self, smaller: Plan) -> bool {
        if self.tries >= TRIES {
            return false;
        }
        self.tries += 1;
        match run(&smaller, self.weakening).1 {
            Some(finding) if finding.property == self.finding.property => {
                (self.plan, self.finding) = (smaller, finding);
                true
            }
            _ => false,
        }
    }

    /// Shortens the run to a half, three quarters, or nine tenths, as often as possible.
    fn end_sooner(&mut self) {
        for (numerator, denominator) in [(1, 2), (3, 4), (9, 10)] {
            loop {
                let lasts_us = self.plan.lasts_us * numerator / denominator;
                let end = Duration::from_micros(lasts_us);
                let faults = self.plan.faults.iter().filter(|(at, _)| *at < end).cloned().collect();
                if lasts_us < 100_000 || !self.accept(Plan { lasts_us, faults, ..self.plan.clone() }) {
                    break;
                }
            }
        }
    }

    /// Removes all faults that are not needed.
    fn leave_out(&mut self) {
        shrink::shrink(self.plan.faults.clone(), |faults| {
            self.accept(Plan { faults: faults.to_vec(), ..self.plan.clone() })
        });
    }
}
