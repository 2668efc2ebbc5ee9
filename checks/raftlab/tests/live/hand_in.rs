//! Hand-ins that are made from runs on real processes.

use std::path::Path;
use std::sync::Mutex;

use raftlab_course::lesson::Lesson;
use raftlab_course::{example, hand_in};

use crate::support::{Lab, all_output, fresh_dir, run_lab};

/// Runs `raftlab`, checks its exit code, and returns its output with single spaces.
fn expect(home: &Path, command: &str, exit: i32) -> String {
    let output = run_lab(home, &command.split(' ').collect::<Vec<_>>());
    let text = all_output(&output);
    assert_eq!(output.status.code(), Some(exit), "{command}: {text}");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Runs the command that the course shows for a task, and imports the run into `file`.
fn solve(home: &Path, task: &str, lesson: &Lesson, file: &Mutex<&str>) {
    let [command, _] = hand_in::commands(task, lesson, hand_in::seed(example::NAME));
    expect(
        home,
        &format!("{} --dir {task}", command.trim_start_matches("raftlab ")),
        0,
    );

    let file = file.lock().expect("no import has panicked");
    expect(
        home,
        &format!("assignment {file} --import {task} --task {task}"),
        0,
    );
}

#[test]
#[ignore = "slow"]
fn a_hand_in_with_all_tasks_from_real_processes_is_verified() {
    // The example gives the explanations, and each import replaces one of its sessions.
    let home = &fresh_dir("all-tasks");
    expect(home, "assignment all.html", 0);
    let file = &Mutex::new("all.html");

    // The runs wait for most of their time, so several threads share them.
    let tasks: Vec<_> = hand_in::tasks().collect();
    std::thread::scope(|scope| {
        for share in tasks.chunks(4) {
            scope.spawn(move || {
                for (task, lesson) in share {
                    solve(home, task, lesson, file);
                }
            });
        }
    });

    // A run without faults solves no later task. On a busy machine, it may have an election and a repaired log.
    for (task, _) in &tasks[3..] {
        expect(
            home,
            &format!("assignment all.html --import write --task {task}"),
            65,
        );
    }

    let grade = expect(home, "grade all.html --require all", 0);
    assert_eq!(
        grade.matches("only ran one of our scripts").count(),
        16,
        "{grade}"
    );
}

#[test]
#[ignore = "slow"]
fn a_long_run_by_hand_counts_for_the_tasks_that_it_solves() {
    let mut lab = Lab::up_with("by-hand", &["--set", "read-mode=lease"]);
    for value in 0..60 {
        lab.run(&["put", "x", &value.to_string()]);
    }
    for line in [
        "move-leader n1",
        "kill n2",
        "put x old",
        "start n2",
        "expect all caught up within 30s",
        "get x",
        "skew n1 1%",
        "isolate n1",
        "expect leader within 30s",
        "put x new",
        "get x to n1",
        "put x lost to n1",
    ] {
        lab.run(&["do", line]);
    }
    let end = all_output(&lab.run(&["down"]));
    lab.child.wait().expect("the run ends");

    // Follow the printed advice, after another run has become the latest.
    let mut lines = end.lines();
    let import = lines.find_map(|line| line.strip_prefix("`raftlab ")?.strip_suffix('`'));
    let home = lab.dir.parent().expect("a parent directory");
    expect(home, "run election", 0);
    let text = expect(home, &format!("{} --name Ada", import.expect(&end)), 0);
    for (task, counts) in [
        ("consistency", true),
        ("minority", true),
        ("lease", true),
        ("truncated", false),
    ] {
        let sentence = format!("counts for the task {task}.");
        assert_eq!(text.contains(&sentence), counts, "{task}: {text}");
    }

    // Only the explanations are missing: the shortened runs still count.
    expect(home, "grade hand-in.html --require minority,lease", 3);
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

        // The journals stay for the import, although the run is large.
        std::fs::write(lab.dir.join("padding"), vec![1; 20_000_000]).expect("a file");
        let end = lab.run(&["down"]);
        assert_eq!(end.status.code(), Some(exit), "{}", all_output(&end));
        lab.child.wait().expect("the run ends");

        if exit == 0 {
            expect(&lab.dir, "assignment hand-in.html --import . --name Ada", 0);
            let grade = expect(&lab.dir, "grade hand-in.html", 3);
            assert!(
                grade.contains("the learner acted") && !grade.contains("only ran"),
                "{grade}"
            );
        }
    }
}
