//! Typical use of the web lab in Chromium, at the width of a laptop and of a phone.

mod page;

use std::fs;

use page::{END, HOME, LEFT, Lab, Page};

/// Runs a test in a window of this width, and then checks the browser's console for errors.
fn at_width(width: u64, test: fn(&Lab, &Page)) {
    let lab = Lab::serve();
    let page = Page::open(&lab, width);
    test(&lab, &page);
    page.close();
}

/// Declares a test at the width of a laptop, and one at that of a phone. Attributes are for the second.
macro_rules! at_both_widths {
    ($($(#[$phone:meta])* $name:ident,)*) => {$(
        mod $name {
            #[test]
            fn laptop() {
                super::at_width(1280, super::$name);
            }

            #[test]
            $(#[$phone])*
            fn phone() {
                super::at_width(400, super::$name);
            }
        }
    )*};
}

// Each start of Chromium takes seconds, so `.ci/all` runs most tests at the second width.
at_both_widths! {
    a_cluster_replaces_a_leader_that_crashes,
    the_state_of_a_server_opens_in_sight,
    #[ignore = "slow"] a_scenario_plays,
    #[ignore = "slow"] a_story_soon_reaches_its_point,
    #[ignore = "slow"] two_quick_actions_both_take_effect,
    #[ignore = "slow"] a_write_through_an_isolated_leader_is_not_confirmed,
    #[ignore = "slow"] a_change_in_the_past_replaces_the_future,
    #[ignore = "slow"] the_checker_finds_figure_8_when_the_rule_is_disabled,
    #[ignore = "slow"] a_counterexample_can_be_continued_differently,
    #[ignore = "slow"] raftlab_run_repeats_a_saved_session,
    #[ignore = "slow"] a_mistake_in_a_scenario_is_shown_with_its_line,
    #[ignore = "slow"] a_recorded_run_opens_even_if_its_journals_were_deleted,
}

/// Starts three servers, and returns the leader.
fn start_cluster(page: &Page) -> String {
    page.click("3");
    page.choose("Speed", "fast");
    page.leader(&[])
}

/// Pauses the session, so that nothing moves on the page, and opens its text.
fn open_text(page: &Page) {
    page.click("Pause (space)");
    page.click("Save, share or edit this session");
}

fn a_scenario_plays(_: &Lab, page: &Page) {
    page.click("A new leader");
    page.see("The leader is killed");
    page.see("raftlab run election");
    page.wait("the crash", || page.servers().iter().any(|server| server.contains(": Down")).then_some(()));
    page.leader(&[]);
}

fn a_story_soon_reaches_its_point(_: &Lab, page: &Page) {
    page.click("The truncated write");
    page.wait("the deleted entry", || {
        let current = page.evaluate("document.querySelector('[aria-current=step]')?.textContent");
        current.as_str().is_some_and(|event| event.contains("n1 deletes")).then_some(())
    });
}

fn two_quick_actions_both_take_effect(_: &Lab, page: &Page) {
    start_cluster(page);
    page.evaluate("[1, 2].forEach(() => document.querySelector('[data-do=put]').click())");
    assert_eq!(page.outcome("write x = 1"), "done");
    assert_eq!(page.outcome("write x = 2"), "done");
}

fn a_cluster_replaces_a_leader_that_crashes(_: &Lab, page: &Page) {
    let leader = start_cluster(page);
    page.click(&leader);
    page.click("Crash");
    page.leader(&[&leader]);
    assert!(page.servers().iter().any(|server| server.starts_with(&format!("{leader}: Down"))));
}

fn the_state_of_a_server_opens_in_sight(_: &Lab, page: &Page) {
    let leader = start_cluster(page);
    page.click("Pause (space)");
    page.click(&leader);
    page.click("Show its state");
    let is_in_sight = "(({ top, bottom }) => bottom > top && bottom < innerHeight + 1)\
            (document.querySelector('.rv-panel').getBoundingClientRect())";
    page.wait("the whole panel", || page.evaluate(is_in_sight).as_bool()?.then_some(()));
}

fn a_write_through_an_isolated_leader_is_not_confirmed(_: &Lab, page: &Page) {
    let leader = start_cluster(page);
    page.click(&leader);
    page.click("Isolate");
    page.see("isolated");
    page.click(&leader);
    page.click("Write through it");
    page.leader(&[&leader]);
    // Once the leader has noticed its isolation, it refuses the write.
    let outcome = page.outcome(&format!("write x = 1 through {leader}"));
    assert!(["unknown", "failed"].contains(&outcome.as_str()), "{outcome}");
    // The majority still confirms writes.
    page.click("Write");
    assert_eq!(page.outcome("write x = 2"), "done");
}

fn a_change_in_the_past_replaces_the_future(_: &Lab, page: &Page) {
    let leader = start_cluster(page);
    page.click(&leader);
    page.click("Crash");
    page.leader(&[&leader]);
    page.click("Pause (space)");
    while page.servers().iter().any(|server| server.contains(": Down")) {
        page.press(LEFT);
    }
    page.click(&leader);
    page.see("You are in the past");
    page.click("Isolate");
    page.see("is replaced.");
    page.click("Play (space)");
    page.leader(&[&leader]);
    assert!(page.servers().iter().all(|server| !server.contains(": Down")));
}

fn the_checker_finds_figure_8_when_the_rule_is_disabled(_: &Lab, page: &Page) {
    start_cluster(page);
    page.click("Disable a rule…");
    page.fill("Search the rules", "commit-own-term");
    page.click("Disable");
    page.see("Disabled: A leader commits an entry by counting replicas only if the entry is from its current term.");
    page.click("Break it");
    page.see("is violated after");
    page.see("Figure 8");
    page.press(END);
    page.see("Leader Completeness");
}

fn a_counterexample_can_be_continued_differently(_: &Lab, page: &Page) {
    page.click("Figure 8");
    page.see("Can you do it yourself?");
    page.press(HOME);
    page.click("n1");
    page.click("the election timer of n1 fires");
    page.see("“Leader Completeness” still holds.");
    page.click("Undo the last step");
    page.see("“Leader Completeness” is violated after");
}

fn raftlab_run_repeats_a_saved_session(lab: &Lab, page: &Page) {
    let leader = start_cluster(page);
    page.click(&leader);
    page.click("Crash");
    page.leader(&[&leader]);
    open_text(page);
    page.click("Save");
    let file = lab.dir.path().join("session.scenario");
    let text = page.wait("the saved file", || fs::read_to_string(&file).ok().filter(|text| !text.is_empty()));
    assert!(text.contains(&format!("kill {leader}")), "{text}");
    let (code, output) = lab.run("session.scenario");
    assert_eq!(code, Some(0), "{text}\n{output}");
}

fn a_mistake_in_a_scenario_is_shown_with_its_line(_: &Lab, page: &Page) {
    start_cluster(page);
    open_text(page);
    page.fill("Scenario", "up 3\nwait 1s\nkil leader\n");
    page.click("Run the edited text");
    page.see("Line 3: kil is not a command; did you mean kill");
    assert_eq!(page.evaluate("getSelection().toString()"), "kil leader");
}

fn a_recorded_run_opens_even_if_its_journals_were_deleted(lab: &Lab, page: &Page) {
    assert_eq!(lab.run("survives").0, Some(0));
    page.evaluate("location.reload()");
    page.click("Recorded runs");
    page.click("survives");
    page.see("← Stories");
    page.see("VERIFIED");
    let record = lab.dir.path().join("runs/latest/record.jsonl");
    let trimmed = fs::read_to_string(&record).expect("a record") + "{\"at_us\":0,\"fact\":\"trimmed\"}\n";
    fs::write(record, trimmed).expect("a record");
    page.evaluate("location.reload()");
    page.wait("the saved page", || {
        page.evaluate("location.pathname").as_str()?.contains("runs").then_some(())
    });
    page.see("VERIFIED");
    page.click("Play (space)");
    page.click("Pause (space)");
}
