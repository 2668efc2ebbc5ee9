//! Servers that are behind the others, or no longer among them.

use std::io::{Seek, SeekFrom, Write};

use raftlab_api::chaos::{ChaosRequest, DiskFault};
use raftlab_testing::wording;
use serde_json::json;

use crate::access::Network;
use crate::support::{Cluster, wait_for};

pub fn put(cluster: &Cluster, key: u64) {
    let request = json!({"op": "put", "key": key.to_string(), "value": "v".repeat(2000)});
    cluster.request("/v1/kv", &request.to_string());
}

pub fn wait_for_readyz(cluster: &Cluster, at: usize, status: u16, phrase: &str) {
    wait_for(phrase, || {
        cluster
            .get(at, "/readyz")
            .filter(|got| got.status == status && got.body.contains(phrase))
    });
}

#[test]
fn a_server_catches_up_by_a_snapshot_over_a_path_that_drops_large_packets() {
    let mut cluster = Cluster::stopped("mtu", &["--snapshot-count", "40"]);
    let network = Network::new(&cluster.peers);
    (0..2).for_each(|at| network.start(&mut cluster, at));
    // After the second snapshot, no leader keeps the first entries for n3. The last ones reach it in batches.
    let number = |cluster: &Cluster, at, field: &str| cluster.status(at)?[field].as_u64();
    let mut keys = 0;
    let mut first = None;
    wait_for("two snapshots and entries after them", || {
        put(&cluster, keys);
        keys += 1;
        let leader = cluster.leader()?;
        let base = number(&cluster, leader, "base").filter(|base| *base > 0)?;
        (base > *first.get_or_insert(base) + 20 && number(&cluster, leader, "last")? > base + 10)
            .then_some(())
    });
    network.start(&mut cluster, 2);
    wait_for("all keys at n3", || {
        (number(&cluster, 2, "keys")? == keys).then_some(())
    });
    wait_for_readyz(&cluster, 2, 200, "ok");
    let metrics = cluster.get(2, "/metrics").unwrap().body;
    assert!(
        metrics.contains("raftlab_snapshot_installed_total 1"),
        "{metrics}"
    );

    cluster.kill(2);
    network.start(&mut cluster, 2);
    wait_for("all keys after a restart", || {
        (number(&cluster, 2, "keys")? == keys).then_some(())
    });
}

#[test]
fn a_follower_far_behind_is_not_ready() {
    let cluster = Cluster::start("behind", &["--chaos"]);
    put(&cluster, 0);
    let follower = (cluster.wait_for_leader() + 1) % 3;
    wait_for_readyz(&cluster, follower, 200, "ok");

    let inject = |fault| {
        cluster
            .post(follower, "/v1/chaos", &json!(fault).to_string())
            .unwrap()
            .status
    };
    let disk = DiskFault {
        stall: true,
        ..DiskFault::default()
    };
    assert_eq!(inject(ChaosRequest::Disk { disk }), 200);
    put(&cluster, 1);
    wait_for_readyz(&cluster, follower, 503, "has not caught up");

    assert_eq!(inject(ChaosRequest::Heal), 200);
    wait_for_readyz(&cluster, follower, 200, "ok");
}

#[test]
fn a_server_that_was_removed_while_it_was_down_is_told() {
    let mut cluster = Cluster::start("removed", &[]);
    put(&cluster, 0);
    cluster.kill(2);
    let remove = raftlab_api::MemberRequest::Remove {
        server: "n3".into(),
    };
    cluster.request("/v1/members", &json!(remove).to_string());
    cluster.start_one(2);
    wait_for_readyz(&cluster, 2, 503, "was removed");
}

