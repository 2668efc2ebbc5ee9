//! The slides of the course, and the language of lessons.

use raftlab_course::catalogue::catalogue;
use raftlab_course::lesson::{ACTIONS, COURSE, Lesson, SYMBOLS, Scene, Slide, SlideKind};
use raftlab_course::session::Session;
use raftlab_runner::Verdict;
use raftlab_scenario::Command;
use raftlab_viewer::stream::{Event, Kind, ServerState};

use crate::tasks::BUTTONS;
use crate::{events, play, states_after, verdict};

/// Maximum length of a caption. On a projector, more would need a third line.
const CAPTION_CHARS_MAX: usize = 165;

/// For each symbol, the beginnings of the words that make no sense without it.
const JARGON: [(&str, &[&str]); 11] = [
    ("role", &["leader", "follower", "elect"]),
    ("term", &["term"]),
    ("timer", &["timer", "timeout", "candidate"]),
    ("vote", &["vote"]),
    ("heartbeat", &["heartbeat"]),
    ("commit", &["commit", "uncommitted"]),
    ("apply", &["apply", "applie"]),
    ("disk", &["disk", "hatched"]),
    ("progress", &["matchindex", "nextindex"]),
    ("quorum", &["quorum"]),
    ("no-op", &["no-op", "index", "entry", "entries"]),
];

fn course() -> impl Iterator<Item = (&'static str, Lesson)> {
    COURSE
        .iter()
        .map(|(name, _)| (*name, Lesson::open(name).expect(name)))
}

/// Plays the slide at `index`, and returns what the page gets for it.
fn play_slide(lesson: &Lesson, index: usize) -> (Session, Scene) {
    let slide = &lesson.slides[index];
    let session = play(&slide.scenario);
    let scenes = lesson.scenes(&slide.scenario, &session).expect(&slide.text);
    (session, scenes[index].expect(&slide.text))
}

#[test]
fn every_lesson_asks_concludes_and_sets_a_task() {
    for (name, lesson) in course() {
        let mut kinds: Vec<_> = lesson.slides.iter().map(|slide| slide.kind).collect();
        kinds.retain(|kind| *kind != SlideKind::Say);
        assert_eq!(
            kinds,
            [SlideKind::Ask, SlideKind::Conclude, SlideKind::Task],
            "{name}"
        );

        for slide in &lesson.slides {
            assert!(
                slide.text.chars().count() <= CAPTION_CHARS_MAX,
                "{}",
                slide.text
            );
        }
        for goal in &lesson.goals {
            assert!(
                goal.text.ends_with('.') && goal.hint.is_empty() == lesson.experiment.is_some(),
                "{}",
                goal.text
            );
        }
    }
}

/// A slide plays a range of events, its scene, and then rests on the last one while the learner reads the caption. The
/// slide's `until` line says what must be true on that event.
#[test]
fn every_slide_rests_on_the_event_that_its_caption_names() {
    for ((_, text), (name, lesson)) in COURSE.iter().zip(course()) {
        // Every slide but the task has an `until`. `play_slide` panics if that condition never becomes true.
        let slides_before_task = lesson.slides.len() - 1;
        assert_eq!(
            text.matches("\nuntil ").count(),
            slides_before_task,
            "{name}"
        );

        for (index, slide) in lesson.slides[..slides_before_task].iter().enumerate() {
            let caption = &slide.text;
            let (session, Scene { from, to }) = play_slide(&lesson, index);

            // A slide may show a violation on purpose, but nothing else may go wrong.
            if let Some(verdict) = verdict(&session) {
                assert_eq!(verdict, Verdict::ViolatedAsExpected, "{caption}");
            }

            // A `say` plays at least one event. A question or a conclusion plays none.
            assert_eq!(from < to, slide.kind == SlideKind::Say, "{caption}");
            let events = &session.observed.stream.events;
            let Some((last, earlier)) = events[from..to].split_last() else {
                continue;
            };

            // Playback stops at a violation, so only the last event may have one.
            let stops_early = earlier.iter().any(|event| event.violation.is_some());
            assert!(!stops_early, "{caption}");

            // The page hides the line that describes the current event until the course introduces it as "reasons".
            // From then on, the last event must be one that this line describes.
            assert!(
                !has_met(slide, "reasons") || is_described(last),
                "{caption}: {}",
                last.label
            );

            // Every fault and operator action has begun by the last event. A learner who acts at that point would
            // discard any later ones.
            for line in &session.lines {
                let is_action = matches!(
                    line.statement.command,
                    Command::Fault(_) | Command::Operate(_)
                );
                assert!(!is_action || line.span.from_us <= last.at, "{caption}");
            }
        }
    }
}

