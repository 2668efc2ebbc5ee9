//! Diagnoses of synthetic metrics, each with one problem.

use raftlab_lab::diagnose::{Diagnosis, Outcome};
use serde_json::{Value, json};

use super::{diagnose, fresh, lab, named};

const OBSERVED_MS: u64 = 10_000;
const SCRAPE_INTERVAL_MS: u64 = 200;
const SERVERS: [&str; 3] = ["n1", "n2", "n3"];

/// Diagnoses a healthy cluster with leader n1 in term 1, after `change` has modified each sample, or removed it.
fn cluster(name: &str, change: impl Fn(u64, &str, &mut Value)) -> Diagnosis {
    let mut lines = String::new();
    for ms in (0..OBSERVED_MS).step_by(usize::try_from(SCRAPE_INTERVAL_MS).unwrap()) {
        for server in SERVERS {
            let mut sample = healthy(ms, server);
            change(ms, server, &mut sample);
            if sample.is_null() {
                continue;
            }
            if sample["reachable"] == json!(false) {
                sample = json!({"at_us": ms * 1000, "server": server, "reachable": false});
            }
            lines += &sample.to_string();
            lines.push('\n');
        }
    }
    let dir = fresh(name);
    std::fs::write(dir.join("samples.jsonl"), lines).unwrap();
    diagnose(&dir)
}

fn healthy(ms: u64, server: &str) -> Value {
    let peers: Vec<Value> = SERVERS
        .iter()
        .filter(|peer| **peer != server)
        .map(|peer| json!({"server": peer, "heard_ms": 40, "round_trip_us": 500, "lag": 0, "missing": 0, "restarts": 0}))
        .collect();
    let leads = server == "n1";
    json!({
        "at_us": ms * 1000, "server": server, "reachable": true,
        "role": if leads { "leader" } else { "follower" }, "term": 1, "leader": "n1",
        "commit": ms / 10, "applied": ms / 10, "last": ms / 10, "base": 0, "pending": 1, "rejected": 0,
        "fsync_p50_us": 400, "fsync_p99_us": 900, "fsyncs": ms / 10, "fsync_sum_us": ms / 10 * 400,
        "quorum_age_s": if leads { json!(0.05) } else { Value::Null },
        "cpu_seconds": 0.0001 * f64::from(u32::try_from(ms).unwrap()), "config_index": 0, "voters": SERVERS,
        "uptime_ms": 60_000 + ms, "timers_ms": 60_000 + ms, "heartbeat_ms": 100, "election_ms": 1000,
        "pre_vote": true, "check_quorum": true, "handovers": 0, "received": ms / 5, "overflowed": 0, "peers": peers,
    })
}

/// Makes n2 the leader of `term` in a sample of `server`.
fn n2_leads(server: &str, term: u64, sample: &mut Value) {
    sample["role"] = json!(if server == "n2" { "leader" } else { "follower" });
    sample["quorum_age_s"] = if server == "n2" { json!(0.05) } else { Value::Null };
    sample["leader"] = json!("n2");
    sample["term"] = json!(term);
}

fn each_peer(sample: &mut Value, change: impl Fn(&str, &mut Value)) {
    for peer in sample["peers"].as_array_mut().unwrap() {
        let name = peer["server"].as_str().unwrap().to_string();
        change(&name, peer);
    }
}

#[test]
fn a_healthy_cluster_without_events() {
    let diagnosis = cluster("well", |_, _, _| {});
    assert_eq!(diagnosis.outcome, Outcome::Healthy, "{}", diagnosis.text());
    assert!(diagnosis.notes.is_empty());
}

