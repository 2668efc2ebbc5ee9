//! Faults, membership changes and error messages of clusters of real processes.

mod etcd;
mod hashicorp;
mod language;
mod other_clients;
mod support;
mod verdicts;

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use support::{FAST, Lab, all_output, fresh_dir, is_running, lab, lines, wait_until};

/// Time in which servers must end after their supervisor.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

#[test]
fn a_cluster_recovers_from_faults_and_leaves_a_complete_run() {
    let mut cluster = Lab::up("whole");
    let before = cluster.pids();
    assert_eq!(before.len(), 3);
    let home = cluster.dir.parent().expect("a parent directory").to_path_buf();
    let load = ["do", "load 4 clients for 5s rate 300"];
    let mut clients = lab(&home, &load).stdout(Stdio::piped()).spawn().expect("raftlab load starts");

    cluster.run_ok(&["put", "greeting", "hello"]);
    assert_eq!(cluster.run_ok(&["get", "greeting"]).trim(), "hello");
    assert_eq!(cluster.run_ok(&["client", "get", "greeting"]).trim(), "hello");
    let killed = cluster.run_ok(&["kill", "leader"]);
    assert!(killed.starts_with("killed n") && killed.ends_with(" (the leader)\n"), "{killed}");
    cluster.run_ok(&["expect", "leader", "within", "30s"]);
    assert_eq!(cluster.run(&["expect", "5", "voters", "within", "100ms"]).status.code(), Some(20));
    assert_eq!(cluster.pids().len(), 2);
    cluster.run_ok(&["start", "all"]);
    cluster.run_ok(&["isolate", "leader"]);
    std::thread::sleep(Duration::from_millis(600));
    cluster.run_ok(&["heal"]);
    cluster.run_ok(&["pause", "follower", "100ms"]);
    assert!(clients.wait().expect("raftlab load ends").success());

    let pids = cluster.pids();
    let down = cluster.run(&["down"]);
    let code = cluster.child.wait().expect("raftlab up ends").code();
    assert_eq!(
        (down.status.code(), code),
        (Some(0), Some(0)),
        "{}\n{}",
        all_output(&down),
        cluster.read_until("rerun")
    );
    assert!(all_output(&down).contains("VERDICT VERIFIED"), "{}", all_output(&down));
    assert!(
        [before, pids].concat().iter().all(|pid| !is_running(*pid)),
        "a server is still running after `raftlab down`"
    );
    assert!(!cluster.dir.join("control.sock").exists());

    for name in [
        "run.json",
        "samples.jsonl",
        "events.jsonl",
        "load.jsonl",
        "metrics.prom",
        "index.html",
        "report.json",
    ] {
        assert!(fs::metadata(cluster.dir.join(name)).is_ok_and(|file| file.len() > 0), "{name}");
    }
    let faults = cluster.lines("faults.jsonl");
    let verbs: Vec<_> = faults.iter().map(|fault| fault["verb"].as_str().expect("a verb")).collect();
    assert_eq!(verbs, ["kill", "start", "link", "heal", "pause"]);
    assert_eq!(faults[0]["incarnation"], 1);
    assert_eq!(faults[4]["until_us"].as_u64(), faults[4]["at_us"].as_u64().map(|at| at + 100_000));
    let run = fs::read_to_string(cluster.dir.join("run.json")).expect("run.json");
    let run: Value = serde_json::from_str(&run).expect("JSON");
    assert_eq!((&run["seed"], &run["schema"]), (&7.into(), &"raftlab-run/1".into()));
    assert!(run["ended_at_us"].as_u64() > run["started_at_us"].as_u64());
    let history = cluster.lines("history.jsonl");
    let operations = history.last().expect("a last line")["operations"].as_u64().expect("a count");
    assert!(operations > 100 && history.len() as u64 == operations + 2, "{operations}");
    let declared = fs::read_to_string(cluster.dir.join("declared.json")).expect("declared.json");
    let declared: Value = serde_json::from_str(&declared).expect("JSON");
    for counter in ["(kill)", "(link_cut)", "(pause)"] {
        let has_fired = |fault: &Value| {
            fault["fault"].as_str().is_some_and(|name| name.ends_with(counter))
                && fault["fired"].as_u64() > Some(0)
        };
        assert!(declared.as_array().expect("faults").iter().any(has_fired), "{counter}: {declared}");
    }
}

