//! Plays the scenario of a session in the simulator.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt;
use raftlab_core::NodeId;
use raftlab_judge::journals::Options;
use raftlab_node::operation::{Operation as Request, Outcome};
use raftlab_runner::record::Samples;
use raftlab_runner::report::{Replay, replay};
use raftlab_runner::{Report, Run, Setup, Verdict, play, simulated};
use raftlab_scenario::{Command, Scenario};
use raftlab_units::{Failure, exit};
use raftlab_viewer::stream::{Kind, Stream};
use serde::Serialize;

use super::{Limit, Refused};

/// Minimum period at the end of a session whose events include every heartbeat, in microseconds. The page simulates
/// less than this ahead, so playback stays within the period.
const RECENT_US: u64 = 10_000_000;

/// A time later than the end of any session, in microseconds: "never". JavaScript can represent it exactly.
const NEVER_US: u64 = 1 << 50;

/// Maximum number of steps of the simulator in a session. More would take seconds.
const STEPS_MAX: u64 = 250_000;

/// A played session.
#[derive(Debug)]
pub struct Session {
    /// Events until the end of the scenario.
    pub stream: Stream,
    /// Lines of the scenario, with the times at which they were carried out.
    pub lines: Vec<PlayedStep>,
    /// Requests of the scenario's clients.
    pub operations: Vec<Operation>,
    /// End of the scenario, in microseconds since its start.
    pub end: u64,
    /// Time from which the events include every step, even heartbeats, on the run's clock. `NEVER_US` under load.
    pub all_events_from: u64,
    /// Names of the requests that had ended for their clients by the end of the scenario, with a response or with an
    /// unknown outcome.
    answered: BTreeSet<String>,
}

/// Purpose of playing a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Animation in the browser: events only, without checks and evidence.
    Stage,
    /// Report with checks. They need samples of the servers, which take most of the time.
    Report,
    /// Start of a search by the model checker, from the last moment. The servers are not stopped.
    Search,
}

/// A line of a scenario, and when it was carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PlayedStep {
    /// Number of the line, from 1.
    pub line: usize,
    /// Command on this line of the scenario.
    pub text: String,
    /// Start of the command, in microseconds since the start of the session.
    pub at: u64,
    /// End of the command, in microseconds since the start of the session.
    pub until: u64,
}

/// A request of a client in the scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Operation {
    name: String,
    /// Line of the scenario that has the request.
    text: String,
    /// Time of the request, in microseconds since the start of the session.
    at: u64,
    /// Time at which the client got a response or gave up. `None` if that was not before the end of the scenario.
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<u64>,
    /// `pending`, `done`, `failed`, `unknown` or `stale`.
    result: &'static str,
    /// Value that was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
}

/// Plays a scenario, and returns its events.
///
/// # Errors
///
/// If the scenario has a mistake, takes too many steps, or a line is not possible when its turn comes.
pub fn play(text: &str, purpose: Purpose) -> Result<Session, Refused> {
    let (session, Run { record, journals, .. }, _) = simulate(text, purpose)?;
    let report = if purpose == Purpose::Stage {
        let options = Options { all_events_from: Some(session.all_events_from), ..replay::options(&record) };
        let replay = Replay::new(&record, &journals, &options);
        Report::of(record, replay, None)
    } else {
        Report::new(record, &journals)
    };
    let (mut stream, requests) = (report.stream(), report.analysis.requests);
    if purpose == Purpose::Stage {
        (stream.verdict, stream.details) = (None, Vec::new());
    }
    // Readers of a shared page have neither the directory of the run nor the file of the scenario.
    if let Some(repeat) = stream.details.iter_mut().find(|detail| detail.title == "Repeat it") {
        let how =
            "To repeat this run, save these lines as session.scenario, and run: lab run session.scenario";
        repeat.lines = [how, ""].into_iter().chain(text.lines()).map(String::from).collect();
    }
    let operations = operations(&session, requests, &stream);
    Ok(cut(Session { stream, operations, ..session }))
}

