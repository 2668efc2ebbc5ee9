//! Encoding and decoding of datagrams, and the reasons for dropping them.

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use raftlab_core::{
    AppendResult, Body, Chunk, Command, Entry, Index, LogId, Membership, Message, Payload, Round,
    ServerId, Span, Term, Voters,
};
use raftlab_replica::network::wire::{
    Arrival, Arrivals, Codec, Content, DATAGRAM_BYTES_MAX, Dropped, Header, Key, KeyError,
    PACKET_BYTES, PACKET_HEADER_BYTES, PART_BYTES_MAX, PIECE_BYTES, Part, Received, RoundTrip,
    Stamps, WINDOW,
};
use raftlab_replica::storage::amnesia::{Claims, WriteId};
use raftlab_replica::store::FoundingId;
use raftlab_testing::wording;
use strum::VariantArray;

const CLUSTER: u128 = 0xfeed;
const N1: ServerId = ServerId(1);
const N2: ServerId = ServerId(2);

const KEY: [u8; 32] = [1; 32];

/// Maximum age of a timestamp that is echoed, in microseconds.
const STAMP_AGE_MAX: u64 = 10_000_000;

fn codec(own: ServerId, key: [u8; 32]) -> Codec {
    Codec::new(CLUSTER, own, 77, Key::new(key))
}

fn encoded(from: &Codec, message: &Message) -> Vec<u8> {
    from.encode(N2, HEADER, &Content::Message(message.clone()))
}

const STAMPS: Stamps = Stamps {
    sent: u32::MAX,
    echo: 3,
    held: 4,
};
const CLAIMS: Claims = Claims {
    founding_id: Some(FoundingId(9)),
    last: WriteId {
        incarnation: 77,
        number: 9,
    },
    earlier: WriteId {
        incarnation: 70,
        number: 8,
    },
    of_receiver: WriteId {
        incarnation: 6,
        number: 4,
    },
};
const HEADER: Header = Header {
    receiver_incarnation: 6,
    sequence: 5,
    stamps: STAMPS,
    claims: CLAIMS,
};

fn decode(to: &Codec, bytes: &[u8]) -> Result<Received, Dropped> {
    to.decode(bytes)
}

/// Appends a valid authentication tag.
fn sealed(mut bytes: Vec<u8>) -> Vec<u8> {
    let tag = blake3::keyed_hash(&KEY, &bytes);
    bytes.extend(&tag.as_bytes()[..16]);
    bytes
}

fn id() -> impl Strategy<Value = LogId> {
    (any::<u64>(), any::<u64>()).prop_map(|(term, index)| LogId::new(Term(term), Index(index)))
}

fn membership() -> impl Strategy<Value = Arc<Membership>> {
    let servers = || prop::collection::btree_set(any::<u64>(), 0..5);
    (servers(), servers()).prop_map(|(voters, learners)| {
        let voters = Voters::new(voters.into_iter().map(ServerId));
        Arc::new(Membership::of(voters).with_learners(learners.into_iter().map(ServerId)))
    })
}

fn entry() -> impl Strategy<Value = Entry> {
    let payload = prop_oneof![
        Just(Payload::Noop),
        vec(any::<u8>(), 0..40).prop_map(|bytes| Payload::Command(Command::new(&bytes))),
        membership().prop_map(Payload::Membership),
    ];
    (id(), payload).prop_map(|(id, payload)| Entry { id, payload })
}

