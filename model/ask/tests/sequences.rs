//! Random questions about messages, and sequences of them, get the same answers as from a plain search.
//!
//! That search shares only the model with `check ask`. It has no CEL and no cache, and stores the whole graph of states.

use std::collections::HashSet;

use raftlab_actors::{Event, LastStep, Server, Tick};
use raftlab_ask::{Answer, Quantifier, Question};
use raftlab_common::random::Rng;
use raftlab_core::{AppendResult, Body, Message};

use crate::generated::Graph;
use crate::{answer_at_random_in, answer_in};

const WORLDS: [&str; 5] = [
    "3 servers · terms <= 1 · timeouts <= 2 · nonduplicating network",
    "2 servers · terms <= 2 · timeouts <= 2 · commands <= 1",
    "2 servers · terms <= 1 · timeouts <= 1 · commands <= 1 · crashes <= 1 · buffered disk",
    "2 servers · terms <= 2 · timeouts <= 3 · crashes <= 1 · ordered network",
    "2 servers · terms <= 1 · timeouts <= 1 · commands <= 1 · heartbeats <= 1 · crashes <= 1",
];

const QUESTIONS_PER_WORLD: usize = 40;

/// What an expression can read.
struct Scene<'a> {
    a: &'a Server,
    b: &'a Server,
    step: Option<LastStep<'a>>,
    first: First,
}

/// What later expressions can read of the state in which the first one was true.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct First {
    term_of_a: u64,
    last_index_of_b: u64,
    term_of_message: Option<u64>,
}

/// A condition, in CEL and in Rust. `None` stands for unknown.
type Atom = (&'static str, fn(&Scene) -> Option<bool>);

#[rustfmt::skip]
const ATOMS: &[Atom] = &[
    ("a.leader", |scene| Some(scene.a.raft().is_leader())),
    ("b.leader", |scene| Some(scene.b.raft().is_leader())),
    ("a.term > b.term", |scene| Some(scene.a.raft().term() > scene.b.raft().term())),
    ("a.commitIndex > 0", |scene| Some(scene.a.raft().commit().0 > 0)),
    ("b.lastIndex > 1", |scene| Some(last_index(scene.b) > 1)),
    ("a.restarted", |scene| Some(scene.moves(scene.a) && scene.step.is_some_and(|step| step.is_restart()))),
    ("step.kind == 'none'", |scene| Some(scene.step.is_none())),
    ("has(step.timer) && step.timer == 'election'",
        |scene| Some(scene.step.is_some_and(|step| *step.event == Event::Tick(Tick::Election)))),
    ("step.server == b.id", |scene| scene.step.map(|_| scene.moves(scene.b))),
    ("message.receiver == a.id", |scene| scene.message().map(|_| scene.moves(scene.a))),
    ("message.term < a.term", |scene| Some(scene.message()?.term < scene.a.raft().term())),
    ("message.term != b.term", |scene| Some(scene.message()?.term != scene.b.raft().term())),
    ("message.kind == 'RequestVote'", |scene| Some(matches!(scene.body(), Some(Body::RequestVote { .. })))),
    ("message.voteGranted", vote),
    ("message.voteGranted == false", |scene| Some(!vote(scene)?)),
    ("message.success", |scene| match scene.body()? {
        Body::AppendReply { answer, .. } => Some(matches!(answer, AppendResult::Accepted { .. })),
        _ => None,
    }),
    ("message.prevLogIndex < b.lastIndex", |scene| match scene.body()? {
        Body::AppendEntries { prev, .. } => Some(prev.index.0 < last_index(scene.b)),
        _ => None,
    }),
    ("message.entries.exists(e, e.index > 1)", |scene| match scene.body()? {
        Body::AppendEntries { entries, .. } => Some(entries.iter().any(|entry| entry.id.index.0 > 1)),
        _ => None,
    }),
];

#[rustfmt::skip]
const LATER_ATOMS: &[Atom] = &[
    ("a.term > a.at1.term", |scene| Some(scene.a.raft().term().0 > scene.first.term_of_a)),
    ("b.lastIndex < b.at1.lastIndex", |scene| Some(last_index(scene.b) < scene.first.last_index_of_b)),
    ("b.lastIndex > b.at1.lastIndex", |scene| Some(last_index(scene.b) > scene.first.last_index_of_b)),
    ("message.term < message.at1.term", |scene| Some(scene.message()?.term.0 < scene.first.term_of_message?)),
];

/// Atoms that must all have the given value.
type Conjunction = Vec<(Atom, bool)>;

impl Scene<'_> {
    fn moves(&self, server: &Server) -> bool {
        self.step
            .is_some_and(|step| step.before.raft().id() == server.raft().id())
    }

    fn message(&self) -> Option<&Message> {
        match self.step?.event {
            Event::Deliver { message, .. } => Some(message),
            _ => None,
        }
    }

    fn body(&self) -> Option<&Body> {
        Some(&self.message()?.body)
    }

    fn as_first(&self) -> First {
        First {
            term_of_a: self.a.raft().term().0,
            last_index_of_b: last_index(self.b),
            term_of_message: self.message().map(|message| message.term.0),
        }
    }
}

