//! The course, as a learner and a teacher use it.

use std::fs;

use base64::prelude::{BASE64_STANDARD, Engine};
use raftlab_web::lesson::{COURSE, Lesson, SlideKind};
use serde_json::json;

use crate::at_width;
use crate::page::{END, ENTER, Lab, Page, TAB};

/// For each lesson, clicks that come close to a solution, and clicks that solve the task. `Leader > Crash` uses the menu of
/// the first server in that role, and `Pre-vote = off` changes a setting.
#[rustfmt::skip]
const ATTEMPTS: [(&str, &str); COURSE.len()] = [
    ("Write", "n1 > Crash, Write, n2 > Crash, Write"),
    ("Write, Follower > Crash, Down > Start again", "Follower > Crash, Write, Down > Start again"),
    ("Leader > Crash, Down > Start again", "Leader > Isolate, Heal all"),
    ("n2 > Isolate, n2 > Write through it", "n2 > Isolate, n2 > Write through it, Heal all"),
    ("Write, Leader > Crash", "Follower > Isolate, Write, Heal all"),
    ("Partition > Split the network, Write, Heal all", "Partition > Split the network, n4 > Write through it, Write, Heal all"),
    ("n5 > Crash, n4 > Crash, Write", "n5 > Crash, n4 > Crash, n3 > Crash, Write, Down > Start again"),
    ("n5 > Crash, n4 > Crash, n3 > Crash, Write, n3 > Start again",
     "n5 > Crash, n4 > Crash, n3 > Crash, Write, n1 > Crash, n1 > Start again, n3 > Start again"),
    ("Add a server, Follower > Remove, Write", "Add a server, Learner > Promote, Follower > Remove, Write"),
    ("Leader > Slow disk, Leader > Isolate", "Leader > Very slow disk, Write"),
    ("Heal all, Write", "Election timeout = 5 s, Write, n1 > Move to a fast disk, n2 > Move to a fast disk, \
      n3 > Move to a fast disk, Write"),
    ("Follower > Crash, Write, Write, Write, Down > Start again", "Follower > Crash, Add a server, Write, Write, Down > Start again"),
    ("Follower > Isolate, Heal all", "Pre-vote = off, Follower > Isolate, Heal all"),
    ("Read, Read mode = log, Read", "n1 > Slow disk, n2 > Slow disk, n3 > Slow disk, Read, Read mode = log, Read"),
    ("n1 > Isolate, Write, n1 > Read through it", "n1 > Slow clock, n1 > Isolate, Write, n1 > Read through it"),
    ("Partition > Split the network, n1 > Write through it",
     "Add a server, Learner > Promote, Add a server, Learner > Promote, Partition > Split the network, n1 > Write through it"),
];

const IS_PAUSED: &str = "document.querySelector('[aria-label=\"Play (space)\"]')";

/// Clicks, watches each action to its end, and has the session checked.
fn attempt(page: &Page, clicks: &str) {
    for action in clicks.split(", ") {
        if let Some((setting, value)) = action.split_once(" = ") {
            page.click("Settings");
            page.choose(setting, value);
            page.click("Restart with these");
        } else {
            for name in action.split(" > ") {
                let server = page
                    .servers()
                    .into_iter()
                    .find(|label| label.contains(&format!(": {name},")));
                page.click(server.as_ref().map_or(name, |label| &label[..2]));
            }
        }
        page.until("document.body.ariaBusy === 'false'");
        page.press(END);
    }
    page.click("Check");
}

fn start_over(page: &Page, cluster: &str) {
    page.click("Start over");
    page.evaluate("document.querySelector('#response').textContent = 'old'");
    page.click(cluster);
    page.until(&format!(
        "!document.querySelector('#response').textContent && {IS_PAUSED}"
    ));
}

/// Plays the lessons from the first one on, answers their questions, and solves their tasks at the second attempt.
fn learn(page: &Page, count: usize) {
    page.click("Start the course");
    page.see("1 of");
    // The first slide shows nothing that has not been introduced.
    for word in ["term 1", "no-op", "matchIndex", "Partition", "Timeline"] {
        assert!(!page.text().contains(word), "{word}: {}", page.text());
    }
    page.choose("Speed", "fastest");
    for ((name, _), (wrong, right)) in COURSE.iter().zip(ATTEMPTS).take(count) {
        for slide in Lesson::open(name).expect(name).slides {
            page.see(&slide.text);
            page.until(IS_PAUSED);
            for answer in &slide.answers {
                page.click(&answer.text);
                page.see(if answer.is_right { "Right." } else { "No." });
            }
            page.check_screens();
            if slide.kind != SlideKind::Task {
                page.click("Next");
            }
        }

        // The task.
        attempt(page, wrong);
        page.see("Not yet.");
        page.check_screens();
        start_over(page, "The lesson's cluster");
        attempt(page, right);
        page.see("Solved.");
        page.check_screens();
        page.press(ENTER);
    }
}