fn body() -> impl Strategy<Value = Body> {
    let round = || any::<u64>().prop_map(Round);
    let index = || any::<u64>().prop_map(Index);
    let promise = || any::<u64>().prop_map(Span);

    prop_oneof![
        (id(), any::<bool>()).prop_map(|(last, transfer)| Body::RequestVote { last, transfer }),
        any::<bool>().prop_map(|granted| Body::VoteReply { granted }),
        id().prop_map(|last| Body::PreVote { last }),
        (any::<u64>(), any::<bool>()).prop_map(|(asked, granted)| Body::PreVoteReply {
            asked: Term(asked),
            granted
        }),
        (id(), vec(entry(), 0..5), index(), round()).prop_map(|(prev, entries, commit, round)| {
            Body::AppendEntries {
                prev,
                entries,
                commit,
                round,
            }
        }),
        (index(), round(), promise()).prop_map(|(matched, round, promise)| Body::AppendReply {
            answer: AppendResult::Accepted { matched },
            round,
            promise
        }),
        (index(), id(), round(), promise()).prop_map(|(prev, hint, round, promise)| {
            Body::AppendReply {
                answer: AppendResult::Rejected { prev, hint },
                round,
                promise,
            }
        }),
        (
            id(),
            membership(),
            any::<u64>(),
            any::<u64>(),
            vec(any::<u8>(), 0..60)
        )
            .prop_map(
                |(last, membership, offset, length, data)| Body::InstallSnapshot(Chunk {
                    last,
                    membership,
                    offset,
                    length,
                    data: data.into()
                })
            ),
        (id(), any::<u64>(), any::<Option<u64>>()).prop_map(|(last, held, refused)| {
            Body::SnapshotReply {
                last,
                held,
                refused,
            }
        }),
        index().prop_map(|at| Body::Removed {
            at: LogId::new(Term(1), at)
        }),
        Just(Body::TimeoutNow),
        Just(Body::NewerTerm),
    ]
}

fn message() -> impl Strategy<Value = Message> {
    (any::<u64>(), body()).prop_map(|(term, body)| Message {
        term: Term(term),
        body,
    })
}

proptest! {
    #[test]
    fn a_message_is_decoded_as_it_was_encoded(message in message(), key in any::<[u8; 32]>()) {
        let bytes = encoded(&codec(N1, key), &message);
        let read = decode(&codec(N2, key), &bytes);
        prop_assert_eq!(read, Ok(Received { from: N1, incarnation: 77, header: HEADER, content: Content::Message(message) }));
    }

    #[test]
    fn a_changed_or_truncated_datagram_is_dropped(message in message(), key in any::<[u8; 32]>(), change in 1u8..) {
        let bytes = encoded(&codec(N1, key), &message);
        let receiver = codec(N2, key);
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= change;
            prop_assert!(decode(&receiver, &changed).is_err(), "byte {at}");
            prop_assert!(decode(&receiver, &bytes[..at]).is_err(), "cut at {at}");
        }
    }

    #[test]
    fn random_bytes_are_dropped(noise in vec(any::<u8>(), 0..300)) {
        prop_assert!(decode(&codec(N2, KEY), &noise).is_err());
    }

    /// Random bytes after a valid header, with a valid authentication tag.
    #[test]
    fn random_bytes_with_a_valid_header_cause_no_panic(noise in vec(any::<u8>(), 0..300)) {
        let mut bytes = encoded(&codec(N1, KEY), &Message { term: Term(1), body: Body::NewerTerm });
        bytes.truncate(bytes.len() - 18);
        bytes.extend(noise);
        if let Ok(Received { content: Content::Message(message), .. }) = decode(&codec(N2, KEY), &sealed(bytes)) {
            let again = encoded(&codec(N1, KEY), &message);
            prop_assert_eq!(decode(&codec(N2, KEY), &again).map(|read| read.content), Ok(Content::Message(message)));
        }
    }

    #[test]
    fn arrivals_match_a_model_with_unlimited_memory(
        numbers in vec(prop_oneof![1u64..400, 1..3 * WINDOW], 1..200),
    ) {
        let mut arrivals = Arrivals::default();
        let mut seen = BTreeSet::new();
        let mut highest = 0;
        for number in numbers {
            let expected = match () {
                () if seen.is_empty() => Arrival::New { skipped: 0 },
                () if number > highest => Arrival::New { skipped: number - highest - 1 },
                () if highest - number >= WINDOW => Arrival::Old,
                () if seen.contains(&number) => Arrival::Duplicate,
                () => Arrival::Late,
            };
            prop_assert_eq!(arrivals.note(3, number), expected);
            seen.insert(number);
            highest = highest.max(number);
        }
        prop_assert_eq!(arrivals.note(4, 1), Arrival::Restarted);
        prop_assert_eq!(arrivals.note(3, highest + 1), Arrival::Outdated);
        prop_assert_eq!(arrivals.incarnation(), 4);
    }
}

