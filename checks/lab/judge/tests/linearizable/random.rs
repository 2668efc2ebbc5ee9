//! Compares the checker with the brute-force checker on small random histories.

use std::cell::Cell;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use raftlab_judge::history::{Action, History, Operation, Outcome};
use raftlab_judge::linearizable::{Limits, Linearizability, judge};

use super::brute;

/// Generates one of `values` values, or no value.
fn value(values: u8) -> impl Strategy<Value = Option<String>> + Clone {
    (0..=values).prop_map(|value| {
        value
            .checked_sub(1)
            .map(|value| char::from(b'a' + value).to_string())
    })
}

fn action(values: u8) -> impl Strategy<Value = Action> {
    prop_oneof![
        4 => value(values).prop_map(|value| value.map_or(Action::Delete, Action::Put)),
        4 => Just(Action::Get),
        3 => (value(values), value(values)).prop_map(|(expected, value)| Action::Cas { expected, value }),
    ]
}

/// Generates an operation with a random outcome, which may be impossible.
fn operation(values: u8, length: u64) -> impl Strategy<Value = Operation> {
    (
        action(values),
        0..24_u64,
        0..length,
        value(values),
        0..10_u8,
    )
        .prop_map(|(action, start, duration, seen, chance)| {
            let outcome = match (&action, chance) {
                (_, 0) => Outcome::Failed,
                (_, 1 | 2) => Outcome::Unknown,
                (Action::Put(_) | Action::Delete, _) => Outcome::Done,
                (Action::Get, _) => Outcome::Read(seen),
                (Action::Cas { .. }, 3..=6) => Outcome::Swapped,
                (Action::Cas { .. }, _) => Outcome::Unequal(seen),
            };
            Operation {
                end_us: Some(start + duration),
                ..Operation::new(
                    start % 3,
                    "k".into(),
                    action,
                    (start, start + duration),
                    outcome,
                )
            }
        })
}

/// Generates a linearizable history, and sometimes changes the response of one read.
fn register_history(values: u8, length: u64) -> impl Strategy<Value = Vec<Operation>> {
    let moments = vec((operation(values, length), 0..length, any::<bool>()), 3..9);
    (
        moments,
        any::<prop::sample::Index>(),
        value(values),
        any::<bool>(),
    )
        .prop_map(|(moments, at, seen, is_wrong)| {
            let mut moments = moments;
            moments.sort_by_key(|(operation, after, _)| {
                operation.start_us + after.min(&length_of(operation))
            });

            let mut current: Option<String> = None;
            let mut operations: Vec<Operation> = Vec::new();
            for (mut operation, _, takes_effect) in moments {
                let is_lost = operation.outcome == Outcome::Failed
                    || operation.outcome == Outcome::Unknown && !takes_effect;
                if !is_lost {
                    respond(&mut operation, &mut current);
                }
                operations.push(operation);
            }

            let is_read =
                |operation: &&mut Operation| matches!(operation.outcome, Outcome::Read(_));
            let mut reads: Vec<_> = operations.iter_mut().filter(is_read).collect();
            if is_wrong && !reads.is_empty() {
                at.get_mut(&mut reads).outcome = Outcome::Read(seen);
            }
            operations
        })
}

fn length_of(operation: &Operation) -> u64 {
    operation.end_us.unwrap_or(0) - operation.start_us
}

fn respond(operation: &mut Operation, current: &mut Option<String>) {
    let before = current.clone();
    let (after, outcome) = match &operation.action {
        Action::Put(value) => (Some(value.clone()), Outcome::Done),
        Action::Delete => (None, Outcome::Done),
        Action::Get => (before.clone(), Outcome::Read(before)),
        Action::Cas { expected, value } if *expected == before => (value.clone(), Outcome::Swapped),
        Action::Cas { .. } => (before.clone(), Outcome::Unequal(before)),
    };
    *current = after;
    if operation.outcome != Outcome::Unknown {
        operation.outcome = outcome;
    }
}

/// Makes all written values different. Most real histories are like this, and the search has a fast path for them.
fn with_unique_values(mut operations: Vec<Operation>) -> Vec<Operation> {
    let unique = |at: usize| char::from(b'a' + u8::try_from(at).unwrap_or(25)).to_string();
    for (at, operation) in operations.iter_mut().enumerate() {
        match &mut operation.action {
            Action::Put(value)
            | Action::Cas {
                value: Some(value), ..
            } => *value = unique(at),
            _ => {}
        }
    }
    operations
}

/// Compares the two checkers on random histories. Both verdicts must be frequent.
fn compare(strategy: impl Strategy<Value = Vec<Operation>>, cases: u32) {
    let possible = Cell::new(0);
    let impossible = Cell::new(0);
    let config = Config {
        cases,
        failure_persistence: None,
        max_global_rejects: u32::MAX,
        ..Config::default()
    };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));

    let result = runner.run(&strategy, |operations| {
        let Ok(history) = History::new(operations.clone()) else {
            return Err(TestCaseError::reject("no operation is done"));
        };
        let expected = brute::has_order(&operations);
        let counter = if expected { &possible } else { &impossible };
        counter.set(counter.get() + 1);
        match judge(&history, Limits::default()) {
            Linearizability::Linearizable => prop_assert!(expected),
            Linearizability::NotLinearizable { evidence, .. } => {
                prop_assert!(!expected, "{}", evidence);
                prop_assert!(!brute::has_order(&evidence.operations), "{}", evidence);
            }
            verdict @ Linearizability::Undecided { .. } => prop_assert!(false, "{}", verdict),
        }
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}"));

    let possible = possible.get();
    let impossible = impossible.get();
    assert!(
        possible > cases / 5 && impossible > cases / 5,
        "{possible} possible, {impossible} impossible"
    );
}

#[test]
fn random_histories_get_the_brute_force_verdict() {
    compare(vec(operation(2, 20), 1..7), 20_000);
}

#[test]
fn almost_correct_histories_get_the_brute_force_verdict() {
    compare(register_history(3, 12), 10_000);
}

#[test]
fn histories_with_unique_values_get_the_brute_force_verdict() {
    compare(
        vec(operation(3, 16), 1..7).prop_map(with_unique_values),
        10_000,
    );
}
