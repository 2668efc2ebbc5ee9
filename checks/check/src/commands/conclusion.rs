//! Carries out what [`Plan::follow_up`] decides after the first results of a command.

use std::path::PathBuf;

use raftlab_common::Failure;
use raftlab_terminal::WriteOut;
use raftlab_terminal::rundir::RunDir;

use super::context::Context;
use super::damage::{self, DamageReport};
use super::show::show;
use crate::plan::{FollowUp, Gravity, Plan, Stage};
use crate::run::{Deviation, Results};

/// The findings of all searches of a command.
pub(super) struct Conclusion<'p> {
    /// The first results, or those of the remaining searches if these have a violation.
    pub results: Results<'p>,
    /// Path of their counterexample.
    pub trace: Option<PathBuf>,
    /// The damage to clients. `None` without a violation, or if that is one of a guarantee.
    pub damage: Option<DamageReport>,
    /// Deviations that the command offers to allow.
    pub to_offer: Vec<Deviation>,
    /// True if the limit on states has stopped a world.
    pub is_too_large: bool,
}

impl<'p> Conclusion<'p> {
    /// Makes and prints the searches that follow the `first` results, whose counterexample is saved as `trace`.
    pub fn after(
        first: Results<'p>,
        mut trace: Option<PathBuf>,
        remaining: &'p Plan,
        dir: &RunDir,
        context: &Context,
    ) -> Result<Conclusion<'p>, Failure> {
        let plan = first.plan;
        let mut standing = first.standing();
        let mut deviations = first.deviations.clone();
        let mut is_too_large = first.has_outgrown_the_state_limit();
        let mut results = first;
        let mut searched = None;

        loop {
            match plan.follow_up(standing) {
                FollowUp::Damage => {
                    let search = plan.damage(standing.worst == Gravity::Stuck, results.precedent());
                    damage::announce(standing.worst, context);
                    let second = context.run(&search)?;
                    searched = Some(damage::print_search(&results, &second, dir, context)?);
                    standing.worst = standing.worst.max(second.gravity());
                    standing.damage_search = second.samples[0].stage();
                    deviations.extend(second.deviations);
                }
                FollowUp::Remaining => {
                    let text = "\nNow finishing the other searches, to list all that this core breaks.\n\n";
                    context.print(WriteOut::Table, text);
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
                        trace = show(&others, dir, context)?;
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
            damage: damage::report(&results, trace.as_deref(), searched, context),
            results,
            trace,
            to_offer: deviations,
            is_too_large,
        })
    }
}
