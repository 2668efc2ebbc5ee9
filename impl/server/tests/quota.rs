//! The quota on real processes, with small file systems where mounting is permitted.

use std::sync::atomic::{AtomicUsize, Ordering};

use raftlab_testing::wording;
use serde_json::{Value, json};

use crate::program::SmallDisk;
use crate::support::{Answer, Cluster, wait_for};

const NO_SPACE: u16 = 507;

fn large_value(key: usize) -> String {
    format!("{key:06}").repeat(10_000)
}

fn put(key: usize) -> Value {
    json!({"op": "put", "key": key.to_string(), "value": large_value(key)})
}

/// Sends a request until the leader has executed it, or has refused it because of the quota.
fn send(cluster: &Cluster, request: &Value) -> Answer {
    let body = request.to_string();
    wait_for("a final response", || {
        let answer = cluster.post(cluster.leader()?, "/v1/kv", &body)?;
        [200, NO_SPACE].contains(&answer.status).then_some(answer)
    })
}

/// Writes large values from the key `first` on, until one is refused. Returns that key, and the error.
fn fill(cluster: &Cluster, first: usize) -> (usize, String) {
    let refused = (first..first + 100).find_map(|key| {
        let answer = send(cluster, &put(key));
        (answer.status == NO_SPACE)
            .then(|| (key, answer.json()["error"].as_str().unwrap().to_string()))
    });
    refused.expect("the store is never full")
}

/// Checks that every server runs, and has exactly these keys with their values.
fn assert_all_have(cluster: &Cluster, keys: std::ops::Range<usize>) {
    for server in 0..3 {
        wait_for("a server to catch up", || {
            (cluster.status(server)?["keys"] == keys.len()).then_some(())
        });
        for key in keys.clone() {
            let get =
                json!({"op": "get", "key": key.to_string(), "consistency": "stale"}).to_string();
            let has_value = || {
                cluster.post(server, "/v1/kv", &get).unwrap().json()["value"] == large_value(key)
            };
            wait_for("a value", || has_value().then_some(()));
        }
    }
}

/// Returns the words between the last pair of backticks in a message.
fn printed_flags(message: &str) -> Vec<String> {
    message
        .rsplit('`')
        .nth(1)
        .unwrap()
        .split(' ')
        .map(String::from)
        .collect()
}

fn metric(cluster: &Cluster, server: usize, name: &str) -> usize {
    let page = cluster.get(server, "/metrics").unwrap().body;
    page.lines()
        .find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
        .unwrap()
}

/// Waits until every server has learned that this quota is in force.
fn wait_for_quota(cluster: &Cluster, mebibytes: usize) {
    for server in 0..3 {
        wait_for("a server to start", || cluster.status(server));
        let quota = || metric(cluster, server, "raftlab_quota_backend_bytes");
        wait_for("the quota", || (quota() == mebibytes << 20).then_some(()));
    }
}

/// Gives each server a disk of its own, with these sizes in MiB. Returns `None` if mounting is not permitted.
fn mount_disks(cluster: &Cluster, sizes: [u64; 3]) -> Option<Vec<SmallDisk>> {
    let mount = |server| SmallDisk::mount_with(&cluster.data_dir(server), sizes[server]);
    let disks: Option<Vec<_>> = (0..3).map(mount).collect();
    if disks.is_none() {
        println!("skipped: mounting a file system is not permitted");
    }
    disks
}

fn restart_all(cluster: &mut Cluster) {
    (0..3).for_each(|server| cluster.kill(server));
    (0..3).for_each(|server| cluster.start_one(server));
}

fn make_leader(cluster: &Cluster, server: usize) {
    let transfer = json!({"op": "move-leader", "to": format!("n{}", server + 1)}).to_string();
    wait_for("the transfer", || {
        let leader = cluster.leader()?;
        cluster.post(leader, "/v1/members", &transfer)?;
        (leader == server).then_some(())
    });
}

