//! The course, as a learner and a teacher use it.

use std::collections::BTreeSet;

use raftlab_course::lesson::{BASIC_LESSONS, COURSE, Lesson, SlideKind};
use serde_json::json;

use crate::in_window;
use crate::page::{END, ENTER, LAPTOP, LEFT, Lab, PHONE, PROJECTOR, Page, RIGHT, TAB};

/// Two attempts at the task of a lesson, as actions that are separated by commas.
///
/// `Follower > Crash` uses the menu of the first server in that role, `Sweep 2` solves two rows of an experiment, and
/// `Split off n1 n2` makes a partition. `Old` is the server that leads at the start, and `New` is any other leader.
struct Attempts {
    lesson: &'static str,
    near_miss: &'static str,
    solution: &'static str,
}

impl Attempts {
    const fn experiment(lesson: &'static str) -> Attempts {
        Attempts {
            lesson,
            near_miss: "Sweep 1",
            solution: "Sweep 3",
        }
    }
}

const ATTEMPTS: [Attempts; COURSE.len()] = [
    Attempts {
        lesson: "why",
        near_miss: "Write",
        solution: "n1 > Crash, Write, n2 > Crash, Write",
    },
    Attempts {
        lesson: "write",
        near_miss: "Follower > Crash, Write",
        solution: "Write",
    },
    Attempts {
        lesson: "election",
        near_miss: "Leader > Crash",
        solution: "Leader > Crash, Down > Restart",
    },
    Attempts {
        lesson: "consistency",
        near_miss: "Follower > Crash, Down > Restart",
        solution: "Follower > Crash, Write, Down > Restart",
    },
    Attempts {
        lesson: "truncated",
        near_miss: "Old > Isolate, Old > Write to it, Heal",
        solution: "Old > Isolate, Old > Write to it, Old > Crash, Old > Restart, Heal",
    },
    Attempts {
        lesson: "survives",
        near_miss: "Write, Leader > Isolate",
        solution: "Write, Leader > Crash",
    },
    Attempts {
        lesson: "minority",
        near_miss: "Partition > Split the network, New > Write to it",
        solution: "Partition > Split the network, Old > Write to it, New > Write to it",
    },
    Attempts {
        lesson: "commit-index",
        near_miss: "Follower > Crash, Follower > Crash, Write",
        solution: "Follower > Crash, Follower > Crash, Follower > Crash, Write, Down > Restart",
    },
    Attempts {
        lesson: "figure-8",
        near_miss: "n1 > Restart, n2 > Restart, n3 > Restart",
        solution: "n5 > Restart, n4 > Restart, n3 > Restart, n3 > Crash, Write, n5 > Crash, n5 > Restart, n3 > Restart",
    },
    Attempts {
        lesson: "membership",
        near_miss: "Add a server, Add a server",
        solution: "Add a server, Learner > Promote, Add a server, Learner > Promote",
    },
    Attempts {
        lesson: "slow-disk",
        near_miss: "Leader > Slow (0.2 s), Write",
        solution: "Leader > Very slow (2.5 s), Write",
    },
    Attempts::experiment("flapping"),
    Attempts {
        lesson: "snapshot",
        near_miss: "Follower > Crash, Write, Write, Write, Down > Restart",
        solution: "Follower > Crash, Add a server, Write, Write, Down > Restart",
    },
    Attempts::experiment("pre-vote"),
    Attempts::experiment("reads"),
    Attempts::experiment("lease"),
    Attempts {
        lesson: "bypassed",
        near_miss: "Partition > Split the network, Old > Write to it",
        solution: "Add a server, Learner > Promote, Add a server, Learner > Promote, \
                   Split off Old Follower, Old > Write to it",
    },
];

/// How a test goes through the lessons.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    /// Skips to the end of each slide, and looks at it in one window.
    Quick,
    /// Watches each slide until it stops, and looks at it in windows of all sizes.
    Thorough,
}

impl Pace {
    fn check(self, page: &Page) {
        match self {
            Pace::Quick => page.check_screen(),
            Pace::Thorough => page.check_screens(),
        }
    }
}

const IS_PAUSED: &str = "document.querySelector('[aria-label=\"Play (space)\"]')";

/// Carries out actions that are written as in [`Attempts`], and skips to the end of each.
pub fn attempt(page: &Page, actions: &str) {
    if let Some(rows) = actions.strip_prefix("Sweep ") {
        return sweep(page, rows.parse().expect("a number"));
    }

    // Figure 8 begins without a leader.
    let needs_leader = actions.contains("Old") || actions.contains("New");
    let old_leader = if needs_leader {
        page.leader(&[])
    } else {
        String::new()
    };
    for action in actions.split(", ") {
        if let Some(names) = action.strip_prefix("Split off ") {
            let servers = names
                .split(' ')
                .map(|name| clickable(page, name, &old_leader));
            split_off(page, &servers.collect());
        } else {
            for name in action.split(" > ") {
                page.click(&clickable(page, name, &old_leader));
            }
        }
        skip_to_end(page);
    }
}

