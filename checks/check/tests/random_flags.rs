//! Command lines with random flags: none hangs or panics, and every command that `check` suggests is accepted.

use std::process::Output;

use raftlab_actors::Property;
use raftlab_common::random::Rng;
use raftlab_suites::catalogue::SUITES;
use raftlab_traces::gallery;
use serde_json::{Value, json};

use crate::command::{check, exit, scratch, stderr};

/// Number of command lines, unless `RAFTLAB_COMMANDS` asks for more.
const COMMANDS: u64 = 120;

/// Flags that take a number.
#[rustfmt::skip]
const COUNTS: [&str; 30] = [
    "servers", "initial-voters", "max-term", "max-timeouts", "max-commands", "max-resends", "max-heartbeats", "max-retries",
    "max-announcements", "max-groups", "max-crashes", "max-transfers", "max-changes", "max-compactions", "max-chunk", "max-entries",
    "max-window", "max-kept", "max-reads", "max-ticks", "max-skew", "lease-promise", "lease-drift", "world", "budget",
    "threads", "max-depth", "max-states", "max-memory", "fingerprint-seed",
];

const NUMBERS: [&str; 14] = [
    "0",
    "1",
    "1",
    "1",
    "2",
    "2",
    "2",
    "3",
    "5",
    "9",
    "190",
    "1000",
    "4294967295",
    "18446744073709551615",
];

/// All other flags. Those that are listed twice are more likely.
#[rustfmt::skip]
const OTHERS: [&str; 26] = [
    "--stable-leader", "--stable-leader=off", "--only-add", "--pre-vote", "--check-quorum", "--disregard-votes", "--single-retries",
    "--returning-servers", "--disk buffered", "--network ordered", "--network nonduplicating", "--read-mode lease", "--read-mode log",
    "--max-timeouts unlimited", "--unreduced", "--tier deep", "--random", "--random", "--engine stateright-bfs", "--engine stateright-dfs",
    "--engine stateright-simulation", "--reduce dead", "--symmetry off", "--fingerprints", "--checkpoint saved", "--checkpoint saved",
];

fn random_command(random: &mut Rng) -> String {
    let rules: Vec<_> = gallery::all().map(|entry| entry.name).collect();
    let suites: Vec<_> = SUITES.iter().map(|suite| suite.name).collect();
    let properties: Vec<_> = Property::all().map(Property::slug).collect();
    let properties: Vec<_> = properties.iter().map(String::as_str).collect();

    let mut words = vec![match random.below(6) {
        0 => format!("weaken {}", random.one_of(&rules)),
        1 => format!("run {}", random.one_of(&suites)),
        2 => format!("run {}", random.one_of(&properties)),
        3 => format!("run --without {}", random.one_of(&rules)),
        _ => "run".to_string(),
    }];
    for _ in 0..random.below(5) {
        words.push(match random.below(6) {
            0 => format!("--property {}", random.one_of(&properties)),
            1 | 2 => random.one_of(&OTHERS).to_string(),
            _ => format!("--{} {}", random.one_of(&COUNTS), random.one_of(&NUMBERS)),
        });
    }
    format!("check {} --for 100ms", words.join(" "))
}

/// Runs a command in a directory of its own, and asserts that it ends with a verdict or a refusal.
fn run(command: &str, dir: &str) -> Output {
    let arguments: Vec<_> = command
        .split(' ')
        .skip(1)
        .chain(["-w", "json", "--dir", "out"])
        .collect();
    let output = check(dir, &arguments);

    let message = stderr(&output);
    assert!(
        [0, 2, 3, 12, 15].contains(&exit(&output)) && !message.contains("panicked"),
        "{command}\n{message}"
    );
    output
}

fn report(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

/// Returns the reports of the searches of a command.
fn searches(report: &Value) -> Vec<&Value> {
    let list = report["checks"].as_array().or(report["rules"].as_array());
    list.into_iter().flatten().collect()
}

/// Returns what must be equal in two reports of the same search.
fn description(search: &Value) -> Value {
    let properties = search["properties"].as_array().into_iter().flatten();
    let names: Vec<_> = properties.map(|property| &property["name"]).collect();
    json!([
        search["bounds"],
        search["rule"],
        search["engine"],
        search["unreduced"],
        names
    ])
}

/// Runs the random command with this `number`, and then each command that its output suggests. Asserts that the "rerun"
/// command repeats the same search, and that no hint is refused. Returns the number of hints.
fn try_command(number: u64) -> usize {
    let command = random_command(&mut Rng::for_walk(0, number));
    let dir = format!("random-flags/{number}");
    let _ = std::fs::remove_dir_all(scratch(&dir));
    let output = run(&command, &dir);
    let first = report(&output);

    // If a flag has no effect, `check` refuses the command, and suggests one with the missing bounds.
    let message = stderr(&output);
    let corrected = message
        .lines()
        .filter_map(|line| line.strip_prefix("try     "));
    let mut hints: Vec<_> = corrected.collect();

    // Repeat the search. A suite has many worlds, so only the last one that has started is repeated. A report of
    // `weaken` has its rerun command only at the top level.
    if let Some(search) = searches(&first).pop() {
        let rerun = search["rerun"]
            .as_str()
            .or(first["rerun"].as_str())
            .unwrap();
        let again = report(&run(rerun, &dir));
        assert_eq!(again["without"], first["without"], "{command}\n{rerun}");
        let descriptions: Vec<_> = searches(&again).into_iter().map(description).collect();
        assert_eq!(descriptions, [description(search)], "{command}\n{rerun}");

        // An unfinished search suggests further commands, such as one for a smaller world.
        let suggested = search["hints"].as_object().into_iter().flatten();
        hints.extend(suggested.filter_map(|(_, hint)| hint.as_str()));
    }

    // No hint may end with exit code 2, which is a usage error.
    for hint in &hints {
        // Most hints keep the time limit of the command, but `weaken` may suggest a command without any options.
        let limited = if hint.contains("--for") {
            (*hint).to_string()
        } else {
            format!("{hint} --for 100ms")
        };
        let output = run(&limited, &dir);
        assert_ne!(exit(&output), 2, "{command}\n{hint}\n{}", stderr(&output));
    }
    hints.len()
}

#[test]
#[ignore = "slow"]
fn random_commands_end_and_suggest_only_commands_that_work() {
    let count = std::env::var("RAFTLAB_COMMANDS").map_or(COMMANDS, |count| count.parse().unwrap());
    let hints: usize = (0..count).map(try_command).sum();
    assert!(hints > 30, "{hints}");
}
