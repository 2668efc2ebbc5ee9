//! The command `check`: verdicts, exit codes, files and error messages.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Output, Stdio};

use raftlab_common::os::{self, Signal};
use raftlab_suites::catalogue::SUITES;
use raftlab_traces::gallery;

/// Creates a directory for a test.
pub fn scratch(name: &str) -> PathBuf {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::create_dir_all(&dir).expect("a scratch directory");
    dir
}

pub fn check(name: &str, args: &[&str]) -> Output {
    let dir = scratch(name);
    let output = crate::check().args(args).current_dir(dir).output();
    output.expect("check runs")
}

pub fn exit(output: &Output) -> i32 {
    output.status.code().expect("check ends by itself")
}

pub fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("stdout is text")
}

pub fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).expect("stderr is text")
}

pub fn json(output: &Output) -> serde_json::Value {
    serde_json::from_slice(&output.stdout).expect("one JSON document on stdout")
}

const TRACE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../counterexamples/rules/persist-vote.trace"
);

const SMALL: [&str; 3] = ["run", "--max-term=1", "--max-commands=0"];

// Exit codes of `check`.
const USAGE_ERROR: i32 = 2;
const INCOMPLETE: i32 = 3;
const INVALID_DATA: i32 = 65;
const IO_ERROR: i32 = 74;

/// Fields of a world's report that must not depend on how its search was carried out.
const RESULT_FIELDS: [&str; 7] = [
    "verdict",
    "states",
    "generated",
    "depth",
    "levels",
    "actions",
    "properties",
];

/// Runs a command line whose arguments have no spaces.
pub fn line(command: &str) -> Output {
    line_in("lines", command)
}

/// Runs a command line whose arguments have no spaces, in the scratch directory with this `name`.
fn line_in(name: &str, command: &str) -> Output {
    check(name, &command.split(' ').collect::<Vec<_>>())
}

/// Returns the part of a JSON report about the first world.
fn first_world(output: &Output) -> serde_json::Value {
    json(output)["checks"][0].clone()
}

#[track_caller]
fn assert_same_fields(world: &serde_json::Value, expected: &serde_json::Value, fields: &[&str]) {
    for &field in fields {
        assert_eq!(world[field], expected[field], "{field}");
    }
}

/// Searches a tiny world to its end, and checks that the JSON report is consistent.
#[test]
fn a_complete_search_is_verified() {
    let output = check("verified", &[&SMALL[..], &["-w", "json"]].concat());
    let report = json(&output);
    assert_eq!((exit(&output), &report["verdict"]), (0, &"VERIFIED".into()));
    assert_eq!(report["schema"], "raftlab-check/4");

    // By default, our own engine compares whole states, and treats the 3! = 6 ways to name three servers as one.
    let world = &report["checks"][0];
    assert_eq!(world["engine"], "raftlab");
    assert_eq!(world["told_apart_by"], "states");
    assert_eq!(world["symmetry"], 6);

    // No limit has stopped the search. The world has 158 states, and each visited state stands for up to 6 of them.
    assert!(world["limit"].is_null(), "{}", world["limit"]);
    assert_eq!(world["states_full"], 158);
    let states = world["states"].as_u64().expect("a count");
    assert!(
        (158 / 6..80).contains(&states),
        "{states} states with symmetry reduction"
    );

    // The counts of the levels of the breadth-first search add up to the totals.
    let sum = |field: &str| -> u64 {
        let levels = world["levels"].as_array().expect("levels").iter();
        levels
            .map(|level| level[field].as_u64().expect("a count"))
            .sum()
    };
    assert_eq!(sum("states"), states);
    assert_eq!(Some(sum("generated")), world["generated"].as_u64());

    // Every property holds, and every kind of action was taken.
    for property in world["properties"].as_array().expect("properties") {
        assert_ne!(property["violated"], true, "{property}");
    }
    for action in world["actions"].as_array().expect("actions") {
        assert!(action["taken"].as_u64() > Some(0), "{action}");
    }
}

