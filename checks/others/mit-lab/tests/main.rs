//! `raftlab-others test`, on etcd's Raft library behind the lab's interface, with bugs planted in it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// The lab's files. The package of the program `raftlab-others` builds these tests.
const LAB: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/mit-lab/tests/lab");
const ADAPTER: &str = include_str!("lab/raft/raft.go");

/// Edits of the library. It gets our import paths and a switch for the bug of Figure 8, and it loses the no-op of a new
/// leader, for which the lab's interface has no place.
const EDITS: [(&str, &str); 6] = [
    ("go.etcd.io/etcd/raft", "lab/etcd"),
    ("github.com/golang/protobuf/proto", "lab/proto"),
    ("github.com/gogo/protobuf/proto", "lab/proto"),
    ("github.com/gogo/protobuf/gogoproto", "lab/proto"),
    (
        "if !r.appendEntry(emptyEnt)",
        "if false && !r.appendEntry(emptyEnt)",
    ),
    (
        "l.zeroTermOnErrCompacted(l.term(maxIndex)) == term",
        "(CommitsOldTerms || l.zeroTermOnErrCompacted(l.term(maxIndex)) == term)",
    ),
];

const SNAPSHOTS: &str = "up 3 --snapshot-count 1\nseed 1\nexpect leader within 9s\nisolate follower\n\
    put x 1\nput x 2\nwait 1s\nheal\nexpect all caught up within 30s";
const RESTART: &str = "up 3\nseed 1\nexpect all caught up within 9s\ncut-power all\nstart all\n\
    expect all caught up within 30s";

/// Returns the directory that `checks/others/mit-lab/tests/install.sh` has filled.
fn tools() -> PathBuf {
    let tools = std::env::var_os("RAFTLAB_GO_TOOLS");
    tools
        .expect("RAFTLAB_GO_TOOLS is set: see checks/others/mit-lab/tests/install.sh")
        .into()
}

fn temporary(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join("mit-lab")
        .join(name)
}

/// Copies a directory, with the edits.
fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().flatten() {
        let copied = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &copied);
        } else if let Ok(text) = fs::read_to_string(entry.path()) {
            let edited = EDITS
                .iter()
                .fold(text, |text, (old, new)| text.replace(old, new));
            fs::write(copied, edited).unwrap();
        }
    }
}

/// Assembles a checkout, in which the lab is nested two directories deep.
fn assemble(name: &str, tools: &Path) -> PathBuf {
    let checkout = temporary(name);
    let root = checkout.join("course/src");
    let _ = fs::remove_dir_all(&checkout);
    copy(Path::new(LAB), &root);
    copy(&tools.join("etcd-raft"), &root.join("etcd"));
    fs::create_dir(root.join("logs")).unwrap();
    fs::write(
        root.join("etcd/planted.go"),
        "package raft\nvar CommitsOldTerms bool\n",
    )
    .unwrap();
    checkout
}

/// What the command printed, on one line, and its exit code.
struct Run {
    text: String,
    exit: i32,
    out: PathBuf,
}

impl Run {
    fn of(checkout: &Path, planted: &str, arguments: &str) -> Run {
        let go = tools().join("go/bin/go");
        let thread = std::thread::current();
        let out = temporary(&format!(
            "out-{planted}-{}",
            thread.name().unwrap_or_default()
        ));
        let mut command = Command::new(env!("CARGO_BIN_EXE_raftlab-others"));
        command.current_dir(env!("CARGO_TARGET_TMPDIR"));
        command.env("PLANTED", planted).env("RAFTLAB_GO", go);
        command.arg("test").arg(checkout).arg("--dir").arg(&out);
        let output = command.args(arguments.split_whitespace()).output().unwrap();

        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        println!("{text}");
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        Run {
            text,
            exit: output.status.code().unwrap(),
            out,
        }
    }

    #[track_caller]
    fn assert(&self, exit: i32, phrases: &[&str]) {
        assert_eq!(self.exit, exit);
        for phrase in phrases {
            assert!(self.text.contains(phrase), "missing: {phrase}");
        }
    }

