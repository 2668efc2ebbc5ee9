//! Counters of the traffic between servers, and datagrams that arrive too late.

use raftlab_core::ServerId;
use raftlab_replica::network::wire::{Content, Header, Received};
use raftlab_replica::telemetry::traffic::Traffic;

/// Time for which an overtaken datagram is accepted, in microseconds.
const LATE_MAX: u64 = 2_000_000;

#[test]
fn an_overtaken_datagram_is_accepted_for_two_seconds() {
    let traffic = Traffic::default();
    let is_accepted = |sequence, now| {
        let header = Header {
            sequence,
            ..Header::default()
        };
        let received = Received {
            from: ServerId(2),
            incarnation: 1,
            header,
            content: Content::Missing(Vec::new()),
        };
        traffic.received(&received, 64, now)
    };

    assert!(is_accepted(1, 0));
    assert!(is_accepted(9, 10));
    assert!(is_accepted(7, 10 + LATE_MAX));
    assert!(
        !is_accepted(8, 11 + LATE_MAX),
        "an attacker could replay it after the leader has failed"
    );
    assert!(is_accepted(10, 11 + LATE_MAX));
}
