//! The assignment, from the first click to the grade.

use std::fs;
use std::path::Path;

use raftlab_common::{Verdict, exit};
use raftlab_course::guarantee::Guarantee;
use raftlab_course::hand_in::review::Review;
use raftlab_course::hand_in::{self, EXPLANATION_MAX, HandIn, page as file};
use raftlab_course::lesson::{BASIC_LESSONS, Lesson};
use raftlab_course::{Cancel, example};
use serde_json::json;

use crate::course::{NAME, Pace, solve_advanced_tasks, take_lessons};
use crate::in_window;
use crate::page::{ENTER, LAPTOP, Lab, PROJECTOR, Page};

/// Name of the file that the lab saves.
const HAND_IN: &str = "hand-in.html";

/// Names of the usual sizes of paper, with their widths and heights in inches.
const PAPERS: [(&str, f64, f64); 2] = [("a4", 8.27, 11.69), ("letter", 8.5, 11.0)];

#[test]
fn a_learner_does_the_whole_assignment_and_a_teacher_grades_it() {
    in_window(PROJECTOR, &Lab::file(), |lab, page| {
        take_lessons(page, BASIC_LESSONS, Pace::Quick);
        solve_advanced_tasks(page);
        let requests = "performance.getEntriesByType('resource').filter(({ name }) => /^(http|file)/.test(name))";
        assert_eq!(page.evaluate(requests), json!([]));

        // The browser remembers the solutions.
        page.visit(&lab.url);
        page.see("You have solved all required tasks.");
        page.click("Open your hand-in");
        write_up(page);
        page.click("Save the hand-in");
        page.see("Give it to your teacher.");
        let saved = lab.saved(page, HAND_IN);
        keep(HAND_IN, saved.as_bytes());

        page.visit(&format!(
            "file://{}",
            lab.dir.path().join(HAND_IN).display()
        ));
        let text = page.text();
        assert!(text.contains(NAME), "{text}");
        for (name, _) in hand_in::tasks() {
            assert!(text.contains(explanation(name).trim()), "{name}: {text}");
        }
        assert!(!saved.contains("class=\"missing\""), "{text}");
        check_printing(page);

        // The check writes the file again. So this also shows that WebAssembly and native code write the same.
        let findings = [
            "VERIFIED",
            "16 of 16 required tasks are solved",
            "chose Log Matching",
        ];
        check_grade(lab, &saved, "all", exit::OK, &findings);
        check_forgeries(lab, &saved);
    });
}

#[test]
fn a_run_from_the_command_line_is_explained_for_a_teacher_who_requires_other_tasks() {
    in_window(LAPTOP, &Lab::file(), |lab, page| {
        page.click("Your hand-in");
        see_checklist(page, [0, 0, 0], 7);
        page.link(&json!({ "require": "write,lease" }));
        page.see("You have solved 0 of the 2 required tasks.");
        page.click("Your hand-in");
        see_checklist(page, [0, 0, 0], 2);
        page.see("Still missing A replicated write: solve the task A lease with a skewed clock: solve the task Save");

        // Follow the page's own commands, but on the simulator.
        page.fill("Your name", &format!("Ada{ENTER}"));
        page.click("Use runs on real processes or on etcd instead");
        page.see("--name 'Ada'");
        let commands = page.evaluate("document.querySelector('#import-commands').textContent");
        for command in commands.as_str().expect("commands").lines() {
            let command = command.replace("--on udp", "--on sim").replace('\'', "");
            let arguments: Vec<_> = command.split(' ').skip(1).collect();
            let (code, output) = lab.run(&arguments);
            assert_eq!(code, Some(0), "{command}\n{output}");
        }

        // Make room for the download, which has the same name.
        let imported = lab.dir.path().join("imported.html");
        fs::rename(lab.dir.path().join(HAND_IN), &imported).expect("a hand-in");
        page.upload("Open a saved hand-in", &imported);
        page.see("Recorded on the simulator.");
        see_checklist(page, [1, 0, 0], 2);

        let lesson = hand_in::task("write").expect("a task");
        choose(page, "write", Guarantee::LogMatching);
        page.fill(&lesson.behaviour, "The logs agree.");
        see_checklist(page, [1, 1, 1], 2);
        page.click("Save the hand-in");
        page.see("It is not complete yet.");

        let saved = lab.saved(page, HAND_IN);
        let findings = [
            "recorded on the simulator, not replayed",
            "“The logs agree.”",
        ];
        check_grade(lab, &saved, "write", exit::OK, &findings);
        let incomplete = Verdict::Incomplete.exit();
        check_grade(lab, &saved, "write,lease", incomplete, &["a run for lease"]);
    });
}

/// Chooses a guarantee for each task, the first one after a mistake, and explains each at the greatest length.
fn write_up(page: &Page) {
    see_checklist(page, [7, 0, 0], 7);
    page.see("A replicated write: choose a guarantee");

    let hint = hand_in::task("write").expect("a task").guarantee_hint;
    choose(page, "write", Guarantee::CpTradeOff);
    page.see(&format!("Not quite. {hint}"));
    page.see("A replicated write: choose another guarantee");
    see_checklist(page, [7, 0, 0], 7);

    for name in hand_in::REQUIRED {
        choose(page, name, Guarantee::QuorumOverlap);
    }
    page.see("Different guarantees used 1 of 5");
    page.see("Choose Log Matching for a task that it explains.");

    let tasks: Vec<(&str, Lesson)> = hand_in::tasks().collect();
    for (name, lesson) in &tasks {
        choose(page, name, lesson.guarantees[0]);
    }
    see_checklist(page, [7, 7, 0], 7);
    page.see("A replicated write: explain it");

    for (name, lesson) in &tasks {
        let too_long = explanation(name) + " There is no room for this.";
        page.paste(&lesson.behaviour, &too_long);
    }
    see_checklist(page, [7, 7, 7], 7);
    page.see("There is no more room.");
    page.see("Nothing is missing.");
}

