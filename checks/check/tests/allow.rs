//! `--allow`. A disabled rule stands for a change of the design.

use crate::{json_report, run};

/// A world in which this rule breaks one invariant.
const CHANGED: &str = "run --max-term 1 --without needed-entries-kept --max-compactions 1 --max-kept 1 --no-damage-search";

#[test]
fn an_allowed_invariant_may_break_but_the_others_may_not() {
    let violated = |options: &str| {
        let (_, report) = json_report("allow-one", &format!("{CHANGED} {options}"));
        let properties = report["checks"][0]["properties"]
            .as_array()
            .unwrap()
            .clone();
        let found = properties
            .iter()
            .find(|property| property["violated"] == true);
        found.map(|property| property["name"].as_str().unwrap().to_string())
    };
    let broken = Some("needed entries are kept".to_string());
    assert_eq!(violated(""), broken);
    assert_eq!(violated("--allow timers-are-started"), broken);
    assert_eq!(violated("--allow 'Needed entries are kept'"), None);
}

#[test]
fn the_report_says_that_an_allowance_was_needed() {
    let (_, report) = json_report(
        "allow-verdict",
        &format!("{CHANGED} --allow needed-entries-are-kept"),
    );
    assert_eq!(report["allowed"][0]["was_needed"], true);
}

#[test]
fn an_allowance_hides_no_damage() {
    // This world is too small for the damage, and the allowances silence the mistake.
    let command = "run election --world 1 --without commit-own-term --allow current-term-commit-rule --allow commit-own-term";
    let (exit, report) = json_report("allow-damage", command);
    assert_eq!(exit, 12);
    assert_eq!(report["checks"][0]["verdict"], "VERIFIED");
    assert_eq!(
        report["samples"][0]["violation"]["property"],
        "Leader Completeness"
    );
}

#[test]
fn what_clients_rely_on_cannot_be_allowed() {
    for name in [
        "election-safety",
        "no-panic",
        "the-cluster-serves",
        "the-cluster-converges",
        "the-proof-obligations",
    ] {
        let output = run("allow-refused", &format!("--allow {name}"));
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(2) && error.contains("cannot be allowed"),
            "{error}"
        );
    }
}
