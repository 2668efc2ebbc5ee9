//! The output while a plan runs: a line of progress, and the rows of the main properties.

use raftlab_common::Verdict;
use raftlab_common::format::{grouped, size};
use raftlab_engine::Progress;
use raftlab_guided::Aim;
use raftlab_suites::main_checks::MAIN_CHECKS;
use raftlab_terminal::console::Console;

use super::guided;
use super::main_properties::{FAULTS, HEADING, row};
use super::text::mark;
use crate::run::{Activity, MainResult};

/// The results of the main properties so far, in the order of [`MAIN_CHECKS`].
#[derive(Default)]
pub(crate) struct Rows([Option<MainResult>; MAIN_CHECKS.len()]);

impl Rows {
    /// Stores a result, and returns the text of each row that is no longer waiting for an earlier one.
    pub fn add(&mut self, result: &MainResult, console: &Console) -> String {
        let shown = self.finished().count();
        let position = MAIN_CHECKS
            .iter()
            .position(|main| main.rule == result.check.rule);
        self.0[position.unwrap_or_default()] = Some(result.clone());

        let mut text = String::new();
        for (position, main) in self.finished().enumerate().skip(shown) {
            if position == 0 {
                text += HEADING;
            }
            text += &row(main, &mark(main.verdict, console));
            if position + 1 == MAIN_CHECKS.len() {
                text += FAULTS;
            }
        }
        text
    }

    /// Returns the results up to the first one that is missing. A search that another job has ended counts as missing,
    /// because the violation of that job is what matters.
    fn finished(&self) -> impl Iterator<Item = &MainResult> {
        let results = self.0.iter().map_while(Option::as_ref);
        results.take_while(|result| result.verdict != Verdict::Incomplete)
    }
}

/// Returns the line about an `activity`, when this many of all `jobs` have `started`.
pub(crate) fn line(activity: Activity, started: usize, jobs: usize) -> String {
    let text = match activity {
        Activity::OneServer(check) => format!("one server · {check}"),
        Activity::SecondOpinion => "stateright's own checker".into(),
        Activity::Refuting(main) => format!("without {}", main.rule),
        Activity::Exploring(name, progress) => format!("{name} · {}", describe(progress)),
        Activity::Sampling(search, covered)
            if jobs == 1 || matches!(search.aim, Aim::ViolationOrMistake) =>
        {
            guided::progress(covered, search)
        }
        Activity::Sampling(..) => "a sample of random worlds".into(),
        Activity::Shrinking => "shrinking the counterexample".into(),
    };
    match jobs {
        1 => text,
        _ => format!("{started} of {jobs} · {text}"),
    }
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
