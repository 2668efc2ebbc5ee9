//! A search of one world: its verdict claims only what was tested.

use serde_json::Value;

use crate::command::{check, exit, json, line, stderr, stdout};

/// Returns the reports of the worlds of a command, which stops at once.
fn worlds(command: &str) -> Vec<Value> {
    let output = line(&format!("{command} -w json"));
    assert_ne!(exit(&output), 2, "{command}: {}", stderr(&output));
    json(&output)["checks"].as_array().unwrap().clone()
}

#[test]
#[ignore = "slow"]
fn a_property_and_a_rule_work_with_every_method() {
    let subject = "--property election-safety --without one-vote-per-term --seed 1";
    for method in [
        "--exact",
        "--unreduced",
        "--engine stateright-bfs",
        "--engine stateright-dfs",
    ] {
        let world = &worlds(&format!("run {subject} {method}"))[0];
        let property = &world["properties"][0];
        assert_eq!(
            (&property["name"], &property["violated"]),
            (&"Election Safety".into(), &true.into()),
            "{method}"
        );
    }

    let by_name = check(
        "names",
        &["run", "State Machine Safety", "--max-states", "1"],
    );
    assert!(stdout(&by_name).contains("--property state-machine-safety"));
    assert!(stdout(&line("weaken leader-completeness")).contains("up-to-date-log"));
}

#[test]
fn a_search_that_tests_nothing_of_its_subject_is_vacuous() {
    for command in [
        "run leader-completeness --max-term 1",
        "run --property linearizability-of-reads --stable-leader --max-term 1",
        "run election --world 1 --property single-step-membership",
        "run --without commit-own-term --max-term 1",
    ] {
        assert_eq!(exit(&line(command)), 15, "{command}");
    }

    let single_state = &worlds("run --stable-leader --max-term 1 --max-commands 0")[0];
    let properties = single_state["properties"].as_array().unwrap();
    assert!(
        properties
            .iter()
            .all(|property| property["exercised"] != true)
    );
}

#[test]
fn an_unsafe_lease_is_refused_until_its_clocks_tick() {
    let refused = line(
        "run --read-mode lease --max-reads 1 --max-commands 0 --max-timeouts 2 --max-skew 1 --lease-drift 0 --lease-promise 1",
    );
    assert_eq!(exit(&refused), 2);

    let message = stderr(&refused);
    let completed = message
        .lines()
        .find_map(|line| line.strip_prefix("try     check "))
        .expect(&message);
    assert_eq!(exit(&line(completed)), 12, "{completed}");
}

/// The proof obligations tell reads apart by their ids. These two reads know the same index.
#[test]
fn two_reads_through_the_log_meet_the_proof_obligations() {
    let command = "run --stable-leader --max-term 1 --max-commands 0 --max-reads 2 --read-mode log --no-damage-search";
    assert_eq!(exit(&line(command)), 0);
}

#[test]
fn only_its_own_bound_lets_a_removed_server_return() {
    let weaken = |flags: &str| exit(&line(&format!("weaken removal-is-current {flags}")));
    assert_eq!(weaken("--returning-servers"), 0);
    assert_eq!(weaken("--returning-servers=off --unreduced"), 15);
}

#[test]
fn a_stopped_search_says_how_to_resume() {
    for limit in ["--max-states 300", "--max-depth 5"] {
        let dir = limit.replace(' ', "");
        let saved = crate::command::scratch("lines").join(format!("saved{dir}"));
        let _ = std::fs::remove_dir_all(saved);
        let stopped = &worlds(&format!("run {limit} --checkpoint saved{dir}"))[0];
        let resume = stopped["hints"]["resume"].as_str().unwrap();
        assert_eq!(
            worlds(resume.strip_prefix("check ").unwrap())[0]["verdict"],
            "VERIFIED",
            "{resume}"
        );
    }
}

#[test]
fn the_result_for_a_world_fits_in_twenty_lines_and_ends_with_its_verdict() {
    let many_flags = "run --servers 2 --max-term 9 --max-timeouts 1 --max-compactions 7 --max-reads 1 --max-crashes 1 --pre-vote --check-quorum";
    for command in [
        "run",
        many_flags,
        "run --max-states 10",
        "run --random --budget 1",
    ] {
        let mut program = crate::check();
        program.args(command.split(' ')).env("COLUMNS", "80");
        let output = program
            .current_dir(crate::command::scratch("short"))
            .output()
            .unwrap();

        // One more line, on stderr, names the report.
        let text = stdout(&output);
        assert!(text.lines().count() < 20, "{text}");
        let last_paragraph = text.lines().rfind(|line| !line.starts_with(' '));
        assert!(last_paragraph.unwrap().starts_with("VERDICT"), "{text}");
    }
}

#[test]
fn the_long_help_lists_every_option() {
    assert!(!stdout(&line("run -h")).contains("--checkpoint"));
    let long = stdout(&line("run --help"));
    assert!(
        ["--engine", "--checkpoint", "--max-skew"]
            .iter()
            .all(|option| long.contains(option))
    );
}
