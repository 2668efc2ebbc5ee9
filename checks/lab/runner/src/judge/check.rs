//! Something that is checked in a run, and its result.

use std::fmt;

use raftlab_common::Verdict;
use raftlab_common::format::seconds;
use raftlab_scenario::Violation;
use serde::Serialize;

use crate::record::{Record, describe_gap};

/// Something that is checked in a run.
#[derive(Clone, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Check {
    /// The run was shut down in order.
    Shutdown,
    /// The replay of the journals violates no property.
    Replay,
    /// The logs on the disks of another system violate no property.
    #[strum(to_string = "logs on disk")]
    DiskLogs,
    /// The journals are complete, and the servers did what the core does.
    Journals,
    /// The property of Raft with this name holds.
    #[strum(to_string = "{0}")]
    Property(&'static str),
    /// The clients' history is linearizable.
    Linearizability,
    /// The derived state of each replica equals its definition.
    #[strum(to_string = "audit of the replica")]
    Audit,
    /// Servers gave only replies that the protocol can give.
    #[strum(to_string = "possible replies")]
    Replies,
    /// Servers told the truth about their leader and their readiness.
    #[strum(to_string = "true status")]
    Status,
    /// No damaged snapshot was passed on.
    #[strum(to_string = "intact snapshots")]
    Snapshots,
    /// A server finds its confirmed writes after a power cut.
    #[strum(to_string = "recovery after a power cut")]
    Recovery,
    /// Every injected fault fired.
    Faults,
    /// A write was acknowledged.
    Acknowledged,
    /// No write timed out without a fault.
    Answers,
    /// Every process started, ran and stopped as it was told.
    Processes,
    /// No server panicked.
    Panics,
    /// The scenario was carried out, and its expectations were met.
    Scenario,
    /// The story was told to its end, or until the viewer took over.
    Story,
    /// Every confirmed write is in the committed log.
    #[strum(to_string = "confirmed writes")]
    ConfirmedWrites,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CheckResult {
    /// What was checked.
    pub check: Check,
    /// Verdict of this check.
    pub verdict: Verdict,
    /// Explanation.
    pub message: String,
}

impl Check {
    /// Returns a result of this check.
    pub fn result(self, verdict: Verdict, message: impl Into<String>) -> CheckResult {
        CheckResult {
            check: self,
            verdict,
            message: message.into(),
        }
    }

    /// Returns the result that this check passed.
    pub fn passed(self, message: impl Into<String>) -> CheckResult {
        self.result(Verdict::Passed, message)
    }

    /// Returns whether this check fails whenever one of the properties in the journals does.
    pub(super) fn is_of_all_properties(&self) -> bool {
        matches!(self, Check::Replay | Check::DiskLogs)
    }
}

impl Serialize for Check {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl CheckResult {
    /// Returns whether the check passed, or found a violation that was expected.
    pub fn is_good(&self) -> bool {
        matches!(self.verdict, Verdict::Passed | Verdict::ViolatedAsExpected)
    }

    /// Returns the result of following a script. If a gap in the observation may have caused its failure, the result is
    /// `INCOMPLETE` instead.
    pub(super) fn unless_disrupted(self, record: &Record) -> CheckResult {
        let has_failed = matches!(self.verdict, Verdict::Unexpected | Verdict::Error);
        match record.disruptive_gap() {
            Some(gap) if has_failed => {
                let message = format!(
                    "{}, so this proves nothing: {}",
                    describe_gap(gap),
                    self.message
                );
                self.check.result(Verdict::Incomplete, message)
            }
            _ => self,
        }
    }

    /// Returns the sentence that heads a run which has failed this check.
    pub(super) fn headline(&self) -> String {
        // The replay's text needs no prefix: it is a whole sentence about the first violation.
        if self.check.is_of_all_properties() {
            self.message.clone()
        } else {
            format!("{}: {}", self.check, self.message)
        }
    }

    /// Returns whether the check found this kind of violation.
    pub(super) fn shows(&self, violation: Violation) -> bool {
        let is_about = match violation {
            // A lost write is evidence of either kind.
            _ if self.check == Check::ConfirmedWrites => true,
            Violation::Linearizability => self.check == Check::Linearizability,
            Violation::Safety => {
                self.check.is_of_all_properties() || matches!(self.check, Check::Property(_))
            }
        };
        is_about && self.verdict == Verdict::Violated
    }
}

impl fmt::Display for CheckResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mark, note) = match self.verdict {
            Verdict::Passed => ('✔', ""),
            Verdict::ViolatedAsExpected => ('!', " (expected)"),
            Verdict::Incomplete | Verdict::Vacuous => ('?', ""),
            _ => ('✗', ""),
        };
        write!(f, "{mark} {}: {}{note}", self.check, self.message)
    }
}

/// Returns the result of a check for which there is no data.
pub(super) fn unseen(check: Check) -> CheckResult {
    check.result(Verdict::Vacuous, "no server ever answered")
}

/// Formats a moment as the time since the start of the run.
pub(super) fn time(record: &Record, at_us: u64) -> String {
    seconds(record.since_start(at_us))
}
