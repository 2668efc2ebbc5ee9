//! The checks and the closing summary of a run without a scenario: one that a person has controlled, or only watched.
//!
//! Each reassuring sentence of the summary needs a check that has passed. Without one, it says what was not tested.

use raftlab_common::Verdict;
use raftlab_common::format::grouped;

use super::checks::confirmed_write;
use super::{Analysis, Check, CheckResult, Report, outages};
use crate::monitoring::seconds;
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

/// Returns the main point of a run that has passed all its `checks`.
pub fn headline(record: &Record, analysis: &Analysis, checks: &[CheckResult]) -> String {
    let has_writes = checks
        .iter()
        .any(|result| result.check == Check::ConfirmedWrites);
    let limit = if has_writes {
        ""
    } else {
        ", but no write was checked"
    };
    // After an outage, this is the second sentence.
    let article = if ends_in_outage(record, analysis) {
        "The"
    } else {
        "the"
    };
    format!("{article} cluster broke no rule of Raft{limit}")
}

fn ends_in_outage(record: &Record, analysis: &Analysis) -> bool {
    analysis.final_outage(record).is_some()
}

impl Report {
    /// Returns what was checked, and what the clients have experienced, in a few sentences. Only a passed run without
    /// a scenario gets this summary. For any other run, the result just names the limit that has ended the run, if any.
    pub fn closing_summary(&self) -> Vec<String> {
        let Report {
            record, verdict, ..
        } = self;
        let mut sentences = Vec::from_iter(record.limit.clone());
        if verdict.verdict != Verdict::Passed || record.setup.scenario.is_some() {
            return sentences;
        }

        // A story is a script with captions, which the viewer may interrupt to control the cluster by hand.
        if record.story == Some(Story::TakenOver) {
            sentences.push("You stopped the story before its end.".into());
        }
        let checks = verdict.checks.iter();
        let properties = checks.filter(|result| matches!(result.check, Check::Property(_)));
        sentences.push(format!(
            "The servers' steps were replayed, and {} properties of Raft held.",
            properties.count()
        ));

        sentences.push(self.about_writes());
        // The run has passed, so the check has passed if it was run at all.
        if verdict.of_check(&Check::Linearizability).is_some() {
            sentences.push(
                "The history is linearizable: clients saw what one server could have shown.".into(),
            );
        }
        sentences.push(self.about_outages());

        match record.idle_faults().len() {
            0 => {}
            1 => sentences.push("1 fault never took effect, and tested nothing.".into()),
            count => sentences.push(format!(
                "{count} faults never took effect, and tested nothing."
            )),
        }
        sentences
    }

    /// Returns the result of a run that a person has watched, in one sentence.
    pub fn closing_sentence(&self) -> String {
        if self.verdict.verdict != Verdict::Passed {
            return format!("{}: {}.", self.verdict.verdict, self.verdict.summary());
        }
        // Only a working leader shows that no write is lost.
        if let Some(outage) = self.analysis.final_outage(&self.record) {
            return format!(
                "{}. No guarantee was broken.",
                outage.describe(&self.record)
            );
        }

        let confirmed = self.record.history.iter().filter_map(confirmed_write);
        let writes = match confirmed.count() as u64 {
            0 => return "No guarantee was broken, but no write was confirmed, either.".into(),
            1 => "the one confirmed write".to_string(),
            count => format!("all {} confirmed writes", grouped(count)),
        };
        format!("No guarantee was broken, and the cluster has kept {writes}.")
    }

    fn about_writes(&self) -> String {
        let confirmed = self.record.history.iter().filter_map(confirmed_write);
        let counted = match confirmed.count() as u64 {
            0 => {
                return "The lab's clients had no write confirmed, so lost writes were not tested."
                    .into();
            }
            1 => "1 write was confirmed".to_string(),
            count => format!("{} writes were confirmed", grouped(count)),
        };

        // A working leader has all committed entries. Without one, the disks may have lost them since.
        if ends_in_outage(&self.record, &self.analysis) {
            format!("{counted}. Only a working leader could show that none was lost.")
        } else {
            format!("{counted}, and none was lost.")
        }
    }

    fn about_outages(&self) -> String {
        let Report {
            record, analysis, ..
        } = self;
        let resolution_us = outages::resolution_us(analysis);
        let longest = analysis
            .outages
            .iter()
            .max_by_key(|outage| outage.span.us());

        match longest {
            Some(outage) if outage.span.us() > resolution_us || outage.is_final(record) => {
                let length = seconds(outage.span.us());
                format!(
                    "The longest outage was {length:.1} s: {}.",
                    outage.why(record)
                )
            }
            _ => format!("No outage was longer than {:.1} s.", seconds(resolution_us)),
        }
    }
}
