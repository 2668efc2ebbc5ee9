//! Typical use of the course in Chromium, at the width of a laptop and of a phone. The tests open the single file from
//! disk, unless they are about what `raftlab serve` adds.

mod course;
mod exercise;
mod explorer;
mod incident;
mod kept;
mod levels;
mod live;
mod page;

use std::fs;

use page::{END, HOME, LAPTOP, LEFT, Lab, PHONE, PROJECTOR, Page, Window};
use raftlab_scenario::plan::Plan;
use serde_json::{Value, json};

/// Runs a test in a window of this size, and then checks the browser's console for errors.
fn in_window(window: Window, lab: &Lab, test: fn(&Lab, &Page)) {
    let page = Page::open(lab, window);
    test(lab, &page);
    page.close();
}

/// Declares a test at the width of a laptop, and one at that of a phone. Attributes are for the second.
macro_rules! at_both_widths {
    ($($(#[$phone:meta])* $name:ident,)*) => {$(
        mod $name {
            #[test]
            fn laptop() {
                super::in_window(super::LAPTOP, &super::Lab::file(), super::$name);
            }

            #[test]
            $(#[$phone])*
            fn phone() {
                super::in_window(super::PHONE, &super::Lab::file(), super::$name);
            }
        }
    )*};
}

// Each start of Chromium takes seconds, so `.ci/all` runs most tests at the second width.
at_both_widths! {
    a_cluster_replaces_a_leader_that_crashes,
    the_state_of_a_server_opens_in_sight,
    #[ignore = "slow"] a_scenario_plays,
    seven_servers_fit_on_one_screen,
    the_answers_follow_the_logs_that_are_typed,
    #[ignore = "slow"] a_search_shows_progress_can_be_stopped_and_ends_at_its_limit,
    #[ignore = "slow"] the_next_steps_are_shown_in_place,
    #[ignore = "slow"] two_quick_actions_both_take_effect,
    #[ignore = "slow"] a_write_through_an_isolated_leader_is_not_confirmed,
    #[ignore = "slow"] a_change_in_the_past_replaces_the_future,
    #[ignore = "slow"] the_checker_finds_figure_8_when_the_rule_is_disabled,
    #[ignore = "slow"] a_counterexample_can_be_continued_differently,
    #[ignore = "slow"] raftlab_run_repeats_a_saved_session,
    #[ignore = "slow"] a_mistake_in_a_scenario_is_shown_with_its_line,
}

fn the_answers_follow_the_logs_that_are_typed(_: &Lab, page: &Page) {
    page.link(&json!({ "logs": "1,1,1 1,1,2,2,2 1,1" }));
    page.see("Safe: entries 1–2 of term 1.");
    page.check_accessibility();
    page.paste("n3, entry 3", "3");
    page.see("could not have been elected");
    page.reload();
    page.see("could not have been elected");

    page.click("Figure 8 (c)");
    page.see("n1, n2, n3 and n5.");
    page.see("Can be lost");
    page.click("Play the history");
    page.click("← Back to your logs");
    page.see("Can be lost");
    page.click("Choose the next steps");
    page.see("Writes left");

    page.click("Rules");
    page.fill("Search the rules", "longest log");
    page.see("at least as up-to-date");
}

/// This needs no build of the page, so `.ci/run` runs it.
#[test]
fn the_committed_page_runs_a_cluster() {
    in_window(
        LAPTOP,
        &Lab::committed(),
        a_cluster_replaces_a_leader_that_crashes,
    );
}

#[test]
fn a_server_has_the_same_page_and_recorded_runs() {
    in_window(LAPTOP, &Lab::serve(), |lab, page| {
        a_recorded_run_opens_even_if_its_journals_were_deleted(lab, page);
        // A link on another site.
        page.visit(&format!(
            "data:text/html,<a href='{}%23lesson=flapping'>lesson</a>",
            lab.url
        ));
        page.click("lesson");
        page.see("12. Flapping, and two remedies");
        page.click("Show more");
        page.click("Choose the next steps");
        page.see("The model checker continues from this state");
        page.visit(&lab.url);
        the_checker_finds_figure_8_when_the_rule_is_disabled(lab, page);
    });
}

/// Runs each scenario in the browser and natively, and compares the two reports. They could differ because WebAssembly
/// has 32 bits, and cannot unwind a panic.
#[test]
fn a_session_is_the_same_run_in_the_browser_as_with_raftlab_run() {
    in_window(LAPTOP, &Lab::file(), |lab, page| {
        // Returns the JSON that is embedded in the HTML of a report.
        let report_data = |html: &str| -> Value {
            let data = html
                .split_once("id=\"data\">")
                .and_then(|(_, rest)| rest.split_once("</script>"));
            serde_json::from_str(data.expect("a stream").0).expect("JSON")
        };

        // The scenarios are all lessons, and ten random ones. Four of those disable a safety rule.
        let random = (1..=10).map(|seed| {
            let mut plan = Plan::simulated(seed, std::time::Duration::from_secs(5));
            if seed > 6 {
                plan.flags += " --without majority-commits";
            }
            plan.text()
        });

        start_cluster(page);
        open_text(page);
        let lessons = raftlab_course::lesson::COURSE
            .iter()
            .map(|(_, text)| text.to_string());
        for text in lessons.chain(random) {
            page.evaluate(&format!(
                "document.querySelector('#text textarea').value = {}",
                json!(text)
            ));

            // Run the scenario in the browser. The file is removed, so that the next report is saved under the same
            // name.
            page.click("Save as a report");
            let in_browser = report_data(&lab.saved(page, "session.html"));
            fs::remove_file(lab.dir.path().join("session.html")).expect("a file");

            fs::write(lab.dir.path().join("session.scenario"), &text).expect("a file");
            lab.run(&["run", "session.scenario"]);
            let native = report_data(&lab.saved(page, "runs/latest/index.html"));

            // Two empty reports would be equal too, so check that there are events.
            assert!(native["events"][0].is_object());
            for part in ["events", "faults", "curves"] {
                assert!(
                    in_browser[part] == native[part],
                    "the {part} differ:\n{text}"
                );
            }
        }
    });
}

#[test]
fn every_counterexample_opens_with_its_conclusion_in_sight() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        open_counterexamples(page, Page::check_screen);
    });
}