/// Spoils a valid datagram from n1 to n2 in one way for each reason for which the decoder drops datagrams.
#[test]
fn every_reason_for_dropping_occurs() {
    let hello = Message {
        term: Term(1),
        body: Body::NewerTerm,
    };
    let good = encoded(&codec(N1, KEY), &hello);
    let changed = |at: usize| {
        let mut bytes = good.clone();
        bytes[at] ^= 1;
        bytes
    };
    // This datagram has a surplus byte after its content, and a valid authentication tag in its last 16 bytes.
    let longer = sealed([&good[..good.len() - 16], &[0]].concat());
    let to_itself = encoded(&codec(N2, KEY), &hello);

    // A datagram has its magic bytes at offset 0, the version at 4, the cluster at 8 and the receiver at 32. From 40
    // on, only the tag protects it.
    let dropped = [
        (good[..39].to_vec(), Dropped::Short),
        (changed(0), Dropped::NotOurs),
        (changed(8), Dropped::OtherCluster),
        (changed(32), Dropped::OtherReceiver),
        (changed(4), Dropped::OtherVersion),
        (changed(40), Dropped::WrongSeal),
        (to_itself, Dropped::OwnName),
        (longer, Dropped::Malformed),
    ];
    for (bytes, reason) in &dropped {
        assert_eq!(decode(&codec(N2, KEY), bytes), Err(*reason));
    }
    // The first 40 bytes are complete, but there is no room for a tag.
    assert_eq!(decode(&codec(N2, KEY), &good[..55]), Err(Dropped::Short));

    // The remaining reasons depend on earlier datagrams, so the decoder cannot give them. Both lists together must have
    // every reason, so that a new reason needs a case here. Each reason must also have a name of its own.
    let later = [
        Dropped::Replayed,
        Dropped::OtherIncarnation,
        Dropped::LostData,
    ];
    assert_eq!(
        [&dropped.map(|(_, reason)| reason)[..], &later].concat(),
        Dropped::VARIANTS
    );
    let names: BTreeSet<_> = Dropped::VARIANTS.iter().map(Dropped::to_string).collect();
    assert_eq!(names.len(), Dropped::VARIANTS.len());
}

#[test]
fn a_datagram_with_another_key_is_dropped() {
    let bytes = encoded(
        &codec(N1, KEY),
        &Message {
            term: Term(1),
            body: Body::NewerTerm,
        },
    );
    assert_eq!(decode(&codec(N2, [2; 32]), &bytes), Err(Dropped::WrongSeal));
}

fn append(entries: Vec<Entry>) -> Message {
    let highest = LogId::new(Term(u64::MAX), Index(u64::MAX));
    let body = Body::AppendEntries {
        prev: highest,
        entries,
        commit: highest.index,
        round: Round(u64::MAX),
    };
    Message {
        term: highest.term,
        body,
    }
}

fn command(bytes: usize) -> Entry {
    let id = LogId::new(Term(u64::MAX), Index(u64::MAX));
    Entry {
        id,
        payload: Payload::Command(Command::new(&vec![7; bytes])),
    }
}

/// Returns the length of a datagram with this content, if every number in its header is as long as it can be.
fn datagram_bytes(content: &Content) -> usize {
    let write = WriteId {
        incarnation: u64::MAX,
        number: u64::MAX,
    };
    let header = Header {
        receiver_incarnation: u64::MAX,
        sequence: u64::MAX,
        stamps: Stamps {
            sent: u32::MAX,
            echo: u32::MAX,
            held: u32::MAX,
        },
        claims: Claims {
            last: write,
            earlier: write,
            of_receiver: write,
            founding_id: Some(FoundingId(u64::MAX)),
        },
    };

    let codec = Codec::new(u128::MAX, N1, u64::MAX, Key::new(KEY));
    codec.encode(N2, header, content).len()
}

#[test]
fn a_piece_fits_into_the_smallest_packet_and_a_whole_part_into_a_datagram() {
    let part = |bytes| {
        Content::Part(Part {
            start: u64::MAX,
            length: u32::MAX,
            offset: u32::MAX,
            waits_from: u64::MAX,
            bytes: vec![7; bytes].into(),
        })
    };
    assert!(datagram_bytes(&part(PIECE_BYTES)) + PACKET_HEADER_BYTES <= PACKET_BYTES);
    assert!(datagram_bytes(&part(PART_BYTES_MAX)) <= DATAGRAM_BYTES_MAX);
}