#[test]
fn a_change_of_leader_without_a_visible_reason() {
    let diagnosis = cluster("undecided", |ms, server, sample| {
        if ms >= 5000 {
            n2_leads(server, 2, sample);
        }
    });
    let text = diagnosis.text();
    assert_eq!((diagnosis.outcome, diagnosis.exit()), (Outcome::Undecided, 3), "{text}");
    assert!(text.contains("helpful data") && text.contains("events.jsonl"), "{text}");
    let path = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("diagnose").join("undecided");
    let output = lab(&["diagnose", path.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(3));
}

#[test]
fn lossy_links() {
    let diagnosis = cluster("lossy", |ms, server, sample| {
        if server == "n2" {
            each_peer(sample, |peer, link| link["missing"] = json!(if peer == "n1" { ms / 5 } else { 0 }));
        }
        if ms >= 6000 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["bad-links"], "{}", diagnosis.text());
    assert_eq!(diagnosis.causes[0].argument.servers, ["n1"]);
}

#[test]
fn slow_links() {
    let diagnosis = cluster("late", |ms, server, sample| {
        each_peer(sample, |_, link| link["round_trip_us"] = json!(if ms > 3000 { 1_200_000 } else { 500 }));
        if ms >= 6000 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["bad-links"], "{}", diagnosis.text());
}

#[test]
fn overload() {
    let diagnosis = cluster("overload", |ms, server, sample| {
        if server == "n1" {
            sample["rejected"] = json!(ms);
        }
        if ms >= 6000 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["overload"], "{}", diagnosis.text());
    assert_eq!(diagnosis.causes[0].argument.servers, ["n1"]);
}

#[test]
fn a_short_election_timeout() {
    let diagnosis = cluster("short", |ms, server, sample| {
        (sample["heartbeat_ms"], sample["election_ms"]) = (json!(200), json!(300));
        if ms >= 3000 {
            n2_leads(server, 2, sample);
        }
        if ms >= 6000 {
            (sample["term"], sample["leader"]) = (json!(3), json!("n1"));
            sample["role"] = json!(if server == "n1" { "leader" } else { "follower" });
        }
    });
    assert_eq!(named(&diagnosis), ["short-timeout"], "{}", diagnosis.text());
}

#[test]
fn a_lost_majority() {
    let diagnosis = cluster("lost", |ms, server, sample| {
        if ms < 3000 {
            return;
        }
        if server == "n1" {
            sample["role"] = json!("pre-candidate");
            sample["leader"] = Value::Null;
            sample["quorum_age_s"] = Value::Null;
            each_peer(sample, |_, link| link["heard_ms"] = json!(ms - 3000));
        } else {
            sample["reachable"] = json!(false);
        }
    });
    assert_eq!(named(&diagnosis).first(), Some(&"majority-lost"), "{}", diagnosis.text());
    assert_eq!(diagnosis.causes[0].argument.servers, ["n2", "n3"]);
}

#[test]
fn a_leader_that_never_answers_again() {
    let diagnosis = cluster("died", |ms, server, sample| {
        if ms >= 3000 && server == "n1" {
            sample["reachable"] = json!(false);
        } else if ms >= 4400 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["leader-died"], "{}", diagnosis.text());
}

#[test]
fn a_leader_that_was_paused() {
    let diagnosis = cluster("paused", |ms, server, sample| {
        if (3000..6000).contains(&ms) && server == "n1" {
            sample["reachable"] = json!(false);
        } else if ms >= 4400 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["leader-paused"], "{}", diagnosis.text());
}

#[test]
fn a_pause_of_the_scraper_is_not_a_pause_of_the_leader() {
    let diagnosis = cluster("scraper", |ms, server, sample| {
        if (3000..4400).contains(&ms) {
            *sample = Value::Null;
        } else if ms >= 4400 {
            n2_leads(server, 2, sample);
        }
    });
    assert!(named(&diagnosis).is_empty(), "{}", diagnosis.text());
}

#[test]
fn servers_that_joined_later_are_not_missing_before() {
    let diagnosis = cluster("grown", |ms, server, sample| {
        if (3000..6000).contains(&ms) && server == "n1" {
            sample["reachable"] = json!(false);
        } else if ms >= 4400 {
            n2_leads(server, 2, sample);
        }
        if ms >= 8000 {
            sample["voters"] = json!(["n1", "n2", "n3", "n4", "n5"]);
            sample["config_index"] = json!(800);
        }
    });
    assert_eq!(named(&diagnosis), ["leader-paused"], "{}", diagnosis.text());
}

/// First leader n1 and then leader n2 stop working for 2.6 s, but still answer scrapes and receive messages.
///
/// When a leader continues, it reports an fsync of `sync_ms`. Follower n3 reports one of `follower_ms`.
fn stuck_leaders(name: &str, sync_ms: u64, follower_ms: u64) -> Diagnosis {
    cluster(name, |ms, server, sample| {
        if server == "n3" && follower_ms > 0 {
            let quick = if ms < 1800 { ms.min(400) } else { ms - 1300 } / 10;
            let slow_us = if ms < 1800 { 0 } else { follower_ms * 1000 };
            (sample["fsyncs"], sample["fsync_sum_us"]) = (json!(quick), json!(quick * 400 + slow_us));
        }
        if ms >= 3400 {
            n2_leads(server, 2, sample);
        }
        if ms >= 7400 {
            (sample["term"], sample["leader"]) = (json!(3), json!("n3"));
            sample["role"] = json!(if server == "n3" { "leader" } else { "follower" });
        }
        let Some((from, term)) = [("n1", 2000, 1), ("n2", 6000, 2)]
            .into_iter()
            .find_map(|(leader, from, term)| (leader == server).then_some((from, term)))
        else {
            return;
        };
        let is_stuck = (from..from + 2600).contains(&ms);
        // 100 fsyncs of 0.4 ms per second, and none while the leader is stuck.
        let has_continued = ms >= from + 2600;
        let quick = if has_continued { (ms - 2500) / 10 } else { ms.min(from) / 10 };
        let slow_us = if has_continued { sync_ms * 1000 } else { 0 };
        (sample["fsyncs"], sample["fsync_sum_us"]) = (json!(quick), json!(quick * 400 + slow_us));
        if is_stuck {
            (sample["role"], sample["term"], sample["leader"]) =
                (json!("leader"), json!(term), json!(server));
            (sample["commit"], sample["last"]) = (json!(from / 10), json!(from / 10));
            sample["quorum_age_s"] = json!(0.001 * f64::from(u32::try_from(ms - from).unwrap()));
        }
    })
}

#[test]
fn one_long_fsync_among_many_fast_ones_is_a_slow_disk() {
    let diagnosis = stuck_leaders("follows", 2500, 0);
    assert_eq!(named(&diagnosis), ["slow-disk-of-leader"], "{}", diagnosis.text());
    assert_eq!(diagnosis.causes[0].argument.servers, ["n1", "n2"]);
}

#[test]
fn a_slow_disk_of_a_follower_rules_out_slow_disks_of_leaders_only() {
    let diagnosis = stuck_leaders("follower-too", 2500, 1500);
    assert!(!named(&diagnosis).contains(&"slow-disk-of-leader"), "{}", diagnosis.text());
    assert!(diagnosis.text().contains("disks of n1, n2, n3 were slow, not only those of leaders"));
}

/// Leader n1 does not answer for 1.4 s, and n2 is elected. The servers in `slow` report slow fsyncs, but not their
/// number, as in recorded runs on etcd.
fn uncounted_fsyncs(name: &str, slow: &[&str]) -> Diagnosis {
    cluster(name, |ms, server, sample| {
        (sample["fsyncs"], sample["fsync_sum_us"]) = (Value::Null, Value::Null);
        if ms >= 3000 && slow.contains(&server) {
            sample["fsync_p99_us"] = json!(2_048_000);
        }
        if (4000..5400).contains(&ms) && server == "n1" {
            sample["reachable"] = json!(false);
        } else if ms >= 5000 {
            n2_leads(server, 2, sample);
        }
    })
}

#[test]
fn slow_fsyncs_without_their_number() {
    let diagnosis = uncounted_fsyncs("uncounted", &["n1"]);
    assert_eq!(named(&diagnosis), ["slow-disk"], "{}", diagnosis.text());
    let diagnosis = uncounted_fsyncs("uncounted-all", &["n1", "n2", "n3"]);
    assert_eq!(named(&diagnosis), ["slow-shared-storage"], "{}", diagnosis.text());
}

#[test]
fn a_disk_that_slows_every_write_without_an_election() {
    let slow = |_: u64, server: &str, sample: &mut Value| {
        if server == "n1" {
            sample["fsync_p50_us"] = json!(80_000);
        }
    };
    let _ = cluster("steady", slow);
    let dir = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("diagnose").join("steady");
    let load: Vec<String> = (1..=10)
        .map(|second| {
            json!({"at_us": second * 1_000_000, "done": 9, "failed": 0, "unknown": 0, "p50_us": 200_000})
                .to_string()
        })
        .collect();
    std::fs::write(dir.join("load.jsonl"), load.join("\n") + "\n").unwrap();
    let diagnosis = diagnose(&dir);
    assert_eq!(named(&diagnosis), ["slow-disk"], "{}", diagnosis.text());
}

#[test]
fn a_frozen_core_without_a_long_fsync_is_not_a_slow_disk() {
    let diagnosis = stuck_leaders("frozen", 0, 0);
    assert_eq!(named(&diagnosis), ["leader-paused"], "{}", diagnosis.text());
    assert_eq!(diagnosis.causes[0].argument.servers, ["n1", "n2"]);
}

#[test]
fn a_pause_during_an_fsync_is_not_a_slow_disk() {
    let diagnosis = cluster("paused-in-a-sync", |ms, server, sample| {
        if (3000..6000).contains(&ms) && server == "n1" {
            sample["reachable"] = json!(false);
        } else if ms >= 4400 {
            n2_leads(server, 2, sample);
        }
        if ms >= 6000 && server == "n1" {
            let quick = (ms - 2800) / 10;
            (sample["fsyncs"], sample["fsync_sum_us"]) = (json!(quick), json!(quick * 400 + 3_000_000));
        }
    });
    assert_eq!(named(&diagnosis), ["leader-paused"], "{}", diagnosis.text());
}

/// Leader n1 is removed after 3 s, and n2 is elected 1.4 s later. Clients finish `done` operations in the fourth
/// second.
fn removed(name: &str, done: u64) -> Diagnosis {
    let _ = cluster(name, |ms, server, sample| {
        if ms < 3000 {
            return;
        }
        sample["voters"] = json!(["n2", "n3"]);
        (sample["config_index"], sample["role"]) = (json!(300), json!("follower"));
        sample["quorum_age_s"] = Value::Null;
        if ms >= 4400 {
            n2_leads(server, 2, sample);
        }
    });
    let dir = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("diagnose").join(name);
    let mut load = String::new();
    for second in 1..=10 {
        let done = if second == 4 { done } else { 100 };
        load += &json!({"at_us": second * 1_000_000, "done": done, "failed": 0, "unknown": 0}).to_string();
        load.push('\n');
    }
    std::fs::write(dir.join("load.jsonl"), load).unwrap();
    diagnose(&dir)
}

#[test]
fn a_removed_leader_is_a_cause_only_if_clients_had_to_wait() {
    let diagnosis = removed("removed", 0);
    assert_eq!(named(&diagnosis), ["leader-removed"], "{}", diagnosis.text());
    assert_eq!(diagnosis.causes[0].argument.servers, ["n1"]);
    let diagnosis = removed("removed-quietly", 20);
    assert_eq!(diagnosis.outcome, Outcome::Healthy, "{}", diagnosis.text());
    let expected = "leader n1 was removed; n2 was elected 1.40 s later";
    assert!(diagnosis.notes.iter().any(|note| note.starts_with(expected)), "{}", diagnosis.text());
}

#[test]
fn a_stopped_follower() {
    let diagnosis = cluster("down", |ms, server, sample| {
        if ms >= 3000 && server == "n3" {
            sample["reachable"] = json!(false);
        }
    });
    assert_eq!(named(&diagnosis), ["server-down"], "{}", diagnosis.text());
    assert_eq!(diagnosis.causes[0].argument.servers, ["n3"]);
}

#[test]
fn an_isolated_follower() {
    let diagnosis = cluster("cut", |ms, server, sample| {
        let age = json!(40 + ms.saturating_sub(3000));
        each_peer(sample, |peer, link| {
            if server == "n3" || peer == "n3" {
                link["heard_ms"] = age.clone();
            }
        });
        if server == "n3" && ms > 4000 {
            sample["role"] = json!("pre-candidate");
        }
    });
    assert_eq!(named(&diagnosis), ["server-cut-off"], "{}", diagnosis.text());
    assert_eq!(diagnosis.causes[0].argument.servers, ["n3"]);
}

#[test]
fn a_clock_at_half_speed() {
    let diagnosis = cluster("clock", |ms, server, sample| {
        if server == "n2" {
            sample["timers_ms"] = json!(60_000 + ms / 2);
        }
    });
    assert_eq!(named(&diagnosis), ["wrong-clock"], "{}", diagnosis.text());
    assert!(
        diagnosis.text().contains("n2: the clock ran at 50 % of its correct speed"),
        "{}",
        diagnosis.text()
    );
}

#[test]
fn a_disk_that_is_still_stalled() {
    let diagnosis = cluster("stalled", |ms, server, sample| {
        if server == "n1" && ms >= 3000 {
            (sample["fsyncs"], sample["fsync_sum_us"]) = (json!(300), json!(300 * 400));
        }
        if ms >= 5000 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["stalled-disk"], "{}", diagnosis.text());
}

#[test]
fn different_voters_at_the_same_index() {
    let diagnosis = cluster("voters", |_, server, sample| {
        if server == "n3" {
            sample["voters"] = json!(["n1", "n2", "n3", "n4", "n5"]);
        }
    });
    assert_eq!(named(&diagnosis).first(), Some(&"membership-bypassed"), "{}", diagnosis.text());
    // An uncommitted configuration may differ.
    let diagnosis = cluster("uncommitted", |ms, server, sample| {
        sample["config_index"] = json!(ms / 10 + 1);
        if server == "n3" {
            sample["voters"] = json!(["n1", "n2", "n3", "n4"]);
        }
    });
    assert_eq!(diagnosis.outcome, Outcome::Healthy, "{}", diagnosis.text());
}

#[test]
fn servers_that_start_as_followers_and_never_have_a_leader() {
    let diagnosis = cluster("never-led", |ms, _, sample| {
        sample["role"] = json!(if ms < 1500 { "follower" } else { "pre-candidate" });
        (sample["leader"], sample["leader_changes"]) = (Value::Null, json!(0));
    });
    assert!(diagnosis.text().contains("there was never a leader"), "{}", diagnosis.text());
}
