//! Lets the model checker look for the shortest way to break a cluster without a rule.

use std::sync::Arc;
use std::time::{Duration, Instant};

use raftlab_check::commands::explore::{self, Explorer, Limits};
use raftlab_checker::explain;
use raftlab_checker::gallery::{self, Counterexample};
use raftlab_checker::search::{Plan, search};
use raftlab_checker::story::Story;
use raftlab_checker::stream;
use raftlab_checker::trace::Trace;
use raftlab_core::Features;
use raftlab_judge::journals::{self, make_story_readable};
use raftlab_model::{Action, Bounds, Event, Server, Setup, at, label, node};
use raftlab_units::Failure;
use raftlab_viewer::stream::{Message, Stream};
use serde::Serialize;

use super::Refused;
use super::session::{self, Purpose};
use super::snapshots;
use raftlab_runner::Journals;
use raftlab_runner::report::replay;

/// Maximum time of a search.
const LASTS_MAX: Duration = Duration::from_secs(30);

/// Maximum size of the tables of a search. Figure 8 needs more than 64 MiB.
pub(super) const BYTES_MAX: u64 = 256 << 20;

/// Result of a search.
#[derive(Debug, Serialize)]
pub struct SearchResult {
    /// Number of explored states: 0 if there was no search.
    states: u64,
    seconds: f64,
    /// Result in words.
    pub text: String,
    stream: Stream,
    /// Path of the last state in stateright's Explorer.
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<String>,
}

/// An execution in the world of a counterexample.
#[derive(Debug, Serialize)]
pub struct Execution {
    stream: Stream,
    /// Steps that can follow, each with its server and a description. Their order is that of stateright's Explorer.
    next: Vec<(String, String)>,
}

/// Runs stateright's Explorer until the process ends, after it has called `listens` with its port. It begins with the
/// servers at the end of the scenario, or with a new cluster if the scenario is empty. If `rule` is empty, all rules are
/// enabled.
///
/// # Errors
///
/// If there is no counterexample for the rule, or the scenario cannot be played.
pub fn explorer(scenario: &str, rule: &str, listens: impl FnOnce(u16)) -> Result<(), Refused> {
    let setup = if rule.is_empty() {
        // The search starts without the messages that were in flight, so allow a retry.
        Setup::new(Bounds {
            max_term: 2,
            max_proposals: 1,
            max_heartbeats: 1,
            max_retries: 1,
            max_crashes: 1,
            ..Bounds::default()
        })
    } else {
        named(rule)?.setup()
    };
    let model = explore::model(on_stage(scenario, setup)?);
    let explorer = Explorer::bind("127.0.0.1:0")?;
    listens(explorer.address().port());
    explorer.serve(&model, Limits { time: LASTS_MAX, bytes: BYTES_MAX, absence: Duration::from_secs(12) });
    Ok(())
}

/// Replays a counterexample of the gallery, which starts with a new cluster.
///
/// # Errors
///
/// If there is none with this name.
pub fn counterexample(name: &str) -> Result<SearchResult, Refused> {
    let counterexample = named(name)?;
    let invalid = |error| Failure::internal(format!("{name}.trace: {error}"));
    let trace = Trace::parse(counterexample.trace).map_err(invalid)?;
    Ok(found(counterexample, counterexample.setup(), &trace.replay().map_err(invalid)?))
}

/// Searches for a violation without this rule, from the state of the servers at the end of a scenario. Messages on
/// their way are lost. If there is no violation, returns that of a new cluster: some rules matter only there, for example
/// while logs are empty.
///
/// # Errors
///
/// If there is no counterexample for the rule, or the scenario cannot be played.
pub fn from(scenario: &str, rule: &str) -> Result<SearchResult, Refused> {
    let counterexample = named(rule)?;
    let in_new_cluster = |why: &str| {
        let new = self::counterexample(rule)?;
        // No `path`: this execution starts from a new cluster, not from the user's.
        Ok::<_, Refused>(SearchResult {
            text: format!("{why}. In a new cluster, {}", new.text),
            path: None,
            ..new
        })
    };
    let setup = on_stage(scenario, counterexample.setup())?;
    let plan = Plan { timeout: Some(LASTS_MAX), max_memory: Some(BYTES_MAX), ..Plan::default() };
    let began = Instant::now();
    let outcome = search(counterexample.name, setup.clone(), &plan, &|_| ());
    let outcome = outcome.map_err(|error| Refused::new(error.to_string()))?;
    let seconds = began.elapsed().as_secs_f64();
    let result = match (&outcome.violation, outcome.report.limit) {
        (Some(violation), _) => found(counterexample, setup, &violation.story),
        (None, None) => in_new_cluster(&format!(
            "“{}” holds in every state within these limits",
            counterexample.property
        ))?,
        (None, Some(_)) => {
            in_new_cluster("the search from this cluster reached its limit of time or memory")?
        }
    };
    Ok(SearchResult { states: outcome.report.progress.states, seconds, ..result })
}

