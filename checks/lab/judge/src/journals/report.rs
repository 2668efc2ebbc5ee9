//! The result of a replay.

use std::fmt;

use raftlab_common::Verdict;
use raftlab_core::ServerId;

use super::events::Events;
use super::figures::Figures;
use super::notation::brief;
use super::properties::CheckedProperty;
use crate::history::LoggedWrite;

/// The result of a replay.
#[derive(Debug)]
pub struct Report {
    /// Verdict on the whole run. A process that diverged from the core counts as a violation.
    pub verdict: Verdict,
    /// Size of the run.
    pub totals: Totals,
    /// Errors and violations, in the order in which they were found.
    pub findings: Vec<ReplayFinding>,
    /// Result for each property of the model.
    pub properties: Vec<CheckedProperty>,
    /// Numbers for reports.
    pub figures: Figures,
    /// Events for the viewer.
    pub events: Events,
    /// Committed writes to [`Options::keys`](super::Options::keys). `None` if the replay stopped early.
    pub writes: Option<Vec<LoggedWrite>>,
    /// [Fingerprints](super::write_fingerprint) of the applied writes that no later leader has replaced. `None` if the
    /// replay stopped early, or only its verdict was wanted.
    pub surviving_writes: Option<Vec<u64>>,
}

/// The size of a replayed run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Number of servers with journals.
    pub servers: u64,
    /// Number of server processes (one per start or restart), each with its own journal.
    pub incarnations: u64,
    /// Number of steps of all cores.
    pub steps: u64,
    /// Number of entries applied.
    pub applied: u64,
    /// Number of leaderships: terms with a leader.
    pub leaders: u64,
    /// Number of snapshots taken or installed.
    pub snapshots: u64,
}

/// A position in the journals. Step 0 is before the first step of an incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Server.
    pub id: ServerId,
    /// Number of the incarnation, from 1.
    pub incarnation: u64,
    /// Number of the step in its incarnation.
    pub step: u64,
}

/// An error or a violation that a replay found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayFinding {
    /// Severity.
    pub kind: FindingKind,
    /// Position in the journals, if there is one.
    pub position: Option<Position>,
    /// Violated property, if there is one.
    pub property: Option<&'static str>,
    /// Description of the problem, in one [brief] sentence.
    pub message: String,
    /// Activity of the server, such as "on start", if that is known.
    pub event: Option<String>,
}

/// The severity of a finding, from the lowest to the highest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingKind {
    /// The journals cannot be judged, for example because one is missing or damaged.
    Refused,
    /// A server's recorded behaviour differs from what the Raft core does when the same inputs are replayed.
    Diverged,
    /// A property was violated.
    Violated,
}

impl Report {
    /// Returns the highest severity among the findings. `None` if there are none.
    pub fn worst(&self) -> Option<FindingKind> {
        self.findings.iter().map(|finding| finding.kind).max()
    }

    /// Returns the verdict as a sentence.
    pub fn summary(&self) -> &'static str {
        match self.worst() {
            Some(FindingKind::Violated) => "a property was violated",
            Some(FindingKind::Diverged) => "a process diverged from the core",
            Some(FindingKind::Refused) => "the recordings prove nothing",
            None if self.verdict == Verdict::Vacuous => {
                "no leader was elected, or nothing was applied or acknowledged: the run proves nothing"
            }
            None => "every server did what the core does, and no property was violated",
        }
    }
}

impl FindingKind {
    /// Returns the verdict on a run whose worst finding is of this kind.
    pub fn verdict(self) -> Verdict {
        if self == FindingKind::Refused {
            Verdict::Error
        } else {
            Verdict::Violated
        }
    }
}

impl ReplayFinding {
    pub(super) fn new(
        kind: FindingKind,
        position: Option<Position>,
        message: impl AsRef<str>,
    ) -> ReplayFinding {
        ReplayFinding {
            kind,
            position,
            property: None,
            message: brief(message.as_ref()),
            event: None,
        }
    }

    /// Adds what the server was doing.
    pub(super) fn during(self, event: &str) -> ReplayFinding {
        ReplayFinding {
            event: Some(brief(event)),
            ..self
        }
    }

    /// Returns where the finding is in the journals, and what the server was doing there. `None` if it has no position.
    pub fn place(&self) -> Option<String> {
        let Position {
            id,
            incarnation,
            step,
        } = self.position?;
        let event = match &self.event {
            Some(event) => format!(", {event}"),
            None => String::new(),
        };
        Some(format!(
            "{id}, incarnation {incarnation}, step {step}{event}"
        ))
    }
}

/// Returns the finding for journals that cannot be judged.
pub fn refused(message: String) -> ReplayFinding {
    ReplayFinding::new(FindingKind::Refused, None, message)
}

impl fmt::Display for ReplayFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.kind {
            FindingKind::Violated => "VIOLATED",
            FindingKind::Diverged => "DIVERGED",
            FindingKind::Refused => "REFUSED",
        })?;
        if let Some(property) = self.property {
            write!(f, " {property}")?;
        }
        if let Some(Position {
            id,
            incarnation,
            step,
        }) = self.position
        {
            write!(f, ": {id}, incarnation {incarnation}, step {step}")?;
        }
        write!(f, ": {}", self.message)?;

        // The event comes last, because a message with many entries is long.
        if let Some(event) = &self.event {
            write!(f, " ({event})")?;
        }
        Ok(())
    }
}

impl std::error::Error for ReplayFinding {}