/// Returns whether the line below the stage describes an event.
fn is_described(event: &Event) -> bool {
    let is_from_outside = event.request.is_some() || event.kind == Kind::Fault;
    is_from_outside || !event.after.is_empty() || event.label.contains("Vote")
}

fn has_met(slide: &Slide, name: &str) -> bool {
    let introduced = slide.introduced.as_ref().expect("a slide of the course");
    introduced.contains(&name)
}

#[test]
fn a_slide_goes_on_from_the_event_on_which_the_last_one_rests() {
    let text = "say Elect.\nup 3\nmove-leader n1\nuntil a leader is elected\n\
                say Write.\nput x 1 to n1\nwait 1s\nuntil n1 has x=1\n\
                ask Now?\nright Yes\n\
                say Confirm.\nuntil a write is confirmed";
    let lesson = Lesson::open(text).expect("a lesson");
    let [election, write, question, confirmation] =
        [0, 1, 2, 3].map(|index| play_slide(&lesson, index).1);
    assert_eq!((election.from, election.to), (0, write.from));
    assert_eq!(
        [question.from, question.to, confirmation.from],
        [write.to; 3]
    );

    let events = events(&lesson.slides[3].scenario);
    assert!(events[write.to - 1].after.contains_key("n1"));
    let answer = events[confirmation.to - 1].request.as_ref();
    assert!(answer.is_some_and(|request| request.is_done));
    assert!(confirmation.to < events.len());
}

#[test]
fn the_lesson_in_the_readme_can_be_played() {
    let readme = include_str!("../README.md").replace('\r', "");
    let (_, rest) = readme.rsplit_once("```text\n").expect("a lesson");
    let (text, _) = rest.split_once("```").expect("its end");
    let lesson = Lesson::open(text).expect(text);
    for index in 0..lesson.slides.len() - 1 {
        play_slide(&lesson, index);
    }
}

#[test]
fn a_caption_whose_event_never_happens_is_refused_with_its_line() {
    let lesson = Lesson::open("up 3\nsay It steps down.\nwait 1s\nuntil a leader steps down")
        .expect("a lesson");
    let scenario = &lesson.slides[0].scenario;
    let refused = lesson
        .scenes(scenario, &play(scenario))
        .expect_err("no such event");
    assert_eq!(refused.line, Some(2));
}

#[test]
fn everything_is_introduced_once_and_a_few_things_at_a_time() {
    let mut introduced = Vec::new();
    for slide in course().flat_map(|(_, lesson)| lesson.slides) {
        assert!(slide.introduces.len() <= 2, "{}", slide.text);
        introduced.extend(slide.introduces);
        assert_eq!(slide.introduced.as_ref(), Some(&introduced));
    }

    let mut all = [&SYMBOLS[..], &ACTIONS[..]].concat();
    all.sort_unstable();
    introduced.sort_unstable();
    assert_eq!(introduced, all);

    let of_teacher = Lesson::open("say Hello.\nup 3").expect("a lesson");
    assert_eq!(of_teacher.slides[0].introduced, None);
}

#[test]
fn no_text_needs_a_symbol_or_an_action_before_it_is_introduced() {
    for (_, lesson) in course() {
        for slide in &lesson.slides {
            let mut texts = vec![&slide.text];
            texts.extend(
                slide
                    .answers
                    .iter()
                    .flat_map(|answer| [&answer.text, &answer.reason]),
            );
            if slide.kind == SlideKind::Task {
                texts.extend(
                    lesson
                        .goals
                        .iter()
                        .flat_map(|goal| [&goal.text, &goal.hint]),
                );
                texts.extend(lesson.advice.iter().map(|advice| &advice.text));
            }

            for text in texts {
                // The learner has not been given the documents that these would refer to.
                assert!(
                    !text.contains('§') && !text.contains("dissertation"),
                    "{text}"
                );
                for name in needed_by(text) {
                    assert!(has_met(slide, name), "{name}: {text}");
                }
            }
        }
    }
}

