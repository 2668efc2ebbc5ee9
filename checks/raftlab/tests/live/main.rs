//! Faults, membership changes and error messages of clusters of real processes.

mod clicks;
mod demo;
mod etcd;
mod hashicorp;
mod language;
#[cfg(unix)]
mod operator;
mod other_clients;
// Its operator pastes commands into a Unix shell.
#[cfg(unix)]
mod recovery;
mod support;
#[cfg(unix)]
mod suspended;
mod traces;
#[cfg(unix)]
mod truth;
mod verdicts;

use std::fs;
use std::net::TcpListener;
use std::process::Stdio;
use std::time::Duration;

use raftlab::live::directory;
use raftlab_runner::Record;
use raftlab_runner::record::fault_windows::{FaultKind, fault_windows};
use raftlab_terminal::written::Written;
use serde_json::Value;
use support::{FAST, Lab, all_output, fresh_dir, is_running, lab, wait_until};

/// Time in which servers must end after their supervisor.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

#[test]
fn a_cluster_recovers_from_faults_and_leaves_a_complete_run() {
    let mut cluster = Lab::up("whole");
    let first_pids = cluster.pids();
    assert_eq!(first_pids.len(), 3);

    // Clients keep sending requests in the background during the faults.
    let load = ["do", "load 4 clients for 5s rate 300"];
    let mut clients = lab(cluster.home(), &load)
        .stdout(Stdio::piped())
        .spawn()
        .expect("raftlab load starts");

    cluster.run_ok(&["put", "greeting", "hello"]);
    assert_eq!(cluster.run_ok(&["get", "greeting"]).trim(), "hello");
    assert_eq!(
        cluster.run_ok(&["client", "get", "greeting"]).trim(),
        "hello"
    );

    // First fault: kill the leader. The other two elect a new one. An expectation that cannot come true exits with 20.
    let killed = cluster.run_ok(&["kill", "leader"]);
    assert!(
        killed.starts_with("killed n") && killed.ends_with(" (the leader)\n"),
        "{killed}"
    );

    cluster.run_ok(&["expect", "leader", "within", "30s"]);
    assert_eq!(
        cluster
            .run(&["expect", "5", "voters", "within", "100ms"])
            .status
            .code(),
        Some(20)
    );
    assert_eq!(cluster.pids().len(), 2);

    // Restart the server, and inject the other two faults: a partition that outlasts the election timeout, and a pause.
    cluster.run_ok(&["start", "all"]);
    cluster.run_ok(&["isolate", "leader"]);
    std::thread::sleep(Duration::from_millis(600));
    cluster.run_ok(&["heal"]);
    cluster.run_ok(&["pause", "follower", "100ms"]);
    assert!(clients.wait().expect("raftlab load ends").success());

    // `down` verifies the run, and ends `raftlab up` and every server that it ever started.
    let last_pids = cluster.pids();
    let down = cluster.run(&["down"]);
    let up_code = cluster.child.wait().expect("raftlab up ends").code();
    assert_eq!(
        (down.status.code(), up_code),
        (Some(0), Some(0)),
        "{}\n{}",
        all_output(&down),
        cluster.read_until("rerun")
    );
    assert!(
        all_output(&down).contains("VERDICT PASSED"),
        "{}",
        all_output(&down)
    );
    assert!(
        [first_pids, last_pids]
            .concat()
            .iter()
            .all(|pid| !is_running(*pid)),
        "a server is still running after `raftlab down`"
    );
    assert!(!cluster.dir.join("control.json").exists());
    // The lab knows every file that its servers write, so it has deleted or listed them all.
    assert_eq!(Written::in_dir(&cluster.dir).users_file(), None);

    for name in ["metrics.prom", "index.html", "report.json"] {
        assert!(
            fs::metadata(cluster.dir.join(name)).is_ok_and(|file| file.len() > 0),
            "{name}"
        );
    }

    check_record_of_faults(&directory::load(&cluster.dir).expect("a record"));
}

