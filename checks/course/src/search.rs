//! Continues a session in the model checker: the shortest way to break the cluster without a rule, or steps that a
//! person chooses. The model starts with the servers at the end of the scenario; messages on their way are lost,
//! links are healed, and crashed servers restart from their disks.

use std::sync::Arc;
use std::time::Duration;

use raftlab_core::Features;
use raftlab_engine::Limit;
use raftlab_judge::journals::{self, decode_commands, describe_command};
use raftlab_model::{Action, Bounds, Event, RaftModel, Server, Setup, at, label, server_id};
use raftlab_runner::Journals;
use raftlab_runner::record::Samples;
use raftlab_runner::report::replay;
use raftlab_viewer::stream::{Message, Stream};
use raftlab_worlds::execution::Execution;
use raftlab_worlds::gallery::{self, Counterexample};
use raftlab_worlds::search::{Plan, search};
use raftlab_worlds::trace::Trace;
use raftlab_worlds::{browse, explain, stream};
use serde::Serialize;

use crate::{Cancel, Progress, Refused, session, snapshots};

/// Maximum duration of a search on a server. In the browser, it runs until the person stops it.
const DURATION_MAX: Duration = Duration::from_secs(30);

/// Maximum size of the tables of a search. Figure 8 needs more than 64 MiB.
const BYTES_MAX: u64 = 256 << 20;

/// Maximum number of entries in the history of a server with which the model can start.
const ENTRIES_MAX: usize = 4096;

/// Maximum length of a path in bytes. A step takes two or three.
const PATH_BYTES_MAX: usize = 1000;

/// An execution of the model without a rule.
#[derive(Debug, Serialize)]
pub struct ShownExecution {
    /// Events. The last one has the violation, if there is one.
    pub stream: Stream,
    /// [Path](browse::path) of the last state. `None` if the execution does not start with the session's servers.
    pub path: Option<String>,
    /// Steps that can follow, each with its server and a description, in the order of their numbers in a path.
    pub next: Vec<(String, String)>,
}

/// Result of a search for a violation.
#[derive(Debug, Serialize)]
pub struct Searched {
    /// The violation. If the search found none, this is the counterexample of the gallery, without a path: some rules
    /// matter only in a new cluster, for example while logs are empty.
    pub execution: ShownExecution,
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
    let setup = on_stage(scenario, entry.setup(), cancel)?;
    let plan = Plan {
        timeout: Some(DURATION_MAX),
        max_memory: Some(bytes_max(&setup)),
        interrupt: Some(cancel.clone()),
        ..Plan::default()
    };
    let result = search(entry.name, setup.clone(), &plan, &|so_far| {
        progress(so_far.states);
    })?;

    let execution = match &result.violation {
        Some(violation) => show(Some(entry), &browse::model(setup), &violation.execution),
        None => ShownExecution {
            path: None,
            ..counterexample(rule)?
        },
    };
    Ok(Searched {
        execution,
        holds: result.is_complete(),
        states: result.report.progress.states,
        is_out_of_memory: result.report.limit == Some(Limit::Memory),
    })
}

/// Takes the steps of a [path](browse::path) in the model of a scenario.
///
/// # Errors
///
/// If there is no such rule, the scenario cannot be played, or the path is too long or not possible.
pub fn follow(
    scenario: &str,
    rule: &str,
    path: &str,
    cancel: &Cancel,
) -> Result<ShownExecution, Refused> {
    if path.len() > PATH_BYTES_MAX {
        return Err(Refused::too_large());
    }
    let model = model(scenario, rule, cancel)?;
    let execution = browse::follow(&model, path)
        .ok_or_else(|| Refused::bug(format!("{path} is not possible")))?;
    Ok(show(gallery::find(rule).ok(), &model, &execution))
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
    Ok(browse::model(on_stage(scenario, setup, cancel)?))
}

/// Returns the maximum size of the tables of a search. They do not include the logs in the states of servers, so they
/// must be smaller if the logs are long.
fn bytes_max(setup: &Setup) -> u64 {
    BYTES_MAX / (1 + longest_history(&setup.start) / 64) as u64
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
fn show(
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
        None => readable.stream("Steps that you choose", None),
    };
    decode_commands(&mut stream);

    let labels = execution.steps.iter().map(|step| step.label.clone());
    let path = browse::path(model, labels).ok();
    let next = model
        .successors(execution.last())
        .iter()
        .map(|(action, _)| describe(action))
        .collect();
    ShownExecution { stream, path, next }
}

/// Returns the server of a step, and a description.
fn describe(action: &Action) -> (String, String) {
    let Some((id, event)) = at(action) else {
        // The step happens at no server. A lost message is listed with its receiver.
        let server = match action {
            Action::Drop(lost) => server_id(lost.dst).to_string(),
            _ => String::new(),
        };
        return (server, label(action));
    };

    let description = if let Event::Deliver { from, message } = &event {
        // Only the message's kind and label are needed, so its id does not matter.
        let message_id = 0;
        let Message { kind, label, .. } = stream::message(message_id, *from, id, message);
        format!("{id} receives {kind} from {from}: {label}")
    } else {
        explain::describe(id, &event).1
    };
    (id.to_string(), description)
}

/// Plays a scenario, and returns a copy of `setup` whose initial state has the servers as they are at its end. If the
/// scenario is empty, `setup` is returned unchanged.
fn on_stage(scenario: &str, setup: Setup, cancel: &Cancel) -> Result<Setup, Refused> {
    if scenario.is_empty() {
        return Ok(setup);
    }

    let scenario = session::parse(scenario)?;
    let mut running = Vec::new();
    let run = session::simulate(&scenario, Samples::None, cancel, async |cluster| {
        running.extend(cluster.running());
        cluster.finish()
    })?;

    if matches!(run.journals, Journals::Clusters(_)) {
        return Err(Refused::new(
            "The model checker cannot continue this session, because an operator has replaced its first cluster. Go back \
             to a moment before that.",
        ));
    }
    let Journals::Inputs(inputs) = run.journals else {
        return Ok(setup);
    };

    // Replaying the journals in the model gives its servers the states of the simulated ones.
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
