//! The quota on real processes, with small file systems where mounting is permitted.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use crate::program::SmallDisk;
use crate::support::{Answer, Cluster, wait_for};
use crate::wording::wording;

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
        (answer.status == NO_SPACE).then(|| (key, answer.json()["error"].as_str().unwrap().to_string()))
    });
    refused.expect("the store is never full")
}

/// Checks that every server runs, and has exactly these keys with their values.
fn assert_all_have(cluster: &Cluster, keys: std::ops::Range<usize>) {
    for server in 0..3 {
        wait_for("a server to catch up", || (cluster.status(server)?["keys"] == keys.len()).then_some(()));
        for key in keys.clone() {
            let get = json!({"op": "get", "key": key.to_string(), "consistency": "stale"}).to_string();
            let has_value =
                || cluster.post(server, "/v1/kv", &get).unwrap().json()["value"] == large_value(key);
            wait_for("a value", || has_value().then_some(()));
        }
    }
}

/// Returns the words between the last pair of backticks in a message.
fn printed_flags(message: &str) -> Vec<String> {
    message.rsplit('`').nth(1).unwrap().split(' ').map(String::from).collect()
}

fn metric(cluster: &Cluster, server: usize, name: &str) -> usize {
    let page = cluster.get(server, "/metrics").unwrap().body;
    page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap()
}

#[test]
fn both_remedies_for_a_full_store_work_as_printed() {
    let mut cluster = Cluster::start("quota", &["--quota-backend-bytes", "1MiB"]);
    let (keys, error) = fill(&cluster, 0);
    wording(&error);

    let leader = cluster.wait_for_leader();
    assert_eq!(metric(&cluster, leader, "raftlab_quota_backend_bytes"), 1 << 20);
    assert_eq!(metric(&cluster, leader, "raftlab_db_total_size_in_bytes") / 60_000, keys);
    let refusals = |server| metric(&cluster, server, "raftlab_requests_over_quota_total");
    wait_for("the refusal to be counted", || (0..3).any(|server| refusals(server) > 0).then_some(()));

    assert_eq!(send(&cluster, &json!({"op": "delete", "key": "0"})).status, 200);
    assert_eq!(fill(&cluster, keys).0, keys + 1);

    cluster.flags.extend(printed_flags(&error));
    for server in 0..3 {
        assert_eq!(cluster.terminate(server), Some(0));
        cluster.start_one(server);
    }
    let (more, _) = fill(&cluster, keys + 1);
    assert_eq!(more - 1, 2 * keys);
    assert_all_have(&cluster, 1..more);
}

#[test]
fn clients_cannot_fill_a_small_disk() {
    let mut cluster = Cluster::stopped("quota-disk", &[]);
    let disks: Option<Vec<_>> = (0..3).map(|server| SmallDisk::mount(&cluster.data_dir(server))).collect();
    let Some(disks) = disks else {
        println!("skipped: mounting a file system is not permitted");
        return;
    };

    // n1 and n2 choose their quotas themselves. That of n3 is too large, until it follows its warning.
    cluster.start_with(2, cluster.command(2).args(["--quota-backend-bytes", "2GiB"]));
    wait_for("n3 to start", || cluster.status(2));
    assert_eq!(cluster.terminate(2), Some(0));
    let log = cluster.log(2);
    let warning = log.lines().find(|line| line.contains("clients can fill the disk")).unwrap();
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

    (0..3).for_each(|server| cluster.kill(server));
    (0..3).for_each(|server| cluster.start_one(server));
    assert_eq!(send(&cluster, &json!({"op": "delete", "key": "0"})).status, 200);
    assert_eq!(send(&cluster, &put(keys)).status, 200);
    assert_all_have(&cluster, 1..keys + 1);
    drop(disks);
}
