//! Diagnoses of etcd and hashicorp/raft.
//!
//! The files in `etcd/` were captured from clusters of etcd 3.4 and 3.5, each with the fault that its directory is named
//! after.

use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead, BufReader, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use raftlab_lab::diagnose::causes::{CAUSES, ELSEWHERE};

use super::{fresh, lab};

fn captured(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/diagnose/etcd").join(name)
}

/// Runs `lab diagnose` with these files. Returns its exit code, and what it prints.
fn diagnose(files: &[&Path], format: &str) -> (Option<i32>, String) {
    let mut args = vec!["diagnose", "-w", format, "--for", "1s"];
    args.extend(files.iter().map(|file| file.to_str().expect("UTF-8")));
    let output = lab(&args);
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&text).into_owned())
}

#[test]
fn captured_incidents() {
    for (name, expected) in [
        ("paused", "leader-paused at n3 (almost certain)"),
        ("rejoin", "rejoin-disruptive at n2 (almost certain)"),
        ("mismatch", "other-cluster at n3 (almost certain)"),
        ("behind", "follower-behind at n1 (likely)"),
        ("slow-disk", "slow-disk at n3 (likely)"),
        ("healthy", "the cluster is healthy"),
    ] {
        let (exit, text) = diagnose(&[&captured(name)], "simple");
        assert_eq!(exit, Some(0), "{text}");
        assert!(text.starts_with(expected), "{name}: {text}");
    }
}

#[test]
fn a_log_that_blames_the_disk_for_a_pause_is_contradicted() {
    let (_, text) = diagnose(&[&captured("paused")], "json");
    let document: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    let note = document["notes"][0].as_str().expect("a note");
    assert!(note.contains("the log blames a slow disk") && note.contains("That is wrong"), "{note}");
    let next = document["causes"][0]["next"].as_array().expect("steps");
    assert_eq!(next.last(), Some(&"vmstat 1 5".into()));
}

#[test]
fn metrics_or_logs_alone() {
    let (_, text) = diagnose(&[&captured("paused/metrics.json")], "simple");
    assert!(text.starts_with("leader-paused at n3"), "{text}");
    let logs = ["n1", "n2", "n3"].map(|server| captured(&format!("mismatch/{server}.json")));
    let (_, text) = diagnose(&logs.each_ref().map(PathBuf::as_path), "simple");
    assert!(text.starts_with("other-cluster at n3"), "{text}");
    // Logs without a problem do not prove that there is none.
    let dir = fresh("quiet");
    let log = dir.join("n1.log");
    fs::write(&log, "raft2026/01/31 12:00:00 INFO: 8e9e05c52164694d became follower at term 2\n").unwrap();
    let (exit, text) = diagnose(&[&log], "simple");
    assert_eq!(exit, Some(3), "{text}");
    assert!(text.contains("no problem is visible, but metrics are missing"), "{text}");
}

#[test]
fn missing_metrics_rule_nothing_out() {
    let logs = ["n1", "n2", "n3"].map(|server| captured(&format!("mismatch/{server}.json")));
    let (_, text) = diagnose(&logs.each_ref().map(PathBuf::as_path), "json");
    let document: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    let names = |list: &str| {
        let list = document[list].as_array().expect("a list").iter();
        list.map(|own| own["cause"].as_str().expect("a name")).collect::<Vec<_>>()
    };
    assert!(names("ruled_out").is_empty(), "{text}");
    for cause in ["leader-died", "leader-paused", "slow-disk", "stalled-disk", "majority-lost", "overload"] {
        assert!(names("not_known").contains(&cause), "{cause}: {text}");
    }
    let (_, text) = diagnose(&logs.each_ref().map(PathBuf::as_path), "table");
    assert!(text.contains("metrics would show it") && !text.contains("0 µs"), "{text}");
}