/// Solves the first rows of a new experiment with the keyboard.
pub fn sweep(page: &Page, rows: usize) {
    let turn = |knob: usize, key| {
        page.evaluate(&format!(
            "document.querySelectorAll('.knobs input')[{knob}].focus()"
        ));
        page.press(key);
        page.until("document.querySelector('#experiment [aria-busy=false]')");
    };

    page.see("Predict first");
    for _ in 0..rows {
        if page.text().contains("Predict first") {
            page.click("never");
        }
        turn(1, END);
        turn(0, RIGHT);
    }
}

/// Returns the name of the server that `name` describes. Any other name is that of a button, and stays as it is.
fn clickable(page: &Page, name: &str, old_leader: &str) -> String {
    match name {
        "Old" => old_leader.into(),
        "New" => page.leader(&[old_leader]),
        "Leader" | "Follower" | "Learner" | "Down" => page.wait(name, || {
            let labels = page.servers();
            let mut servers = labels.iter().filter_map(|label| label.split_once(": "));
            let (server, _) = servers.find(|(_, state)| state.starts_with(name))?;
            Some(server.into())
        }),
        _ => name.into(),
    }
}

/// Makes a partition with these servers on one side, whichever sides the page suggests.
fn split_off(page: &Page, servers: &BTreeSet<String>) {
    page.click("Partition");
    page.see("Split the network");
    let first_side = page.evaluate(
        "[...document.querySelectorAll('.sides > :first-child button')].map((button) => button.value)",
    );
    let suggested = serde_json::from_value(first_side).expect("names of servers");

    for server in servers.symmetric_difference(&suggested) {
        // The servers glide to their sides, and a click could miss one that is moving.
        page.until("!document.getAnimations().some((motion) => motion instanceof CSSTransition)");
        page.click(server);
    }
    page.click("Split the network");
}

/// Waits until the last action is simulated, and skips its playback.
fn skip_to_end(page: &Page) {
    page.until("document.body.ariaBusy === 'false'");
    page.press(END);
}

/// Takes the first `count` lessons, and solves their tasks at the second attempt.
fn take_lessons(page: &Page, count: usize, tempo: Pace) {
    page.click("Start the course");
    page.see("1 of");
    // The first slide shows nothing that has not been introduced.
    for word in ["term 1", "no-op", "matchIndex", "Partition", "Timeline"] {
        assert!(!page.text().contains(word), "{word}: {}", page.text());
    }
    page.choose("Speed", "fastest");

    for (index, attempts) in ATTEMPTS[..count].iter().enumerate() {
        let lesson = Lesson::open(attempts.lesson).expect(attempts.lesson);
        watch_slides(page, &lesson, tempo);
        page.see(&lesson.slides.last().expect("a task").text);
        tempo.check(page);

        attempt(page, attempts.near_miss);
        page.click("Hint");
        page.see("Hint:");
        assert!(!page.text().contains("Solved."), "{}", page.text());
        tempo.check(page);

        // A new cluster has no action that could be undone.
        page.click("Start over");
        page.until("document.querySelector('[data-do=undo]:disabled, .knobs')");
        attempt(page, attempts.solution);
        page.see("Solved.");
        tempo.check(page);

        let is_last = index + 1 == COURSE.len();
        page.click(if is_last { "Last step" } else { "Next lesson" });
    }
}

/// Plays the slides that precede the task, and tries every answer to their questions.
fn watch_slides(page: &Page, lesson: &Lesson, tempo: Pace) {
    let slides = lesson.slides.iter();
    for slide in slides.filter(|slide| slide.kind != SlideKind::Task) {
        page.see(&slide.text);
        if tempo == Pace::Quick {
            page.press(END);
        }
        page.until(IS_PAUSED);
        for answer in &slide.answers {
            page.click(&answer.text);
            page.see(if answer.is_right {
                "Right."
            } else {
                "Not quite."
            });
        }
        tempo.check(page);
        page.click("Next");
    }
}

/// Goes straight to the task of each advanced lesson, and solves it.
fn solve_advanced_tasks(page: &Page) {
    for attempts in &ATTEMPTS[BASIC_LESSONS..] {
        open_task(page, attempts.lesson);
        attempt(page, attempts.solution);
        page.see("Solved.");
        page.check_screen();
    }
}

