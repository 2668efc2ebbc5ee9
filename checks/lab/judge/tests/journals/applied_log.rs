//! Entries that state machines applied.

use raftlab_actors::AppliedHistory;
use raftlab_core::{Command, Entry, Index, LogId, Payload, ServerId, Term};
use raftlab_judge::journals::applied_log::{AppliedLog, RECENT_MAX};

fn entry(index: u64, value: &str) -> Entry {
    let payload = Payload::Command(Command::new(value.as_bytes()));
    Entry {
        id: LogId::new(Term(1), Index(index)),
        payload,
    }
}

#[test]
fn old_entries_are_compared_by_fingerprint() {
    let mut applied_log = AppliedLog::default();
    let count = RECENT_MAX as u64 + 10;
    (1..=count).for_each(|index| applied_log.push(&entry(index, "a"), Term(1), ServerId(1)));
    assert_eq!(
        (applied_log.end(), applied_log.summarized_to()),
        (Index(count), Index(10))
    );
    for index in [1, 10, 11, count] {
        let same = entry(index, "a");
        let other = entry(index, "b");
        assert!(
            applied_log.holds(&same) && !applied_log.holds(&other),
            "{index}"
        );
        assert_eq!(
            applied_log.entry(Index(index)),
            Some(applied_log.comparable(&same)),
            "{index}"
        );
        assert_ne!(
            applied_log.entry(Index(index)),
            Some(applied_log.comparable(&other)),
            "{index}"
        );
    }
    assert_eq!(applied_log.entry(Index(count + 1)), None);
    assert_eq!(
        applied_log
            .window(Index(count - 2), Index(count + 5))
            .0
            .len(),
        2
    );
}