    fn file(&self, extension: &str) -> String {
        fs::read_to_string(self.out.join(format!("failure-1.{extension}"))).unwrap()
    }
}

/// Runs the command on the common checkout.
fn run(planted: &str, arguments: &str) -> Run {
    static CHECKOUT: OnceLock<PathBuf> = OnceLock::new();
    let tools = tools();
    let checkout = CHECKOUT.get_or_init(|| {
        // The first build takes long, so the other tests wait for it instead of repeating it.
        let checkout = assemble("common", &tools);
        Run::of(&checkout, "", "--run election --seed 1");
        checkout
    });
    Run::of(checkout, planted, arguments)
}

fn play(planted: &str, scenario: &str) -> Run {
    fs::create_dir_all(temporary("")).unwrap();
    fs::write(temporary(&format!("{planted}.scenario")), scenario).unwrap();
    run(planted, &format!("--run mit-lab/{planted}.scenario"))
}

/// Returns the place of the line that is marked for a bug.
fn place(planted: &str) -> String {
    let mark = format!("// planted: {planted}");
    let position = ADAPTER.lines().position(|line| line.ends_with(&mark));
    format!("raft.go:{}", position.unwrap() + 1)
}

#[test]
#[ignore = "needs Go"]
fn a_correct_solution_passes_and_is_not_called_verified() {
    let run = run("", "--seeds 8");
    run.assert(
        3,
        &[
            "0 of 16 runs failed: 2 tests",
            "0 of 48 runs",
            "0 of 8 runs",
            "go test -race",
            "--course-faults",
        ],
    );
    assert!(!run.text.contains("VERIFIED") && !run.text.contains("given up"));
    assert_eq!(
        fs::read_dir(temporary("common/course/src/raft"))
            .unwrap()
            .count(),
        3
    );
}

#[test]
#[ignore = "takes minutes, and needs Go"]
fn a_correct_solution_survives_all_cases() {
    let run = run("", "--run random --seeds 10000");
    run.assert(3, &["0 of 10,000 runs failed"]);
}

#[test]
#[ignore = "needs Go"]
fn a_flaky_test_gets_a_seed_that_repeats_it() {
    let first = run("flaky", "--run course --seeds 12");
    first.assert(
        20,
        &["TestElection3A, failure: raft_test.go", "the leader is 0"],
    );
    let output = first.file("txt");

    let (_, arguments) = first.text.split_once("--run ").unwrap();
    let (arguments, _) = arguments.split_once(" note").unwrap();
    let again = run("flaky", &format!("--run {arguments}"));
    again.assert(20, &["1 of 1 runs failed"]);
    assert_eq!(again.file("txt"), output);
}

#[test]
#[ignore = "needs Go"]
fn a_search_repeats_exactly_and_other_seeds_differ() {
    let digests = |arguments| {
        let run = run("", &format!("-q -w json --seeds 3 {arguments}"));
        let results: serde_json::Value = serde_json::from_str(&run.text).unwrap();
        let rows = results["rows"].as_array().unwrap().iter();
        Some(
            rows.map(|row| row["digest"].to_string())
                .collect::<Vec<_>>(),
        )
    };
    let Some(first) = digests("") else { return };
    assert_eq!(digests("").unwrap(), first);

    let other = digests("--seed 100").unwrap();
    assert!(
        first
            .iter()
            .zip(&other)
            .all(|(first, other)| first != other)
    );
}

#[test]
#[ignore = "needs Go"]
fn a_failed_test_of_the_course_is_shown_step_by_step() {
    let run = run("chatty", "--run TestReplication3B --seed 1");
    run.assert(
        20,
        &[
            "leads term 1",
            "is cut off",
            "Start is called on",
            "applies 42 at index 1",
        ],
    );
    assert!(run.file("html").contains("prints `") && run.file("html").contains("proposing 42`"));
}

