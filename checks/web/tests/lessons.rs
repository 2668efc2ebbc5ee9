//! The lessons of the course, and the goals of tasks. The browser tests of `raftlab` solve every task.

use raftlab_runner::Verdict;
use raftlab_viewer::stream::ServerState;
use raftlab_web::lesson::{COURSE, Lesson, SlideKind};

use crate::{events, play, verdict};

#[test]
fn every_lesson_meets_its_expectations_and_does_not_solve_its_own_task() {
    for (name, _) in COURSE {
        let lesson = Lesson::open(name).expect(name);
        let mut kinds: Vec<_> = lesson.slides.iter().map(|slide| slide.kind).collect();
        kinds.retain(|kind| *kind != SlideKind::Say);
        assert_eq!(
            kinds,
            [SlideKind::Ask, SlideKind::Conclude, SlideKind::Task],
            "{name}"
        );
        assert!(!lesson.guarantees.is_empty(), "{name}");

        for slide in &lesson.slides {
            let violates = slide.scenario.contains("violates");
            let expected = violates.then_some(Verdict::ViolatedAsExpected);
            assert_eq!(
                verdict(&play(&slide.scenario)),
                expected,
                "{name}: {}",
                slide.text
            );
        }

        // A small change to the lesson's own commands reaches no goal.
        let task = &lesson.slides.last().expect("a task").scenario;
        for (from, to) in [
            ("--pre-vote", "--without persist-vote --pre-vote"),
            ("wait 100ms", "wait 101ms"),
        ] {
            let reached = lesson.reached(&play(&task.replacen(from, to, 1)));
            assert!(reached.iter().all(Option::is_none), "{name}: {to}");
        }

        // Waiting, or a harmless request, does not solve the task.
        for idle in ["wait 9s", "get y\nwait 9s", "put y 1\nwait 9s"] {
            let reached = lesson.reached(&play(&format!("{task}\n{idle}")));
            assert!(reached.contains(&None), "{name}: {idle}");
        }
    }
}

/// The no-op at n2 in (c) is not in the paper: n1 learns that n2 has index 2 only from its answer to index 3.
#[test]
fn figure_8_has_the_logs_of_the_paper() {
    let slides = Lesson::open("figure-8").expect("a lesson").slides;
    let terms = |state: ServerState| {
        state
            .log
            .iter()
            .map(|entry| entry.term.to_string())
            .collect::<String>()
    };

    for (part, logs) in [
        ("(a)", "11 11 1 1 1"),
        ("(b)", "11 11 1 1 12"),
        ("(c)", "113 113 11 1 12"),
        ("(d)", "124 124 124 124 124"),
        ("(e)", "113 113 113 1 12"),
    ] {
        let slide = slides.iter().find(|slide| slide.text.starts_with(part));
        let stream = play(&slide.expect(part).scenario).observed.stream;
        let mut states = stream.initial;
        for event in stream.events {
            states.extend(event.after);
        }

        let actual: Vec<_> = states.into_values().map(terms).collect();
        assert_eq!(actual.join(" "), logs, "{part}");
    }
}

#[test]
fn the_latencies_of_reads_are_those_in_the_captions() {
    let lesson = Lesson::open("reads").expect("a lesson");
    let task = lesson.slides.last().expect("a task");
    let reads = events(&task.scenario)
        .into_iter()
        .filter_map(|event| event.request)
        .filter(|read| read.is_done && !read.is_write);
    assert_eq!(
        reads.map(|read| read.took_us / 1000).collect::<Vec<_>>(),
        [45, 40, 20]
    );
}

/// A long session leaves out its early heartbeats.
#[test]
fn a_goal_stays_reached_however_long_the_session_gets() {
    let lesson = Lesson::open("commit-index").expect("a lesson");
    let text = "up 5\nmove-leader n1\nkill n3\nkill n4\nkill n5\nput x 1 to n1\nwait 100ms\nstart n3\nwait 1s\n";
    let reached = lesson.reached(&play(text));
    assert!(!reached.contains(&None));
    assert_eq!(lesson.reached(&play(&format!("{text}wait 60s"))), reached);
}

#[test]
fn a_mistake_in_a_lesson_is_refused_with_its_line() {
    for rest in [
        "say",
        "sya hello",
        "right Yes",
        "ask Why?",
        "goal a read is stale",
        "task Do it.",
        "rewind",
        "mark\nkil n1\nrewind",
    ] {
        let line = Lesson::open(&format!("say Hello.\nup 3\n{rest}"))
            .expect_err(rest)
            .line;
        assert_eq!(line, Some(3 + usize::from(rest.contains('\n'))), "{rest}");
    }
}

#[test]
fn without_its_rule_figure_8_loses_a_committed_command() {
    let slides = Lesson::open("figure-8").expect("a lesson").slides;
    let highest_commit_of_n1 = |up_line| {
        let events = events(&slides[3].scenario.replacen("up 5", up_line, 1));
        let states = events.iter().filter_map(|event| event.after.get("n1"));
        states.map(|state| state.commit).max()
    };
    assert_eq!(highest_commit_of_n1("up 5"), Some(1));
    assert_eq!(
        highest_commit_of_n1("up 5 --without commit-own-term"),
        Some(2)
    );
}

#[test]
fn goals_have_an_order_unless_the_lesson_says_also() {
    // The goals are a read and a write, but the session writes first.
    let is_solved = |word, flags| {
        let text =
            format!("up 3\ntask Do it.\ngoal a read is answered\n{word} a write is confirmed");
        let lesson = Lesson::open(&text).expect(word);
        let session = play(&format!("up 3 {flags}\nput x 1\nwait 1s\nget x\nwait 1s"));
        !lesson.reached(&session).contains(&None)
    };

    assert!(!is_solved("goal", ""));
    assert!(is_solved("also", ""));
    assert!(!is_solved("also", "--without persist-vote"));
}