#[test]
fn a_search_stopped_by_a_limit_is_incomplete() {
    let limited = ["run", "replication", "--max-states", "500", "-w", "json"];
    let output = check("incomplete", &limited);
    let report = json(&output);
    assert_eq!(
        (exit(&output), &report["verdict"]),
        (3, &"INCOMPLETE".into())
    );
    assert_eq!(report["checks"][1]["limit"], "states");
    let allowed = check(
        "incomplete",
        &[&limited[..], &["--allow-incomplete"]].concat(),
    );
    assert_eq!(
        (exit(&allowed), &json(&allowed)["verdict"]),
        (0, &"INCOMPLETE".into())
    );
}

#[test]
fn bounds_alone_define_one_world() {
    let report = json(&line("run --servers 2 --max-crashes 1 -w json"));
    let [world] = &report["checks"].as_array().unwrap()[..] else {
        panic!("{report}")
    };
    assert_eq!(
        world["world"],
        "2 servers · terms <= 2 · commands <= 1 · crashes <= 1"
    );
    assert_eq!(world["bounds"]["max_crashes"], 1);
    assert_eq!(world["unreached_bounds"], serde_json::json!([]));
    assert_eq!(world["verdict"], "VERIFIED");

    let report = json(&line(
        "weaken one-vote-per-term --servers 5 --max-term 1 -w json",
    ));
    assert_eq!(report["rules"][0]["bounds"]["servers"], 5);
    assert_eq!(report["rules"][0]["steps"], 10);
}

#[test]
fn counterexamples_are_known_by_name() {
    assert_eq!(exit(&line("replay figure-8")), 0);
}

#[test]
fn weaken_claims_nothing_after_a_search_that_was_stopped() {
    let output = check("undecided", &["weaken", "commit-own-term", "--for", "1ms"]);
    assert_eq!(exit(&output), 3);
    assert!(stdout(&output).contains("it is not known whether"));
}

#[test]
fn output_that_cannot_be_written_is_no_success() {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);

    let mut search = crate::check();
    search.args(SMALL);
    let status = search
        .current_dir(scratch("unread"))
        .stdout(writer)
        .status();
    assert!(!status.expect("check runs").success());
}

#[test]
#[ignore = "slow"]
fn all_engines_count_the_same_states() {
    let count = |args: &[&str]| {
        let output = check("engines", &[&SMALL[..], args, &["-w", "json"]].concat());
        let world = first_world(&output);
        (
            world["states_full"].clone(),
            world["depth"].clone(),
            world["verdict"].clone(),
        )
    };
    let by_stateright = count(&["--engine", "stateright-bfs"]);
    assert_eq!(by_stateright.0, 158);
    assert_eq!(count(&["--engine", "stateright-dfs"]).0, by_stateright.0);
    assert_eq!(count(&[]), by_stateright);
    assert_eq!(
        count(&["--symmetry", "off", "--exact", "--threads", "2"]),
        by_stateright
    );
    assert_eq!(
        count(&["--fingerprints", "--fingerprint-seed", "7"]),
        by_stateright
    );
    let simulated = check(
        "engines",
        &[
            &SMALL[..],
            &["--engine", "stateright-simulation", "--for", "1s"],
        ]
        .concat(),
    );
    assert_eq!(exit(&simulated), 3);
}

/// `--unreduced` turns off all reductions, just as the catalogue does for a world that it marks as unreduced.
#[test]
#[ignore = "slow"]
fn a_world_is_unreduced_by_its_flag_as_by_the_catalogue() {
    let search = |flags: &str| {
        let command = format!("run replication -w json {flags}");
        first_world(&line_in("unreduced", &command))
    };

    // The catalogue marks world 6 as unreduced. The flags give world 1 the same bounds.
    let by_catalogue = search("--world 6");
    let flags = "--world 1 --servers 2 --max-term 3 --max-commands 0 --unreduced";
    let by_flag = search(flags);
    let by_stateright = search(&format!("{flags} --engine stateright-bfs"));

    // All three searches visit the same states, and rest on no assumption of a reduction.
    let fields = [
        "bounds",
        "states",
        "states_full",
        "symmetry",
        "drops_dead",
        "assumptions",
    ];
    assert_same_fields(&by_flag, &by_catalogue, &fields);
    assert_same_fields(&by_stateright, &by_catalogue, &fields);
    assert_eq!(by_flag["assumptions"], serde_json::json!([]));

    // A flag that turns on a reduction contradicts `--unreduced`.
    for flag in [["--reduce", "all"], ["--symmetry", "on"]] {
        let args = [&SMALL[..], &["--unreduced"], &flag].concat();
        assert_eq!(exit(&check("unreduced", &args)), USAGE_ERROR, "{flag:?}");
    }
}

