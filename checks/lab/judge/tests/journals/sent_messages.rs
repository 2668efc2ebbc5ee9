//! Messages that servers sent.

use raftlab_core::{Body, Command, Entry, Index, LogId, Message, Payload, ServerId, Term};
use raftlab_judge::journals::sent_messages::SentMessages;

fn entry(index: u64, value: &str) -> Entry {
    let payload = Payload::Command(Command::new(value.as_bytes()));
    Entry {
        id: LogId::new(Term(1), Index(index)),
        payload,
    }
}

#[test]
fn a_sent_append_entries_neither_loses_nor_gains_entries() {
    let [n1, n2] = [1, 2].map(ServerId);
    let append = |entries: &[Entry], commit| {
        let body = Body::AppendEntries {
            prev: LogId::ZERO,
            entries: entries.to_vec(),
            commit: Index(commit),
            round: raftlab_core::Round(0),
        };
        Message {
            term: Term(1),
            body,
        }
    };
    let entries = [entry(1, "a"), entry(2, "b"), entry(3, "c")];
    let mut sent = SentMessages::default();
    sent.record(n1, n2, &append(&entries[..2], 0));

    assert!(
        sent.has(n1, n2, &append(&entries[..2], 0)) && !sent.has(n1, n2, &append(&entries[..1], 0))
    );
    assert!(
        !sent.has(n1, n2, &append(&entries, 0)),
        "more entries than were sent"
    );
    assert!(
        !sent.has(n1, n2, &append(&entries[..2], 1)),
        "another commitIndex"
    );
    assert!(
        !sent.has(n2, n1, &append(&entries[..2], 0)),
        "the opposite direction"
    );
}
