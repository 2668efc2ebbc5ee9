//! The exercises, as a learner solves them.

use raftlab_course::exercise::{self, Answer, DecisionInput, Round};
use serde_json::json;

use crate::in_window;
use crate::page::{ENTER, Lab, PROJECTOR, Page, SEED};

#[test]
fn exercises_are_solved_by_a_round_without_a_mistake_and_stay_solved() {
    in_window(PROJECTOR, &Lab::file(), |lab, page| {
        let round = |id, number| exercise::round(id, number, SEED).expect(id);
        page.see("0 of 3 exercises solved");
        page.link(&json!({ "exercise": "vote" }));

        // After a mistake, even a reload leads to the next round.
        let is_granted = round("vote", 0).answers[0] == Answer::Vote(true);
        click_vote(page, !is_granted);
        page.see("Try again with new cases");
        page.check_accessibility();
        page.reload();
        solve(page, &round("vote", 1));

        for id in ["append", "commit"] {
            page.click("Another exercise");
            solve(page, &round(id, 0));
        }

        page.visit("about:blank");
        page.visit(&lab.url);
        page.see("3 of 3 exercises solved");
    });
}

fn solve(page: &Page, round: &Round) {
    for (position, case) in round.cases.iter().enumerate() {
        if position > 0 {
            page.press(ENTER);
        }
        match (&round.answers[position], &case.input) {
            (Answer::Vote(is_granted), _) => click_vote(page, *is_granted),
            (Answer::Append(None), _) => page.click("Reject"),
            (Answer::Append(Some(log)), _) => {
                page.click("Accept");
                click_log(page, log);
            }
            (Answer::Commit(index), DecisionInput::Commit { commit, .. })
                if *index == *commit as u64 =>
            {
                page.click(&format!("Stay at {index}"));
            }
            (Answer::Commit(index), _) => page.click(&format!("Up to {index}")),
        }
        page.see("Right.");
    }
    page.see("Exercise solved");
}

pub fn click_vote(page: &Page, grants: bool) {
    page.click(if grants { "Grant the vote" } else { "Refuse" });
}

fn click_log(page: &Page, log: &[u64]) {
    page.see("What is your log afterwards?");
    let terms = "[...row.querySelectorAll('b')].map((term) => term.textContent)";
    page.evaluate(&format!(
        "[...document.querySelectorAll('button.log')].find((row) => String({terms}) === String({log:?})).click()"
    ));
}
