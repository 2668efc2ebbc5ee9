//! Promises of `impl/README.md`, observed from outside the process.
//!
//! | section of the guide | further tests on real processes |
//! |---|---|
//! | Start servers | `program.rs`, `names.rs` |
//! | Talk to a cluster | `health.rs`, `catching_up.rs`, and the client's `live.rs` |
//! | Snapshots | `catching_up.rs`, `program.rs` |
//! | The quota | `quota.rs` |
//! | Recovery | `lost_data.rs`, and the lab's `recovery.rs` |
//! | Access | `access.rs`, `limits.rs` |

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use raftlab_common::os;
use serde_json::{Value, json};

use crate::support::{Cluster, exchange, wait_for};

fn put(value: &str) -> String {
    json!({"op": "put", "key": "x", "value": value}).to_string()
}

/// Returns a command that runs `server` under the `wrapper`.
fn under(wrapper: &[&str], server: &Command) -> Command {
    let mut command = Command::new(wrapper[0]);
    command
        .args(&wrapper[1..])
        .arg(server.get_program())
        .args(server.get_args());
    command
}

/// Returns a path, and everything below it.
fn tree(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries
        .flat_map(|entry| tree(&entry.path()))
        .chain([path.into()])
        .collect()
}

/// Returns the first segment of a server's log.
fn segment(cluster: &Cluster, at: usize) -> PathBuf {
    let is_segment = |path: &PathBuf| {
        raftlab_replica::storage::wal::segment_number(&path.file_name().unwrap().to_string_lossy())
            .is_some()
    };
    tree(&cluster.data_dir(at))
        .into_iter()
        .filter(is_segment)
        .min()
        .unwrap()
}

fn wait_for_status(cluster: &Cluster, at: usize, holds: impl Fn(&Value) -> bool) {
    wait_for("a status", || cluster.status(at).filter(&holds));
}

/// Runs three servers under strace, and writes `count` values, which contain `v0.`, `v1.` and so on. Returns the system
/// calls of all servers in the order in which they ended, one on each line.
fn trace_writes(count: usize, flags: &[&str]) -> String {
    let mut cluster = Cluster::stopped("syncs", flags);
    let file = cluster.dir.join("calls");

    // Trace the successful calls (`-z`) that write, send, sync or create a name, with the path of each file descriptor
    // (`-y`). All servers append to one file (`-A`). Syncs are delayed, so that a response which does not wait for them
    // overtakes them.
    let strace = format!(
        "strace -D -f -y -z -s 500 -A -o {} --seccomp-bpf --inject=fdatasync:delay_enter=10ms \
    --trace=/^(p?write|send|f.*sync|rename|link|mkdir)",
        file.display()
    );

    // The data and the key are in directories that do not exist yet, so that their creation is traced too.
    for at in 0..3 {
        let mut server = cluster.command(at);
        server
            .arg("--data-dir")
            .arg(cluster.data_dir(at).join("new/data"));
        server
            .arg("--cluster-key-file")
            .arg(cluster.dir.join("keys/key"));
        cluster.start_with(
            at,
            &mut under(&strace.split(' ').collect::<Vec<_>>(), &server),
        );
    }

    // Each value has its text twice, because the log inserts a marker into every 16 bytes, which can split one copy.
    for number in 0..count {
        let value = format!("v{number}.").repeat(2);
        wait_for("a write", || {
            // `post` and `request` would look for the key in the cluster's usual file, which these servers do not use.
            let answer =
                cluster.post_with(cluster.leader()?, "/v1/kv", "Host: localhost", &put(&value))?;
            (answer.status == 200).then_some(())
        });
    }
    for at in 0..3 {
        assert_eq!(cluster.terminate(at), Some(0));
    }
    fs::read_to_string(file).unwrap()
}

