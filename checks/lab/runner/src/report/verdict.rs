//! The verdict of a run: the results of checks that a person can follow, and the worst of them.
//!
//! A run is `PASSED` only if nothing is missing: an orderly end, replayed journals, a linearizable history, faults that
//! fired, acknowledged operations, and a scenario whose expectations were met. A scenario can declare that it violates a
//! property: then it must, and the run is "VIOLATED, as expected".
//!
//! A person who controls a cluster by hand has promised to test nothing. Such a run may lack writes, and its faults may
//! have no effect. Its verdict then says what was not tested.

use std::fmt;

use raftlab_common::format::duration;
use raftlab_common::{Verdict, exit};
use raftlab_judge::history::HistoryReport;
use raftlab_scenario::{Command, Expected, Fault, Violation};
use serde::Serialize;

use super::causes::names;
use super::followed::results;
use super::{Analysis, Replay, by_hand, checks, expected_failures};
use crate::record::{Change, Checked, Record};
use crate::recording::describe_gap;

/// Drift of a clock that a lease tolerates by default, in percent.
const DRIFT_PERCENT_MAX: f64 = 10.0;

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

/// The verdict of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunVerdict {
    /// The worst verdict of all checks.
    pub verdict: Verdict,
    /// The main point in one sentence: the first failure, the expected violations, or else the results of the run.
    pub headline: String,
    /// Names of the other checks with that verdict, if it is a failure.
    pub also_failed: Vec<String>,
    /// The results of all checks.
    pub checks: Vec<CheckResult>,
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
    fn is_of_all_properties(&self) -> bool {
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
    fn headline(&self) -> String {
        // The replay's text needs no prefix: it is a whole sentence about the first violation.
        if self.check.is_of_all_properties() {
            self.message.clone()
        } else {
            format!("{}: {}", self.check, self.message)
        }
    }

    /// Returns whether the check found this kind of violation.
    fn shows(&self, violation: Violation) -> bool {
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

impl RunVerdict {
    /// Runs all checks on a run, takes the worst of their verdicts, and writes the headline for it. `replay` and
    /// `history` are the results of checking the servers' journals and the clients' history, if that was done.
    pub(super) fn of(
        record: &Record,
        analysis: &Analysis,
        replay: Option<&Replay>,
        history: Option<&HistoryReport>,
    ) -> RunVerdict {
        let mut checks = checks::all(record, analysis, replay, history);
        if let Some(played) = &record.setup.scenario {
            add_scenario(record, &played.violations(), &mut checks);
        } else {
            // A person has controlled this run, and need not have given every check something to test.
            by_hand::adapt(record, &mut checks);
        }

        let verdicts = checks.iter().map(|result| result.verdict);
        let verdict = verdicts.reduce(Verdict::worse).unwrap_or(Verdict::Vacuous);

        // In a headline, a violation of linearizability is called a stale read if the evidence shows one.
        let evidence = history.and_then(|history| history.evidence.as_ref());
        let is_stale_read = evidence.is_some_and(|evidence| evidence.is_stale_read);
        let name = |result: &CheckResult| match &result.check {
            Check::Linearizability if is_stale_read => "stale read".to_string(),
            check => check.to_string(),
        };

        // The headline comes from the checks that decide the verdict.
        let mut deciding = checks.iter().filter(|result| result.verdict == verdict);
        let mut also_failed = Vec::new();
        let headline = match verdict {
            Verdict::Passed => passed_headline(record, analysis, replay, &checks),
            Verdict::ViolatedAsExpected => {
                // Name the violated properties, but not the checks that only sum up all properties.
                let specific = deciding.filter(|result| !result.check.is_of_all_properties());
                let names: Vec<_> = specific.map(name).collect();
                names.join(", ")
            }
            // The run has failed. The first check with that verdict gives the headline, and the others are only named.
            _ => {
                let first = deciding.next();
                also_failed.extend(deciding.map(name));
                first.map_or_default(CheckResult::headline)
            }
        };

        // Only a broken guarantee matters more than a cluster that no longer works.
        let is_violated = matches!(verdict, Verdict::Violated | Verdict::ViolatedAsExpected);
        let headline = match analysis.final_outage(record) {
            Some(outage) if !is_violated => format!("{}. {headline}", outage.describe(record)),
            _ => match broken_assumptions(record) {
                faults if verdict == Verdict::Violated && !faults.is_empty() => {
                    format!(
                        "{headline}. Raft does not tolerate {}",
                        names(record, &faults)
                    )
                }
                _ => headline,
            },
        };

        RunVerdict {
            verdict,
            headline,
            also_failed,
            checks,
        }
    }

    /// Returns the headline, and the other checks that failed.
    pub fn summary(&self) -> String {
        match &self.also_failed[..] {
            [] => self.headline.clone(),
            others => format!("{}; also failed: {}", self.headline, others.join(", ")),
        }
    }

    /// Returns the result of a check, if it was run.
    pub fn of_check(&self, check: &Check) -> Option<&CheckResult> {
        self.checks.iter().find(|result| result.check == *check)
    }
}

/// Returns the indexes of the faults that Raft is not made to survive: it needs true member lists and disks, and for leases
/// true clocks.
fn broken_assumptions(record: &Record) -> Vec<usize> {
    let has_leases = record
        .setup
        .flags
        .iter()
        .any(|flag| flag.ends_with("lease"));
    let breaks_one = |change: &Change| match change.fault() {
        Some(Fault::EditCluster { .. }) => true,
        Some(Fault::Skew { percent, .. }) => {
            has_leases && (percent - 100.0).abs() > DRIFT_PERCENT_MAX
        }
        _ => change.replaces_disk(),
    };
    let indexes = 0..record.changes.len();
    indexes
        .filter(|index| breaks_one(&record.changes[*index]))
        .collect()
}

/// Returns the headline of a run that has passed all its `checks`: its most important results.
fn passed_headline(
    record: &Record,
    analysis: &Analysis,
    replay: Option<&Replay>,
    checks: &[CheckResult],
) -> String {
    let headline = if record.setup.scenario.is_none() {
        by_hand::headline(record, analysis, checks)
    } else {
        match &results(record, analysis, replay)[..] {
            [] if analysis.final_outage(record).is_some() => "No guarantee was broken".into(),
            [] => "every check passed".into(),
            sentences => sentences.join(". "),
        }
    };

    // The verdict says nothing about gaps: times in which this process was suspended or got no processor.
    let unobserved_us: u64 = record.gaps.iter().map(|gap| gap.us()).sum();
    if unobserved_us == 0 {
        return headline;
    }
    let unobserved = duration(unobserved_us);
    format!("{headline}. For {unobserved}, the lab itself did not run, and saw nothing")
}

/// Adds the check of the scenario to the others, and marks the violations that the scenario has declared as `expected`.
fn add_scenario(record: &Record, expected: &[Violation], checks: &mut Vec<CheckResult>) {
    let result = scenario(record, expected, checks).unless_disrupted(record);
    if result.verdict == Verdict::Incomplete {
        // The run was interrupted. Drop the checks that are `VACUOUS`, because it may have had no time to reach them.
        checks.retain(|result| result.verdict != Verdict::Vacuous);
    }
    checks.push(result);

    // Without a fault, a violation is a bug, whatever the scenario says.
    if !expected_failures::has_faults(record, u64::MAX) {
        return;
    }
    for result in checks {
        if expected.iter().any(|violation| result.shows(*violation)) {
            result.verdict = Verdict::ViolatedAsExpected;
        }
    }
}

/// Checks that the scenario was carried out, that its `expect` lines were met, and that the other `checks` have found
/// the violations that it has `declared` in its `violates` lines.
fn scenario(record: &Record, declared: &[Violation], checks: &[CheckResult]) -> CheckResult {
    let check = Check::Scenario;
    if let Some(failure) = &record.stopped {
        let verdict = if failure.exit == exit::INCOMPLETE {
            Verdict::Incomplete
        } else {
            Verdict::Error
        };
        return check.result(verdict, format!("stopped: {failure}"));
    }

    // `differs` is a reason why an unmet expectation proves nothing, such as a server that could not be observed.
    let all = &record.expectations;
    let is_failed = |checked: &&Checked| !checked.holds && checked.differs.is_none();
    if let Some(failed) = all.iter().find(is_failed) {
        let mut message = format!(
            "`{}` was not true after {} ms",
            failed.expect, failed.after_ms
        );
        // For `members idle`, the first detail says what a server still has to do, so it opens the message. The details
        // of other expectations only list the state of every server.
        if failed.expect.what == Expected::MembersIdle
            && let Some(reason) = failed.details.first()
        {
            message = format!("{reason}; {message}");
        }
        return check.result(Verdict::Unexpected, message);
    }

    // An unmet expectation that proves nothing makes the run only incomplete.
    for checked in all {
        if let Some(why) = &checked.differs {
            let message = format!("`{}` was not observed: {why}", checked.expect);
            return check.result(Verdict::Incomplete, message);
        }
    }
    if !is_played_to_its_end(record) {
        return check.result(Verdict::Incomplete, "it has not been played to its end");
    }

    // Each violation that the scenario declares must have been found by one of the other checks.
    for violation in declared {
        if !checks.iter().any(|result| result.shows(*violation)) {
            let name = violation.name();
            let message = format!("expected a violation of {name}, but found none");
            return check.result(Verdict::Unexpected, message);
        }
    }

    check.passed(format!("all {} expectations were met", all.len()))
}

/// Returns whether the record shows every line of the scenario as done, and a result for each expectation.
fn is_played_to_its_end(record: &Record) -> bool {
    let commands = record.setup.commands();
    let lines = commands.take_while(|command| **command != Command::Down);
    let expectations = lines
        .clone()
        .filter(|command| matches!(command, Command::Expect(_)));
    record.is_ended()
        && record.steps.len() == lines.count()
        && record.expectations.len() == expectations.count()
}
