//! What a server says about itself when its cluster, its thread or its directory fails.

use std::fs;
use std::path::PathBuf;

use raftlab_api::chaos::{ChaosRequest, Direction, LinkFault};
use raftlab_common::os::{self, Signal};
use raftlab_replica::storage::wal::segment_number;
use serde_json::json;

use crate::catching_up::{put, wait_for_readyz};
use crate::support::{Cluster, wait_for};

const PUT: &str = r#"{"op":"put","key":"k","value":"v"}"#;

/// Position of n3, which [`cluster_with_learner`] makes a learner.
const LEARNER: usize = 2;

fn cluster_with_learner(name: &str, flags: &[&str]) -> Cluster {
    let cluster = Cluster::start(name, flags);
    cluster.request("/v1/members", r#"{"op":"demote","server":"n3"}"#);
    put(&cluster, 0);
    wait_for("the key at the learner", || {
        (cluster.status(LEARNER)?["keys"] == 1).then_some(())
    });
    wait_for_readyz(&cluster, LEARNER, 200, "ok");
    cluster
}

/// Waits until a server names no leader, and asserts that its other routes agree.
fn expect_no_leader(cluster: &Cluster, server: usize) {
    wait_for("no leader", || {
        cluster.status(server)?["leader"].is_null().then_some(())
    });
    assert_eq!(cluster.get(server, "/readyz").unwrap().status, 503);

    let metrics = cluster.get(server, "/metrics").unwrap().body;
    assert!(metrics.contains("raftlab_has_leader 0"), "{metrics}");
    assert!(metrics.contains("raftlab_is_leader 0"), "{metrics}");
}

#[test]
fn the_learner_of_a_dead_cluster_is_not_ready_and_names_no_leader() {
    let mut cluster = cluster_with_learner("dead-cluster", &[]);
    cluster.kill(0);
    cluster.kill(1);

    expect_no_leader(&cluster, LEARNER);
    let refusal = cluster.post(LEARNER, "/v1/kv", PUT).unwrap().json();
    assert!(refusal["leader"].is_null(), "{refusal}");
}

#[test]
fn a_leader_whose_thread_is_stuck_is_not_ready() {
    let cluster = Cluster::start("stuck", &["--chaos"]);
    let leader = cluster.wait_for_leader();
    wait_for_readyz(&cluster, leader, 200, "ok");

    let pause = json!(ChaosRequest::Pause { ms: 60_000 });
    cluster.post(leader, "/v1/chaos", &pause.to_string());
    expect_no_leader(&cluster, leader);
    wait_for("a failure of /livez", || {
        (cluster.get(leader, "/livez")?.status == 503).then_some(())
    });
}

#[test]
fn heartbeats_of_a_leader_without_a_majority_keep_no_server_ready() {
    let mut cluster = cluster_with_learner("minority", &["--check-quorum", "false"]);
    let leader = cluster.wait_for_leader();
    let follower = 1 - leader;
    cluster.kill(follower);

    expect_no_leader(&cluster, leader);
    wait_for_readyz(&cluster, LEARNER, 503, "leader");

    cluster.start_one(follower);
    wait_for_readyz(&cluster, LEARNER, 200, "ok");
}

#[test]
fn a_learner_that_was_removed_while_it_was_down_is_told() {
    let mut cluster = cluster_with_learner("removed-learner", &[]);

    // A server whose demotion is its latest change asks for votes after a restart, and would be told in the replies.
    let add = r#"{"op":"add-learner","server":"n4","peer":"127.0.0.1:9"}"#;
    cluster.request("/v1/members", add);
    put(&cluster, 1);
    wait_for("the later change at the learner", || {
        (cluster.status(LEARNER)?["keys"] == 2).then_some(())
    });

    cluster.kill(LEARNER);
    cluster.request("/v1/members", r#"{"op":"remove","server":"n3"}"#);

    cluster.start_one(LEARNER);
    wait_for_readyz(&cluster, LEARNER, 503, "was removed");
    cluster.wait_for_log(LEARNER, "is no longer a member");
}

/// In redpanda#321, servers went on confirming writes into deleted files.
#[test]
#[cfg_attr(
    windows,
    ignore = "needs a system that moves and replaces files in use"
)]
fn a_server_stops_when_its_files_are_gone_or_replaced() {
    for disk_io in ["parallel", "inline"] {
        let mut cluster = Cluster::start("replaced", &["--disk-io", disk_io]);
        put(&cluster, 0);
        (0..3).for_each(|server| wait_for_readyz(&cluster, server, 200, "ok"));

        let copy = cluster.dir.join("copy");
        fs::copy(segment(&cluster, 0), &copy).unwrap();
        fs::rename(&copy, segment(&cluster, 0)).unwrap();
        put(&cluster, 1);
        assert_eq!(cluster.wait_for_end(0), Some(65));

        fs::remove_file(segment(&cluster, 1)).unwrap();
        assert_eq!(cluster.wait_for_end(1), Some(65));

        fs::rename(cluster.data_dir(2), cluster.dir.join("moved")).unwrap();
        assert_ne!(cluster.wait_for_end(2), Some(0));
    }
}

