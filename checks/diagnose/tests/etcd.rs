//! Diagnoses of etcd and hashicorp/raft.
//!
//! The files in `fixtures/etcd/` were captured from clusters of etcd 3.4 and 3.5, each with the fault that its directory is named
//! after.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use raftlab_diagnose::evidence::Confidence;
use raftlab_diagnose::{Diagnosis, Health, SYSTEMS_WITH_ALERTS, alerts, causes};
use raftlab_observe::System;

use super::{assert_first, assert_golden, diagnose, fixture, fresh};

fn captured(name: &str) -> PathBuf {
    fixture("etcd").join(name)
}

/// Saves a page of metrics under a name that states its server and its time.
fn save_page(dir: &Path, server: &str, second: u32, page: impl AsRef<[u8]>) {
    let name = format!("{server}-{}.prom", 1_700_000_000 + second);
    fs::write(dir.join(name), page).unwrap();
}

/// Returns the names of the causes with this confidence.
fn with(diagnosis: &Diagnosis, confidence: Confidence) -> Vec<&'static str> {
    let causes = diagnosis
        .causes
        .iter()
        .filter(|cause| cause.confidence == confidence);
    causes.map(|cause| cause.cause.name.as_str()).collect()
}

/// Checks that this cause is named first at n1, or else the health.
#[track_caller]
fn assert_at_n1(diagnosis: &Diagnosis, expected: Result<&str, Health>) {
    match expected {
        Ok(cause) => assert_first(diagnosis, cause, &["n1"]),
        Err(health) => assert_eq!(diagnosis.health, health, "{diagnosis}"),
    }
}

/// Checks that there is no impact, but that this data is missing to rule causes out.
#[track_caller]
fn assert_unseen(diagnosis: &Diagnosis, data: &str) {
    assert_eq!(
        (diagnosis.health, diagnosis.impact.len()),
        (Health::NoFault, 0),
        "{diagnosis}"
    );
    assert!(
        diagnosis
            .causes
            .iter()
            .any(|cause| cause.evidence.missing == Some(data)),
        "{diagnosis}"
    );
}

#[test]
fn captured_incidents() {
    for (name, cause, server, confidence) in [
        ("paused", "leader-paused", "n3", Confidence::AlmostCertain),
        (
            "rejoin",
            "rejoin-disruptive",
            "n2",
            Confidence::AlmostCertain,
        ),
        ("mismatch", "other-cluster", "n3", Confidence::AlmostCertain),
        ("behind", "follower-behind", "n1", Confidence::Likely),
        ("slow-disk", "slow-disk", "n3", Confidence::Likely),
    ] {
        let diagnosis = diagnose(&[&captured(name)]);
        assert_first(&diagnosis, cause, &[server]);
        assert_eq!(
            (diagnosis.system, diagnosis.causes[0].confidence),
            (Some(System::Etcd), confidence),
            "{diagnosis}"
        );
    }
    assert_eq!(diagnose(&[&captured("healthy")]).health, Health::NoFault);
}

#[test]
fn a_log_that_blames_the_disk_for_a_pause_is_contradicted() {
    assert_golden(&diagnose(&[&captured("paused")]), "etcd-paused");
}

#[test]
fn metrics_or_logs_alone() {
    assert_first(
        &diagnose(&[&captured("paused/metrics.json")]),
        "leader-paused",
        &["n3"],
    );
    let logs = ["n1", "n2", "n3"].map(|server| captured(&format!("mismatch/{server}.json")));
    assert_first(
        &diagnose(&logs.each_ref().map(PathBuf::as_path)),
        "other-cluster",
        &["n3"],
    );

    // Logs without a problem do not prove that there is none.
    let log = fresh("quiet").join("n1.log");
    let line = "raft2026/01/31 12:00:00 INFO: 8e9e05c52164694d became follower at term 2\n";
    fs::write(&log, line.repeat(30)).unwrap();
    assert_unseen(&diagnose(&[&log]), "metrics");
}

