//! Sessions that continue in the model checker.

use raftlab_course::Cancel;
use raftlab_course::search::{Searched, counterexample, follow, violation};
use raftlab_traces::gallery;

/// Returns the property that a search has violated with the servers of its session.
fn violated(searched: &Searched) -> Option<&str> {
    let last = searched.execution.stream.events.last()?;
    let violation = last.violation.as_ref().filter(|_| searched.is_found)?;
    Some(&violation.property)
}

fn search(scenario: &str, rule: &str) -> Searched {
    violation(scenario, rule, &Cancel::default(), &|_| ()).expect(scenario)
}

#[test]
fn every_counterexample_opens_and_can_be_played_by_clicking() {
    for entry in gallery::all() {
        let execution = counterexample(entry.name).expect(entry.name);
        assert!(execution.stream.verdict.is_some(), "{}", entry.name);

        for (step, choices) in execution.steps.iter().zip(&execution.choices) {
            let offered = choices.moves.iter().find(|other| other.step == *step);
            let has_card = offered.expect(step).message.is_some();
            assert_eq!(
                has_card,
                step.starts_with("deliver"),
                "{}: {step}",
                entry.name
            );
        }
    }
}

/// The servers of a running cluster are not interchangeable: the execution must be possible from the cluster on the stage,
/// whichever server leads it. It is found there, and not only in a new cluster.
#[test]
fn a_running_cluster_breaks_without_a_rule() {
    let one_vote = ("one-vote-per-term", "Election Safety");
    let stale_read = ("read-confirms-leadership", "Linearizability of reads");
    // Without the newest entry, n2 cannot win an election. So the leader must campaign again, two terms later.
    let lagging = "isolate n2\nput x 1 as w1\nwait 100ms\n";
    // The indexes are higher than in any new cluster.
    let writes: Vec<_> = (1..=8)
        .map(|value| format!("put x {value} as w{value}\nwait 50ms\n"))
        .collect();
    let writes = writes.concat();

    for ((rule, property), leader, rest) in [
        (one_vote, "n1", "wait 1s\n"),
        (one_vote, "n3", "wait 1s\n"),
        (("majority-elects", "Election Safety"), "n2", "wait 1s\n"),
        (
            ("truncate-only-on-conflict", "committed on a quorum"),
            "n3",
            "wait 1s\n",
        ),
        (stale_read, "n2", "wait 1s\n"),
        (("persist-vote", "Election Safety"), "n2", "wait 1s\n"),
        (one_vote, "n1", lagging),
        (stale_read, "n1", &*writes),
    ] {
        let scenario = format!("up 3 --without {rule}\nmove-leader {leader}\n{rest}");
        assert_eq!(
            violated(&search(&scenario, rule)),
            Some(property),
            "{scenario}"
        );
    }
}

#[test]
fn a_running_cluster_breaks_without_a_rule_for_client_sessions() {
    for rule in gallery::all().filter(|rule| rule.bounds.max_resends > 0) {
        // With snapshots, a search of three servers reaches the course's memory limit.
        let servers = if rule.bounds.max_compactions > 0 {
            1
        } else {
            3
        };
        // Without steps, the cluster would have been wrong before the search began.
        let execution = search(
            &format!("up {servers}\nput x 1 as w1\nwait 1s\n"),
            rule.name,
        );
        assert_eq!(violated(&execution), Some(rule.property), "{}", rule.name);
    }
}

/// Read in the model's format, a real snapshot would look like a damaged log.
#[test]
fn a_snapshot_on_the_stage_is_no_violation() {
    let scenario = "up 3 --snapshot-count 5\nload 1 clients rate 20\nwait 1s\nstop-load\nwait 1s\n";
    for rule in ["majority-commits", "chunks-in-order"] {
        let execution = follow(scenario, rule, "", &Cancel::default()).expect(rule);
        assert_eq!(execution.stream.verdict, None, "{rule}");
    }
}
