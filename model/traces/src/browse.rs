//! Browsing a world by hand, one step after another, in stateright's Explorer or in the course.
//!
//! A path names an execution as the Explorer's addresses do: `/0/2/1` is the first initial state, then the third of its
//! possible steps, then the second.

use raftlab_actors::{RaftModel, Setup, State, label};
use stateright::Model;

use crate::execution::Execution;

/// Returns the model of a world for browsing: it has every step that changes something.
pub fn model(setup: Setup) -> RaftModel {
    RaftModel::new(Setup {
        only_changes: true,
        remove_dead: false,
        ..setup
    })
}

/// Returns the path of the steps with these labels. If the model has idle steps, the path leaves them out.
///
/// # Errors
///
/// Returns the number of steps before the first one that is not possible.
pub fn path(model: &RaftModel, labels: impl Iterator<Item = String>) -> Result<String, usize> {
    let mut state = model.initial();
    let mut path = "/0".to_string();
    for (step, wanted) in labels.enumerate() {
        let mut possible = model.next_steps(&state);
        let position = possible
            .iter()
            .position(|(action, _)| label(action) == wanted);
        let Some(position) = position else {
            if model.setup().idle_steps && is_offered(model, &state, &wanted) {
                continue;
            }
            return Err(step);
        };
        path = format!("{path}/{position}");
        (_, state) = possible.swap_remove(position);
    }
    Ok(path)
}

/// Returns whether the step with this label can happen in a `state`, even if it changes nothing.
fn is_offered(model: &RaftModel, state: &State, wanted: &str) -> bool {
    let with_all_steps = RaftModel::new(Setup {
        only_changes: false,
        ..model.setup().clone()
    });
    let mut offered = Vec::new();
    with_all_steps.actions(state, &mut offered);
    offered.iter().any(|action| label(action) == wanted)
}

/// Takes the steps of a path. Returns `None` if one is not possible.
pub fn follow(model: &RaftModel, path: &str) -> Option<Execution> {
    let mut execution = Execution::at(model, model.initial());
    // The first number of a path chooses the initial state, and the model has only one.
    for position in path.split('/').filter(|part| !part.is_empty()).skip(1) {
        let (action, _) = model
            .next_steps(execution.last())
            .into_iter()
            .nth(position.parse().ok()?)?;
        execution.push(model, action)?;
    }
    Some(execution)
}