/// Plays a scenario. Returns the session without its events, the run, and the servers that were running at the end.
///
/// # Errors
///
/// If the scenario has a mistake, takes too many steps, or a line is not possible when its turn comes.
pub fn simulate(text: &str, purpose: Purpose) -> Result<(Session, Run, Vec<NodeId>), Refused> {
    let scenario = Scenario::parse("session", text)
        .map_err(|error| Refused { line: error.line(), ..Refused::new(error.to_string()) })?;
    let has_load = scenario.steps.iter().any(|step| matches!(step.command, Command::Load(_)));
    let samples = match purpose {
        Purpose::Report => Samples::All,
        Purpose::Stage if has_load => Samples::Status,
        Purpose::Stage | Purpose::Search => Samples::None,
    };
    let setup =
        Setup { command: "raftlab run session.scenario".into(), samples, ..Setup::new(scenario.clone()) };
    let cluster = simulated::cluster(setup, Box::new(|_| {}), STEPS_MAX)?;
    let simulation = async {
        // Continue even if no leader is elected: a disabled rule can cause that, and the user should see it.
        if let Err(failure) = cluster.bootstrap().await
            && failure.exit != exit::UNREACHABLE
        {
            return Err(failure);
        }
        play::play(&cluster).await;
        let (running, end) = (cluster.running().into_iter().collect(), cluster.run.now());
        let names: Vec<_> = cluster.run.record().request_names.values().cloned().collect();
        let answered = names.into_iter().filter(|name| cluster.run.answer(name).is_some()).collect();
        // Advance the clock, so that the shutdown comes after the session's end and can be cut from its events.
        cluster.backend.sleep(Duration::from_micros((purpose != Purpose::Search).into())).await;
        let run = if purpose == Purpose::Search { cluster.finish()? } else { cluster.shut_down().await? };
        Ok::<_, Failure>((run, running, answered, end))
    };
    let line = |done: usize| scenario.steps.get(done).map(|step| step.line);
    let exhausted =
        || Refused { line: line(cluster.run.record().steps.len()), ..Refused::exceeds(Limit::Steps) };
    let (run, running, answered, end) = simulation.now_or_never().ok_or_else(exhausted)??;
    if let Some(failure) = &run.record.stopped {
        return Err(Refused { line: line(run.record.steps.len()), ..Refused::new(failure.to_string()) });
    }
    let lines = scenario.steps.iter().zip(&run.record.steps).map(|(step, span)| PlayedStep {
        line: step.line,
        text: step.command.to_string(),
        at: span.from_us,
        until: span.until_us,
    });
    let (stream, operations) = (Stream::default(), Vec::new());
    // Round down so that this time changes rarely: after each change, the page needs all events again.
    let all_events_from = if has_load { NEVER_US } else { (end / RECENT_US).saturating_sub(1) * RECENT_US };
    Ok((Session { stream, lines: lines.collect(), operations, end, all_events_from, answered }, run, running))
}

/// Describes the requests, with what is known of them at the end of the scenario.
fn operations(session: &Session, requests: Vec<(String, Request)>, stream: &Stream) -> Vec<Operation> {
    let violated =
        stream.events.iter().filter(|event| event.kind == Kind::Client && event.violation.is_some());
    let stale: Vec<_> = violated.map(|event| Some(event.at)).collect();
    let lines =
        session.lines.iter().filter(|line| line.text.starts_with("put ") || line.text.starts_with("get "));
    let operation = |(line, (name, request)): (&PlayedStep, (String, Request))| {
        let to = request.end_us.or(request.gave_up_us).filter(|to| *to <= session.end);
        let (result, value) = match request.outcome {
            Outcome::Unknown if session.answered.contains(&name) => ("unknown", None),
            _ if to.is_none() => ("pending", None),
            Outcome::Read(value) => {
                let result = if stale.contains(&to) { "stale" } else { "done" };
                (result, Some(value.unwrap_or_else(|| "nothing".into())))
            }
            Outcome::Failed => ("failed", None),
            Outcome::Unknown => ("unknown", None),
            Outcome::Done | Outcome::Swapped | Outcome::Unequal(_) => ("done", None),
        };
        Operation { name, text: line.text.clone(), at: line.at, to, result, value }
    };
    lines.zip(requests).map(operation).collect()
}

/// Removes what happened after the end of the scenario, when its servers were stopped.
fn cut(mut session: Session) -> Session {
    let (stream, end) = (&mut session.stream, session.end);
    // A session without clients is fine, so drop a VACUOUS verdict. Also replace the placeholder title.
    stream.verdict.take_if(|verdict| verdict.name == Verdict::Vacuous);
    if stream.summary == ["session"] {
        stream.summary = vec!["A simulated cluster".to_string()];
    }
    stream.events.retain(|event| event.at <= end);
    // Drop the explanations of faults: they name later consequences, which change with each new scenario line.
    let faults = stream.events.iter_mut().filter(|event| matches!(event.kind, Kind::Fault | Kind::Crash));
    faults.for_each(|event| event.because.clear());
    stream.faults.retain(|fault| fault.from <= end);
    for fault in &mut stream.faults {
        fault.to = fault.to.filter(|to| *to <= end);
    }
    session
}