/// Returns a command that changes nothing, and takes as much of the log as a large put.
fn large_delete() -> Value {
    json!({"op": "delete", "key": "z".repeat(60_000)})
}

fn wait_for_readiness(cluster: &Cluster, server: usize, phrase: &str) {
    wait_for(phrase, || {
        cluster
            .get(server, "/readyz")
            .filter(|answer| answer.body.starts_with(phrase))
    });
}

#[test]
fn both_remedies_for_a_full_store_work_as_printed() {
    let mut cluster = Cluster::start("quota", &["--quota-backend-bytes", "1MiB"]);
    let (keys, error) = fill(&cluster, 0);
    wording(&error);

    let leader = cluster.wait_for_leader();
    assert_eq!(
        metric(&cluster, leader, "raftlab_quota_backend_bytes"),
        1 << 20
    );
    assert_eq!(
        metric(&cluster, leader, "raftlab_db_total_size_in_bytes") / 60_000,
        keys
    );
    let refusals = |server| metric(&cluster, server, "raftlab_requests_over_quota_total");
    wait_for("the refusal to be counted", || {
        (0..3).any(|server| refusals(server) > 0).then_some(())
    });

    assert_eq!(
        send(&cluster, &json!({"op": "delete", "key": "0"})).status,
        200
    );
    assert_eq!(fill(&cluster, keys).0, keys + 1);

    cluster.flags.extend(printed_flags(&error));
    for server in 0..3 {
        assert_eq!(cluster.terminate(server), Some(0));
        cluster.start_one(server);
    }
    wait_for_quota(&cluster, 2);

    // A leader that has heard a peer's old quota applies it until that peer announces the new one.
    let mut more = keys + 1;
    wait_for("the larger quota to be in force", || {
        more = fill(&cluster, more).0;
        (more > 2 * keys).then_some(())
    });
    assert_eq!(more - 1, 2 * keys);
    assert_all_have(&cluster, 1..more);
}

#[test]
fn clients_cannot_fill_a_small_disk() {
    let mut cluster = Cluster::stopped("quota-disk", &[]);
    let Some(disks) = mount_disks(&cluster, [48; 3]) else {
        return;
    };

    // n1 and n2 choose their quotas themselves. That of n3 is too large, until it follows its warning.
    cluster.start_with(
        2,
        cluster.command(2).args(["--quota-backend-bytes", "2GiB"]),
    );
    assert_eq!(cluster.terminate(2), Some(0));
    let log = cluster.log(2);
    let warning = log
        .lines()
        .find(|line| line.contains("clients can fill the disk"))
        .unwrap();
    cluster.start_with(2, cluster.command(2).args(printed_flags(warning)));
    (0..2).for_each(|server| cluster.start_one(server));
    let (keys, _) = fill(&cluster, 0);

    // Commands that store nothing still go through the log. Together they are larger than a disk.
    let swap = json!({"op": "cas", "key": "0", "expected": large_value(1), "value": null});
    let sent = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                while sent.fetch_add(1, Ordering::Relaxed) < 900 {
                    assert_eq!(send(&cluster, &swap).status, 200);
                }
                assert_eq!(send(&cluster, &put(keys)).status, NO_SPACE);
            });
        }
    });
    assert_all_have(&cluster, 0..keys);

    restart_all(&mut cluster);
    assert_eq!(
        send(&cluster, &json!({"op": "delete", "key": "0"})).status,
        200
    );
    assert_eq!(send(&cluster, &put(keys)).status, 200);
    assert_all_have(&cluster, 1..keys + 1);
    drop(disks);
}

