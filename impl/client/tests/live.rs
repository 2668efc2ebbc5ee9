//! Tests of the client's commands and the load generator against real servers.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftlab_api::chaos::ChaosRequest;
use raftlab_replica::network::wire::Key;
use raftlab_testing::wording;
use raftlab_workload::load::{Mix, Plan};
use raftlab_workload::operation::{Action, Operation, Outcome};
use serde_json::Value;

use crate::commands::{self, Finished};
use crate::support::{Cluster, free_tcp, free_udp, wait_for};
use raftlab_client::client::{Client, Options, ServerHandle};
use raftlab_client::load::{Limits, Target, start};

fn run(cluster: &Cluster, arguments: &[&str]) -> Finished {
    let endpoints: Vec<_> = cluster
        .http
        .iter()
        .take(3)
        .map(ToString::to_string)
        .collect();
    commands::run(
        "",
        &[
            arguments,
            &["--timeout", "20s", "--endpoints", &endpoints.join(",")],
        ]
        .concat(),
    )
}

fn done(cluster: &Cluster, arguments: &[&str]) -> String {
    let Finished {
        exit,
        stdout,
        stderr,
    } = run(cluster, arguments);
    assert_eq!(exit, Some(0), "{arguments:?}: {stdout}{stderr}");
    stdout
}

#[test]
fn commands_work_with_host_names() {
    // Three servers advertise `localhost:PORT` to clients, instead of an IP address.
    let mut cluster = Cluster::stopped("ctl-names", &[]);
    let named = |address: std::net::SocketAddr| format!("localhost:{}", address.port());
    for at in 0..3 {
        cluster.start_with(
            at,
            cluster
                .command(at)
                .args(["--advertise-http", &named(cluster.http[at])]),
        );
    }

    // A write to a follower is redirected to the host name of the leader.
    let follower = named(cluster.http[(cluster.wait_for_leader() + 1) % 3]);
    let put = commands::run(&follower, &["put", "a", "1", "--timeout", "20s"]);
    assert_eq!(put.exit, Some(0), "{}", put.stderr);

    // A fourth server has host names for both of its addresses. It is added, becomes leader, and serves a read.
    cluster.peers.push(free_udp());
    cluster.http.push(free_tcp());
    let peer = named(cluster.peers[3]);
    let http = named(cluster.http[3]);
    let flags = [
        "--initial-cluster-state",
        "existing",
        "--advertise-peer",
        &peer,
        "--advertise-http",
        &http,
    ];
    cluster.start_with(3, cluster.command(3).args(flags));
    let members = done(
        &cluster,
        &[
            "member", "add", "n4", "--peer", &peer, "--http", &http, "-w", "simple",
        ],
    );
    assert!(
        members.contains(&format!("n4\tvoter\t{peer}\t{http}\n")),
        "{members}"
    );
    assert!(done(&cluster, &["move-leader", "n4"]).starts_with("n4 leads in term "));
    assert_eq!(done(&cluster, &["get", "a"]), "1\n");
}

#[test]
fn endpoints_of_two_clusters_are_refused() {
    // Both clusters have the default token, so only their founding ids differ.
    let clusters = ["ctl-first", "ctl-second"].map(|name| Cluster::start(name, &[]));
    let leaders = clusters.each_ref().map(|cluster| {
        done(cluster, &["put", "a", "1"]);
        cluster.http[cluster.wait_for_leader()].to_string()
    });

    for command in [["get", "a"], ["endpoint", "health"], ["member", "list"]] {
        let finished = commands::run(&leaders.join(","), &command);
        assert_eq!((finished.exit, finished.stdout.as_str()), (Some(2), ""));
        wording(finished.stderr);
    }
}

#[test]
fn a_learner_with_a_mistyped_address_can_be_removed_as_advised() {
    let cluster = Cluster::start("ctl-mistyped", &[]);
    let peer = free_udp().to_string();
    let add = ["member", "add", "n4", "--peer", &peer, "--wait", "200ms"];
    let finished = run(&cluster, &add);
    assert_eq!(finished.exit, Some(75));
    wording(&finished.stderr);

    // The first command in the advice is the one that removes the learner.
    let advised = finished.stderr.split('`').nth(1).unwrap();
    let arguments: Vec<_> = advised.split(' ').skip(2).collect();
    let removed = commands::run("", &arguments);
    assert_eq!(removed.exit, Some(0), "{}", removed.stderr);
    assert!(!removed.stdout.contains("n4"), "{}", removed.stdout);
}

