//! The result of a replay.

use std::fmt;
use std::fmt::Write as _;
use std::time::Duration;

use raftlab_units::exit;
use raftlab_viewer::Verdict;

use super::events::Events;
use super::figures::Figures;
use super::properties::{CheckedProperty, PropertyChecks, When};
use super::read::{InputError, Position};
use crate::history::LoggedWrite;

/// Length at which the text of a finding is cut, in bytes. Findings may quote whole logs.
const MESSAGE_BYTES_MAX: usize = 1500;

/// The result of a validation.
#[derive(Debug)]
pub struct Report {
    /// Verdict on the whole run.
    pub verdict: Verdict,
    /// Exit code.
    pub exit: u8,
    /// Duration of the validation, in seconds of wall-clock time.
    pub seconds: f64,
    /// Size of the run.
    pub totals: Totals,
    /// Errors and violations, in the order in which they were found.
    pub findings: Vec<Finding>,
    /// Result for each property of the model.
    pub properties: Vec<PropertyReport>,
    /// Numbers for reports. Empty if the journals were kept in memory.
    pub figures: Figures,
    /// Events for the viewer. Empty if the journals were kept in memory.
    pub events: Events,
    /// Committed writes to [`Options::keys`](super::Options::keys). `None` if the replay stopped early.
    pub writes: Option<Vec<LoggedWrite>>,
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

/// An error or a violation.
#[derive(Clone, Debug)]
pub struct Finding {
    /// Severity: a violation, a divergence or an unusable journal.
    pub kind: Kind,
    /// Position in the journals, if there is one.
    pub position: Option<Position>,
    /// Violated property, if there is one.
    pub property: Option<&'static str>,
    /// Explanation.
    pub message: String,
}

/// The kind of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A property was violated.
    Violated,
    /// A server's recorded behaviour differs from what the Raft core does when the same inputs are replayed.
    Diverged,
    /// The journals cannot be judged, for example because one is missing or damaged.
    Input,
}

/// The result for one property.
#[derive(Debug)]
pub struct PropertyReport {
    pub name: &'static str,
    /// Number of checks.
    pub judged: u64,
    /// True if the property held. `None` if it was never checked.
    pub holds: Option<bool>,
    /// Reason why the property cannot be checked in a run.
    pub not_judged: Option<&'static str>,
}

impl Report {
    /// Creates a report. The verdict follows from the worst finding.
    pub fn new(
        mut findings: Vec<Finding>,
        checks: &PropertyChecks,
        totals: Totals,
        took: Duration,
    ) -> Report {
        findings.iter_mut().for_each(Finding::shorten);
        let has = |kind| findings.iter().any(|finding| finding.kind == kind);
        let is_vacuous = totals.leaders == 0 || totals.applied == 0;
        let (verdict, exit) = match () {
            () if has(Kind::Violated) => (Verdict::Violated, exit::VIOLATED),
            () if has(Kind::Diverged) => (Verdict::Violated, exit::DIVERGED),
            () if has(Kind::Input) => (Verdict::Error, exit::DATA),
            () if is_vacuous => (Verdict::Vacuous, exit::VACUOUS),
            () => (Verdict::Verified, exit::OK),
        };
        let seconds = took.as_secs_f64();
        let properties = checks.all().iter().map(PropertyReport::of).collect();
        Report {
            verdict,
            exit,
            seconds,
            totals,
            findings,
            properties,
            figures: Figures::default(),
            events: Events::default(),
            writes: None,
        }
    }

    /// Creates the report for journals that cannot be replayed.
    pub fn refused(error: &InputError, took: Duration) -> Report {
        Report::new(vec![Finding::of_input(error)], &PropertyChecks::default(), Totals::default(), took)
    }

    /// Returns the verdict as a sentence.
    pub fn summary(&self) -> &'static str {
        match self.exit {
            exit::OK => "every server did what the core does, and no property was violated",
            exit::VIOLATED => "a property was violated",
            exit::DIVERGED => "a process diverged from the core",
            exit::VACUOUS => {
                "no leader was elected, or nothing was applied or acknowledged: the run proves nothing"
            }
            _ => "the recordings prove nothing",
        }
    }
}

impl PropertyReport {
    fn of(checked: &CheckedProperty) -> PropertyReport {
        let CheckedProperty { property, when, times, is_violated } = checked;
        let not_judged = match when {
            When::Never(why) => Some(*why),
            _ => None,
        };
        let holds = (*times > 0).then_some(!is_violated);
        PropertyReport { name: property.name, judged: *times, holds, not_judged }
    }
}

impl Finding {
    /// Creates the finding for journals that cannot be checked, for example because one is missing or damaged.
    pub fn of_input(error: &InputError) -> Finding {
        Finding { kind: Kind::Input, position: None, property: None, message: error.to_string() }
    }

    fn shorten(&mut self) {
        let len = self.message.len();
        if len > MESSAGE_BYTES_MAX {
            let end =
                (0..=MESSAGE_BYTES_MAX).rev().find(|at| self.message.is_char_boundary(*at)).unwrap_or(0);
            self.message.truncate(end);
            let _ = write!(self.message, "… and {} bytes more", len - end);
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.kind {
            Kind::Violated => "VIOLATED",
            Kind::Diverged => "DIVERGED",
            Kind::Input => "REFUSED",
        })?;
        if let Some(property) = self.property {
            write!(f, " {property}")?;
        }
        if let Some(Position { id, incarnation, step }) = self.position {
            write!(f, ": {id}, incarnation {incarnation}, step {step}")?;
        }
        write!(f, ": {}", self.message)
    }
}
