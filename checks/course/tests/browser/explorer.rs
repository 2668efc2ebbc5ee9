//! stateright's Explorer, with our additions. These tests need no build of the course, so `.ci/run` runs them.

use serde_json::{Value, json};

use crate::in_window;
use crate::page::{DOWN, ENTER, ESCAPE, LEFT, Lab, PHONE, PROJECTOR, Page, RIGHT};

/// A world with five servers, in which the first search finds two leaders.
const FIVE_SERVERS: &str = "--servers 5 --max-term 2 --max-timeouts 2 --without one-vote-per-term";

fn explorer(arguments: &str) -> Lab {
    Lab::explorer(&arguments.split_whitespace().collect::<Vec<_>>())
}

/// Checks that the first screen has the name, the world, the logs, the first action and the properties.
fn check_fit(page: &Page) {
    page.until("document.querySelector('.next-actions a')");
    let outside = page.evaluate(
        "['h1 b', '#world', '.rv-table [role=row]:last-child [role=rowheader]', '.next-actions h3', '#properties tr:nth-child(5)']
            .filter((selector) => {
                const { right, top, bottom } = document.querySelector(selector).getBoundingClientRect();
                return right > innerWidth || top < 0 || bottom > innerHeight;
            })",
    );
    assert_eq!(outside, json!([]));
}

/// Lets a server take the actions whose words begin like these, one after the other.
fn take(page: &Page, actions: &[(&str, &str)]) {
    for (server, words) in actions {
        // Each step replaces the list, which takes a moment.
        let old_list = "document.querySelector('.next-actions > div')";
        page.until(&format!(
            "{old_list} && !{old_list}.hasAttribute('data-used')"
        ));
        page.evaluate(&format!("{old_list}.setAttribute('data-used', '')"));
        page.click_path(&format!(
            "//*[@data-server='{server}']/a[starts-with(., '{words}')]"
        ));
    }
}

/// Opens free play, in which n1 is elected and appends a write.
fn append_a_write(page: &Page) {
    page.click("Free play");
    page.see("All rules of Raft are on");
    take(
        page,
        &[
            ("n1", "election timeout"),
            ("n2", "RequestVote"),
            ("n1", "VoteReply"),
            ("n1", "a client writes"),
        ],
    );
    page.see("x=1");
}

/// Checks that the lower edge of these elements is inside the window, and not under the player.
fn check_in_sight(page: &Page, selector: &str) {
    let are_in_sight = page.evaluate(&format!(
        "[...document.querySelectorAll('{selector}')].map((part) => {{
            const {{ left, bottom, width }} = part.getBoundingClientRect();
            const hit = document.elementFromPoint(left + width / 2, bottom - 2);
            return Boolean(hit) && !hit.closest('.rv-controls');
        }})"
    ));
    let are_in_sight = are_in_sight.as_array().expect("a list");
    assert!(!are_in_sight.is_empty(), "{selector}");
    assert!(are_in_sight.iter().all(|part| part == true), "{selector}");
}

/// Returns the text below the field for a question.
fn answer(page: &Page) -> Value {
    page.evaluate("document.querySelector('output').textContent")
}

fn ask(page: &Page, question: &str) {
    page.fill("Question", question);
    page.click("Ask");
}

#[test]
fn the_explorer_steps_back_and_forward_and_takes_another_action() {
    for window in [PROJECTOR, PHONE] {
        in_window(window, &explorer(""), |_, page| {
            page.see("Step 6 of 6");
            page.see("both led term 1");
            assert!(!page.text().contains("Current state?"));

            page.click("← Back");
            page.see("Step 5 of 6");
            for step in (0..5).rev() {
                page.press(LEFT);
                page.see(&format!("Step {step} of 6"));
            }
            page.press(LEFT);
            page.press(RIGHT);
            page.see("Step 1 of 6");
            page.see("n1 · candidate, term 1");
            page.until(
                "document.querySelector('[data-server=n2] .forward')?.title === 'timeout n2'",
            );

            take(page, &[("n3", "election timeout")]);
            page.see("Step 2 of 2");
            page.see("n3 · candidate, term 1");

            page.click("Key");
            page.see("server n1 in term 2");
        });
    }
}

#[test]
fn the_explorer_fits_with_three_servers_and_with_five() {
    for arguments in ["", FIVE_SERVERS] {
        in_window(PROJECTOR, &explorer(arguments), |_, page| {
            page.see("both led term");
            page.click("← Back");
            page.see("Click what happens next");
            check_fit(page);
        });
    }
}

