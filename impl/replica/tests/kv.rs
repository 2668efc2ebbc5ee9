//! The store and its snapshots. `raftlab random` compares it with a reference model on random logs.

use std::num::NonZeroUsize;

use proptest::collection::vec;
use proptest::prelude::*;
use raftlab_api::peers::{Address, Peers};
use raftlab_core::{Entry, Index, LogId, Payload, Request, Sequence, ServerId, SessionId, Term};
use raftlab_replica::store::{
    Applied, Bytes, Command, MemberChange, Operation, Response, RestoreError, Store,
};
use raftlab_testing::wording;

const SESSIONS: NonZeroUsize = NonZeroUsize::new(2).unwrap();

fn store() -> Store {
    Store::new(SESSIONS, Peers::default())
}

fn restore(bytes: &[u8]) -> Result<Store, RestoreError> {
    Store::restore(bytes, &Store::default()).map(|(store, _)| store)
}

fn entry(index: u64, payload: Payload) -> Entry {
    Entry {
        id: LogId::new(Term(1), Index(index)),
        payload,
    }
}

fn apply(store: &mut Store, command: &Command) -> Applied {
    let next = store.applied().index.next().0;
    store.apply(&entry(next, Payload::Command(command.encode())))
}

fn request(session: u64, sequence: u64) -> Request {
    Request {
        session: SessionId(Index(session)),
        sequence: Sequence(sequence),
        unanswered: Sequence(0),
    }
}

fn put(key: &str, value: &str) -> Operation {
    Operation::Put {
        key: key.into(),
        value: value.into(),
    }
}

fn swap(key: &str, expected: Option<&str>, value: Option<&str>) -> Operation {
    let expected = expected.map(Bytes::from);
    let value = value.map(Bytes::from);
    Operation::CompareAndSwap {
        key: key.into(),
        expected,
        value,
    }
}

fn done(revision: u64, existed: bool) -> Applied {
    let response = Response::Done {
        revision: Index(revision),
        existed,
    };
    Applied::Done {
        response,
        is_repeated: false,
    }
}

#[test]
fn values_are_put_swapped_and_deleted() {
    let mut store = store();
    assert_eq!(store.apply(&entry(1, Payload::Noop)), Applied::Nothing);
    assert_eq!(
        apply(&mut store, &Command::Open),
        Applied::Opened(SessionId(Index(2)))
    );

    // Each operation is the next entry of the log. `done` takes its index, and whether the key existed before.
    let mut sequence = 0;
    let mut run = |operation| {
        sequence += 1;
        let request = Some(request(2, sequence));
        apply(&mut store, &Command::Execute { request, operation })
    };

    assert_eq!(run(put("k", "a")), done(3, false));
    assert_eq!(run(put("k", "b")), done(4, true));

    let unequal = |value: Option<&str>| Applied::Done {
        response: Response::Mismatch {
            value: value.map(Bytes::from),
        },
        is_repeated: false,
    };
    assert_eq!(run(swap("k", Some("a"), Some("c"))), unequal(Some("b")));
    assert_eq!(run(swap("k", Some("b"), Some("c"))), done(6, true));
    assert_eq!(run(swap("k", Some("c"), None)), done(7, true));
    assert_eq!(run(swap("k", Some("c"), Some("d"))), unequal(None));
    assert_eq!(run(swap("k", None, Some("e"))), done(9, false));

    assert_eq!(run(Operation::Delete { key: "k".into() }), done(10, true));
    assert_eq!(run(Operation::Delete { key: "k".into() }), done(11, false));
    assert!(store.is_empty());
}

#[test]
fn a_retry_gets_the_first_response_unless_its_session_has_expired() {
    let mut store = store();
    apply(&mut store, &Command::Open);

    // The swap succeeds only once, so a retry that was executed again would get another response.
    let command = Command::Execute {
        request: Some(request(1, 1)),
        operation: swap("k", None, Some("v")),
    };
    assert_eq!(apply(&mut store, &command), done(2, false));
    let Applied::Done {
        response,
        is_repeated: true,
    } = apply(&mut store, &command)
    else {
        panic!("the retry was not recognized")
    };
    assert_eq!(
        response,
        Response::Done {
            revision: Index(2),
            existed: false
        }
    );

    // The next command acknowledges that response, so a late retry gets none.
    let later = Request {
        unanswered: Sequence(2),
        ..request(1, 2)
    };
    apply(
        &mut store,
        &Command::Execute {
            request: Some(later),
            operation: put("x", "y"),
        },
    );
    assert_eq!(apply(&mut store, &command), Applied::Discarded);

    // The table holds two sessions, so a third expires the least recently used one: the first. The second session must
    // execute a command before that, because an unused session would expire instead.
    let Applied::Opened(second) = apply(&mut store, &Command::Open) else {
        panic!("no session was opened")
    };
    let in_second = Some(Request {
        session: second,
        ..request(1, 1)
    });
    apply(
        &mut store,
        &Command::Execute {
            request: in_second,
            operation: put("x", "z"),
        },
    );

    apply(&mut store, &Command::Open);
    assert!(!store.is_open(SessionId(Index(1))));
    assert_eq!(apply(&mut store, &command), Applied::Expired);
    assert_eq!(store.get(b"k").unwrap().revision, Index(2), "executed once");
}

