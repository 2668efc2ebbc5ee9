//! Makes the searches of `check run`: those of its plan, and those that [`Plan::follow_up`] adds.

use raftlab_common::Failure;
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::wrap_words;
use raftlab_terminal::rundir::RunDir;

use super::context::Context;
use super::evidence;
use crate::plan::{FollowUp, Gravity, Plan, Stage};
use crate::render::text;
use crate::report::damage::{self, Damage};
use crate::report::evidence::Evidence;
use crate::report::job::JobReport;
use crate::run::{Deviation, Results};

/// The findings of all searches of a command.
pub(super) struct Conclusion<'p> {
    /// The first results, or those of the remaining searches if these have a violation.
    pub results: Results<'p>,
    /// Their counterexample.
    pub evidence: Option<Evidence>,
    /// The damage to clients. `None` without a violation, or if that is one of a guarantee.
    pub damage: Option<Damage>,
    /// Deviations that the command offers to allow.
    pub to_offer: Vec<Deviation>,
    /// True if the limit on states has stopped a world.
    pub is_too_large: bool,
}

impl<'p> Conclusion<'p> {
    /// Makes the searches of a `plan` and those that follow, and prints each result before the next search begins.
    pub fn of(
        plan: &'p Plan,
        remaining: &'p Plan,
        dir: &RunDir,
        context: &Context,
    ) -> Result<Conclusion<'p>, Failure> {
        let show = |results: &Results, name| {
            let evidence = evidence::save(results, name, dir)?;
            let jobs = JobReport::all(results, evidence.as_ref());
            context.print(WriteOut::Table, &text::jobs(&jobs, &context.console));
            context.print(WriteOut::Simple, &text::simple(&jobs));
            drop(jobs);
            Ok::<_, Failure>(evidence)
        };
        let announce = |text: &str| {
            context.print(WriteOut::Table, &format!("\n{}\n\n", wrap_words(text, 0)));
        };

        let mut results = context.run(plan)?;
        let mut evidence = show(&results, None)?;
        let mut standing = results.standing();
        let mut deviations = results.deviations.clone();
        let mut is_too_large = results.has_outgrown_the_state_limit();
        let mut searched = None;
        loop {
            match plan.follow_up(standing) {
                FollowUp::Damage => {
                    let search = plan.damage(standing.worst == Gravity::Stuck, results.precedent());
                    announce(&damage::announcement(standing.worst));
                    let second = context.run(&search)?;
                    let shown = show(&second, Some("damage"))?;
                    let result = &second.samples[0];
                    searched = Some(Damage::searched(result, shown.as_ref(), &results));
                    standing.worst = standing.worst.max(second.gravity());
                    standing.damage_search = result.stage();
                    deviations.extend(second.deviations);
                }
                FollowUp::Remaining => {
                    announce(
                        "Now finishing the other searches, to list all that this core breaks.",
                    );
                    let others = context.run_without_rows(remaining)?;
                    let is_finished = others.broken().is_none() && !others.is_cut_short;
                    standing.worst = standing.worst.max(others.gravity());
                    standing.jobs = if is_finished {
                        Stage::Finished
                    } else {
                        Stage::Stopped
                    };
                    deviations.extend(others.deviations.clone());
                    is_too_large = others.has_outgrown_the_state_limit();
                    if others.broken().is_some() {
                        evidence = show(&others, None)?;
                        results = others;
                    }
                }
                FollowUp::Offer => break,
                FollowUp::End => {
                    deviations.clear();
                    break;
                }
            }
        }

        Ok(Conclusion {
            damage: Damage::of(&results, evidence.as_ref(), searched),
            results,
            evidence,
            to_offer: deviations,
            is_too_large,
        })
    }
}
