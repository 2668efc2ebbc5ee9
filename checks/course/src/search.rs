//! Continues a session in the model checker: the shortest way to break the cluster without a rule, or steps that a
//! person chooses. The model starts with the servers at the end of the scenario; messages on their way are lost,
//! links are healed, and crashed servers restart from their disks.

use std::sync::Arc;
use std::time::Duration;

use raftlab_actors::{
    Action, Bounds, Event, Fault, Property, RaftModel, Reconfiguration, Server, Setup, State, Tick,
    at, label,
};
use raftlab_core::Features;
use raftlab_engine::Limit;
use raftlab_judge::journals::{self, decode_commands, describe_command};
use raftlab_runner::Journals;
use raftlab_runner::judge::replay;
use raftlab_runner::record::Samples;
use raftlab_search::{Method, search};
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_traces::trace::Trace;
use raftlab_traces::{browse, explain, stream};
use raftlab_viewer::stream::{Event as StreamEvent, Stream};
use serde::Serialize;

use crate::{Cancel, Progress, Refused, session, snapshots};

/// Maximum duration of a search on a server. In the browser, it runs until the person stops it.
const DURATION_MAX: Duration = Duration::from_secs(30);

/// Maximum size of the tables of a search. Figure 8 needs more than 64 MiB.
const BYTES_MAX: u64 = 256 << 20;

/// Maximum number of entries in the history of a server with which the model can start.
const ENTRIES_MAX: usize = 4096;

/// Maximum number of steps that a person can choose.
const STEPS_MAX: usize = 200;

/// An execution of the model, and the ways in which a person can continue it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(rename = "Execution"))]
pub struct ShownExecution {
    /// Events. The last one has the violation, if there is one.
    #[cfg_attr(test, ts(type = "Stream"))]
    pub stream: Stream,
    /// [Labels](label) of its steps.
    pub steps: Vec<String>,
    /// Choices at each moment: before the first step, and after each one.
    pub choices: Vec<Choices>,
    /// Highest term that the bounds allow.
    max_term: u64,
}

/// The possible steps in one state, and the rest of its limits.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Choices {
    /// Steps that would change the state.
    pub moves: Vec<Move>,
    /// How often each limited kind of step, such as `crash`, may still happen.
    remaining: Vec<(&'static str, u32)>,
}

/// A step that a person can choose.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Move {
    /// Its [`label`].
    pub step: String,
    /// Server at which it happens.
    server: String,
    /// Label of its button.
    name: String,
    /// True for an election timeout.
    is_timeout: bool,
    /// True for a membership change.
    is_change: bool,
    /// The step in plain words.
    description: String,
    /// For a delivery, the id of its message in the stream.
    pub message: Option<u64>,
}

/// Result of a search for a violation.
#[derive(Debug, Serialize)]
pub struct Searched {
    /// The violation. If the search found none, this is the counterexample of the gallery: some rules matter only in a
    /// new cluster, for example while logs are empty.
    pub execution: ShownExecution,
    /// True if the execution starts with the session's servers.
    pub is_found: bool,
    /// True if the property holds in all states within the bounds.
    pub holds: bool,
    states: u64,
    /// True if the search ended at its limit of memory.
    is_out_of_memory: bool,
}

/// Replays a counterexample of the gallery, which starts with a new cluster.
///
/// # Errors
///
/// If there is none with this name.
pub fn counterexample(rule: &str) -> Result<ShownExecution, Refused> {
    let entry = gallery::find(rule)?;
    let execution = Trace::parse(entry.trace)
        .and_then(|trace| trace.replay())
        .map_err(Refused::bug)?;
    Ok(show(Some(entry), &browse::model(entry.setup()), &execution))
}

/// Searches for the shortest violation without this rule, from the end of a scenario.
///
/// # Errors
///
/// If there is no such rule, or the scenario cannot be played.
pub fn violation(
    scenario: &str,
    rule: &str,
    cancel: &Cancel,
    progress: Progress,
) -> Result<Searched, Refused> {
    let entry = gallery::find(rule)?;
    let setup = start_after(scenario, entry.setup(), cancel)?;
    let method = method(&setup, cancel);
    let result = search(entry.name, setup.clone(), &method, &|so_far| {
        progress(so_far.states);
    })?;

    let execution = match &result.violation {
        Some(violation) => show(
            Some(entry),
            &browse::model(setup),
            &Execution::of_violation(violation),
        ),
        None => counterexample(rule)?,
    };
    Ok(Searched {
        execution,
        is_found: result.violation.is_some(),
        holds: result.is_complete(),
        states: result.report.progress.states,
        is_out_of_memory: result.report.limit == Some(Limit::Memory),
    })
}

