//! The browser keeps what the user has typed or begun, and takes nothing from somebody else's link.

use raftlab_common::random::Rng;
use raftlab_course::exercise::{self, Answer};
use serde_json::{Value, json};

use crate::course::{attempt, open_task, sweep};
use crate::exercise::click_vote;
use crate::levels::{follow_hints, take_random_step};
use crate::page::{END, LAPTOP, Lab, Page, SEED};
use crate::{in_window, open_text, start_cluster};

const EDITOR: &str = "document.querySelector('#text textarea')";

/// Opens an address as a new tab would, which has neither the memory nor the storage of the old one.
fn open_anew(page: &Page, address: &str) {
    page.evaluate("sessionStorage.clear()");
    page.visit("about:blank");
    page.visit(address);
}

/// Opens the present address as another learner, who has the same seed.
fn open_as_other_learner(lab: &Lab, page: &Page) {
    let link = page.evaluate("location.href");
    open_anew(page, &lab.url);
    page.start_with_seed(SEED);
    open_anew(page, link.as_str().expect("an address"));
}

fn solved(page: &Page) -> Value {
    page.evaluate("Object.keys(JSON.parse(localStorage['raftlab-progress']).solved)")
}

#[test]
fn a_draft_outlasts_an_action_and_its_tab_until_it_is_discarded() {
    in_window(LAPTOP, &Lab::file(), |lab, page| {
        let text = || page.evaluate(&format!("{EDITOR}.value"));
        start_cluster(page);
        open_text(page);
        page.fill("Scenario", "<b>mine</b>");
        page.click("Save");
        page.see("Saved the draft, which has not been run.");

        page.click("Write");
        page.until("location.hash.includes('put')");
        assert_eq!(text(), "<b>mine</b>");

        page.link(&json!({ "scenario": "up 5\nwait 1s" }));
        page.until(&format!("{EDITOR}.value.startsWith('up 5')"));

        open_anew(page, &lab.url);
        page.click("1 text that you have typed");
        page.click("<b>mine</b>");
        page.see("A draft:");
        assert_eq!(text(), "<b>mine</b>");

        page.click("Discard it");
        assert!(text().as_str().is_some_and(|text| text.starts_with("up 3")));
    });
}

#[test]
fn playback_leaves_comments_and_the_caret_where_they_are() {
    in_window(LAPTOP, &Lab::file(), |_, page| {
        page.link(&json!({ "scenario": "up 3\nwait 1s # On.\n# After.", "at": 9_000_000 }));
        page.click("Text");
        page.evaluate(&format!("{EDITOR}.setSelectionRange(2, 2)"));
        // The panel covers the player.
        page.evaluate("document.querySelector('.rv-play').click()");
        page.until(&format!("!{EDITOR}.value.includes('wait 1s')"));

        let state =
            format!("[{EDITOR}.value.endsWith('s # On.\\n# After.\\n'), {EDITOR}.selectionStart]");
        assert_eq!(page.evaluate(&state), json!([true, 2]));
    });
}

#[test]
fn the_first_page_leads_back_to_unfinished_tasks() {
    in_window(LAPTOP, &Lab::file(), |lab, page| {
        open_task(page, "flapping");
        sweep(page, 1);
        page.see("first seen at");
        page.reload();
        page.see("first seen at");
        open_task(page, "election");
        attempt(page, "Leader > Crash");

        open_anew(page, &lab.url);
        page.click("12. Flapping, and two remedies");
        page.see("first seen at");
        page.click("Start over");
        page.until("!document.body.innerText.includes('first seen at')");

        page.click("← Course");
        page.click_path("//a[contains(., 'Continue your task')]");
        page.see("Your turn");
        page.press(END);
        attempt(page, "Down > Restart");
        page.see("Solved.");
        assert_eq!(solved(page), json!(["election"]));
    });
}

#[test]
fn the_first_page_leads_back_to_unfinished_puzzles_and_typed_logs() {
    in_window(LAPTOP, &Lab::file(), |lab, page| {
        page.link(&json!({ "level": 3 }));
        page.see("Your steps: 0");
        assert!(take_random_step(page, &mut Rng::for_walk(0, 0)));

        let round = exercise::round("vote", 0, SEED).expect("a round");
        page.link(&json!({ "exercise": "vote" }));
        click_vote(page, round.answers[0] == Answer::Vote(true));

        page.link(&json!({ "incident": 2 }));
        page.wait("the right cause", || {
            page.click_path("//*[@class='options']/button[not(@class='wrong')]");
            page.text().contains("The cause is").then_some(())
        });

        page.link(&json!({ "logs": "1,1,1 1,1,2,2,2 1,1" }));
        page.paste("n3, entry 3", "3");

        open_anew(page, &lab.url);
        for (card, text) in [
            ("Break it yourself", "Your steps: 1"),
            ("Be the server", "✓"),
            ("Be on call", "The cause is"),
            ("Can these logs occur?", "could not have been elected"),
        ] {
            page.click(card);
            page.see(text);
            page.click("← Course");
        }
    });
}

#[test]
fn somebody_elses_actions_solve_no_task() {
    in_window(LAPTOP, &Lab::file(), |lab, page| {
        open_task(page, "write");
        attempt(page, "Write");
        page.see("Solved.");

        open_as_other_learner(lab, page);
        page.see("Your turn.");
        page.press(END);
        attempt(page, "Write");
        page.see("Solved.");
        assert_eq!(solved(page), json!([]));
        page.see("does not count");

        page.click("Start over");
        page.until("!document.body.innerText.includes('Solved.')");
        attempt(page, "Write");
        page.see("Solved.");
        assert_eq!(solved(page), json!(["write"]));
    });
}

#[test]
fn somebody_elses_steps_win_no_level() {
    in_window(LAPTOP, &Lab::file(), |lab, page| {
        page.link(&json!({ "level": 1 }));
        follow_hints(page);
        assert_eq!(solved(page), json!(["level-1"]));

        open_as_other_learner(lab, page);
        page.click("Undo");
        page.until("!document.body.innerText.includes('You broke it')");
        follow_hints(page);
        assert_eq!(solved(page), json!([]));
        page.see("does not count");
    });
}
