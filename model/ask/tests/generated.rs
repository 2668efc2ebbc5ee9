//! Random questions get the same answers as from a plain search without any reduction.

use std::collections::HashSet;

use raftlab_actors::{LastStep, RaftModel, Server, Setup};
use raftlab_ask::{Answer, Quantifier, Question};
use raftlab_engine::walk::Rng;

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

/// The servers after a step, with the server that took it as it was before, and with whether it restarted.
type Moment = (Vec<Server>, Option<(Server, bool)>);

/// Returns everything that a question can see in a world.
fn moments(bounds: &str) -> HashSet<Moment> {
    let model = RaftModel::new(Setup {
        unreduced: true,
        ..Setup::new(bounds.parse().unwrap())
    });
    let mut moments = HashSet::new();
    let mut known = HashSet::from([model.initial()]);
    let mut open = vec![model.initial()];

    while let Some(state) = open.pop() {
        moments.insert((state.servers().into_iter().cloned().collect(), None));
        for (action, next) in model.successors(&state) {
            let step =
                LastStep::of(&state, &action).map(|step| (step.before.clone(), step.is_restart));
            moments.insert((next.servers().into_iter().cloned().collect(), step));
            if known.insert(next.clone()) {
                open.push(next);
            }
        }
    }
    moments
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
        let moments = moments(bounds);
        for _ in 0..QUESTIONS_PER_WORLD {
            // Each search gets its own question, so that they share no cached results.
            let (text, quantifier) = random_question(&mut random);
            let [plain, reduced] = [(); 2].map(|()| Question::parse(&text, quantifier).unwrap());

            let is_possible = moments.iter().any(|(servers, step)| {
                let step = step.as_ref().map(|(before, is_restart)| LastStep {
                    before,
                    is_restart: *is_restart,
                });
                plain
                    .property
                    .holds_after(step, &Vec::from_iter(servers))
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