/// Takes the steps of `path`, a URL path of stateright's Explorer, from the same initial state as [`explorer`].
///
/// # Errors
///
/// If there is no counterexample for the rule, the scenario cannot be played, or a step is not possible.
pub fn follow(scenario: &str, rule: &str, path: &str) -> Result<Execution, Refused> {
    let counterexample = named(rule)?;
    let model = explore::model(on_stage(scenario, counterexample.setup())?);
    let mut story = Story::at(&model, model.initial());
    // The first number is that of the initial state.
    for place in path.split('/').skip(2) {
        let mut possible = model.successors(story.last()).into_iter();
        let chosen = place.parse().ok().and_then(|place| possible.nth(place));
        if chosen.and_then(|(action, _)| story.push(&model, action)).is_none() {
            return Err(Refused::new(format!("step {place} of {path} is not possible")));
        }
    }
    let next = model.successors(story.last()).iter().map(|(action, _)| describe(action)).collect();
    Ok(Execution { stream: stream(counterexample, &story), next })
}

/// Returns the server of a step, and a description.
fn describe(action: &Action) -> (String, String) {
    match (action, at(action)) {
        (_, Some((id, Event::Deliver { from, message }))) => {
            let Message { kind, label, .. } = stream::message(0, from, id, &message);
            (id.to_string(), format!("{id} receives {kind} from {from}: {label}"))
        }
        (_, Some((id, event))) => (id.to_string(), explain::describe(id, &event).1),
        (Action::Drop(lost), None) => (node(lost.dst).to_string(), label(action)),
        (_, None) => (String::new(), label(action)),
    }
}

/// Returns the setup with the servers at the end of a scenario as its initial state. An empty scenario changes nothing.
fn on_stage(scenario: &str, setup: Setup) -> Result<Setup, Refused> {
    if scenario.is_empty() {
        return Ok(setup);
    }
    let (_, run, running) = session::simulate(scenario, Purpose::Search)?;
    let Journals::Inputs(inputs) = run.journals else { return Ok(setup) };
    let servers = journals::last_servers(&inputs, &replay::options(&run.record), &running);
    let mut servers = servers.map_err(|finding| Refused::new(finding.to_string()))?;
    if setup.bounds.max_compactions > 0 || servers.iter().any(|server| server.raft.snapshot().is_some()) {
        if servers.iter().any(|server| server.raft.term().0 > snapshots::TERM_MAX) {
            let error = format!(
                "a search with snapshots cannot start after term {}: go back in time",
                snapshots::TERM_MAX
            );
            return Err(Refused::new(error));
        }
        servers = snapshots::in_model_format(&servers);
    }
    Ok(Setup { bounds: bounds(&setup, &servers), start: Arc::from(servers), ..setup })
}

/// Returns the bounds of `setup`, adapted to `servers`: the term limit counts from their highest term.
fn bounds(setup: &Setup, servers: &[Server]) -> Bounds {
    let term = servers.iter().map(|server| server.raft.term().0).max().unwrap_or(0);
    // Allow one extra term: the current leader can campaign again only after a newer term has deposed it.
    let max_term = term + 1 + setup.bounds.max_term;
    let mut bounds = Bounds { servers: servers.len(), max_term, ..setup.bounds.clone() };
    // Use the servers' features only if no rule is disabled: a counterexample needs those of `setup`.
    if let Some(server) = servers.first().filter(|_| setup.weakening.is_none()) {
        // Do not copy the read mode: no clocks run in this search, so leases would never expire.
        bounds.features = Features { reads: bounds.features.reads, ..server.raft.config().features() };
    }
    bounds
}

fn named(name: &str) -> Result<&'static Counterexample, Refused> {
    gallery::find(name).map_err(|failure| Refused::new(failure.message))
}

/// Describes an execution that ends with a violation.
fn found(counterexample: &Counterexample, setup: Setup, story: &Story) -> SearchResult {
    let text = format!("“{}” is violated after {} steps", counterexample.property, story.steps.len());
    let path = explore::path(&explore::model(setup), story.steps.iter().map(|step| step.label.clone())).ok();
    SearchResult { states: 0, seconds: 0.0, text, stream: stream(counterexample, story), path }
}

/// Returns the events of an execution.
fn stream(counterexample: &Counterexample, story: &Story) -> Stream {
    let mut stream = counterexample.stream(story);
    make_story_readable(&mut stream);
    stream
}
