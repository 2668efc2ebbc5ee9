//! Tests of the program `raftlab-server`: invalid flags, the HTTP API, crashes, and faults.

use std::ffi::OsStr;
use std::process::Command;

use raftlab_testing::wording;
use serde_json::{Value, json};

use crate::support::{
    Cluster, free_tcp, free_udp, fresh_dir, program, run_to_end, wait_for, write_secret,
};

// The exit codes for wrong flags, for invalid contents of files, and for errors of files or sockets.
const EXIT_USAGE: i32 = 2;
const EXIT_DATA: i32 = 65;
const EXIT_IO: i32 = 74;

/// Returns a command with valid flags for a cluster of one server.
fn single_server(dir: &std::path::Path) -> Command {
    let peer = free_udp();
    let mut command = program();
    command
        .args([
            "--name",
            "n1",
            "--listen-peer",
            &peer.to_string(),
            "--listen-http",
            &free_tcp().to_string(),
        ])
        .args(["--initial-cluster", &format!("n1={peer}")])
        .arg("--data-dir")
        .arg(dir.join("n1"));
    command
}

/// Returns the error with which the output of a server ends, up to the first command for the user's shell. These differ
/// between systems, and the tests of `raftlab` run them.
fn error(output: &str) -> &str {
    let error = output
        .rsplit_once("error: ")
        .map_or(output, |(_, error)| error);
    let command = error.find("create one with");
    &error[..command.unwrap_or(error.len())]
}

#[test]
fn a_key_file_that_others_can_read_is_refused() {
    let dir = fresh_dir("public-key");
    let public = std::env::var("ComSpec").unwrap_or("/bin/sh".into());
    let (code, stderr) = run_to_end(single_server(&dir).args(["--cluster-key-file", &public]));
    assert_eq!(code, Some(EXIT_DATA), "{stderr}");
    assert!(stderr.contains("other users can access"), "{stderr}");
    std::fs::remove_dir_all(dir).unwrap();
}

#[test]
fn invalid_flags_and_files_are_reported_with_an_exit_code() {
    let dir = fresh_dir("refused");

    // Starts a server with valid flags and `more`. Checks its exit code, and compares its error with the recorded
    // wording.
    let check_refused = |more: &[&str], exit: i32| {
        let (code, stderr) = run_to_end(single_server(&dir).args(more));
        assert_eq!(code, Some(exit), "{more:?}: {stderr}");
        wording(error(&stderr));
    };

    // A timeout below the heartbeat interval, a value out of range, and a misspelled flag.
    check_refused(&["--election-timeout", "50ms"], EXIT_USAGE);
    check_refused(&["--max-clock-drift", "110%"], EXIT_USAGE);
    check_refused(&["--electoin-timeout", "1s"], EXIT_USAGE);

    // The key in the file is too short.
    let key = dir.join("key");
    let key_flag = ["--cluster-key-file", key.to_str().unwrap()];
    write_secret(&key, "short");
    check_refused(&key_flag, EXIT_DATA);

    let http_listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken_http = http_listener.local_addr().unwrap().to_string();
    let peer = free_udp().to_string();
    let run_server = |name: &str, peer: &str, http: &str, cluster: &str| {
        let mut command = program();
        command
            .args([
                "--name",
                name,
                "--listen-peer",
                peer,
                "--listen-http",
                http,
                "--initial-cluster",
                cluster,
            ])
            .arg("--data-dir")
            .arg(dir.join("other"));
        run_to_end(&mut command)
    };

    // The port for clients is taken.
    let cluster = format!("n1={peer}");
    let (code, stderr) = run_server("n1", &peer, &taken_http, &cluster);
    assert_eq!(code, Some(EXIT_IO), "{stderr}");
    wording(error(&stderr));

    // n2 is not in `--initial-cluster`. That is reported only if its port is free.
    let (code, stderr) = run_server("n2", &peer, &taken_http, &cluster);
    assert_eq!(code, Some(EXIT_IO), "the port is checked first: {stderr}");
    let (code, stderr) = run_server("n2", &peer, &free_tcp().to_string(), &cluster);
    assert_eq!(code, Some(EXIT_USAGE), "{stderr}");
    wording(error(&stderr));

    // The port for other servers is taken.
    let peer_socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let taken_peer = peer_socket.local_addr().unwrap().to_string();
    let cluster = format!("n1={taken_peer}");
    let (code, stderr) = run_server("n1", &taken_peer, &free_tcp().to_string(), &cluster);
    assert_eq!(code, Some(EXIT_IO), "{stderr}");
    wording(error(&stderr));

    // A server that other machines can reach does not create a missing key, and serves clients only with `--insecure`.
    let missing = dir.join("missing");
    let everywhere = [
        "--listen-peer",
        "0.0.0.0:7001",
        "--initial-cluster",
        "n1=localhost:7001",
    ];
    let exposed = [
        &everywhere[..],
        &["--cluster-key-file", missing.to_str().unwrap()],
    ]
    .concat();
    check_refused(&exposed, EXIT_IO);
    check_refused(&["--listen-http", "0.0.0.0:9001"], EXIT_USAGE);
    std::fs::remove_dir_all(dir).unwrap();
}