#[test]
#[ignore = "slow"]
fn every_counterexample_fits_into_windows_of_three_sizes() {
    in_window(LAPTOP, &Lab::file(), |_, page| {
        open_counterexamples(page, Page::check_screens);
    });
}

/// Opens each counterexample at its conclusion, and has `check` look at it.
fn open_counterexamples(page: &Page, check: fn(&Page)) {
    page.see("Start the course");
    for entry in raftlab_traces::gallery::all() {
        page.link(&json!({ "counterexample": entry.name, "at": 1000 }));
        page.see(&entry.title.replace('`', ""));
        page.see(&format!("“{}” is violated", entry.property));
        check(page);
    }
}

fn seven_servers_fit_on_one_screen(_: &Lab, page: &Page) {
    page.click("7");
    page.see("Click a server, a link or a message");
    let leader = page.leader(&[]);
    page.check_screens();
    page.click(&leader);
    page.see("Show its state");
    page.check_screens();
    page.click("Close the menu");

    // The suggestion has the leader on the smaller side.
    page.click("Partition");
    page.see("3 of 7, no quorum");
    page.click(&leader);
    page.see("5 of 7, a quorum");
    page.check_screens();
    page.click("Split the network");
    page.until("!document.querySelector('[data-do=heal]').disabled");
    page.see("2 of 7, no quorum");
    page.see("7 voters, 2 out of touch · quorum 4 · tolerates 1 further failure");
    page.check_screens();
}

