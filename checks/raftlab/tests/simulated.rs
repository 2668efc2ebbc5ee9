//! `raftlab run`, `random` and `compare` in the simulator.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Output;

use raftlab::scenario::library::SCENARIOS;
use raftlab_testing::wording;

/// Returns the path of this test's directory, which does not exist yet.
fn dir(name: &str) -> PathBuf {
    let dir = std::env::temp_dir().join(format!("raftlab-simulated-{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&dir);
    dir
}

fn lab(arguments: &[&str]) -> Output {
    crate::lab()
        .env("COLUMNS", "500")
        .args(arguments)
        .output()
        .unwrap()
}

fn all_output(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// Returns the report of a run.
fn json(run: &Path) -> serde_json::Value {
    serde_json::from_slice(&std::fs::read(run.join("report.json")).unwrap()).unwrap()
}

/// Returns the links of a page. Asserts that each is relative and leads to a file.
fn links(page: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(page).unwrap();
    let links = text
        .split("href=\"")
        .skip(1)
        .filter_map(|rest| rest.split('"').next());
    let links: Vec<_> = links.map(str::to_string).collect();
    for link in &links {
        assert!(
            !link.starts_with('/') && page.with_file_name(link).is_file(),
            "{link}"
        );
    }
    links
}

/// Returns the number of runs that an overview page shows as passed.
fn passed_runs(page: &Path) -> usize {
    let text = std::fs::read_to_string(page).unwrap();
    text.matches(">PASSED</b>").count()
}

#[test]
fn a_trace_about_progress_says_that_only_its_steps_are_played() {
    for (trace, is_about_progress) in [
        ("later-term-wins.trace", true),
        ("double-vote.trace", false),
    ] {
        let text = all_output(&lab(&["run", trace, "--dir", dir(trace).to_str().unwrap()]));
        assert_eq!(
            text.contains("may make progress"),
            is_about_progress,
            "{text}"
        );
    }
}

#[test]
fn an_answer_is_played_although_it_violates_nothing() {
    let answer = crate::repository().join("checks/check/tests/stored/0.8.0/results/answer.trace");
    let run = dir("answer");
    let output = lab(&[
        "run",
        answer.to_str().unwrap(),
        "--dir",
        run.to_str().unwrap(),
    ]);
    assert_eq!(output.status.code(), Some(0), "{}", all_output(&output));
}

#[test]
#[ignore = "slow"]
fn every_scenario_meets_its_expectations() {
    // `run all` prints ✔ for each scenario that went as it says, even if it says that a property is violated.
    let dir = dir("all");
    let output = lab(&["run", "all", "--dir", dir.to_str().unwrap()]);
    let text = all_output(&output);
    assert_eq!(output.status.code(), Some(0), "{text}");
    let passed = text.lines().filter(|line| line.starts_with('✔')).count();
    assert!(passed >= 20 && !text.contains('✗'), "{text}");

    let summary = |name: &str| {
        json(&dir.join(name))["summary"]
            .as_str()
            .unwrap()
            .to_string()
    };

    // Each summary says what was observed of the service, and explains an outage by the scenario's faults. That of a
    // scenario which declares a violation is only the name of the property.
    let (violating, holding): (Vec<_>, Vec<_>) = SCENARIOS
        .iter()
        .partition(|(_, text)| text.contains("\nviolates "));
    for (name, _) in &holding {
        let summary = summary(name);
        let is_explained = summary.starts_with("An outage of ") && summary.contains(": `");
        assert!(
            is_explained || summary.starts_with("No outage was seen"),
            "{name}: {summary}"
        );
    }

    // Summaries differ in more than numbers. The exceptions show the same as `replication` and `election`: an isolated
    // follower that does no harm, and a killed leader that is replaced.
    let mut seen = BTreeSet::new();
    let names = holding.iter().map(|(name, _)| *name);
    let mut repeating: Vec<_> = names
        .filter(|name| !seen.insert(summary(name).replace(|c: char| c.is_ascii_digit(), "")))
        .collect();
    repeating.sort_unstable();
    assert_eq!(repeating, ["rejoin", "survives"]);

    // The overview page links to every run. A declared violation passes, but is not shown as passed.
    let page = dir.join("index.html");
    assert_eq!(passed_runs(&page), passed - violating.len());
    assert_eq!(
        links(&page)
            .iter()
            .filter(|link| link.ends_with("/index.html"))
            .count(),
        passed
    );
    std::fs::remove_dir_all(&dir).unwrap();
}

#[test]
fn the_page_of_a_run_ends_where_its_journals_end() {
    let run = dir("page-ends");
    let page = || std::fs::read_to_string(run.join("index.html")).unwrap();
    lab(&["run", "truncated", "--dir", run.to_str().unwrap()]);
    assert!(page().contains("client: write y = new") && page().contains("took away the leader"));
    let journals = std::fs::read_dir(run.join("journals"))
        .unwrap()
        .map(|file| file.unwrap());
    for file in journals.filter(|file| file.file_name().to_string_lossy().starts_with("n2")) {
        std::fs::remove_file(file.path()).unwrap();
    }
    std::fs::remove_file(run.join("report.json")).unwrap();
    lab(&["report", run.to_str().unwrap()]);
    assert!(!page().contains("client: write y = new") && page().contains("the story ends early"));
}

#[test]
fn two_runs_with_the_same_seed_write_identical_files() {
    let run = |name: &str| {
        let dir = dir(name);
        let output = lab(&[
            "run",
            "election",
            "--seed",
            "7",
            "--dir",
            dir.to_str().unwrap(),
            "-q",
        ]);
        assert_eq!(output.status.code(), Some(0), "{}", all_output(&output));
        let read = |file: &str| std::fs::read(dir.join(file)).unwrap();
        let files = ["record.jsonl", "report.json", "index.html"].map(read);
        std::fs::remove_dir_all(&dir).unwrap();
        files
    };
    assert_eq!(run("first"), run("second"));
}

/// Returns the number after `word`.
fn count(line: &str, word: &str) -> u64 {
    let number = line
        .split(word)
        .nth(1)
        .and_then(|rest| rest.split(' ').next())
        .unwrap_or_default();
    number.replace(',', "").parse().unwrap_or(0)
}

#[test]
#[ignore = "slow"]
fn random_runs_violate_nothing() {
    // Exit code 0 means that no seed has violated a property. Every 20th seed is played twice, to check determinism.
    let output = lab(&["random", "--seeds", "64", "--seed", "0", "--for", "5s"]);
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{text}");
    assert!(
        text.starts_with("seed    0\n") && text.contains("64 runs, 4 of them twice"),
        "{text}"
    );
    assert!(text.trim_end().ends_with("--seed 0"), "{text}");
    assert_eq!(
        text.matches(" runs").count(),
        1,
        "the result is printed once: {text}"
    );

    // That means little unless the runs were eventful. The output counts each kind of fault after "faults", and each
    // property after "checked". All of these faults must have occurred, and these properties must have been checked.
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let (_, counts) = words.split_once(" faults ").unwrap();
    let (faults, properties) = counts.split_once(" checked ").unwrap();
    for fault in [
        "clock_jump",
        "clock_rate",
        "exit",
        "disk_rot",
        "disk_slow",
        "disk_stall",
        "kill",
        "link_cut",
        "link_delay",
        "link_drop",
        "link_duplicate",
        "pause",
        "power_cut",
    ] {
        assert!(count(faults, &format!("{fault} ")) > 0, "{fault}: {faults}");
    }
    // These are only the last words of each property, which its count follows.
    for property in [
        "does not disrupt the leader ",
        "link cannot depose the leader ",
        "nothing cannot depose the leader ",
        "serves despite faults ",
    ] {
        assert!(count(properties, property) > 0, "{property}: {properties}");
    }
}

#[test]
fn errors_suggest_the_correct_name() {
    for (arguments, exit) in [
        (&["random", "--without", "comit-own-term"][..], 2),
        (&["run", "election", "--set", "prevote=off"], 2),
        (&["run", "elction"], 65),
    ] {
        let output = lab(arguments);
        assert_eq!(output.status.code(), Some(exit), "{arguments:?}");
        wording(all_output(&output));
    }
}

/// `wording` compares each line of the output, and so the table, with this test's file in `tests/wording`. The added
/// line `END` reveals an output that stops early.
#[test]
fn compare_prints_two_runs_in_one_table() {
    // One scenario with two settings.
    let dir_of_both = dir("compared");
    let arguments = [
        "compare",
        "rejoin",
        "--set",
        "pre-vote=off",
        "--vs",
        "pre-vote=on",
        "--dir",
    ];
    let output = lab(&[&arguments[..], &[dir_of_both.to_str().unwrap()]].concat());
    assert_eq!(output.status.code(), Some(0), "{}", all_output(&output));
    all_output(&output)
        .lines()
        .chain(["END"])
        .for_each(|line| wording(line));
    std::fs::remove_dir_all(&dir_of_both).unwrap();

    // Two scenarios. The page shows the verdicts of both runs, and links to them.
    let dir_of_both = dir("compared-two");
    let output = lab(&[
        "compare",
        "truncated",
        "survives",
        "--dir",
        dir_of_both.to_str().unwrap(),
    ]);
    all_output(&output)
        .lines()
        .chain(["END"])
        .for_each(|line| wording(line));
    let page = dir_of_both.join("index.html");
    assert_eq!(passed_runs(&page), 2);
    assert_eq!(links(&page), ["a/index.html", "b/index.html"]);
    std::fs::remove_dir_all(&dir_of_both).unwrap();

    // Two runs that would be the same are a usage error.
    for same in [
        &["compare", "rejoin"][..],
        &["compare", "rejoin", "--servers", "3", "--vs", "servers=3"],
    ] {
        let output = lab(same);
        assert_eq!(output.status.code(), Some(2), "{}", all_output(&output));
        wording(all_output(&output));
    }
}

/// Only lines with a path can be longer.
#[test]
fn output_fits_80_columns() {
    let dirs = ["run", "compared"].map(|name| dir(&format!("narrow-{name}")));
    let [run, compared] = dirs.each_ref().map(|dir| dir.to_str().unwrap());
    for arguments in [
        &["run"][..],
        &["--help"],
        &["do", "--help"],
        &["run", "truncated", "--dir", run],
        &["report", run],
        &["compare", "truncated", "survives", "--dir", compared],
        &["random", "--seeds", "2", "--seed", "1", "--for", "2s"],
    ] {
        let text = all_output(
            &crate::lab()
                .args(arguments)
                .env("COLUMNS", "80")
                .output()
                .unwrap(),
        );
        // A path cannot be wrapped, and not every shell lets a command go on in the next line.
        let may_be_long = |line: &str| {
            line.contains("raftlab-simulated-") || (cfg!(windows) && line.starts_with("rerun"))
        };
        for line in text.lines().filter(|line| !may_be_long(line)) {
            assert!(line.chars().count() <= 80, "{arguments:?}: {line}");
        }
    }
    for dir in dirs {
        std::fs::remove_dir_all(&dir).unwrap();
    }
}

/// Runs a scenario with three servers and leader n1, then `lines`. Returns the exit code. What is printed from the first
/// of `lines` on is compared with the golden file.
#[track_caller]
fn run_lines(name: &str, lines: &str) -> Option<i32> {
    let dir = dir(name);
    let start = "up 3\nmove-leader n1\nexpect leader n1 within 4s\nput x 1 as one\nexpect one done within 2s\n";
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::write(dir.join("a.scenario"), format!("{start}{lines}\ndown\n")).unwrap();
    let lab = |arguments: &[&str]| {
        crate::lab()
            .current_dir(&dir)
            .env("COLUMNS", "500")
            .args(arguments)
            .output()
            .unwrap()
    };

    let output = lab(&["run", "a.scenario", "--dir", "run"]);
    if dir.join("run/report.json").exists() {
        assert_eq!(
            lab(&["report", "run"]).status.code(),
            output.status.code(),
            "{lines}: the report has another verdict"
        );
    }

    std::fs::remove_dir_all(&dir).unwrap();
    let text = all_output(&output);
    text.lines()
        .skip_while(|line| !line.ends_with("expect one done within 2s"))
        .skip(2)
        .for_each(|line| wording(line));
    // Otherwise lines could be missing at the end.
    wording("END");
    output.status.code()
}

#[test]
fn failed_expectations_show_the_cluster_state() {
    let missed = [
        "expect one failed within 1s",
        "expect one unknown within 1s",
        "expect one reads 1 within 1s",
        "expect x = 2 on all within 1s",
        "expect x = nothing on n1 within 1s",
        "expect y = 1 on all within 1s",
        "expect n1 truncated within 1s",
        "expect n2 installed a snapshot within 1s",
        "expect 1 leader change within 1s",
        "expect two leaders at once within 1s",
        "expect leader n2 within 1s",
        "kill n1\nexpect same leader for 4s",
        "kill n1\nexpect same leader for 300ms",
    ];
    for (index, lines) in missed.iter().enumerate() {
        assert_eq!(
            run_lines(&format!("missed-{index}"), lines),
            Some(20),
            "{lines}"
        );
    }

    let lines = "get x as read\nexpect read reads 1 within 1s\nexpect x = 1 on all within 1s";
    assert_eq!(run_lines("reads", lines), Some(0));
}

#[test]
fn impossible_commands_are_errors_and_stop_no_server() {
    assert_eq!(
        run_lines("busy", "load 2 clients\nmeasure put: 16 clients for 100ms"),
        Some(70)
    );
    assert_eq!(
        run_lines("flags", "restart all --read-mode leese"),
        Some(65)
    );
    assert_eq!(
        run_lines("nobody", "stop n1\nstop n2\nstop n3\nrestart all"),
        Some(70)
    );
    let lines = "restart all --read-mode lease\nexpect x = 1 on all within 2s\nmeasure a: 2 clients for 100ms reads 3:1";
    assert_eq!(run_lines("alone", lines), Some(0));
}

#[test]
fn a_scenario_can_deliver_and_drop_messages_and_fire_election_timers() {
    let slow = "link n1 n2 delay 300ms one-way\nlink n1 n3 delay 300ms one-way\n";
    // The first message opens the client's session.
    let write = "put x 2 as two\nwait 5ms\ndeliver n1 n2\nwait 5ms\ndeliver n1 n2\nexpect two done within 100ms\n";
    let lines = format!("{slow}{write}timeout n2\nwait 5ms\ndrop n1 n2\ndeliver n1 n2 9");
    assert_eq!(run_lines("by-hand", &lines), Some(70));
}

#[test]
fn missing_and_unexpected_violations_fail_a_run() {
    for violation in ["safety", "linearizability"] {
        assert_eq!(
            run_lines(violation, &format!("violates {violation}")),
            Some(20)
        );
    }

    let bypassed = include_str!("../../lab/scenario/scenarios/bypassed.scenario");
    for (undeclared, exit) in [("violates safety", 12), ("violates linearizability", 12)] {
        let file =
            std::env::temp_dir().join(format!("unsaid-{exit}-{}.scenario", std::process::id()));
        std::fs::write(&file, bypassed.replace(undeclared, "")).unwrap();
        let dir = dir(&format!("unsaid-{exit}"));
        let output = lab(&[
            "run",
            file.to_str().unwrap(),
            "--dir",
            dir.to_str().unwrap(),
            "-q",
        ]);
        assert_eq!(output.status.code(), Some(exit), "{}", all_output(&output));
        std::fs::remove_dir_all(&dir).unwrap();
        std::fs::remove_file(&file).unwrap();
    }
}

#[test]
fn a_server_with_a_corrupt_log_does_not_stop_the_others() {
    assert_eq!(run_lines("rot", "rot-disk n3"), Some(70));
    assert_eq!(
        run_lines(
            "rotted",
            "stop n3\nrot-disk n3\nput x 2 as two\nexpect two done within 2s"
        ),
        Some(0)
    );
}

#[test]
fn a_run_leaves_its_record_and_its_report() {
    let dir = dir("backend");
    let output = lab(&["run", "election", "--dir", dir.to_str().unwrap(), "-q"]);
    assert_eq!(output.status.code(), Some(0), "{}", all_output(&output));
    assert_eq!(json(&dir)["on"], "sim");
    let files = std::fs::read_dir(&dir)
        .unwrap()
        .map(|file| file.unwrap().file_name().into_string().unwrap());
    let expected = [
        ".raftlab-files",
        "index.html",
        "journals",
        "metrics.prom",
        "n1.log",
        "n2.log",
        "n3.log",
        "record.jsonl",
        "report.json",
    ];
    assert_eq!(
        files.collect::<BTreeSet<_>>(),
        expected.map(String::from).into()
    );
    std::fs::remove_dir_all(&dir).unwrap();
}

#[test]
fn a_fault_that_is_not_possible_is_skipped_after_try() {
    assert_eq!(
        run_lines(
            "try",
            "kill n2\ntry kill n2\ntry start all\nexpect all caught up within 4s"
        ),
        Some(0)
    );
    assert_eq!(
        run_lines(
            "power",
            "cut-power all\nstart all\nexpect x = 1 on all within 8s"
        ),
        Some(0)
    );
}

#[test]
fn shards_share_all_seeds() {
    let parts = ["1/2", "2/2"].map(|part| {
        let output = lab(&[
            "random", "--seeds", "7", "--seed", "1", "--for", "1s", "--shard", part, "-q",
        ]);
        assert_eq!(output.status.code(), Some(0), "{}", all_output(&output));
        let rerun = format!("--seed 1 --shard {part}");
        assert!(
            all_output(&output).contains(&rerun),
            "{}",
            all_output(&output)
        );
        let runs = all_output(&output)
            .lines()
            .find_map(|line| line.split_once(" runs").map(|(runs, _)| runs.to_string()));
        runs.unwrap().parse::<u64>().unwrap()
    });
    assert_eq!(parts, [4, 3]);
    let output = lab(&["random", "--shard", "3/2"]);
    assert_eq!(output.status.code(), Some(2));
    wording(all_output(&output));
}

#[test]
fn help_fits_on_two_screens_and_the_manual_has_the_rest() {
    let program = env!("CARGO_BIN_EXE_raftlab");
    let commands = "serve run compare random demo up do status down client drill report clean";
    raftlab_testing::assert_brief_help(program, &[]);
    for command in commands.split(' ') {
        raftlab_testing::assert_brief_help(program, &[command]);
    }
}

#[test]
fn help_begins_with_demo_and_run() {
    let help = all_output(&lab(&["--help"]));
    let entries = help.lines().filter_map(|line| line.strip_prefix("  "));
    let names = entries.filter_map(|entry| entry.split(' ').next());
    assert_eq!(names.take(2).collect::<Vec<_>>(), ["demo", "run"], "{help}");
}

#[test]
fn the_first_interrupt_stops_a_comparison_in_the_middle_of_a_run() {
    use raftlab_common::os::{self, Signal};

    let home = tempfile::TempDir::new().unwrap();
    let scenario = "up 3\nload 1 client\nwait 600s\n";
    std::fs::write(home.path().join("long.scenario"), scenario).unwrap();
    let mut compare = os::in_own_group(&mut crate::lab())
        .args("compare long.scenario --vs pre-vote=off --dir out".split(' '))
        .current_dir(&home)
        .spawn()
        .unwrap();

    let run = home.path().join("out/a");
    while !run.join("record.jsonl").exists() {
        assert!(compare.try_wait().unwrap().is_none());
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
    assert!(os::send(Signal::Interrupt, compare.id()));

    assert_eq!(compare.wait().unwrap().code(), Some(3));
    assert_eq!(json(&run)["verdict"], "INCOMPLETE");
}