#[test]
fn missing_metrics_rule_nothing_out() {
    let logs = ["n1", "n2", "n3"].map(|server| captured(&format!("mismatch/{server}.json")));
    let diagnosis = diagnose(&logs.each_ref().map(PathBuf::as_path));

    // Only a cause that a log would state can be ruled out by logs.
    let mut ruled_out = diagnosis
        .causes
        .iter()
        .filter(|cause| cause.confidence == Confidence::RuledOut);
    assert!(
        ruled_out.all(|cause| cause.evidence.contra[0].text == "no server states it"),
        "{diagnosis}"
    );
    for cause in [
        "leader-died",
        "leader-paused",
        "slow-disk",
        "stalled-disk",
        "majority-lost",
        "overload",
    ] {
        assert!(
            with(&diagnosis, Confidence::NotKnown).contains(&cause),
            "{cause}: {diagnosis}"
        );
    }
    assert_golden(&diagnosis, "etcd-logs-alone");
}

/// Writes ten pages of metrics of follower n1, one per second.
fn follower(name: &str, has_leader: bool) -> PathBuf {
    let dir = fresh(name);
    let has = u8::from(has_leader);
    let page = format!(
        "etcd_network_active_peers{{Local=\"a1\",Remote=\"b2\"}} {has}\n\
         etcd_network_active_peers{{Local=\"a1\",Remote=\"c3\"}} {has}\n\
         etcd_server_has_leader {has}\netcd_server_id{{server_id=\"a1\"}} 1\netcd_server_is_leader 0\n"
    );
    for second in 0..10 {
        save_page(&dir, "n1", second, &page);
    }
    dir
}

#[test]
fn a_majority_that_was_lost_before_the_first_scrape() {
    let dir = follower("lost-before", false);
    let diagnosis = diagnose(&[&dir]);
    assert_first(&diagnosis, "majority-lost", &["b2", "c3"]);
    for second in 0..10 {
        for server in ["n2", "n3"] {
            save_page(&dir, server, second, "up 0\n");
        }
    }
    let diagnosis = diagnose(&[&dir]);
    assert_first(&diagnosis, "majority-lost", &["n2", "n3"]);
}

#[test]
fn one_server_without_a_leader_is_no_majority() {
    let dir = fresh("no-majority");
    for second in 0..10 {
        let page = "etcd_server_has_leader 0\netcd_server_is_leader 0\n";
        save_page(&dir, "n1", second, page);
    }

    let diagnosis = diagnose(&[&dir]);
    assert_first(&diagnosis, "majority-lost", &[]);
    assert!(
        diagnosis.causes[0].evidence.pro[0]
            .text
            .ends_with("only n1 answered"),
        "{diagnosis}"
    );
}

#[test]
fn a_follower_alone() {
    let diagnosis = diagnose(&[&follower("alone", true)]);
    assert_unseen(&diagnosis, "the leader's metrics");
}

#[test]
fn a_backlog_without_a_calm_period_may_be_overload_or_slow_links() {
    let dir = fresh("backlog");
    for second in 0..10 {
        let page = format!(
            "etcd_server_has_leader 1\netcd_server_is_leader 1\netcd_server_proposals_pending 8\n\
             etcd_server_proposals_committed_total {}\n",
            second * 10
        );
        save_page(&dir, "n1", second, page);
    }
    let diagnosis = diagnose(&[&dir]);
    assert_eq!(diagnosis.health, Health::Undecided, "{diagnosis}");
    assert_eq!(
        with(&diagnosis, Confidence::Possible),
        ["bad-links", "overload"],
        "{diagnosis}"
    );
}

/// Diagnoses twelve pages of each of three servers. `page` gets the number of the server, and the second.
fn scraped(name: &str, page: impl Fn(u32, u32) -> String) -> Diagnosis {
    let dir = fresh(name);
    for server in 1..=3 {
        for second in 0..12 {
            save_page(&dir, &format!("n{server}"), second, page(server, second));
        }
    }
    diagnose(&[&dir])
}

/// Returns the metrics of an idle etcd server that follows n1, or is n1.
fn etcd(server: u32) -> String {
    format!(
        "process_cpu_seconds_total 1\netcd_server_has_leader 1\netcd_server_is_leader {}\n",
        u8::from(server == 1)
    )
}

#[test]
fn a_pause_during_an_fsync_is_not_a_slow_disk() {
    let diagnosis = scraped("paused-in-fsync", |server, second| {
        let name = "etcd_disk_wal_fsync_duration_seconds";
        let sum = if server == 2 && second > 3 { 4 } else { 0 };
        let is_paused = server == 2 && (4..8).contains(&second);
        if is_paused {
            "up 0\n".into()
        } else {
            format!("{}{name}_count {second}\n{name}_sum {sum}\n", etcd(server))
        }
    });
    assert_first(&diagnosis, "server-paused", &["n2"]);
}