/// Returns the symbols whose words a text uses, and the actions whose buttons it quotes.
fn needed_by(text: &str) -> Vec<&'static str> {
    let lower_case = text.to_lowercase();
    let uses = |beginning: &&str| {
        lower_case
            .split(' ')
            .any(|word| word.starts_with(beginning))
    };
    let symbols = JARGON.iter().filter(|(_, words)| words.iter().any(uses));
    let buttons = BUTTONS.iter().filter(|button| button.is_quoted_in(text));
    symbols
        .map(|(symbol, _)| *symbol)
        .chain(buttons.map(|button| button.action))
        .collect()
}

#[test]
fn the_catalogue_summarizes_each_lesson() {
    let course = catalogue().course;
    assert_eq!(course.len(), COURSE.len());
    for entry in &course {
        assert!(
            entry.summary.ends_with('.') && entry.minutes > 0,
            "{}",
            entry.name
        );
    }
}

/// The no-op at n2 in (c) is not in the paper: n1 learns that n2 has index 2 only from its answer to index 3.
#[test]
fn figure_8_has_the_logs_of_the_paper() {
    let lesson = Lesson::open("figure-8").expect("a lesson");
    let terms = |state: &ServerState| {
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
        ("n5 overwrites", "12 124 124 124 124"),
        ("(e)", "113 113 113 1 12"),
    ] {
        let index = lesson
            .slides
            .iter()
            .position(|slide| slide.text.starts_with(part));
        let (session, scene) = play_slide(&lesson, index.expect(part));
        let states = states_after(&session, scene.to);

        let actual: Vec<_> = states.into_values().map(terms).collect();
        assert_eq!(actual.join(" "), logs, "{part}");
    }
}

#[test]
fn the_latencies_of_reads_are_those_in_the_captions() {
    let lesson = Lesson::open("reads").expect("a lesson");
    let mut modes = Vec::new();
    for slide in &lesson.slides {
        let Some((_, claim)) = slide.text.split_once("after about ") else {
            continue;
        };
        let claimed_ms: f64 = claim.trim_end_matches(" ms.").parse().expect(claim);
        let measurement = play(&slide.scenario)
            .observed
            .measurements
            .pop()
            .expect(claim);
        assert!(
            (measurement.read_ms - claimed_ms).abs() < 2.0,
            "{measurement:?}"
        );
        modes.push(measurement.read_mode);
    }
    assert_eq!(modes, ["log", "index", "lease"]);
}

/// A long session leaves out its early heartbeats.
#[test]
fn a_goal_stays_reached_however_long_the_session_gets() {
    let lesson = Lesson::open("commit-index").expect("a lesson");
    let text = "up 5\nmove-leader n1\nkill n3\nkill n4\nkill n5\nput x 1 to n1\nwait 100ms\nstart n3\nwait 1s\n";
    let times = |text: &str| -> Vec<_> {
        let reached = lesson.reached(&play(text));
        reached
            .into_iter()
            .map(|goal| goal.expect(text).at)
            .collect()
    };
    assert_eq!(times(&format!("{text}wait 60s")), times(text));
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
        "until n1 is tired",
        "introduce trem",
        "sizes 3",
        "hint Wait. | no link is cut",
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
    let part_c = slides
        .iter()
        .find(|slide| slide.text.starts_with("(c)"))
        .expect("a slide");
    let highest_commit_of_n1 = |up_line| {
        let events = events(&part_c.scenario.replacen("up 5", up_line, 1));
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

#[test]
fn only_the_writes_of_slow_disks_are_drawn_and_each_as_long_as_it_took() {
    let slides = Lesson::open("slow-disk").expect("a lesson").slides;
    let periods = events(&slides[5].scenario)
        .into_iter()
        .flat_map(|event| event.periods);
    let mut writes: Vec<_> = periods
        .map(|period| format!("{}: {} ms", period.server, period.lasted / 1000))
        .collect();
    writes.dedup();
    assert_eq!(writes, ["n3: 505 ms", "n1: 2505 ms"]);
}
