//! Expectations that are nearly true, and expected failures, where real processes differ from simulated ones.

use std::fs;

use raftlab::live::directory;
use raftlab_runner::Verdict;
use raftlab_runner::judge::Check;

use super::support::{Lab, all_output, fresh_dir, run_lab, verdict_of};

/// Checks that the last line of each script is false on a backend, and that no fault explains that.
fn check_nearly_true(on: &str) {
    let start = "up 3 --snapshot-count 20\nmove-leader n1\nexpect leader n1 within 30s\n";
    let scripts = [
        "load 2 clients reads 1:9 rate 20 for 3s\nwait 4s\nstop n3\nstart n3\nexpect all caught up within 30s\n\
         expect n3 installed a snapshot within 1s",
        "pause n3 3s\nexpect no leader within 1500ms",
        "isolate n1\nexpect leader n1 within 500ms",
        "kill n1\nkill n2\nkill n3\nexpect x = 1 on all within 100ms",
    ];

    for (number, lines) in scripts.into_iter().enumerate() {
        let home = fresh_dir(&format!("nearly-{on}-{number}"));
        let script = format!("{start}{lines}\n");
        fs::create_dir_all(&home).expect("a directory");
        fs::write(home.join("own.scenario"), script).expect("a file");

        let output = run_lab(&home, &["run", "own.scenario", "--on", on, "--dir", "run"]);
        let outcomes = directory::load(&home.join("run"))
            .expect("a record")
            .expectations;
        let (last, earlier) = outcomes.split_last().expect("an expectation");
        let output = all_output(&output);
        assert!(
            earlier.iter().all(|outcome| outcome.holds) && !last.holds,
            "{lines}\n{output}"
        );
        assert_eq!(
            verdict_of(&home.join("run"), &Check::Scenario),
            Verdict::Unexpected,
            "{lines}\n{output}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn nearly_true_is_false_on_own_servers() {
    check_nearly_true("udp");
}

#[test]
#[ignore = "needs etcd and strace"]
fn nearly_true_is_false_on_etcd() {
    check_nearly_true("etcd");
}

#[test]
#[ignore = "needs Go, hashicorp/raft and strace"]
fn nearly_true_is_false_on_hashicorp_raft() {
    check_nearly_true("hashicorp");
}

/// Runs a scenario on one etcd server inside a shell script, which runs `then` when etcd is up. Returns the verdict on the
/// processes.
fn processes_of_wrapped_etcd(name: &str, then: &str) -> Verdict {
    let home = fresh_dir(name);
    fs::create_dir_all(&home).expect("a directory");
    let program = home.join("etcd");
    let script = format!(
        "[ \"$1\" = --config-file ] || exec etcd \"$@\"\netcd \"$@\" &\n\
         trap 'kill $!; wait; exit 1' TERM\n{then}\n"
    );
    raftlab_testing::write_script(&program, &script);

    let lines = "up 1\nput x 1 as one\nexpect one done within 30s\npause n1 1ms\nwait 3s\n";
    fs::write(home.join("own.scenario"), lines).expect("a file");
    let program = program.to_str().expect("a path");
    run_lab(
        &home,
        &[
            "run",
            "own.scenario",
            "--on",
            "etcd",
            "--set",
            &format!("etcd={program}"),
            "--dir",
            "run",
        ],
    );
    verdict_of(&home.join("run"), &Check::Processes)
}

#[test]
#[ignore = "needs etcd and strace"]
fn a_server_that_stops_with_an_error_or_by_itself_is_not_explained() {
    assert_eq!(
        processes_of_wrapped_etcd("stops-badly", "wait"),
        Verdict::Error
    );
    let exits =
        "until grep -q injected run/record.jsonl; do sleep 0.1; done; kill $!; wait; exit 0";
    assert_eq!(processes_of_wrapped_etcd("exits", exits), Verdict::Error);
}

#[test]
fn no_command_reports_success_on_a_dead_cluster() {
    let lab = &Lab::up("dead");
    lab.run_ok(&["cut-power", "all"]);
    std::thread::scope(|scope| {
        for line in [
            "put x 1",
            "propose remove n3",
            "try kill n1",
            "load 1 client for 100ms",
        ] {
            scope.spawn(move || {
                let output = lab.run(&["do", line]);
                assert!(
                    matches!(output.status.code(), Some(65 | 69)),
                    "{line}: {output:?}"
                );
            });
        }
    });
}

#[test]
#[ignore = "needs etcd and strace"]
fn what_was_not_observed_neither_passes_nor_fails() {
    let scripts = [
        "slow-disk n1 1ms\nexpect 50 leader changes within 1s",
        "pause n1 5s\nexpect no leader within 1s",
    ];
    for lines in scripts {
        let home = fresh_dir("unobserved");
        fs::create_dir_all(&home).expect("a directory");
        fs::write(home.join("own.scenario"), format!("up 1\n{lines}\n")).expect("a file");
        let output = run_lab(
            &home,
            &["run", "own.scenario", "--on", "etcd", "--dir", "run"],
        );
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(
            !output.status.success() && printed.contains("not observed"),
            "{printed}"
        );
        assert_eq!(
            verdict_of(&home.join("run"), &Check::Scenario),
            Verdict::Incomplete,
            "{lines}"
        );
    }
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn a_kill_from_outside_is_a_crash_but_an_abort_is_an_error() {
    for (signal, exit) in [("-KILL", 0), ("-TERM", 0), ("-ABRT", 70)] {
        let mut lab = Lab::up(&format!("outside{signal}"));
        lab.run_ok(&["move-leader", "n1"]);
        lab.run_ok(&["put", "x", "1"]);
        let pid = lab.pids()[0].to_string();
        std::process::Command::new("sh")
            .args(["-c", &format!("kill {signal} {pid}")])
            .status()
            .expect("a shell");
        for line in [
            "expect n1 down within 30s",
            "expect leader within 30s",
            "put x 2",
            "start n1",
            "expect all caught up within 30s",
        ] {
            lab.run_ok(&["do", line]);
        }

        let end = lab.run(&["down"]);
        assert_eq!(end.status.code(), Some(exit), "{}", all_output(&end));
        lab.child.wait().expect("the run ends");
    }
}