#[test]
#[ignore = "needs Go"]
fn debug_output_does_not_change_a_run() {
    let failing = format!("{RESTART}\nexpect x = never on all within 1s");
    let quiet = play("quiet", &failing);
    let chatty = play("chatty", &failing);
    let steps = |run: &Run| {
        run.text
            .split_once("It happens at")
            .unwrap()
            .1
            .split(" output ")
            .next()
            .map(String::from)
    };
    assert_eq!(steps(&quiet), steps(&chatty));
    assert!(chatty.file("txt").contains("applying 1"));
}

#[test]
#[ignore = "needs Go"]
fn a_log_file_is_shown_and_not_written_into_the_checkout() {
    let run = run("log-file", "--run replication --seed 1");
    run.assert(3, &["output.txt"]);
    assert!(
        fs::read_to_string(run.out.join("output.txt"))
            .unwrap()
            .contains("n2 process 5000000")
    );
    assert!(!temporary("common/course/src/logs/raft.log").exists());
}

#[test]
#[ignore = "needs Go"]
fn a_random_failure_is_shrunk_shown_and_repeated() {
    let first = run("skip-entry", "--run random --seeds 2 --course-faults");
    first.assert(
        12,
        &[
            "random, order of applied entries",
            "applied index 4 when its service expected index 3",
        ],
    );
    assert!(!first.text.contains("beyond the course's"));
    assert!(first.file("scenario").lines().count() <= 12);
    assert!(first.file("html").contains("proposing 101`"));

    let again = play("skip-entry", &first.file("scenario"));
    again.assert(12, &["1 of 1 runs failed", "applied index 4"]);
}

#[test]
#[ignore = "needs Go"]
fn extra_faults_are_only_blamed_if_a_failure_needs_them() {
    let extras = "--run random --seed 2 --seeds 1";
    let plain = run("skip-entry", extras);
    plain.assert(12, &["This can cost you points"]);
    assert!(!plain.text.contains("never injects"));

    let needs_pauses = run("impatient", "--run random --seeds 4");
    needs_pauses.assert(12, &["never injects: goroutines that pause before a lock."]);
    let wrapper = format!("goes on at {}, called from raft.go:", place("deadlock"));
    needs_pauses.assert(12, &[&wrapper]);
}

#[test]
#[ignore = "needs Go"]
fn a_failure_is_sought_afresh_with_the_faults_of_the_course() {
    // With three servers, as in this seed, the panic needs a paused goroutine. With five, it needs no fault.
    let run = run("two-causes", "--run random --seed 6");
    run.assert(
        12,
        &[
            "searching again",
            "shrinking seed",
            "This can cost you points",
        ],
    );
    assert!(!run.text.contains("never injects"));
}

#[test]
#[ignore = "needs Go"]
fn each_kind_of_failure_is_explained_or_named() {
    let run = run("many-panics", "--run random --seeds 30 --course-faults");
    let kinds = run.text.matches("first with seed").count();
    run.assert(12, &["also random fails with seed"]);
    assert_eq!(run.text.matches("This can cost you points").count(), kinds);
}

#[test]
#[ignore = "needs Go"]
fn a_leader_that_lacks_an_applied_entry_is_named_as_the_reason_for_a_stall() {
    let run = run("stubborn", "--run figure-8 --seeds 3");
    run.assert(
        12,
        &[
            "figure-8, Leader Completeness: n5 leads term",
            "without command 102",
        ],
    );
    assert!(!run.text.contains("progress"));
}

#[test]
#[ignore = "needs Go"]
fn a_run_in_which_nothing_is_left_to_fail_does_not_pass() {
    run("exits", "--run TestElection3A --seed 1").assert(20, &["exited before the test had ended"]);

    let all_down = "up 3\nseed 1\ncut-power all\nexpect all caught up within 1s";
    play("all-down", all_down).assert(20, &["1 of 1 runs failed"]);
}

