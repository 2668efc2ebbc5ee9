//! Values that a state lacks: fields of other messages, and a leader's indexes for servers that are no members.

use raftlab_ask::{Answer, Missing, Quantifier, Question};

use crate::{answer_in, example, example_in, not_found, question};

const WORLD: &str = "2 servers · terms <= 1";

fn always(text: &str) -> Question {
    Question::parse(text, Quantifier::Always).unwrap()
}

#[test]
fn a_missing_field_makes_neither_an_example_nor_a_counterexample() {
    for comparison in [
        "message.leaderCommit == 0",
        "message.leaderCommit != 0",
        "!(message.leaderCommit == 0)",
        "!(message.leaderCommit in [1])",
        "(message.leaderCommit > 0 ? true : true)",
        "servers.filter(s, s.term > message.leaderCommit).size() == 0",
        "!servers.exists(s, s.term > message.leaderCommit)",
    ] {
        let sometimes = format!("message.kind == 'RequestVote' && {comparison}");
        let in_all = format!("message.kind != 'RequestVote' || {comparison}");
        for question in [question(&sometimes), always(&in_all)] {
            let searched = not_found(answer_in(question, WORLD));
            let missing = Missing::Field("message.leaderCommit".into());
            assert_eq!(searched.missing, [missing].into(), "{comparison}");
            assert!(!searched.has_skipped_all, "{comparison}");
        }
    }
}

#[test]
fn the_known_parts_decide_where_they_can() {
    for text in [
        "message.success || a.follower",
        "!(message.success && a.leader)",
        "[1, 0].exists(n, n == 0 || message.success)",
        "![1, 0].all(n, n == 1 && message.success)",
        "!has(message.hint.index) && !has(step.server)",
        "message.kind == 'none'",
    ] {
        let example = example_in(question(text), WORLD);
        assert_eq!(example.explanation.error, None, "{text}");
        assert!(example.execution.steps.is_empty(), "{text}");
    }
}

#[test]
fn what_is_true_of_every_message_has_no_counterexample() {
    for text in [
        "message.kind != 'AppendEntries' || message.leaderCommit >= 0",
        "message.kind != 'TimeoutNow'",
        "has(message.success) == (message.kind == 'AppendReply')",
    ] {
        let searched = not_found(answer_in(always(text), WORLD));
        assert!(searched.missing.is_empty(), "{text}");
    }
}

#[test]
fn a_failure_is_a_rejected_append() {
    let rejected = "!message.success && message.receiver == a.id && a.leader";
    let steps = example(question(rejected)).execution.steps;
    let last = &steps.last().unwrap().label;
    assert!(last.contains("AppendReply rejected"), "{last}");
}

#[test]
fn a_search_that_skips_every_state_says_so() {
    let searched = not_found(answer_in(always("message.held >= 0"), WORLD));
    assert!(searched.has_skipped_all);
}

#[test]
fn an_unknown_part_guards_against_an_error_but_hides_no_other() {
    // The sender of a success has an entry.
    for guarded in [
        "message.success && message.sender == a.id && a.log[1].term == 7",
        "a.log[1].term == 7 && message.sender == a.id && message.success",
        "servers.exists(s, message.success && message.sender == s.id && s.log[1].term == 7)",
    ] {
        not_found(answer_in(question(guarded), WORLD));
    }

    for failing in [
        "message.success && a.log[9].term == 1",
        "(message.held > 0 && false) || a.log[1].term == 1",
        "a.follower ? a.log[1].term == 1 : message.held > 0",
    ] {
        let example = example_in(question(failing), WORLD);
        assert!(example.explanation.error.is_some(), "{failing}");
    }
}

#[test]
fn a_count_leaves_out_a_non_member_however_it_is_compared() {
    let world = "3 servers · 2 initial voters · terms <= 1";
    for (condition, counts_all) in [
        ("a.matchIndex[s.id] != 7", false),
        ("!(a.matchIndex[s.id] == 7)", false),
        ("a.matchIndex[s.id] != 7 || s.follower", true),
    ] {
        let text = format!("a.leader && servers.filter(s, {condition}).size() == 3");
        let is_found = matches!(answer_in(question(&text), world), Answer::Found(_));
        assert_eq!(is_found, counts_all, "{condition}");
    }
}
