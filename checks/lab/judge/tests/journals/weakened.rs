//! Servers without a safety rule, or with a faulty disk. A replay with the rule enabled diverges; a replay with the
//! rule disabled shows which property is violated.

use raftlab_core::{Body, Message, Rule};
use raftlab_testing::cluster::{ManualCluster, receive};

use super::helpers::{DIVERGED, VIOLATED, assert_finding, grade, put, scratch};
use super::recorded_cluster::{Validate, recorded};

/// n1 and n2 are candidates in term 1, and n3 has voted for n1. n2's vote request to n3 is still in flight.
fn two_candidates(name: &str, without: Option<Rule>) -> ManualCluster {
    let mut cluster = recorded(&scratch(name), 3, without);
    cluster.election_timeout(1);
    cluster.election_timeout(2);
    cluster.deliver(1, 3);
    cluster.deliver(3, 1);
    assert!(cluster.is_leader(1));
    cluster
}

#[test]
fn a_lost_vote_elects_two_leaders() {
    let mut cluster = two_candidates("lost-vote", None);
    cluster.kill(3);
    cluster.disks.get_mut(&3).unwrap().voted_for = None;
    cluster.start(3);
    cluster.deliver(2, 3);
    cluster.deliver(3, 2);
    assert!(cluster.is_leader(2));
    let report = cluster.end();
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED Election Safety: n2, incarnation 1",
    );
    assert_finding(&report, VIOLATED, "n2 and n1 both led term 1");
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED one vote per term: n3, incarnation 2",
    );
    assert_finding(
        &report,
        VIOLATED,
        "DIVERGED: n3, incarnation 2, step 0: on start: the disk holds term 1, no vote",
    );
}

#[test]
fn a_second_vote_in_a_term_is_found() {
    let rule = Rule::OneVotePerTerm;
    let mut cluster = two_candidates("two-votes", Some(rule));
    cluster.deliver(2, 3);
    cluster.deliver(3, 2);
    assert!(cluster.is_leader(2));
    let report = cluster.end();
    assert_finding(
        &report,
        DIVERGED,
        "DIVERGED: n3, incarnation 1, step 3: the ",
    );
    assert_finding(&report, DIVERGED, "the writes differ: the core produced []");
    let report = cluster.validate(Some(rule));
    assert_finding(&report, VIOLATED, "VIOLATED Election Safety");
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED one vote per term: n3, incarnation 1, step 3",
    );
}

/// The first part of Figure 8: a leader commits an entry from an earlier term by counting replicas.
#[test]
fn committing_an_entry_from_an_earlier_term_is_found() {
    let rule = Rule::CommitOwnTerm;
    let mut cluster = recorded(&scratch("figure-8"), 3, Some(rule));

    // n1 leads term 1, and appends a no-op that reaches no other server.
    cluster.election_timeout(1);
    cluster.deliver(1, 3);
    cluster.deliver(3, 1);
    assert!(cluster.is_leader(1));
    cluster.messages.clear();

    // n1 restarts and leads term 2. A message holds only one entry, so n2 acknowledges the old no-op by itself.
    cluster.kill(1);
    cluster.start(1);
    cluster.election_timeout(1);
    cluster.deliver(1, 2);
    cluster.deliver(2, 1);
    assert!(cluster.is_leader(1));
    while cluster.commit(1) == 0 {
        cluster.deliver(1, 2);
        cluster.deliver(2, 1);
    }
    assert_eq!(
        cluster.commit(1),
        1,
        "only the entry from term 1 is committed"
    );

    // A replay with the rule commits nothing, and so differs from the journal. One without it finds the violation.
    let report = cluster.end();
    assert_finding(
        &report,
        DIVERGED,
        "the committed entries and reads differ: the core produced restored None committed []",
    );
    let report = cluster.validate(Some(rule));
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED current-term commit rule: n1, incarnation 2",
    );
    assert_finding(
        &report,
        VIOLATED,
        "n1 commits an entry of term 1 by counting replicas, but it leads term 2",
    );
}

#[test]
fn committing_without_a_majority_is_found() {
    let rule = Rule::MajorityCommits;
    let mut cluster = recorded(&scratch("no-majority"), 3, Some(rule));
    cluster.election_timeout(1);
    cluster.deliver_all(1, 2);
    cluster.messages.clear();
    cluster.request(1, put("a", 1));
    assert_eq!(cluster.commit(1), 2);
    assert_eq!(grade(&cluster.end()), DIVERGED);
    let report = cluster.validate(Some(rule));
    assert_finding(&report, VIOLATED, "VIOLATED committed on a quorum: n1");
    assert_finding(&report, VIOLATED, "but only 1 of 3 disks have it");
    assert_finding(&report, VIOLATED, "VIOLATED current-term commit rule: n1");
}

