//! `check` replaces no file of the user, and runs again into its own directories. `stored/` is never regenerated.

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_testing::copy_dir;

use crate::command::{exit, scratch, stderr};
use crate::words;

const SMALL_RUN: &str = "run --max-term 1 --max-commands 0";

/// Returns a new directory with the files that version 0.7.0 has written.
pub fn with_stored_files(name: &str) -> PathBuf {
    let dir = scratch(name);
    fs::remove_dir_all(&dir).unwrap();
    copy_dir(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/0.7.0"),
        &dir,
    );
    dir
}

pub fn check_in(dir: &Path, arguments: &str) -> std::process::Output {
    crate::check()
        .args(words(arguments))
        .current_dir(dir)
        .output()
        .unwrap()
}

#[test]
fn a_command_refuses_before_it_would_replace_a_file_of_the_user() {
    let trace = include_str!("stored/0.7.0/persist-vote.trace");
    for (name, arguments) in [
        ("index.html", &*format!("{SMALL_RUN} --dir .")),
        ("report.json", &format!("{SMALL_RUN} --dir .")),
        ("report.json", "run one-server --dir ."),
        ("report.json", "weaken persist-vote --dir ."),
        ("report.json", "logs 1 1 --dir ."),
        ("report.json", "ask a.leader --dir ."),
        ("answer.trace", "ask a.leader --dir ."),
        ("README.md", "weaken persist-vote --write --gallery ."),
        (
            "checkpoint",
            &format!("{SMALL_RUN} --checkpoint . --max-states 3"),
        ),
        ("my.trace", "replay my.trace --svg --output ./my.trace"),
    ] {
        let dir = with_stored_files("in-the-way");
        fs::write(dir.join(name), trace).unwrap();
        let output = check_in(&dir, arguments);
        assert!(
            exit(&output) != 0 && output.stdout.is_empty(),
            "{arguments}"
        );
        assert!(stderr(&output).contains(name), "{}", stderr(&output));
        assert_eq!(
            fs::read_to_string(dir.join(name)).unwrap(),
            trace,
            "{arguments}"
        );
    }
}

#[test]
fn a_directory_of_version_0_7_0_takes_new_results_until_the_user_edits_one() {
    let dir = with_stored_files("again");
    let [run, ask] = [SMALL_RUN, "ask a.leader"].map(|command| format!("{command} --dir results"));
    for arguments in [&ask, &run, &ask, &run] {
        let output = check_in(&dir, arguments);
        assert_eq!(exit(&output), 0, "{}", stderr(&output));
    }

    let answer = dir.join("results/answer.trace");
    let written = fs::read_to_string(&answer).unwrap();
    assert!(written.starts_with("# a.leader\n"));
    assert_eq!(
        exit(&check_in(
            &dir,
            &format!("{ask} --from results/answer.trace")
        )),
        2
    );

    fs::write(&answer, written + "# mine\n").unwrap();
    assert_eq!(exit(&check_in(&dir, &ask)), 65);
}

#[test]
fn a_counterexample_gets_another_name_if_the_user_has_taken_its_own() {
    let dir = with_stored_files("taken");
    let mine = fs::read(dir.join("random.trace")).unwrap();
    let output = check_in(
        &dir,
        "run --random --without one-vote-per-term --property guarantees --dir .",
    );

    assert_eq!(exit(&output), 12);
    assert_eq!(fs::read(dir.join("random.trace")).unwrap(), mine);
    assert_eq!(exit(&check_in(&dir, "replay random-2.trace")), 0);
    assert!(
        fs::read_to_string(dir.join("index.html"))
            .unwrap()
            .contains("random-2.html")
    );
}

#[test]
#[cfg(unix)]
fn a_link_of_the_user_stays() {
    let dir = with_stored_files("link");
    fs::create_dir_all(dir.join("runs/training")).unwrap();
    std::os::unix::fs::symlink("training", dir.join("runs/latest")).unwrap();

    assert_eq!(exit(&check_in(&dir, SMALL_RUN)), 0);
    assert_eq!(
        fs::read_link(dir.join("runs/latest")).unwrap(),
        Path::new("training")
    );
}
