//! The leader, according to the servers.

use std::time::Duration;

use raftlab_core::ServerId;
use raftlab_runner::cluster::view::View;

/// Returns a view with leader n1 in term 3, which last heard n2 and n3 these milliseconds ago.
fn view(terms: [u64; 3], heard_ms_ago: [u64; 2]) -> View {
    let members = ["n1", "n2", "n3"]
        .map(|server| serde_json::json!({"server": server, "standing": "voter", "peer": null, "http": null}));
    let peers = [("n2", heard_ms_ago[0]), ("n3", heard_ms_ago[1])].map(|(server, ago)| {
        serde_json::json!({"server": server, "matched": 1, "lag": 0, "heard_ms_ago": ago, "round_trip_us": null})
    });
    let status = |(number, term): (u64, u64)| {
        let (role, peers) = if number == 1 {
            ("leader", peers.to_vec())
        } else {
            ("follower", Vec::new())
        };
        let leader = if term == 3 { Some("n1") } else { None };
        let status = serde_json::from_value(serde_json::json!({
            "server": format!("n{number}"), "cluster": "", "version": "", "pid": 1, "uptime_ms": 1, "role": role,
            "term": term, "leader": leader, "commit": 1, "applied": 1, "last": 1, "base": 0,
            "members": {"quorum": 2, "tolerates": 1, "members": members}, "waiting": 0, "keys": 0,
            "read_mode": "index", "fsync_p50_us": 0, "fsync_p99_us": 0, "peers": peers,
        }));
        (ServerId(number), Some(status.expect("a status")))
    };
    View((1..).zip(terms).map(status).collect())
}

#[test]
fn a_leader_needs_a_majority_of_followers() {
    assert_eq!(view([3, 3, 3], [9, 9]).leader(), Some(ServerId(1)));
    assert_eq!(view([3, 3, 4], [9, 9]).leader(), Some(ServerId(1)));
    assert_eq!(view([3, 4, 4], [9, 9]).leader(), None);
    let mut silent = view([3, 3, 3], [9, 9]);
    silent.0.insert(ServerId(2), None);
    assert_eq!(silent.leader(), Some(ServerId(1)));
    silent.0.insert(ServerId(3), None);
    assert_eq!(silent.leader(), None);
}

#[test]
fn servers_that_do_not_answer_may_have_a_leader() {
    let silent = |terms, servers: &[u64]| {
        let mut view = view(terms, [9, 9]);
        view.0
            .extend(servers.iter().map(|server| (ServerId(*server), None)));
        view.may_have_leader()
    };
    for servers in [&[1][..], &[2, 3], &[1, 2, 3]] {
        assert!(silent([3, 3, 3], servers), "{servers:?}");
    }
    assert!(!silent([3, 4, 4], &[]) && !silent([3, 4, 4], &[1]));
}

#[test]
fn an_isolated_leader_is_noticed_before_its_followers_time_out() {
    let heard = |heard_ms_ago| {
        view([3, 3, 3], heard_ms_ago)
            .leader_heard_within(Duration::from_millis(100))
            .is_some()
    };
    assert!(heard([9, 500]));
    assert!(!heard([500, 500]));
}
