//! Figures of a replay.

use raftlab_judge::journals::Commit;

fn commit(entry_term: u64, matched: [u64; 3]) -> Commit {
    let matched = ["n1", "n2", "n3"]
        .map(String::from)
        .into_iter()
        .zip(matched)
        .collect();
    let server = "n1".to_string();
    Commit {
        at_us: 0,
        server,
        term: 2,
        from: 3,
        to: 5,
        entry_term,
        matched,
        quorum: 2,
    }
}

#[test]
fn a_commit_needs_a_majority_and_an_entry_from_the_current_term() {
    assert!(
        commit(2, [5, 5, 0]).follows_commit_rule() && commit(2, [4, 9, 5]).follows_commit_rule()
    );
    assert!(!commit(2, [5, 4, 4]).follows_commit_rule(), "on one disk");
    assert!(
        !commit(1, [5, 5, 5]).follows_commit_rule(),
        "from an earlier term: Figure 8"
    );
}
