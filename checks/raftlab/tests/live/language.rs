//! Every line of the scenario language runs on real processes, and so do the guides' commands for a live cluster.

use std::process::Command as Process;

use raftlab::commands::start::BackendKind;
use raftlab::scenario::{Scenario, library, of_trace, syntax};
use serde_json::Value;

use crate::support::{Lab, all_output, fresh_dir, guide_block, run_script};

const EVERY_LINE: &str = include_str!("every-line.scenario");

fn runs_on_processes(scenario: &Scenario) -> bool {
    BackendKind::Udp
        .launcher()
        .expect("a launcher")
        .why_unsupported(scenario, &[])
        .is_none()
}

/// Returns whether a condition has the form that `usage` describes. For example, `first done within 2s` has the form
/// `NAME done`.
///
/// A word of `usage` with a digit or a capital letter is a placeholder for any word. Optional words, from the first `[`
/// on, are ignored, and so is a plural `s`.
fn has_form(condition: &str, usage: &str) -> bool {
    let is_placeholder =
        |word: &str| word.contains(|c: char| c.is_ascii_digit() || c.is_ascii_uppercase());
    let mut required = usage.split(' ').take_while(|word| !word.starts_with('['));
    let mut words = condition.split(' ');
    required.all(|pattern| {
        words.next().is_some_and(|word| {
            is_placeholder(pattern) || pattern.trim_end_matches('s') == word.trim_end_matches('s')
        })
    })
}

/// Each form of the scenario language must occur in a scenario that is run on real processes. `.ci/all` runs the
/// built-in scenarios there, and `every_verb_works_on_real_processes` runs `every-line.scenario`.
#[test]
fn every_verb_and_condition_is_in_a_scenario_for_real_processes() {
    let parse = |text: &str| Scenario::parse("test", text).expect("a valid scenario");
    let texts = library::SCENARIOS
        .iter()
        .map(|(_, text)| *text)
        .chain([EVERY_LINE]);
    let of_trace = of_trace::read("figure-8.trace", None).expect("a story");
    let steps: Vec<_> = texts
        .map(parse)
        .chain([of_trace])
        .filter(runs_on_processes)
        .flat_map(|scenario| scenario.statements)
        .collect();
    let lines: Vec<_> = steps.iter().map(|step| step.command.to_string()).collect();

    // `syntax` has a usage line for each form. A command or fault is recognized by its verb, which is its first word.
    let [(_, commands), (_, faults), (_, conditions)] = syntax();
    for (usage, _) in commands.into_iter().chain(faults) {
        let is_used = lines
            .iter()
            .any(|line| line.split(' ').next() == usage.split(' ').next());
        assert!(is_used, "add a line with `{usage}` to every-line.scenario");
    }

    for (usage, _) in conditions {
        let is_used = lines
            .iter()
            .filter_map(|line| line.strip_prefix("expect "))
            .any(|condition| has_form(condition, usage));
        assert!(
            is_used,
            "add a line with `expect {usage}` to every-line.scenario"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_distant_learner_is_promoted_under_load() {
    let script = include_str!("../../../lab/runner/tests/promote-distant.scenario");
    run_script(
        &fresh_dir("promote-distant"),
        "promote-distant",
        script,
        "udp",
    );
}

#[test]
#[ignore = "slow"]
fn every_verb_works_on_real_processes() {
    // Only `fail-write` needs strace.
    let fails = Scenario::parse("test", "up 1\nfail-write n1").expect("a valid scenario");
    let can_trace = raftlab::live::processes::nemesis::check_machine(&fails).is_ok();
    let script = if can_trace {
        EVERY_LINE.to_string()
    } else {
        EVERY_LINE.replace("fail-write", "kill")
    };
    run_script(&fresh_dir("every-line"), "every-line", &script, "udp");
}

/// A sole server writes an entry, and its sync stalls. A kill leaves the entry in the page cache.
#[test]
fn a_power_cut_loses_an_unsynced_write_and_a_kill_does_not() {
    for (fault, value) in [("kill", "new"), ("cut-power", "old")] {
        let script = format!(
            "up 1\nput x old as old\nexpect old done within 30s\nstall-disk n1\nput x new to n1\nwait 2s\n{fault} n1\nheal\n\
             start n1\nexpect leader within 30s\nget x as read\nexpect read reads {value} within 30s\n"
        );
        run_script(
            &fresh_dir(&format!("unsynced-{fault}")),
            fault,
            &script,
            "udp",
        );
    }
}

/// Runs shell commands beside a cluster. All of them must succeed.
fn paste(cluster: &Lab, commands: &str) -> String {
    let script = format!("set -e\nraftlab() {{ \"$LAB\" \"$@\"; }}\n{commands}");
    let mut shell = Process::new("sh");
    shell
        .args(["-c", &script])
        .env("LAB", env!("CARGO_BIN_EXE_raftlab"))
        .env("no_proxy", "*");
    let output = shell.current_dir(cluster.home()).output().expect("sh runs");
    assert!(
        output.status.success(),
        "{commands}\n{}",
        all_output(&output)
    );
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
#[ignore = "slow"]
fn the_live_commands_of_the_readme_can_be_pasted_at_once() {
    let cluster = Lab::up_with("readme", &[]);
    let commands = guide_block("raftlab grow 5").replace("for 10s", "for 1s");
    paste(&cluster, &commands);
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix shell")]
fn the_curl_command_of_the_readme_works_at_every_server() {
    if Process::new("curl").arg("--version").output().is_err() {
        return eprintln!("curl is not installed: nothing was tested");
    }
    let cluster = Lab::up_with("curl", &[]);
    // After a write, the followers have heard from the leader.

    cluster.run_ok(&["put", "greeting", "first"]);
    let block = guide_block("/v1/kv");
    let put = block.lines().next().expect("a command");
    for server in cluster.status()["servers"].as_array().expect("servers") {
        let response = paste(
            &cluster,
            &put.replace(
                "127.0.0.1:9001",
                server["http"].as_str().expect("an address"),
            ),
        );
        let response: Value = serde_json::from_str(&response).expect("JSON");
        assert!(response["revision"].is_u64(), "{response}");
    }
}

#[test]
fn a_stored_value_cannot_control_the_terminal() {
    let cluster = Lab::up("escapes");
    let value = "\u{1b}]0;title\u{7}\u{9b}2J\u{202e}\r";
    cluster.run_ok(&["client", "put", "k", value]);

    let log = cluster.dir.join("n1/log").display().to_string();
    for args in [
        &["get", "k"][..],
        &["-w", "json", "get", "k"],
        &["client", "get", "k"],
        &["client", "get", "k", "--quiet"],
        &["client", "get", "k", "-w", "json"],
        &["client", "wal", "dump", &log],
    ] {
        let text = all_output(&cluster.run(args));
        assert!(
            !text.contains(['\u{1b}', '\u{7}', '\u{9b}', '\u{202e}', '\r']),
            "{args:?}: {text:?}"
        );
    }

    let exact: Value =
        serde_json::from_str(&cluster.run_ok(&["client", "get", "k", "-w", "json"])).expect("JSON");
    assert_eq!(exact["value"], value);
}

/// etcd's status has neither count, so these expectations could never fail.
#[test]
fn counts_that_another_system_lacks_are_not_expected() {
    for condition in ["silent", "takes at most 1 snapshots"] {
        let scenario = Scenario::parse("test", &format!("up 3\nexpect n1 {condition} for 1s"))
            .expect("a valid scenario");
        assert!(runs_on_processes(&scenario));
        assert!(raftlab::live::processes::nemesis::why_unsupported(&scenario, "etcd").is_some());
    }
}
