//! Random questions get the same answers as from a plain search without any reduction.

use std::collections::{HashMap, HashSet};

use raftlab_actors::{Event, LastStep, RaftModel, Server, Setup, actor_id, at};
use raftlab_ask::{Answer, Quantifier, Question};
use raftlab_common::random::Rng;
use stateright::Model;

use crate::answer_in;

/// Worlds that a plain search can finish.
const WORLDS: [&str; 5] = [
    "3 servers · terms <= 2 · timeouts <= 2 · nonduplicating network",
    "3 servers · terms <= 1 · timeouts <= 1 · commands <= 1 · crashes <= 1",
    "2 servers · terms <= 1 · timeouts <= 1 · commands <= 1 · crashes <= 1 · buffered disk",
    "3 servers · terms <= 1 · timeouts <= 1 · commands <= 1 · compactions <= 1",
    "2 servers · terms <= 2 · commands <= 1",
];

const QUESTIONS_PER_WORLD: usize = 40;

#[rustfmt::skip]
const NUMBERS: [&str; 16] = [
    "X.term", "X.commitIndex", "X.lastApplied", "X.lastIndex", "X.lastTerm", "X.snapshotIndex", "X.disk.lastIndex",
    "X.disk.term", "X.log.size()", "X.committed.size()", "X.before.lastIndex", "X.before.commitIndex", "X.before.term",
    "servers.filter(s, s.lastIndex > 0).size()", "1", "2",
];

#[rustfmt::skip]
const CONDITIONS: [&str; 12] = [
    "X.leader", "X.candidate", "X.follower", "X.restarted", "X.before.leader", "X.votedFor == Y.id", "X.leaderId == Y.id",
    "X.disk.votedFor != X.votedFor", "X.log == Y.log", "X.log.exists(e, !(e in Y.disk.log))", "1 in X.ledTerms",
    "(a.leader && a.matchIndex[b.id] < a.nextIndex[b.id] - 1)",
];

/// All states of a world, without any reduction. The first one is the initial state.
pub(crate) struct Graph {
    pub nodes: Vec<Node>,
}

/// A state, and the steps that can follow it, including those that change nothing.
pub(crate) struct Node {
    pub servers: Vec<Server>,
    pub edges: Vec<Edge>,
}

pub(crate) struct Edge {
    /// Position of the server that moves, and its event. The loss of a message has none.
    pub step: Option<(usize, Event)>,
    /// Position of the next state.
    pub to: usize,
}

impl Graph {
    pub fn of(bounds: &str) -> Graph {
        let model = RaftModel::new(Setup {
            unreduced: true,
            idle_steps: true,
            ..Setup::new(bounds.parse().unwrap())
        });
        let mut states = vec![model.initial()];
        let mut positions = HashMap::from([(model.initial(), 0)]);
        let mut nodes = Vec::new();

        while let Some(state) = states.get(nodes.len()).cloned() {
            let mut actions = Vec::new();
            model.actions(&state, &mut actions);

            let mut edges = Vec::new();
            for action in actions {
                let step = at(&action).map(|(id, event)| (actor_id(id).into(), event));
                let Some(next) = model.next(&state, action) else {
                    continue;
                };
                let to = *positions.entry(next).or_insert_with_key(|next| {
                    states.push(next.clone());
                    states.len() - 1
                });
                edges.push(Edge { step, to });
            }

            let servers = state.servers().into_iter().cloned().collect();
            nodes.push(Node { servers, edges });
        }
        Graph { nodes }
    }

    /// Returns everything that a question about servers can see: all of them after a step, and that step.
    fn moments(&self) -> Vec<(&[Server], Option<LastStep<'_>>)> {
        let mut moments = Vec::new();
        for node in &self.nodes {
            moments.push((&node.servers[..], None));
            for edge in &node.edges {
                moments.push((&self.nodes[edge.to].servers[..], edge.step_from(node)));
            }
        }

        let mut known = HashSet::new();
        moments.retain(|(servers, step)| {
            known.insert((*servers, step.map(|step| (step.before, step.is_restart()))))
        });
        moments
    }
}

impl Edge {
    pub fn step_from<'a>(&'a self, node: &'a Node) -> Option<LastStep<'a>> {
        let (position, event) = self.step.as_ref()?;
        let before = &node.servers[*position];
        Some(LastStep { before, event })
    }
}

fn random_condition(random: &mut Rng) -> String {
    let pattern = if random.below(2) == 0 {
        random.one_of(&CONDITIONS).to_string()
    } else {
        let right = random.one_of(&NUMBERS).replace('X', "Y");
        format!(
            "{} {} {right}",
            random.one_of(&NUMBERS),
            random.one_of(&["<", ">", ">", "=="])
        )
    };
    let condition = pattern
        .replace('X', random.one_of(&["a", "b"]))
        .replace('Y', random.one_of(&["a", "b"]));
    if random.below(5) == 0 {
        format!("!({condition})")
    } else {
        condition
    }
}

fn random_question(random: &mut Rng) -> (String, Quantifier) {
    let conditions: Vec<_> = (0..2 + random.below(3))
        .map(|_| random_condition(random))
        .collect();
    if random.below(4) == 0 {
        (conditions.join(" || "), Quantifier::Always)
    } else {
        (conditions.join(" && "), Quantifier::Sometimes)
    }
}

#[test]
#[ignore = "slow"]
fn two_hundred_random_questions_get_the_answers_of_a_plain_search() {
    let mut random = Rng::for_walk(1, 0);
    let mut found = 0;
    for bounds in WORLDS {
        let graph = Graph::of(bounds);
        let moments = graph.moments();
        for _ in 0..QUESTIONS_PER_WORLD {
            // Each search gets its own question, so that they share no cached results.
            let (text, quantifier) = random_question(&mut random);
            let [plain, reduced] = [(); 2].map(|()| Question::parse(&text, quantifier).unwrap());

            let is_possible = moments.iter().any(|(servers, step)| {
                plain
                    .property
                    .holds_after(*step, &Vec::from_iter(*servers))
                    .is_err()
            });
            let answer = answer_in(reduced, bounds);
            assert_eq!(
                matches!(answer, Answer::Found(_)),
                is_possible,
                "{text} in {bounds}"
            );
            found += usize::from(is_possible);
        }
    }
    assert!(
        (50..150).contains(&found),
        "the answers are too one-sided: {found} examples"
    );
}
