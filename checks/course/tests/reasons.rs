//! The reasons and cards that the page shows for the events of a simulated run.

use std::collections::BTreeSet;

use raftlab_course::lesson::{COURSE, Lesson};
use raftlab_course::session::PlayedLine;
use raftlab_scenario::Fault;

use crate::{events, play};

#[test]
fn the_lessons_have_all_kinds_of_cards_and_blame_no_correct_server() {
    let mut subjects = BTreeSet::new();
    for (name, _) in COURSE {
        // A slide that the next one continues has no events of its own.
        let slides = Lesson::open(name).expect(name).slides;
        for story in slides.chunk_by(|slide, next| next.scenario.starts_with(&slide.scenario)) {
            let scenario = &story[story.len() - 1].scenario;
            for decision in events(scenario)
                .into_iter()
                .filter_map(|event| event.decision)
            {
                assert!(
                    !decision.is_against_rule || scenario.contains("--without"),
                    "{name}: {decision:?}"
                );
                subjects.insert(format!("{:?}", decision.subject));
            }
        }
    }
    assert_eq!(
        Vec::from_iter(subjects).join(" "),
        "Append Ask BackUp Campaign Commit Compact Configure Follow Install Learn PreVote Read Reflect Replace Resign Vote Win"
    );
}

/// Returns the reasons of the events from the first forced timeout on.
fn reasons_after_timeout(scenario: &str) -> Vec<String> {
    let session = play(scenario);
    let is_timeout =
        |line: &&PlayedLine| matches!(line.statement.command.fault(), Some(Fault::Timeout(_)));
    let forced_at = session
        .lines
        .iter()
        .find(is_timeout)
        .expect("a timeout")
        .span
        .from_us;

    let events = session.observed.stream.events.into_iter();
    let later = events.filter(|event| event.at >= forced_at);
    later.flat_map(|event| event.because).collect()
}

#[test]
fn a_forced_election_is_not_blamed_on_a_silent_leader() {
    for flags in ["--pre-vote false", "--pre-vote true"] {
        let reasons = reasons_after_timeout(&format!(
            "up 3 {flags}\nmove-leader n1\nwait 200ms\ntimeout n2\ntimeout n3\nwait 100ms"
        ));
        let count = |phrase| {
            reasons
                .iter()
                .filter(|reason| reason.contains(phrase))
                .count()
        };
        assert_eq!(
            (count("made to fire"), count("has not heard")),
            (2, 0),
            "{reasons:#?}"
        );
    }
}

/// A leader that has stepped down no longer knows which replicas it has counted.
#[test]
fn a_leader_that_commits_its_own_removal_breaks_no_rule() {
    let events = events("up 3\nmove-leader n1\nwait 200ms\npropose force-remove n1\nwait 200ms");
    let reasons: Vec<_> = events.into_iter().flat_map(|event| event.because).collect();
    let has = |phrase| reasons.iter().any(|reason| reason.contains(phrase));
    assert!(has("it has no vote") && !has("although"), "{reasons:#?}");
}