#[test]
fn a_learner_takes_the_course_and_hands_in_one_page() {
    at_width(1280, &Lab::file(), |lab, page| {
        learn(page, COURSE.len());
        assert_eq!(
            page.evaluate(
                "performance.getEntriesByType('resource').filter(({ name }) => /^(http|file)/.test(name))"
            ),
            json!([])
        );

        page.visit(&lab.url);
        page.click("Hand-in");
        page.fill("Your name", "Ada <Lovelace>");
        let words =
            "Any two majorities share one server, which remembers what was committed. ".repeat(3);
        for (name, _) in COURSE {
            page.fill(&Lesson::open(name).expect(name).title, &words);
        }
        page.click("Save the hand-in");

        let saved = lab.saved(page, "hand-in.html");
        let file = lab.dir.path().join("hand-in.html");
        fs::write(
            concat!(env!("CARGO_TARGET_TMPDIR"), "/hand-in.html"),
            &saved,
        )
        .expect("a copy to look at");
        page.visit(&format!("file://{}", file.display()));
        page.see("Ada <Lovelace>");
        assert_eq!(page.text().matches(&words[..200]).count(), COURSE.len());
        assert_eq!(saved.matches("not shown").count(), 0);

        // A4 and Letter, in inches.
        for (width, height) in [(8.27, 11.69), (8.5, 11.0)] {
            let pdf = page.devtools(
                "Page.printToPDF",
                &json!({ "paperWidth": width, "paperHeight": height }),
            );
            let pdf = BASE64_STANDARD
                .decode(pdf["data"].as_str().expect("a PDF"))
                .expect("base64");
            assert_eq!(
                String::from_utf8_lossy(&pdf).matches("/MediaBox").count(),
                1,
                "pages"
            );
        }

        // The check ignores a changed name, but notices a changed session.
        for (from, to, exit, said) in [
            ("Ada", "Grace", 0, "15 of the course's 15"),
            (
                "skew n1 2%",
                "skew n1 99%",
                20,
                "not shown: a read is stale",
            ),
            ("\"scenario\":", "", 65, "damaged"),
        ] {
            fs::write(&file, saved.replace(from, to)).expect("a file");
            let (code, output) = lab.run(&["assignment", "hand-in.html", "--check"]);
            assert!(code == Some(exit) && output.contains(said), "{output}");
        }
    });
}

#[test]
fn the_grid_shows_the_leaders_progress_and_a_deleted_entry() {
    at_width(1280, &Lab::file(), |_, page| {
        page.link(&json!({ "lesson": "figure-8" }));
        page.click("Text");
        let text = "# Mine\nsay Watch.\nup 3\nisolate leader\nput x 1 to leader\nwait 5s\nheal\nwait 300ms";
        page.fill("Scenario", text);
        page.click("Run this text");
        page.see("Watch.");
        page.until("document.querySelector('.rv-table .rv-doomed, .rv-table del')");
        page.until(IS_PAUSED);
        for marker in ["matchIndex 2", "nextIndex 3"] {
            page.until(&format!(
                "document.querySelectorAll('.rv-table [title^=\"{marker}\"]').length >= 2"
            ));
        }
    });
}

#[test]
fn the_course_starts_on_a_phone() {
    at_width(400, &Lab::file(), |_, page| learn(page, 2));
}

#[test]
#[ignore = "slow"]
fn the_whole_course_works_on_a_phone() {
    at_width(400, &Lab::file(), |_, page| learn(page, COURSE.len()));
}

#[test]
fn a_task_is_solved_with_five_servers_and_the_keyboard_alone() {
    at_width(1280, &Lab::file(), |_, page| {
        let enter = |name: &str| {
            let is_focused = format!(
                "((element) => element.tabIndex >= 0 && (element.ariaLabel || element.textContent).includes('{name}'))\
                 (document.activeElement)"
            );
            page.wait(name, || {
                let is_there = page.evaluate(&is_focused) == true;
                page.press(if is_there { ENTER } else { TAB });
                is_there.then_some(())
            });
        };

        enter("Start the course");
        for slide in 1..7 {
            page.see(&format!("{slide} of 7"));
            enter("Next");
        }

        enter("Start over");
        enter("A new cluster of 5");
        page.see("5 voters");
        for action in [
            &[": Follower", "Crash"][..],
            &["Write"],
            &[": Down", "Start again"],
            &["Check"],
        ] {
            for name in action {
                enter(name);
            }
            page.until("document.body.ariaBusy === 'false'");
            page.press(END);
        }
        page.see("Solved.");
    });
}

#[test]
fn a_teacher_shares_a_lesson_and_a_session_survives_damaged_links() {
    at_width(1280, &Lab::file(), |_, page| {
        let text = "# Mine\nsay <b>Watch</b>.\nup 3\ntask Crash one.\ngoal a server is down";
        page.link(&json!({ "lesson": "figure-8" }));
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

        page.visit("about:blank");
        page.visit(&link[..link.len() - 20]);
        page.see("Its end is cut off");
        page.see("Start the course");
        page.visit(&link);
        page.see("<b>Watch</b>.");
        page.click("Next");
        page.see("Your turn");
        attempt(page, "n2 > Crash");

        // A link with a mistake is explained, and leaves the session as it was.
        for (parts, sentence) in [
            (json!({ "lesson": "figure8" }), "did you mean figure-8"),
            (
                json!({ "lesson": "write", "slide": "x" }),
                "has the slides 1 to 7",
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

        page.evaluate("location.reload()");
        page.click("Check");
        page.see("Solved.");
    });
}

#[test]
fn a_refused_change_is_explained_and_a_new_partition_replaces_the_old_one() {
    at_width(1280, &Lab::file(), |_, page| {
        page.link(&json!({ "lesson": "minority", "slide": 7 }));
        page.see("Your turn");
        attempt(page, "Partition > Split the network");
        page.click("Partition");
        page.see("n1 n2: 2 of 5, lacks quorum 3");
        page.click("n2");
        page.click("n4");
        attempt(page, "Split the network");
        page.see("n2 n3 n5: 3 of 5, has quorum 3");
        page.link(&json!({ "scenario": "up 3 --check-quorum false\nmove-leader n1\nisolate n1\npropose remove n2\nwait 200ms", "at": 9_000_000 }));
        page.see("A simulated cluster");

        page.click("n3");
        page.click("Remove");
        page.see("try again");
    });
}