#[test]
#[ignore = "needs Go"]
fn the_steps_show_votes_and_count_rejections() {
    let failing =
        "up 3\nseed 1\nexpect leader within 9s\nwait 1s\nexpect x = never on all within 1s";
    let votes = play("clears-vote", failing);
    votes.assert(12, &["votes for n", "clears its vote for n"]);

    let rejections = play("rejects", failing);
    rejections.assert(12, &["times in a row"]);
    assert!(!rejections.text.contains("clears its vote"));
    assert!(rejections.text.matches("times in a row").count() <= 8);
}

#[test]
#[ignore = "needs Go"]
fn different_panics_at_one_place_get_different_lines() {
    let run = run("two-panics", "--run random --seeds 12 --course-faults");
    run.assert(
        12,
        &["random, crash: panic: odd", "random, crash: panic: even"],
    );
}

#[test]
#[ignore = "needs Go"]
fn a_search_ends_at_its_time_and_says_what_it_has_left_out() {
    let run = run("", "--for 1ms");
    run.assert(
        15,
        &[
            "nothing was tested",
            "there was no time for 9 tests and scenarios",
        ],
    );
}

#[test]
#[ignore = "needs Go"]
fn a_checkout_with_a_module_for_each_package_runs() {
    let tools = tools();
    let checkout = assemble("modules", &tools);
    let root = checkout.join("course/src");
    fs::remove_file(root.join("go.mod")).unwrap();
    for package in ["labrpc", "etcd", "proto"] {
        let clause = format!("module lab/{package}\ngo 1.22\n");
        fs::write(root.join(package).join("go.mod"), clause).unwrap();
    }

    // The place of `labrpc` is left to a `go.work`.
    let module = "module lab/raft\ngo 1.22\nrequire (\n\tlab/etcd v0.0.0\n\tlab/proto v0.0.0\n)\n\
        replace lab/etcd => ../etcd\nreplace lab/proto => ../proto\n";
    fs::write(root.join("raft/go.mod"), module).unwrap();
    Run::of(&checkout, "", "--run election --seed 1").assert(3, &["0 of 1 runs failed"]);
}

#[test]
#[ignore = "needs Go"]
fn the_scenario_of_figure_8_finds_its_bug() {
    let run = run("commit-old-terms", "--run figure-8 --seeds 3");
    run.assert(12, &["figure-8, State Machine Safety"]);
}

#[test]
#[ignore = "needs Go"]
fn each_property_can_be_violated() {
    let two_candidates = "up 3\nseed 1\nisolate n1\nisolate n2\nwait 5s";
    let cases = [
        (
            "candidates-lead",
            two_candidates,
            "both said that they lead term 1",
        ),
        (
            "forget-log",
            RESTART,
            "applied command 101 at index 1, and after a restart",
        ),
        (
            "silent-after-restart",
            RESTART,
            "progress: `expect all caught up",
        ),
        ("wrong-snapshot", SNAPSHOTS, "that no service has taken"),
    ];
    for (planted, scenario, phrase) in cases {
        let run = play(planted, scenario);
        run.assert(12, &[phrase]);
    }
}

#[test]
#[ignore = "needs Go"]
fn a_lenient_scenario_does_not_judge_its_expectations() {
    let lines = "seed 1\nisolate n1\nexpect all caught up within 5s";
    let strict = play("strict", &format!("up 3\n{lines}"));
    strict.assert(20, &["The last applied index is 0 on n1"]);
    let lenient = play("lenient", &format!("up 3 --lenient true\n{lines}"));
    lenient.assert(3, &["0 of 1 runs failed"]);
}

#[test]
#[ignore = "needs Go"]
fn crashes_and_deadlocks_name_their_line() {
    let cases = [
        ("panic", "index out of range"),
        ("fatal", "giving up"),
        ("hoard", "more than 1 GiB"),
        ("deadlock", "[sync.Mutex.Lock] at"),
    ];
    for (planted, phrase) in cases {
        let run = play(planted, SNAPSHOTS);
        run.assert(12, &[phrase, &place(planted)]);
        assert!(planted == "deadlock" || run.text.contains(&format!(", {})", place(planted))));
    }
}