/// Takes the steps with these [labels](label), one on each line, in the model of a scenario.
///
/// # Errors
///
/// If there is no such rule, the scenario cannot be played, or the steps are too many or not possible.
pub fn follow(
    scenario: &str,
    rule: &str,
    steps: &str,
    cancel: &Cancel,
) -> Result<ShownExecution, Refused> {
    let model = model(scenario, rule, cancel)?;
    let execution = continued(Execution::at(&model, model.initial()), &model, steps)?;
    Ok(show(gallery::find(rule).ok(), &model, &execution))
}

/// Replays `steps` like [`follow`], but starts with the given servers and enables all rules.
pub(crate) fn follow_servers(servers: Vec<Server>, steps: &str) -> Result<ShownExecution, Refused> {
    let setup = Setup::new(Bounds {
        max_term: 4,
        max_proposals: 3,
        max_retries: 3,
        max_crashes: 3,
        ..Bounds::default()
    });
    let model = browse::model(Setup {
        bounds: bounds(&setup, &servers),
        start: servers.into(),
        ..setup
    });
    let execution = continued(Execution::at(&model, model.initial()), &model, steps)?;
    Ok(show(None, &model, &execution))
}

/// Returns an execution with more steps, whose labels are the lines of `steps`.
pub(crate) fn continued(
    mut execution: Execution,
    model: &RaftModel,
    steps: &str,
) -> Result<Execution, Refused> {
    if steps.lines().count() > STEPS_MAX {
        return Err(Refused::too_large());
    }
    for (number, step) in (1..).zip(steps.lines()) {
        execution
            .take(model, step)
            .ok_or_else(|| Refused::new(format!("Step {number} is not possible.")))?;
    }
    Ok(execution)
}

/// Returns the model for browsing. It starts with a new cluster if the scenario is empty. If `rule` is empty, all rules
/// are enabled.
fn model(scenario: &str, rule: &str, cancel: &Cancel) -> Result<RaftModel, Refused> {
    let setup = if rule.is_empty() {
        Setup::new(Bounds {
            max_term: 2,
            max_proposals: 1,
            max_heartbeats: 1,
            // The model starts without the messages that were in flight, so allow a retry.
            max_retries: 1,
            max_crashes: 1,
            ..Bounds::default()
        })
    } else {
        gallery::find(rule)?.setup()
    };
    Ok(browse::model(start_after(scenario, setup, cancel)?))
}

/// Returns the settings of a search in the lab.
pub(crate) fn method(setup: &Setup, cancel: &Cancel) -> Method {
    // The tables do not include the logs in the states of servers, so they must be smaller if the logs are long.
    let bytes_max = BYTES_MAX / (1 + longest_history(&setup.start) / 64) as u64;
    Method {
        timeout: Some(DURATION_MAX),
        max_memory: Some(bytes_max),
        cancellation: cancel.clone().into(),
        ..Method::default()
    }
}

/// Returns the number of entries in the longest history of a server, compacted or not.
fn longest_history(servers: &[Server]) -> usize {
    let length = |server: &Server| {
        let in_log = server.raft().log().entries().len();
        server.ghosts.applied.len().max(in_log)
    };
    servers.iter().map(length).max().unwrap_or(0)
}

/// Prepares an execution for the page. `entry` is the counterexample of the disabled rule, if there is one.
pub(crate) fn show(
    entry: Option<&Counterexample>,
    model: &RaftModel,
    execution: &Execution,
) -> ShownExecution {
    let readable = Execution {
        describe: describe_command,
        ..execution.clone()
    };
    let mut stream = match entry {
        Some(entry) => entry.stream(&readable),
        None => readable.stream("Steps that you choose", violated(model, execution.last())),
    };

    let choices = (0..=execution.steps.len())
        .map(|moment| choices(model, execution.before(moment), &stream.events[..moment]))
        .collect();
    decode_commands(&mut stream);

    ShownExecution {
        stream,
        steps: execution
            .steps
            .iter()
            .map(|step| step.label.clone())
            .collect(),
        choices,
        max_term: model.setup().bounds.max_term,
    }
}

/// Returns the first of the model's properties that a state violates.
pub(crate) fn violated(model: &RaftModel, state: &State) -> Option<&'static Property> {
    let mut properties = model.setup().judged();
    properties.find(|property| property.holds(&state.servers()).is_err())
}

/// Returns the choices in `state`, to which the events `so_far` have led.
fn choices(model: &RaftModel, state: &State, so_far: &[StreamEvent]) -> Choices {
    let successors = model.successors(state);
    let mut moves: Vec<_> = successors
        .iter()
        .filter_map(|(action, _)| Move::of(action, so_far))
        .collect();
    moves.sort_by(|a, b| a.step.cmp(&b.step));

    let remaining = model.remaining(state).into_iter();
    Choices {
        moves,
        remaining: remaining
            .map(|(kind, count)| (kind.name(), count))
            .collect(),
    }
}