#[test]
fn the_explorer_answers_questions_beside_their_field() {
    in_window(PROJECTOR, &explorer("--max-term 1"), |_, page| {
        ask(page, "a.leadr");
        page.see("did you mean");
        assert_eq!(page.evaluate("getSelection().toString()"), "a.leadr");

        // The answer needs a larger world than the one that is open.
        ask(page, "a.leader && b.candidate && b.term > a.term");
        page.see("Yes. After step 4, the expression is true");
        page.see("Step 4 of 4");
        page.see("terms <= 2");

        // The answer belongs to its path, and the help stays.
        page.click("⇤ Start");
        page.see("Step 0 of 4");
        take(page, &[("n3", "election timeout")]);
        page.see("Step 1 of 1");
        assert!(!page.text().contains("Yes.") && page.text().contains("a, b and c are servers"));
    });
}

#[test]
fn the_explorer_answers_each_of_its_examples() {
    in_window(PROJECTOR, &explorer("--max-term 1"), |_, page| {
        let examples = [
            ("two leaders at once", "b.leader"),
            ("a log gets shorter", "before"),
            ("a follower is ahead", "commitIndex"),
        ];
        for (example, part) in examples {
            page.click(example);
            page.until(&format!("document.querySelector('#question')?.value.includes('{part}') && document.querySelector('output').textContent.startsWith('Yes.')"));
            check_fit(page);
        }
    });
}

#[test]
fn the_explorer_loses_an_uncommitted_write_in_free_play() {
    in_window(PROJECTOR, &explorer(""), |_, page| {
        append_a_write(page);
        take(
            page,
            &[
                ("n1", "crash"),
                ("n2", "election timeout"),
                ("n3", "RequestVote from n2"),
                ("n2", "VoteReply"),
                ("n1", "AppendEntries from n2"),
            ],
        );
        page.see("✗ x=1");
        assert_eq!(page.text().matches("holds so far").count(), 4);
    });
}

#[test]
fn the_explorer_asks_from_here() {
    in_window(PROJECTOR, &explorer(""), |_, page| {
        append_a_write(page);
        page.fill("Question", "an entry was truncated");
        page.click("Ask from here");
        page.see("press “Ask”");

        page.fill("Question", "a.commitIndex == 2");
        page.click("Ask from here");
        page.see("Yes.");
        page.see("terms <= 5");
        page.until(
            "document.querySelectorAll('.path-list li')[5]?.textContent.trim() === 'propose n1'",
        );

        // From the start of a world with one term, no second one can begin.
        page.choose("World", "Election Safety, rule on");
        page.see("Enabled: one-vote-per-term");
        page.fill("Question", "a.term == 2");
        page.click("Ask from here");
        page.see("Not found. The search visited every state that can follow");
        page.see("Question: a.term == 2");
    });
}

#[test]
fn the_explorer_disables_a_rule() {
    in_window(
        PROJECTOR,
        &explorer("--max-term 1 --servers 2"),
        |_, page| {
            // The keys move the choice in a list, and only Enter leaves the page.
            page.see("The start");
            page.evaluate("window.hasStayed = true, document.querySelector('#rules').focus()");
            for key in [DOWN, "m", DOWN] {
                page.press(key);
            }
            let chosen = page.evaluate("document.querySelector('#rules').selectedOptions[0].text");
            assert_eq!(page.evaluate("window.hasStayed"), true);
            page.press(ENTER);
            page.see(&format!("Disabled: {}", chosen.as_str().expect("a rule")));

            // The user's bounds stay, although they are too small for this rule.
            page.choose("Disabled rule", "persist-vote");
            page.see("Disabled: persist-vote");
            page.see("Bounds: 2 servers · terms <= 1");
            page.see("VACUOUS: no violation, but these bounds do not show");

            page.click("Open the rule's counterexample, in its own bounds");
            for step in 0..7 {
                page.see(&format!("Step {step} of 7"));
                page.click("Forward →");
            }
            page.see("violated in step 7");

            page.choose("Disabled rule", "commit-is-announced");
            page.see("✗ fails from the initial state");
            assert!(!page.text().contains("Nothing has happened yet"));
            check_in_sight(page, "#sequel, #logs");
        },
    );
}

#[test]
fn the_explorer_folds_stale_messages_away() {
    in_window(PROJECTOR, &explorer("--at commit-own-term"), |_, page| {
        page.see("stale messages");
        let count = |selector| {
            page.evaluate(&format!("document.querySelectorAll('{selector}').length"))
                .as_u64()
        };
        assert!(count(".next-actions details:not([open]) a") > count(".next-actions div > a"));
    });
}

