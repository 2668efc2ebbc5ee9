//! Plays the scenario of a session in the simulator.

use std::iter::zip;
use std::time::Duration;

use raftlab_common::{Failure, exit};
use raftlab_judge::journals::Options;
use raftlab_runner::cluster::Cluster;
use raftlab_runner::judge::replay;
use raftlab_runner::monitoring::Span;
use raftlab_runner::record::Samples;
use raftlab_runner::simulated::{self, Inputs, Limits};
use raftlab_runner::{Record, Report, Run, Setup, Verdict};
use raftlab_scenario::{Command, Scenario, ScenarioError, Statement};
use raftlab_viewer::stream::{Detail, Kind, Stream};
use serde::Serialize;

use crate::observed::Observed;
use crate::{Cancel, Refused, notice};

/// Minimum period at the end of a session whose events include every heartbeat, in microseconds. The page simulates
/// less than this ahead, so playback stays within the period.
const RECENT_US: u64 = 7_000_000;

/// A time later than the end of any session, in microseconds: "never". JavaScript can represent it exactly.
const NEVER_US: u64 = 1 << 50;

/// Maximum number of [steps](Limits::steps_max) of the simulator in a session. More would take seconds.
const STEPS_MAX: u64 = 250_000;

/// Maximum number of steps in a session with a load, whose steps are mostly not shown. The scenarios of `raftlab random`
/// have a load.
const LOADED_STEPS_MAX: u64 = 500_000;

/// Number of bytes in the keys and values of a scenario for which each step counts once more. Any event may quote them.
const BYTES_PER_STEP: usize = 1024;

/// A played session. Times are microseconds since its start.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(rename = "Run"))]
pub struct Session {
    /// Observations until the end of the scenario. Their stream has a verdict only after a violation, a panic, or a
    /// failed expectation.
    #[serde(flatten)]
    pub observed: Observed,
    /// Lines of the scenario that were carried out, before `down`.
    #[cfg_attr(
        test,
        ts(type = "{ line: number, command: any, from_us: number, until_us: number }[]")
    )]
    pub lines: Vec<PlayedLine>,
    /// True if the scenario stops the cluster, so that it cannot be extended.
    pub is_final: bool,
    /// End of the scenario.
    pub end: u64,
    /// Time from which the events include every step, even heartbeats. If it changes, earlier events change too.
    pub all_events_from: u64,
    /// Reason why the last action has had no effect, if it proposes a membership change that no leader has accepted. A
    /// scenario may do that on purpose, but the page takes back such a click.
    pub refusal: Option<Refused>,
    /// Result for each goal, if the session is an attempt at a task.
    pub reached: Vec<Option<crate::goal::Reached>>,
    /// Changes of the advice for the learner, if the session is an attempt at a task.
    pub advised: Vec<crate::goal::Advised>,
    /// For each slide of the lesson, the events that it plays, if this session is the scenario of that slide.
    pub scenes: Vec<Option<crate::lesson::Scene>>,
}

/// A line of a scenario, and when it was carried out.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlayedLine {
    /// Number of the line, and its command.
    #[serde(flatten)]
    pub statement: Statement,
    /// Start and end of the command.
    #[serde(flatten)]
    pub span: Span,
}