/// Writes ten pages of metrics of follower n1, one per second.
fn follower(name: &str, has_leader: bool) -> PathBuf {
    let (dir, has) = (fresh(name), u8::from(has_leader));
    let page = format!(
        "etcd_network_active_peers{{Local=\"a1\",Remote=\"b2\"}} {has}\n\
         etcd_network_active_peers{{Local=\"a1\",Remote=\"c3\"}} {has}\n\
         etcd_server_has_leader {has}\netcd_server_id{{server_id=\"a1\"}} 1\netcd_server_is_leader 0\n"
    );
    for second in 0..10 {
        fs::write(dir.join(format!("n1-{}.prom", 1_700_000_000 + second)), &page).unwrap();
    }
    dir
}

#[test]
fn a_majority_that_was_lost_before_the_first_scrape() {
    let dir = follower("lost-before", false);
    let (_, text) = diagnose(&[&dir], "simple");
    assert!(text.starts_with("majority-lost at b2 c3 "), "{text}");
    for second in 0..10 {
        for server in ["n2", "n3"] {
            fs::write(dir.join(format!("{server}-{}.prom", 1_700_000_000 + second)), "").unwrap();
        }
    }
    let (_, text) = diagnose(&[&dir], "simple");
    assert!(text.starts_with("majority-lost at n2 n3 "), "{text}");
}

#[test]
fn a_follower_alone() {
    let (exit, text) = diagnose(&[&follower("alone", true)], "table");
    assert_eq!(exit, Some(3), "{text}");
    assert!(text.contains("no problem is visible, but the leader's metrics are missing"), "{text}");
    assert!(!text.contains("never a leader"), "{text}");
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
        fs::write(dir.join(format!("n1-{}.prom", 1_700_000_000 + second)), page).unwrap();
    }
    let (exit, text) = diagnose(&[&dir], "table");
    assert_eq!(exit, Some(3), "{text}");
    assert!(text.contains("overload · possible") && text.contains("bad-links · possible"), "{text}");
}

/// Diagnoses twelve pages of each of three servers. `page` gets the number of the server, and the second.
fn scraped(name: &str, page: impl Fn(u32, u32) -> String) -> String {
    let dir = fresh(name);
    for (server, second) in (1..=3).flat_map(|server| (0..12).map(move |second| (server, second))) {
        fs::write(dir.join(format!("n{server}-{}.prom", 1_700_000_000 + second)), page(server, second))
            .unwrap();
    }
    diagnose(&[&dir], "simple").1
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
    let text = scraped("paused-in-fsync", |server, second| {
        let (name, sum) =
            ("etcd_disk_wal_fsync_duration_seconds", if server == 2 && second > 3 { 4 } else { 0 });
        let is_paused = server == 2 && (4..8).contains(&second);
        if is_paused {
            String::new()
        } else {
            format!("{}{name}_count {second}\n{name}_sum {sum}\n", etcd(server))
        }
    });
    assert!(text.starts_with("server-paused at n2"), "{text}");
}

#[test]
fn a_pause_between_two_scrapes_shows_in_the_log() {
    for (late, expected) in [("17.8s", "leader-paused at n1"), ("17.8ms", "undecided")] {
        let dir = fresh("pause-in-log");
        let old = format!(
            "raft2026/01/31 12:00:00 INFO: a1 became leader at term 2\n\
             2026-01-31 12:00:48.1 W | etcdserver: failed to send out heartbeat on time \
             (exceeded the 100ms timeout for {late}, to b2)\n\
             raft2026/01/31 12:00:48 INFO: a1 became follower at term 3\n"
        );
        fs::write(dir.join("n1.log"), old).unwrap();
        fs::write(dir.join("n2.log"), "raft2026/01/31 12:00:31 INFO: b2 became leader at term 3\n").unwrap();
        let (_, text) = diagnose(&[&dir], "simple");
        assert!(text.starts_with(expected), "{text}");
    }
}

