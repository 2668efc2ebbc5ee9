//! What a learner reads after a click that cannot be carried out.

use std::collections::BTreeSet;

use raftlab_course::{Cancel, Refused, session};

/// A cluster that n1 leads.
const CLUSTER: &str = "up 3 --pre-vote false --check-quorum false --heartbeat-interval 400ms --link-latency 10ms\n\
                       move-leader n1\nwait 200ms";

/// Lines that bring the cluster into an awkward state.
const STATES: [&str; 11] = [
    "",
    "kill n1\nkill n2",
    "kill n1\nkill n2\nkill n3",
    "stall-disk n3\nkill n3",
    "stall-disk n2",
    "remove n3",
    "propose remove n3\nwait 200ms\npropose remove n2\nwait 200ms",
    "propose add n4\nwait 1us",
    "propose add n4\nisolate n4\nwait 1100ms",
    "propose add n4\nwait 300ms\nkill n4\nwait 1100ms",
    "kill n2\nkill n3\npropose force-remove n2\nwait 1100ms",
];

/// Lines that the page adds for a click on a server, which is called `N` here.
const SERVER_LINES: [&str; 14] = [
    "kill N",
    "start N",
    "pause N 2s",
    "isolate N",
    "timeout N",
    "put x 1 to N",
    "get x to N",
    "slow-disk N 2500ms",
    "stall-disk N",
    "move-log N",
    "skew N 2%",
    "propose promote N",
    "propose remove N",
    "propose force-remove N",
];

/// Lines that the page adds for any other click.
const OTHER_LINES: [&str; 9] = [
    "propose add n5",
    "propose promote n4",
    "propose remove n1",
    "heal",
    "partition n1 | n2,n3",
    "link n1 n3 drop 50%",
    "deliver n1 n2",
    "drop n1 n2 2",
    "restart all --pre-vote true --read-mode lease --snapshot-count 4 --disk-io inline --kept-bytes 0",
];

/// Returns the notice after a click in a state, or `None` if the click is carried out.
fn notice(state: &str, line: &str) -> Option<String> {
    let text = format!("{CLUSTER}\n{state}\n{line}\nwait 1100ms");
    let refused = match session::play(&text, &Cancel::default()) {
        Ok(session) => session.refusal?,
        Err(refused) => refused,
    };
    assert_eq!(refused.line, Some(text.lines().count() - 1), "{text}");
    Some(refused.notice.unwrap_or(refused.error))
}

fn assert_suits_a_learner(notice: &str) {
    for internal in ["`", "--", "session:", "Line ", "@", "{", "Index", "bug"] {
        assert!(!notice.contains(internal), "{internal} in: {notice}");
    }
    // One sentence says what is wrong, and another what helps.
    assert!(notice.contains(". ") && notice.ends_with('.'), "{notice}");
}

#[test]
fn every_click_in_every_state_succeeds_or_gets_a_notice_for_a_learner() {
    let mut lines = Vec::from(OTHER_LINES.map(String::from));
    lines.extend(SERVER_LINES.map(|line| line.replace('N', "n3")));
    lines.push("timeout n1".into());

    let mut notices = BTreeSet::from([Refused::too_large().error]);
    for state in STATES {
        notices.extend(lines.iter().filter_map(|line| notice(state, line)));
    }
    for notice in &notices {
        assert_suits_a_learner(notice);
    }
    assert!(
        notices.len() >= 20,
        "too few clicks were refused: {notices:#?}"
    );
}

#[test]
fn a_change_is_refused_only_if_no_leader_accepts_it() {
    let learner = "propose add n4\nwait 300ms";
    for (state, line, is_refused) in [
        ("", "propose add n4", false),
        (learner, "propose promote n4", false),
        ("", "propose remove n1", false),
        // The change cannot be committed, but it is in the leader's log.
        ("isolate n1", "propose add n4", false),
        (
            "kill n2\nkill n3\npropose force-remove n2\nwait 1100ms",
            "propose add n4",
            true,
        ),
        ("kill n1\nkill n2", "propose add n4", true),
        ("propose add n4\nwait 1us", "propose add n5", true),
        // An earlier refusal is part of the session, and does not count against the click.
        ("propose promote n2\nwait 100ms", "kill n3", false),
        ("propose promote n2\nwait 100ms", "propose add n4", false),
    ] {
        let notice = notice(state, line);
        assert_eq!(notice.is_some(), is_refused, "{state}\n{line}\n{notice:?}");
    }
}
