//! Diagnoses of synthetic metrics, each with one problem.

use raftlab_diagnose::{Diagnosis, Health, Input};
use serde_json::{Value, json};

use super::{assert_golden, named};

const OBSERVED_MS: u64 = 10_000;
const SCRAPE_INTERVAL_MS: u64 = 200;
const SERVERS: [&str; 3] = ["n1", "n2", "n3"];

/// Diagnoses a healthy cluster with leader n1 in term 1, after `change` has modified each sample, or removed it.
fn cluster(change: impl Fn(u64, &str, &mut Value)) -> Diagnosis {
    with_load(&[], change)
}

/// Diagnoses such a cluster with these results of its clients.
fn with_load(load: &[Value], change: impl Fn(u64, &str, &mut Value)) -> Diagnosis {
    let mut samples = Vec::new();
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
            samples.push(sample);
        }
    }
    let monitoring =
        serde_json::from_value(json!({"samples": samples, "events": [], "load": load})).unwrap();
    Diagnosis::of(Input::recorded(monitoring).unwrap())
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
    sample["quorum_age_s"] = if server == "n2" {
        json!(0.05)
    } else {
        Value::Null
    };
    sample["leader"] = json!("n2");
    sample["term"] = json!(term);
}

/// Sets the counters of a disk that has done this many fsyncs of 0.4 ms, and has spent `slow_us` more on a slow one.
fn set_fsyncs(sample: &mut Value, count: u64, slow_us: u64) {
    sample["fsyncs"] = json!(count);
    sample["fsync_sum_us"] = json!(count * 400 + slow_us);
}

fn each_peer(sample: &mut Value, change: impl Fn(&str, &mut Value)) {
    for peer in sample["peers"].as_array_mut().unwrap() {
        let name = peer["server"].as_str().unwrap().to_string();
        change(&name, peer);
    }
}

#[test]
fn a_healthy_cluster_without_events() {
    let diagnosis = cluster(|_, _, _| {});
    assert_eq!(diagnosis.health, Health::Healthy, "{diagnosis}");
    assert!(diagnosis.notes.is_empty());
}

