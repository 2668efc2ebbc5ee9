//! Finds a livelock in a plain stateright model: two polite people in a doorway. stateright reports nothing.
//!
//! `cargo run -p raftlab-engine --features examples --example model`

use raftlab_engine::{Verdict, explore_model};
use stateright::{Model, Property};

struct Doorway;

#[derive(Clone, Copy, Debug, Default, PartialEq, Hash)]
struct State {
    at_door: [bool; 2],
    is_through: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Approach(usize),
    StepBack(usize),
    Pass(usize),
}

impl Model for Doorway {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for me in 0..2 {
            let other = 1 - me;
            let action = match (state.at_door[me], state.at_door[other]) {
                (false, _) => Action::Approach(me),
                (true, true) => Action::StepBack(me),
                (true, false) => Action::Pass(me),
            };
            actions.push(action);
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = *state;
        match action {
            Action::Approach(me) => next.at_door[me] = true,
            Action::StepBack(me) => next.at_door[me] = false,
            Action::Pass(_) => next.is_through = true,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::<Self>::eventually(
            "somebody gets through",
            |_, state| state.is_through,
        )]
    }
}

fn main() -> Verdict {
    explore_model(&Doorway)
        // Neither of the two stands still forever.
        .fairness(|&(Action::Approach(me) | Action::StepBack(me) | Action::Pass(me))| Some(me))
        .always_reachable("somebody can still get through", |_, state| {
            state.is_through
        })
        .check("target/explorations")
}
