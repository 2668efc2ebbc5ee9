//! A server's directory: what version 0.7.0 has left there, and the files of the user. `stored/` is never regenerated.

use std::fs;
use std::path::Path;
use std::process::Command;

use raftlab_replica::network::wire::Key;
use raftlab_testing::copy_dir;
use serde_json::json;

use crate::support::{Cluster, run_to_end};

/// Returns the command for n1 as the only server of its cluster.
fn alone(cluster: &Cluster) -> Command {
    Key::read_or_create(&cluster.key_file()).unwrap();
    let mut command = cluster.command(0);
    command.args(["--initial-cluster", &format!("n1={}", cluster.peers[0])]);
    command
}

#[test]
fn a_directory_of_version_0_7_0_opens_with_its_snapshot_and_its_log() {
    let mut cluster = Cluster::stopped("stored", &[]);
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/0.7.0/n1");
    copy_dir(&stored, &cluster.data_dir(0));

    // These look much like the leftovers that a start removes.
    let log = cluster.data_dir(0).join("log");
    let of_user = [
        "notes.tmp",
        "snapshot-0000000000000001-0000000000000001.bak",
    ]
    .map(|name| log.join(name));
    for file in &of_user {
        fs::write(file, "mine").unwrap();
    }
    cluster.start_with(0, &mut alone(&cluster));

    // Only the last write is not in the snapshot.
    for (key, value) in [
        ("greeting", json!("hello")),
        ("grüße", json!("世界")),
        ("counter", json!("2")),
        ("gone", json!(null)),
        ("late", json!("after the snapshot")),
    ] {
        let request = json!({"op": "get", "key": key}).to_string();
        assert_eq!(cluster.request("/v1/kv", &request)["value"], value, "{key}");
    }
    assert_eq!(cluster.status(0).unwrap()["base"], 16);
    assert!(of_user.iter().all(|file| file.exists()));
}

#[test]
fn a_new_server_takes_over_no_file_of_the_user() {
    for name in ["addresses.json", "removed", "log/notes.tmp"] {
        let cluster = Cluster::stopped("foreign-file", &[]);
        let file = cluster.data_dir(0).join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, "mine").unwrap();

        let (exit, message) = run_to_end(&mut alone(&cluster));
        assert_eq!(exit, Some(65), "{name}: {message}");
        assert!(
            message.contains(name.trim_start_matches("log/")),
            "{message}"
        );
        assert_eq!(fs::read_to_string(file).unwrap(), "mine");
    }
}