#[test]
fn all_commands_work_while_a_leader_is_killed() {
    let mut cluster = Cluster::start("ctl-live", &["--snapshot-count", "50"]);
    assert_eq!(done(&cluster, &["put", "a", "1"]), "OK\n");

    // With the leader killed, the client finds the new one by itself. The old one is healthy again after a restart.
    let leader = cluster.wait_for_leader();
    cluster.kill(leader);
    assert_eq!(done(&cluster, &["put", "a", "2"]), "OK\n");
    assert_eq!(done(&cluster, &["get", "a"]), "2\n");
    cluster.start_one(leader);
    wait_for("all are healthy", || {
        (run(&cluster, &["endpoint", "health", "--cluster"]).exit == Some(0)).then_some(())
    });

    // Add a fourth server, and make it the leader.
    cluster.start_joining_n4();
    let peer = cluster.peers[3].to_string();
    let http = cluster.http[3].to_string();
    let members = done(
        &cluster,
        &[
            "member", "add", "n4", "--peer", &peer, "--http", &http, "-w", "simple",
        ],
    );
    assert!(
        members.contains(&format!("n4\tvoter\t{peer}\t{http}\n")),
        "{members}"
    );
    assert!(done(&cluster, &["move-leader", "n4"]).starts_with("n4 leads in term "));

    assert_eq!(done(&cluster, &["get", "a"]), "2\n");

    // After an orderly stop, the log of every server is intact.
    (0..4).for_each(|at| assert_eq!(cluster.terminate(at), Some(0)));
    for at in 0..4 {
        let verified = done(
            &cluster,
            &["wal", "verify", cluster.data_dir(at).to_str().unwrap()],
        );
        assert!(
            verified.starts_with(&format!("good: n{} of cluster ", at + 1)),
            "{verified}"
        );
    }
}

#[tokio::test]
async fn faults_are_injected_with_the_key_of_the_cluster() {
    let cluster = Cluster::start("client-fault", &["--chaos"]);
    cluster.wait_for_leader();
    let token = Key::read(&cluster.key_file()).unwrap().fault_token();
    let mut server = ServerHandle::new(cluster.http[0], Duration::from_secs(20));
    let cut = serde_json::from_str(r#"{"fault":"link","cut":true}"#).unwrap();
    assert_eq!(
        server.set_chaos(&cut, &token).await.unwrap().active.len(),
        4,
        "two peers, two directions"
    );
    assert!(
        server
            .set_chaos(&ChaosRequest::Heal, &token)
            .await
            .unwrap()
            .active
            .is_empty()
    );
}

#[test]
#[ignore = "slow"]
fn no_write_is_lost_when_the_leader_is_killed_under_load() {
    let mut cluster = Cluster::start("load-live", &[]);
    let leader = cluster.wait_for_leader();

    let history = Arc::new(Mutex::new(Vec::new()));
    let recorder = Arc::clone(&history);
    let record = move |operation: &Operation| recorder.lock().unwrap().push(operation.clone());

    // Eight clients send 375 operations each, 3000 in all, to 100 keys.
    let plan = Plan {
        clients: 0..8,
        keys: 100,
        key_prefix: "k",
        reads: (1, 4),
        mix: Mix::Puts,
        value_bytes: 256,
        rate: None,
        seed: 0,
    };
    let limits = Limits {
        operations: Some(375),
        ..Limits::default()
    };

    let addresses = cluster.http.clone();
    let loading = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        let options = Options {
            timeout: Duration::from_secs(20),
            ..Options::default()
        };
        let connect = |_| Client::new(&addresses, options.clone());
        runtime.block_on(async { start(&plan, limits, connect, record).unwrap().wait().await })
    });

    // Kill the leader while the load runs. Thanks to retries, every operation still succeeds.
    wait_for("a third of the operations", || {
        (history.lock().unwrap().len() > 1000).then_some(())
    });
    cluster.kill(leader);
    let report = loading.join().unwrap();
    assert_eq!((report.done(), report.failed()), (3000, 0), "{report:?}");
    let history = history.lock().unwrap();
    assert!(history.iter().all(Operation::is_done));

    // The store must have the value of each key's last write. Skip a key whose last write overlaps with another one,
    // because either may have won.
    let mut checked = 0;
    for key in 0..100 {
        let key = format!("k{key:08}");
        let mut writes: Vec<_> = history
            .iter()
            .filter(|operation| operation.key == key && operation.action != Action::Get)
            .collect();
        writes.sort_by_key(|write| write.end_us);
        let Some((last, before)) = writes.split_last() else {
            continue;
        };
        if before
            .iter()
            .all(|write| write.end_us < Some(last.start_us))
        {
            let Action::Put(value) = &last.action else {
                unreachable!("the list contains only writes")
            };
            let request = format!(r#"{{"op":"get","key":"{key}"}}"#);
            assert_eq!(
                cluster.request("/v1/kv", &request)["value"],
                Value::String(value.clone())
            );
            checked += 1;
        }
    }

    // The test proves little if most keys were skipped.
    assert!(checked > 30, "{checked}");
}

