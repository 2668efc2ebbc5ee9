//! The page `/metrics`: its names, and its format.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::Cluster;

/// A Python program that reads a page with Prometheus' own strict parser, and prints the type of each metric as JSON.
const PARSER: &str = "
import json, sys
from prometheus_client.openmetrics.parser import text_string_to_metric_families as parse
print(json.dumps({family.name: family.type for family in parse(sys.stdin.read())}))
";

/// Metrics that etcd has, too, must have the same names.
#[test]
fn metrics_have_the_same_names_as_in_etcd() {
    let cluster = Cluster::start("metrics", &[]);
    cluster.request("/v1/kv", r#"{"op":"put","key":"k","value":"v"}"#);
    let text = cluster
        .get(cluster.wait_for_leader(), "/metrics")
        .unwrap()
        .body;

    for name in [
        "raftlab_has_leader 1",
        "raftlab_is_leader 1",
        "raftlab_leader_changes_seen_total 1",
        "raftlab_proposals_committed_total",
        "raftlab_proposals_applied_total",
        "raftlab_proposals_pending",
        "raftlab_proposals_failed_total 0",
        "raftlab_wal_fsync_duration_seconds_count",
        "raftlab_wal_fsync_duration_seconds_bucket{le=\"+Inf\"}",
        "raftlab_peer_round_trip_time_seconds{to=\"n",
        "raftlab_snapshot_taken_total 0",
        "raftlab_quorum_ack_age_seconds",
        "raftlab_peer_match_lag{to=\"n",
        "raftlab_messages_sent_total{type=\"append_entries\"}",
        "raftlab_votes_total{kind=\"pre_vote\",result=\"granted\"}",
        "raftlab_member{server=\"n3\",standing=\"voter\"} 1",
        "raftlab_datagrams_dropped_total{reason=\"wrong_seal\"} 0",
    ] {
        assert!(text.contains(name), "{name} is missing from:\n{text}");
    }
    assert!(text.ends_with("# EOF\n"));
}

#[test]
#[ignore = "needs python3-prometheus-client"]
fn the_leader_and_its_followers_serve_valid_openmetrics() {
    let cluster = Cluster::start("openmetrics", &[]);
    cluster.request("/v1/kv", r#"{"op":"put","key":"k","value":"v"}"#);

    for server in 0..3 {
        let types = parse(&cluster.get(server, "/metrics").unwrap().body);
        assert_eq!(types["raftlab_wal_fsync_duration_seconds"], "histogram");
        assert_eq!(types["raftlab_process_cpu_seconds"], "counter");
    }
}

/// Returns the type of each metric on a page. Fails if the page is invalid.
fn parse(page: &str) -> Value {
    // Another Python, which may come first in `PATH`, does not see Debian's packages.
    let mut parser = Command::new("/usr/bin/python3")
        .args(["-c", PARSER])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("Python is installed");
    let written = parser.stdin.take().unwrap().write_all(page.as_bytes());

    let output = parser.wait_with_output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}\n{page}");
    written.unwrap();
    serde_json::from_slice(&output.stdout).unwrap()
}