#[test]
#[ignore = "slow"]
fn the_verdict_says_which_premises_were_only_sampled() {
    let verdict = |args: &[&str]| {
        stdout(&check(
            "premises",
            &[&["run", "election", "-v"], args].concat(),
        ))
    };
    let one_world = verdict(&["--world", "2"]);
    assert!(
        one_world.contains("sampled the assumptions of partial-order"),
        "{one_world}"
    );
    assert!(one_world.contains("sampled symmetry"), "{one_world}");

    let audited = verdict(&["--world", "1", "--reduce", "audited", "--symmetry", "off"]);
    assert!(
        audited.contains("tested  each message skipped") && !audited.contains("sampled"),
        "{audited}"
    );
}

/// An ignored flag would make the result misleading.
#[test]
fn flags_that_an_engine_does_not_support_are_rejected() {
    for engine in ["stateright-bfs", "stateright-dfs", "stateright-simulation"] {
        for flag in [
            &["--symmetry", "off"][..],
            &["--exact"],
            &["--fingerprints"],
            &["--max-depth", "3"],
            &["--checkpoint", "kept"],
            &["--resume", "kept"],
        ] {
            let output = check(
                "refused",
                &[&SMALL[..], &["--engine", engine, "--for=1s"], flag].concat(),
            );
            let message = stderr(&output);
            assert_eq!(exit(&output), 2, "{engine} {flag:?}: {message}");
            assert!(
                message.contains(engine) && message.contains(flag[0]),
                "{message}"
            );
        }
    }
    for flags in [
        &["--exact", "--fingerprints"][..],
        &["--fingerprint-seed", "1", "--exact"],
        &["--threads", "0"],
        &["--symmetry", "1"],
    ] {
        assert_eq!(
            exit(&check("refused", &[&SMALL[..], flags].concat())),
            2,
            "{flags:?}"
        );
    }
}

/// A resumed search has the same result as one that was never stopped.
#[test]
fn a_search_can_be_saved_and_resumed() {
    let run = |command: &str| line_in("kept", command);
    let search = "run replication --world 1 --symmetry off -w json";
    let complete = first_world(&run(search));

    // Stop the same search after 700 states, and save it in the directory `here`.
    let _ = fs::remove_dir_all(scratch("kept").join("here"));
    let stopped = run(&format!("{search} --max-states 700 --checkpoint here"));
    assert_eq!(exit(&stopped), INCOMPLETE);
    assert_eq!(first_world(&stopped)["limit"], "states");

    let resumed = run(&format!("{search} --resume here"));
    assert_eq!(exit(&resumed), 0, "{}", stderr(&resumed));
    assert_same_fields(&first_world(&resumed), &complete, &RESULT_FIELDS);

    // A checkpoint must belong to the same world, and it must exist.
    let other_world = run("run replication --world 2 --resume here");
    assert_eq!(exit(&other_world), INVALID_DATA, "{}", stderr(&other_world));
    assert_eq!(exit(&run(&format!("{search} --resume nowhere"))), IO_ERROR);

    // A checkpoint holds one world, so a whole suite is refused, with the advice to choose a world.
    for flag in ["--resume", "--checkpoint"] {
        let suite = run(&format!("run replication {flag} here"));
        assert_eq!(exit(&suite), USAGE_ERROR);
        assert!(stderr(&suite).contains("--world"), "{}", stderr(&suite));
    }
}

