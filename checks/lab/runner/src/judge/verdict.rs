//! The verdict of a run: the results of checks that a person can follow, and the worst of them.
//!
//! A run is `PASSED` only if nothing is missing: an orderly end, replayed journals, a linearizable history, faults that
//! fired, acknowledged operations, and a scenario whose expectations were met. A scenario can declare that it violates a
//! property: then it must, and the run is "VIOLATED, as expected".
//!
//! A person who controls a cluster by hand has promised to test nothing. Such a run may lack writes, and its faults may
//! have no effect. Its verdict then says what was not tested.

use raftlab_common::format::{duration, enumerated, grouped};
use raftlab_common::{Verdict, exit};
use raftlab_judge::clients::HistoryReport;
use raftlab_scenario::{Command, Expected, Fault, Violation};
use raftlab_viewer::quorum::Inability;
use raftlab_viewer::stream::Kind;

use super::analysis::Analysis;
use super::check::{Check, CheckResult};
use super::explain::names;
use super::replayed::Replay;
use super::{by_hand, checks, expected_failures, stepped};
use crate::record::{Change, Checked, Record};

/// Drift of a clock that a lease tolerates by default, in percent.
const DRIFT_PERCENT_MAX: f64 = 10.0;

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

impl RunVerdict {
    /// Runs all checks on a run, takes the worst of their verdicts, and writes the headline for it. `replay` and
    /// `history` are the results of checking the servers' journals and the clients' history, if that was done.
    pub(crate) fn of(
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
            Verdict::Passed if record.given.is_held => stepped::passed(record),
            Verdict::Violated if record.given.is_held => {
                stepped::violated(record, &deciding.collect::<Vec<_>>())
            }
            Verdict::Passed => passed_headline(record, analysis, replay),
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
            Some(outage) if !is_violated && !record.is_held() => {
                format!("{}. {headline}", outage.describe(record))
            }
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
    let breaks_one = |change: &Change| match change.fault() {
        Some(Fault::EditCluster { .. }) => true,
        Some(Fault::Skew { percent, .. }) => {
            record.given.has_leases && (percent - 100.0).abs() > DRIFT_PERCENT_MAX
        }
        _ => change.replaces_disk(),
    };
    let indexes = 0..record.changes.len();
    indexes
        .filter(|index| breaks_one(&record.changes[*index]))
        .collect()
}

/// Returns the headline of a run that has passed all its checks: its most important results.
fn passed_headline(record: &Record, analysis: &Analysis, replay: Option<&Replay>) -> String {
    let headline = if record.setup.scenario.is_none() {
        by_hand::headline(record, analysis)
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

/// Returns the results of a run as sentences without a full stop: about its service, its voters and its logs.
pub fn results(record: &Record, analysis: &Analysis, replay: Option<&Replay>) -> Vec<String> {
    let mut sentences = Vec::from_iter(about_outages(record, analysis));
    if let Some(voters) = analysis.changed_voters(record) {
        sentences.push(format!("The voters are now {}", enumerated(voters)));
    }

    // A server can return between the last samples and the end of the run. Then only its journal shows that.
    let caught_up = replay.map_or_default(caught_up);
    let mut absent = analysis.absent_voters(record);
    absent.retain(|server, seen| *seen == Inability::Down || !caught_up.contains(&server));
    if !absent.is_empty() {
        let absent = enumerated(absent.keys());
        sentences.push(format!("The cluster works without {absent}"));
    }
    sentences.extend(replay.and_then(about_logs));
    sentences
}

/// Describes the longest outage, or says that the faults have led to none.
fn about_outages(record: &Record, analysis: &Analysis) -> Option<String> {
    // An outage at the end has a sentence of its own, which comes first.
    if analysis.final_outage(record).is_some() {
        return None;
    }
    let Some(longest) = analysis.longest_past_outage(record) else {
        return (!analysis.fault_windows.is_empty()).then(|| "No outage was seen".into());
    };
    let sentence = longest.describe(record);
    Some(match analysis.past_outages(record).count() {
        1 => sentence,
        count => format!("{sentence}. It was the longest of {count} outages"),
    })
}

/// Describes the first truncation of a log, or else how many servers have applied the same entries.
fn about_logs(replay: &Replay) -> Option<String> {
    if let Some(truncation) = replay
        .events
        .list
        .iter()
        .find(|event| event.kind == Kind::Truncate)
    {
        return Some(truncation.label.clone());
    }
    let servers = caught_up(replay);
    let longest = &replay.figures.servers[*servers.first()?];
    let same = servers.len();
    let entries = match longest.applied {
        1 => "entry".to_string(),
        applied => format!("{} entries", grouped(applied)),
    };
    (same > 1).then(|| format!("{same} servers apply the same {entries}"))
}

/// Returns the servers that have applied the longest sequence of entries.
fn caught_up(replay: &Replay) -> Vec<&String> {
    let servers = &replay.figures.servers;
    let longest = servers.values().max_by_key(|figures| figures.applied);
    let digest = longest.map(|figures| &figures.digest);
    let same = servers
        .iter()
        .filter(|(_, figures)| Some(&figures.digest) == digest);
    same.map(|(server, _)| server).collect()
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
        if matches!(failed.expect.what, Expected::State(..)) {
            return check.result(Verdict::Unexpected, failed.details.join("; "));
        }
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