/// A failed swap responds with the present value. The session keeps that value for a retry only up to 128 bytes.
#[test]
fn a_session_keeps_only_short_values() {
    for (len, is_kept) in [(128, true), (129, false), (60_000, false)] {
        let mut store = store();
        let value = "v".repeat(len);
        apply(&mut store, &Command::Open);
        apply(
            &mut store,
            &Command::Execute {
                request: None,
                operation: put("k", &value),
            },
        );

        // 64 swaps fail, because the key exists. Their kept responses must not contain 64 long values.
        let fails = |sequence| Command::Execute {
            request: Some(request(1, sequence)),
            operation: swap("k", None, None),
        };
        let whole = Response::Mismatch {
            value: Some(value.as_str().into()),
        };
        for sequence in 1..=64 {
            let first = Applied::Done {
                response: whole.clone(),
                is_repeated: false,
            };
            assert_eq!(apply(&mut store, &fails(sequence)), first);
        }
        assert!(store.snapshot().len() < len + 64 * 150, "{len}");

        // Delete the key, so that a retry of the first swap would succeed if it were executed again.
        apply(
            &mut store,
            &Command::Execute {
                request: None,
                operation: Operation::Delete { key: "k".into() },
            },
        );
        // The kept response must also survive a restart from a snapshot.
        let mut store = restore(&store.snapshot()).unwrap();
        let response = if is_kept {
            whole
        } else {
            Response::MismatchValueOmitted
        };
        assert_eq!(
            apply(&mut store, &fails(1)),
            Applied::Done {
                response,
                is_repeated: true
            }
        );
    }
}

#[test]
fn an_invalid_command_has_no_effect() {
    let mut store = store();
    for bytes in [
        &b""[..],
        b"\x00",
        b"\x01",
        b"\x01\x09",
        b"\x01\x00\x00",
        b"\x02\x00",
    ] {
        let next = store.applied().index.next().0;
        let command = raftlab_core::Command::new(bytes);
        assert_eq!(
            store.apply(&entry(next, Payload::Command(command))),
            Applied::Invalid,
            "{bytes:?}"
        );
    }
    let bytes = store.snapshot();
    assert_eq!(restore(&bytes).unwrap(), store);
}

#[test]
fn a_clone_does_not_change_with_the_store() {
    let mut store = store();
    apply(&mut store, &Command::Open);
    apply(
        &mut store,
        &Command::Execute {
            request: Some(request(1, 1)),
            operation: put("k", "a"),
        },
    );
    let clone = store.clone();
    let bytes = store.snapshot();
    apply(
        &mut store,
        &Command::Execute {
            request: Some(request(1, 2)),
            operation: put("k", "b"),
        },
    );
    assert_eq!(clone.snapshot(), bytes);
    assert_ne!(store.snapshot(), bytes);
}

#[test]
#[should_panic(expected = "in order, each once")]
fn applying_entries_out_of_order_panics() {
    store().apply(&entry(2, Payload::Noop));
}

fn operation() -> impl Strategy<Value = Operation> {
    let key = || (0u8..6).prop_map(|key| Bytes::from(&[key][..]));
    let value = || (0u8..3).prop_map(|value| Bytes::from(&[value; 3][..]));
    prop_oneof![
        (key(), value()).prop_map(|(key, value)| Operation::Put { key, value }),
        key().prop_map(|key| Operation::Delete { key }),
        (key(), prop::option::of(value()), prop::option::of(value())).prop_map(
            |(key, expected, value)| Operation::CompareAndSwap {
                key,
                expected,
                value
            }
        ),
    ]
}

