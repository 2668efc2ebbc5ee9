//! Questions from public threads, mistakes in questions, and a comparison with a plain search.

mod generated;
mod mistakes;
mod sequences;
mod unknown;

use raftlab_actors::{Setup, WITNESSES};
use raftlab_ask::{Answer, Example, NotFound, Quantifier, Question};
use raftlab_guided::{Covered, DEFAULT_BUDGET, Guided, OneWorld, Only};
use raftlab_search::Method;
use raftlab_traces::trace::{NO_RULE, Trace};

fn question(text: &str) -> Question {
    Question::parse(text, Quantifier::Sometimes).unwrap_or_else(|mistake| panic!("{mistake}"))
}

fn sequence(texts: &[&str]) -> Question {
    Question::parse_sequence(texts, Quantifier::Sometimes, 0)
        .unwrap_or_else(|mistake| panic!("{mistake}"))
}

/// Answers a question with the guided search, and this share of its default budget.
fn answer(question: Question, percent: u64) -> Answer<Covered> {
    let guided = Guided {
        budget: DEFAULT_BUDGET / 100 * percent,
        ..Guided::new(Vec::new(), Method::default())
    };
    confirmed(question, question.answer(guided, &|_| ()).unwrap())
}

/// Answers a question by an exhaustive search of one world.
fn answer_in(question: Question, bounds: &str) -> Answer<OneWorld> {
    let setup = Setup::new(bounds.parse().unwrap());
    confirmed(
        question,
        question.answer_in(&setup, &Method::default()).unwrap(),
    )
}

/// Answers a question by a few random steps in one world.
fn answer_at_random_in(question: Question, bounds: &str) -> Answer<Covered> {
    let guided = Guided {
        given: std::sync::Arc::new(Only(bounds.parse().unwrap())),
        budget: DEFAULT_BUDGET / 2000,
        ..Guided::new(Vec::new(), Method::default())
    };
    confirmed(question, question.answer(guided, &|_| ()).unwrap())
}

/// Asserts that an example survives the way through the text of its trace.
fn confirmed<Searched>(question: Question, answer: Answer<Searched>) -> Answer<Searched> {
    if let Answer::Found(example) = &answer {
        let text = question.trace(example, NO_RULE).unwrap().to_string();
        let trace = Trace::parse(&text).unwrap();
        let saved = Question::of_trace(&trace).unwrap();
        let explanation = saved.explain(&trace.replay().unwrap()).unwrap();
        assert_eq!(saved.ending(&explanation), trace.why);
    }
    answer
}

fn example(question: Question) -> Example {
    match answer(question, 100) {
        Answer::Found(example) => *example,
        Answer::NotFound(_) => panic!("not found: {}", question.text()),
    }
}

fn example_in(question: Question, bounds: &str) -> Example {
    match answer_in(question, bounds) {
        Answer::Found(example) => *example,
        Answer::NotFound(_) => panic!("not found: {}", question.text()),
    }
}

fn not_found<Searched>(answer: Answer<Searched>) -> NotFound<Searched> {
    match answer {
        Answer::Found(example) => panic!("found: {}", example.explanation),
        Answer::NotFound(searched) => searched,
    }
}

/// Asserts that each question is answered with yes, in at most so many steps.
fn assert_yes(questions: &[(&str, usize)]) {
    for (text, steps) in questions {
        let example = example(question(text));
        assert_eq!(example.explanation.error, None, "{text}");
        assert!(
            example.execution.steps.len() <= *steps,
            "{text}: {} steps",
            example.execution.steps.len()
        );
    }
}

#[test]
fn questions_from_public_threads_get_their_examples() {
    assert_yes(&[
        // kontiki#14, PySyncObj#101, thesecretlivesofdata#8 and Stack Overflow 46376293.
        (
            "a.leader && b.term == a.term && b.commitIndex > a.commitIndex",
            8,
        ),
        ("a.leader && b.leader", 6),
        (
            "a.leader && b.leader && b.term > a.term && a.commitIndex > a.before.commitIndex",
            8,
        ),
        ("a.leader && a.nextIndex[b.id] != a.matchIndex[b.id] + 1", 6),
    ]);
}

#[test]
#[ignore = "slow"]
fn questions_that_need_faults_or_many_terms_get_their_examples() {
    assert_yes(&[
        // raft.tla#19 with crashes, CCF#7970, etcd#2890, etcd#5004 and etcd#10998.
        ("a.commitIndex < a.before.commitIndex", 6),
        (
            "a.leader && b.committed.exists(e, e.term <= a.term && !(e in a.log))",
            15,
        ),
        ("a.lastApplied > a.disk.lastIndex", 11),
        (
            "a.log.filter(e, e.kind == 'config' && e.index > a.commitIndex).size() > 1",
            10,
        ),
        ("a.candidate && !(a.id in a.voters)", 8),
    ]);
}