/// The large worlds are seldom explored completely, so a mistake such as too many properties could stay unnoticed.
#[test]
#[ignore = "slow"]
fn every_large_world_can_be_searched() {
    let flags = ["--tier", "deep", "--max-states", "500", "-w", "simple"];
    let started = check("deep", &[&["run", "all"], &flags[..]].concat());

    let lines = stdout(&started);
    assert_eq!(exit(&started), 3, "{lines}");
    assert!(
        lines.contains("INCOMPLETE") && !lines.contains("ERROR"),
        "{lines}"
    );
}

/// Tables are restored by running the steps again, and the beginning of a term is one of them.
#[test]
fn a_search_in_term_order_can_be_resumed() {
    let run = |flags: &[&str]| {
        let world = ["run", "--max-commands=2", "-w", "json"];
        json(&check("ordered", &[&world[..], flags].concat()))["checks"][0].clone()
    };
    let _ = fs::remove_dir_all(scratch("ordered").join("here"));
    let complete = run(&[]);
    assert_eq!(complete["reductions"]["term_order"], true);
    assert_eq!(
        run(&["--max-states", "5000", "--checkpoint", "here"])["verdict"],
        "INCOMPLETE"
    );
    let resumed = run(&["--resume", "here"]);
    for field in ["verdict", "states", "generated", "depth", "levels"] {
        assert_eq!(resumed[field], complete[field], "{field}");
    }
}

#[test]
fn stateright_finds_a_counterexample_without_our_reductions() {
    let flags = ["--engine", "stateright-bfs", "--unreduced"];
    let found = check(
        "second-opinion",
        &[&["weaken", "one-vote-per-term"], &flags[..]].concat(),
    );

    let text = stdout(&found);
    assert!(
        text.contains("Election Safety is violated after 6"),
        "{text}"
    );
    assert!(stderr(&found).contains("--unreduced --engine stateright-bfs"));
}

/// A search that continues on disk has the same result as one in memory.
#[test]
#[ignore = "slow"]
fn a_search_can_continue_on_disk() {
    let search = "run --max-commands=2 --symmetry off --reduce dead -w json";
    let run = |flags: &str| line_in("spilled", &format!("{search} {flags}"));

    // `--spill` implies fingerprints, so the search in memory uses them, too.
    let complete = first_world(&run("--fingerprints"));

    // With 7/8 of the memory that it needs, the search stops early.
    let memory = complete["peak_bytes"].as_u64().expect("bytes") / 8 * 7;
    let limited = run(&format!("--fingerprints --max-memory {memory}"));
    assert_eq!(exit(&limited), INCOMPLETE);
    assert_eq!(first_world(&limited)["limit"], "memory");

    // With the same limit and `--spill`, it finishes. `runs` counts how often it has written its states to disk.
    let spilled = run(&format!("--max-memory {memory} --spill disk"));
    assert_eq!(exit(&spilled), 0, "{}", stderr(&spilled));
    let report = first_world(&spilled);
    assert_same_fields(&report, &complete, &RESULT_FIELDS);
    assert!(report["spilled"]["runs"].as_u64() > Some(0), "{report}");

    // Spilling works neither with whole states nor with checkpoints.
    for flag in ["--exact", "--checkpoint here", "--resume here"] {
        let refused = run(&format!("--spill disk {flag}"));
        assert_eq!(exit(&refused), USAGE_ERROR, "{flag}");
        assert!(stderr(&refused).contains("--spill"), "{}", stderr(&refused));
    }
}