/// Follows a link to the task of a lesson.
pub fn open_task(page: &Page, name: &str) {
    let slides = Lesson::open(name).expect(name).slides;
    page.link(&json!({ "lesson": name, "slide": slides.len() }));
    page.see(&slides.last().expect("a task").text);
}

#[test]
fn all_tasks_are_solved_without_a_network_and_the_browser_remembers_them() {
    in_window(PROJECTOR, &Lab::file(), |lab, page| {
        take_lessons(page, BASIC_LESSONS, Pace::Quick);
        solve_advanced_tasks(page);
        let requests = "performance.getEntriesByType('resource').filter(({ name }) => /^(http|file)/.test(name))";
        assert_eq!(page.evaluate(requests), json!([]));

        page.visit("about:blank");
        page.visit(&lab.url);
        page.see("Continue the course");
        assert_eq!(page.text().matches("✓ solved").count(), COURSE.len());
        open_task(page, "write");
        page.see("You have solved this task before.");
    });
}

#[test]
fn a_task_counts_as_solved_only_when_playback_has_reached_its_goal() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        let solved =
            || page.evaluate("Object.keys(JSON.parse(localStorage['raftlab-progress']).solved)");
        open_task(page, "write");
        page.choose("Speed", "slow");
        page.click("Write");
        page.click_path("//*[@data-do='undo'][not(@disabled)]");
        page.until("document.querySelector('[data-do=undo]:disabled')");
        assert_eq!(solved(), json!([]));

        attempt(page, "Write");
        page.see("Solved.");
        assert_eq!(solved(), json!(["write"]));
    });
}

#[test]
fn the_first_page_keeps_each_entry_in_its_column() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        let columns = "[...document.querySelectorAll('.rv-entry[data-index]')]
            .filter((entry) => entry.textContent === 'x=2')
            .map((entry) => entry.getBoundingClientRect().left)";
        let lefts = page.wait("x=2 on all servers", || {
            let lefts = page.evaluate(columns).as_array()?.clone();
            (lefts.len() == 5).then_some(lefts)
        });
        assert!(lefts.iter().all(|left| *left == lefts[0]), "{lefts:?}");
    });
}

#[test]
fn a_run_of_an_experiment_can_be_watched_and_its_findings_are_kept() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        let slides = Lesson::open("flapping").expect("a lesson").slides;
        page.link(&json!({ "lesson": "flapping", "slide": slides.len() }));
        page.see("Your turn");
        sweep(page, 3);
        page.see("Right: never. The followers wait for longer than the slowest fsync");
        assert!(!page.text().contains("Now drag"));
        page.check_screen();

        page.click("Watch this run");
        page.click("Settings");
        page.choose("Pre-vote", "on");
        page.click("Restart with these");
        page.until("location.hash.includes('pre-vote+true')");
        page.evaluate("history.go(-2)");
        page.see("5 s timeout: no flapping seen up to 5 s");
    });
}

#[test]
fn the_grid_shows_the_leaders_progress_and_a_deleted_entry() {
    in_window(LAPTOP, &Lab::file(), |_, page| {
        page.link(&json!({ "lesson": "flapping" }));
        page.click("Show more");
        page.click("Text");
        let text = "# Mine\nsay Watch.\nup 3\nisolate leader\nput x 1 to leader\nwait 5s\nheal\nwait 300ms";
        page.fill("Scenario", text);
        page.click("Run this text");
        page.see("Watch.");
        page.press(END);
        for marker in ["matchIndex 2", "nextIndex 3"] {
            page.until(&format!(
                "document.querySelectorAll('.rv-table [title^=\"{marker}\"]').length >= 2"
            ));
        }

        page.wait("a deleted entry", || {
            page.press(LEFT);
            let deleted =
                page.evaluate("document.querySelector('.rv-table .rv-doomed, .rv-table del')");
            deleted.is_object().then_some(())
        });
    });
}

#[test]
fn the_course_starts_on_a_phone() {
    in_window(PHONE, &Lab::file(), |_, page| {
        take_lessons(page, 2, Pace::Thorough);
    });
}

#[test]
#[ignore = "slow"]
fn the_whole_course_works_on_a_phone() {
    in_window(PHONE, &Lab::file(), |_, page| {
        take_lessons(page, COURSE.len(), Pace::Thorough);
    });
}

#[test]
#[ignore = "slow"]
fn the_whole_course_fits_into_windows_of_three_sizes() {
    in_window(LAPTOP, &Lab::file(), |_, page| {
        take_lessons(page, COURSE.len(), Pace::Thorough);
        page.see("You are on call");
    });
}