impl Move {
    /// Returns `None` for the loss of a message, which no world of the lab has as a step.
    fn of(action: &Action, so_far: &[StreamEvent]) -> Option<Move> {
        let (id, event) = at(action)?;
        let (_, description) = explain::describe(id, &event);
        Some(Move {
            step: label(action),
            server: id.to_string(),
            name: button(&event).unwrap_or_else(|| label(action)),
            is_timeout: event == Event::Tick(Tick::Election),
            is_change: matches!(event, Event::Tick(Tick::Change(_))),
            description,
            message: delivered_id(action, so_far),
        })
    }
}

/// Returns the label of the button for one of the usual steps.
fn button(event: &Event) -> Option<String> {
    Some(match event {
        Event::Tick(Tick::Election) => "election timeout".into(),
        Event::Tick(Tick::Propose) => "write".into(),
        Event::Tick(Tick::Read(_)) => "read".into(),
        Event::Tick(Tick::Heartbeat) => "send heartbeats".into(),
        Event::Tick(Tick::Retry) => "send again".into(),
        Event::Tick(Tick::Change(Reconfiguration::KeepOnly(id))) => format!("keep only {id}"),
        Event::Tick(Tick::Change(Reconfiguration::Demote(id))) => format!("make {id} a learner"),
        Event::Tick(Tick::Change(requested)) => requested.change().to_string(),
        Event::Fault(Fault::Crash { of: 0, .. }) => "crash".into(),
        Event::Fault(Fault::Crash { keep, of }) => format!("crash keeping {keep} of {of} writes"),
        _ => return None,
    })
}

/// Returns the id of the newest message that equals the one which `action` delivers.
fn delivered_id(action: &Action, so_far: &[StreamEvent]) -> Option<u64> {
    let (to, Event::Deliver { from, message }) = at(action)? else {
        return None;
    };
    let mut all = so_far.iter().flat_map(|event| &event.sent);
    let newest = all.rfind(|sent| **sent == stream::message(sent.id, from, to, &message))?;
    Some(newest.id)
}

/// Returns `setup`, changed so that the model checker starts from the servers as they are at the end of a scenario.
/// This lets a learner search from the cluster on the page. If the scenario is empty, `setup` is returned unchanged.
fn start_after(scenario: &str, setup: Setup, cancel: &Cancel) -> Result<Setup, Refused> {
    if scenario.is_empty() {
        return Ok(setup);
    }

    let scenario = session::parse(scenario)?;

    // Note which servers run at the end, because the model restarts the others from their disks.
    let mut running = Vec::new();
    let run = session::simulate(&scenario, Samples::None, cancel, async |cluster| {
        running.extend(cluster.running());
        cluster.finish()
    })?;

    // The model cannot copy a simulated server, but it can replay the server's journal: the recorded inputs of its
    // core. Without journals, the search keeps its usual start.
    let Journals::Inputs(inputs) = run.journals else {
        return Ok(setup);
    };
    let options = replay::options(&run.record);
    let mut servers = journals::last_servers(&inputs, &options, &running).map_err(Refused::bug)?;
    if longest_history(&servers) > ENTRIES_MAX {
        return Err(Refused::too_large());
    }

    // The model has its own format for snapshots. Convert the servers if they have a snapshot, or may take one.
    let has_snapshot = servers
        .iter()
        .any(|server| server.raft().snapshot().is_some());
    if has_snapshot || setup.bounds.max_compactions > 0 {
        servers = snapshots::in_model_format(&servers).ok_or_else(Refused::too_large)?;
    }
    Ok(Setup {
        bounds: bounds(&setup, &servers),
        start: Arc::from(servers),
        ..setup
    })
}

/// Returns the bounds of `setup`, adapted to `servers`: the term limit counts from their highest term.
fn bounds(setup: &Setup, servers: &[Server]) -> Bounds {
    let highest_term = servers
        .iter()
        .map(|server| server.raft().term().0)
        .max()
        .unwrap_or(0);
    // Allow one extra term: the current leader can campaign again only after a newer term has deposed it.
    let max_term = highest_term + 1 + setup.bounds.max_term;
    let mut bounds = Bounds {
        servers: servers.len(),
        max_term,
        ..setup.bounds.clone()
    };

    // Take over the features of the simulated servers, such as pre-vote, but only if no rule is disabled. To find the
    // violation for a disabled rule, the search needs the features of `setup`.
    if setup.weakening.is_none()
        && let Some(server) = servers.first()
    {
        // Do not copy the read mode: no clocks run in this search, so leases would never expire.
        bounds.features = Features {
            reads: bounds.features.reads,
            ..server.raft().config().features()
        };
    }
    bounds
}
