//! The quota on real processes, with small file systems where mounting is permitted.

use std::sync::atomic::{AtomicUsize, Ordering};

use raftlab_testing::wording;
use serde_json::{Value, json};

use crate::program::SmallDisk;
use crate::support::{Answer, Cluster, run_to_end, wait_for};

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

/// Waits until every server runs with this quota.
fn wait_for_quota(cluster: &Cluster, mebibytes: usize) {
    for server in 0..3 {
        wait_for("a server to start", || cluster.status(server));
        let quota = || metric(cluster, server, "raftlab_quota_backend_bytes");
        wait_for("the quota", || (quota() == mebibytes << 20).then_some(()));
    }
}

/// Gives each server a disk of its own, with these sizes in MiB.
fn mount_disks(cluster: &Cluster, sizes: [u64; 3]) -> Vec<SmallDisk> {
    let mount = |server| SmallDisk::mount_with(&cluster.data_dir(server), sizes[server]);
    (0..3).map(mount).collect()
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

/// The error for a full store names two remedies: delete keys, or restart the servers with the flag that it prints.
#[test]
fn both_remedies_for_a_full_store_work_as_printed() {
    // Fill the store with values of 60,000 bytes, under the keys 0 to `keys - 1`. A full server warns, but stays alive.
    let mut cluster = Cluster::start("quota", &["--quota-backend-bytes", "1MiB"]);
    let (keys, error) = fill(&cluster, 0);
    wording(&error);
    cluster.wait_for_log(0, "the store is full");
    assert_eq!(cluster.get(0, "/livez").unwrap().status, 200);

    // The metrics show the quota, the size of the store, and the refusal.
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

    // First remedy: deleting one key makes room for exactly one more.
    assert_eq!(
        send(&cluster, &json!({"op": "delete", "key": "0"})).status,
        200
    );
    assert_eq!(fill(&cluster, keys).0, keys + 1);

    // Second remedy: restart the servers one by one with the printed flag, which doubles the quota.
    cluster.flags.extend(printed_flags(&error));
    for server in 0..3 {
        assert_eq!(cluster.terminate(server), Some(0));
        cluster.start_one(server);
    }
    wait_for_quota(&cluster, 2);

    // Twice as many keys fit now. They begin at 1, because key 0 was deleted.
    let (refused_key, _) = fill(&cluster, keys + 1);
    assert_eq!(refused_key - 1, 2 * keys);
    assert_all_have(&cluster, 1..refused_key);
}

#[test]
#[ignore = "needs the right to mount a file system"]
fn clients_cannot_fill_a_small_disk() {
    let mut cluster = Cluster::stopped("quota-disk", &[]);
    let disks = mount_disks(&cluster, [48; 3]);

    // The default quota is too large for these disks, and the error names one that fits.
    let (exit, error) = run_to_end(&mut cluster.command(0));
    assert_eq!(exit, Some(74), "{error}");
    cluster.flags.extend(printed_flags(&error));
    (0..3).for_each(|server| cluster.start_one(server));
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
fn a_new_server_with_a_small_quota_catches_up() {
    let mut cluster = Cluster::stopped("quota-joining", &[]);
    let founder = format!("n1={}", cluster.peers[0]);
    cluster.flags = vec!["--initial-cluster".into(), founder];
    cluster.start_one(0);
    for _ in 0..50 {
        send(&cluster, &put(0));
    }

    cluster.start_with(
        1,
        cluster.command(1).args([
            "--initial-cluster-state",
            "existing",
            "--quota-backend-bytes",
            "1MiB",
        ]),
    );
    let add = json!({"op": "add-learner", "server": "n2", "peer": cluster.peers[1].to_string()});
    cluster.request("/v1/members", &add.to_string());
    send(&cluster, &put(1));
    wait_for("both keys at n2", || {
        (cluster.status(1)?["keys"] == 2).then_some(())
    });
}

#[test]
#[ignore = "needs the right to mount a file system"]
fn servers_are_not_ready_while_full_disks_block_writes() {
    let mut cluster = Cluster::stopped("quota-blocked", &["--quota-backend-bytes", "3MiB"]);
    let disks = mount_disks(&cluster, [64; 3]);
    (0..3).for_each(|server| cluster.start_one(server));

    // Other files leave the followers less than the reserve that a snapshot of this size needs.
    for follower in 1..3 {
        cluster.wait_for_start(follower);
        std::fs::write(cluster.data_dir(follower).join("other"), vec![1; 46 << 20]).unwrap();
    }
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
