//! A mistake in an expression is refused before the search.

use raftlab_ask::{Quantifier, Question};

/// Expressions, each with the part that is wrong, and with words of the reason.
#[rustfmt::skip]
const MISTAKES: &[(&str, &str, &str)] = &[
    ("false && a.comitIndex > 0", "a.comitIndex", "did you mean `commitIndex`"),
    ("a.log.exists(e, false && e.trem == 1)", "e.trem", "`index`, `term` and `kind`"),
    ("a.before.disk.trem == 1", "a.before.disk.trem", "did you mean `disk.term`"),
    ("a.before.before.term == 1", "a.before.before.term", "only one step"),
    ("a.before == a", "a.before", "needs a variable after it"),
    ("a.commitIdx > 0", "a.commitIdx", "`commitIndex`"),
    ("eventually(a.leader)", "eventually(a.leader)", "check run liveness"),
    ("a.down", "a.down", "check logs --down"),
    ("false && message.leaderComit > 0", "message.leaderComit", "did you mean `leaderCommit`"),
    ("message.kind == 'AppendEntry'", "'AppendEntry'", "did you mean `AppendEntries`"),
    ("step.kind == 'RequestVote'", "step.kind == 'RequestVote'", "message"),
    ("a.at1.term > 0", "a.at1.term", "--then"),
    ("d.leader", "d", "a, b and c"),
    ("commitIndex > 0", "commitIndex", "as in `a.commitIndex`"),
    ("a.role == leader", "leader", "a.leader"),
    ("a.role == 'Leader'", "'Leader'", "did you mean `leader`"),
    ("a.role == 'config'", "a.role == 'config'", "a role"),
    ("a.term", "a.term", "must be true or false"),
    ("a.leader == 1", "a.leader == 1", "a number"),
    ("a.term > 1.5", "1.5", "whole number"),
    ("a.term > \"2\"", "\"2\"", "write it without them"),
    ("a.leader == 'true'", "'true'", "write it without them"),
    ("a.votedFor == 'b'", "'b'", "`b.id`"),
    ("a.role == 'leader2'", "'leader2'", "did you mean `leader`"),
    ("a.log.exists(e, e.kind == 'x=1')", "'x=1'", "no role, entry, step or message"),
    ("a.log > b.log", "a.log", ".size()"),
    ("a.log.length > 1", "a.log.length", ".size()"),
    ("len(a.log) > 1", "len(a.log)", "size()"),
    ("a.log.exists(e, e.term)", "e.term", "must be true or false"),
    ("a.votedFor == b", "a.votedFor == b", "`a.id`"),
    ("a.leader && a.matchIndex[b] > 0", "b", "add `.id`"),
    ("has(a.term)", "(a.term)", "is always there"),
    ("a.term = 1", "=", "`==`"),
    ("a.leader and b.leader", "a", "`&&`"),
    ("a.leader => a.term > 0", "=", "!p || q"),
    ("a.term ≥ 1", "≥", "ASCII"),
    // Each of these could tell the names of the servers.
    ("a.id < b.id", "a.id", "only == and !="),
    ("a.id == 'n1'", "'n1'", "interchangeable"),
    ("a.votedFor == 'Server 2'", "'Server 2'", "interchangeable"),
    ("servers[0].leader", "servers", "can be indexed"),
    ("a.voters[0] == a.id", "a.voters", "can be indexed"),
    ("servers.map(s, s.term)[0] == 1", "servers.map(s, s.term)", "can be indexed"),
    ("servers.map(s, s.term) == [1, 0, 0]", "servers.map(s, s.term) == [1, 0, 0]", "no order"),
    ("a.voters == [a.id, b.id, c.id]", "a.voters == [a.id, b.id, c.id]", "no order"),
    ("a.voters + a.learners == b.voters", "a.voters + a.learners == b.voters", "no order"),
    ("(a.leader ? a.voters : [a.id]) == [b.id]", "(a.leader ? a.voters : [a.id]) == [b.id]", "no order"),
    // A filtered log does not start at index 1.
    ("a.log.filter(e, e.term > 1)[1].term == 2", "a.log.filter(e, e.term > 1)", "whole log"),
];

#[test]
fn each_mistake_is_named_with_its_place() {
    for (text, place, advice) in MISTAKES {
        let mistake = Question::parse(text, Quantifier::Sometimes).expect_err(text);
        let marked: String = text
            .chars()
            .take(mistake.span.end)
            .skip(mistake.span.start)
            .collect();
        assert!(
            marked == *place && mistake.reason.contains(advice),
            "{mistake}"
        );
    }
}

#[test]
fn no_damaged_expression_causes_a_panic() {
    let valid = "!a.before.leader && servers.exists(s, s.log[1 + 1] in b.disk.log ? size(s.voters) > -1 : a.role == 'leader')";
    for start in 0..valid.len() {
        for length in [1, 2, 7] {
            let damaged = [&valid[..start], &valid[(start + length).min(valid.len())..]].concat();
            if let Err(mistake) = Question::parse(&damaged, Quantifier::Sometimes) {
                assert!(mistake.to_string().contains('^'));
            }
        }
    }

    for deep in [
        "(".repeat(900),
        "!".repeat(901) + "true",
        "1 + ".repeat(400) + "1 > 0",
        "1 + (".repeat(35) + "1" + &")".repeat(35) + " > 0",
        String::new(),
    ] {
        let _ = Question::parse(&deep, Quantifier::Sometimes);
    }
}