#[test]
fn empty_and_missing_pages_are_no_dead_server() {
    let is_left_out =
        |server, second| server == 2 && second > 3 || server == 3 && (2..10).contains(&second);
    let diagnosis = scraped("left-out", |server, second| {
        if is_left_out(server, second) {
            String::new()
        } else {
            etcd(server)
        }
    });
    assert_eq!(diagnosis.health, Health::NoFault, "{diagnosis}");
}

#[test]
fn a_peer_without_a_connection_is_down_only_while_the_leader_tries_to_reach_it() {
    for (tries, expected) in [(10, Health::Explained), (0, Health::NoFault)] {
        let diagnosis = scraped("removed-peer", |server, second| {
            let failures = format!(
                "etcd_network_peer_sent_failures_total{{To=\"d4\"}} {}\n",
                5 + tries * second
            );
            format!(
                "{}etcd_network_active_peers{{Remote=\"d4\"}} 0\n{failures}",
                etcd(server)
            )
        });
        assert_eq!(diagnosis.health, expected, "{diagnosis}");
    }
}

#[test]
fn a_pause_between_two_scrapes_shows_in_the_log() {
    for (late, expected) in [
        ("17.8s", Ok("leader-paused")),
        ("17.8ms", Err(Health::Undecided)),
    ] {
        let dir = fresh("pause-in-log");
        let old = format!(
            "raft2026/01/31 12:00:00 INFO: a1 became leader at term 2\n\
             2026-01-31 12:00:48.1 W | etcdserver: failed to send out heartbeat on time \
             (exceeded the 100ms timeout for {late}, to b2)\n\
             raft2026/01/31 12:00:48 INFO: a1 became follower at term 3\n"
        );
        fs::write(dir.join("n1.log"), old).unwrap();
        fs::write(
            dir.join("n2.log"),
            "raft2026/01/31 12:00:31 INFO: b2 became leader at term 3\n",
        )
        .unwrap();
        let diagnosis = diagnose(&[&dir]);
        assert_at_n1(&diagnosis, expected);
    }
}

#[test]
fn a_pause_between_two_scrapes_shows_in_late_heartbeats() {
    let name = "etcd_disk_wal_fsync_duration_seconds";
    let fast = &*format!("{name}_bucket{{le=\"0.128\"}} 9\n{name}_count 9\n");
    // Without data about the disk, a slow one could be the reason.
    for (late, disk, expected) in [
        (2, fast, Ok("leader-paused")),
        (0, fast, Err(Health::Undecided)),
        (2, "", Err(Health::Undecided)),
    ] {
        let dir = fresh("pause-in-counter");
        for (server, second) in [(1, 0), (2, 0), (1, 15), (2, 15)] {
            let late = if (server, second) == (1, 15) { late } else { 0 };
            let role = etcd(if (server == 1) == (second == 0) { 1 } else { 2 });
            let page = format!("{role}{disk}etcd_server_heartbeat_send_failures_total {late}\n");
            save_page(&dir, &format!("n{server}"), second, page);
        }
        let diagnosis = diagnose(&[&dir]);
        assert_at_n1(&diagnosis, expected);
    }
}

#[test]
fn one_page_does_not_show_health() {
    let dir = fresh("one-page");
    fs::write(dir.join("metrics.prom"), etcd(1)).unwrap();
    // A quiet server logs nothing.
    fs::write(dir.join("n2.log"), "").unwrap();
    let diagnosis = diagnose(&[&dir]);
    assert_unseen(&diagnosis, "metrics of a second moment");
}

#[test]
fn single_slow_fsyncs_among_many_are_not_a_slow_disk() {
    let diagnosis = scraped("outliers", |server, second| {
        let name = "etcd_disk_wal_fsync_duration_seconds";
        // One in 40 fsyncs is slow.
        let fast = second * 39;
        let all = second * 40;
        let sum = f64::from(second) * 0.4;
        format!(
            "{}{name}_bucket{{le=\"0.128\"}} {fast}\n{name}_count {all}\n{name}_sum {sum}\n",
            etcd(server)
        )
    });
    assert_eq!(diagnosis.health, Health::NoFault, "{diagnosis}");
}

