//! Who may accuse a server of having lost data, and whom a new server believes.

use raftlab_api::peers::Address;
use raftlab_core::{Membership, ServerId, Span, Time, Timing, Voters};
use raftlab_replica::network::wire::{Announcement, Codec, Content, Header, Key, Part, Received};
use raftlab_replica::storage::amnesia::{AmnesiaGuard, Claims, GuardError, WriteId};
use raftlab_replica::storage::disk::MemoryDisk;
use raftlab_replica::storage::wal::{Identity, Wal};
use raftlab_replica::store::FoundingId;

const OURS: FoundingId = FoundingId(1);
const THEIRS: FoundingId = FoundingId(2);

const MEMBER: ServerId = ServerId(2);
/// Initial member that was removed since.
const REMOVED: ServerId = ServerId(3);
const UNKNOWN: ServerId = ServerId(5);

/// Write that the guard's log has never had.
const LOST: WriteId = WriteId {
    incarnation: 1,
    number: 7,
};

fn start(
    disk: &MemoryDisk,
    incarnation: u64,
) -> (Wal<MemoryDisk>, Result<AmnesiaGuard, GuardError>) {
    let mut wal = Wal::open(
        disk.clone(),
        Identity {
            cluster: 7,
            server: ServerId(1),
        },
        4096,
    )
    .unwrap()
    .wal;
    let timing = Timing::new(Span(100), Span(1000)).unwrap();
    let guard = AmnesiaGuard::start(&mut wal, incarnation, vec![MEMBER, REMOVED], timing);
    (wal, guard)
}

fn guard(founding_id: Option<FoundingId>) -> AmnesiaGuard {
    let mut guard = start(&MemoryDisk::default(), 10).1.unwrap();
    guard.greetings([MEMBER].into_iter(), Time(0));
    if let Some(founding_id) = founding_id {
        guard.set_founding_id(founding_id);
    }
    guard
}

fn greeting(from: ServerId, founding_id: Option<FoundingId>, of_receiver: WriteId) -> Received {
    let claims = Claims {
        of_receiver,
        founding_id,
        ..Claims::default()
    };
    Received {
        from,
        incarnation: 1,
        header: Header {
            claims,
            ..Header::default()
        },
        content: Content::Greeting(announcement()),
    }
}

fn announcement() -> Announcement {
    let address = Address {
        peer: "raft-2:7001".parse().unwrap(),
        http: Some("10.0.0.2:9001".parse().unwrap()),
    };
    Announcement {
        address,
        election: Span(1000),
        leader: None,
        hears_receiver: true,
        is_blocked_leader: false,
    }
}

/// Returns a content that only a leader sends.
fn heartbeat() -> Content {
    Content::Part(Part {
        start: 0,
        length: 0,
        offset: 0,
        waits_from: 0,
        bytes: Vec::new().into(),
    })
}

#[test]
fn only_a_current_member_of_the_same_cluster_can_accuse() {
    let harmless = [
        (REMOVED, Some(OURS)),
        (UNKNOWN, Some(OURS)),
        (MEMBER, Some(THEIRS)),
        (MEMBER, None),
    ];
    for (from, founding_id) in harmless {
        assert_eq!(
            guard(Some(OURS)).receive(&greeting(from, founding_id, LOST), Time(0)),
            Ok(false),
            "{from}"
        );
    }

    assert!(
        guard(Some(OURS))
            .receive(&greeting(MEMBER, Some(OURS), LOST), Time(0))
            .is_err()
    );
}

#[test]
fn an_empty_server_is_accused_only_by_the_servers_that_it_was_told_of() {
    assert!(
        guard(None)
            .receive(&greeting(REMOVED, Some(OURS), LOST), Time(0))
            .is_err()
    );
    assert_eq!(
        guard(None).receive(&greeting(UNKNOWN, Some(OURS), LOST), Time(0)),
        Ok(false)
    );
}

#[test]
fn a_new_server_believes_an_unknown_server_only_if_it_leads() {
    let mut guard = guard(None);
    let mut received = greeting(UNKNOWN, Some(THEIRS), WriteId::default());
    assert_eq!(guard.receive(&received, Time(0)), Ok(false));
    assert_eq!(guard.founding_id(), None);

    received.content = heartbeat();
    guard.note_sender(&received, Time(0));
    assert_eq!(guard.receive(&received, Time(0)), Ok(true));
    assert_eq!(guard.founding_id(), Some(THEIRS));
}