/// Checks the record of a run under load in which a server was killed, then one was isolated, and then one was paused.
fn check_record_of_faults(record: &Record) {
    // A window is the time during which one fault was in force. The kill hit the server's first process.
    let windows = fault_windows(record);
    let kinds: Vec<_> = windows.iter().map(|window| window.kind).collect();
    assert_eq!(kinds, [FaultKind::Down, FaultKind::Link, FaultKind::Pause]);
    assert_eq!(windows[0].change.crashed, Some(1));
    assert_eq!(windows[2].span.us(), 100_000);

    // The changes are the three faults, `start` and `heal`. The seed is the one that `Lab::start` passes.
    assert_eq!(record.changes.len(), 5);
    assert_eq!(record.setup.seed, 7);
    assert!(record.history.len() > 100);
    assert!(!record.monitoring.load.is_empty());
    let samples = &record.monitoring.samples;
    assert!(samples.iter().any(|sample| sample.cpu_seconds.is_some()));

    // Each of the three faults has taken effect.
    let counts = record.fired.iter().flatten();
    assert_eq!(counts.filter(|count| count.fired > 0).count(), 3);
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
    assert!(
        all_output(&down).contains("its run has ended"),
        "{}",
        all_output(&down)
    );
}

#[test]
fn a_load_ends_with_a_message_and_a_verdict_before_the_disk_is_full() {
    let mut cluster = Lab::up("limit");
    let mut load = lab(cluster.home(), &["do", "load 2 clients rate 100"]);
    let load = load
        .stdout(Stdio::piped())
        .spawn()
        .expect("the load starts");
    cluster.read_until(" done · ");

    // Each link to a file counts, so gigabytes cost the test no space.
    let padding = cluster.dir.join("padding");
    fs::write(&padding, vec![1; 8 << 20]).expect("a file");
    for number in 0..500 {
        fs::hard_link(&padding, padding.with_extension(number.to_string())).expect("a link");
    }

    let text = all_output(&load.wait_with_output().expect("the load ends"));
    assert!(
        text.contains("below 4 GiB of disk space") && text.contains("VERDICT PASSED"),
        "{text}"
    );
}

#[test]
#[ignore = "slow"]
fn a_large_run_that_passed_keeps_its_report_but_not_its_journals() {
    let mut cluster = Lab::start("large", &["run", "replication", "--on", "udp"]);
    assert!(wait_until(EXIT_TIMEOUT, || cluster
        .dir
        .join("journals")
        .exists()));
    fs::write(cluster.dir.join("padding"), vec![1; 20_000_000]).expect("a file");
    assert!(cluster.child.wait().expect("raftlab up ends").success());
    assert!(cluster.dir.join("index.html").exists() && !cluster.dir.join("journals").exists());
    assert!(
        directory::load(&cluster.dir)
            .expect("a record")
            .is_trimmed()
    );
}

#[test]
#[ignore = "slow"]
fn servers_join_and_leave_a_running_cluster() {
    let mut cluster = Lab::up("members");
    cluster.run_ok(&["load", "2", "clients", "for", "500ms"]);

    // A second cluster is refused while this one is running.
    let second_up = all_output(&cluster.run(&["up"]));
    assert!(
        second_up.contains("latest: stop it with `raftlab down`"),
        "{second_up}"
    );

    // Adding a server starts its process. Adding it again fails, and the error suggests a free name.
    cluster.run_ok(&["add", "n4"]);
    assert_eq!(cluster.pids().len(), 4);
    let again = cluster.run(&["add", "n4"]);
    assert_eq!(again.status.code(), Some(65));
    assert!(
        all_output(&again).contains("take n5"),
        "{}",
        all_output(&again)
    );

    // The new server can lead, and can move its log to another directory.
    cluster.run_ok(&["move-leader", "n4"]);
    cluster.run_ok(&["move-log", "n4"]);
    assert!(cluster.dir.join("n4/log-2").is_dir());

    // Removing a server ends its process, and commands no longer accept its name.
    cluster.run_ok(&["remove", "n1"]);
    assert_eq!(cluster.pids().len(), 3);
    let gone = cluster.run(&["kill", "n1"]);
    assert!(
        all_output(&gone).contains("did you mean `n2`, `n3`, `n4`?"),
        "{}",
        all_output(&gone)
    );

    // `down` checks the whole run, and exits with 0 if nothing was violated.
    let down = cluster.run(&["down"]);
    assert_eq!(
        down.status.code(),
        Some(0),
        "{}\n{}",
        all_output(&down),
        cluster.read_until("rerun")
    );
}

