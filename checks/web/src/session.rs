//! Plays the scenario of a session in the simulator.

use std::time::Duration;

use raftlab_judge::journals::Options;
use raftlab_observe::Span;
use raftlab_runner::cluster::Cluster;
use raftlab_runner::record::Samples;
use raftlab_runner::report::replay;
use raftlab_runner::simulated::{self, Limits};
use raftlab_runner::{Record, Report, Run, Setup, Verdict};
use raftlab_scenario::{Command, Scenario, ScenarioError, Statement};
use raftlab_units::{Failure, exit};
use raftlab_viewer::stream::{Detail, Kind, Stream};
use serde::Serialize;

use crate::{Cancel, Refused};

/// Minimum period at the end of a session whose events include every heartbeat, in microseconds. The page simulates
/// less than this ahead, so playback stays within the period.
const RECENT_US: u64 = 7_000_000;

/// A time later than the end of any session, in microseconds: "never". JavaScript can represent it exactly.
const NEVER_US: u64 = 1 << 50;

/// Maximum number of [steps](Limits::steps_max) of the simulator in a session. More would take seconds.
const STEPS_MAX: u64 = 250_000;

/// The same for a session with a load, whose steps are mostly not shown. The scenarios of `raftlab random` have one.
const LOADED_STEPS_MAX: u64 = 500_000;

/// Number of bytes in the keys and values of a scenario for which each step counts once more. Any event may quote them.
const BYTES_PER_STEP: usize = 1024;

/// A played session. Times are microseconds since its start.
#[derive(Debug, Serialize)]
pub struct Session {
    /// Events until the end of the scenario. It has a verdict only after a violation, a panic, or a failed expectation.
    pub stream: Stream,
    /// Lines of the scenario that were carried out, before `down`.
    pub lines: Vec<PlayedStep>,
    /// True if the scenario stops the cluster, so that it cannot be extended.
    pub is_final: bool,
    /// End of the scenario.
    pub end: u64,
    /// Time from which the events include every step, even heartbeats. If it changes, earlier events change too.
    pub all_events_from: u64,
    /// Result for each goal, if the session is an attempt at a task.
    pub reached: Vec<Option<crate::goal::Reached>>,
}

/// A line of a scenario, and when it was carried out.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlayedStep {
    /// Number of the line, and its command.
    #[serde(flatten)]
    pub step: Statement,
    /// Start and end of the command.
    #[serde(flatten)]
    pub span: Span,
}

/// Plays a scenario, and returns its events for the stage.
///
/// # Errors
///
/// If the scenario has a mistake, takes too many steps, or a line is not possible when its turn comes.
pub fn play(text: &str, cancel: &Cancel) -> Result<Session, Refused> {
    let scenario = parse(text)?;
    let has_load = has_load(&scenario);
    let is_final = scenario
        .statements
        .iter()
        .any(|step| step.command == Command::Down);
    // Metrics take most of the time of a simulation, and only the checks of a report need them.
    let samples = if has_load {
        Samples::Status
    } else {
        Samples::None
    };
    let Run {
        record, journals, ..
    } = simulate(&scenario, samples, cancel, async |cluster| {
        // Advance the clock, so that the shutdown comes after the session's end and can be cut from its events.
        cluster.backend.sleep(Duration::from_micros(1)).await;
        cluster.shut_down().await
    })?;
    let end = record
        .steps
        .last()
        .filter(|_| record.panics.is_empty())
        .map_or(record.end_us, |last| last.until_us);
    let lines = scenario
        .statements
        .into_iter()
        .zip(&record.steps)
        .map(|(step, &span)| PlayedStep { step, span });
    let lines = lines.collect();
    // Round down so that this time changes rarely: after each change, the page draws all events again.
    let all_events_from = if has_load {
        NEVER_US
    } else {
        (end / RECENT_US).saturating_sub(1) * RECENT_US
    };
    let options = Options {
        all_events_from: Some(all_events_from),
        keeps_changes: !has_load,
        ..replay::options(&record)
    };
    let has_failed =
        !record.panics.is_empty() || record.expectations.last().is_some_and(|last| !last.holds);
    let mut stream = Report::with(record, &journals, &options).stream();
    // Other verdicts are about checks that need metrics, or faults that have had no time to fire.
    stream.verdict.take_if(|badge| {
        !has_failed && !matches!(badge.name, Verdict::Violated | Verdict::ViolatedAsExpected)
    });
    // The results tell how the session ends, before the stage shows it.
    stream.summary.truncate(1);
    stream.details.clear();
    cut(&mut stream, end);
    Ok(Session {
        stream,
        lines,
        is_final,
        end,
        all_events_from,
        reached: Vec::new(),
    })
}

