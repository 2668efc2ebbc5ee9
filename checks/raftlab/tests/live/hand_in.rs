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

/// Runs the command that the web lab shows for a task, and imports the run into `file`. On a busy machine, a run can
/// miss its behaviour. Then this tries again, as a learner would.
fn solve(home: &Path, task: &str, lesson: &Lesson, file: &Mutex<&str>) {
    let [command, _] = hand_in::commands(task, lesson, hand_in::seed(example::NAME));
    for attempt in 1..=5 {
        let dir = format!("{task}-{attempt}");
        let arguments = command.split(' ').skip(1).chain(["--dir", &dir]);
        run_lab(home, &arguments.collect::<Vec<_>>());

        let file = file.lock().expect("no import has panicked");
        let import = run_lab(
            home,
            &["assignment", &file, "--import", &dir, "--task", task],
        );
        if import.status.success() {
            return;
        }
        eprintln!("{}", all_output(&import));
    }
    panic!("`{command}` does not solve the task {task}");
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
            &format!("assignment all.html --import write-1 --task {task}"),
            65,
        );
    }

    let grade = expect(home, "grade all.html --require all", 0);
    assert!(grade.contains("16 recorded"), "{grade}");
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