fn a_search_shows_progress_can_be_stopped_and_ends_at_its_limit(_: &Lab, page: &Page) {
    page.link(
        &json!({ "scenario": "up 7 --without commit-own-term\nkill n7\nwait 1s", "at": 9_000_000 }),
    );
    page.click("Break it");
    page.see("The checker first restarts n7, which had crashed. Searching");
    page.see("states in");
    page.click("Stop");
    page.wait("the end of the worker", || {
        let targets = page.devtools("Target.getTargets", &json!({}));
        let workers = targets["targetInfos"]
            .as_array()?
            .iter()
            .filter(|target| target["type"] == "worker");
        (workers.count() == 1).then_some(())
    });
    page.click("Break it");
    page.see("The search reached its limit of memory");
}

fn the_next_steps_are_shown_in_place(_: &Lab, page: &Page) {
    page.link(&json!({ "scenario": "up 3\nmove-leader n1\nwait 1s", "at": 9_000_000 }));
    page.click("Choose the next steps");
    page.see("The model checker continues from this state");
    page.click("n2");
    page.click("Election timeout");
    page.see("n2 → n3, term");
    page.check_screen();
    page.click("Stop choosing");
    page.see("All guarantees hold");
}

/// Starts three servers, and returns the leader.
fn start_cluster(page: &Page) -> String {
    page.click("3");
    page.click("Dismiss");
    page.choose("Speed", "fast");
    page.leader(&[])
}

/// Pauses the session, so that nothing moves on the page, and opens its text.
fn open_text(page: &Page) {
    page.click("Pause (space)");
    page.click("Text");
}

fn a_scenario_plays(_: &Lab, page: &Page) {
    page.click_path("//summary[contains(., 'scenarios with the settings of production')]");
    page.click("election");
    page.see("The leader is killed");
    page.see("All guarantees hold");
    page.wait("the crash", || {
        page.servers()
            .iter()
            .any(|server| server.contains(": Down"))
            .then_some(())
    });
    page.leader(&[]);
}

fn two_quick_actions_both_take_effect(_: &Lab, page: &Page) {
    start_cluster(page);
    page.evaluate("[1, 2].forEach(() => document.querySelector('[data-do=put]').click())");
    assert_eq!(page.outcome("write x=1"), "done");
    assert_eq!(page.outcome("write x=2"), "done");
}

fn a_cluster_replaces_a_leader_that_crashes(_: &Lab, page: &Page) {
    let leader = start_cluster(page);
    page.click(&leader);
    page.click("Crash");
    page.leader(&[&leader]);
    assert!(
        page.servers()
            .iter()
            .any(|server| server.starts_with(&format!("{leader}: Down")))
    );
}

fn the_state_of_a_server_opens_in_sight(_: &Lab, page: &Page) {
    let leader = start_cluster(page);
    page.click("Pause (space)");
    page.click(&leader);
    page.click("Show its state");
    let is_in_sight = "(({ top, bottom }) => bottom > top && bottom < innerHeight + 1)\
            (document.querySelector('.rv-panel').getBoundingClientRect())";
    page.wait("the whole panel", || {
        page.evaluate(is_in_sight).as_bool()?.then_some(())
    });
    page.check_screens();
}

fn a_write_through_an_isolated_leader_is_not_confirmed(_: &Lab, page: &Page) {
    let leader = start_cluster(page);
    page.click(&leader);
    page.click("Isolate");
    page.see("1 of 3, no quorum");
    page.click(&leader);
    page.click("Write to it");
    page.leader(&[&leader]);
    assert_eq!(page.outcome("write x=1"), "unconfirmed");
    // The majority still confirms writes.
    page.click("Write");
    assert_eq!(page.outcome("write x=2"), "done");
}

fn a_change_in_the_past_replaces_the_future(_: &Lab, page: &Page) {
    let leader = start_cluster(page);
    page.click(&leader);
    page.click("Crash");
    page.leader(&[&leader]);
    page.click("Pause (space)");
    while page
        .servers()
        .iter()
        .any(|server| server.contains(": Down"))
    {
        page.press(LEFT);
    }

    page.click(&leader);
    page.see("You are in the past");
    page.click("Isolate");
    page.see("is replaced.");
    page.click("Play (space)");
    page.leader(&[&leader]);
    assert!(
        page.servers()
            .iter()
            .all(|server| !server.contains(": Down"))
    );
}