#[test]
fn a_pause_between_two_scrapes_shows_in_late_heartbeats() {
    let name = "etcd_disk_wal_fsync_duration_seconds";
    let fast = &*format!("{name}_bucket{{le=\"0.128\"}} 9\n{name}_count 9\n");
    // Without data about the disk, a slow one could be the reason.
    for (late, disk, expected) in
        [(2, fast, "leader-paused at n1"), (0, fast, "undecided"), (2, "", "undecided")]
    {
        let dir = fresh("pause-in-counter");
        for (server, second) in [(1, 0), (2, 0), (1, 15), (2, 15)] {
            let late = if (server, second) == (1, 15) { late } else { 0 };
            let role = etcd(if (server == 1) == (second == 0) { 1 } else { 2 });
            let page = format!("{role}{disk}etcd_server_heartbeat_send_failures_total {late}\n");
            fs::write(dir.join(format!("n{server}-{}.prom", 1_700_000_000 + second)), page).unwrap();
        }
        let (_, text) = diagnose(&[&dir], "simple");
        assert!(text.starts_with(expected), "{text}");
    }
}

#[test]
fn one_page_does_not_show_health() {
    let dir = fresh("one-page");
    fs::write(dir.join("metrics.prom"), etcd(1)).unwrap();
    // A quiet server logs nothing.
    fs::write(dir.join("n2.log"), "").unwrap();
    let (exit, text) = diagnose(&[&dir], "simple");
    assert_eq!(exit, Some(3), "{text}");
    assert!(text.contains("no problem is visible, but metrics of a second moment"), "{text}");
}

#[test]
fn logs_as_journalctl_prints_them() {
    let line = "2026-01-31 12:00:00.1 E | rafthttp: request cluster ID mismatch (got a1 want b2)";
    let short = format!("Jan 31 12:00:00 db7 etcd[12]: {line}\n");
    for log in [short, format!("__CURSOR=s=1\n_HOSTNAME=db7\nMESSAGE={line}\n\n")] {
        let file = fresh("journalctl").join("journal.txt");
        fs::write(&file, log).unwrap();
        let (_, text) = diagnose(&[&file], "table");
        assert!(text.contains("DIAGNOSIS other-cluster"), "{text}");
    }
}

#[test]
fn single_slow_fsyncs_among_many_are_not_a_slow_disk() {
    let text = scraped("outliers", |server, second| {
        let name = "etcd_disk_wal_fsync_duration_seconds";
        let (fast, all, sum) = (second * 39, second * 40, f64::from(second) * 0.4);
        format!(
            "{}{name}_bucket{{le=\"0.128\"}} {fast}\n{name}_count {all}\n{name}_sum {sum}\n",
            etcd(server)
        )
    });
    assert!(text.starts_with("the cluster is healthy"), "{text}");
}

#[test]
fn slow_requests_of_idle_servers_are_not_overload() {
    let text = scraped("idle-and-slow", |server, second| {
        let (late, commit) = (second.saturating_sub(4), 50 * second.min(4) + second);
        format!(
            "{}etcd_server_slow_apply_total {late}\netcd_server_proposals_pending {late}\n\
             etcd_server_proposals_committed_total {commit}\n",
            etcd(server)
        )
    });
    assert!(text.starts_with("bad-links"), "{text}");
}

