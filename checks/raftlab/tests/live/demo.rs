//! `raftlab demo`, and who may control its cluster.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use raftlab_common::os::{self, Signal};

use crate::EXIT_TIMEOUT;
use crate::support::{Lab, ask, is_running, page_of, wait_until};

/// Returns the address of the control port.
fn control_port(lab: &Lab) -> String {
    let file = std::fs::read(lab.dir.join("control.json")).expect("a running cluster");
    let access: serde_json::Value = serde_json::from_slice(&file).expect("JSON");
    access["address"].as_str().expect("an address").into()
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn a_story_that_stops_says_where_and_fails() {
    let mut demo = Lab::start("demo-frozen", &["demo"]);
    demo.read_until("write x = 1: confirmed");
    for server in demo.pids() {
        assert!(os::send(Signal::Stop, server));
    }

    let end = demo.read_until("VERDICT");
    assert!(
        end.contains("story: it stopped in “Act")
            && end.contains("UNEXPECTED  The run ends in an outage"),
        "{end}"
    );
    assert_eq!(demo.child.wait().expect("the demo ends").code(), Some(20));
}

#[test]
fn a_viewer_who_tests_nothing_is_told_so() {
    let lab = Lab::up("untested");
    lab.run_ok(&["kill", "n3"]);
    lab.run_ok(&["link", "n3", "n1", "drop", "50%", "one-way"]);

    let end = lab.run_ok(&["down"]);
    assert!(end.contains("no write was confirmed"), "{end}");
    assert!(end.contains("1 fault never took effect"), "{end}");
    assert!(!end.contains("linearizable"), "{end}");
}

#[test]
fn a_server_restarts_while_it_is_cut_off_from_a_member_that_it_does_not_know() {
    let lab = Lab::up("unknown-peer");
    for line in [
        "kill n2",
        "add n4",
        "partition n2 | n1,n3,n4",
        "start n2",
        "down",
    ] {
        lab.run_ok(&["do", line]);
    }
}

#[test]
fn a_run_that_ends_right_after_an_election_does_not_end_in_an_outage() {
    let lab = Lab::up_with("just-elected", &[]);
    lab.run_ok(&["kill", "leader"]);
    lab.run_ok(&["do", "expect leader within 30s"]);

    let end = lab.run_ok(&["down"]);
    assert!(!end.contains("ends in an outage"), "{end}");
}

#[test]
fn writes_are_not_called_safe_after_all_disks_were_wiped() {
    let lab = Lab::up("wiped");
    lab.run_ok(&["put", "x", "1"]);
    for server in ["n1", "n2", "n3"] {
        lab.run_ok(&["kill", server]);
        lab.run_ok(&["wipe-disk", server]);
    }

    let end = lab.run_ok(&["down"]);
    assert!(
        end.contains("ends in an outage") && !end.contains("has kept"),
        "{end}"
    );
}

#[test]
fn only_the_page_with_the_token_can_take_over() {
    let mut demo = Lab::start("demo-token", &["demo"]);
    let (address, token) = &page_of(&mut demo);

    // Requests without the token, with a wrong one, with a part of it, or from another site are refused.
    let own = format!("Authorization: Bearer {token}\r\n");
    for headers in [
        String::new(),
        format!("Authorization: Bearer {}\r\n", "0".repeat(token.len())),
        format!("Authorization: Bearer {}\r\n", &token[..8]),
        format!("{own}Origin: http://other.example\r\n"),
    ] {
        for request in ["POST /api/live", "POST /api/break"] {
            let response = ask(address, request, &headers, "kill n1");
            assert!(response.contains(" 403 "), "{headers}: {response}");
        }
    }

    // Even with the token, the page can only send what its buttons send.
    for line in [
        "move-log n1 other/new/..",
        "try move-log n1 other",
        "wipe-disk n1",
        "restart all --record other",
        "load 1000 clients",
        "put y 1",
    ] {
        let response = ask(address, "POST /api/live", &own, line);
        assert!(response.contains("no button"), "{line}: {response}");
    }

    // Other users cannot read the files that contain a secret.
    for file in ["live.html", "control.json"] {
        assert!(os::is_private(&demo.dir.join(file)).expect(file), "{file}");
    }

    // The page's token does not open the control port, which would accept any line.
    let as_json = format!("{own}Content-Type: application/json\r\n");
    let response = ask(
        &control_port(&demo),
        "POST /command",
        &as_json,
        "\"kill n1\"",
    );
    assert!(response.contains(" 403 "), "{response}");
    assert_eq!(demo.pids().len(), 3);

    // A button's line with the right token ends the demo's script, and gives the user control. The response is `null`,
    // because the page learns the outcome of a put from a separate request.
    assert!(ask(address, "POST /api/live", &own, "put x 1").ends_with("null"));
    demo.read_until("The cluster is yours");
}

#[test]
#[ignore = "slow"]
fn the_story_waits_until_a_paused_page_is_closed() {
    let mut demo = Lab::start("demo-paused", &["demo"]);
    let (address, token) = page_of(&mut demo);
    let own = format!("Authorization: Bearer {token}\r\n");
    let news = || ask(&address, "GET /api/live/99999?paused", &own, "");

    assert!(!wait_until(Duration::from_secs(7), || news().contains("Act 1")));
    assert!(news().contains(&format!("\"pid\":{}", demo.pids()[0])));
    demo.read_until("write x = 1: confirmed");
    assert!(!news().contains("\"last_value\":0"));
}

#[test]
fn ctrl_c_gives_a_verdict_and_leaves_no_process() {
    let mut demo = Lab::start("demo-interrupted", &["demo"]);
    demo.read_until("#live=");
    demo.run_ok(&["put", "x", "1"]);
    let servers = demo.pids();

    assert!(os::send(Signal::Interrupt, demo.child.id()));
    let have_ended = || !servers.iter().copied().any(is_running);
    assert!(wait_until(EXIT_TIMEOUT, have_ended));

    let end = demo.read_until("VERDICT");
    assert!(end.contains("You stopped the story"), "{end}");
    assert!(end.contains("has kept the one confirmed write"), "{end}");
    assert!(demo.child.wait().expect("the demo ends").success(), "{end}");
}

#[test]
#[ignore = "the story takes more than a minute"]
fn without_a_terminal_the_story_is_told_in_a_few_plain_lines() {
    let mut demo = Lab::start("demo-story", &["demo"]);
    let text = demo.read_until("VERDICT");
    for expected in [
        "write x = 4: no answer, so it may still take effect",
        "steps down, because it is in contact with 1 of 3 voters",
        "deletes an uncommitted entry: x=4",
        "has kept all 5 confirmed writes",
        "The history is linearizable",
        "The longest outage was",
        "PASSED",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    assert!(
        text.lines().count() < 70 && !text.contains('\x1b'),
        "{text}"
    );
}

#[test]
#[ignore = "slow"]
fn connections_without_the_secret_are_limited() {
    let lab = Lab::up("strangers");
    let address = control_port(&lab);
    let connect = |_| TcpStream::connect(&address).unwrap();
    let strangers: Vec<_> = (0..300).map(connect).collect();
    // The port may close the connection before it has read all of this.
    let _ = (&strangers[299]).write_all(&vec![b'x'; 100_000]);

    // The oldest and the talkative one are closed long before they would time out.
    for mut stranger in [&strangers[0], &strangers[299]] {
        let timeout = Duration::from_secs(5);
        stranger.set_read_timeout(Some(timeout)).unwrap();
        let end = stranger.read_to_end(&mut Vec::new());
        let end = end.map_err(|error| error.kind());
        assert!(
            matches!(end, Ok(_) | Err(std::io::ErrorKind::ConnectionReset)),
            "{end:?}"
        );
    }
    lab.run_ok(&["put", "x", "1"]);
}