/// Simulates a scenario from its start, and returns the events that the page animates.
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
        .any(|statement| statement.command == Command::Down);

    let run = simulate(&scenario, Samples::All, cancel, async |cluster| {
        // Advance the clock, so that the shutdown comes after the session's end and can be cut from its events.
        cluster.backend.sleep(Duration::from_micros(1)).await;
        cluster.shut_down().await
    })?;

    let record = &run.record;

    // The session ends with its last line, unless a panic has ended the run.
    let end = match record.steps.last() {
        Some(last) if record.panics.is_empty() => last.until_us,
        _ => record.end_us,
    };
    let lines: Vec<_> = zip(scenario.statements, &record.steps)
        .map(|(statement, &span)| PlayedLine { statement, span })
        .collect();

    // The page cannot animate every step of a long session, so the replay shows all steps only from some time on. That
    // time advances in jumps of `RECENT_US`, because the page has to draw all events again whenever it moves. A load
    // causes so many steps that the time never comes.
    let all_events_from = if has_load {
        NEVER_US
    } else {
        (end / RECENT_US).saturating_sub(1) * RECENT_US
    };
    // Before that time, only the heartbeats are left out. Under load, the writes are left out too.
    let options = Options {
        all_events_from: Some(all_events_from),
        keeps_changes: !has_load,
        ..replay::options(record)
    };

    // Replay and check the run, and keep the part of the result that the page shows.
    let report = Report::with(run.record, &run.journals, &options);
    let refusal = refused_change(&lines, &report);
    let mut stream = stream_for_stage(&report);
    cut(&mut stream, end);

    Ok(Session {
        observed: Observed::new(&report, stream),
        lines,
        is_final,
        end,
        all_events_from,
        refusal,
        reached: Vec::new(),
        advised: Vec::new(),
        scenes: Vec::new(),
    })
}

/// Returns the refusal of the last action, if that is a membership change which no leader has accepted.
fn refused_change(lines: &[PlayedLine], report: &Report) -> Option<Refused> {
    let is_action = |line: &&PlayedLine| !matches!(line.statement.command, Command::Wait(_));
    let actions: Vec<_> = lines.iter().filter(is_action).collect();
    let notice = notice::of_refused_change(&actions, report)?;
    Some(Refused {
        line: actions.last().map(|action| action.statement.line),
        ..Refused::new(notice)
    })
}

/// Returns the stream of a run, without the parts of its report that do not suit a session that is still going on.
fn stream_for_stage(report: &Report) -> Stream {
    let record = &report.record;
    let has_panicked = !record.panics.is_empty();
    let has_failed_expectation = record.expectations.last().is_some_and(|last| !last.holds);
    let mut stream = report.stream();

    // Keep the verdict only after a panic, a failed expectation or a violation. Any other verdict would be misleading
    // here, because it is about checks that need metrics, or about faults that have had no time to fire.
    if !has_panicked && !has_failed_expectation {
        stream.verdict.take_if(|badge| {
            !matches!(badge.name, Verdict::Violated | Verdict::ViolatedAsExpected)
        });
    }

    // Keep only the title. The results would reveal how the session ends before the animation gets there.
    stream.summary.truncate(1);
    stream.details.clear();
    stream
}

/// Plays a scenario exactly as `raftlab run` does, and returns its report, for a page that can be shared.
///
/// # Errors
///
/// The same as for [`play`].
pub fn report(text: &str, cancel: &Cancel) -> Result<Stream, Refused> {
    let run = simulate(&parse(text)?, Samples::All, cancel, async |cluster| {
        cluster.shut_down().await
    })?;
    let mut stream = Report::new(run.record, &run.journals).stream();

    // A session need not have clients, so do not call it vacuous.
    stream
        .verdict
        .take_if(|badge| badge.name == Verdict::Vacuous);

    // Include the text of the scenario, because readers of the page do not have its file.
    let lines = text.lines().map(String::from).collect();
    stream.details.push(Detail::new("session.scenario", lines));
    Ok(stream)
}

/// Parses the text of a session, and gives it a title if it has none.
pub(crate) fn parse(text: &str) -> Result<Scenario, Refused> {
    if text.len() > crate::TEXT_BYTES_MAX {
        return Err(Refused::too_large());
    }

    let mut scenario = Scenario::parse("session", text).map_err(|error| mistakes(&error, text))?;
    if scenario.about.is_empty() {
        scenario.about = "A simulated cluster".into();
    }
    Ok(scenario)
}

