//! Reports for people.

use std::time::Duration;

use raftlab_check::report::describe;
use raftlab_engine::Progress;

#[test]
fn progress_tolerates_counters_that_change_while_they_are_read() {
    let elapsed = Duration::from_secs(1);
    let early = Progress {
        states: 8,
        generated: 7,
        depth: 1,
        elapsed,
        ..Progress::default()
    };
    assert!(describe(&early).contains("0 % duplicates"));
    let later = Progress {
        states: 25,
        generated: 100,
        ..early
    };
    assert!(
        describe(&later).starts_with("25 states · 25/s")
            && describe(&later).contains("75 % duplicates")
    );
}

#[test]
fn success_needs_all_parts_and_at_least_one() {
    use raftlab_check::run::overall;
    use raftlab_common::Verdict::{Incomplete, Vacuous, Verified};

    assert_eq!(overall([Verified], false), Verified);
    assert_eq!(overall([Verified], true), Incomplete);
    assert_eq!(overall([Verified, Vacuous], false), Vacuous);
    assert_eq!(overall([], false), Vacuous);
}
