//! The line of progress while a plan runs.

use raftlab_common::format::{counted, grouped, size};
use raftlab_engine::Progress;
use raftlab_guided::{Aim, Covered, Guided};

use crate::plan::Plan;
use crate::run::{Activity, Done};

/// Percentage of a plan's effort that must be done before the remaining time is estimated.
const ESTIMATE_FROM_PERCENT: u64 = 10;

/// Returns the line about an `activity`, when this much of a `plan` is `done`. It counts what the verdict will count.
pub(crate) fn line(activity: Activity, done: Done, plan: &Plan) -> String {
    let jobs = plan.jobs.len();
    let text = match activity {
        Activity::OneServer(check) => format!("one server · {check}"),
        Activity::SecondOpinion => "stateright's own checker".into(),
        Activity::Refuting(main) => format!("without {}", main.rule),
        Activity::Exploring(name, _) if plan.side_by_side > 1 => name.into(),
        Activity::Exploring(name, progress) => format!("{name} · {}", describe(progress)),
        Activity::Checking(name) => format!("{name} · --always"),
        Activity::Sampling(search, covered)
            if jobs == 1 || matches!(search.aim, Aim::ViolationOrMistake) =>
        {
            return of_guided(covered, search);
        }
        Activity::Sampling(..) => "a sample of random worlds".into(),
        Activity::Shrinking => "shrinking the counterexample".into(),
    };

    let mut parts = Vec::new();
    let worlds = plan.worlds().count();
    if worlds > 1 {
        let states = grouped(done.states);
        parts.push(format!(
            "{} of {worlds} worlds, {states} states",
            done.worlds
        ));
    }
    if jobs > 1 && 100 * done.effort >= ESTIMATE_FROM_PERCENT * plan.effort() {
        let seconds = done.elapsed.as_secs() * (plan.effort() - done.effort) / done.effort;
        parts.push(match seconds {
            ..90 => format!("roughly {} s left", seconds.next_multiple_of(5).max(5)),
            _ => format!("roughly {} left", counted(seconds.div_ceil(60), "minute")),
        });
    }
    parts.push(text);
    parts.join(" · ")
}

/// Says how far a guided search has come.
fn of_guided(covered: &Covered, guided: &Guided) -> String {
    let budget = match guided.aim {
        Aim::OpenEnded => "default budget",
        _ => "budget",
    };
    let result = if covered.is_stuck {
        "a cluster is stuck; is a guarantee broken, too?".into()
    } else {
        let steps = grouped(covered.steps);
        format!("{steps} random steps in {} worlds", grouped(covered.worlds))
    };
    let percent = covered.work * 100 / guided.budget;
    let seconds = covered.elapsed.as_secs();
    format!("{seconds} s · {percent} % of the {budget} · {result}")
}

/// Describes the progress: states, rate, depth, memory, and the share of duplicates.
pub fn describe(progress: &Progress) -> String {
    // Both counters change while they are read, so there can be more new states than generated ones.
    let duplicates = 100.0 * progress.duplicates().max(0.0);
    let states = grouped(progress.states);
    let rate = grouped(progress.rate());
    let memory = size(progress.bytes as u64);
    format!(
        "{states} states · {rate}/s · depth {} · {memory} · {duplicates:.0} % duplicates",
        progress.depth
    )
}
