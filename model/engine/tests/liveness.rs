//! Compares the verdicts on the state graph with a naive algorithm and with Spin.

use std::cell::Cell;
use std::collections::{BTreeSet, HashMap};
use std::fmt::Write;
use std::process::Command;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use raftlab_engine::{Ending, Explorable, Plain, Report, explore, explore_model};
use stateright::actor::{ActorModelAction, Envelope, Network};
use stateright::{Expectation, Model, Property};

use crate::support::complete::CompleteState;
use crate::support::random_system::{
    History, NetworkKind, STATES_MAX, TableActor, TableModel, TableModelState, for_each_system,
};
use crate::support::set;
use crate::support::step::TableAction;

const NAMES: [&str; 3] = ["eventually", "reachable", "no deadlock"];

/// The next state, and the fairness class.
type Edge = (usize, Option<usize>);
type States = BTreeSet<usize>;

/// A graph as a model. States without a list of steps are outside the boundary.
#[derive(Clone, Debug, Default)]
struct Graph {
    initial: Vec<usize>,
    steps: Vec<Vec<Edge>>,
    goal: Vec<bool>,
}

impl Model for Graph {
    type State = usize;
    type Action = Edge;

    fn init_states(&self) -> Vec<usize> {
        self.initial.clone()
    }

    fn actions(&self, state: &usize, actions: &mut Vec<Edge>) {
        actions.extend(&self.steps[*state]);
        // A step that changes nothing must not matter.
        actions.push((*state, Some(0)));
    }

    fn next_state(&self, _: &usize, (to, _): Edge) -> Option<usize> {
        Some(to)
    }

    fn within_boundary(&self, state: &usize) -> bool {
        *state < self.steps.len()
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::<Self>::eventually(NAMES[0], |graph, state| {
            graph.goal[*state]
        })]
    }
}

impl Graph {
    fn explored(&self) -> Report<Plain<Graph>> {
        let exploration = explore_model(self).threads(1).fairness(|step| step.1);
        let is_goal = |graph: &Graph, state: &usize| graph.goal[*state];
        exploration
            .always_reachable(NAMES[1], is_goal)
            .no_deadlock(is_goal)
            .run()
            .unwrap()
    }

    fn reachable(&self, from: &[usize], allowed: impl Fn(usize) -> bool) -> States {
        let mut seen = States::new();
        let mut open = from.to_vec();
        while let Some(state) = open.pop() {
            if state < self.steps.len() && allowed(state) && seen.insert(state) {
                open.extend(self.steps[state].iter().map(|step| step.0));
            }
        }
        seen
    }

    fn is_enabled(&self, state: usize, class: usize) -> bool {
        self.steps[state].iter().any(|step| step.1 == Some(class))
    }

    fn is_cut(&self, state: usize) -> bool {
        self.steps[state]
            .iter()
            .any(|step| step.0 >= self.steps.len())
    }

    /// Decides the three properties without components: `eventually` by the fixpoint of Emerson and Lei.
    fn naive(&self) -> [Result<usize, ()>; 3] {
        // Keep the states before the goal from which every class can be served without leaving them.
        let waiting = self.reachable(&self.initial, |state| !self.goal[state]);
        let mut stays = waiting.clone();
        for _ in 0..self.steps.len() {
            let old = stays.clone();
            let serves = |state: usize, class| {
                !self.is_enabled(state, class)
                    || self.steps[state]
                        .iter()
                        .any(|step| step.1 == Some(class) && old.contains(&step.0))
            };
            stays.retain(|&state| {
                let later = self.reachable(&[state], |state| old.contains(&state));
                (0..3).all(|class| later.iter().any(|&state| serves(state, class)))
            });
        }

        // The lost states are those from which the goal cannot be reached.
        let all = self.reachable(&self.initial, |_| true);
        let reaches = |state, is: &dyn Fn(usize) -> bool| {
            self.reachable(&[state], |_| true).into_iter().any(is)
        };
        let lost: States = all
            .iter()
            .copied()
            .filter(|&state| !reaches(state, &|state| self.goal[state]))
            .collect();

        let cut = |states: &States| states.iter().filter(|&&state| self.is_cut(state)).count();
        [
            stays.is_empty().then(|| cut(&waiting)),
            lost.iter()
                .all(|&state| reaches(state, &|state| self.is_cut(state)))
                .then(|| cut(&all)),
            all.iter()
                .all(|&state| self.goal[state] || (0..3).any(|class| self.is_enabled(state, class)))
                .then(|| cut(&all)),
        ]
        .map(|verdict| verdict.ok_or(()))
    }

    /// Asserts that a path avoids the goal, and ends or loops fairly.
    fn assert_lasso(&self, initial: usize, path: &[Edge], ending: Ending) {
        let states: Vec<_> = [self.initial[initial]]
            .into_iter()
            .chain(path.iter().map(|step| step.0))
            .collect();
        assert!(
            states
                .iter()
                .zip(path)
                .all(|(state, step)| self.steps[*state].contains(step))
        );
        assert!(states.iter().all(|state| !self.goal[*state]));

        // In the part that repeats, each class is taken or disabled.
        let start = if let Ending::Loop { start } = ending {
            start
        } else {
            path.len()
        };
        assert_eq!(states[start], states[path.len()]);
        for class in self.steps[states[start]].iter().filter_map(|step| step.1) {
            let is_taken = path[start..].iter().any(|step| step.1 == Some(class));
            assert!(
                is_taken
                    || states[start..]
                        .iter()
                        .any(|state| !self.is_enabled(*state, class)),
                "{self:?} {path:?}"
            );
        }
    }