#[test]
fn a_directory_of_another_server_is_refused() {
    let mut cluster = Cluster::start("foreign", &[]);
    cluster.request("/v1/kv", r#"{"op":"put","key":"k","value":"v"}"#);

    // A second n1 cannot use the directory while the first one runs.
    cluster.wait_for_start(0);
    let (code, stderr) = run_to_end(
        cluster
            .command(0)
            .args(["--listen-http", &free_tcp().to_string()]),
    );
    assert_eq!(code, Some(EXIT_IO), "{stderr}");
    wording(error(&stderr));
    assert_eq!(cluster.terminate(0), Some(0));
    assert_eq!(cluster.terminate(1), Some(0));

    // Starts the stopped n1 with one more flag, and checks that it refuses its data.
    let check_refused = |flag: &str, value: &OsStr| {
        let (code, stderr) = run_to_end(cluster.command(0).arg(flag).arg(value));
        assert_eq!(code, Some(EXIT_DATA), "{stderr}");
        wording(error(&stderr));
    };

    // The log belongs to another cluster, or to another server.
    check_refused("--initial-cluster-token", OsStr::new("other"));
    check_refused("--wal-dir", cluster.data_dir(1).join("log").as_os_str());

    // The initial members differ from those of the first start.
    let edited = format!("n1={},n2={}", cluster.peers[0], cluster.peers[1]);
    check_refused("--initial-cluster", OsStr::new(&edited));

    // The directory has other files, but no log.
    std::fs::write(cluster.dir.join("file"), "").unwrap();
    check_refused("--wal-dir", cluster.dir.as_os_str());
}

#[test]
fn a_server_that_lost_its_log_does_not_start_with_a_new_one() {
    let mut cluster = Cluster::start("gone", &[]);
    cluster.request("/v1/kv", r#"{"op":"put","key":"k","value":"v"}"#);
    assert_eq!(cluster.terminate(0), Some(0));
    // The same happens if the disk with the log is not mounted.
    let log = cluster.data_dir(0).join("log");
    std::fs::rename(&log, cluster.dir.join("elsewhere")).unwrap();
    let (code, stderr) = run_to_end(&mut cluster.command(0));
    assert_eq!(code, Some(EXIT_DATA), "{stderr}");
    wording(error(&stderr));

    std::fs::remove_dir_all(&log).unwrap();
    std::fs::rename(cluster.dir.join("elsewhere"), &log).unwrap();

    // Nor does it overlook its log, if a flag names an empty directory.
    let empty = cluster.dir.join("empty");
    let (code, stderr) = run_to_end(cluster.command(0).arg("--wal-dir").arg(empty));
    assert_eq!(code, Some(EXIT_DATA), "{stderr}");
    assert!(stderr.contains("Remove --wal-dir"), "{stderr}");

    cluster.start_one(0);
    wait_for("n1 to restart", || cluster.status(0));
}

fn value(cluster: &Cluster, key: &str) -> Value {
    cluster.request("/v1/kv", &json!({"op": "get", "key": key}).to_string())["value"].clone()
}

#[test]
fn a_cluster_serves_clients_while_leaders_are_killed() {
    let mut cluster = Cluster::start("serve", &["--snapshot-count", "40"]);
    let session = cluster.request("/v1/kv", r#"{"op":"open"}"#)["session"]
        .as_u64()
        .unwrap();

    // Write 120 values in one session, and kill the leader after every 30. The next leader must have the latest value.
    for count in 1..=120_u64 {
        let session = json!({"id": session, "sequence": count, "unanswered": count});
        let put =
            json!({"op": "put", "key": "count", "value": count.to_string(), "session": session});
        let done = cluster.request("/v1/kv", &put.to_string());
        assert_eq!(done["existed"], count > 1, "executed once: {done}");
        if count % 30 == 0 {
            let leader = cluster.wait_for_leader();
            cluster.kill(leader);
            assert_eq!(value(&cluster, "count"), count.to_string());
            cluster.start_one(leader);
        }
    }

    // A session may have 64 commands whose responses it has not acknowledged, because every server must keep those.
    // From 121 to 185, there would be 65.
    let session = json!({"id": session, "sequence": 185, "unanswered": 121});
    let put = json!({"op": "put", "key": "count", "value": "185", "session": session}).to_string();
    let refused = cluster
        .post(cluster.wait_for_leader(), "/v1/kv", &put)
        .unwrap();
    assert_eq!(refused.status, 400, "{}", refused.body);
    wording(&refused.body);

    // A compare-and-swap succeeds only with the current value, and a delete removes the key.
    let swap = |expected: &str, value: &str| {
        cluster.request(
            "/v1/kv",
            &json!({"op": "cas", "key": "count", "expected": expected, "value": value}).to_string(),
        )
    };
    assert_eq!(
        swap("7", "8"),
        json!({"swapped": false, "revision": 0, "value": "120", "repeated": false})
    );
    assert_eq!(swap("120", "8")["swapped"], true);
    assert_eq!(
        cluster.request("/v1/kv", r#"{"op":"delete","key":"count"}"#)["existed"],
        true
    );
    assert_eq!(value(&cluster, "count"), Value::Null);

    // A follower redirects clients (307) once it knows the leader's address. Until then, it only refuses them (421).
    let leader = cluster.wait_for_leader();
    let follower = (leader + 1) % 3;
    let redirected_to = wait_for("a follower that knows its leader's port", || {
        let answer = cluster.post(follower, "/v1/kv", r#"{"op":"get","key":"count"}"#)?;
        assert_eq!(
            answer.status,
            if answer.json()["leader_http"].is_null() {
                421
            } else {
                307
            }
        );
        answer.json()["leader_http"].as_str().map(str::to_string)
    });
    assert_eq!(redirected_to, cluster.http[leader].to_string());
    assert!(
        cluster.status(leader).unwrap()["base"].as_u64().unwrap() > 0,
        "logs were compacted"
    );

    check_error_statuses(&cluster, leader);
    crate::catching_up::wait_for_readyz(&cluster, leader, 200, "ok");
    assert_eq!(cluster.get(leader, "/nothing").unwrap().status, 404);

    // All servers stop in an orderly way.
    for server in 0..3 {
        assert_eq!(
            cluster.terminate(server),
            Some(0),
            "{}",
            cluster.log(server)
        );
    }
}

/// Checks the HTTP status with which the leader refuses each kind of invalid request.
fn check_error_statuses(cluster: &Cluster, leader: usize) {
    for (body, status, code) in [
        (r#"{"op":"put"}"#, 400, "malformed"),
        (
            r#"{"op":"get","key":"k","consistency":"lease"}"#,
            409,
            "no_lease",
        ),
        (
            r#"{"op":"put","key":"k","value":"v","session":{"id":999999,"sequence":1,"unanswered":1}}"#,
            410,
            "expired",
        ),
    ] {
        let answer = cluster.post(leader, "/v1/kv", body).unwrap();
        assert_eq!(
            (answer.status, &answer.json()["code"]),
            (status, &json!(code)),
            "{body}"
        );
    }

    // The value is too large.
    let long = json!({"op": "put", "key": "k", "value": "v".repeat(70_000)}).to_string();
    assert_eq!(cluster.post(leader, "/v1/kv", &long).unwrap().status, 413);

    // Faults need `--chaos`.
    assert_eq!(
        cluster
            .post(leader, "/v1/chaos", r#"{"fault":"heal"}"#)
            .unwrap()
            .status,
        403
    );
}

#[test]
fn a_server_joins_becomes_leader_and_is_removed() {
    let mut cluster = Cluster::start("join", &[]);
    cluster.request("/v1/kv", r#"{"op":"put","key":"k","value":"v"}"#);

    // n4 joins as a learner, which does not change the quorum.
    cluster.start_joining_n4();
    let add = json!({"op": "add-learner", "server": "n4", "peer": cluster.peers[3], "http": cluster.http[3]});
    let members = cluster.request("/v1/members", &add.to_string());
    assert_eq!(
        (&members["quorum"], &members["members"][3]["standing"]),
        (&json!(2), &json!("learner"))
    );

    // Adding n4 a second time is refused.
    let leader = cluster.wait_for_leader();
    let again = cluster
        .post(leader, "/v1/members", &add.to_string())
        .unwrap();
    assert_eq!(
        (again.status, &again.json()["code"]),
        (409, &json!("refused")),
        "{}",
        again.body
    );

    // With four voters, the quorum is 3, so the cluster still tolerates only one failure.
    let members = cluster.request("/v1/members", r#"{"op":"promote","server":"n4"}"#);
    assert_eq!(
        (&members["quorum"], &members["tolerates"]),
        (&json!(3), &json!(1))
    );

    // Leadership cannot move to an unknown server, but it can to n4, which has the earlier write.
    assert_eq!(
        cluster
            .post(leader, "/v1/members", r#"{"op":"move-leader","to":"n9"}"#)
            .unwrap()
            .status,
        409
    );
    cluster.request("/v1/members", r#"{"op":"move-leader","to":"n4"}"#);
    wait_for("n4 to lead", || {
        cluster.leader().filter(|leader| *leader == 3)
    });
    assert_eq!(value(&cluster, "k"), "v");

    // n4 removes itself, and one of the other three takes over.
    cluster.request("/v1/members", r#"{"op":"remove","server":"n4"}"#);
    wait_for("another leader", || {
        cluster.leader().filter(|leader| *leader != 3)
    });
    let members = cluster
        .get(cluster.wait_for_leader(), "/v1/members")
        .unwrap()
        .json();
    assert_eq!(members["members"].as_array().unwrap().len(), 3);
}

#[test]
fn a_new_leader_tells_clients_to_retry_a_membership_change() {
    let cluster = Cluster::start("new-leader", &["--chaos"]);
    let successor = (cluster.wait_for_leader() + 1) % 3;
    slow_down_disks(&cluster);

    let transfer = json!({"op": "move-leader", "to": format!("n{}", successor + 1)}).to_string();
    let refusal = wait_for("a final answer from the new leader", || {
        if let Some(leader) = cluster.leader().filter(|leader| *leader != successor) {
            cluster.post(leader, "/v1/members", &transfer);
        }
        final_refusal_of_a_removal(&cluster, successor)
    });

    assert!(refusal.contains("n9 is not a member"), "{refusal}");
}

/// commitIndex is volatile, so the first leader after a restart takes the latest change for one that is in progress.
#[test]
fn a_new_leader_tells_clients_to_retry_while_it_commits_an_earlier_change() {
    let mut cluster = Cluster::start("earlier-change", &["--chaos"]);
    let addition =
        json!({"op": "add-learner", "server": "n4", "peer": free_udp(), "http": free_tcp()});
    cluster.request("/v1/members", &addition.to_string());
    for server in 0..3 {
        cluster.kill(server);
    }
    for server in 0..3 {
        cluster.start_one(server);
    }
    slow_down_disks(&cluster);

    let refusal = wait_for("a final answer from the new leader", || {
        (0..3).find_map(|server| final_refusal_of_a_removal(&cluster, server))
    });

    assert!(refusal.contains("n9 is not a member"), "{refusal}");
}

/// Slows down the disks of all three servers, which prolongs the time between an election and the first commit.
fn slow_down_disks(cluster: &Cluster) {
    let slow_disk = r#"{"fault":"disk","sync_delay_ms":40}"#;
    for server in 0..3 {
        cluster.wait_for_start(server);
        let answer = cluster.post(server, "/v1/chaos", slow_disk).unwrap();
        assert_eq!(answer.status, 200, "{}", answer.body);
    }
}

/// Asks a server to remove n9, which is not a member. Returns the response if it is one that clients do not retry.
fn final_refusal_of_a_removal(cluster: &Cluster, server: usize) -> Option<String> {
    let answer = cluster.post(server, "/v1/members", r#"{"op":"remove","server":"n9"}"#)?;
    (answer.status == 409).then_some(answer.body)
}

/// Copies the files of a log.
fn copy_log(from: &std::path::Path, to: &std::path::Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let (name, path) = entry
            .map(|entry| (entry.file_name(), entry.path()))
            .unwrap();
        if ["log-", "snapshot-"]
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            std::fs::copy(path, to.join(name)).unwrap();
        }
    }
}

/// Returns how often a kind of fault has had an effect on a server.
fn fired(cluster: &Cluster, server: usize, fault: &str) -> u64 {
    let chaos = cluster.get(server, "/v1/chaos").unwrap().json();
    let mut counters = chaos["fired"].as_array().unwrap().iter();
    let counter = counters.find(|counter| counter["fault"] == fault).unwrap();
    counter["fired"].as_u64().unwrap()
}

fn inject(cluster: &Cluster, server: usize, fault: &str) {
    let answer = cluster.post(server, "/v1/chaos", fault).unwrap();
    assert_eq!(answer.status, 200, "{}", answer.body);
}

#[test]
fn faults_are_injected_counted_and_healed() {
    let mut cluster = Cluster::start("faults", &["--chaos"]);
    let leader = cluster.wait_for_leader();
    cluster.request("/v1/kv", r#"{"op":"put","key":"k","value":"v"}"#);

    // The leader is cut off, so it steps down, and a client does not get a false success.
    inject(&cluster, leader, r#"{"fault":"link","cut":true}"#);
    let cut_off = cluster
        .post(
            leader,
            "/v1/kv",
            r#"{"op":"put","key":"k","value":"lost?","timeout_ms":100}"#,
        )
        .unwrap();
    assert_eq!(
        (cut_off.status, &cut_off.json()["code"]),
        (504, &json!("unknown")),
        "{}",
        cut_off.body
    );
    let second_leader = wait_for("another leader", || {
        cluster.leader().filter(|other| *other != leader)
    });
    assert!(fired(&cluster, leader, "link_cut") > 0);
    inject(&cluster, leader, r#"{"fault":"heal"}"#);
    // The old leader is reachable again, but its uncommitted write has not taken effect.
    assert_eq!(value(&cluster, "k"), "v");

    // The disk of the second leader stalls. That leader is replaced, because check-quorum also requires the leader's
    // own disk to work.
    inject(&cluster, second_leader, r#"{"fault":"disk","stall":true}"#);
    let _ = cluster.post(
        second_leader,
        "/v1/kv",
        r#"{"op":"put","key":"k","value":"stalled","timeout_ms":50}"#,
    );
    wait_for("a leader with a working disk", || {
        cluster.leader().filter(|other| *other != second_leader)
    });
    assert!(fired(&cluster, second_leader, "disk_stall") > 0);

    // Replace the stall with a delay. A disk fault is stored in the log's directory, so it survives a restart.
    inject(
        &cluster,
        second_leader,
        r#"{"fault":"disk","sync_delay_ms":5}"#,
    );
    cluster.kill(second_leader);
    cluster.start_one(second_leader);
    let faults = wait_for("its faults", || {
        cluster
            .get(second_leader, "/v1/chaos")
            .map(|answer| answer.json())
    });
    assert_eq!(
        faults["active"],
        json!(["disk: each sync is delayed by 5 ms + 0 ms"])
    );
    assert!(fired(&cluster, second_leader, "disk_slow") > 0);

    // A copy of the log in another directory is free of the fault.
    cluster.kill(second_leader);
    let moved = cluster.dir.join("moved");
    copy_log(&cluster.data_dir(second_leader).join("log"), &moved);
    let mut command = cluster.command(second_leader);
    cluster.start_with(second_leader, command.arg("--wal-dir").arg(&moved));
    let faults = wait_for("its faults", || {
        cluster
            .get(second_leader, "/v1/chaos")
            .map(|answer| answer.json())
    });
    assert_eq!(faults["active"], json!([]));

    // Faults of the clock, the process and the links each have a counter.
    inject(
        &cluster,
        second_leader,
        r#"{"fault":"clock","rate_percent":50,"jump_ms":20}"#,
    );
    inject(&cluster, second_leader, r#"{"fault":"pause","ms":30}"#);
    inject(
        &cluster,
        second_leader,
        r#"{"fault":"link","drop":0.5,"duplicate":0.5,"delay_ms":1,"jitter_ms":2}"#,
    );
    for fault in [
        "clock_rate",
        "clock_jump",
        "pause",
        "link_drop",
        "link_duplicate",
        "link_delay",
    ] {
        wait_for(fault, || {
            (fired(&cluster, second_leader, fault) > 0).then_some(())
        });
    }

    // A fault with an invalid server name is refused.
    let refused = cluster
        .post(
            second_leader,
            "/v1/chaos",
            r#"{"fault":"link","peer":"nine","cut":true}"#,
        )
        .unwrap();
    assert_eq!(refused.status, 400, "{}", refused.body);
    wording(&refused.body);

    // After healing, the cluster accepts writes.
    inject(&cluster, second_leader, r#"{"fault":"heal"}"#);
    cluster.request("/v1/kv", r#"{"op":"put","key":"k","value":"well"}"#);
}

/// Every duration has a limit, and no fault within the limit keeps a server from stopping.
#[test]
fn sigterm_stops_a_server_that_is_paused_or_has_a_stalled_disk() {
    let mut cluster = Cluster::start("sigterm", &["--chaos", "--disk-io", "inline"]);
    let leader = cluster.wait_for_leader();

    // A fault may last 24 hours at most, and a request may wait 60 seconds. Longer durations are refused.
    let day = 24 * 3600 * 1000_u64;
    for fault in [
        json!({"fault": "pause", "ms": u64::MAX}),
        json!({"fault": "pause", "ms": day + 1}),
        json!({"fault": "disk", "sync_delay_ms": 1e300}),
        json!({"fault": "link", "delay_ms": 1e18}),
        json!({"fault": "clock", "jump_ms": i64::MIN}),
    ] {
        let answer = cluster
            .post(leader, "/v1/chaos", &fault.to_string())
            .unwrap();
        assert_eq!(
            (answer.status, answer.body.contains("86400000 ms (24 h)")),
            (400, true),
            "{}",
            answer.body
        );
    }
    let put = r#"{"op":"put","key":"k","value":"v","timeout_ms":60001}"#;
    let answer = cluster.post(leader, "/v1/kv", put).unwrap();
    assert_eq!(answer.status, 400, "{}", answer.body);
    wording(&answer.body);

    // A follower that is paused for a day cannot stop in an orderly way. After a timeout, its process exits with an
    // error.
    let follower = (leader + 1) % 3;
    let pause = json!({"fault": "pause", "ms": day}).to_string();
    assert_eq!(
        cluster.post(follower, "/v1/chaos", &pause).unwrap().status,
        200
    );
    assert_eq!(cluster.terminate(follower), Some(EXIT_IO));
    wording(error(&cluster.log(follower)));

    // With inline disk I/O, the core thread hangs in the write, and cannot handle the request to stop.
    assert_eq!(
        cluster
            .post(leader, "/v1/chaos", r#"{"fault":"disk","stall":true}"#)
            .unwrap()
            .status,
        200
    );
    let _ = cluster.post(
        leader,
        "/v1/kv",
        r#"{"op":"put","key":"k","value":"v","timeout_ms":50}"#,
    );
    assert_eq!(cluster.terminate(leader), Some(EXIT_IO));

    // The disk is still stalled at the next start. The server then hangs while it starts, and exits in the same way.
    cluster.start_one(leader);
    cluster.wait_for_log(leader, "the disk is stalled");
    // `terminate` would first wait for the start to finish.
    assert_eq!(cluster.terminate_at_once(leader), Some(EXIT_IO));
}

/// Small file system. Mounting it requires privileges.
pub struct SmallDisk(std::path::PathBuf);

impl SmallDisk {
    pub fn mount(dir: &std::path::Path) -> SmallDisk {
        SmallDisk::mount_with(dir, 48)
    }

    pub fn mount_with(dir: &std::path::Path, mebibytes: u64) -> SmallDisk {
        std::fs::create_dir_all(dir).unwrap();
        let mut mount = Command::new("mount");
        let mounted = mount
            .args(["-t", "tmpfs", "-o", &format!("size={mebibytes}m"), "tmpfs"])
            .arg(dir)
            .output()
            .expect("mount is installed");
        assert!(mounted.status.success(), "{mounted:?}");
        SmallDisk(dir.to_path_buf())
    }

    pub fn grow(&self) {
        let grown = Command::new("mount")
            .args(["-o", "remount,size=256m"])
            .arg(&self.0)
            .status()
            .unwrap();
        assert!(grown.success());
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

#[test]
#[ignore = "needs the right to mount a file system"]
fn a_server_stops_on_a_full_disk_and_restarts_when_there_is_space() {
    let mut cluster = Cluster::start("full", &["--snapshot-count", "0"]);
    let leader = cluster.wait_for_leader();
    let follower = (leader + 1) % 3;
    assert_eq!(cluster.terminate(follower), Some(0));
    let disk = SmallDisk::mount(&cluster.dir.join("small"));
    let mut command = cluster.command(follower);
    command.arg("--wal-dir").arg(disk.0.join("log"));
    copy_log(&cluster.data_dir(follower).join("log"), &disk.0.join("log"));
    cluster.start_with(follower, &mut command);

    // There is room for one segment of 32 MiB and some short ones.
    let put = json!({"op": "put", "key": "k", "value": "v".repeat(60_000)}).to_string();
    for _ in 0..900 {
        cluster.request("/v1/kv", &put);
    }
    let exit = cluster.wait_for_end(follower);
    let log = cluster.log(follower);
    assert_eq!(exit, Some(EXIT_IO), "{log}");
    // Which write finds the disk full depends on timing.
    wording(error(&log).split(':').next().unwrap());
    disk.grow();
    cluster.start_with(follower, &mut command);
    let applied = |server: usize| cluster.status(server)?["applied"].as_u64();
    wait_for("it to catch up", || {
        (applied(follower)? >= applied(leader)?).then_some(())
    });
    cluster.terminate(follower);
}
