//! Commands and snapshots of the key-value store, as they come from the log.

use std::sync::OnceLock;

use raftlab_core::{Entry, Index, LogId, Payload, Request, Sequence, SessionId, Term};
use raftlab_replica::store::{Command, Operation, RestoreError, Store};
use raftlab_testing::fuzz::{Reached, Source};

/// Decodes a randomly mutated command or snapshot.
///
/// # Panics
///
/// Panics if decoding panics, or if an encoded value is decoded differently.
pub fn run(input: &[u8], reached: &mut Reached) {
    let mut source = Source::new(input);
    let is_command = source.coin();
    let valid = if is_command { commands() } else { snapshots() };
    let mut bytes = source.one_of(valid).clone();
    if source.byte().is_multiple_of(16) {
        bytes.truncate(1);
        bytes.extend(source.rest());
    } else {
        source.mutate(&mut bytes);
    }
    if is_command {
        command(&bytes, reached);
    } else {
        snapshot(&bytes, reached);
    }
}

fn command(bytes: &[u8], reached: &mut Reached) {
    let stored = raftlab_core::Command::new(bytes);
    let id = LogId::new(Term(1), Index(1));
    let mut store = Store::default();
    let outcome = store.apply(&Entry {
        id,
        payload: Payload::Command(stored.clone()),
    });
    match Command::decode(&stored) {
        Ok(command) => {
            reached.note("commands");
            assert_eq!(Command::decode(&command.encode()), Ok(command));
        }
        Err(_) => reached.note("invalid commands"),
    }
    let again = restore(&store.snapshot()).ok();
    assert_eq!(again.as_ref(), Some(&store), "{outcome:?}");
}

fn snapshot(bytes: &[u8], reached: &mut Reached) {
    // With a valid checksum, so that the damage reaches the decoder.
    let content = &bytes[..bytes.len().saturating_sub(4)];
    match restore(&[content, &crc32c::crc32c(content).to_le_bytes()].concat()) {
        Ok(mut store) => {
            reached.note("snapshots");
            assert_eq!(restore(&store.snapshot()).ok().as_ref(), Some(&store));
            let next = LogId::new(Term(1), store.applied().index.next());
            if next.index > store.applied().index {
                let command = Command::Execute {
                    request: Some(request(1)),
                    operation: put("k", "w"),
                };
                let _ = store.apply(&Entry {
                    id: next,
                    payload: Payload::Command(command.encode()),
                });
            }
        }
        Err(_) => reached.note("invalid snapshots"),
    }
}

fn put(key: &str, value: &str) -> Operation {
    Operation::Put {
        key: key.into(),
        value: value.into(),
    }
}

fn request(sequence: u64) -> Request {
    Request {
        session: SessionId(Index(1)),
        sequence: Sequence(sequence),
        unanswered: Sequence(1),
    }
}

/// Returns valid commands whose encodings the fuzzer mutates. Applied in this order, they also yield the valid
/// snapshots: the first command opens the session that [`request`] refers to.
fn valid_commands() -> Vec<Command> {
    let [peer, http] =
        ["127.0.0.1:7004", "raft-4:9004"].map(|text| text.parse().expect("it is an address"));
    let address = raftlab_api::peers::Address {
        peer,
        http: Some(http),
    };

    vec![
        Command::Open,
        Command::Execute {
            request: Some(request(1)),
            operation: put("k", "v"),
        },
        Command::Execute {
            request: None,
            operation: put("l", ""),
        },
        Command::Execute {
            request: Some(request(2)),
            operation: Operation::Delete { key: "l".into() },
        },
        Command::Execute {
            request: Some(request(3)),
            operation: Operation::CompareAndSwap {
                key: "k".into(),
                expected: None,
                value: Some("x".into()),
            },
        },
        Command::Note {
            server: raftlab_core::ServerId(4),
            address,
        },
    ]
}

fn commands() -> &'static [Vec<u8>] {
    static COMMANDS: OnceLock<Vec<Vec<u8>>> = OnceLock::new();
    COMMANDS.get_or_init(|| {
        valid_commands()
            .iter()
            .map(|command| command.encode().0.to_vec())
            .collect()
    })
}

fn snapshots() -> &'static [Vec<u8>] {
    static SNAPSHOTS: OnceLock<Vec<Vec<u8>>> = OnceLock::new();
    SNAPSHOTS.get_or_init(|| {
        let mut store = Store::default();
        let mut snapshots = vec![store.snapshot()];
        for (index, command) in (1..).zip(valid_commands()) {
            let id = LogId::new(Term(1), Index(index));
            let _ = store.apply(&Entry {
                id,
                payload: Payload::Command(command.encode()),
            });
            snapshots.push(store.snapshot());
        }
        snapshots
    })
}

fn restore(snapshot: &[u8]) -> Result<Store, RestoreError> {
    Store::restore(snapshot, &Store::default()).map(|(store, _)| store)
}
