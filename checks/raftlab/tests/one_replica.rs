//! Random walks of one replica.

use std::collections::BTreeSet;

use raftlab::random::one_replica::{WITNESSES, walk};
use raftlab_common::panics::{catch_panic, located_panic_message};

#[test]
fn walks_reach_every_witness_and_violate_nothing() {
    let mut reached = BTreeSet::new();
    for seed in 0..60 {
        match walk(seed) {
            Ok(walk) => reached.extend(walk.witnesses),
            Err(failed) => {
                let events: Vec<_> = failed.events.iter().map(ToString::to_string).collect();
                panic!("seed {seed}: {}, after {events:#?}", failed.message);
            }
        }
    }
    assert_eq!(reached, WITNESSES.map(|witness| witness.name).into());
}

/// In this walk, two messages of the leader arrive in one turn, with a long pause between them.
#[test]
fn a_follower_that_has_everything_is_not_behind_after_a_pause() {
    walk(12_499).unwrap();
}

/// The simulator catches a panic, releases its lock, and passes the panic on.
#[test]
fn a_panic_keeps_its_file_and_line_when_it_is_passed_on() {
    let line = line!() + 1;
    let first = catch_panic(|| panic!("planted")).unwrap_err();
    let second = catch_panic(|| std::panic::resume_unwind(first)).unwrap_err();

    let message = located_panic_message(&*second);
    assert!(
        message.starts_with(&format!("{}:{line}:", file!())),
        "{message}"
    );
}
