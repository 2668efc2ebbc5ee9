//! `check ask` and `check logs`, as a script sees them.

use serde_json::json;

use crate::{json_report, run};

#[test]
fn the_exit_code_and_the_report_tell_the_answers_apart() {
    for (arguments, exit, answer) in [
        ("ask 'a.leader'", 0, "yes"),
        ("ask 'a.term < 0' --for 1s", 3, "undecided"),
        ("ask --always 'a.follower'", 12, "not always"),
        ("ask 'a.log[1].term == 1'", 65, "error"),
    ] {
        let (code, report) = json_report("ask-answers", arguments);
        assert_eq!(
            (code, &report["answer"]),
            (exit, &json!(answer)),
            "{arguments}"
        );
    }

    for mistaken in [
        "ask 'false && a.trem > 0'",
        "ask 'a.term > b.term' --servers 1",
    ] {
        assert_eq!(
            run("ask-answers", mistaken).status.code(),
            Some(2),
            "{mistaken}"
        );
    }
}

#[test]
fn an_answer_without_a_rule_can_be_replayed() {
    let question = "ask 'a.leader && b.leader && a.term == b.term' --without one-vote-per-term";
    let (code, report) = json_report("ask-without", question);
    assert_eq!(
        (code, &report["values"]["b.term"]),
        (0, &json!(1)),
        "{report:#}"
    );

    let trace = report["trace"].as_str().expect("a path");
    let replay = crate::check()
        .args(["replay", trace])
        .output()
        .expect("check runs");
    let text = String::from_utf8_lossy(&replay.stdout);
    assert!(
        replay.status.success() && text.contains("The mistake"),
        "{replay:?}"
    );
}

#[test]
fn an_example_keeps_a_given_setting_but_not_a_needless_limit() {
    let (_, report) = json_report(
        "ask-bounds",
        "ask 'a.candidate' --servers 4 --max-crashes 2",
    );
    let bounds = &report["bounds"];
    assert_eq!(
        (&bounds["servers"], &bounds["max_crashes"]),
        (&json!(4), &json!(0))
    );
}

#[test]
fn the_guide_names_every_variable_and_its_examples_are_valid() {
    let guide = String::from_utf8(run("ask-guide", "ask").stdout).expect("text");
    for variable in raftlab_ask::VARIABLES {
        assert!(
            guide.contains(variable.name.trim_start_matches("disk.")),
            "{}",
            variable.name
        );
    }

    let examples: Vec<_> = guide
        .lines()
        .filter_map(|line| {
            line.split('\'')
                .nth(1)
                .filter(|_| line.starts_with("  check ask"))
        })
        .collect();
    assert!(examples.len() >= 5);
    for example in examples {
        assert!(
            raftlab_ask::Question::parse(example, raftlab_ask::Quantifier::Sometimes).is_ok(),
            "{example}"
        );
    }
}

#[test]
fn the_answers_about_logs_are_fields() {
    let (_, refused) = json_report("logs-fields", "logs 1 1 2 --leader n3@2");
    assert_eq!(
        refused["occurrence"]["obstacle"]["servers"],
        json!(["n1", "n2"])
    );

    let (code, lost) = json_report("logs-fields", "logs 1 1 ?");
    assert_eq!(
        (code, &lost["entries"]["losses"][0]["entries"]),
        (0, &json!([{"term": 1, "index": 1}]))
    );
}