#[test]
fn a_key_file_must_be_private() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("key");
    assert!(matches!(Key::read(&path), Err(KeyError::Missing(_))));
    Key::read_or_create(&path).unwrap();

    let write = |text: &str| {
        std::fs::write(&path, text).unwrap();
        Key::read(&path)
    };
    let digits = "0f".repeat(32);
    assert_eq!(format!("{:?}", write(&digits).unwrap()), "Key(..)");
    let token = Key::read(&path).unwrap().fault_token();
    for (form, bytes) in raftlab_testing::saved_forms(&format!("{digits}\n")) {
        std::fs::write(&path, bytes).unwrap();
        assert_eq!(Key::read(&path).expect(form).fault_token(), token, "{form}");
    }
    wording(write(&digits[1..]).unwrap_err());

    let public = std::env::var_os("ComSpec").unwrap_or("/bin/sh".into());
    assert!(matches!(
        Key::read(public.as_ref()),
        Err(KeyError::Exposed(_))
    ));
}

#[test]
fn concurrent_creation_of_a_key_file_gives_one_key() {
    let dir = std::env::temp_dir().join(format!("raftlab-keys-{}", std::process::id()));
    let path = dir.join("of/a/cluster.key");
    let tokens: BTreeSet<_> = std::thread::scope(|scope| {
        let create = || Key::read_or_create(&path).unwrap().fault_token();
        let threads: Vec<_> = (0..16).map(|_| scope.spawn(create)).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    });
    assert_eq!(tokens.len(), 1);
    let files: Vec<_> = std::fs::read_dir(path.parent().unwrap())
        .unwrap()
        .map(Result::unwrap)
        .collect();
    assert_eq!(files.len(), 1, "temporary files remain: {files:?}");
    let key = Key::read(&path).unwrap();
    assert!(key.is_fault_token(&tokens.into_iter().next().unwrap()) && !key.is_fault_token(""));
    std::fs::remove_dir_all(dir).unwrap();
}

/// If these bytes change, the format needs a new version.
#[test]
fn datagram_format_is_stable() {
    let bytes = encoded(&codec(N1, KEY), &append(vec![command(2)]));
    let lines: Vec<String> = bytes
        .chunks(8)
        .map(|chunk| {
            chunk
                .iter()
                .fold(String::new(), |text, byte| format!("{text}{byte:02x}"))
        })
        .collect();

    let golden = [
        "7261667409000000",
        "edfe000000000000",
        "0000000000000000",
        "0100000000000000",
        "0200000000000000",
        "4d0605ffffffff0f",
        "03044d0946080604",
        "010901ffffffffff",
        "ffffffff0104ffff",
        "ffffffffffffff01",
        "ffffffffffffffff",
        "ff0101ffffffffff",
        "ffffffff01ffffff",
        "ffffffffffff0101",
        "020707ffffffffff",
        "ffffffff01ffffff",
        "ffffffffffff0117",
        "0bc0c124fe453234",
        "90d647191aae22",
    ];
    assert_eq!(lines, golden, "{lines:#?}");
}

#[test]
fn the_round_trip_excludes_the_time_at_the_peer() {
    let mut own = RoundTrip::default();
    let mut peer = RoundTrip::default();
    // The two clocks are independent.
    assert_eq!(peer.receive(900_100, own.stamps(1_000)), None);
    // The way there took 100, the peer held it for 5,000, and the way back takes 300.
    let back = peer.stamps(905_100);
    let measured = own.receive(1_000 + 100 + 5_000 + 300, back).unwrap();
    assert!(measured.as_micros().abs_diff(400) <= 2, "{measured:?}");
    assert_eq!(own.mean(), Some(measured));
}

#[test]
fn old_or_invalid_timestamps_are_ignored() {
    let mut own = RoundTrip::default();
    own.receive(
        5,
        Stamps {
            sent: 77,
            echo: 0,
            held: 0,
        },
    );
    assert_eq!(own.stamps(5 + STAMP_AGE_MAX + 1).echo, 0);
    assert_eq!(
        own.receive(
            9,
            Stamps {
                sent: 79,
                echo: 1_000_000_001,
                held: 3
            }
        ),
        None
    );
    assert_eq!(own.mean(), None);
}

#[test]
fn timestamps_wrap_around() {
    let mut own = RoundTrip::default();
    let mut peer = RoundTrip::default();
    let start = u64::from(u32::MAX) - 50;
    peer.receive(10, own.stamps(start));
    let measured = own.receive(start + 200, peer.stamps(110)).unwrap();
    assert!(measured.as_micros().abs_diff(100) <= 2, "{measured:?}");
}