/// Plays a scenario exactly as `raftlab run` does, and returns its report, for a page that can be shared.
///
/// # Errors
///
/// Those of [`play`].
pub fn report(text: &str, cancel: &Cancel) -> Result<Stream, Refused> {
    let run = simulate(&parse(text)?, Samples::All, cancel, async |cluster| {
        cluster.shut_down().await
    })?;
    let mut stream = Report::new(run.record, &run.journals).stream();
    // A session without clients is fine.
    stream
        .verdict
        .take_if(|badge| badge.name == Verdict::Vacuous);
    // Readers of the page do not have the file of the scenario.
    stream.details.push(Detail::new(
        "session.scenario",
        text.lines().map(String::from).collect(),
    ));
    Ok(stream)
}

/// Parses the text of a session, and gives it a title if it has none.
pub(crate) fn parse(text: &str) -> Result<Scenario, Refused> {
    let refused = |error: ScenarioError| {
        let lines = error
            .mistakes
            .iter()
            .map(|(line, mistake)| format!("Line {line}: {}", mistake.message));
        Refused {
            line: error.line(),
            ..Refused::new(lines.collect::<Vec<_>>().join("\n"))
        }
    };
    if text.len() > crate::QUESTION_BYTES_MAX {
        return Err(Refused::too_large());
    }
    let mut scenario = Scenario::parse("session", text).map_err(refused)?;
    if scenario.about.is_empty() {
        scenario.about = "A simulated cluster".into();
    }
    Ok(scenario)
}

/// Plays the lines of a scenario within the limits, and then calls `end`.
pub(crate) fn simulate(
    scenario: &Scenario,
    samples: Samples,
    cancel: &Cancel,
    end: impl AsyncFnOnce(&Cluster) -> Result<Run, Failure>,
) -> Result<Run, Refused> {
    let setup = Setup {
        command: "raftlab run session.scenario".into(),
        samples,
        ..Setup::new(scenario.clone())
    };
    let bytes = setup
        .requests()
        .map(|request| request.key.len() + request.action.value_bytes());
    let steps_max = if has_load(scenario) {
        LOADED_STEPS_MAX
    } else {
        STEPS_MAX
    };
    let steps_max = steps_max / (1 + bytes.sum::<usize>() / BYTES_PER_STEP) as u64;
    let cluster = simulated::cluster(
        setup,
        Box::new(|_| {}),
        Limits {
            steps_max,
            cancel: cancel.clone(),
        },
    )?;
    let run = simulated::complete(&cluster, async {
        // Continue even if no leader is elected: a disabled rule can cause that, and the user should see it.
        if let Err(failure) = cluster.bootstrap().await
            && failure.exit != exit::UNREACHABLE
        {
            return Err(failure);
        }
        raftlab_runner::play::play(&cluster).await;
        end(&cluster).await
    });
    let line = |record: &Record| {
        scenario
            .statements
            .get(record.steps.len())
            .map(|step| step.line)
    };
    let run = run.ok_or_else(|| Refused {
        line: line(&cluster.run.record()),
        ..Refused::too_large()
    })??;
    match run.record.stopped.clone() {
        Some(failure) => Err(Refused {
            line: line(&run.record),
            ..failure.into()
        }),
        None => Ok(run),
    }
}

fn has_load(scenario: &Scenario) -> bool {
    scenario
        .statements
        .iter()
        .any(|step| matches!(step.command, Command::Load(_)))
}

/// Removes what happened after the end of the scenario, when its servers were stopped.
fn cut(stream: &mut Stream, end: u64) {
    stream.events.retain(|event| event.at <= end);
    // Drop the explanations of faults: they name later consequences, which change with each new scenario line.
    let faults = stream
        .events
        .iter_mut()
        .filter(|event| matches!(event.kind, Kind::Fault | Kind::Crash));
    faults.for_each(|event| event.because.clear());
    stream.faults.retain(|fault| fault.from <= end);
    for fault in &mut stream.faults {
        fault.to.take_if(|to| *to > end);
    }
}
