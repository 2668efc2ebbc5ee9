//! The benchmark models: our Raft model and, with the feature `protocols`, Paxos and stateright's Raft example.

#[cfg(feature = "protocols")]
mod protocols;

use std::hash::Hash;
use std::time::Instant;

use raftlab_explorer::{Explorer, System, explore};
use raftlab_model::{RaftModel, Setup};
use stateright::{Checker, Model};

use super::{Asked, Counts, Engine, Subject, with_memory};
use crate::search::SearchError;

/// Returns models with 200,000 to 1.2 million states.
pub fn large() -> Vec<Subject> {
    let models = vec![
        own("raft", "3 servers · terms <= 2 · proposals <= 1"),
        own("raft-crash", "3 servers · terms <= 2 · timeouts <= 2 · crashes <= 1 · buffered disk"),
    ];
    #[cfg(feature = "protocols")]
    let models = models.into_iter().chain(protocols::large()).collect();
    models
}

/// Returns smaller variants of the models in [`large`], which take seconds.
pub fn quick() -> Vec<Subject> {
    let models = vec![
        own("raft", "3 servers · terms <= 1 · proposals <= 1"),
        own("raft-crash", "3 servers · terms <= 1 · crashes <= 1 · buffered disk"),
    ];
    #[cfg(feature = "protocols")]
    let models = models.into_iter().chain(protocols::quick()).collect();
    models
}

/// Returns our Raft model with these bounds.
fn own(name: &'static str, bounds: &'static str) -> Subject {
    let model = move || RaftModel::new(Setup::new(bounds.parse().expect("bounds of the models are valid")));
    Subject {
        name,
        description: bounds,
        stateright: Box::new(move |engine| Some(checked(model(), None, engine))),
        annotated: Box::new(move |asked| explored(&model(), None, asked)),
        plain: None,
        has_symmetry: true,
    }
}

/// Explores a model with stateright on one thread, up to `steps` steps from the initial state. stateright's depth
/// counts the states of a path, not its steps.
fn checked<M>(model: M, steps: Option<u32>, engine: Engine) -> Counts
where
    M: Model<State: Clone + PartialEq + Hash + Send + Sync, Action: Clone + PartialEq>
        + Send
        + Sync
        + 'static,
{
    let builder = model.checker().threads(1);
    let builder = steps.into_iter().fold(builder, |asked, steps| asked.target_max_depth(steps as usize + 1));
    let start = Instant::now();
    let ((states, generated, nanos), peak_bytes) = with_memory(|| {
        let count =
            |states: usize, generated: usize| (states as u64, generated as u64, start.elapsed().as_nanos());
        if engine == Engine::StaterightDfs {
            let checker = builder.spawn_dfs().join();
            count(checker.unique_state_count(), checker.state_count())
        } else {
            let checker = builder.spawn_bfs().join();
            count(checker.unique_state_count(), checker.state_count())
        }
    });
    Counts { states, states_full: states, generated, symmetry: 1, seconds_nanos: nanos, peak_bytes }
}

/// Explores a model with the explorer, up to `steps` steps from the initial state. It does not stop at a violation,
/// because stateright's search does not either.
fn explored<S: System>(system: &S, steps: Option<u32>, asked: &Asked) -> Result<Counts, SearchError> {
    let explorer = explore(system).keep_going();
    let explorer = explorer.threads(asked.threads).mode(asked.mode).symmetry(asked.symmetry);
    let start = Instant::now();
    let report = steps.into_iter().fold(explorer, Explorer::max_depth).run()?;
    Ok(Counts {
        states: report.progress.states,
        states_full: report.full_states,
        generated: report.progress.generated,
        symmetry: report.symmetry,
        seconds_nanos: start.elapsed().as_nanos(),
        peak_bytes: Some(report.peak_bytes as u64),
    })
}
