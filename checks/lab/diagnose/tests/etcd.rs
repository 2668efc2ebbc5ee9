//! Diagnoses of etcd, from saved metrics.
//!
//! The files in `fixtures/etcd/` were captured from clusters of etcd 3.4 and 3.5, each with the fault that its directory is named
//! after.

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_diagnose::evidence::Confidence;
use raftlab_diagnose::{Diagnosis, Health};
use raftlab_monitoring::System;

use super::{assert_first, assert_golden, diagnose, fixture, fresh, named};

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
        ("behind", "follower-behind", "n1", Confidence::Likely),
        ("slow-disk", "slow-disk", "n3", Confidence::Likely),
    ] {
        let diagnosis = diagnose(&[&captured(name)]);
        assert_first(&diagnosis, cause, &[server]);
        assert_eq!(
            (diagnosis.system, diagnosis.causes[0].confidence),
            (System::Etcd, confidence),
            "{diagnosis}"
        );
    }
    assert_eq!(diagnose(&[&captured("healthy")]).health, Health::NoFault);
}

#[test]
fn a_pause_is_not_blamed_on_the_disk() {
    assert_golden(&diagnose(&[&captured("paused")]), "etcd-paused");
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

/// The page was written after <https://github.com/etcd-io/etcd/issues/5870>.
#[test]
fn a_histogram_on_one_page_is_quoted_with_its_numbers() {
    let diagnosis = diagnose(&[&fixture("pages/fsync-histogram")]);
    assert_first(&diagnosis, "slow-disk", &["n1"]);
    assert_eq!(
        diagnosis.causes[0].evidence.pro[0].text,
        "n1: 50 % of the fsyncs since the start took over 256 ms"
    );
}

#[test]
fn without_counters_of_messages_a_lost_peer_may_have_been_removed() {
    let diagnosis = diagnose(&[&fixture("pages/leader-sees-dead-peer")]);
    assert_eq!(diagnosis.health, Health::Undecided, "{diagnosis}");
    assert_eq!(with(&diagnosis, Confidence::Possible), ["server-down"]);
}

#[test]
fn saved_metrics_say_that_alarms_were_not_examined() {
    let summary = diagnose(&[&captured("healthy")]).summary();
    let line = summary
        .lines()
        .find(|line| line.starts_with("not examined"));
    assert!(
        line.is_some_and(|line| line.contains("alarms")),
        "{summary}"
    );
}

/// Diagnoses three idle servers, each of which refused a peer in the `second` of its log. n3 is in another cluster.
fn refusals(second: i64) -> Diagnosis {
    let dir = fresh(&format!("refusals{second}"));
    let time = jiff::Timestamp::from_second(1_700_000_000 + second).unwrap();

    for (server, cluster) in [(1, "c1"), (2, "c1"), (3, "c2")] {
        let page = format!(
            "{}etcd_server_id{{server_id=\"a{server}\"}} 1\n",
            etcd(server)
        );
        for second in 0..10 {
            save_page(&dir, &format!("n{server}"), second, &page);
        }

        let line = serde_json::json!({
            "ts": time.to_string(), "msg": "request cluster ID mismatch",
            "local-member-id": format!("a{server}"), "local-member-cluster-id": cluster,
        });
        fs::write(dir.join(format!("n{server}.log")), line.to_string()).unwrap();
    }
    diagnose(&[&dir])
}

#[test]
fn the_logs_show_which_server_is_in_another_cluster() {
    assert_first(&refusals(5), "other-cluster", &["n3"]);
}

#[test]
fn a_line_from_before_the_metrics_is_no_evidence() {
    assert_eq!(refusals(-3600).health, Health::NoFault);
}

/// Returns a line of etcd's log.
fn log_line(second: i64, message: &str) -> String {
    let time = jiff::Timestamp::from_second(1_700_000_000 + second).unwrap();
    serde_json::json!({"ts": time.to_string(), "msg": message}).to_string() + "\n"
}

/// Diagnoses three servers that never elect a leader. In each election, n1 logs a vote from the member `voter`.
fn failed_elections(voter: &str) -> Diagnosis {
    let dir = fresh(&format!("votes-of-{voter}"));
    let mut log = String::new();

    for second in 0..12 {
        for server in 1..=3 {
            let page = format!(
                "etcd_server_has_leader 0\netcd_server_is_leader 0\netcd_server_id{{server_id=\"a{server}\"}} 1\n"
            );
            save_page(&dir, &format!("n{server}"), second, page);
        }
        log += &log_line(
            second.into(),
            &format!("a1 became candidate at term {second}"),
        );
        log += &log_line(
            second.into(),
            &format!("a1 received MsgVoteResp from {voter} at term {second}"),
        );
    }
    fs::write(dir.join("n1.log"), log).unwrap();
    diagnose(&[&dir])
}

#[test]
fn votes_that_arrive_tell_lossy_links_from_a_lost_majority() {
    assert!(named(&failed_elections("a2")).contains(&"bad-links"));
    assert!(!named(&failed_elections("a1")).contains(&"bad-links"));
}

#[test]
fn the_log_of_a_member_without_metrics_is_reported_as_left_out() {
    let dir = follower("unknown-member", true);
    fs::write(
        dir.join("other.log"),
        log_line(5, "ff became leader at term 7"),
    )
    .unwrap();
    let summary = diagnose(&[&dir]).summary();
    assert!(summary.contains("the log of ff was left out"), "{summary}");
}