#[test]
fn a_server_stops_when_its_log_is_moved_away() {
    let mut cluster = Cluster::start("moved-log", &[]);
    wait_for_readyz(&cluster, 0, 200, "ok");
    fs::rename(segment(&cluster, 0), cluster.dir.join("moved")).unwrap();
    assert_eq!(cluster.wait_for_end(0), Some(65));
}

/// Returns the only segment of a server's log.
fn segment(cluster: &Cluster, server: usize) -> PathBuf {
    let mut files = fs::read_dir(cluster.data_dir(server).join("log"))
        .unwrap()
        .flatten();
    let segment = files.find(|file| segment_number(&file.file_name().to_string_lossy()).is_some());
    segment.unwrap().path()
}

#[test]
fn a_leader_hands_over_after_sigterm() {
    check_hand_over("sigterm", |cluster| {
        let pid = cluster.children[0].as_ref().unwrap().id();
        assert!(os::send(Signal::Terminate, pid));
        cluster.wait_for_end(0)
    });
}

#[test]
fn a_leader_hands_over_when_its_supervisor_asks() {
    check_hand_over("supervisor", |cluster| cluster.terminate(0));
}

/// Checks that n1 has a successor after `stop`, which returns its exit code.
fn check_hand_over(name: &str, stop: fn(&mut Cluster) -> Option<i32>) {
    // No election timer fires during this test, so only a hand-over can make a second leader.
    let flags = [
        "--chaos",
        "--election-timeout",
        "600s",
        "--heartbeat-interval",
        "500ms",
    ];
    let mut cluster = Cluster::start(name, &flags);
    (0..3).for_each(|server| cluster.wait_for_start(server));
    wait_for("the first leader", || {
        if cluster.status(0)?["term"] == 0 {
            cluster.post(0, "/v1/chaos", &json!(ChaosRequest::Timeout).to_string());
        }
        cluster.leader()
    });
    (0..3).for_each(|server| wait_for_readyz(&cluster, server, 200, "ok"));

    assert_eq!(stop(&mut cluster), Some(0));
    put(&cluster, 0);
}

#[test]
fn a_server_warns_of_a_peer_that_it_hears_but_does_not_reach() {
    let cluster = Cluster::start("one-way", &["--chaos"]);
    (0..3).for_each(|server| wait_for_readyz(&cluster, server, 200, "ok"));

    let cut = ChaosRequest::Link {
        peer: Some("n2".into()),
        direction: Direction::Out,
        link: LinkFault {
            cut: true,
            ..LinkFault::default()
        },
    };
    cluster.post(0, "/v1/chaos", &json!(cut).to_string());
    cluster.wait_for_log(0, &format!("cannot reach n2 at {}", cluster.peers[1]));
}

/// In nomad#1140, no log named the wrong address that had cost a cluster its leader.
#[test]
fn a_wrong_advertised_address_is_named_on_both_sides() {
    let mut cluster = Cluster::start("advertise", &[]);
    put(&cluster, 0);
    let leader = cluster.wait_for_leader();
    let wrong = format!("192.0.2.1:{}", cluster.peers[leader].port());

    cluster.terminate(leader);
    cluster.start_with(
        leader,
        cluster.command(leader).args(["--advertise-peer", &wrong]),
    );
    for server in 0..3 {
        cluster.wait_for_log(server, &format!("reach n{} at {wrong}", leader + 1));
    }
}