    /// Returns the graph in Promela. Each class is a process. That of the unfair steps may also idle.
    fn promela(&self) -> String {
        let mut text = format!("byte s = {}; bit t;\n", self.initial[0]);
        for class in [None, Some(0), Some(1), Some(2)] {
            let name = class.unwrap_or(3);
            let idles = class.is_none();
            write!(
                text,
                "active proctype p{name}() {{ do :: d_step {{ {idles} -> t = 1 - t }}"
            )
            .unwrap();
            for (from, steps) in self.steps.iter().enumerate() {
                for (to, _) in steps.iter().filter(|step| step.1 == class) {
                    write!(text, " :: d_step {{ s == {from} -> s = {to} }}").unwrap();
                }
            }
            text += " od }\n";
        }

        let goals: Vec<_> = (0..self.goal.len())
            .filter(|state| self.goal[*state])
            .map(|state| format!(" || s == {state}"))
            .collect();
        format!("{text}ltl goal {{ <> (t == 2{}) }}\n", goals.concat())
    }
}

/// Returns random graphs of 8 states, with steps to `outside` more.
fn graphs(outside: usize) -> impl Iterator<Item = Graph> {
    use prop::collection::vec;
    let step = (0..8 + outside, prop::option::weighted(0.85, 0..3_usize));
    let parts = (
        vec(0..8_usize, 1..=1 + outside),
        vec(vec(step, 1..4), 8),
        vec(prop::bool::weighted(0.25), 8),
    );

    let mut runner = TestRunner::deterministic();
    std::iter::repeat_with(move || parts.new_tree(&mut runner).unwrap().current())
        .map(|(initial, mut steps, goal)| {
            for (from, steps) in steps.iter_mut().enumerate() {
                steps.retain(|(to, _)| *to != from);
            }
            Graph {
                initial,
                steps,
                goal,
            }
        })
        .filter(|graph| !graph.goal[graph.initial[0]])
}

/// Returns for each property the number of cut-off paths, or an error if it is violated.
fn verdicts(report: &Report<impl Explorable>) -> [Result<usize, ()>; 3] {
    let cut_off = |name| {
        report
            .cut_off
            .iter()
            .find(|cut| cut.0 == name)
            .map_or(0, |cut| cut.1)
    };
    NAMES.map(|name| {
        report
            .discovery(name)
            .is_none()
            .then(|| cut_off(name))
            .ok_or(())
    })
}

#[test]
fn random_graphs_have_the_verdicts_of_a_naive_algorithm() {
    let mut seen = BTreeSet::new();
    for graph in graphs(0).take(1500).chain(graphs(1).take(1500)) {
        let report = graph.explored();
        assert_eq!(verdicts(&report), graph.naive(), "{graph:?}");
        if let Some(lasso) = report.discovery(NAMES[0]) {
            graph.assert_lasso(lasso.initial, &lasso.path, lasso.ending);
        }
        seen.extend(
            verdicts(&report)
                .map(|verdict| verdict.map(|cut| cut > 0))
                .into_iter()
                .enumerate(),
        );
    }
    assert_eq!(
        seen.len(),
        9,
        "each property holds, is violated, and is cut off"
    );
}

#[test]
#[ignore = "takes a minute, and needs Spin and a C compiler"]
fn random_graphs_have_the_verdicts_of_spin() {
    let directory = tempfile::tempdir().unwrap();
    let mut violated = 0;
    for graph in graphs(0).take(60) {
        std::fs::write(directory.path().join("m.pml"), graph.promela()).unwrap();
        let script = "spin -a m.pml && cc -w -DNOREDUCE -DNFAIR=3 -o pan pan.c && ./pan -a -f -w10";
        let output = Command::new("sh")
            .args(["-c", script])
            .current_dir(&directory)
            .output()
            .unwrap();
        let errors = u32::from(graph.explored().discovery(NAMES[0]).is_some());
        assert!(
            String::from_utf8_lossy(&output.stdout).contains(&format!("errors: {errors}")),
            "{graph:?} {output:?}"
        );
        violated += errors;
    }
    println!("{violated} of 60 are violated");
    assert!((5..55).contains(&violated));
}

/// A state of actors, and the messages of a duplicating network that have arrived since they were last sent.
type Situation = (CompleteState<TableActor, History>, BTreeSet<Envelope<u8>>);

/// The step of a graph for each state and action.
type Steps = HashMap<(usize, TableAction), Edge>;

