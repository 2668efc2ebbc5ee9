//! `check prove` and `check run one-server`. The tests that need a solver are ignored by default.

use raftlab_actors::Weakening;
use raftlab_proof::OBLIGATIONS;
use raftlab_testing::write_script;
use serde_json::Value;

/// Returns the exit code and the report.
fn run(arguments: &[&str]) -> (i32, Value) {
    let out = concat!(env!("CARGO_TARGET_TMPDIR"), "/prove");
    let output = crate::check()
        .args(arguments)
        .args(["-w", "json", "--dir", out])
        .output()
        .unwrap();
    (
        output.status.code().unwrap(),
        serde_json::from_slice(&output.stdout).unwrap_or_default(),
    )
}

/// Writes a script that passes for z3 and answers with the shell command `answer`. Returns its path.
fn fake_solver(name: &str, answer: &str) -> String {
    let solver = format!("{}/solver-{name}", env!("CARGO_TARGET_TMPDIR"));
    write_script(
        solver.as_ref(),
        &format!("[ $1 = --version ] && echo Z3\n{answer}"),
    );
    solver
}

#[test]
#[ignore = "slow, and needs a Unix shell"]
fn an_interrupted_proof_does_not_blame_the_solver() {
    // The signal is sent only once, when `check` asks for the version. A second one would end it without a verdict.
    let solver = fake_solver(
        "interrupting",
        "[ $1 = --version ] && kill -INT $PPID; sleep 1; echo unknown",
    );
    let out = concat!(env!("CARGO_TARGET_TMPDIR"), "/interrupted-proof");
    let output = crate::check()
        .args(["prove", "--solver", &solver, "--dir", out])
        .output()
        .unwrap();

    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("VERDICT INCOMPLETE  interrupted"), "{text}");
}

#[test]
#[ignore = "slow"]
fn only_a_real_answer_of_the_solver_counts() {
    let answers = [
        ("echo unknown", 3),
        ("echo unsat", 15),
        ("echo '(error)'; echo unsat", 65),
        ("exit 1", 3),
    ];
    for (at, (answer, exit)) in answers.into_iter().enumerate() {
        let solver = fake_solver(&at.to_string(), answer);
        assert_eq!(run(&["prove", "--solver", &solver]).0, exit, "{answer}");
        assert_eq!(
            run(&["prove", "--solver", &solver, "--without", "commit-own-term"]).0,
            exit,
            "{answer}"
        );
    }
    assert_eq!(run(&["prove", "--solver", "no-such-solver"]).0, 69);
}

#[test]
fn a_trace_ends_with_the_name_of_the_broken_obligation() {
    let line = "run --without majority-elects --property the-proof-obligations --no-damage-search";
    let out = concat!(env!("CARGO_TARGET_TMPDIR"), "/obligation");
    let output = crate::check()
        .args(crate::words(line))
        .args(["--dir", out])
        .output()
        .unwrap();

    let screen = String::from_utf8_lossy(&output.stdout);
    assert!(
        screen.contains("✗  “majority-elects” is violated"),
        "{screen}"
    );
}

#[test]
#[ignore = "slow"]
fn a_broken_obligation_is_named() {
    let (exit, report) = run(&[
        "run",
        "one-server",
        "--without",
        "commit-own-term",
        "--no-damage-search",
    ]);
    let last_row = report["steps"].as_array().and_then(|rows| rows.last());
    assert_eq!(
        (exit, last_row.expect("a row")["broken"][0].as_str()),
        (12, Some("commit-own-term"))
    );
}

#[test]
#[ignore = "it takes more than a minute"]
fn a_missing_rule_that_all_cases_of_one_server_miss_is_vacuous() {
    let (exit, _) = run(&["run", "one-server", "--without", "heartbeats-renew-lease"]);
    assert_eq!(exit, 15);
}

/// The tests of `raftlab-proof` show that the search notices each of these guards.
#[test]
fn the_obligations_name_each_guard_whose_trace_breaks_safety() {
    let safety = [
        "Election Safety",
        "Log Matching",
        "Leader Completeness",
        "State Machine Safety",
        "committed on a quorum",
        "electing quorums overlap",
        "snapshots match the state machine",
    ];
    let guards = raftlab_traces::gallery::all().filter_map(|trace| match trace.weakening {
        Weakening::Rule(guard) if safety.contains(&trace.property) => Some(guard.name()),
        _ => None,
    });
    let others: Vec<_> = guards
        .filter(|guard| {
            !OBLIGATIONS
                .iter()
                .any(|obligation| obligation.guards.contains(guard))
        })
        .collect();
    assert_eq!(
        others,
        ["applied-entries-skipped"],
        "that one upholds a premise about the driver"
    );
}

#[test]
#[ignore = "takes minutes, and needs z3"]
fn the_solver_proves_the_theorems() {
    assert_eq!(run(&["prove", "--seed", "1"]).0, 0);
}

#[test]
#[ignore = "takes minutes, and needs z3"]
fn the_solver_finds_a_counterexample_without_each_obligation() {
    for name in OBLIGATIONS.iter().map(|obligation| obligation.name) {
        let prove = |seed| run(&["prove", "--seed", seed, "--without", name]).0;
        if name == "commit-or-append" {
            // Without this obligation the proof fails too, but no small counterexample is known.
            assert!(matches!(prove("1"), 3 | 12), "{name}");
            continue;
        }

        if name == "replies-of-this-round" {
            // The obligation `promises-of-this-round` implies this one. Both stay, so that reads can be understood without leases.
            assert_eq!(prove("1"), 0, "{name}");
            continue;
        }

        // The seed decides whether the solver finds a counterexample within its time. Exit code 3 says that it has not.
        let decided = ["1", "2", "3"]
            .into_iter()
            .map(prove)
            .find(|exit| *exit != 3);
        assert_eq!(decided, Some(12), "{name}");
    }
}