fn vote(scene: &Scene) -> Option<bool> {
    match scene.body()? {
        Body::VoteReply { granted, .. } => Some(*granted),
        _ => None,
    }
}

fn last_index(server: &Server) -> u64 {
    server.raft().log().last().index.0
}

/// Returns how many of the expressions some execution makes true in order. Servers are interchangeable, so `a` is `n1`
/// and `b` is `n2`.
fn stages_met(graph: &Graph, sequence: &[Conjunction]) -> usize {
    // Returns what is known after the `stage` is met in a state, or `None` if it is not met.
    let advance = |stage: usize, first: First, node: usize, step: Option<LastStep>| {
        let servers = &graph.nodes[node].servers;
        let (a, b) = (&servers[0], &servers[1]);
        let scene = Scene { a, b, step, first };
        let mut atoms = sequence.get(stage)?.iter();
        let is_met = atoms.all(|((_, value), wanted)| value(&scene) == Some(*wanted));

        let first = if stage == 0 { scene.as_first() } else { first };
        is_met.then_some((stage + 1, first, node))
    };

    let mut open = vec![(0, First::default(), 0)];
    open.extend(advance(0, First::default(), 0, None));
    let mut known = HashSet::new();
    while let Some((stage, first, node)) = open.pop() {
        if !known.insert((stage, first, node)) {
            continue;
        }

        let node = &graph.nodes[node];
        for edge in &node.edges {
            open.push((stage, first, edge.to));
            if let Some(step) = edge.step_from(node) {
                open.extend(advance(stage, first, edge.to, Some(step)));
                open.extend(advance(stage, first, edge.to, None));
            }
        }
    }
    known.into_iter().map(|(stage, ..)| stage).max().unwrap()
}

fn random_sequence(random: &mut Rng) -> Vec<Conjunction> {
    let mut sequence = vec![Conjunction::new(); 1 + random.below(3)];
    for (stage, conjunction) in sequence.iter_mut().enumerate() {
        for _ in 0..=random.below(3) {
            let is_later = stage > 0 && random.one_in(3);
            let atom = random.one_of(if is_later { LATER_ATOMS } else { ATOMS });
            conjunction.push((atom, !random.one_in(5)));
        }
    }
    sequence
}

fn text(conjunction: &Conjunction) -> String {
    let atoms = conjunction.iter().map(|((text, _), wanted)| match wanted {
        true => (*text).to_string(),
        false => format!("!({text})"),
    });
    atoms.collect::<Vec<_>>().join(" && ")
}

#[test]
#[ignore = "slow"]
fn two_hundred_random_sequences_get_the_answers_of_a_plain_search() {
    let mut random = Rng::for_walk(2, 0);
    let mut found = 0;
    for bounds in WORLDS {
        let graph = Graph::of(bounds);
        for _ in 0..QUESTIONS_PER_WORLD {
            let sequence = random_sequence(&mut random);
            let texts: Vec<_> = sequence.iter().map(text).collect();
            let texts: Vec<_> = texts.iter().map(String::as_str).collect();
            let question = || Question::parse_sequence(&texts, Quantifier::Sometimes, 0).unwrap();

            let expected = stages_met(&graph, &sequence);
            let exhaustive = match answer_in(question(), bounds) {
                Answer::Found(example) if example.explanation.error.is_some() => {
                    panic!("{texts:?}")
                }
                Answer::Found(_) => sequence.len(),
                Answer::NotFound(searched) => searched.stages_met,
            };
            assert_eq!(exhaustive, expected, "{texts:?} in {bounds}");

            // Random steps, too, find each example in a world as small as this, and find no other.
            let sampled = answer_at_random_in(question(), bounds);
            let is_found = matches!(sampled, Answer::Found(_));
            assert_eq!(
                is_found,
                expected == sequence.len(),
                "{texts:?} in {bounds}"
            );
            found += usize::from(is_found);
        }
    }
    assert!(
        (50..150).contains(&found),
        "the answers are too one-sided: {found} examples"
    );
}
