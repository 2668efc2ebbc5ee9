//! The sentences "X, because Y" that the page shows for an event: X has happened, and Y is a cause of X.

use raftlab_course::lesson::{COURSE, Lesson};
use raftlab_course::search::counterexample;
use raftlab_course::session::PlayedLine;
use raftlab_scenario::Fault;
use raftlab_viewer::stream::{Event, Role, ServerState, Stream};
use raftlab_worlds::gallery;

use crate::{events, play};

/// Something that a sentence can say about the step of a server.
struct Clause {
    /// The words before "because", without names and numbers.
    words: &'static str,
    /// Returns whether that has happened, given the server's name and its states before and after the step.
    has_happened: fn(&str, &ServerState, &ServerState) -> bool,
    /// Phrases of which the cause must contain one.
    causes: &'static [&'static str],
}

/// Changes that need a sentence of their own whenever a message causes them.
const CHANGES: [Clause; 5] = [
    Clause {
        words: "steps down",
        has_happened: |_, was, is| was.role == Role::Leader && is.role != Role::Leader,
        causes: &[
            "newer term",
            "in contact with",
            "its own disk",
            "no longer a voter",
        ],
    },
    Clause {
        words: "wins the election",
        has_happened: |_, was, is| was.role != Role::Leader && is.role == Role::Leader,
        causes: &["votes of a majority", "no majority has voted"],
    },
    Clause {
        words: "votes for",
        has_happened: |name, was, is| {
            let is_new = is.term > was.term || (is.term == was.term && is.vote != was.vote);
            is_new && is.vote.as_ref().is_some_and(|vote| vote != name)
        },
        causes: &["no other vote", "it ignores that"],
    },
    Clause {
        words: "commits",
        has_happened: |_, was, is| is.commit > was.commit && is.snapshot == was.snapshot,
        causes: &["disks with index", "has committed index", "a majority"],
    },
    Clause {
        words: "deletes its log from index on",
        has_happened: |_, was, is| {
            let is_kept = |index, term| {
                is.log
                    .iter()
                    .any(|entry| (entry.index, entry.term) == (index, term))
            };
            let last = was.log.last();
            is.snapshot == was.snapshot && last.is_some_and(|last| !is_kept(last.index, last.term))
        },
        causes: &["that of the leader", "no conflict"],
    },
];

/// Other things that a sentence may say.
const OTHERS: [Clause; 6] = [
    Clause {
        words: "moves to term",
        has_happened: |_, was, is| is.term > was.term,
        causes: &["newer term"],
    },
    Clause {
        words: "starts an election",
        has_happened: |_, was, is| is.term > was.term && is.role != Role::Follower,
        causes: &["election timeout", "would vote for it", "take over"],
    },
    Clause {
        words: "does not vote for",
        has_happened: |_, was, is| is.vote.is_none() || is.vote == was.vote,
        causes: &["has voted for", "more up-to-date", "a rule is disabled"],
    },
    Clause {
        words: "appends",
        has_happened: |_, was, is| is.log.last() != was.log.last(),
        causes: &["its log matches", "from the start"],
    },
    Clause {
        words: "does not commit index yet",
        has_happened: |_, was, is| is.commit == was.commit,
        causes: &["it counts only"],
    },
    Clause {
        words: "does not commit index although a majority has it",
        has_happened: |_, was, is| is.commit == was.commit,
        causes: &["its own term"],
    },
];

/// Splits a sentence into its clause, without names and numbers, and its cause. `None` for a general remark.
fn split(sentence: &str) -> Option<(String, &str)> {
    let (clause, reason) = sentence.split_once(", because ")?;
    let words: Vec<_> = clause
        .split(' ')
        .filter(|word| !word.contains(char::is_numeric))
        .collect();
    Some((words.join(" "), reason))
}

/// Returns what is wrong with the reasons of an event at the server `name`.
fn mistakes(event: &Event, name: &str, was: &ServerState, is: &ServerState) -> Vec<String> {
    let sentences: Vec<_> = event
        .because
        .iter()
        .filter_map(|sentence| split(sentence))
        .collect();
    let mut mistakes = Vec::new();

    for clause in CHANGES.iter().chain(&OTHERS) {
        let Clause {
            words,
            has_happened,
            causes,
        } = clause;
        for (_, cause) in sentences.iter().filter(|(said, _)| said == words) {
            if !has_happened(name, was, is) {
                mistakes.push(format!("“{words}” has not happened"));
            }
            if !causes.iter().any(|known| cause.contains(known)) {
                mistakes.push(format!("“{words}” has another cause than “{cause}”"));
            }
        }
    }

    for Clause {
        words,
        has_happened,
        ..
    } in &CHANGES
    {
        let is_explained = sentences.iter().any(|(said, _)| said == words);
        if event.delivered.is_some() && has_happened(name, was, is) && !is_explained {
            mistakes.push(format!("“{words}” has no reason"));
        }
    }
    mistakes
}

/// Returns what is wrong with the reasons in a stream.
fn mistakes_in(title: &str, stream: &Stream) -> Vec<String> {
    let mut states = stream.initial.clone();
    let mut all = Vec::new();
    for event in &stream.events {
        if let Some(name) = &event.server
            && let Some(was) = states.get(name)
        {
            let is = event.after.get(name).unwrap_or(was);
            for mistake in mistakes(event, name, was, is) {
                all.push(format!(
                    "{title}, at {}: {mistake}: {:?}",
                    event.at, event.because
                ));
            }
        }
        states.extend(event.after.clone());
    }
    all
}

#[test]
fn every_reason_in_a_lesson_belongs_to_its_clause() {
    let mut mistakes = Vec::new();
    for (name, _) in COURSE {
        // A slide that the next one continues has no events of its own.
        let slides = Lesson::open(name).expect(name).slides;
        for (position, slide) in slides.iter().enumerate() {
            let next = slides.get(position + 1);
            if !next.is_some_and(|next| next.scenario.starts_with(&slide.scenario)) {
                mistakes.extend(mistakes_in(name, &play(&slide.scenario).observed.stream));
            }
        }
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[test]
fn every_reason_in_a_counterexample_belongs_to_its_clause() {
    let mut mistakes = Vec::new();
    for entry in gallery::all() {
        let execution = counterexample(entry.name).expect(entry.name);
        mistakes.extend(mistakes_in(entry.name, &execution.stream));
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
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
    assert!(has("no longer a voter") && !has("against"), "{reasons:#?}");
}