#[test]
#[ignore = "slow"]
fn a_question_about_all_servers_finds_figure_8() {
    let overwritten = "a.before.log.exists(e, !(e in a.log) && 2 * servers.filter(s, e in s.before.log).size() > servers.size()) && !a.restarted";
    let example = example(question(overwritten));
    assert_eq!(example.explanation.error, None);
    assert!(example.execution.steps.len() <= 25, "{}", example.bounds);
}

#[test]
#[ignore = "slow"]
fn commit_index_and_match_index_do_not_fall() {
    // raft.tla#19 and raft.tla#18.
    for text in [
        "!a.restarted && a.commitIndex < a.before.commitIndex",
        "a.leader && a.before.leader && a.matchIndex[b.id] < a.before.matchIndex[b.id]",
    ] {
        let searched = not_found(answer(question(text), 2));
        assert!(!searched.has_panicked, "{text}");
    }
}

#[test]
fn a_leader_gets_a_vote_request_of_its_own_term_and_refuses_it() {
    // Stack Overflow 47827379.
    let gets = "a.before.leader && message.receiver == a.id && message.kind == 'RequestVote' && message.term == a.before.term";
    assert_yes(&[(gets, 5)]);

    let grants = question(&format!("{gets} && a.votedFor == message.candidateId"));
    let searched = not_found(answer_in(grants, "3 servers · terms <= 1 · timeouts <= 2"));
    assert_eq!(searched.searched.limit, None);
}

#[test]
fn leader_commit_can_lie_beyond_the_log_of_the_receiver() {
    // eliben/raft#19.
    let beyond = "message.receiver == a.id && message.leaderCommit > a.lastIndex";
    assert_yes(&[(beyond, 12)]);
}

#[test]
fn a_delivery_that_changes_nothing_is_a_step() {
    let late_vote = "a.before.leader && message.receiver == a.id && message.voteGranted";
    let example = example_in(question(late_vote), "2 servers · terms <= 1");
    let labels: Vec<_> = example
        .execution
        .steps
        .iter()
        .map(|step| &step.label)
        .collect();
    assert_eq!(labels[2..], ["deliver n2@1 → n1 VoteReply granted"; 2]);
}

#[test]
#[ignore = "slow"]
fn an_overwritten_entry_can_return() {
    // From a comment in etcd-io/raft.
    let returns = sequence(&[
        "a.lastIndex > 0",
        "a.at1.log.exists(e, e.index <= a.lastIndex && a.log[e.index] != e)",
        "a.at1.log.exists(e, e.index <= a.at2.lastIndex && a.at2.log[e.index] != e && e in a.log)",
    ]);
    let example = example(returns);
    assert_eq!(example.explanation.error, None);
    assert_eq!(example.explanation.earlier_steps.len(), 2);
}

#[test]
fn not_found_says_how_far_a_sequence_got() {
    let lost = sequence(&[
        "a.leader && a.commitIndex > 0",
        "a.restarted",
        "a.at1.committed.exists(e, !(e in a.log))",
    ]);
    assert_eq!(not_found(answer(lost, 1)).stages_met, 2);
}

#[test]
fn a_sequence_does_not_commit_to_the_first_state_that_fits() {
    // The first expression is true at the start, where the second can never follow it.
    let text = ["a.follower", "a.at1.term == 1 && a.leader"];
    let example = example_in(sequence(&text), "2 servers · terms <= 2");
    assert_eq!(example.explanation.earlier_steps, [2]);
}

#[test]
fn a_snapshot_that_is_not_synced_counts_as_committed() {
    let world = "3 servers · from a stable leader · terms <= 1 · commands <= 1 · retries <= 1 · compactions <= 1 · buffered disk";
    let not_synced = "a.follower && a.snapshotIndex > a.disk.snapshotIndex && a.disk.lastIndex < 2";
    example_in(
        question(&format!("{not_synced} && a.commitIndex == 2")),
        world,
    );
    not_found(answer_in(
        question("a.committed.size() < a.commitIndex"),
        world,
    ));
}

#[test]
fn a_filter_skips_only_the_server_that_is_no_member() {
    let world = "3 servers · 2 initial voters · terms <= 1";
    let acknowledged =
        "a.leader && servers.filter(s, s.id != a.id && a.matchIndex[s.id] >= 1).size() == 1";
    assert_eq!(
        example_in(question(acknowledged), world).explanation.error,
        None
    );
}

