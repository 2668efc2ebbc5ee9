//! The headline of a run whose servers were held, and took the steps of its scenario one by one.

use raftlab_actors::{Class, Property};
use raftlab_common::format::{counted, enumerated};
use raftlab_scenario::Expected;
use raftlab_workload::operation::{Action, Operation, Outcome};

use super::check::{Check, CheckResult};
use super::checks::confirmed_write;
use crate::record::Record;

/// Says that the servers have followed the scenario, and what their clients have seen.
pub(super) fn passed(record: &Record) -> String {
    let all = record.expectations.iter();
    let states = all.filter(|checked| matches!(checked.expect.what, Expected::State(..)));
    let compared = counted(states.count(), "comparison");
    let followed = format!("No guarantee was broken, and no state differed in {compared}");
    with_clients(followed, record)
}

/// Names the guarantees among the `violated` checks, or else tells the first violation. Then says what the clients have seen.
pub(super) fn violated(record: &Record, violated: &[&CheckResult]) -> String {
    let guarantee = |result: &&CheckResult| match result.check {
        Check::Property(name) => {
            let is_guarantee = Property::named(name)?.class == Class::Guarantee;
            is_guarantee.then_some(name)
        }
        _ => None,
    };
    let guarantees: Vec<_> = violated.iter().filter_map(guarantee).collect();
    let sentence = if guarantees.is_empty() {
        violated.first().map_or_default(|first| first.headline())
    } else {
        format!("{}: broken", enumerated(guarantees))
    };
    with_clients(sentence, record)
}

/// Adds to a sentence the confirmed writes and the answered reads of the keys that were read, in the order of their ends.
fn with_clients(sentence: String, record: &Record) -> String {
    let is_read = |key: &str| {
        let mut history = record.history.iter();
        history.any(|operation| operation.key == key && operation.action == Action::Get)
    };
    let mut operations: Vec<_> = record.history.iter().collect();
    operations.retain(|operation| is_read(&operation.key));
    operations.sort_by_key(|operation| operation.end_us);

    let seen: Vec<_> = operations.into_iter().filter_map(describe).collect();
    if seen.is_empty() {
        return sentence;
    }
    format!("{sentence}. Clients {}", enumerated(seen))
}

/// Says what a client has learned from an operation, if it has learned anything.
fn describe(operation: &Operation) -> Option<String> {
    let key = &operation.key;
    match (&operation.outcome, confirmed_write(operation)) {
        (Outcome::Read(Some(value)), _) => Some(format!("read {key}={value}")),
        (Outcome::Read(None), _) => Some(format!("read that {key} does not exist")),
        (_, Some((_, Some(value)))) => Some(format!("had {key}={value} confirmed")),
        _ => None,
    }
}
