//! `check ask` and `check logs`, as a script sees them.

use raftlab_ask::{Quantifier, Question};
use serde_json::json;

use crate::{json_report, run};

#[test]
fn the_exit_code_and_the_report_tell_the_answers_apart() {
    for (arguments, exit, answer) in [
        ("ask 'a.leader'", 0, "yes"),
        ("ask 'a.term < 0' --for 100ms", 3, "undecided"),
        ("ask 'a.term < 0' --budget 1 --threads 1", 3, "not found"),
        ("ask --always 'a.follower'", 12, "not always"),
        ("ask 'a.log[1].term == 1'", 65, "error"),
        (
            "ask 'message.held > 0' --max-compactions 0 --budget 1",
            65,
            "error",
        ),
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

    assert!(replayed(&report).contains("The mistake"));
}

#[test]
fn the_last_line_names_the_disabled_rule() {
    for arguments in [
        "ask 'a.leader' --without one-vote-per-term",
        "ask 'a.leader' --without one-vote-per-term -w simple",
        "ask 'a.leader && b.leader && a.term == b.term' --from double-vote",
        "ask 'a.term < 0' --from double-vote --budget 1",
    ] {
        let text = String::from_utf8(run("ask-last-line", arguments).stdout).expect("text");
        let last = text.lines().last().expect("a line");
        assert!(
            last.contains("without the rule one-vote-per-term"),
            "{text}"
        );
    }
}

#[test]
fn a_search_in_vain_names_its_limits_and_what_it_has_skipped() {
    let question = "ask 'message.term > 3' --servers 2 --max-term 3 --budget 1";
    let text = String::from_utf8(run("ask-limits", question).stdout).expect("text");
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in [
        "up to 2 servers and 3 terms",
        "--servers and --max-term",
        "lacks: `message.term`",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn a_search_in_vain_names_the_limits_on_what_the_question_reads() {
    for (question, limit, option) in [
        (
            "'message.entries.size() >= 5'",
            "4 entries per message",
            "--max-entries",
        ),
        (
            "'a.log.size() >= 99' --max-commands 2",
            "2 commands",
            "--max-commands",
        ),
        (
            "a.leader --then a.restarted --max-crashes 0",
            "0 crashes",
            "--max-crashes",
        ),
        (
            "'a.term > 2' --max-timeouts 1 --max-transfers 0",
            "1 timeout",
            "--max-timeouts",
        ),
    ] {
        let arguments = format!("ask {question} --servers 2 --budget 1");
        let text = String::from_utf8(run("ask-read-limits", &arguments).stdout).expect("text");
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let (_, conclusion) = text.split_once("NOT FOUND").expect(&text);
        assert!(
            conclusion.contains(limit) && conclusion.contains(option),
            "{conclusion}"
        );
        assert!(!conclusion.contains("--max-chunk"), "{conclusion}");
    }
}

#[test]
fn the_page_of_an_answer_says_yes() {
    let (_, report) = json_report("ask-page", "ask 'a.leader'");

    let trace = report["trace"].as_str().expect("a path");
    let page = crate::check()
        .args(["replay", trace, "--html", "--output", "-"])
        .output()
        .expect("check runs");
    assert!(String::from_utf8_lossy(&page.stdout).contains("Yes, this can happen"));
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

/// Replays the trace of an answer, and returns what that prints.
fn replayed(report: &serde_json::Value) -> String {
    let trace = report["trace"].as_str().expect("a path");
    let replay = crate::check()
        .args(["replay", trace])
        .output()
        .expect("check runs");
    assert!(replay.status.success(), "{replay:?}");
    String::from_utf8_lossy(&replay.stdout).into()
}

#[test]
fn the_trace_of_a_sequence_marks_each_expression() {
    let question = "ask 'a.leader && a.commitIndex > 0' --then a.restarted --then a.leader";
    let (_, report) = json_report("ask-sequence", question);
    assert_eq!(report["earlier_steps"], json!([5, 6]), "{report:#}");

    let text = replayed(&report);
    for mark in [
        "1 is true: a.leader &&",
        "2 is true: a.restarted",
        "3 is true",
    ] {
        assert!(text.contains(mark), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn the_search_fills_in_the_messages_of_a_story() {
    let story = [
        "a.leader && a.matchIndex[b.id] == 2",
        "1 in a.ledTerms && a.lastTerm == 2 && a.lastIndex == 1",
        "a.leader && a.term == 3 && 1 in a.ledTerms",
        "a.term == 3 && a.commitIndex == 2 && servers.filter(s, s.lastTerm == 3).size() < 3",
        "servers.exists(s, s.leader && s.term > a.term && a.committed.exists(e, !(e in s.log)))",
    ];
    let question = format!(
        "ask '{}' --without acks-of-this-term --servers 5 --max-term 4 --max-commands 1 --max-entries 2",
        story.join("' --then '")
    );
    let (code, report) = json_report("ask-story", &question);
    assert_eq!(code, 0, "{report:#}");
    replayed(&report);
}

#[test]
fn an_answer_from_a_saved_trace_begins_with_it_and_sees_only_what_follows() {
    let (_, first) = json_report("ask-from-first", "ask 'a.leader && a.commitIndex > 0'");
    let trace = first["trace"].as_str().expect("a path");

    // This has happened in the saved trace, so it must happen again.
    let question = format!("ask 'a.leader && !a.before.leader' --from {trace}");
    let (_, next) = json_report("ask-from-next", &question);
    assert_eq!((&first["steps"], &next["steps"]), (&json!(5), &json!(8)));
    assert!(replayed(&next).contains("The saved trace ends here"));

    let too_small = run(
        "ask-from-next",
        &format!("{question} --servers 2 --max-term 0"),
    );
    assert_eq!(too_small.status.code(), Some(2));
}

#[test]
fn the_world_of_the_given_bounds_is_searched_first() {
    let question = "ask 'a.term > 1' --max-term 1 --servers 2 --budget 1";
    let (_, report) = json_report("ask-first-world", question);
    let first = &report["search"]["complete_worlds"][0]["bounds"];
    let limits = ["servers", "max_term", "max_commands"].map(|limit| &first[limit]);
    assert_eq!(limits, [&json!(2), &json!(1), &json!(1)], "{report:#}");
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

    for variable in raftlab_ask::STEP_VARIABLES {
        let field = variable.name.trim_start_matches("message.");
        assert!(guide.contains(field), "{field}");
    }
    assert!(guide.lines().all(|line| line.chars().count() <= 80));

    let examples: Vec<_> = guide
        .lines()
        .filter(|line| line.starts_with("  check ask"))
        .collect();
    assert!(examples.len() >= 5);
    for example in examples {
        // Every second piece is within quotes.
        let texts: Vec<_> = example.split('\'').skip(1).step_by(2).collect();
        let question = Question::parse_sequence(&texts, Quantifier::Sometimes, 0);
        assert!(question.is_ok(), "{example}");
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
