//! The levels, played with nothing but what the page shows.

use raftlab_common::random::Rng;
use raftlab_course::level::LEVELS;
use serde_json::json;

use crate::in_window;
use crate::page::{END, ENTER, Lab, PHONE, PROJECTOR, Page, TAB};

#[test]
fn every_level_is_won_at_par_by_following_its_hints_and_stays_solved() {
    in_window(PROJECTOR, &Lab::file(), |lab, page| {
        page.click("Break it yourself");
        for level in &LEVELS[..LEVELS.len() - 1] {
            page.see(level.title);
            follow_hints(page);
            page.see(&format!("in {} steps. No way is shorter.", level.par));

            page.click("Replay with the rule on");
            page.see("Your steps again");
            page.press(END);
            page.see("the rule stops you");
            page.see("impl/core/src/");
            page.check_screen();
            page.click("Next level");
        }

        page.see("All rules are on.");
        assert!(take_random_step(page, &mut Rng::for_walk(0, 0)));
        page.click("Give up");
        page.see("states, and every guarantee holds in each. cargo run --bin check");

        page.visit("about:blank");
        page.visit(&lab.url);
        page.see(&format!("{0} of {0} levels solved", LEVELS.len()));
    });
}

#[test]
fn every_level_is_won_after_ten_random_steps_and_the_advised_undos() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        page.see("Start the course");
        let mut undos = 0;
        for (number, level) in (1..).zip(&LEVELS[..LEVELS.len() - 1]) {
            page.link(&json!({ "level": number }));
            page.see(level.title);

            let mut random = Rng::for_walk(1, number);
            while step_count(page) < 10 && take_random_step(page, &mut random) {}
            page.check_screen();
            undos += follow_hints(page);
        }
        assert!(undos > 0, "some of these positions are lost");

        // A level hides the lab's other tools, but only while it is open.
        page.link(&json!({ "counterexample": "persist-vote", "at": 3 }));
        page.click("Choose the next steps");
    });
}

#[test]
fn a_level_can_be_played_with_the_keyboard_on_a_narrow_screen() {
    in_window(PHONE, &Lab::file(), |_, page| {
        page.see("Start the course");
        page.link(&json!({ "level": 3 }));
        page.see("Crashes left: 1");

        while !is_won(page) {
            page.press("h");
            page.see("You can still win");
            page.press("h");
            page.see("Next step:");
            changing_steps(page, || {
                let action = advised_action(page);
                page.press(ENTER);
                if let Some(action) = action {
                    let is_focused =
                        format!("document.activeElement.innerText.startsWith({action:?})");
                    page.wait(&action, || {
                        let is_found = page.evaluate(&is_focused) == true;
                        page.press(if is_found { ENTER } else { TAB });
                        is_found.then_some(())
                    });
                }
            });
        }

        page.see("Crashes left: 0");
        page.press("u");
        page.see("Your steps: 6");
        page.check_accessibility();
    });
}

/// Does what the hints say until the level is won. Returns how often they have advised an undo.
pub fn follow_hints(page: &Page) -> usize {
    let mut undos = 0;
    while !is_won(page) {
        page.click("Hint");
        page.until("document.querySelector('#response button')");
        let is_lost = page.text().contains("This cannot be won");
        undos += usize::from(is_lost);
        assert!(undos <= 1, "the hints lead astray");
        if is_lost {
            let address = page.evaluate("location.hash");
            page.click("Hint");
            assert_eq!(
                page.evaluate("location.hash"),
                address,
                "a hint undoes nothing"
            );
        }

        changing_steps(page, || {
            page.click_path("//*[@id='response']/button");
            if is_lost {
                return;
            }
            let action = advised_action(page);
            page.click_path("//*[@data-selected]");
            if let Some(action) = action {
                page.click(&action);
            }
        });
    }
    undos
}

/// Returns the label of the button that the hint names, if it is about a server.
fn advised_action(page: &Page) -> Option<String> {
    let text = page.text();
    let (_, rest) = text.split_once("and choose “")?;
    Some(rest.split_once('”')?.0.to_string())
}

/// Clicks a random message, or a random action of a server. Returns false if the game is over.
pub fn take_random_step(page: &Page, random: &mut Rng) -> bool {
    if is_won(page) || page.text().contains("Nothing more can happen") {
        return false;
    }

    let mut click_any = |path: &str| {
        let count = number(
            page,
            &format!("document.evaluate(`count({path})`, document).numberValue"),
        );
        if count > 0 {
            page.click_path(&format!("({path})[{}]", 1 + random.below(count)));
        }
        count > 0
    };
    changing_steps(page, || {
        loop {
            click_any("//*[@class='rv-stage']//*[@role='button']");
            let is_delivered = page.evaluate("!document.querySelector('.menu')") == true;
            if is_delivered || click_any("//*[@data-action][.!='Show its state']") {
                break;
            }
        }
    });
    true
}

/// Does something, and waits until the number of steps has changed.
fn changing_steps(page: &Page, act: impl FnOnce()) {
    let before = step_count(page);
    act();
    page.wait("a step", || (step_count(page) != before).then_some(()));
}

fn step_count(page: &Page) -> usize {
    number(
        page,
        r"Number(/\d+/.exec(document.querySelector('#score').innerText))",
    )
}

fn number(page: &Page, expression: &str) -> usize {
    serde_json::from_value(page.evaluate(expression)).expect("a number")
}

fn is_won(page: &Page) -> bool {
    page.text().contains("You broke it")
}
