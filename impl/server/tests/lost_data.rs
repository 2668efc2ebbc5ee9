//! Real servers whose directories were emptied or replaced by old copies.

use std::fs;
use std::path::Path;

use raftlab_core::{Index, Payload, ServerId, Write};
use raftlab_replica::storage::disk::Directory;
use raftlab_replica::storage::wal::{self, Identity, Wal};
use raftlab_replica::store::{Command, FoundingId};
use serde_json::json;

use crate::support::{Cluster, free_tcp, free_udp, wait_for};

/// Exit code of a server that has lost data.
const LOST_DATA: Option<i32> = Some(65);

fn copy(from: &Path, to: &Path) {
    if from.is_file() {
        fs::copy(from, to).unwrap();
        return;
    }
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        copy(&entry.path(), &to.join(entry.file_name()));
    }
}

fn put(cluster: &Cluster, value: &str) {
    let revision = cluster.request(
        "/v1/kv",
        &json!({"op": "put", "key": "x", "value": value}).to_string(),
    )["revision"]
        .as_u64();
    for at in (0..3).filter(|at| cluster.is_running(*at)) {
        wait_for("the write on all servers", || {
            cluster
                .status(at)
                .filter(|status| status["applied"].as_u64() >= revision)
        });
    }
}

/// If n2 returned empty and voted for n3, which lacks an acknowledged write, that write would be lost.
#[test]
fn an_empty_server_elects_no_leader_and_is_replaced() {
    let mut cluster = Cluster::start("emptied", &[]);
    put(&cluster, "old");

    // Stop n3 (at position 2), so that only n1 and n2 get the second write. n3 knows that n2 has had a log, even if
    // both were followers, because all servers tell each other of their synced writes.
    assert_eq!(cluster.terminate(2), Some(0));
    put(&cluster, "acknowledged");

    // n1 goes down, and n2 returns with an empty directory. n3 proves to n2 that it has lost data, so n2 exits.
    cluster.kill(0);
    cluster.kill(1);
    fs::remove_dir_all(cluster.data_dir(1)).unwrap();
    cluster.start_one(1);
    cluster.start_one(2);
    assert_eq!(cluster.wait_for_end(1), LOST_DATA, "{}", cluster.log(1));
    assert!(
        cluster.log(1).contains("add an empty one under a new name"),
        "{}",
        cluster.log(1)
    );
    cluster.start_one(1);
    assert_eq!(
        cluster.wait_for_end(1),
        LOST_DATA,
        "its second start is no better"
    );

    // When n1 is back, the cluster still has the write.
    cluster.start_one(0);
    assert_eq!(
        cluster.request("/v1/kv", r#"{"op":"get","key":"x"}"#)["value"],
        "acknowledged"
    );

    // Replace n2 as the error advises: remove it, and add an empty server under a new name, at the same addresses.
    cluster.request("/v1/members", r#"{"op":"remove","server":"n2"}"#);
    let peer = cluster.peers[1];
    let http = cluster.http[1];
    cluster.peers.push(peer);
    cluster.http.push(http);
    cluster.request(
        "/v1/members",
        &json!({"op": "add-learner", "server": "n4", "peer": peer, "http": http}).to_string(),
    );
    let mut new_server = cluster.command(1);
    new_server
        .args([
            "--name",
            "n4",
            "--initial-cluster-state",
            "existing",
            "--data-dir",
        ])
        .arg(cluster.data_dir(3));
    cluster.start_with(3, &mut new_server);
    cluster.request("/v1/members", r#"{"op":"promote","server":"n4"}"#);
}

#[test]
fn a_follower_from_an_old_copy_exits_and_returns_with_its_own_directory() {
    let mut cluster = Cluster::start("restored", &[]);
    put(&cluster, "old");
    let follower = (cluster.wait_for_leader() + 1) % 3;
    let dir = cluster.data_dir(follower);
    let old = cluster.dir.join("old");
    let own = cluster.dir.join("own");
    cluster.kill(follower);
    copy(&dir, &old);
    cluster.start_one(follower);
    put(&cluster, "new");
    cluster.kill(follower);
    fs::rename(&dir, &own).unwrap();
    fs::rename(&old, &dir).unwrap();
    cluster.start_one(follower);
    assert_eq!(
        cluster.wait_for_end(follower),
        LOST_DATA,
        "{}",
        cluster.log(follower)
    );

    fs::remove_dir_all(&dir).unwrap();
    fs::rename(&own, &dir).unwrap();
    cluster.start_one(follower);
    put(&cluster, "newer");
}

#[test]
fn a_server_that_has_not_joined_may_start_anew() {
    let mut cluster = Cluster::start("anew", &[]);
    put(&cluster, "1");
    cluster.peers.push(free_udp());
    cluster.http.push(free_tcp());
    let mut new_server = cluster.command(3);
    new_server.args(["--initial-cluster-state", "existing"]);
    cluster.start_with(3, &mut new_server);
    wait_for("n4", || cluster.status(3));
    put(&cluster, "2");
    cluster.kill(3);
    fs::remove_dir_all(cluster.data_dir(3)).unwrap();
    cluster.start_with(3, &mut new_server);
    cluster.request(
        "/v1/members",
        &json!({"op": "add-learner", "server": "n4", "peer": cluster.peers[3]}).to_string(),
    );
    cluster.request("/v1/members", r#"{"op":"promote","server":"n4"}"#);
}

/// The first leader of a cluster puts a random founding id into the log. Here n3 has a log from an earlier cluster,
/// whose entry with that id it never applied. The indexes and terms match those of the new cluster, so Raft's
/// consistency check cannot tell the logs apart. n3 must notice the other id, and exit.
#[test]
fn a_log_of_a_cluster_that_ended_during_its_founding_does_not_join_a_new_one() {
    let mut cluster = Cluster::stopped("leftover", &[]);
    cluster.start_one(0);
    cluster.start_one(1);

    // n1 and n2 learn the founding id with the first write, and save it with the second at the latest. They must know
    // it when they restart: otherwise n3 may apply its own id first, and would then ignore them instead of exiting.
    put(&cluster, "first");
    put(&cluster, "new");
    cluster.kill(0);
    cluster.kill(1);

    // Forge the log of n3: read the entries of n1, replace the first command, which has the founding id, and write them
    // to the directory of n3.
    let log_of_n1 = Directory::open(cluster.data_dir(0).join("log")).unwrap();
    let inspected = wal::inspect(&log_of_n1, &mut |_| {}).unwrap().unwrap();
    drop(log_of_n1);
    assert!(inspected.known.founding_id().is_some());

    let mut entries = inspected.durable.log.entries().to_vec();
    let first_command = entries
        .iter_mut()
        .find(|entry| matches!(entry.payload, Payload::Command(_)))
        .unwrap();
    first_command.payload = Payload::Command(Command::Found(FoundingId(7)).encode());
    let vote = Write::Vote {
        term: inspected.durable.log.last().term,
        voted_for: None,
    };

    let log_of_n3 = Directory::open(cluster.data_dir(2).join("log")).unwrap();
    let identity = Identity {
        server: ServerId(3),
        ..inspected.identity
    };
    let mut wal = Wal::open(log_of_n3, identity, wal::SEGMENT_BYTES)
        .unwrap()
        .wal;
    wal.write(&[
        vote,
        Write::Log {
            after: Index(0),
            entries,
        },
    ])
    .unwrap();
    drop(wal);

    // n3 exits, and the other two keep their data.
    for at in 0..3 {
        cluster.start_one(at);
    }
    assert_eq!(cluster.wait_for_end(2), LOST_DATA, "{}", cluster.log(2));
    assert!(
        cluster.log(2).contains("left over from an earlier cluster"),
        "{}",
        cluster.log(2)
    );
    assert_eq!(
        cluster.request("/v1/kv", r#"{"op":"get","key":"x"}"#)["value"],
        "new"
    );
}

#[test]
#[ignore = "slow"]
fn a_server_whose_copy_has_run_names_that_cause() {
    let mut cluster = Cluster::start("twin", &[]);
    put(&cluster, "old");
    cluster.kill(1);
    copy(&cluster.data_dir(1), &cluster.data_dir(3));
    let mut twin = cluster.command(1);
    twin.arg("--data-dir").arg(cluster.data_dir(3));
    cluster.start_with(1, &mut twin);
    put(&cluster, "new");

    cluster.kill(1);
    cluster.start_one(1);
    assert_eq!(cluster.wait_for_end(1), LOST_DATA);
    cluster.wait_for_log(1, "a second n2 has run");
}