#[test]
fn a_task_is_solved_with_five_servers_and_the_keyboard_alone() {
    in_window(LAPTOP, &Lab::file(), |_, page| {
        // Tells whether the element with the keyboard focus has `name` in its description, label or text.
        let has_focus = |name: &str| {
            let has_name = format!(
                "((element) => element.tabIndex >= 0 && (element.ariaDescription || element.ariaLabel || element.textContent).includes('{name}'))\
                 (document.activeElement)"
            );
            page.evaluate(&has_name) == true
        };

        // Presses Tab until the element with this name has the focus, and then presses Enter.
        let activate = |name: &str| {
            page.wait(name, || {
                let is_there = has_focus(name);
                page.press(if is_there { ENTER } else { TAB });
                is_there.then_some(())
            });
        };

        // Open a lesson, and step through its slides up to the last one, which is the task.
        activate("A replicated write");
        let slides = Lesson::open("write").expect("a lesson").slides.len();
        for slide in 1..slides {
            page.see(&format!("{slide} of {slides}"));
            // A slide may give the learner time to read before it plays. Skip that time.
            if has_focus("Play (space)") {
                page.press(ENTER);
            }
            activate("Next");
        }

        page.see("Your turn");
        activate("Use 5 servers instead");
        page.wait("five servers", || (page.servers().len() == 5).then_some(()));

        // Solve the task: crash a follower, write, and restart the follower. A server is chosen by its label, such as
        // `n2: Follower`, and the action from its menu.
        for action in [
            &[": Follower", "Crash"][..],
            &["Write"],
            &[": Down", "Restart"],
        ] {
            for name in action {
                activate(name);
            }
            skip_to_end(page);
        }
        page.see("Solved.");
        activate("Next lesson");
        page.see(&Lesson::open("election").expect("a lesson").slides[0].text);
    });
}

#[test]
fn a_teacher_shares_a_lesson_and_a_session_survives_damaged_links() {
    in_window(LAPTOP, &Lab::file(), |_, page| {
        // The teacher replaces the text of a lesson, at first with a typo, and copies a link to the new lesson.
        let text = "# Mine\nsay <b>Watch</b>.\nup 3\ntask Crash one.\ngoal a server is down";
        page.link(&json!({ "lesson": "flapping" }));
        page.click("Show more");
        page.click("Text");
        page.fill("Scenario", &text.replace("down", "dwn"));
        page.click("Run this text");
        page.see("Line 5: a server is dwn is not a fact; did you mean a server is down");
        page.fill("Scenario", text);
        page.click("Copy the link");
        page.see("The link is");
        let link = page
            .evaluate("location.href")
            .as_str()
            .expect("a link")
            .to_string();

        // A link that lacks its end is explained. The whole link opens the lesson, shows its HTML as plain text, and
        // the learner solves its task by crashing n2.
        page.visit("about:blank");
        page.visit(&link[..link.len() - 20]);
        page.see("Its end is cut off");
        page.see("Start the course");
        page.visit(&link);
        page.see("<b>Watch</b>.");
        page.click("Next");
        page.see("Your turn");
        attempt(page, "n2 > Crash");
        page.see("Solved.");

        // A link with a mistake is explained, and leaves the session as it was: n2 is still down.
        for (parts, sentence) in [
            (json!({ "lesson": "figure8" }), "did you mean figure-8"),
            (
                json!({ "lesson": "write", "slide": "x" }),
                "has the slides 1 to 10",
            ),
            (
                json!({ "lesson": "up 3\nask Why?", "slide": 1 }),
                "Line 2: this question needs",
            ),
            (
                json!({ "scenario": "up 3\nkil" }),
                "Line 2: kil is not a command",
            ),
            (
                json!({ "counterexample": "persist-vot" }),
                "did you mean persist-vote",
            ),
            (json!({ "run": "this" }), "Recorded runs need"),
            (json!({ "les": "" }), "names no lesson"),
        ] {
            page.link(&parts);
            page.see(sentence);
            assert!(page.servers()[1].starts_with("n2: Down"));
        }

        // The session also survives a reload.
        page.reload();
        page.see("Your turn");
        page.press(END);
        page.see("Solved.");
    });
}

#[test]
fn a_refused_change_is_explained_and_a_new_partition_replaces_the_old_one() {
    in_window(LAPTOP, &Lab::file(), |_, page| {
        page.link(&json!({ "lesson": "minority", "slide": 10 }));
        page.see("Your turn");
        attempt(page, "Split off n1 n2");
        page.see("n1 n2: 2 of 5, no quorum");
        attempt(page, "Split off n1 n4");
        page.see("n2 n3 n5: 3 of 5, a quorum");

        page.link(&json!({ "scenario": "up 3 --check-quorum false\nmove-leader n1\nisolate n1\npropose force-remove n2\nwait 200ms", "at": 9_000_000 }));
        page.see("A simulated cluster");

        page.click("n3");
        page.click("Remove");
        page.see("try again");
    });
}
