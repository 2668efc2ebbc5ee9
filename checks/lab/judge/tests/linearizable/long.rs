//! Long histories with many clients: each gets a definite verdict, and a single wrong value is found.

use raftlab_judge::history::{History, Operation, Outcome};
use raftlab_judge::linearizable::{Limits, Linearizability, judge};

use super::brute;
use super::generate::{Mix, Run};

fn assert_linearizable(history: &History) {
    assert_eq!(
        judge(history, Limits::default()),
        Linearizability::Linearizable
    );
}

/// Swaps the responses of two reads of the same key that are far apart.
fn with_two_reads_swapped(history: &History) -> History {
    let mut operations = history.operations().to_vec();
    let middle = operations.len() / 2;
    let is_read = |operation: &Operation| matches!(operation.outcome, Outcome::Read(Some(_)));
    let first = (middle..operations.len())
        .find(|at| is_read(&operations[*at]))
        .unwrap();
    let far = operations[first].end_us.unwrap() + 1000;
    let second = (first..operations.len()).find(|at| {
        let other = &operations[*at];
        is_read(other)
            && other.key == operations[first].key
            && other.start_us > far
            && other.outcome != operations[first].outcome
    });
    let second = second.unwrap();
    let outcome = operations[first].outcome.clone();
    operations[first].outcome = std::mem::replace(&mut operations[second].outcome, outcome);
    History::new(operations).unwrap()
}

fn assert_wrong_read_is_found(history: &History) {
    let verdict = judge(&with_two_reads_swapped(history), Limits::default());
    let Linearizability::NotLinearizable { evidence, .. } = &verdict else {
        panic!("{verdict}")
    };
    assert!(
        evidence.is_minimal && evidence.operations.len() <= 6,
        "{verdict}"
    );
    assert!(!brute::has_order(&evidence.operations), "{verdict}");
}

#[test]
fn fifty_thousand_operations_on_many_keys() {
    let history = Run::new(1, Mix::all(64, 32)).history(50_000);
    let unknown = history
        .operations()
        .iter()
        .filter(|op| op.outcome == Outcome::Unknown)
        .count();
    assert!(unknown > 1000, "{unknown}");
    assert_linearizable(&history);
    assert_wrong_read_is_found(&history);
}

#[test]
fn all_clients_on_one_key() {
    let history = Run::new(2, Mix::all(64, 1)).history(10_000);
    assert_linearizable(&history);
    assert_wrong_read_is_found(&history);
}

#[test]
fn five_hundred_clients_on_one_key() {
    let history = Run::new(
        3,
        Mix {
            has_deletes: false,
            ..Mix::all(500, 1)
        },
    )
    .history(20_000);
    assert_linearizable(&history);
    assert_wrong_read_is_found(&history);
}

#[test]
fn values_that_are_written_repeatedly() {
    let mix = Mix {
        values: 200,
        ..Mix::all(16, 4)
    };
    let history = Run::new(4, mix).history(8_000);
    assert_linearizable(&history);
}

#[test]
fn the_verdict_is_deterministic() {
    let history = with_two_reads_swapped(&Run::new(5, Mix::all(16, 8)).history(4_000));
    let first = judge(&history, Limits::default()).to_string();
    for _ in 0..3 {
        assert_eq!(judge(&history, Limits::default()).to_string(), first);
    }
}