#[test]
#[ignore = "needs Go"]
fn a_loop_that_polls_is_named_and_lets_time_pass() {
    let run = run("polling", "--run replication --seed 1");
    run.assert(3, &["A loop polls", &place("polling")]);
}

#[test]
#[ignore = "needs Go"]
fn a_loop_that_waits_for_a_plain_variable_is_interrupted() {
    let run = run("spin", "--run replication --seed 1");
    run.assert(3, &["A loop polls", &place("spin")]);
}

#[test]
#[ignore = "spins for a virtual minute, and needs Go"]
fn an_endless_loop_is_named_in_all_cases() {
    let run = play("busy-loop", SNAPSHOTS);
    run.assert(12, &[&format!("[busy loop] at {}", place("busy-loop"))]);
}

#[test]
#[ignore = "needs Go"]
fn a_solution_is_tested_for_what_it_has() {
    let early = run("only-elections", "--seeds 2");
    early.assert(
        3,
        &[
            "elections at most",
            "6 tests and scenarios of later parts were skipped",
            "failed: TestElection3A",
            "0 of 2 runs failed: election",
        ],
    );
    run("no-snapshots", "--seeds 2").assert(3, &["it takes no snapshots"]);
}

#[test]
#[ignore = "needs Go"]
fn a_library_that_only_other_labs_need_is_not_downloaded() {
    let tools = tools();
    let checkout = assemble("required", &tools);
    let module = checkout.join("course/src/go.mod");
    let requirements =
        "module lab\ngo 1.15\nrequire (\n\texample.invalid/unused v1.0.0 // indirect\n)\n";
    fs::write(module, requirements).unwrap();

    // Only a module as old as the course's makes Go load all that it requires. Our own files need a newer language.
    for package in ["raft", "labrpc", "proto"] {
        for entry in fs::read_dir(checkout.join("course/src").join(package))
            .unwrap()
            .flatten()
        {
            let code = fs::read_to_string(entry.path()).unwrap();
            fs::write(entry.path(), format!("//go:build go1.22\n\n{code}")).unwrap();
        }
    }
    Run::of(&checkout, "", "--run election --seed 1").assert(3, &["0 of 1 runs failed"]);
}

#[test]
#[ignore = "needs Go"]
fn what_cannot_run_is_refused() {
    let tools = tools();
    play("unsupported", "up 3\nstall-disk n1").assert(65, &["`stall-disk n1` is not possible"]);

    let checkout = assemble("broken", &tools);
    Run::of(&checkout, "", "--go /bin/false")
        .assert(2, &["Go was not found", "every release of Go 1.26"]);

    let root = checkout.join("course/src");
    fs::remove_file(root.join("go.mod")).unwrap();
    fs::write(
        root.join("raft/extra.go"),
        "package raft\n\nvar x = missing\n",
    )
    .unwrap();
    Run::of(&checkout, "", "").assert(65, &["extra.go:3:9: undefined: missing"]);

    fs::write(root.join("labrpc/labrpc.go"), "package labrpc\n").unwrap();
    Run::of(&checkout, "", "").assert(65, &["labrpc.go must contain", "restore the course's"]);
    Run::of(&root.join("etcd"), "", "").assert(65, &["contains no Raft lab"]);
}

#[test]
fn a_folder_without_a_lab_is_refused() {
    let empty = tempfile::tempdir().unwrap();
    let mut raftlab = Command::new(env!("CARGO_BIN_EXE_raftlab-others"));
    let output = raftlab.arg("test").arg(empty.path()).output().unwrap();

    let message = String::from_utf8_lossy(&output.stderr);
    let (exit, reason) = if cfg!(windows) {
        (69, "works only on Linux and macOS")
    } else {
        (65, "contains no Raft lab")
    };
    assert_eq!(output.status.code(), Some(exit), "{message}");
    assert!(message.contains(reason), "{message}");
}
