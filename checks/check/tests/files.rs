//! `check` replaces no file of the user, and runs again into its own directories. `stored/` is never regenerated.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use raftlab_testing::copy_dir;

use crate::command::{exit, scratch, stderr};
use crate::words;

const SMALL_RUN: &str = "run --max-term 1 --max-commands 0";

/// Returns a new directory with the files that version 0.7.0 has written.
pub fn with_stored_files(name: &str) -> PathBuf {
    with_files_of("0.7.0", name)
}

fn with_files_of(version: &str, name: &str) -> PathBuf {
    let dir = scratch(name);
    fs::remove_dir_all(&dir).unwrap();
    copy_dir(
        &Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/stored")
            .join(version),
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

/// Starts a search that is too large to end, and waits until it has begun.
fn start_long_search(dir: &Path, options: &str) -> Child {
    let mut search = crate::check()
        .args(words("run --servers 5 --threads 1 --for 1m -vv"))
        .args(words(options))
        .current_dir(dir)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut log = BufReader::new(search.stderr.as_mut().unwrap()).lines();
    assert!(log.any(|line| line.unwrap().contains("entered")));
    search
}

fn kill(mut search: Child) {
    search.kill().unwrap();
    search.wait().unwrap();
}

/// Adds a line to a file, and returns its new text.
fn edit(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap() + "\n";
    fs::write(file, &text).unwrap();
    text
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
fn a_directory_of_version_0_8_0_takes_new_results_until_the_user_edits_one() {
    let dir = with_files_of("0.8.0", "again");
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
fn an_edited_file_stays_whichever_others_were_edited() {
    const FILES: [&str; 3] = ["answer.trace", "report.json", "index.html"];
    for is_edited in 1..1 << FILES.len() {
        let dir = with_files_of("0.8.0", "edited");
        let files = FILES.iter().enumerate();
        let edited: Vec<_> = files
            .filter(|(position, _)| is_edited & (1 << position) != 0)
            .map(|(_, name)| dir.join("results").join(name))
            .map(|file| (edit(&file), file))
            .collect();

        for command in ["ask a.leader", SMALL_RUN] {
            check_in(&dir, &format!("{command} --dir results"));
            for (text, file) in &edited {
                assert_eq!(fs::read_to_string(file).unwrap(), *text, "{command}");
            }
        }
    }
}

/// That version kept no list, so nothing shows whether its files were edited.
#[test]
fn the_results_of_version_0_7_0_are_not_replaced() {
    let dir = with_stored_files("unlisted");
    let answer = dir.join("results/answer.trace");
    let text = edit(&answer);

    assert_eq!(exit(&check_in(&dir, "ask a.leader --dir results")), 65);
    assert_eq!(fs::read_to_string(answer).unwrap(), text);
}

#[test]
fn an_edited_file_of_the_gallery_stays() {
    let dir = with_stored_files("edited-gallery");
    let [trace, index] = ["persist-vote.trace", "README.md"].map(|name| {
        let original = crate::repository().join("counterexamples/rules").join(name);
        fs::copy(original, dir.join(name)).unwrap();
        dir.join(name)
    });
    let write = || exit(&check_in(&dir, "weaken persist-vote --write --gallery ."));

    let text = edit(&index);
    assert_eq!([write(), write()], [0, 0]);
    assert_eq!(fs::read_to_string(index).unwrap(), text);

    let slower = fs::read_to_string(&trace)
        .unwrap()
        .replace(" · 0.", " · 9.");
    fs::write(&trace, &slower).unwrap();
    assert_eq!(write(), 0);
    assert_eq!(fs::read_to_string(&trace).unwrap(), slower);

    let text = slower + "# mine\n";
    fs::write(&trace, &text).unwrap();
    assert_eq!(write(), 65);
    assert_eq!(fs::read_to_string(trace).unwrap(), text);
}

#[test]
fn a_killed_run_leaves_no_verdict_of_an_earlier_one() {
    let dir = with_files_of("0.8.0", "killed");
    kill(start_long_search(&dir, "--dir results"));

    for name in ["report.json", "index.html"] {
        assert!(!dir.join("results").join(name).exists(), "{name}");
    }
    assert!(dir.join("results/answer.trace").exists());
}

#[test]
fn only_a_search_that_resumes_a_checkpoint_replaces_it() {
    let dir = with_stored_files("checkpoints");
    let run = |options: &str| exit(&check_in(&dir, &format!("run {options}")));
    let saved = || fs::read(dir.join("first/checkpoint")).unwrap();
    assert_eq!(run("--max-states 100 --checkpoint first"), 3);
    assert_eq!(run("--max-states 100 --checkpoint second"), 3);

    let before = saved();
    for options in [
        "",
        "--max-crashes 1",
        "--resume second",
        "--max-crashes 1 --resume first",
    ] {
        assert_eq!(
            run(&format!("--max-states 500 --checkpoint first {options}")),
            65,
            "{options}"
        );
        assert_eq!(saved(), before, "{options}");
    }

    assert_eq!(
        run("--max-states 500 --checkpoint first --resume ./first"),
        3
    );
    assert_ne!(saved(), before);
}

#[test]
fn two_searches_cannot_share_the_directory_of_their_checkpoints() {
    let dir = with_stored_files("shared-checkpoints");
    let first = start_long_search(&dir, "--checkpoint saved");
    let second = check_in(&dir, "run --max-states 100 --checkpoint saved");
    kill(first);

    assert_eq!(exit(&second), 65);
    assert!(
        stderr(&second).contains("still running"),
        "{}",
        stderr(&second)
    );
}

#[test]
fn the_file_of_the_output_option_is_replaced() {
    let dir = with_stored_files("output-option");
    fs::write(dir.join("picture"), "mine").unwrap();

    assert_eq!(
        exit(&check_in(&dir, "replay figure-8 --svg --output picture")),
        0
    );
    assert!(
        fs::read_to_string(dir.join("picture"))
            .unwrap()
            .contains("<svg")
    );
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