#[test]
fn the_removal_of_a_healthy_voter_is_refused_while_another_is_dead() {
    let mut cluster = Cluster::start("last-majority", &[]);
    put(&cluster, 0);
    cluster.kill(2);

    for (op, server) in [("remove", "n1"), ("demote", "n2")] {
        let request = json!({"op": op, "server": server}).to_string();
        let refusal = wait_for("a refusal", || {
            let answer = cluster
                .post(cluster.leader()?, "/v1/members", &request)?
                .json();
            (answer["code"] == "refused").then_some(answer)
        });
        wording(refusal["error"].as_str().unwrap());
    }
    put(&cluster, 1);
    cluster.request("/v1/members", r#"{"op":"remove","server":"n3"}"#);
}

#[test]
fn a_forced_removal_needs_the_token_for_faults() {
    let cluster = Cluster::start("force", &["--chaos"]);
    let leader = cluster.wait_for_leader();
    let request = r#"{"op":"force-remove","server":"n3"}"#;

    for headers in [
        "Host: localhost",
        "Host: localhost\r\nAuthorization: Bearer guess",
    ] {
        let answer = cluster
            .post_with(leader, "/v1/members", headers, request)
            .unwrap();
        assert_eq!(answer.json()["code"], "unauthorized");
    }
    cluster.request("/v1/members", request);
}

#[test]
fn servers_write_their_damaged_snapshots_again() {
    // Two servers take a snapshot every ten entries, while the third has not started yet.
    let mut cluster = Cluster::stopped("rot", &["--snapshot-count", "10"]);
    (0..2).for_each(|at| cluster.start_one(at));
    for key in 0..45 {
        put(&cluster, key);
    }

    // Overwrite three bytes in the final snapshot of each. The file is named after `base`, the last index that it
    // covers. It is final when all keys are applied, and fewer than ten entries follow it.
    let mut damaged = Vec::new();
    for at in 0..2 {
        let snapshot = wait_for("the last snapshot", || {
            let status = cluster.status(at)?;
            let base = status["base"].as_u64()?;
            let is_last = status["keys"] == 45 && status["last"].as_u64()? < base + 10;
            let prefix = format!("snapshot-{base:016x}");
            let mut files = std::fs::read_dir(cluster.data_dir(at).join("log"))
                .ok()?
                .flatten();
            files.find(|file| is_last && file.file_name().to_string_lossy().starts_with(&prefix))
        });
        let file = std::fs::File::options().write(true).open(snapshot.path());
        let mut file = file.unwrap();
        file.seek(SeekFrom::Start(1000)).unwrap();
        file.write_all(b"rot").unwrap();
        damaged.push(snapshot.path());
    }

    // The third server needs a snapshot to catch up, and gets all keys despite the damage.
    cluster.start_one(2);
    let has_all_keys = |cluster: &Cluster, at| {
        wait_for("all keys", || {
            (cluster.status(at)?["keys"] == 45).then_some(())
        });
    };
    has_all_keys(&cluster, 2);

    // Wait for both repairs before stopping a server. A stop can cause an election, whose entry can make a new snapshot
    // due at the other server, which would then never notice the damage.
    for (at, path) in damaged.iter().enumerate() {
        cluster.wait_for_log(at, "found its snapshot damaged");
        wait_for("the repair", || {
            let bytes = std::fs::read(path).unwrap_or_default();
            (bytes.get(1000..1003) != Some(b"rot")).then_some(())
        });
    }

    // Both servers can restart from their repaired snapshots.
    for at in 0..2 {
        assert_eq!(cluster.terminate(at), Some(0));
        cluster.start_one(at);
        has_all_keys(&cluster, at);
    }
}

#[test]
fn a_full_pipe_on_stderr_stops_no_server() {
    let mut cluster = Cluster::stopped("pipe", &["--log-level", "trace"]);
    let (_unread, pipe) = std::io::pipe().unwrap();
    let mut filler = pipe.try_clone().unwrap();
    std::thread::spawn(move || while filler.write_all(&[0; 4096]).is_ok() {});

    cluster.start_one(0);
    cluster.spawn(1, cluster.command(1).stderr(pipe));
    put(&cluster, 0);
    assert_eq!(cluster.terminate(1), Some(0));
}

#[test]
fn a_peer_with_a_much_longer_election_timeout_is_reported() {
    let mut cluster = Cluster::stopped("timeouts", &[]);
    cluster.start_one(0);
    cluster.start_with(1, cluster.command(1).args(["--election-timeout", "30s"]));
    cluster.wait_for_log(0, "n2 has an election timeout of 30000 ms");
}