#[test]
fn the_match_index_of_nobody_is_no_example() {
    let text = "a.leader && a.matchIndex[b.leaderId] > 7";
    not_found(answer_in(question(text), "3 servers · terms <= 1"));
}

#[test]
fn an_example_keeps_only_the_bounds_that_it_needs() {
    let example = example(question("a.restarted && a.term == 1"));
    assert_eq!(
        example.bounds.to_string(),
        "3 servers · terms <= 1 · crashes <= 1"
    );
    assert_eq!(
        (example.execution.steps.len(), example.is_shortest),
        (2, true)
    );
}

#[test]
fn a_counterexample_to_always_names_its_servers_and_values() {
    let always = Question::parse("a.term == b.term", Quantifier::Always).unwrap();
    let example = example(always);
    assert_eq!(
        example.explanation.to_string(),
        "a = n1, b = n2, a.term = 1, b.term = 0"
    );
}

#[test]
fn a_log_counts_from_one_and_includes_its_snapshot() {
    let compacting = "3 servers · terms <= 1 · commands <= 1 · compactions <= 1";
    let both =
        "a.snapshotIndex == 2 && a.log[1].kind == 'no-op' && a.disk.log[2].kind == 'command'";
    example_in(question(both), compacting);

    let misplaced = "a.log.size() != a.lastIndex || a.log.exists(e, a.log[e.index] != e)";
    not_found(answer_in(question(misplaced), compacting));
}

#[test]
fn an_error_comes_with_its_state_and_is_no_answer() {
    for (text, error) in [
        ("a.leader && a.log[2].term == 1", "a log has no entry 2."),
        ("a.matchIndex[b.id] == 0", "Only a leader has them"),
        ("a.term == 1 && 1 / a.commitIndex == 1", "zero"),
    ] {
        let explanation = example(question(text)).explanation;
        assert!(
            explanation
                .error
                .as_ref()
                .is_some_and(|found| found.contains(error)),
            "{explanation:?}"
        );
    }
}

#[test]
fn parts_that_are_never_true_are_named() {
    for (text, part) in [
        (
            "a.leader && b.log.size() > (7 + 1)",
            "b.log.size() > (7 + 1)",
        ),
        (
            "((a.leader && a.candidate) || false) && b.follower",
            "a.leader && a.candidate",
        ),
        (
            "servers.exists(s, s.leader && s.log.exists(e, e.term > 5))",
            "e.term > 5",
        ),
    ] {
        let searched = not_found(answer_in(question(text), "3 servers · terms <= 1"));
        assert_eq!(searched.never_true, [part]);
    }
}

#[test]
fn a_part_that_would_be_the_whole_answer_is_not_named() {
    let both_led = "a.ledTerms.exists(t, t in b.ledTerms)";
    for (text, quantifier) in [
        (both_led, Quantifier::Sometimes),
        ("a.term < 0 || !(b.term >= 0)", Quantifier::Sometimes),
        (&format!("!{both_led}"), Quantifier::Always),
    ] {
        let question = Question::parse(text, quantifier).unwrap();
        let searched = not_found(answer_in(question, "3 servers · terms <= 1"));
        assert_eq!(searched.never_true, [""; 0], "{text}");
    }
}

#[test]
fn an_endless_expression_is_an_error() {
    let endless = format!(
        "{}false{}",
        "[0,1,2,3,4,5,6,7,8,9].exists(x, ".repeat(12),
        ")".repeat(12)
    );
    let error = example(question(&endless)).explanation.error;
    assert!(error.unwrap().contains("items of lists"));
}

#[test]
fn the_deepest_expression_fits_on_the_stack() {
    let nested = |depth: usize| {
        format!(
            "{}a.leader{}",
            "servers.exists(s, ".repeat(depth),
            ")".repeat(depth)
        )
    };
    let long = |depth: usize| format!("a.term{} > {depth}", " + 1".repeat(depth));
    for text in [&nested as &dyn Fn(usize) -> String, &long] {
        let accepted =
            (1..100).map_while(|depth| Question::parse(&text(depth), Quantifier::Sometimes).ok());
        example_in(accepted.last().unwrap(), "1 server · terms <= 1");
    }
}

#[test]
fn a_situation_of_a_step_is_found_by_its_name() {
    let truncated = question("An entry was truncated");
    assert_eq!(
        example(truncated).bounds.to_string(),
        "3 servers · terms <= 2"
    );
}

#[test]
#[ignore = "takes several minutes"]
fn every_situation_is_found() {
    for witness in WITNESSES {
        example(question(witness.name));
    }
}
