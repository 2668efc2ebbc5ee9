//! Histories that cannot be judged.

use raftlab_judge::history::{Action, History, Operation, Outcome};

/// Returns the error for a history of one read that starts at 10 µs.
fn error(end_us: Option<u64>, outcome: Outcome) -> String {
    let operation = Operation {
        end_us,
        ..Operation::new(1, "k".to_string(), Action::Get, (10, 10), outcome)
    };
    History::new(vec![operation]).unwrap_err().to_string()
}

#[test]
fn a_history_that_proves_nothing_is_refused() {
    assert_eq!(
        History::new(Vec::new()).unwrap_err().to_string(),
        "the history is empty: it proves nothing"
    );
    assert_eq!(
        error(None, Outcome::Unknown),
        "none of its 1 operations is done: the history proves nothing"
    );
}

#[test]
fn an_invalid_operation_is_refused() {
    let early = "operation 1: the operation ends at 9 µs, before its start at 10 µs";
    assert_eq!(error(Some(9), Outcome::Read(None)), early);
    let endless = "operation 1: a completed operation needs an `end_us`, the time of its response";
    assert_eq!(error(None, Outcome::Read(None)), endless);
    assert_eq!(
        error(Some(11), Outcome::Swapped),
        "operation 1: a get cannot have the outcome Swapped"
    );
}