/// Two processes together have the same result as one, and both report it.
#[cfg(feature = "distributed")]
#[test]
fn two_processes_can_share_a_search() {
    // Processes divide a search only once a level has 10,000 states, so the world must be this large. Its search goes
    // term by term, a reduction that the processes must also agree on.
    let search = "run crash-5 --world 1 -w json";
    let alone = first_world(&line_in("shared", search));
    assert_eq!(alone["reductions"]["term_order"], true);

    // List two free ports in the file `hosts`, which may also have comments and empty lines.
    let free = || TcpListener::bind("127.0.0.1:0").expect("a free port");
    let ports = [free(), free()].map(|socket| socket.local_addr().expect("an address"));
    let hosts = format!("# addresses\n{}\n\n{} # the second\n", ports[0], ports[1]);
    fs::write(scratch("shared").join("hosts"), hosts).expect("a file");

    // Start both processes before waiting for either, each with a directory of its own.
    let start = |process: &str| {
        let args =
            format!("{search} --threads 2 --hosts hosts --process {process} --dir {process}");
        let mut command = crate::check();
        command
            .args(args.split(' '))
            .current_dir(scratch("shared"))
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command.spawn().expect("check runs")
    };
    for process in ["0", "1"].map(start) {
        let output = process.wait_with_output().expect("check ends");
        assert_eq!(exit(&output), 0, "{}", stderr(&output));
        let report = first_world(&output);
        assert_same_fields(&report, &alone, &RESULT_FIELDS);
        let reduction_fields = ["states_full", "reductions", "dropped_pairs"];
        assert_same_fields(&report, &alone, &reduction_fields);

        // The work was really divided: `asked` counts the fingerprints that were sent to the other process.
        assert_eq!(report["told_apart_by"], "fingerprints");
        let shared = &report["processes"];
        assert_eq!(shared["count"], 2);
        assert!(shared["asked"].as_u64() > Some(0), "{shared}");
    }
}

#[cfg(feature = "distributed")]
#[test]
fn invalid_lists_of_processes_are_rejected() {
    let run = |flags: &str| line_in("unshared", &format!("run crash --world 2 {flags}"));

    // `--hosts` and `--process` need each other, and the file must exist.
    assert_eq!(exit(&run("--hosts hosts")), USAGE_ERROR);
    assert_eq!(exit(&run("--process 0")), USAGE_ERROR);
    assert_eq!(exit(&run("--hosts nowhere --process 0")), IO_ERROR);

    // Each case is (content of the file, flags, exit code, part of the error message).
    let one_host = "127.0.0.1:7101\n";
    let no_port = "127.0.0.1:7101\nlocalhost\n";
    for (hosts, flags, code, expected) in [
        (one_host, "--process 1", USAGE_ERROR, "from 0 to 0"),
        (one_host, "--process 0 --exact", USAGE_ERROR, "--exact"),
        (no_port, "--process 0", INVALID_DATA, "hosts:2: `localhost`"),
        ("a:1\na:1\n", "--process 0", INVALID_DATA, "twice"),
        ("# no address\n", "--process 0", INVALID_DATA, "no process"),
    ] {
        fs::write(scratch("unshared").join("hosts"), hosts).expect("a file");
        let output = run(&format!("--hosts hosts {flags}"));
        let message = stderr(&output);
        assert_eq!(exit(&output), code, "{hosts:?} {flags}: {message}");
        assert!(message.contains(expected), "{expected}: {message}");
    }
}

#[test]
fn a_search_stopped_by_its_depth_is_incomplete() {
    let output = check(
        "depth",
        &[&SMALL[..], &["--max-depth", "3", "-w", "json"]].concat(),
    );
    let world = first_world(&output);
    assert_eq!(
        (exit(&output), &world["limit"], &world["depth"]),
        (3, &"depth".into(), &3.into())
    );
}

/// Seven servers have 5,040 permutations, which are too many to try at every step.
#[test]
fn seven_servers_are_searched_without_symmetry_reduction() {
    let args = ["run", "--servers", "7", "--max-states", "100", "-w", "json"];
    let output = check("many", &args);
    assert_eq!(
        (exit(&output), &json(&output)["checks"][0]["symmetry"]),
        (3, &1.into())
    );
}

#[test]
fn weaken_finds_the_shortest_counterexample() {
    let output = check("weaken", &["weaken", "vote-not-persisted", "-w", "json"]);
    let rule = &json(&output)["rules"][0];
    assert_eq!((exit(&output), &rule["rule"]), (0, &"persist-vote".into()));
    assert_eq!(
        (&rule["steps"], &rule["shortest"], &rule["holds_with_rule"]),
        (&7.into(), &true.into(), &true.into())
    );
}