#[test]
fn the_slow_disk_of_a_follower_under_every_prefix() {
    for program in ["consul", "nomad", "vault"] {
        let text = scraped("prefixes", |server, second| {
            let log = if server == 1 { "leader_lastContact" } else { "rpc_appendEntries_storeLogs" };
            let sum = second * if server == 3 { 400 } else { 1 };
            format!(
                "{program}_raft_{log}_count {second}\n{program}_raft_{log}_sum {sum}\n{program}_rpc_raft_handoff 1\n"
            )
        });
        assert!(text.starts_with("slow-disk at n3"), "{program}: {text}");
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
    for (ms, expected) in [(1, "the cluster is healthy"), (300, "slow-disk at n1")] {
        let dir = fresh("consul");
        for second in 0..10 {
            for server in ["n1", "n2", "n3"] {
                let path = dir.join(format!("{server}-{}.prom", 1_700_000_000 + second));
                fs::write(path, consul(server == "n1", 100 + second * 3, ms)).unwrap();
            }
        }
        let (_, text) = diagnose(&[&dir], "simple");
        assert!(text.starts_with(expected), "{text}");
    }
}

#[test]
fn damaged_files_are_errors() {
    let dir = fresh("damaged");
    let page = "etcd_server_has_leader 1\netcd_server_is_leader 1\n";
    let range = "{\"status\":\"success\",\"data\":{\"resultType\":\"matrix\",\n\"result\":[{\"metr";
    let computed = "{\"status\":\"success\",\"data\":{\"result\":[{\"metric\":{},\"values\":[[1,\"1\"]]}]}}";
    for (name, text, expected) in [
        ("n1.prom", &page[..40], "n1.prom:2: truncated"),
        ("range.json", range, "range.json:2: not a complete answer"),
        ("rate.json", computed, "rate.json: a series without __name__"),
        ("notes.txt", "Buy milk.\n", "notes.txt: neither metrics"),
    ] {
        let path = dir.join(name);
        fs::write(&path, text).unwrap();
        let (exit, message) = diagnose(&[&path], "simple");
        assert_eq!(exit, Some(65), "{message}");
        assert!(message.contains(expected), "{message}");
    }
}

/// Starts a web server with this page at a path, and returns its address. Other paths do not exist.
fn serve(pages: &'static [(&str, &str)]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
            while let Some(request) = lines.next() {
                let page = pages.iter().find(|(path, _)| request.contains(path));
                let (status, page) = page.map_or(("404 Not Found", ""), |(_, page)| ("200 OK", page));
                let _ = lines.find(String::is_empty);
                let response = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{page}", page.len());
                let _ = (&stream).write_all(response.as_bytes());
            }
        }
    });
    address
}

#[test]
fn a_running_prometheus_server() {
    let range = include_str!("etcd/slow-disk/metrics.json");
    let one = "{\"status\":\"success\",\"data\":{\"resultType\":\"scalar\",\"result\":[1,\"1\"]}}";
    let pages = vec![("/api/v1/query?query=1", one), ("/api/v1/query_range?", range)];
    let address = format!("http://{}", serve(pages.leak()));
    let (_, text) = diagnose(&[Path::new(&address)], "simple");
    assert!(text.starts_with("slow-disk at n3"), "{text}");
}

#[test]
fn a_running_server() {
    let address = serve(&[(" /metrics ", "etcd_server_has_leader 1\netcd_server_is_leader 1\n")]);
    let (exit, text) = diagnose(&[Path::new(&address)], "table");
    assert_eq!(exit, Some(0), "{text}");
    assert!(text.contains("the cluster is healthy") && text.contains(&address), "{text}");
}

#[test]
fn alerts_are_valid_and_fire_for_captured_incidents() {
    for system in ["etcd", "consul", "vault"] {
        let output = lab(&["diagnose", "--alerts", system]);
        let rules = String::from_utf8(output.stdout).expect("UTF-8");
        let causes = rules.lines().filter_map(|line| line.split_once("cause: ")?.1.split(' ').next());
        let mut count = 0;
        for cause in causes {
            assert!(CAUSES.iter().chain(ELSEWHERE).any(|known| known.name == cause), "{cause}");
            count += 1;
        }
        assert!(count >= 4 && (system == "etcd" || rules.contains(&format!("{system}_raft_"))), "{rules}");
        let path = fresh("alerts").join("alerts.yml");
        fs::write(&path, rules).unwrap();
        promtool(&["check", "rules"], &path);
    }
    promtool(&["test", "rules"], &captured("../alerts.test.yml"));
    promtool(&["test", "rules"], &captured("../alerts-hashicorp.test.yml"));
}

/// Runs promtool, if it is installed.
fn promtool(verb: &[&str], path: &Path) {
    match Command::new("promtool").args(verb).arg(path).output() {
        Ok(output) => assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr)),
        // Unlike `eprintln!`, this is shown for tests that pass.
        Err(error) => drop(std::io::Write::write_fmt(
            &mut std::io::stderr(),
            format_args!("not tested: promtool: {error}\n"),
        )),
    }
}
