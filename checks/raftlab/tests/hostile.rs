//! Scenarios, run directories and logs that another person wrote.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use raftlab_testing::wording;

/// Sets the title, clears the screen (C0 and C1), reverses the text, and returns to the start of the line.
const ESCAPES: &str = "\u{1b}]0;title\u{7}\u{1b}[32m\u{9b}2J\u{202e}\u{2066}\u{8}";

/// Creates an empty directory with the program `./x`, which leaves the file `started`.
fn home(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("hostile-{name}"));
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("a directory");
    raftlab_testing::write_script(&dir.join("x"), ": > started");
    dir
}

fn lab(home: &Path, args: &[&str]) -> Output {
    crate::lab()
        .current_dir(home)
        .args(args)
        .output()
        .expect("lab runs")
}

fn run(home: &Path, scenario: &str, args: &[&str]) -> Output {
    fs::write(home.join("a.scenario"), scenario).expect("a file");
    lab(home, &[&["run", "a.scenario"], args].concat())
}

#[test]
fn only_the_command_line_names_a_program_or_a_path() {
    let home = home("programs");
    for (on, scenario) in [
        ("etcd", "up 1 --etcd ./x"),
        ("etcd", "up 1 --etcd=./x"),
        ("etcd", "up 1 --pre-vote --etcd ./x"),
        ("etcd", "up 1 --pre-vote=--etcd"),
        ("etcd", "up 1 wal-dir started"),
        ("etcd", "up 1 --pre-vote=true -wal-dir started"),
        ("etcd", "up 1 --log-outputs [\"started\"]"),
        ("hashicorp", "up 1 --hashicorp ./x"),
        ("udp", "up 1 --wal-dir started"),
        ("udp", "up 1 --cluster-key-file started"),
        ("udp", "up 1\nrestart all --record started"),
        ("udp", "up 1\nmove-log n1 started"),
        ("udp", "up 1\ntry move-log n1 started"),
    ] {
        let exit = run(&home, scenario, &["--on", on]).status.code();
        assert_eq!(exit, Some(65), "{scenario}");
        assert!(!home.join("started").exists(), "{scenario}");
    }

    run(&home, "up 1", &["--on", "etcd", "--set", "etcd=./x"]);
    let runs_etcd = cfg!(target_os = "linux");
    assert_eq!(
        home.join("started").exists(),
        runs_etcd,
        "the command line may"
    );
}

#[test]
fn a_mistyped_scenario_gets_a_suggestion() {
    let failure = raftlab::scenario::library::find("dmeo").unwrap_err();
    wording(&failure.message);
}

#[test]
fn a_run_directory_names_no_program_and_no_file_outside() {
    let home = home("directory");
    run(&home, "up 1\nput x 1\nwait 1s", &["--dir", "run"]);
    let document = fs::read_to_string(home.join("run/record.jsonl")).expect("a run");
    fs::write(home.join("outside"), "mine").expect("a file");

    for command in [
        "./x",
        "raftlab run $(./x)",
        "raftlab run `./x`",
        "raftlab run '$(./x)'",
    ] {
        fs::write(
            home.join("run/record.jsonl"),
            document.replace("raftlab run a.scenario", command),
        )
        .expect("a file");
        fs::remove_file(home.join("run/index.html")).expect("a page");
        #[cfg(unix)]
        std::os::unix::fs::symlink("../outside", home.join("run/index.html")).expect("a link");
        lab(&home, &["report", "run"]);
        assert!(!home.join("started").exists(), "{command}");
        assert!(fs::read_to_string(home.join("outside")).is_ok_and(|text| text == "mine"));
    }
}

#[test]
fn control_characters_do_not_reach_the_terminal() {
    let home = home("escapes");
    let scenario = format!(
        "# {ESCAPES}\nup 1\nput k{ESCAPES} {ESCAPES} as w\nexpect w done within 5s\nwait 1s"
    );

    let printed = |output: Output| [output.stdout, output.stderr].concat();
    for (what, text) in [
        (
            "a mistake",
            printed(run(&home, &format!("up 1\n{ESCAPES}"), &[])),
        ),
        (
            "a flag",
            printed(run(&home, &format!("up 1 --read-mode {ESCAPES}"), &[])),
        ),
        ("a run", printed(run(&home, &scenario, &["--dir", "run"]))),
        ("JSON", printed(run(&home, &scenario, &["-w", "json"]))),
        ("a report", printed(lab(&home, &["report", "run"]))),
    ] {
        let text = String::from_utf8(text).expect("text");
        assert!(
            text.contains("2J"),
            "{what} does not show the input: {text}"
        );
        assert!(
            !text.contains(|c: char| !c.is_ascii_graphic() && ESCAPES.contains(c)),
            "{what}: {text:?}"
        );
    }
}

#[test]
fn a_run_does_not_adopt_a_directory_with_other_files() {
    let home = home("adopted");
    fs::create_dir(home.join("n1")).expect("a directory");
    for dir in [".", "new/.."] {
        assert_eq!(run(&home, "up 1", &["--dir", dir]).status.code(), Some(65));
        assert!(home.join("n1").exists());
    }
}
