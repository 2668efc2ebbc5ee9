//! The result of checking what the servers have recorded.

use raftlab_common::Verdict;
use raftlab_judge::history::LoggedWrite;
use raftlab_judge::journals::{Events, Figures};

use super::check::{Check, CheckResult};

/// Result of replaying the journals through the core, or of checking the logs of another system's servers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Replay {
    /// Results of the checks: of the journals as a whole, and of each property that was evaluated.
    pub checks: Vec<CheckResult>,
    /// Details for people: a summary, every finding, and the properties that were never evaluated.
    pub details: Vec<String>,
    /// Terms, applied entries and advances of commitIndex.
    pub figures: Figures,
    /// Events for the viewer.
    pub events: Events,
    /// Committed writes to the keys that other clients may write. `None` if the journals could not be read to their end.
    pub writes: Option<Vec<LoggedWrite>>,
    /// [Fingerprints](raftlab_judge::journals::write_fingerprint) of the writes in the committed log at the end of the run, if that is known.
    pub surviving_writes: Option<Vec<u64>>,
}

impl Replay {
    /// Returns whether a property was violated.
    pub(super) fn is_violated(&self) -> bool {
        self.checks
            .iter()
            .any(|result| result.verdict == Verdict::Violated)
    }

    /// Returns the failed check if the replay has ended early, at a journal that is unusable or that the core does not follow.
    pub fn obstacle(&self) -> Option<&CheckResult> {
        let mut checks = self.checks.iter();
        checks.rfind(|result| {
            result.check == Check::Journals && !result.is_good() && self.writes.is_none()
        })
    }

    /// Returns whether the replay ended early, because a journal is missing or damaged.
    pub fn is_cut_short(&self) -> bool {
        let has_error = self
            .checks
            .iter()
            .any(|result| result.verdict == Verdict::Error);
        has_error && !self.is_violated()
    }
}
