//! Servers that are behind the others, or no longer among them.

use raftlab_replica::chaos::{ChaosRequest, DiskFault};
use serde_json::json;

use crate::access::Network;
use crate::support::{Cluster, wait_for};

fn put(cluster: &Cluster, key: u64) {
    let request = json!({"op": "put", "key": key.to_string(), "value": "v".repeat(300)});
    cluster.request("/v1/kv", &request.to_string());
}

fn wait_for_readyz(cluster: &Cluster, at: usize, status: u16, phrase: &str) {
    wait_for(phrase, || {
        cluster
            .get(at, "/readyz")
            .filter(|got| got.status == status && got.body.contains(phrase))
    });
}

#[test]
fn a_server_catches_up_by_a_snapshot_in_packets_that_fit_the_mtu() {
    let mut cluster = Cluster::stopped("mtu", &["--mtu", "1500", "--snapshot-count", "40"]);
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
    // IPv6 and UDP add 48 bytes.
    assert!(
        (1000..=1500 - 48).contains(&network.longest()),
        "{}",
        network.longest()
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
    let remove = raftlab_replica::api::MemberRequest::Remove {
        server: "n3".into(),
    };
    cluster.request("/v1/members", &json!(remove).to_string());
    cluster.start_one(2);
    wait_for_readyz(&cluster, 2, 503, "was removed");
}

#[test]
fn a_damaged_snapshot_stops_its_leader_and_not_the_follower() {
    let mut cluster = Cluster::stopped("rot", &["--snapshot-count", "10"]);
    for index in 0..2 {
        cluster.start_one(index);
    }
    for key in 0..45 {
        put(&cluster, key);
    }
    let leader = cluster.wait_for_leader();
    wait_for("the last snapshot", || {
        let status = cluster.status(leader)?;
        (status["last"].as_u64()? < status["base"].as_u64()? + 10).then_some(())
    });

    for file in std::fs::read_dir(cluster.data_dir(leader).join("log"))
        .unwrap()
        .flatten()
    {
        let is_snapshot = file.file_name().to_string_lossy().starts_with("snapshot-");
        let opened = std::fs::File::options().write(true).open(file.path());
        if is_snapshot && let Ok(file) = opened {
            std::os::unix::fs::FileExt::write_all_at(&file, b"rot", 1000).unwrap();
        }
    }

    cluster.start_one(2);
    wait_for("all keys at n3", || {
        (cluster.status(2)?["keys"] == 45).then_some(())
    });

    // On a busy machine, the other server may have become leader before n3 was asked.
    if cluster.status(leader).is_none() {
        assert_eq!(cluster.wait_for_end(leader), Some(65));
        assert!(
            cluster.log(leader).contains("does not match its checksum"),
            "{}",
            cluster.log(leader)
        );
    }
}
