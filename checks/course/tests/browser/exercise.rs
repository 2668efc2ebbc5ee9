//! The exercises, from a teacher's link to the grade.

use raftlab_course::exercise::{self, Answer, Matter, Round};
use raftlab_course::hand_in;
use serde_json::json;

use crate::course::NAME;
use crate::in_window;
use crate::page::{ENTER, Lab, PROJECTOR, Page};

#[test]
fn exercises_are_solved_by_a_round_without_a_mistake_and_graded() {
    in_window(PROJECTOR, &Lab::file(), |lab, page| {
        let round = |id, number| exercise::round(id, number, hand_in::seed(NAME)).expect(id);
        page.see("Start the course");
        page.link(&json!({ "require": "exercises" }));
        page.see("0 of the 3 required");
        page.click("Your hand-in");
        page.click("Do you grant this vote?");
        page.see("what is your name?");
        page.fill("Your name", &format!("{NAME}{ENTER}"));

        // After a mistake, even a reload leads to the next round.
        let is_granted = round("vote", 0).solution.answers[0] == Answer::Vote(true);
        click_vote(page, !is_granted);
        page.see("Try again with new cases");
        page.check_accessibility();
        page.reload();
        solve(page, &round("vote", 1));

        for id in ["append", "commit"] {
            page.click("Another exercise");
            solve(page, &round(id, 0));
        }

        page.link(&json!({ "hand-in": "" }));
        page.see("Required puzzles solved 3 of 3 Nothing is missing.");
        page.click("Save the hand-in");
        lab.saved(page, "hand-in.html");
        let (code, output) = lab.run(&["grade", "hand-in.html", "--require", "exercises"]);
        assert!(
            code == Some(0) && output.contains("3 of 3 required"),
            "{output}"
        );
    });
}

#[test]
#[ignore = "slow"]
fn a_puzzle_without_a_name_is_listed_and_saving_asks_for_the_name() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        let round = exercise::round("vote", 0, hand_in::seed("")).expect("a round");
        let puzzles = json!({ "exercise-vote": json!(round.solution).to_string() });
        let work = json!({ "name": "", "solved": {}, "puzzles": puzzles });
        page.evaluate(&format!(
            "localStorage.setItem('raftlab-hand-in', JSON.stringify({work}))"
        ));

        page.click("Your hand-in");
        page.see("8 right answers in a row");
        page.click("Save the hand-in");
        page.see("Enter your name first. It goes on the file.");
    });
}

fn solve(page: &Page, round: &Round) {
    for (position, case) in round.cases.iter().enumerate() {
        if position > 0 {
            page.press(ENTER);
        }
        match (&round.solution.answers[position], &case.matter) {
            (Answer::Vote(is_granted), _) => click_vote(page, *is_granted),
            (Answer::Append(None), _) => page.click("Reject"),
            (Answer::Append(Some(log)), _) => {
                page.click("Accept");
                click_log(page, log);
            }
            (Answer::Commit(index), Matter::Commit { commit, .. }) if *index == *commit as u64 => {
                page.click(&format!("Stay at {index}"));
            }
            (Answer::Commit(index), _) => page.click(&format!("Up to {index}")),
        }
        page.see("Right.");
    }
    page.see("Exercise solved");
}

fn click_vote(page: &Page, grants: bool) {
    page.click(if grants { "Grant the vote" } else { "Refuse" });
}

fn click_log(page: &Page, log: &[u64]) {
    page.see("What is your log afterwards?");
    let terms = "[...row.querySelectorAll('b')].map((term) => term.textContent)";
    page.evaluate(&format!(
        "[...document.querySelectorAll('button.log')].find((row) => String({terms}) === String({log:?})).click()"
    ));
}