#[test]
fn the_explorer_shows_the_progress_of_a_long_search_and_cancels_it() {
    in_window(
        PROJECTOR,
        &explorer("--servers 5 --max-term 9"),
        |_, page| {
            page.click("Run to completion");
            page.click("Stop the search");
            page.see("incomplete: the search was stopped");

            ask(page, "a.leader && b.leader && a.term == b.term");
            page.until("document.querySelector('.ask progress').value > 0");
            page.click("Cancel");
            page.see("the search was interrupted");
        },
    );
}

#[test]
fn the_explorer_opens_the_link_to_an_answer_after_a_restart() {
    in_window(PROJECTOR, &explorer("--max-term 1"), |lab, page| {
        ask(page, "a.leader && b.candidate && b.term > a.term");
        page.see("Yes. After step 4");
        page.see("Step 4 of 4");
        let link = page.evaluate("location.href");
        let link = link.as_str().expect("an address");

        // Another process has another port.
        let restarted = explorer("");
        let origin = |url: &str| url.split('/').take(3).collect::<Vec<_>>().join("/");
        page.visit(&link.replace(&origin(&lab.url), &origin(&restarted.url)));
        page.see("Yes. After step 4");
        page.see("Step 4 of 4");
        page.see("terms <= 2");

        // The answer never stands under another question.
        let other = "a.leader && b.leader && a.term == b.term";
        page.fill("Question", other);
        page.click("Ask from here");
        page.see(&format!("Question: {other}"));
        page.see("Not found.");
        page.click("← Back");
        page.see("Step 3 of 4");
        assert_eq!(answer(page), "");
        page.evaluate("history.back()");
        page.see("Step 4 of 4");
        page.see("Not found.");
        page.reload();
        page.see("Step 4 of 4");
        assert_eq!(answer(page), "");

        page.click("the question that this path answers");
        page.see("Yes. After step 4");
        page.see("Question: a.leader && b.candidate && b.term > a.term");
    });
}

#[test]
fn the_explorer_shows_the_state_of_its_address_or_says_why_not() {
    let first = explorer("--servers 4 --max-crashes 1");
    let root = first.url.clone();
    let address = root.trim_start_matches("http://").trim_end_matches('/');
    // The browser logs each failed request as an error, so this test does not check its console.
    let page = Page::open(&first, PROJECTOR);
    take(&page, &[("n1", "election timeout")]);
    page.see("n1 · candidate");

    // A click while the program is stopped takes effect when it returns, also with other arguments.
    drop(first);
    take(&page, &[("n4", "election timeout")]);
    page.see("The Explorer does not answer");
    page.see("Loading step 2 of 2");
    assert!(page.text().contains("Step 1 of 1"));
    let _second = Lab::explorer_at(address, &[]);
    page.see("Step 2 of 2");
    assert!(page.text().contains("n4 · candidate"));

    page.reload();
    page.see("n4 · candidate");
    page.see("All rules of Raft are on");

    for (hash, message) in [
        ("#/steps/", "“#/steps/” is no path"),
        ("#/steps/3/0", "“#/steps/3/0” is no path"),
        ("#/steps/0/0/0?offset=9", "goes back 9 steps"),
        ("#/steps/0/0/99/0", "Step 2 of this address is not possible"),
    ] {
        page.evaluate(&format!("location.hash = '{hash}'"));
        page.see(message);
        assert!(page.text().contains("n4 · follower, term 0"), "{hash}");
    }

    page.visit(&format!("{root}#/steps/0/0/0"));
    page.see("does not say to which world its steps belong");
    page.click("Take its steps in this world");
    page.see("Step 2 of 2");
}

/// The name lets `.ci/run` run this, too.
#[test]
fn the_explorer_shares_its_viewer_with_a_replay_that_fits_and_closes_its_panel() {
    in_window(PROJECTOR, &Lab::replay("three-to-five"), |_, page| {
        page.see("n5");
        check_in_sight(page, ".rv-server");

        page.evaluate("location.hash = 'at=1'");
        page.click_path("//*[contains(@class, 'rv-pill')]");
        page.until("/term \\d/.test(document.querySelector('.rv-panel').innerText)");
        page.press(ESCAPE);
        page.until("document.querySelector('.rv-panel').hidden");

        let without_steps = Lab::replay("commit-is-announced");
        page.visit(&without_steps.url);
        page.see("No step is needed");
        check_in_sight(page, ".rv-details[open]");
    });
}
