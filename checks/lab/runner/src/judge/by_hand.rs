//! The checks of a run without a scenario: one that a person has controlled, or only watched.

use raftlab_common::Verdict;
use raftlab_common::format::grouped;

use super::analysis::Analysis;
use super::check::{Check, CheckResult};
use super::checks::confirmed_write;
use crate::record::{Record, Story};

/// Drops the checks for which the person gave no occasion, and adds that of the story.
pub fn adapt(record: &Record, checks: &mut Vec<CheckResult>) {
    let optional = [Check::Faults, Check::Acknowledged, Check::Linearizability];
    checks.retain(|result| result.verdict != Verdict::Vacuous || !optional.contains(&result.check));
    checks.extend(story(record));
}

/// Checks that the story has ended well. Returns `None` if none was told, and nothing has stopped the run.
fn story(record: &Record) -> Option<CheckResult> {
    let check = Check::Story;
    if let Some(failure) = &record.stopped {
        return Some(
            check
                .result(Verdict::Unexpected, &failure.message)
                .unless_disrupted(record),
        );
    }
    Some(match record.story? {
        Story::Begun => check.result(Verdict::Incomplete, "it has not been told to its end"),
        Story::Told => check.passed("it was told to its end"),
        Story::TakenOver => check.passed("it was told until the viewer stopped it"),
    })
}

/// Returns the main point of a run that has passed.
pub fn headline(record: &Record, analysis: &Analysis) -> String {
    let writes = match record.history.iter().filter_map(confirmed_write).count() as u64 {
        0 => return "No guarantee was broken, but no write was confirmed, either".into(),
        // Only a working leader shows that no write is lost.
        _ if analysis.final_outage(record).is_some() => return "No guarantee was broken".into(),
        1 => "the one confirmed write".to_string(),
        2 => "both confirmed writes".to_string(),
        count => format!("all {} confirmed writes", grouped(count)),
    };
    format!("No guarantee was broken, and the cluster has kept {writes}")
}