/// Returns the situation after an action. Unlike in stateright, a message that its receiver ignores is used up.
fn after(
    model: &TableModel,
    (state, arrived): &Situation,
    action: &TableAction,
) -> Option<Situation> {
    let state = &state.0;
    let delivered = match *action {
        ActorModelAction::Deliver { src, dst, msg } => Some(Envelope { src, dst, msg }),
        _ => None,
    };
    let is_duplicating = matches!(state.network, Network::UnorderedDuplicating(..));
    let mut arrived = arrived.clone();
    arrived.extend(delivered.filter(|_| is_duplicating));

    let Some(next) = model.next_state(state, action.clone()) else {
        let ignored = delivered.filter(|envelope| !state.crashed[usize::from(envelope.dst)])?;
        let used_up = model.next_state(state, ActorModelAction::Drop(ignored))?;
        return Some((
            CompleteState(if is_duplicating {
                state.clone()
            } else {
                used_up
            }),
            arrived,
        ));
    };

    // The same step with an empty network shows what it sends.
    if is_duplicating && !matches!(action, ActorModelAction::Drop(_)) {
        let emptied = TableModelState {
            network: set(),
            ..state.clone()
        };
        for sent in model
            .next_state(&emptied, action.clone())?
            .network
            .iter_deliverable()
        {
            arrived.remove(&sent.to_cloned_msg());
        }
    }
    Some((CompleteState(next), arrived))
}

/// Returns the default fairness class of an action.
fn class_of(action: &TableAction, arrived: &BTreeSet<Envelope<u8>>) -> Option<String> {
    match *action {
        ActorModelAction::Drop(_) | ActorModelAction::Crash(_) => None,
        ActorModelAction::Deliver { src, dst, msg }
            if arrived.contains(&Envelope { src, dst, msg }) =>
        {
            None
        }
        ActorModelAction::SelectRandom { actor, ref key, .. } => Some(format!("{actor:?} {key}")),
        _ => Some(format!("{action:?}")),
    }
}

fn is_goal(_: &TableModel, state: &TableModelState) -> bool {
    format!("{:?}", state.actor_states)
        .bytes()
        .map(usize::from)
        .sum::<usize>()
        % 3
        == 0
}

/// Returns the graph of a model, and its steps. `None` if the graph is too large.
fn graph_of(model: &TableModel) -> Option<(Graph, Steps)> {
    let is_within = |state: &TableModelState| Model::within_boundary(model, state);
    let initial = model.init_states().into_iter().filter(is_within);
    let mut situations: Vec<Situation> = initial
        .map(|state| (CompleteState(state), BTreeSet::new()))
        .collect();
    let mut numbers: HashMap<_, _> = situations.iter().cloned().zip(0..).collect();
    let mut graph = Graph {
        initial: vec![0],
        ..Graph::default()
    };
    let mut classes = HashMap::new();
    let mut steps = HashMap::new();

    while let Some(situation) = situations.get(graph.steps.len()).cloned() {
        let mut actions = Vec::new();
        model.actions(&situation.0.0, &mut actions);
        let mut moves = Vec::new();
        for action in actions {
            let Some(next) = after(model, &situation, &action).filter(|next| *next != situation)
            else {
                continue;
            };
            if is_within(&next.0.0) && !numbers.contains_key(&next) {
                numbers.insert(next.clone(), situations.len());
                situations.push(next.clone());
            }

            let new_class = classes.len();
            let class = class_of(&action, &situation.1)
                .map(|class| *classes.entry(class).or_insert(new_class));
            let step = (numbers.get(&next).map_or(usize::MAX, |to| *to), class);
            steps.insert((graph.steps.len(), action), step);
            moves.push(step);
        }
        graph.steps.push(moves);
        graph.goal.push(is_goal(model, &situation.0.0));
        if situations.len() > STATES_MAX {
            return None;
        }
    }
    Some((graph, steps))
}

#[test]
fn random_actors_have_the_verdicts_of_their_graph() {
    let compared = Cell::new(0);
    for_each_system(60, |system| {
        let model = system
            .model()
            .property(Expectation::Eventually, NAMES[0], is_goal);
        let Some((graph, steps)) = graph_of(&model) else {
            return Ok(());
        };
        compared.set(compared.get() + 1);

        let exploration = explore(&model).keep_going().take_ignored_deliveries(false);
        let report = exploration
            .always_reachable(NAMES[1], is_goal)
            .no_deadlock(is_goal)
            .run()
            .unwrap();
        let actual = verdicts(&report);
        let expected = verdicts(&graph.explored());
        prop_assert_eq!(actual[0], expected[0]);
        // In a plain graph, duplicates lead out of traps and bookkeeping is movement. So actors can have more violations.
        for property in [1, 2] {
            let may_differ = system.network == NetworkKind::Set && actual[property].is_err();
            prop_assert!(
                may_differ || actual[property] == expected[property],
                "{}",
                NAMES[property]
            );
        }

        if let Some(lasso) = report.discovery(NAMES[0]) {
            let mut path: Vec<Edge> = Vec::new();
            for action in &lasso.path {
                path.push(steps[&(path.last().map_or(0, |step| step.0), action.clone())]);
            }
            graph.assert_lasso(0, &path, lasso.ending);
        }
        Ok(())
    });
    assert!(
        compared.get() >= 45,
        "only {} systems were small enough",
        compared.get()
    );
}
