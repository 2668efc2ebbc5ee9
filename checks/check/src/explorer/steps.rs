//! The responses about one state: its possible steps, and the execution that has led there.

use raftlab_actors::{Event, Fault, Property, RaftModel, Setup, Tick, is_dead};
use raftlab_suites::main_checks::MAIN_CHECKS;
use raftlab_traces::browse;
use raftlab_traces::execution::Execution;
use raftlab_traces::explain::describe;
use raftlab_traces::stream::message;
use raftlab_viewer::draw;
use raftlab_viewer::stream::Stream;
use serde::Serialize;
use serde_json::{Value, json};
use stateright::Model;

use super::world::World;

/// Maximum number of steps in a path. Each request repeats and draws all of them.
const PATH_STEPS_MAX: usize = 1000;

/// A possible step, as our list of next actions shows it.
#[derive(Default, Serialize)]
struct Offer {
    /// Server that takes the step. `None` for the loss of a message.
    server: Option<String>,
    /// The step in a few words.
    words: String,
    /// True if it delivers a message from an earlier term than the receiver's, or one that can have no effect any more.
    is_stale: bool,
}

/// Returns the steps that are possible after a [path](browse::path), each with the state to which it leads, in the JSON
/// format of stateright's page. Returns `None` if the path is not possible, or too long.
pub fn next(world: &World, path: &str) -> Option<Value> {
    let model = &world.model;
    let execution = follow(model, path)?;

    // Describes the last state of an execution, as the page expects it. `index` is the position of its last step
    // among the possible ones, which the page appends to the path when the user takes that step.
    let to_json = |index: usize, execution: Execution| {
        json!({
            "actionIndex": index,
            "outcome": Offer::of_last_step(&execution),
            "state": format!("{:#?}", execution.last()),
            "svg": draw::svg(&stream(world, &execution)),
            // The page needs these only for its verdicts on single states, which ours replace.
            "properties": [],
        })
    };

    // An empty path asks for the initial states.
    if path.split('/').all(str::is_empty) {
        return Some(json!([to_json(0, execution)]));
    }

    let mut steps = Vec::new();
    for (index, (action, _)) in model.next_steps(execution.last()).into_iter().enumerate() {
        let mut next = execution.clone();
        let label = next.push(model, action)?.label.clone();
        let mut step = to_json(index, next);
        step["action"] = label.into();
        steps.push(step);
    }
    Some(steps.into())
}

/// Returns the execution of a path as a stream for the viewer, and the step that first violates each listed property: the
/// main ones, the one that the world is about, and any that the last state violates. If that is a liveness property,
/// `sequel` has the events that violate it.
pub fn view(world: &World, path: &str) -> Option<Value> {
    let execution = follow(&world.model, path)?;
    let mut listed: Vec<_> = MAIN_CHECKS.iter().map(|main| main.property).collect();
    for other in world
        .property()
        .into_iter()
        .chain(violated(world, &execution))
    {
        if listed.iter().all(|known| known.name != other.name) {
            listed.push(other);
        }
    }
    let verdict = |property: &'static Property| {
        let step = first_violation(&world.model, &execution, property);
        json!({"name": property.name, "violated_in": step, "is_liveness": property.is_liveness()})
    };
    let properties: Vec<_> = listed.into_iter().map(verdict).collect();

    // At the end of a trace, its replay has the marks and remarks.
    let trace = world.trace.as_ref().filter(|_| path == world.start);
    let replay = trace.and_then(|trace| Some(trace.stream(&trace.replay().ok()?)));
    let replay = replay.filter(|replay| replay.events.len() == execution.steps.len());
    let stream = replay.unwrap_or_else(|| stream(world, &execution));
    Some(json!({
        "stream": stream,
        "ending": stream.ending,
        "sequel": stream.sequel,
        "fields": execution.steps.len().checked_sub(1).map_or_default(|last| execution.changed_fields(last)),
        "properties": properties,
    }))
}

/// Returns the number of the first step of an execution after which `property` is violated.
pub fn first_violation(
    model: &RaftModel,
    execution: &Execution,
    property: &'static Property,
) -> Option<usize> {
    // A model records the violation of a step property only if it checks that property.
    let checking = RaftModel::new(Setup {
        focus: vec![property],
        ..model.setup().clone()
    });
    let mut repeated = Execution::at(&checking, checking.initial());
    let mut steps = execution.steps.iter();
    while repeated.violation(property).is_none() {
        repeated.push(&checking, steps.next()?.action.clone())?;
    }
    Some(repeated.steps.len())
}

/// Takes the steps of a path, unless it is too long.
pub fn follow(model: &RaftModel, path: &str) -> Option<Execution> {
    if path.matches('/').count() > PATH_STEPS_MAX {
        return None;
    }
    browse::follow(model, path)
}

/// Returns the properties that the last state violates. The one that the world is about comes first. It may be about
/// liveness, which takes too long to check in any other world.
fn violated(world: &World, execution: &Execution) -> impl Iterator<Item = &'static Property> {
    let safety = Property::all().filter(|property| !property.is_liveness());
    let candidates = world.property().into_iter().chain(safety);
    candidates.filter(|property| execution.violation(property).is_some())
}

/// Returns the stream of an execution, which ends with a property that its last state violates, if there is one.
fn stream(world: &World, execution: &Execution) -> Stream {
    execution.stream("", violated(world, execution).next())
}

impl Offer {
    fn of_last_step(execution: &Execution) -> Option<Offer> {
        let last = execution.steps.len().checked_sub(1)?;
        let step = &execution.steps[last];
        let Some((id, event)) = &step.at else {
            return Some(Offer {
                words: step.label.clone(),
                ..Offer::default()
            });
        };

        let mut is_stale = false;
        let words = match event {
            Event::Deliver {
                from,
                message: sent,
            } => {
                let receiver = execution.before(last).server(*id);
                is_stale = sent.term < receiver.raft().term() || is_dead(receiver, *from, sent);
                let shown = message(0, *from, *id, sent);
                format!(
                    "{} from {from}: “{}”, term {}",
                    shown.kind, shown.label, sent.term
                )
            }
            Event::Tick(Tick::Election) => "election timeout".into(),
            Event::Tick(Tick::Propose) => "a client writes".into(),
            Event::Tick(Tick::Heartbeat) => "send heartbeats".into(),
            Event::Tick(Tick::Retry) => "resend entries".into(),
            Event::Fault(Fault::Crash { of: 0, .. }) => "crash and restart".into(),
            Event::Tick(_) | Event::Fault(_) => describe(*id, event).1,
        };
        Some(Offer {
            server: Some(id.to_string()),
            words,
            is_stale,
        })
    }
}