/// Reads the system calls of three servers, and checks that a write is synced on two of them before the client gets its
/// response. Also checks that a file is synced before it is renamed, and that each new name is made durable by a sync
/// of its directory.
#[test]
#[ignore = "needs strace"]
fn writes_are_synced_before_they_are_acknowledged_and_so_are_names() {
    for flags in [["--snapshot-count", "8"], ["--disk-io", "inline"]] {
        let calls = trace_writes(20, &flags);
        let mut acknowledged = 0;
        let mut unsynced_files = BTreeSet::new();
        let mut unsynced_names = BTreeSet::new();
        // The files that contain the value of the current write, and the directories of those that have been synced
        // since. Each such directory stands for the log of one server.
        let mut files_with_value = BTreeSet::new();
        let mut synced_logs = BTreeSet::new();

        for line in calls.lines() {
            // A line has a call such as `fdatasync(7</dir/file>)` or `rename("/dir/old", "/dir/new")`. `file` is the
            // path in angle brackets, and `paths` are the quoted arguments.
            let Some((call, arguments)) = line.split_once('(') else {
                continue;
            };
            let file = Path::new(arguments.split(['<', '>']).nth(1).unwrap_or_default());
            let paths: Vec<_> = arguments
                .split('"')
                .skip(1)
                .step_by(2)
                .map(Path::new)
                .collect();

            if call.ends_with("sync") {
                // A sync makes the contents of a file durable, or the names in a directory.
                unsynced_files.remove(file);
                unsynced_names.retain(|name: &&Path| name.parent() != Some(file));
                synced_logs.extend(file.parent().filter(|_| files_with_value.contains(file)));
            } else if ["rename", "link", "mkdir"]
                .iter()
                .any(|name| call.contains(name))
            {
                // The call creates a name, which is its last path.
                assert!(
                    !unsynced_files.contains(paths[0]),
                    "renamed before a sync: {line}"
                );
                unsynced_names.extend(paths.last());
            } else if line.contains("200 OK") && line.contains("revision") {
                // The leader sends the response to the current write.
                assert!(
                    synced_logs.len() >= 2,
                    "write {acknowledged} is durable only in {synced_logs:?}"
                );
                acknowledged += 1;
                files_with_value.clear();
                synced_logs.clear();
            } else {
                // Any other call writes data.
                unsynced_files.insert(file);
                files_with_value
                    .extend(line.contains(&format!("v{acknowledged}.")).then_some(file));
            }
        }
        assert_eq!(acknowledged, 20);
        assert_eq!(unsynced_names, BTreeSet::new());
    }
}

#[test]
#[ignore = "needs strace"]
fn a_failed_sync_or_a_panic_in_any_thread_stops_the_server() {
    // The standard library panics if it cannot close a directory, here in the thread that removes snapshots.
    for (call, snapshot_count, exit) in [
        ("fdatasync", "9999", 74),
        ("fsync", "5", 74),
        ("close", "5", 70),
    ] {
        let mut cluster = Cluster::start("failing-call", &["--snapshot-count", snapshot_count]);
        cluster.request("/v1/kv", &put("first"));
        cluster.wait_for_start(0);
        let pid = cluster.children[0].as_ref().unwrap().id().to_string();
        let mut strace = Command::new("strace")
            .args([
                "-fq",
                "-o/dev/null",
                &format!("--inject={call}:error=EIO"),
                "-p",
                &pid,
            ])
            .arg("-P")
            .arg(cluster.data_dir(0).join("log"))
            .arg("-P")
            .arg(segment(&cluster, 0))
            .spawn()
            .unwrap();

        wait_for(call, || {
            cluster.request("/v1/kv", &put("next"));
            strace.try_wait().unwrap()
        });
        strace.wait().unwrap();
        assert_eq!(cluster.wait_for_end(0), Some(exit), "{call}");
    }
}

#[test]
#[ignore = "slow"]
fn a_snapshot_is_taken_by_size_and_all_files_are_private() {
    let mut cluster = Cluster::start("private", &["--snapshot-bytes", "1MiB"]);
    // In JSON, each of these bytes takes six.
    let largest = "\u{1}".repeat(64_000);
    for _ in 0..20 {
        cluster.request("/v1/kv", &put(&largest));
    }
    let too_large = cluster.post(
        cluster.wait_for_leader(),
        "/v1/kv",
        &put(&"v".repeat(66_000)),
    );
    assert_eq!(too_large.unwrap().status, 413);

    wait_for_status(&cluster, 0, |status| status["base"] != 0);
    assert_eq!(cluster.terminate(0), Some(0));
    for path in tree(&cluster.data_dir(0)) {
        assert!(os::is_private(&path).unwrap(), "{}", path.display());
    }
}

#[test]
#[ignore = "slow"]
fn a_leader_without_a_majority_confirms_no_read_or_write() {
    let mut cluster = Cluster::start("alone", &["--check-quorum=false"]);
    cluster.request("/v1/kv", &put("old"));
    let leader = cluster.wait_for_leader();
    cluster.kill((leader + 1) % 3);
    cluster.kill((leader + 2) % 3);

    let code = |mut request: Value| {
        request["timeout_ms"] = json!(100);
        cluster
            .post(leader, "/v1/kv", &request.to_string())
            .unwrap()
            .json()["code"]
            .clone()
    };
    assert_eq!(
        code(json!({"op": "put", "key": "x", "value": "new"})),
        "unknown"
    );
    assert_eq!(code(json!({"op": "delete", "key": "x"})), "unknown");
    assert_eq!(
        code(json!({"op": "cas", "key": "x", "expected": "other", "value": "new"})),
        "unknown"
    );
    assert!(code(json!({"op": "get", "key": "x"})).is_string());
}

