//! Histories that are completed with the writes in the servers' log.

use proptest::prelude::*;
use raftlab_judge::history::{Action, History, LoggedWrite, Operation, Outcome};
use raftlab_judge::linearizable::{Limits, Linearizability, judge};

use super::stories::op;

fn logged(value: Option<&str>, at_us: u64) -> LoggedWrite {
    LoggedWrite {
        key: "k".into(),
        value: value.map(String::from),
        is_conditional: false,
        has_effect: Some(true),
        between_us: (at_us, at_us),
    }
}

fn put(value: &str, at: u64, outcome: Outcome) -> Operation {
    op(1, at - 1, at + 1, Action::Put(value.into()), outcome)
}

fn get(value: Option<&str>, at: u64) -> Operation {
    op(
        2,
        at - 1,
        at + 1,
        Action::Get,
        Outcome::Read(value.map(String::from)),
    )
}

fn is_linearizable(operations: Vec<Operation>, log: &[LoggedWrite], are_unique: bool) -> bool {
    let mut history = History::new(operations).expect("a history");
    history.complete(log, |_| are_unique);
    judge(&history, Limits::default()) == Linearizability::Linearizable
}

#[test]
fn a_read_must_see_the_write_of_another_client() {
    for newer in [Some("b"), None] {
        let log = [logged(Some("a"), 10), logged(newer, 20)];
        let reads = |value, at| {
            is_linearizable(
                vec![put("a", 10, Outcome::Done), get(value, at)],
                &log,
                false,
            )
        };
        assert!(reads(newer, 30) && reads(Some("a"), 15));
        assert!(!reads(Some("a"), 30) && !reads(newer, 15));
    }
}

#[test]
fn a_write_with_an_unknown_outcome_takes_effect_once() {
    let log = [logged(Some("a"), 10), logged(Some("b"), 20)];
    assert!(!is_linearizable(
        vec![put("a", 10, Outcome::Unknown), get(Some("a"), 30)],
        &log,
        false
    ));
}

#[test]
fn a_failed_write_that_took_effect_is_not_blamed_on_another_client() {
    let operations = || vec![put("a", 10, Outcome::Failed), get(Some("a"), 30)];
    assert!(!is_linearizable(
        operations(),
        &[logged(Some("a"), 10)],
        true
    ));
    assert!(is_linearizable(
        operations(),
        &[logged(Some("a"), 20)],
        false
    ));
}

proptest! {
    /// A correct store executes operations with few values, one after another. Only some of them are in the history.
    #[test]
    fn a_correct_store_is_never_violated(steps in prop::collection::vec((0..4_u8, 0..3_usize, 0..3_usize, 0..4_u8, 1..25_u64), 1..30)) {
        let values = [None, Some("a"), Some("b")];
        let mut state = None;
        let mut log = Vec::new();
        let mut operations = vec![get(None, 2)];
        for ((kind, value, expected, client, slack), at) in steps.into_iter().zip((100..).step_by(10)) {
            let value = values[value];
            let expected = values[expected];
            let owned = |value: Option<&str>| value.map(String::from);
            let cas = Action::Cas { expected: owned(expected), value: owned(value) };
            let (action, outcome) = match kind {
                0 => (Action::Get, Outcome::Read(owned(state))),
                1 if expected == state => (cas, Outcome::Swapped),
                1 => (cas, Outcome::Unequal(owned(state))),
                _ => (owned(value).map_or(Action::Delete, Action::Put), Outcome::Done),
            };

            // Client 0 is not in the history. Client 2 gets no response, and neither does 3, whose request is lost.
            if kind > 0 && client != 3 {
                let has_effect = !matches!(outcome, Outcome::Unequal(_));
                log.push(LoggedWrite { is_conditional: kind == 1, has_effect: Some(has_effect), ..logged(value, at) });
                state = if has_effect { value } else { state };
            }

            let outcome = if kind > 0 && client > 1 { Outcome::Unknown } else { outcome };
            if client > 0 {
                operations.push(op(at, at - slack, at + slack, action, outcome));
            }
        }
        prop_assert!(is_linearizable(operations, &log, false));
    }
}
