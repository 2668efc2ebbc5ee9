//! The incident at the end of the course, and the accessibility of each kind of page.

use raftlab_course::Cancel;
use raftlab_course::incident::causes::CAUSES;
use raftlab_course::incident::{Incident, cause_of};
use serde_json::json;

use crate::in_window;
use crate::page::{Lab, PROJECTOR, Page};

/// Seed of the learner. The times to which the test points fit this seed's incident.
const SEED: u64 = 447_882_049;

/// Moves the cursor of a chart by some seconds, and points to that place, all with the keyboard.
fn point(page: &Page, chart: &str, seconds: i64) {
    let picture = format!("document.querySelector('svg[aria-label=\"{chart}\"]')");
    page.evaluate(&format!("{picture}.closest('[role=button]').focus()"));

    let [left, right, enter] = ["\u{e012}", "\u{e014}", "\u{e007}"];
    for _ in 0..seconds.abs() {
        page.press(if seconds < 0 { left } else { right });
    }
    page.press(enter);
}

/// Solves an incident in four steps: cause, server, evidence and remedy. Each step gets wrong answers first, six in
/// all.
#[test]
fn an_incident_is_solved_step_by_step_and_stays_solved() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        // Simulate the learner's incident with a bypassed membership here too, to know which server is the right
        // answer.
        let is_bypass =
            |number: &usize| CAUSES[cause_of(SEED, *number)].name == "A bypassed membership";
        let number = (1..=8).find(is_bypass).expect("a bypass");
        let incident = Incident::new(SEED, number, &Cancel::default()).expect("an incident");

        page.start_with_seed(SEED);
        page.click("Be on call");
        page.see("Incident 1 of 8");
        page.link(&json!({ "incident": number }));
        page.see(&format!("Incident {number} of 8"));

        // Name the cause, and then the server.
        page.click("A partition");
        page.see("Not quite. With that cause");
        page.check_accessibility();
        page.click("A bypassed membership");
        page.click("n4");
        page.see("Not quite. Look for this");
        page.click(&incident.server);

        // Point to the evidence. Each number moves the cursor by that many seconds from where it was. The third attempt
        // has the right time, but the wrong chart.
        point(page, "commitIndex", -20);
        page.see("too early");
        point(page, "commitIndex", 20);
        page.see("too late");
        point(page, "Who claims to be the leader", -5);
        page.see("does not settle it");
        page.check_accessibility();
        point(page, "commitIndex", 0);

        // Choose the remedy.
        page.click("Do nothing");
        page.see("has not helped: two servers still claim");
        page.click("Try another remedy");
        page.click("Discard the new leader");
        page.see("Lost for good");

        page.click("Watch the replay");
        page.until("document.querySelector('#replay .rv-stage')");
        page.see("When the lost writes were confirmed");
        page.check_accessibility();
        page.evaluate("history.back()");
        page.see("Repaired, after 6 wrong answers.");

        // The incident stays solved when the learner leaves it and returns.
        page.click("Next incident");
        page.see("What has happened?");
        page.link(&json!({ "incident": number }));
        page.see("Repaired, after 6 wrong answers.");
        let link = page.evaluate("location.href");
        page.click("← Course");
        page.see("1 of 8 incidents solved");

        // The link shows the same incident to a learner with another seed, but does not solve theirs.
        page.start_with_seed(1);
        page.visit(link.as_str().expect("a link"));
        page.see("Repaired, after 6 wrong answers.");
        page.click("← Course");
        page.see("0 of 8 incidents solved");
    });
}

#[test]
fn no_kind_of_page_has_a_serious_flaw_of_accessibility() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        page.see("Start the course");
        page.check_accessibility();
        for (link, text) in [
            (json!({ "lesson": "minority", "slide": 4 }), "Which writes"),
            (json!({ "lesson": "membership", "slide": 9 }), "in both"),
            (
                json!({ "counterexample": "persist-vote", "at": 99 }),
                "is violated",
            ),
            (json!({ "incident": 1 }), "What has happened?"),
        ] {
            page.link(&link);
            page.see(text);
            page.check_accessibility();
        }
    });
}