/// Returns a refusal that lists all mistakes in the text of a scenario.
fn mistakes(error: &ScenarioError, text: &str) -> Refused {
    let mistakes: Vec<_> = error
        .mistakes
        .iter()
        .map(|(line, mistake)| format!("Line {line}: {}", mistake.message))
        .collect();

    // If a clicked line is right by itself, it does not fit the lines before it, which say what servers there are.
    let wrong_line = error.line().and_then(|line| text.lines().nth(line - 1));
    let is_well_formed = wrong_line.is_some_and(|line| Command::parse_line(line).is_ok());
    let notice = if is_well_formed {
        notice::NO_SUCH_SERVER
    } else {
        notice::BUG
    };

    Refused {
        line: error.line(),
        notice: Some(notice.into()),
        ..Refused::new(mistakes.join("\n"))
    }
}

/// Plays the lines of a scenario in the simulator, and then calls `end`, which finishes the run and returns it. The
/// scenario is refused if it takes too many steps, is cancelled, or has a line that fails.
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
    let limits = Limits {
        steps_max: steps_max(scenario, &setup),
        cancel: cancel.clone(),
    };
    let cluster = simulated::cluster(setup, Box::new(|_| {}), limits, Inputs::default())?;

    let mut failed_line = None;
    let outcome = simulated::complete(&cluster, async {
        // Continue even if no leader is elected: a disabled rule can cause that, and the user should see it.
        if let Err(failure) = cluster.bootstrap().await
            && failure.exit != exit::UNREACHABLE
        {
            return Err(failure);
        }
        if let Some(failure) = raftlab_runner::play::play(&cluster).await {
            failed_line = Some(refuse_line(scenario, &cluster, &failure));
        }
        end(&cluster).await
    });

    // There is no outcome if the run was cancelled or has reached its limit of steps.
    let Some(result) = outcome else {
        let unfinished = unfinished_statement(scenario, &cluster.run.record());
        return Err(Refused {
            line: unfinished.map(|statement| statement.line),
            ..Refused::too_large()
        });
    };
    match failed_line {
        Some(refused) => Err(refused),
        None => Ok(result?),
    }
}

/// Returns the first statement that was not completed.
fn unfinished_statement<'a>(scenario: &'a Scenario, record: &Record) -> Option<&'a Statement> {
    scenario.statements.get(record.steps.len())
}

/// Returns the refusal of the line that has just failed.
fn refuse_line(scenario: &Scenario, cluster: &Cluster, failure: &Failure) -> Refused {
    let running = cluster.running();
    let record = cluster.run.record();
    let Some(Statement { line, command }) = unfinished_statement(scenario, &record) else {
        return Refused::bug(failure);
    };
    Refused {
        notice: Some(notice::of_failure(command, failure, &running, &record)),
        ..Refused::at(*line, &format!("`{command}`: {failure}"))
    }
}

/// Returns the number of steps that the simulator may take for a scenario. Long keys and values make it smaller.
fn steps_max(scenario: &Scenario, setup: &Setup) -> u64 {
    let budget = if has_load(scenario) {
        LOADED_STEPS_MAX
    } else {
        STEPS_MAX
    };
    let bytes: usize = setup
        .requests()
        .map(|request| request.key.len() + request.action.value_bytes())
        .sum();
    let cost_per_step = 1 + bytes / BYTES_PER_STEP;
    budget / cost_per_step as u64
}

fn has_load(scenario: &Scenario) -> bool {
    scenario
        .statements
        .iter()
        .any(|statement| matches!(statement.command, Command::Load(_)))
}

/// Removes what happened after the end of the scenario, when its servers were stopped.
fn cut(stream: &mut Stream, end: u64) {
    stream.events.retain(|event| event.at <= end);

    // Drop the explanations of faults: they name later consequences, which change with each new scenario line.
    for event in &mut stream.events {
        if matches!(event.kind, Kind::Fault | Kind::Crash) {
            event.because.clear();
        }
    }

    stream.quorums.retain(|quorum| quorum.from <= end);
    stream.faults.retain(|fault| fault.from <= end);
    for fault in &mut stream.faults {
        fault.to.take_if(|to| *to > end);
    }
}