/// The tests run in a scratch directory, as an installed program does.
#[test]
fn writing_the_gallery_needs_its_directory() {
    let _ = fs::remove_dir_all(scratch("gallery").join("counterexamples"));
    let args = ["weaken", "persist-vote", "--write"];
    assert_eq!(exit(&check("gallery", &args)), 2);
    let dir = scratch("gallery/counterexamples/rules");
    assert_eq!(exit(&check("gallery", &args)), 0);
    let steps = |path: &std::path::Path| {
        let text = fs::read_to_string(path).expect("a trace");
        raftlab_traces::trace::Trace::parse(&text)
            .expect("it is valid")
            .steps
    };
    assert_eq!(
        steps(&dir.join("persist-vote.trace")),
        steps(TRACE.as_ref())
    );
}

#[test]
fn mistyped_names_get_suggestions() {
    for (args, near) in [
        (&["run", "replicaton"][..], "`replication`"),
        (&["weaken", "persist-vot"], "`persist-vote`"),
        (&["list", "rulez"], "rules"),
        (&["run", "crsh"], "`crash`"),
        (&["explore", "elektion"], "`election`"),
        (&["replay", TRACE, "--only", "PreVotes"], "'PreVote'"),
    ] {
        let output = check("typos", args);
        assert_eq!(exit(&output), 2, "{args:?}");
        assert!(
            stderr(&output).contains(near),
            "{args:?}: {}",
            stderr(&output)
        );
    }
}

/// All commands with these flags reject invalid bounds.
#[test]
fn invalid_bounds_are_rejected() {
    for verb in ["run", "explore"] {
        for (flag, value) in [
            ("--max-entries", "0"),
            ("--servers", "0"),
            ("--max-term", "0"),
            ("--max-skew", "1"),
            ("--servers", "10"),
            ("--initial-voters", "4"),
            ("--network", "bagg"),
        ] {
            let output = check("sizes", &[verb, flag, value]);
            assert_eq!(
                exit(&output),
                2,
                "{verb} {flag} {value}: {}",
                stderr(&output)
            );
        }
    }
    assert_eq!(
        exit(&check("sizes", &["run", "election", "--world", "9"])),
        2
    );
}

/// The command in the last line of a report repeats the search.
#[test]
#[ignore = "slow"]
fn the_rerun_command_repeats_the_search() {
    let args = [
        "run",
        "crash",
        "--world",
        "1",
        "--engine",
        "stateright-dfs",
        "--allow-incomplete",
        "-w",
        "json",
    ];
    let first = json(&check("rerun", &args));
    let world = &first["checks"][0];
    let line = world["rerun"].as_str().expect("a rerun line").to_string();
    let again: Vec<&str> = line.split(' ').skip(1).chain(["-w", "json"]).collect();
    let output = check("rerun", &again);
    let second = json(&output);
    assert_eq!(
        (exit(&output), second["checks"].as_array().map(Vec::len)),
        (0, Some(1)),
        "{line}"
    );
    for field in ["states", "bounds", "engine", "verdict", "rerun"] {
        assert_eq!(second["checks"][0][field], world[field], "{line}");
    }
}

#[test]
fn unusable_paths_are_reported_at_once() {
    let below_a_file = concat!(env!("CARGO_MANIFEST_PATH"), "/nowhere");
    let output = check("paths", &["run", "all", "--dir", below_a_file]);
    assert_eq!(exit(&output), 74);
    assert!(
        stderr(&output).contains(below_a_file),
        "{}",
        stderr(&output)
    );
    assert!(output.stdout.is_empty());
    assert_eq!(exit(&check("paths", &["replay", "no-such.trace"])), 74);
}

#[test]
fn a_port_in_use_is_reported() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = taken.local_addr().expect("its address").to_string();
    let output = check("port", &["explore", "election", "--addr", &address]);
    assert_eq!(exit(&output), 74);
    assert!(stderr(&output).contains(&address), "{}", stderr(&output));
}