#[test]
fn servers_end_when_their_supervisor_is_killed() {
    let mut cluster = Lab::up("killed");
    let pids = cluster.pids();
    // A paused server must end, too.
    cluster.run_ok(&["pause", "n1", "60s"]);
    cluster.child.kill().expect("kill -9");
    cluster.child.wait().expect("raftlab up ends");
    assert!(
        wait_until(EXIT_TIMEOUT, || pids.iter().all(|pid| !is_running(*pid))),
        "a server is still running after its supervisor was killed"
    );
    let down = cluster.run(&["down", "--dir", cluster.dir.to_str().expect("a path")]);
    assert_eq!(down.status.code(), Some(69), "{}", all_output(&down));
    assert!(all_output(&down).contains("its run has ended"), "{}", all_output(&down));
}

#[test]
fn a_large_run_that_passed_keeps_its_report_but_not_its_journals() {
    let mut cluster = Lab::up("large");
    cluster.run_ok(&["put", "greeting", "hello"]);
    fs::write(cluster.dir.join("padding"), vec![1; 20_000_000]).expect("a file");
    cluster.run_ok(&["down"]);
    assert!(cluster.child.wait().expect("raftlab up ends").success());
    assert!(!raftlab_lab::report::story(&cluster.dir).expect("the web lab opens it").events.is_empty());
    assert_eq!(fs::read_dir(cluster.dir.join("journals")).expect("a directory").count(), 0);
    assert!(!cluster.dir.join("samples.jsonl").exists());
}

#[test]
fn servers_join_and_leave_a_running_cluster() {
    let mut cluster = Lab::up("members");
    cluster.run_ok(&["load", "2", "clients", "for", "500ms"]);
    let second = all_output(&cluster.run(&["up"]));
    assert!(second.contains("already running in runs/latest: stop it with `raftlab down`"), "{second}");
    cluster.run_ok(&["add", "n4"]);
    assert_eq!(cluster.pids().len(), 4);
    let again = cluster.run(&["add", "n4"]);
    assert_eq!(again.status.code(), Some(65));
    assert!(all_output(&again).contains("take n5"), "{}", all_output(&again));
    cluster.run_ok(&["move-leader", "n4"]);
    cluster.run_ok(&["move-log", "n4"]);
    assert!(cluster.dir.join("n4/log-2").is_dir());
    cluster.run_ok(&["remove", "n1"]);
    assert_eq!(cluster.pids().len(), 3);
    let gone = cluster.run(&["kill", "n1"]);
    assert!(all_output(&gone).contains("did you mean `n2`, `n3`, `n4`?"), "{}", all_output(&gone));
    let down = cluster.run(&["down"]);
    assert_eq!(down.status.code(), Some(0), "{}\n{}", all_output(&down), cluster.read_until("rerun"));
}