/// A failed compare-and-swap returns the current value. A session does not keep a long one, so the response to a retry
/// has no value. The client must not conclude from this that the key is missing.
///
/// To cause retries, the test sends the client's next two commands itself, with the client's session and sequence
/// numbers. The servers then take the client's own commands for repetitions.
#[tokio::test]
async fn a_retry_without_the_long_value_is_not_taken_for_a_missing_key() {
    let cluster = Cluster::start("long-value", &[]);
    let long = "v".repeat(60_000);
    let options = Options {
        timeout: Duration::from_secs(20),
        ..Options::default()
    };
    let mut client = Client::new(&cluster.http, options).unwrap();
    client.put("k", &long).await.unwrap();

    // The id of a session is the index of the entry that opened it, plus a constant of the cluster. So the id of a new
    // session is a little above the client's.
    let later_session = cluster.request("/v1/kv", r#"{"op":"open"}"#)["session"]
        .as_u64()
        .unwrap();

    // Sends a compare-and-swap that expects `k` to be missing. The status is 410 if there is no such session.
    let send_ahead = |id: u64, sequence: u64| {
        let session = serde_json::json!({"id": id, "sequence": sequence, "unanswered": 1});
        let cas = serde_json::json!({"op": "cas", "key": "k", "expected": null, "value": null, "session": session}).to_string();
        let is_settled = |answer: &crate::support::Answer| [200, 410].contains(&answer.status);
        wait_for("a response", || {
            cluster
                .post(cluster.leader()?, "/v1/kv", &cas)
                .filter(is_settled)
        })
        .json()
    };

    // Find the client's session: the one in which the command is executed. The put had the sequence number 1, so this
    // uses up 2 and 3. A first response has the whole value.
    let id = (1..later_session)
        .rev()
        .take(100)
        .find(|id| send_ahead(*id, 2)["swapped"] == false)
        .unwrap();
    assert_eq!(send_ahead(id, 3)["value"], long);

    // The client's command 2 is a retry, and the response says that the value is omitted.
    let retry = client.cas("k", None, None).await.unwrap();
    assert_eq!(
        (
            retry.swapped,
            retry.value,
            retry.value_omitted,
            retry.repeated
        ),
        (false, None, true, true)
    );

    // For the retry of command 3, the load generator records `Failed`, and not `Unequal(None)`, which would mean a
    // missing key. Command 4 is new, and sees the value.
    let cas = Action::Cas {
        expected: None,
        value: None,
    };
    assert_eq!(client.operate("k", &cas).await, Ok(Outcome::Failed));
    assert_eq!(
        client.operate("k", &cas).await,
        Ok(Outcome::Unequal(Some(long)))
    );
}

#[test]
#[ignore = "slow"]
fn a_full_store_is_unhealthy() {
    let cluster = Cluster::start("full", &["--quota-backend-bytes", "1MiB"]);
    let value = "v".repeat(60_000);
    let is_refused = |key: u32| run(&cluster, &["put", &key.to_string(), &value]).exit != Some(0);
    assert!((0..100).any(is_refused));
    let health = run(&cluster, &["endpoint", "health"]);
    assert!(
        health.exit == Some(69) && health.stdout.contains("full"),
        "{}",
        health.stdout
    );
}