fn command() -> impl Strategy<Value = Command> {
    let address = Address {
        peer: "127.0.0.1:7001".parse().unwrap(),
        http: None,
    };
    let request = (1u64..8, 1u64..6, 0u64..6).prop_map(|(session, sequence, unanswered)| Request {
        session: SessionId(Index(session)),
        sequence: Sequence(sequence),
        unanswered: Sequence(unanswered),
    });
    prop_oneof![
        1 => Just(Command::Open),
        1 => (1u64..4).prop_map(move |server| Command::Note { server: ServerId(server), address: address.clone() }),
        8 => (prop::option::of(request), operation()).prop_map(|(request, operation)| Command::Execute { request, operation }),
    ]
}

proptest! {
    #[test]
    fn a_restored_store_behaves_like_the_original(before in vec(command(), 0..60), after in vec(command(), 0..60)) {
        let mut store = store();
        for command in &before {
            apply(&mut store, command);
        }
        let mut restored = restore(&store.snapshot()).unwrap();

        for command in &after {
            prop_assert_eq!(apply(&mut restored, command), apply(&mut store, command));
        }
        prop_assert_eq!(restored.snapshot(), store.snapshot());
        prop_assert_eq!(restored.into_pieces().collect::<Vec<_>>().concat(), store.snapshot());
    }

    #[test]
    fn a_damaged_snapshot_is_refused(commands in vec(command(), 1..20), at: prop::sample::Index, bit in 0u8..8) {
        let mut store = store();
        for command in &commands {
            apply(&mut store, command);
        }
        let bytes = store.snapshot();
        let at = at.index(bytes.len());
        let mut flipped = bytes.clone();
        flipped[at] ^= 1 << bit;
        prop_assert!(restore(&flipped).is_err());
        prop_assert!(restore(&bytes[..at]).is_err());
        prop_assert!(matches!(restore(&[&bytes[..], &[0]].concat()), Err(RestoreError::Malformed)));
    }
}

#[test]
fn an_unknown_snapshot_format_is_reported() {
    let mut bytes = store().snapshot();
    bytes[0] = 9;
    let error = restore(&bytes).unwrap_err();
    wording(error);
}

/// A membership change takes two entries: a `Prepare` command, and then the configuration. A new leader may keep the
/// first entry and replace the second. The client is then told that its request had no effect, so that must be true.
#[test]
fn half_of_a_membership_change_leaves_no_trace() {
    let server = ServerId(4);
    let address = Address {
        peer: "127.0.0.1:7004".parse().unwrap(),
        http: None,
    };

    // Returns the store after two entries, with a snapshot and a restart between them.
    let after = |first: Payload, second: Payload| {
        let mut store = store();
        store.apply(&entry(1, first));
        let mut store = restore(&store.snapshot()).unwrap();
        store.apply(&entry(2, second));
        store
    };
    let prepare = |change| Payload::Command(Command::Prepare(change).encode());
    let configuration = || Payload::Membership(std::sync::Arc::default());

    // A prepared change that no configuration follows has no effect.
    for change in [
        MemberChange::Add(server, address.clone()),
        MemberChange::Remove(server),
    ] {
        assert_eq!(
            after(prepare(change), Payload::Noop),
            after(Payload::Noop, Payload::Noop)
        );
    }

    // If the configuration follows, the change takes effect.
    let added = after(
        prepare(MemberChange::Add(server, address.clone())),
        configuration(),
    );
    assert_eq!(added.peers().get(server), Some(address));
    assert!(after(prepare(MemberChange::Remove(server)), configuration()).is_removed(server));
}

/// If these bytes change, the format needs a new number.
#[test]
fn snapshot_format_is_stable() {
    let mut store = store();
    apply(&mut store, &Command::Open);
    let address = Address {
        peer: "127.0.0.1:7001".parse().unwrap(),
        http: None,
    };
    apply(
        &mut store,
        &Command::Note {
            server: ServerId(4),
            address,
        },
    );
    apply(
        &mut store,
        &Command::Execute {
            request: Some(request(1, 1)),
            operation: put("key", "value"),
        },
    );

    assert_eq!(
        store.snapshot().escape_ascii().to_string(),
        r"\x04\x1a\x00\x00\x00\x01\x03\x02\x01\x01\x03\x00\x01\x01\x00\x03\x00\x01\x04\x00\x7f\x00\x00\x01\xd96\x00\x00\x00\x00\x01\x0b\x00\x00\x00\x03key\x05value\x03w~\xb9@"
    );
}