#[test]
fn a_leader_with_a_large_disk_keeps_to_the_quota_of_the_smallest() {
    let mut cluster = Cluster::stopped("quota-uneven", &[]);
    let Some(_disks) = mount_disks(&cluster, [400, 52, 46]) else {
        return;
    };
    (0..3).for_each(|server| cluster.start_one(server));
    make_leader(&cluster, 0);
    wait_for_quota(&cluster, 1);

    // The quota of a member counts while it is down, too.
    cluster.kill(2);
    let (keys, error) = fill(&cluster, 0);
    assert_eq!(keys, (1 << 20) / 60_000);
    assert!(error.contains("n3's quota of 1MiB"), "{error}");

    cluster.start_one(2);
    assert_eq!(
        send(&cluster, &json!({"op": "delete", "key": "0"})).status,
        200
    );
    assert_all_have(&cluster, 1..keys);
}

#[test]
fn servers_on_one_disk_divide_it_and_keep_their_shares_after_a_restart() {
    let mut cluster = Cluster::stopped("quota-shared", &[]);
    let Some(_disk) = SmallDisk::mount_with(&cluster.dir, 3 * 56) else {
        println!("skipped: mounting a file system is not permitted");
        return;
    };
    (0..3).for_each(|server| cluster.start_one(server));
    wait_for_quota(&cluster, 2);

    let (keys, _) = fill(&cluster, 0);
    for _ in 0..100 {
        assert_eq!(send(&cluster, &large_delete()).status, 200);
    }

    restart_all(&mut cluster);
    assert_eq!(
        send(&cluster, &json!({"op": "delete", "key": "0"})).status,
        200
    );
    wait_for_quota(&cluster, 2);
    assert_eq!(fill(&cluster, keys).0, keys + 1);
    assert_all_have(&cluster, 1..keys + 1);
}

#[test]
fn only_a_real_loss_of_room_lowers_the_default_quota() {
    let mut cluster = Cluster::stopped("quota-restart", &[]);
    let Some(_disks) = mount_disks(&cluster, [88; 3]) else {
        return;
    };
    (0..3).for_each(|server| cluster.start_one(server));
    wait_for_quota(&cluster, 8);

    // The error of a full store says that 88 MiB are enough for this flag.
    cluster.kill(1);
    cluster.start_with(
        1,
        cluster.command(1).args(["--quota-backend-bytes", "8MiB"]),
    );
    wait_for_quota(&cluster, 8);
    assert!(
        !cluster.log(1).contains("clients can fill the disk"),
        "{}",
        cluster.log(1)
    );

    let other_file = cluster.data_dir(0).join("other");
    std::fs::write(&other_file, vec![1; 3 << 20]).unwrap();
    restart_all(&mut cluster);
    wait_for_quota(&cluster, 8);

    std::fs::write(&other_file, vec![1; 24 << 20]).unwrap();
    restart_all(&mut cluster);
    wait_for_quota(&cluster, 4);
    cluster.wait_for_log(0, "WARN the quota is no longer 8MiB");
}

#[test]
fn servers_are_not_ready_while_full_disks_block_writes() {
    // A snapshot of this size needs the reserve, which the small disks lack.
    let mut cluster = Cluster::stopped("quota-blocked", &["--quota-backend-bytes", "3MiB"]);
    let Some(disks) = mount_disks(&cluster, [64, 18, 18]) else {
        return;
    };
    (0..3).for_each(|server| cluster.start_one(server));
    make_leader(&cluster, 0);
    let (keys, _) = fill(&cluster, 0);

    let mut delete = large_delete();
    delete["timeout_ms"] = json!(100);
    wait_for("writes to stop", || {
        cluster.post(cluster.leader()?, "/v1/kv", &delete.to_string());
        cluster
            .get(0, "/readyz")
            .filter(|answer| answer.body.starts_with("the leader cannot commit"))
    });
    for follower in 1..3 {
        wait_for_readiness(&cluster, follower, "the disk has no room");
        cluster.wait_for_log(follower, "WARN gave up a snapshot");
    }

    disks.iter().for_each(SmallDisk::grow);
    assert_eq!(
        send(&cluster, &json!({"op": "delete", "key": "0"})).status,
        200
    );
    (0..3).for_each(|server| wait_for_readiness(&cluster, server, "ok"));
    assert_all_have(&cluster, 1..keys);
}