#[test]
#[ignore = "slow"]
fn ctrl_c_stops_a_search_and_prints_its_results() {
    let child = os::in_own_group(&mut crate::check())
        .args(["run", "crash", "--tier", "deep", "-w", "json"])
        .current_dir(scratch("interrupt"))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("check runs");
    std::thread::sleep(std::time::Duration::from_secs(2));
    assert!(os::send(Signal::Interrupt, child.id()));
    let output = child.wait_with_output().expect("check ends");
    let report = json(&output);
    assert_eq!(
        (exit(&output), &report["verdict"]),
        (3, &"INCOMPLETE".into())
    );
    assert!(
        report["checks"]
            .as_array()
            .expect("checks")
            .iter()
            .any(|world| world["limit"] == "interrupt")
    );
}

#[test]
fn replay_knows_every_kind_of_message() {
    for kind in raftlab_core::Body::NAMES {
        let output = check("kinds", &["replay", TRACE, "--only", kind]);
        assert_eq!(exit(&output), 0, "{kind}: {}", stderr(&output));
    }
}

#[test]
fn replay_supports_all_formats() {
    for (flag, starts) in [
        ("--svg", "<svg"),
        ("--html", "<!doctype html>"),
        ("--mermaid", "sequenceDiagram"),
        ("--events", "raftlab-events/2"),
    ] {
        let output = check("formats", &["replay", TRACE, flag]);
        let text = stdout(&output).to_lowercase();
        assert_eq!(exit(&output), 0, "{flag}");
        assert!(
            text.trim_start().contains(&starts.to_lowercase()),
            "{flag}: {}",
            &text[..80.min(text.len())]
        );
    }
}