#[test]
#[ignore = "slow"]
fn a_server_stops_for_lost_files_and_does_not_start_from_damaged_ones() {
    let mut cluster = Cluster::start("damage", &[]);
    cluster.wait_for_start(1);
    let old_copy = cluster.dir.join("copy");
    fs::copy(segment(&cluster, 1), &old_copy).unwrap();

    for value in ["target target", "later", "last"] {
        let revision = cluster.request("/v1/kv", &put(value))["revision"].as_u64();
        for at in 0..3 {
            wait_for_status(&cluster, at, |status| {
                status["applied"].as_u64() >= revision
            });
        }
    }

    assert_eq!(cluster.terminate(0), Some(0));
    let mut bytes = fs::read(segment(&cluster, 0)).unwrap();
    let position = bytes.windows(6).position(|text| text == b"target").unwrap();
    bytes[position] ^= 1;
    fs::write(segment(&cluster, 0), bytes).unwrap();
    cluster.start_one(0);

    fs::rename(old_copy, segment(&cluster, 1)).unwrap();
    fs::remove_file(segment(&cluster, 2)).unwrap();
    for at in 0..3 {
        assert_eq!(cluster.wait_for_end(at), Some(65), "{}", cluster.log(at));
    }
}

#[test]
#[ignore = "slow"]
fn a_transfer_can_be_cancelled_and_a_removed_name_never_returns() {
    let mut cluster = Cluster::start("operator", &["--election-timeout", "2s"]);
    cluster.request("/v1/kv", &put("first"));
    let leader = cluster.wait_for_leader();
    let dead = (leader + 1) % 3;
    let name = |at: usize| format!("n{}", at + 1);

    let removal = json!({"op": "remove", "server": name(dead)});
    wait_for("a follower's redirect", || {
        let answer = cluster.post(dead, "/v1/members", &removal.to_string())?;
        (answer.status == 307).then_some(())
    });
    cluster.kill(dead);

    let change = |request: Value| {
        cluster
            .post(leader, "/v1/members", &request.to_string())
            .unwrap()
    };
    for (to, accepts_writes) in [(dead, false), (leader, true)] {
        change(json!({"op": "move-leader", "to": name(to)}));
        let write = cluster.post(leader, "/v1/kv", &put("next")).unwrap();
        assert_eq!(write.status == 200, accepts_writes, "{write:?}");
    }

    assert_eq!(change(removal).status, 200);
    let again =
        change(json!({"op": "add-learner", "server": name(dead), "peer": cluster.peers[dead]}));
    assert!(again.body.contains("was removed"), "{again:?}");
}

#[test]
#[ignore = "needs the right to mount a file system"]
fn a_host_name_is_looked_up_again() {
    let mut cluster = Cluster::stopped("lookup", &[]);
    let hosts = cluster.dir.join("hosts");
    fs::write(&hosts, "127.0.0.9 raft-2\n").unwrap();
    let members = format!("n1={},n2=raft-2:7001", cluster.peers[0]);
    let script = r#"mount --bind "$0" /etc/hosts && exec "$@""#;
    let mut server = under(
        &[
            "unshare",
            "--mount",
            "sh",
            "-c",
            script,
            hosts.to_str().unwrap(),
        ],
        cluster.command(0).args(["--initial-cluster", &members]),
    );
    cluster.start_with(0, &mut server);
    cluster.wait_for_log(0, "resolves to 127.0.0.9");

    fs::write(&hosts, "127.0.0.8 raft-2\n").unwrap();
    cluster.wait_for_log(0, "resolves to 127.0.0.8");
}

#[test]
#[ignore = "slow"]
fn a_chunked_request_works_and_an_empty_value_is_compared() {
    let cluster = Cluster::start("chunked", &[]);
    cluster.request("/v1/kv", &put("first"));

    let swap = json!({"op": "cas", "key": "x", "expected": "", "value": "second"}).to_string();
    let head = "POST /v1/kv HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nTransfer-Encoding: chunked";
    let request = format!("{head}\r\n\r\n{:x}\r\n{swap}\r\n0\r\n\r\n", swap.len());
    wait_for("an answer", || {
        let stream = TcpStream::connect(cluster.http[cluster.leader()?]).ok()?;
        exchange(stream, &request).filter(|answer| answer.status == 200)
    });

    let read = cluster.request("/v1/kv", r#"{"op": "get", "key": "x"}"#);
    assert_eq!(read["value"], "first");
}

#[test]
#[ignore = "slow"]
fn a_reader_of_events_does_not_prevent_an_orderly_stop() {
    let mut cluster = Cluster::start("reader", &[]);
    let leader = cluster.wait_for_leader();
    let mut reader = TcpStream::connect(cluster.http[leader]).unwrap();
    write!(reader, "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    reader.read_exact(&mut [0; 12]).unwrap();

    assert_eq!(cluster.terminate(leader), Some(0));
}
