//! Scenarios, run directories and logs that another person wrote.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Output;

use raftlab_lab::scenario::Scenario;
use raftlab_lab::serve::session::{Purpose, play};

/// Sets the title, clears the screen (C0 and C1), reverses the text, and returns to the start of the line.
const ESCAPES: &str = "\u{1b}]0;title\u{7}\u{1b}[32m\u{9b}2J\u{202e}\u{2066}\u{8}";

/// Creates an empty directory with the program `./x`, which leaves the file `started`.
fn home(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("hostile-{name}"));
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("a directory");
    fs::write(dir.join("x"), "#!/bin/sh\n: > started\n").expect("a file");
    fs::set_permissions(dir.join("x"), fs::Permissions::from_mode(0o755)).expect("permissions");
    dir
}

fn lab(home: &Path, args: &[&str]) -> Output {
    crate::lab().current_dir(home).args(args).output().expect("lab runs")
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
        assert_eq!((exit, home.join("started").exists()), (Some(65), false), "{scenario}");
    }
    run(&home, "up 1", &["--on", "etcd", "--set", "etcd=./x"]);
    assert!(home.join("started").exists(), "the command line may");
}

#[test]
fn a_mistyped_scenario_gets_a_suggestion() {
    let failure = raftlab_lab::scenario::library::find("dmeo").unwrap_err();
    assert!(failure.message.contains("did you mean `demo`"));
}

#[test]
fn a_run_directory_names_no_program_and_no_file_outside() {
    let home = home("directory");
    run(&home, "up 1\nput x 1\nwait 1s", &["--dir", "run"]);
    let document = fs::read_to_string(home.join("run/record.jsonl")).expect("a run");
    fs::write(home.join("outside"), "mine").expect("a file");
    for command in ["./x", "raftlab run $(./x)", "raftlab run `./x`", "raftlab run '$(./x)'"] {
        fs::write(home.join("run/record.jsonl"), document.replace("raftlab run a.scenario", command))
            .expect("a file");
        fs::remove_file(home.join("run/index.html")).expect("a page");
        symlink("../outside", home.join("run/index.html")).expect("a link");
        lab(&home, &["report", "run"]);
        assert!(!home.join("started").exists(), "{command}");
        assert!(fs::read_to_string(home.join("outside")).is_ok_and(|text| text == "mine"));
    }
}

#[test]
fn control_characters_do_not_reach_the_terminal() {
    let home = home("escapes");
    let scenario =
        format!("# {ESCAPES}\nup 1\nput k{ESCAPES} {ESCAPES} as w\nexpect w done within 5s\nwait 1s");
    fs::write(home.join(format!("n1{ESCAPES}.log")), ESCAPES).expect("a file");
    let printed = |output: Output| [output.stdout, output.stderr].concat();
    for (what, text) in [
        ("a mistake", printed(run(&home, &format!("up 1\n{ESCAPES}"), &[]))),
        ("a flag", printed(run(&home, &format!("up 1 --read-mode {ESCAPES}"), &[]))),
        ("a run", printed(run(&home, &scenario, &["--dir", "run"]))),
        ("JSON", printed(run(&home, &scenario, &["-w", "json"]))),
        ("a log", printed(lab(&home, &["diagnose", &format!("n1{ESCAPES}.log")]))),
        ("a report", printed(lab(&home, &["report", "run"]))),
    ] {
        let text = String::from_utf8(text).expect("text");
        assert!(text.contains("2J"), "{what} does not show the input: {text}");
        assert!(!text.contains(|c: char| !c.is_ascii_graphic() && ESCAPES.contains(c)), "{what}: {text:?}");
    }
}

/// Each `N` is replaced by extreme numbers. The line must be refused or carried out, and must not panic.
#[test]
fn extreme_numbers_cause_no_panic() {
    let lines = [
        "add nN\ngrow 5",
        "propose add nN\ngrow 5",
        "propose-add nN\nadd nN",
        "edit-cluster nN n1,nN\ngrow 5",
        "grow N",
        "load N clients for 10ms",
        "load 1 clients for 10ms reads N:N",
        "load 1 clients for 10ms reads N:1 keys N",
        "load 1 clients for Nus rate 1",
        "load 1 clients for 10ms rate N",
        "measure m: 16 clients for 1ms reads N:1",
        "measure m: 1 clients for Nus reads 1:0 keys 1",
        "pause n1 Nus",
        "link n1 n2 delay Nus jitter Nus drop N%",
        "link n1 n2 delay Nus jitter Nus",
        "slow-disk n1 Nus jitter Nus",
        "skew n1 N%",
        "jump n1 +Nus\njump n2 -Nus",
        "deliver n1 n2 N",
        "expect N leader changes within 1ms",
        "restart all --snapshot-count N",
        "restart all --read-mode lease --max-clock-drift N%",
        "restart all --election-timeout Nus",
    ];
    let numbers = [0, 1, 100, 200, u32::MAX.into(), 86_400_000_000, u64::MAX - 1, u64::MAX];
    let mut played = 0;
    for line in lines {
        // A long measurement would only run into the limit of steps.
        for number in
            numbers.into_iter().filter(|number| *number <= 200 || !line.contains("measure m: 1 clients"))
        {
            let text = format!("up 3\n{}\nput x 1\nwait 200ms", line.replace('N', &number.to_string()));
            let outcome = std::panic::catch_unwind(|| {
                Scenario::parse("a", &text).is_ok() && play(&text, Purpose::Stage).is_ok()
            });
            played += usize::from(outcome.unwrap_or_else(|_| panic!("{text}")));
        }
    }
    assert!(played > 60, "only {played} scenarios were played");
}