#[test]
fn errors_name_the_mistake_and_suggest_a_correction() {
    let home = fresh_dir("mistyped");
    let check = |args: &[&str], exit: i32, expected: &str| {
        let output = support::run_lab(&home, args);
        let (code, text) = (output.status.code().expect("an exit code"), all_output(&output));
        assert!(code == exit && text.contains(expected), "{args:?}: exit {code}\n{text}");
    };
    check(&["kil", "leader"], 2, "`kil` is not a command; did you mean `raftlab kill`?");
    check(&["kill", "leadr"], 2, "`leadr` is not a server; did you mean `leader`?");
    check(&["stauts"], 2, "did you mean `raftlab status`?");
    check(&["shrink", "3"], 2, "try `raftlab remove SERVER`");
    check(&["weaken"], 2, "try `raftlab check weaken`");
    check(&["truncated"], 2, "try `raftlab run truncated`");
    check(&["kill", "leader", "--dir", "elsewhere"], 2, "Options come first");
    check(&["pause", "--help"], 0, "Usage: raftlab pause SERVER 500ms");
    check(&["check", "list", "rules"], 0, "persist-vote");
    check(&["kill", "leader"], 69, "no cluster is running in ./runs: start one with `raftlab up`");
    check(
        &["down", "--dir", "elsewhere"],
        69,
        "no cluster is running in elsewhere: it is not the directory of a run",
    );
    check(&["report", "elsewhere"], 65, "elsewhere is not the directory of a complete run");
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = taken.local_addr().expect("an address").to_string();
    check(
        &["serve", "--no-open", "--addr", &address],
        74,
        "Address already in use (os error 98); try another port: --addr",
    );
    check(&["add", "four"], 2, "`four` is not a server name");
    check(&["run", "dmeo"], 65, "`dmeo` is not a scenario; did you mean `demo`");
    check(&["up", "--nodes", "0"], 2, "0 is not in 1..=9");
    check(&["run"], 0, "Many faults in one minute, under load");
    fs::write(home.join("bad.scenario"), "up 3\nkil n1\n").expect("a file");
    check(
        &["run", "bad.scenario"],
        65,
        "error: bad.scenario:2:1: `kil` is not a command; did you mean `kill`",
    );
    check(
        &["up", "--nodes", "1", "--", "--election-timeout", "1ms"],
        2,
        "error: the election timeout (1 ms) must be longer",
    );
    check(
        &["up", "--nodes", "1", "--", "--wal-dir", "/dev/null/log"],
        74,
        "n1 ended during its start (exit 74): cannot use /dev/null/log",
    );
}

/// Runs a scenario with one server. Returns the exit code, the JSON document, and the whole output.
fn run_scenario(name: &str, scenario: &str) -> (Option<i32>, Value, String) {
    let home = fresh_dir(name);
    fs::create_dir_all(&home).expect("a directory");
    fs::write(home.join("short.scenario"), scenario).expect("a file");
    let args = [&["-w", "json", "run", "short.scenario", "--dir", "run"], &FAST[..]].concat();
    let output = support::run_lab(&home, &args);
    let document =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", all_output(&output)));
    (output.status.code(), document, all_output(&output))
}

#[test]
fn a_failed_expectation_ends_the_scenario_and_shows_the_cluster_state() {
    let scenario = "up 1\nload 1 clients rate 100\nexpect a request succeeds within 5s\nexpect 3 voters within 200ms\nkill n1\n";
    let (code, document, text) = run_scenario("unexpected", scenario);
    assert_eq!(
        (code, &document["exit"], &document["schema"]),
        (Some(20), &20.into(), &"raftlab-lab/1".into())
    );
    let expected = &document["expectations"];
    assert_eq!((&expected[0]["holds"], &expected[1]["holds"]), (&true.into(), &false.into()));
    assert_eq!(expected[1]["text"], "expect 3 voters within 200ms");
    let evidence = expected[1]["evidence"].as_str().expect("evidence");
    assert!(evidence.contains("n1  leader in term"), "{evidence}");
    // The fault after the failed expectation is not injected.
    let dir = Path::new(document["evidence"].as_str().expect("where the evidence is"));
    assert!(lines(&dir.join("faults.jsonl")).is_empty());
    assert!(text.contains("✗ NOT within"), "{text}");
}

#[test]
fn a_fault_that_never_fires_fails_the_run() {
    let scenario = "up 1\nload 1 clients for 300ms\nwait 700ms\nslow-disk n1 50ms\ndown\n";
    let (code, document, text) = run_scenario("silent", scenario);
    assert_eq!((code, &document["exit"]), (Some(21), &21.into()), "{text}");
    assert_eq!(document["faults"][0]["name"], "slow-disk n1 50ms (disk_slow)");
    assert_eq!(document["faults"][0]["fired"], 0);
}