/// Returns an explanation of the maximum length for the task of a lesson.
fn explanation(lesson: &str) -> String {
    let example = example::all().find(|example| example.lesson == lesson);
    let sentence = example.expect("an example").words + " ";
    sentence.chars().cycle().take(EXPLANATION_MAX).collect()
}

fn choose(page: &Page, task: &str, guarantee: Guarantee) {
    page.click_in(&format!("//*[@data-lesson='{task}']"), guarantee.name());
}

/// Waits until the checklist shows these numbers of the required tasks.
fn see_checklist(page: &Page, [solved, chosen, explained]: [usize; 3], required: usize) {
    page.see(&format!("Required tasks solved {solved} of {required}"));
    page.see(&format!("Guarantees chosen {chosen} of {required}"));
    page.see(&format!("Explanations written {explained} of {required}"));
}

/// Checks that the write-up of the open hand-in is printed on one page, and that the evidence follows on others.
fn check_printing(page: &Page) {
    let count_pages = |pdf: &[u8]| String::from_utf8_lossy(pdf).matches("/MediaBox").count();
    page.evaluate("window.extraStyle = document.head.appendChild(document.createElement('style'))");

    for (paper, width, height) in PAPERS {
        let print_with = |style: &str| {
            page.evaluate(&format!("extraStyle.textContent = '{style}'"));
            page.print(width, height)
        };

        let whole = print_with("");
        keep(&format!("hand-in-{paper}.pdf"), &whole);
        let write_up = print_with("#write-up ~ * { display: none !important }");
        let evidence = print_with("#write-up { display: none }");

        assert_eq!(count_pages(&write_up), 1, "{paper}");
        assert!(count_pages(&evidence) > 1, "{paper}");
        assert_eq!(count_pages(&whole), 1 + count_pages(&evidence), "{paper}");
    }
}

/// Checks that each way of forging a complete hand-in is reported.
fn check_forgeries(lab: &Lab, saved: &str) {
    let check = |forged: &str, findings: &[&str]| {
        check_grade(lab, forged, "all", Verdict::Unexpected.exit(), findings);
    };

    // All rows are printed, but the file has only one session.
    let one_session = rewritten(saved, |hand_in| {
        hand_in
            .solutions
            .retain(|solution| solution.lesson == "write");
    });
    let sessions = |text: &str| text.lines().last().expect("the sessions").to_string();
    check(
        &saved.replace(&sessions(saved), &sessions(&one_session)),
        &[
            "the printed evidence was changed",
            "A minority halts while the majority goes on: no run",
        ],
    );

    // The evidence is edited: five servers now tolerate three failures.
    check(
        &saved.replace("<td>3 of 5<td>2<td>", "<td>3 of 5<td>3<td>"),
        &["the printed evidence was changed", "3 of 5 3", "3 of 5 2"],
    );

    // A session is edited: the slow disk is now fast enough.
    check(
        &saved.replace(" 2500ms\\n", " 25ms\\n"),
        &["gets the leader replaced: it does not reach the goal"],
    );

    // The session of the write is handed in for all tasks.
    let run = file::read(&one_session)
        .expect("a hand-in")
        .solutions
        .remove(0)
        .run;
    let same_session = rewritten(saved, |hand_in| {
        for solution in &mut hand_in.solutions {
            solution.run = run.clone();
        }
    });
    check(&same_session, &["15 runs do not count", "1 of 16 required"]);

    // Somebody else hands in the sessions.
    let copied = rewritten(saved, |hand_in| hand_in.name = "Grace Hopper".into());
    check(&copied, &["16 runs do not count", "under another name"]);

    let damaged = saved.replace("\"session\":", "");
    check_grade(lab, &damaged, "all", exit::DATA, &["damaged"]);
}

/// Changes the data of a hand-in, and has its file written again, as a careful forger would.
fn rewritten(saved: &str, change: impl FnOnce(&mut HandIn)) -> String {
    let mut hand_in = file::read(saved).expect("a hand-in");
    change(&mut hand_in);
    file::write(&Review::of(&hand_in, &Cancel::default()).expect("a valid hand-in"))
}

/// Grades a hand-in with `raftlab grade`, and checks its exit code and that it prints each of the `findings`.
fn check_grade(lab: &Lab, text: &str, required: &str, exit: u8, findings: &[&str]) {
    fs::write(lab.dir.path().join("graded.html"), text).expect("a file");
    let (code, output) = lab.run(&["grade", "graded.html", "--require", required]);

    assert_eq!(code, Some(exit.into()), "{findings:?}\n{output}");
    let unwrapped = output.split_whitespace().collect::<Vec<_>>().join(" ");
    for finding in findings {
        assert!(unwrapped.contains(finding), "{finding}\n{output}");
    }
}

/// Saves a file in `target/tmp`, where a person can look at it after the test.
fn keep(name: &str, content: &[u8]) {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::write(path, content).expect("a copy to look at");
}