#[test]
fn a_change_of_leader_without_a_visible_reason() {
    let diagnosis = cluster(|ms, server, sample| {
        if ms >= 5000 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(diagnosis.health, Health::Undecided, "{diagnosis}");
    assert_golden(&diagnosis, "undecided");
}

#[test]
fn lossy_links() {
    let diagnosis = cluster(|ms, server, sample| {
        if server == "n2" {
            each_peer(sample, |peer, link| {
                link["missing"] = json!(if peer == "n1" { ms / 5 } else { 0 });
            });
        }
        if ms >= 6000 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["bad-links"], "{diagnosis}");
    assert_eq!(diagnosis.causes[0].evidence.servers, ["n1"]);
}

#[test]
fn slow_links() {
    let diagnosis = cluster(|ms, server, sample| {
        each_peer(sample, |_, link| {
            link["round_trip_us"] = json!(if ms > 3000 { 1_200_000 } else { 500 });
        });
        if ms >= 6000 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["bad-links"], "{diagnosis}");
}

#[test]
fn overload() {
    let diagnosis = cluster(|ms, server, sample| {
        if server == "n1" {
            sample["rejected"] = json!(ms);
        }
        if ms >= 6000 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["overload"], "{diagnosis}");
    assert_eq!(diagnosis.causes[0].evidence.servers, ["n1"]);
}

#[test]
fn a_short_election_timeout() {
    let diagnosis = cluster(|ms, server, sample| {
        sample["heartbeat_ms"] = json!(200);
        sample["election_ms"] = json!(300);
        if ms >= 3000 {
            n2_leads(server, 2, sample);
        }
        if ms >= 6000 {
            sample["term"] = json!(3);
            sample["leader"] = json!("n1");
            sample["role"] = json!(if server == "n1" { "leader" } else { "follower" });
        }
    });
    assert_eq!(named(&diagnosis), ["short-timeout"], "{diagnosis}");
}

#[test]
fn a_lost_majority() {
    let diagnosis = cluster(|ms, server, sample| {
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
    assert_eq!(
        named(&diagnosis).first(),
        Some(&"majority-lost"),
        "{diagnosis}"
    );
    assert_eq!(diagnosis.causes[0].evidence.servers, ["n2", "n3"]);
}

#[test]
fn a_leader_that_never_answers_again() {
    let diagnosis = cluster(|ms, server, sample| {
        if ms >= 3000 && server == "n1" {
            sample["reachable"] = json!(false);
        } else if ms >= 4400 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["leader-died"], "{diagnosis}");
}

#[test]
fn a_leader_that_was_paused() {
    let diagnosis = cluster(|ms, server, sample| {
        if (3000..6000).contains(&ms) && server == "n1" {
            sample["reachable"] = json!(false);
        } else if ms >= 4400 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["leader-paused"], "{diagnosis}");
}

#[test]
fn a_pause_of_the_scraper_is_not_a_pause_of_the_leader() {
    let diagnosis = cluster(|ms, server, sample| {
        if (3000..4400).contains(&ms) {
            *sample = Value::Null;
        } else if ms >= 4400 {
            n2_leads(server, 2, sample);
        }
    });
    assert!(named(&diagnosis).is_empty(), "{diagnosis}");
}

#[test]
fn servers_that_joined_later_are_not_missing_before() {
    let diagnosis = cluster(|ms, server, sample| {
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
    assert_eq!(named(&diagnosis), ["leader-paused"], "{diagnosis}");
}

/// First leader n1 and then leader n2 stop working for 2.6 s, but still answer scrapes and receive messages.
///
/// When a leader continues, it reports an fsync of `sync_ms`. Follower n3 reports one of `follower_ms`.
fn stuck_leaders(sync_ms: u64, follower_ms: u64) -> Diagnosis {
    cluster(|ms, server, sample| {
        if server == "n3" && follower_ms > 0 {
            let quick = if ms < 1800 { ms.min(400) } else { ms - 1300 } / 10;
            let slow_us = if ms < 1800 { 0 } else { follower_ms * 1000 };
            set_fsyncs(sample, quick, slow_us);
        }
        if ms >= 3400 {
            n2_leads(server, 2, sample);
        }
        if ms >= 7400 {
            sample["term"] = json!(3);
            sample["leader"] = json!("n3");
            sample["role"] = json!(if server == "n3" { "leader" } else { "follower" });
        }

        let (from, term) = match server {
            "n1" => (2000, 1),
            "n2" => (6000, 2),
            _ => return,
        };
        let is_stuck = (from..from + 2600).contains(&ms);
        // 100 fsyncs of 0.4 ms per second, and none while the leader is stuck.
        let has_continued = ms >= from + 2600;
        let quick = if has_continued {
            (ms - 2500) / 10
        } else {
            ms.min(from) / 10
        };
        let slow_us = if has_continued { sync_ms * 1000 } else { 0 };
        set_fsyncs(sample, quick, slow_us);
        if is_stuck {
            sample["role"] = json!("leader");
            sample["term"] = json!(term);
            sample["leader"] = json!(server);
            sample["commit"] = json!(from / 10);
            sample["last"] = json!(from / 10);
            sample["quorum_age_s"] = json!(0.001 * f64::from(u32::try_from(ms - from).unwrap()));
        }
    })
}

#[test]
fn one_long_fsync_among_many_fast_ones_is_a_slow_disk() {
    let diagnosis = stuck_leaders(2500, 0);
    assert_eq!(named(&diagnosis), ["slow-disk-of-leader"], "{diagnosis}");
    assert_eq!(diagnosis.causes[0].evidence.servers, ["n1", "n2"]);
}

#[test]
fn a_slow_disk_of_a_follower_rules_out_slow_disks_of_leaders_only() {
    let diagnosis = stuck_leaders(2500, 1500);
    assert!(
        !named(&diagnosis).contains(&"slow-disk-of-leader"),
        "{diagnosis}"
    );
    assert!(
        diagnosis
            .to_string()
            .contains("disks of n1, n2, n3 were slow, not only those of leaders")
    );
}

/// Leader n1 does not answer for 1.4 s, and n2 is elected. The servers in `slow` report slow fsyncs, but not their
/// number, as in recorded runs on etcd.
fn uncounted_fsyncs(slow: &[&str]) -> Diagnosis {
    cluster(|ms, server, sample| {
        sample["fsyncs"] = Value::Null;
        sample["fsync_sum_us"] = Value::Null;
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
    let diagnosis = uncounted_fsyncs(&["n1"]);
    assert_eq!(named(&diagnosis), ["slow-disk"], "{diagnosis}");
    let diagnosis = uncounted_fsyncs(&["n1", "n2", "n3"]);
    assert_eq!(named(&diagnosis), ["slow-shared-storage"], "{diagnosis}");
}

#[test]
fn a_disk_that_slows_every_write_without_an_election() {
    let slow = |_: u64, server: &str, sample: &mut Value| {
        if server == "n1" {
            sample["fsync_p50_us"] = json!(80_000);
        }
    };
    let second = |number: u64| json!({"at_us": number * 1_000_000, "done": 9, "failed": 0, "unknown": 0, "p50_us": 200_000});
    let diagnosis = with_load(&(1..=10).map(second).collect::<Vec<_>>(), slow);
    assert_eq!(named(&diagnosis), ["slow-disk"], "{diagnosis}");
}

#[test]
fn a_frozen_core_without_a_long_fsync_is_not_a_slow_disk() {
    let diagnosis = stuck_leaders(0, 0);
    assert_eq!(named(&diagnosis), ["leader-paused"], "{diagnosis}");
    assert_eq!(diagnosis.causes[0].evidence.servers, ["n1", "n2"]);
}

#[test]
fn a_pause_during_an_fsync_is_not_a_slow_disk() {
    let diagnosis = cluster(|ms, server, sample| {
        if (3000..6000).contains(&ms) && server == "n1" {
            sample["reachable"] = json!(false);
        } else if ms >= 4400 {
            n2_leads(server, 2, sample);
        }
        if ms >= 6000 && server == "n1" {
            let quick = (ms - 2800) / 10;
            set_fsyncs(sample, quick, 3_000_000);
        }
    });
    assert_eq!(named(&diagnosis), ["leader-paused"], "{diagnosis}");
}

/// Leader n1 is removed after 3 s, and n2 is elected 1.4 s later. Clients finish `done` operations in the fourth
/// second.
fn removed(done: u64) -> Diagnosis {
    let second = |number: u64| json!({"at_us": number * 1_000_000, "done": if number == 4 { done } else { 100 }, "failed": 0, "unknown": 0});
    with_load(
        &(1..=10).map(second).collect::<Vec<_>>(),
        |ms, server, sample| {
            if ms < 3000 {
                return;
            }
            sample["voters"] = json!(["n2", "n3"]);
            sample["config_index"] = json!(300);
            sample["role"] = json!("follower");
            sample["quorum_age_s"] = Value::Null;
            if ms >= 4400 {
                n2_leads(server, 2, sample);
            }
        },
    )
}

#[test]
fn a_removed_leader_is_a_cause_only_if_clients_had_to_wait() {
    let diagnosis = removed(0);
    assert_eq!(named(&diagnosis), ["leader-removed"], "{diagnosis}");
    assert_eq!(diagnosis.causes[0].evidence.servers, ["n1"]);
    let diagnosis = removed(20);
    assert_eq!(diagnosis.health, Health::Healthy, "{diagnosis}");
    assert_golden(&diagnosis, "removed-leader");
}

#[test]
fn a_stopped_follower() {
    let diagnosis = cluster(|ms, server, sample| {
        if ms >= 3000 && server == "n3" {
            sample["reachable"] = json!(false);
        }
    });
    assert_eq!(named(&diagnosis), ["server-down"], "{diagnosis}");
    assert_eq!(diagnosis.causes[0].evidence.servers, ["n3"]);
}

#[test]
fn an_isolated_follower() {
    let diagnosis = cluster(|ms, server, sample| {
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
    assert_eq!(named(&diagnosis), ["server-cut-off"], "{diagnosis}");
    assert_eq!(diagnosis.causes[0].evidence.servers, ["n3"]);
}

#[test]
fn a_clock_at_half_speed() {
    let diagnosis = cluster(|ms, server, sample| {
        if server == "n2" {
            sample["timers_ms"] = json!(60_000 + ms / 2);
        }
    });
    assert_eq!(named(&diagnosis), ["wrong-clock"], "{diagnosis}");
    assert!(
        diagnosis
            .to_string()
            .contains("n2: the clock ran at 50 % of its correct speed"),
        "{}",
        diagnosis.to_string()
    );
}

#[test]
fn a_disk_that_is_still_stalled() {
    let diagnosis = cluster(|ms, server, sample| {
        if server == "n1" && ms >= 3000 {
            set_fsyncs(sample, 300, 0);
        }
        if ms >= 5000 {
            n2_leads(server, 2, sample);
        }
    });
    assert_eq!(named(&diagnosis), ["stalled-disk"], "{diagnosis}");
}

#[test]
fn different_voters_at_the_same_index() {
    let diagnosis = cluster(|_, server, sample| {
        if server == "n3" {
            sample["voters"] = json!(["n1", "n2", "n3", "n4", "n5"]);
        }
    });
    assert_eq!(
        named(&diagnosis).first(),
        Some(&"membership-bypassed"),
        "{diagnosis}"
    );
    // An uncommitted configuration may differ.
    let diagnosis = cluster(|ms, server, sample| {
        sample["config_index"] = json!(ms / 10 + 1);
        if server == "n3" {
            sample["voters"] = json!(["n1", "n2", "n3", "n4"]);
        }
    });
    assert_eq!(diagnosis.health, Health::Healthy, "{diagnosis}");
}

#[test]
fn servers_that_start_as_followers_and_never_have_a_leader() {
    let diagnosis = cluster(|ms, _, sample| {
        sample["role"] = json!(if ms < 1500 {
            "follower"
        } else {
            "pre-candidate"
        });
        sample["leader"] = Value::Null;
        sample["leader_changes"] = json!(0);
    });
    assert!(
        diagnosis
            .to_string()
            .contains("no leader in all of the observed time"),
        "{diagnosis}"
    );
}

#[test]
fn candidates_are_not_isolated_while_their_leader_is_paused() {
    // Like those of hashicorp/raft, these servers do not say when they last heard from each other. Their first elections fail.
    let diagnosis = cluster(|ms, server, sample| {
        sample["peers"] = Value::Null;
        sample["voters"] = Value::Null;
        match (server, ms) {
            ("n1", 1000..7000) => sample["reachable"] = json!(false),
            ("n2" | "n3", 2000..7400) => {
                sample["role"] = json!("candidate");
                sample["leader"] = Value::Null;
            }
            (_, 7400..) => n2_leads(server, 5, sample),
            _ => {}
        }
    });
    assert_eq!(named(&diagnosis), ["leader-paused"], "{diagnosis}");
    assert!(
        !diagnosis.to_string().contains("was isolated"),
        "{diagnosis}"
    );
}
