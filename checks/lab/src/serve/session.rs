//! Plays the scenario of a session in the simulator.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_units::{Failure, exit};
use raftlab_viewer::Verdict;
use raftlab_viewer::stream::{Kind, Stream};
use serde::Serialize;

use super::{Limit, Refused};
use crate::cluster::Cluster;
use crate::cluster::recording::{Samples, Settings};
use crate::cluster::simulated::Simulated;
use crate::play::{self, Progress, end};
use crate::report::{self, Judgements, judgements};
use crate::run::narrator::Where;
use crate::scenario::{Command, Scenario};
use crate::verbs::supervise::FOUNDED_WITHIN;
use raftlab_judge::history::{Operation as Request, Outcome};
use raftlab_judge::journals::{self, Options};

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

/// Temporary directory that is deleted, with its contents, when this value is dropped.
pub(super) struct Scratch(pub PathBuf);

impl Scratch {
    pub fn create() -> Result<Scratch, Failure> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let name = format!("raftlab-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let dir = std::env::temp_dir().join(name);
        fs::create_dir_all(&dir).map_err(|error| Failure::at(&dir, &error))?;
        Ok(Scratch(dir))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Plays a scenario, and returns its events.
///
/// # Errors
///
/// If the scenario has a mistake, takes too many steps, or a line is not possible when its turn comes.
pub fn play(text: &str, purpose: Purpose) -> Result<Session, Refused> {
    let (session, (mut stream, requests)) = play_and(text, purpose, |dir, session, _| {
        let judgements = if purpose == Purpose::Stage {
            let options =
                Options { all_events_from: Some(session.all_events_from), ..judgements::options(dir)? };
            let replayed =
                journals::judge(&journals::Journals::Directory(judgements::journals(dir)), &options);
            Judgements { validation: Some(judgements::validation(replayed)), ..Judgements::default() }
        } else {
            judgements::judge(dir)?
        };
        report::story_and_requests(dir, &judgements)
    })?;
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

/// Plays a scenario, and calls `then` with the directory of the run, the session, and the servers that were running at
/// the end.
///
/// # Errors
///
/// If the scenario has a mistake, a line is not possible when its turn comes, or `then` fails.
pub fn play_and<T>(
    text: &str,
    purpose: Purpose,
    then: impl FnOnce(&Path, &Session, &[NodeId]) -> Result<T, Failure>,
) -> Result<(Session, T), Refused> {
    let scenario = Scenario::parse("session", text)
        .map_err(|error| Refused { line: error.line(), ..Refused::new(error.to_string()) })?;
    let scratch = Scratch::create()?;
    let has_load = scenario.steps.iter().any(|step| matches!(step.command, Command::Load(_)));
    let settings = settings(&scenario, purpose, has_load)?;
    let mut simulated = Simulated::create(&scratch.0, settings, Where::Nowhere)?;
    let mut is_exhausted = simulated.limit_steps(STEPS_MAX);
    let cluster = Cluster::new(simulated.recording(), Box::new(simulated))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let runtime = runtime.map_err(|error| Failure::io(format!("starting a simulation: {error}")))?;
    let mut progress = Progress::default();
    let simulation = async {
        let began = cluster.run.now().at_us;
        // Continue even if no leader is elected: a disabled rule can cause that, and the user should see it.
        if let Err(failure) = cluster.found(FOUNDED_WITHIN).await
            && failure.exit != exit::UNREACHABLE
        {
            return Err(failure);
        }
        progress.times.push(cluster.run.now().at_us);
        play::play(&cluster, &scenario, &mut progress).await;
        // An expectation that fails ends the scenario. A person can go on from there.
        if progress.outcomes.last().is_some_and(|outcome| !outcome.holds) {
            progress.times.push(cluster.run.now().at_us);
        }
        let running: Vec<_> = cluster.running().into_iter().collect();
        let end = cluster.run.now().at_us;
        let names = scenario.steps.iter().filter_map(|step| match &step.command {
            Command::Operate(operate) => Some(operate.name.clone()),
            _ => None,
        });
        let answered = names.filter(|name| cluster.run.workload.outcome(name).is_some()).collect();
        if purpose != Purpose::Search {
            // Advance the clock, so that the shutdown comes after the session's end and can be cut from its events.
            cluster.backend.sleep(Duration::from_micros(1)).await;
            end::stop_all(&cluster).await?;
            end::record(&cluster, &progress)?;
        }
        Ok::<_, Failure>((running, answered, began, end))
    };
    let played = runtime.block_on(async {
        tokio::select! {
            biased;
            played = simulation => Some(played),
            _ = is_exhausted.changed() => None,
        }
    });
    let line = scenario.steps.get(progress.times.len()).map(|step| step.line);
    let played = played.filter(|_| !*is_exhausted.borrow());
    let (running, answered, began, end) =
        played.ok_or_else(|| Refused { line, ..Refused::exceeds(Limit::Steps) })??;
    drop(cluster);
    if let Some(Failure { message, .. }) = progress.stopped {
        return Err(Refused { line, ..Refused::new(message) });
    }
    let starts = [began].into_iter().chain(progress.times.iter().copied());
    let lines = scenario.steps.iter().zip(starts.zip(&progress.times)).map(|(step, (at, until))| {
        PlayedStep { line: step.line, text: step.command.to_string(), at: at - began, until: until - began }
    });
    let (stream, operations) = (Stream::default(), Vec::new());
    // Round down so that this time changes rarely: after each change, the page needs all events again.
    let all_events_from = if has_load { NEVER_US } else { (end / RECENT_US).saturating_sub(1) * RECENT_US };
    let session =
        Session { stream, lines: lines.collect(), operations, end: end - began, all_events_from, answered };
    let result = then(&scratch.0, &session, &running)?;
    Ok((session, result))
}

fn settings(scenario: &Scenario, purpose: Purpose, has_load: bool) -> Result<Settings, Failure> {
    let (initial_voters, flags) = scenario.founding();
    Ok(Settings {
        command: "lab run session.scenario".to_string(),
        seed: 1,
        initial_voters,
        flags,
        is_recorded: true,
        samples: match purpose {
            Purpose::Report => Samples::All,
            Purpose::Stage if has_load => Samples::Status,
            Purpose::Stage | Purpose::Search => Samples::None,
        },
        scenario: Some(scenario.clone()),
    })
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