#[test]
fn replay_writes_a_file_and_prints_its_path() {
    let path = scratch("output").join("page.html");
    let path = path.to_str().expect("the path is text");
    let output = check("output", &["replay", TRACE, "--html", "--output", path]);
    assert_eq!((exit(&output), stdout(&output).trim()), (0, path));
    let page = std::fs::read_to_string(path).expect("the page was written");
    assert_eq!(
        page,
        stdout(&check(
            "output",
            &["replay", TRACE, "--html", "--output", "-"]
        ))
    );
    assert!(
        page.contains(r#""verdict":{"name":"VIOLATED, as expected""#),
        "a disabled rule is expected to violate a property"
    );
}

/// Names in a list are typed in other commands, and sentences need room.
#[test]
fn lists_fit_into_a_narrow_terminal() {
    for (what, names) in [
        (
            "rules",
            gallery::all().map(|rule| rule.name).collect::<Vec<_>>(),
        ),
        ("suites", SUITES.iter().map(|suite| suite.name).collect()),
    ] {
        let output = crate::check()
            .args(["list", what])
            .env("COLUMNS", "80")
            .output()
            .expect("check runs");
        let text = stdout(&output);
        assert!(
            text.lines().all(|line| line.chars().count() <= 80),
            "{text}"
        );
        assert!(
            names.iter().all(|name| text.contains(&format!(" {name} "))),
            "{text}"
        );
        let header = text.lines().nth(1).unwrap_or_default();
        assert!(
            !header.contains("violated") && !header.contains("could"),
            "the last column is left out: {text}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_random_search_and_errors_fit_into_a_narrow_terminal() {
    let dir = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("narrow");
    fs::create_dir_all(&dir).expect("a directory");
    for rule in ["persist-vote", "persist-vot"] {
        let args = [
            "run",
            "--random",
            "--without",
            rule,
            "--seed",
            "1",
            "--quiet",
        ];
        let output = crate::check()
            .args(args)
            .current_dir(&dir)
            .env("COLUMNS", "80")
            .output()
            .expect("check runs");
        let text = stdout(&output) + &String::from_utf8_lossy(&output.stderr);
        assert!(
            text.contains(rule) && text.lines().all(|line| line.chars().count() <= 80),
            "{text}"
        );
    }
    fs::remove_dir_all(&dir).expect("the directory can be removed");
}

#[test]
fn lists_completions_and_manual_are_printed() {
    for what in ["suites", "rules", "properties", "witnesses"] {
        let output = check("lists", &["list", what, "-w", "json"]);
        assert!(
            json(&output)["rows"]
                .as_array()
                .is_some_and(|rows| rows.len() > 3),
            "{what}"
        );
    }
    assert!(stdout(&check("lists", &["completions", "bash"])).contains("complete"));
    assert!(stdout(&check("lists", &["man"])).contains(".TH check"));
}

#[test]
fn a_trace_cannot_control_the_terminal_and_colors_still_work() {
    let trace = fs::read_to_string(TRACE).expect("a trace");
    for hostile in [
        trace.replacen("# ", "# \u{1b}[2J\u{9b}\u{202e}\u{1b}[31m", 1),
        trace.replace("> timeout n1", "> \u{1b}[2J\u{9b}"),
    ] {
        fs::write(scratch("escapes").join("a.trace"), hostile).expect("a file");
        let output = check("escapes", &["replay", "a.trace", "--color", "always"]);
        let text = stdout(&output) + &stderr(&output);
        assert_eq!(text.contains("\u{1b}[31m "), exit(&output) == 0, "{text:?}");
        let rest = text.replace("\u{1b}[31m ", "").replace("\u{1b}[0m", "");
        assert!(
            rest.contains("[2J") && !rest.contains(['\u{1b}', '\u{9b}', '\u{202e}']),
            "{text:?}"
        );
    }
}

#[test]
fn liveness_demands_no_commit_that_needs_a_stalled_disk() {
    let output = check(
        "stalled",
        &["run", "liveness", "--world", "2", "--servers", "2"],
    );
    assert_eq!(exit(&output), 0);
}

#[test]
#[ignore = "slow"]
fn the_default_check_ends_with_one_screen() {
    let mut command = crate::check();
    command.args(["--dir", "report"]).env("COLUMNS", "80");
    let output = command.current_dir(scratch("default")).output();
    let output = output.expect("check runs");
    assert_eq!(exit(&output), 0);

    let screen = stdout(&output);
    assert!(screen.lines().count() <= 24, "{screen}");
    assert!(screen.lines().all(|line| line.chars().count() <= 80));

    // The README shows this screen. Only the time varies.
    let readme = include_str!("../../../README.md");
    for line in screen.lines() {
        let without_time = line.split(" states, in ").next().unwrap();
        assert!(readme.contains(without_time), "{line}");
    }

    // Between the table and the verdict, there are at most four lines.
    let (_, summary) = screen.split_once("duplicated.\n").expect("a table");
    assert!(summary.lines().count() <= 5, "{summary}");
    crate::agreement::assert_agree(&screen, &scratch("default").join("report"));
}

#[test]
fn help_fits_on_two_screens_and_the_manual_has_the_rest() {
    let program = env!("CARGO_BIN_EXE_check");
    raftlab_testing::assert_brief_help(program, &[]);
    for command in [
        "list", "run", "weaken", "prove", "logs", "replay", "explore",
    ] {
        raftlab_testing::assert_brief_help(program, &[command]);
    }
}

/// An option that would be ignored must not lead to a verdict.
#[test]
fn options_of_another_kind_of_check_are_rejected() {
    for line in [
        "run one-server --servers 5",
        "run one-server --world 1",
        "run one-server --random",
        "run --world 1",
        "run --tier deep --random",
        "run all --world 1 --servers 2",
        "run --random --max-states 10",
        "run --random --unreduced",
        "run election --random",
        "run --random --max-term 1 --max-transfers 1",
        "run --random --property each-follower-catches-up",
    ] {
        let arguments: Vec<_> = line.split(' ').collect();
        assert_eq!(exit(&check("kinds", &arguments)), 2, "{line}");
    }
}

#[test]
fn logs_get_a_trace_that_replays_or_an_error_that_names_the_entry() {
    let answers = check("logs", &["logs", "1,2", "-", "1", "--down=n2", "--dir=out"]);
    assert_eq!(exit(&answers), 0);
    assert!(stdout(&answers).contains("Can be lost: entry 2 of term 2."));

    let replay = check("logs", &["replay", "out/history.trace"]);
    assert!(stderr(&replay).contains("the logs are 1,2 - 1"));

    assert!(stderr(&line("logs 1 1,x")).contains("entry 2 of n2"));
}