/// Returns five servers, of which n1 and n2 have an entry of term 1 at index 2. The new leader n3 has committed another
/// entry there, and n2 has not heard of that yet.
fn replaced_entry(name: &str, without: Rule) -> ManualCluster {
    let mut cluster = recorded(&scratch(name), 5, Some(without));

    // n1 leads term 1. Its no-op reaches all servers, but its write reaches only n2.
    cluster.election_timeout(1);
    for other in [2, 3, 4, 5, 2] {
        cluster.deliver_all(1, other);
    }
    cluster.request(1, put("a", 1));
    cluster.deliver(1, 2);
    cluster.messages.clear();

    // n4 and n5 elect n3, and store its no-op.
    cluster.election_timeout(3);
    for other in [4, 5, 4] {
        cluster.deliver_all(3, other);
    }
    cluster
}

/// n2 has an entry that the others have replaced. The new leader's heartbeat makes n2 commit it.
#[test]
fn applying_a_replaced_entry_is_found() {
    let rule = Rule::CommitWithinMatch;
    let mut cluster = replaced_entry("leftover", rule);
    assert_eq!((cluster.is_leader(3), cluster.commit(3)), (true, 2));

    // Drop all messages until n3 sends n2 a heartbeat: it has the new commitIndex, but not the new entry.
    cluster.messages.clear();
    let is_heartbeat = |message: &Message| matches!(&message.body, Body::AppendEntries { entries, .. } if entries.is_empty());
    while cluster.messages.is_empty() {
        cluster.fire_timers(3);
        cluster
            .messages
            .retain(|(_, to, message)| *to == 2 && is_heartbeat(message));
    }

    // Without the rule, n2 takes over that commitIndex, and applies its own entry at index 2.
    cluster.deliver(3, 2);
    assert_eq!(cluster.commit(2), 2);
    assert_eq!(grade(&cluster.end()), DIVERGED);
    let report = cluster.validate(Some(rule));
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED State Machine Safety: n2, incarnation 1",
    );
    assert_finding(&report, VIOLATED, "at index 2");
}

/// n2 appends an entry although its previous entry differs from the leader's, and acknowledges both.
#[test]
fn a_wrong_acknowledgement_is_found() {
    let rule = Rule::PrevEntryMatches;
    let mut cluster = replaced_entry("prev", rule);
    cluster.messages.clear();

    cluster.election_timeout(4);
    for voter in [5, 1] {
        cluster.deliver(4, voter);
        cluster.deliver(voter, 4);
    }
    assert!(cluster.is_leader(4));
    cluster.deliver_all(4, 2);

    assert_eq!(grade(&cluster.end()), DIVERGED);
    let report = cluster.validate(Some(rule));
    let expected = "step 15: n4 has matchIndex 3 for n2";
    assert_finding(&report, VIOLATED, expected);
    assert_finding(&report, VIOLATED, "VIOLATED Log Matching");
}

#[test]
fn a_vote_for_an_outdated_log_loses_committed_entries() {
    let rule = Rule::UpToDateLog;
    let mut cluster = recorded(&scratch("lost-entries"), 3, Some(rule));
    cluster.election_timeout(1);
    cluster.deliver_all(1, 2);
    assert_eq!(cluster.commit(1), 1);
    cluster.messages.clear();
    // n3 has not received anything yet. Its first election is lost, and the second one is in term 2.
    cluster.election_timeout(3);
    cluster.messages.clear();
    cluster.election_timeout(3);
    cluster.deliver(3, 2);
    cluster.deliver(2, 3);
    assert!(cluster.is_leader(3));
    assert_eq!(grade(&cluster.end()), DIVERGED);
    let report = cluster.validate(Some(rule));
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED Leader Completeness: n3, incarnation 1",
    );
    assert_finding(&report, VIOLATED, "considered 1@1 committed in term 1");
}

#[test]
fn a_panic_is_a_violation_only_if_the_core_panics_too() {
    let rule = Rule::CommitNeverFalls;
    let mut cluster = recorded(&scratch("panic"), 3, Some(rule));
    cluster.election_timeout(1);
    cluster.deliver(1, 2);
    cluster.deliver(2, 1);
    let late: Vec<_> = cluster
        .messages
        .iter()
        .filter(|(from, to, _)| (*from, *to) == (1, 2))
        .cloned()
        .collect();
    cluster.deliver_all(1, 2);
    cluster.request(1, put("a", 1));
    cluster.deliver_all(1, 2);
    cluster.fire_timers(1);
    cluster.deliver_all(1, 2);
    assert_eq!(cluster.commit(2), 2);

    let snapshot = cluster.snapshot(2);
    cluster.event(2, snapshot);
    let (_, _, message) = late[0].clone();
    cluster.panic_on(2, receive(1, message));
    let report = cluster.end();
    assert_finding(
        &report,
        DIVERGED,
        "the process panicked, but the core does not",
    );
    let report = cluster.validate(Some(rule));
    assert_finding(&report, VIOLATED, "VIOLATED no panic: n2, incarnation 1");
}