/// Returns the guard of an empty server with these initial members.
fn initial_member(members: &[u64]) -> AmnesiaGuard {
    guard(None).with_initial_members(&Membership::of(Voters::new(
        members.iter().copied().map(ServerId),
    )))
}

#[test]
fn an_empty_server_waits_for_the_leader_of_a_cluster_with_the_same_initial_members() {
    let mut guard = initial_member(&[1, 2, 3]);
    let accusation = greeting(UNKNOWN, Some(guard.new_founding_id(u64::MAX)), LOST);
    for now in [Time(100), Time(5000), Time(9000)] {
        guard.note_sender(&accusation, now);
    }
    assert_eq!(guard.waits_for_leader(Time(13_999)), Some(Time(14_000)));
    assert_eq!(guard.waits_for_leader(Time(14_000)), None);
    assert_eq!(guard.receive(&accusation, Time(14_000)), Ok(false));

    guard.note_sender(
        &Received {
            content: heartbeat(),
            ..accusation.clone()
        },
        Time(14_000),
    );
    assert!(guard.receive(&accusation, Time(14_000)).is_err());
}

#[test]
fn an_empty_server_ignores_the_leader_of_a_cluster_with_other_initial_members() {
    let theirs = initial_member(&[1, 2, 3, 4, 5]).new_founding_id(7);
    let from_leader = Received {
        content: heartbeat(),
        ..greeting(UNKNOWN, Some(theirs), LOST)
    };

    let mut guard = initial_member(&[1, 2, 3]);
    guard.note_sender(&from_leader, Time(0));
    assert_eq!(guard.waits_for_leader(Time(0)), None);
    assert!(guard.is_from_stranger(&from_leader));
}

#[test]
fn a_server_of_a_cluster_that_was_never_founded_accuses_no_namesake() {
    let disk = MemoryDisk::default();
    let (mut wal, guard) = start(&disk, 10);
    let mut guard = guard.unwrap();
    let mut from_old_member = greeting(MEMBER, None, WriteId::default());
    from_old_member.header.claims.last = LOST;
    guard.receive(&from_old_member, Time(0)).unwrap();
    wal.write_with(&[], &guard.begin_write(false)).unwrap();

    let (mut wal, guard) = start(&disk, 11);
    let mut guard = guard.unwrap();
    assert_eq!(guard.send(MEMBER, Time(0)).of_receiver, LOST);
    guard
        .receive(&greeting(REMOVED, Some(OURS), WriteId::default()), Time(0))
        .unwrap();
    assert_eq!(guard.send(MEMBER, Time(0)).of_receiver, WriteId::default());

    wal.write_with(&[], &guard.begin_write(false)).unwrap();
    let mut restarted = start(&disk, 12).1.unwrap();
    assert_eq!(
        restarted.send(MEMBER, Time(0)).of_receiver,
        WriteId::default()
    );
}

#[test]
fn a_refusal_survives_a_power_failure() {
    let disk = MemoryDisk::default();
    let (mut wal, guard) = start(&disk, 10);
    let mut guard = guard.unwrap();
    let proof = guard
        .receive(&greeting(MEMBER, Some(OURS), LOST), Time(0))
        .unwrap_err();
    let innocent = greeting(REMOVED, Some(OURS), WriteId::default());
    assert_eq!(
        guard.receive(&innocent, Time(0)),
        Err(proof),
        "no later message is used"
    );
    wal.write_with(&[], &guard.begin_write(false)).unwrap();

    let (_, restarted) = start(&disk.crash(|| false), 11);
    assert!(matches!(restarted, Err(GuardError::Refused(saved)) if saved == proof));
}

#[test]
fn an_announcement_survives_the_wire() {
    let [sender, receiver] =
        [MEMBER, ServerId(1)].map(|server| Codec::new(7, server, 1, Key::new([0; 32])));
    let greeting = Content::Greeting(announcement());
    let datagram = sender.encode(ServerId(1), Header::default(), &greeting);
    assert_eq!(receiver.decode(&datagram).unwrap().content, greeting);
}