#[test]
fn the_evidence_against_a_slow_disk_admits_its_slow_fsyncs() {
    let diagnosis = scraped("admitted", |server, second| {
        let name = "etcd_disk_wal_fsync_duration_seconds";
        let all = 900 + second;
        format!(
            "{}{name}_bucket{{le=\"0.256\"}} {all}\n{name}_count {all}\n{name}_sum 9\n",
            etcd(server)
        )
    });
    let slow = diagnosis
        .causes
        .iter()
        .find(|assessment| assessment.cause.name.as_str() == "slow-disk")
        .unwrap();
    assert!(
        slow.evidence.contra[0]
            .text
            .starts_with("fsyncs took up to 256 ms"),
        "{:?}",
        slow.evidence
    );
}

#[test]
fn slow_requests_of_idle_servers_are_not_overload() {
    let diagnosis = scraped("idle-and-slow", |server, second| {
        // After four seconds, the throughput collapses and writes pile up.
        let late = second.saturating_sub(4);
        let commit = 50 * second.min(4) + second;
        format!(
            "{}etcd_server_slow_apply_total {late}\netcd_server_proposals_pending {late}\n\
             etcd_server_proposals_committed_total {commit}\n",
            etcd(server)
        )
    });
    assert_first(&diagnosis, "bad-links", &[]);
}

#[test]
fn the_slow_disk_of_a_follower_under_every_prefix() {
    for program in ["consul", "nomad", "vault"] {
        let diagnosis = scraped("prefixes", |server, second| {
            let log = if server == 1 {
                "leader_lastContact"
            } else {
                "rpc_appendEntries_storeLogs"
            };
            let sum = second * if server == 3 { 400 } else { 1 };
            format!(
                "{program}_raft_{log}_count {second}\n{program}_raft_{log}_sum {sum}\n{program}_rpc_raft_handoff 1\n"
            )
        });
        assert_first(&diagnosis, "slow-disk", &["n3"]);
    }
}

/// Returns the metrics of a Consul server whose log took `ms` for each of `writes` writes.
fn consul(is_leader: bool, writes: u32, ms: u32) -> String {
    let mut page = format!(
        "consul_server_isLeader {}\nconsul_raft_applied_index {writes}\nconsul_raft_state_candidate 1\n\
         process_start_time_seconds 1.6e+09\n",
        u8::from(is_leader)
    );
    if is_leader {
        let _ = writeln!(page, "consul_raft_leader_dispatchLog_sum {}", writes * ms);
        let _ = writeln!(page, "consul_raft_leader_dispatchLog_count {writes}");
    }
    page
}

#[test]
fn consul_with_a_slow_disk() {
    for (ms, expected) in [(1, Err(Health::NoFault)), (300, Ok("slow-disk"))] {
        let dir = fresh("consul");
        for second in 0..10 {
            for server in ["n1", "n2", "n3"] {
                let page = consul(server == "n1", 100 + second * 3, ms);
                save_page(&dir, server, second, page);
            }
        }
        let diagnosis = diagnose(&[&dir]);
        assert_at_n1(&diagnosis, expected);
    }
}

#[test]
fn alerts_are_valid_and_fire_for_captured_incidents() {
    let dir = fresh("alerts");
    for system in SYSTEMS_WITH_ALERTS {
        let rules = alerts(system);
        let named = rules
            .lines()
            .filter_map(|line| line.split_once("cause: ")?.1.split(' ').next());
        let mut count = 0;
        for cause in named {
            assert!(
                causes().iter().any(|known| known.name.as_str() == cause),
                "{cause}"
            );
            count += 1;
        }
        assert!(
            count >= 4 && (system == "etcd" || rules.contains(&format!("{system}_raft_"))),
            "{rules}"
        );

        let path = dir.join(format!("{system}.yml"));
        fs::write(&path, rules).unwrap();
        promtool(&["check", "rules"], &path);
    }

    for name in [
        "alerts-etcd-limits.test.yml",
        "alerts-vault-limits.test.yml",
    ] {
        fs::copy(fixture(name), dir.join(name)).unwrap();
        promtool(&["test", "rules"], &dir.join(name));
    }
    promtool(&["test", "rules"], &fixture("alerts.test.yml"));
    promtool(&["test", "rules"], &fixture("alerts-hashicorp.test.yml"));
}

/// Runs promtool, if it is installed.
fn promtool(verb: &[&str], path: &Path) {
    match Command::new("promtool").args(verb).arg(path).output() {
        Ok(output) => assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        ),
        // Unlike `eprintln!`, this is shown for tests that pass.
        Err(error) => drop(std::io::Write::write_fmt(
            &mut std::io::stderr(),
            format_args!("not tested: promtool: {error}\n"),
        )),
    }
}