#[test]
fn errors_name_the_mistake_and_suggest_a_correction() {
    let home = fresh_dir("mistyped");
    let check = |args: &[&str], exit: i32, expected: &str| {
        let output = support::run_lab(&home, args);
        let code = output.status.code().expect("an exit code");
        let text = all_output(&output);
        assert!(
            code == exit && text.contains(expected),
            "{args:?}: exit {code}\n{text}"
        );
    };

    // Mistyped commands.
    check(
        &["kil", "leader"],
        2,
        "`kil` is not a command; did you mean `raftlab kill`?",
    );
    check(
        &["kill", "leadr"],
        2,
        "`leadr` is not a server; did you mean `leader`?",
    );
    check(&["stauts"], 2, "did you mean `raftlab status`?");
    check(&["shrink", "3"], 2, "try `raftlab remove SERVER`");
    check(&["weaken"], 2, "try `check weaken`");
    check(&["truncated"], 2, "try `raftlab run truncated`");
    check(
        &["kill", "leader", "--dir", "elsewhere"],
        2,
        "Options come first",
    );
    check(&["pause", "--help"], 0, "Usage: raftlab pause SERVER 500ms");
    check(&["check", "list", "rules"], 2, "is the program `check`");

    // Things that do not exist, or are in use.
    check(
        &["kill", "leader"],
        69,
        "no cluster is running in ./runs: start one with `raftlab up`",
    );
    check(
        &["down", "--dir", "elsewhere"],
        69,
        "no cluster is running in elsewhere: it is not the directory of a run",
    );
    check(
        &["report", "elsewhere"],
        65,
        "elsewhere is not the directory of a run",
    );

    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = taken.local_addr().expect("an address").to_string();
    check(
        &["serve", "--no-open", "--addr", &address],
        74,
        "; try another port: --addr",
    );

    // Wrong arguments, scenarios and flags.
    check(&["add", "four"], 2, "`four` is not a server name");
    check(
        &["run", "dmeo"],
        65,
        "`dmeo` is not a scenario; did you mean `demo`",
    );
    check(&["up", "--servers", "0"], 2, "0 is not in 1..=9");
    check(&["run"], 0, "Writes and reads, a crash of the leader");
    fs::write(home.join("bad.scenario"), "up 3\nkil n1\n").expect("a file");
    check(
        &["run", "bad.scenario"],
        65,
        "error: bad.scenario:2:1: `kil` is not a command; did you mean `kill`",
    );
    check(
        &["up", "--servers", "1", "--set", "election-timeout=1ms"],
        2,
        "error: the election timeout (1 ms) must be longer",
    );
    check(
        &["up", "--servers", "1", "--set", "wal-dir=/dev/null/log"],
        74,
        "n1 ended during its start (exit 74): cannot use /dev/null/log",
    );
}

/// Runs a scenario with one server. Returns the exit code, the JSON document, and the record.
fn run_scenario(name: &str, scenario: &str) -> (Option<i32>, Value, Record) {
    let home = fresh_dir(name);
    fs::create_dir_all(&home).expect("a directory");
    fs::write(home.join("short.scenario"), scenario).expect("a file");
    let args = [
        &["-w", "json", "run", "short.scenario", "--dir", "run"],
        &FAST[..],
    ]
    .concat();
    let output = support::run_lab(&home, &args);
    let document = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| panic!("{}", all_output(&output)));
    (
        output.status.code(),
        document,
        directory::load(&home.join("run")).expect("a record"),
    )
}

#[test]
fn a_failed_expectation_ends_the_scenario_and_shows_the_cluster_state() {
    let scenario = "up 1\nload 1 clients rate 100\nexpect a request succeeds within 5s\nexpect 3 voters within 200ms\nkill n1\n";
    let (code, document, record) = run_scenario("unexpected", scenario);
    assert_eq!(code, Some(20));
    assert_eq!(document["verdict"], "UNEXPECTED");
    let results: Vec<_> = record
        .expectations
        .iter()
        .map(|checked| (checked.holds, checked.details.len()))
        .collect();
    assert_eq!(results, [(true, 0), (false, 1)]);
    assert!(
        record.changes.is_empty(),
        "the fault after the failed expectation is not injected"
    );
}

#[test]
fn a_fault_that_never_fires_fails_the_run() {
    let scenario = "up 1\nload 1 clients for 300ms\nwait 700ms\nslow-disk n1 50ms\ndown\n";
    let (code, document, _) = run_scenario("silent", scenario);
    assert_eq!(code, Some(15), "{document}");
    assert_eq!(document["faults"][0]["fired"], 0, "{document}");
}
