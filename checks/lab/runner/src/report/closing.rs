//! The closing summary of a run without a scenario.
//!
//! Each reassuring sentence needs a check that has passed. Without one, the summary says what was not tested.

use raftlab_common::Verdict;
use raftlab_common::format::duration;

use super::Report;
use crate::judge::Check;
use crate::record::Story;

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

        // A working leader has all committed entries. Without one, the disks may have lost them since.
        if self.analysis.final_outage(record).is_some() {
            sentences
                .push("Only a working leader could show that no confirmed write was lost.".into());
        }
        // The run has passed, so the check has passed if it was run at all.
        if verdict.of_check(&Check::Linearizability).is_some() {
            sentences.push(
                "The history is linearizable: clients saw what one server could have shown.".into(),
            );
        }
        let outage = self
            .analysis
            .outages
            .iter()
            .filter(|outage| outage.is_notable(record));
        sentences.push(match outage.max_by_key(|outage| outage.span.us()) {
            Some(longest) => format!(
                "The longest outage was {}: {}.",
                duration(longest.span.us()),
                longest.why
            ),
            None => format!(
                "No outage was longer than {}.",
                duration(record.resolution_us(record.start_us))
            ),
        });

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
        match self.verdict.verdict {
            Verdict::Passed => format!("{}.", self.verdict.summary()),
            other => format!("{other}: {}.", self.verdict.summary()),
        }
    }
}
