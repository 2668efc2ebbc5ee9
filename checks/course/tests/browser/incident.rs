//! The incident at the end of the course, and the accessibility of each kind of page.

use raftlab_course::Cancel;
use raftlab_course::incident::incident;
use serde_json::json;

use crate::in_window;
use crate::page::{Lab, PROJECTOR};

#[test]
fn the_replay_of_an_incident_comes_only_after_its_cause_and_its_evidence() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        let has_no_pre_vote = |seed: &u32| {
            let incident = incident(*seed, &Cancel::default()).expect("an incident");
            incident.causes[incident.cause].name == "No pre-vote"
        };
        let seed = (0..100).find(has_no_pre_vote).expect("a seed");
        let point_to = |chart: &str| {
            let picture = format!("document.querySelector('svg[aria-label=\"{chart}\"]')");
            page.evaluate(&format!("{picture}.closest('[role=button]').click()"));
        };

        page.link(&json!({ "incident": seed }));
        page.click("A slow disk");
        page.see("Look at the charts again");
        page.click("No pre-vote");
        point_to("Requests per second");
        page.see("does not tell this cause from the others");
        assert!(!page.text().contains("replay"));
        page.check_accessibility();

        point_to("Term");
        page.click("Watch the replay");
        page.see("A follower was cut off");
    });
}

#[test]
fn each_attempt_has_a_new_seed() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        page.click("Diagnose an incident");
        page.see("You are on call, and these charts");
        let first = page.evaluate("location.hash");
        page.click("Another incident");
        page.until(&format!("location.hash !== {first}"));
    });
}

#[test]
fn no_kind_of_page_has_a_serious_flaw_of_accessibility() {
    in_window(PROJECTOR, &Lab::file(), |_, page| {
        page.see("Start the course");
        page.check_accessibility();
        for (link, text) in [
            (json!({ "lesson": "minority", "slide": 4 }), "Which writes"),
            (json!({ "lesson": "membership", "slide": 7 }), "in both"),
            (
                json!({ "counterexample": "persist-vote", "at": 99 }),
                "is violated",
            ),
            (json!({ "hand-in": "" }), "Still missing"),
            (json!({ "incident": 1 }), "You are on call, and these"),
        ] {
            page.link(&link);
            page.see(text);
            page.check_accessibility();
        }
    });
}