fn the_checker_finds_figure_8_when_the_rule_is_disabled(_: &Lab, page: &Page) {
    start_cluster(page);
    page.click("Rules");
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
    page.link(&json!({ "counterexample": "commit-own-term" }));
    page.see("Can you do it yourself?");
    page.press(HOME);
    page.click("n1");
    page.click("Election timeout");
    page.see("“Leader Completeness” still holds.");
    page.click_path("//*[@data-message][*='n1 → n3, term 1']");
    page.see("n3 → n1, term 1");
    page.click("Stop choosing");
    page.see("“Leader Completeness” is violated after");
}

fn raftlab_run_repeats_a_saved_session(lab: &Lab, page: &Page) {
    let leader = start_cluster(page);
    page.click(&leader);
    page.click("Crash");
    page.leader(&[&leader]);
    open_text(page);
    page.click("Save");
    let text = lab.saved(page, "session.scenario");
    assert!(text.contains(&format!("kill {leader}")), "{text}");
    let (code, output) = lab.run(&["run", "session.scenario"]);
    assert_eq!(code, Some(0), "{text}\n{output}");
}

#[test]
fn each_export_has_what_the_screen_shows() {
    in_window(LAPTOP, &Lab::serve(), |lab, page| {
        // A draft of another cluster must play no part.
        start_cluster(page);
        open_text(page);
        page.fill("Scenario", "up 1");
        page.link(&json!({ "scenario": "up 5\nkill n5\nwait 1s", "at": 9_000_000 }));
        page.see("5 voters, 1 down");

        page.click("Text");
        page.click("Save");
        let text = lab.saved(page, "session.scenario");
        assert!(
            text.starts_with("up 5") && text.contains("kill n5"),
            "{text}"
        );

        page.click("Save as a report");
        assert!(lab.saved(page, "session.html").contains("n5 crashes"));

        page.click("Copy the link");
        page.see("The link is");
        let link = page.evaluate("location.href");
        page.visit("about:blank");
        page.visit(link.as_str().expect("an address"));
        page.see("5 voters, 1 down");
    });
}

#[test]
fn no_notice_lies_under_the_buttons_of_a_phone() {
    in_window(PHONE, &Lab::file(), |_, page| {
        // The caption of a task leaves no room for a notice on the first screen.
        course::open_task(page, "bypassed");
        course::attempt(page, "Leader > Crash");
        page.press(HOME);
        page.click("Write");
        page.see("is replaced.");

        let gap = page.evaluate(
            "document.querySelector('.rv-controls').getBoundingClientRect().top \
             - document.querySelector('#notice').getBoundingClientRect().bottom",
        );
        assert!(gap.as_f64() >= Some(0.0), "{gap}");
    });
}

fn a_mistake_in_a_scenario_is_shown_with_its_line(_: &Lab, page: &Page) {
    start_cluster(page);
    open_text(page);
    page.fill("Scenario", "up 3\nwait 1s\nkil leader\n");
    page.click("Run this text");
    page.see("Line 3: kil is not a command; did you mean kill");
    assert_eq!(page.evaluate("getSelection().toString()"), "kil leader");
}

fn a_recorded_run_opens_even_if_its_journals_were_deleted(lab: &Lab, page: &Page) {
    assert_eq!(lab.run(&["run", "survives"]).0, Some(0));
    page.reload();
    page.click("Recorded runs");
    page.click("survives");
    page.see("← Course");
    page.see("PASSED");

    let record = lab.dir.path().join("runs/latest/record.jsonl");
    let trimmed =
        fs::read_to_string(&record).expect("a record") + "{\"at_us\":0,\"fact\":\"trimmed\"}\n";
    fs::write(record, trimmed).expect("a record");
    page.reload();
    page.wait("the saved page", || {
        page.evaluate("location.pathname")
            .as_str()?
            .contains("runs")
            .then_some(())
    });
    page.see("PASSED");
    page.click("Play (space)");
    page.click("Pause (space)");
}
