//! Every form of `expect`, in a situation in which it is nearly true.

use super::{START, run};

/// Returns whether the last of `lines` is true. All expectations before it must be.
fn holds(flags: &str, lines: &str) -> bool {
    let script = format!("up 3 {flags}\n{START}{lines}\n");
    let checked = run(&script).record.expectations;
    assert_eq!(
        checked.len(),
        script.matches("\nexpect ").count(),
        "{script}\n{checked:#?}"
    );
    checked.last().unwrap().holds
}

/// Checks that the last of `lines` is false, and that it becomes true after the lines `then`.
fn nearly(flags: &str, lines: &str, then: &str) {
    assert!(!holds(flags, lines), "wrongly true:\n{lines}");
    let (before, expectation) = lines.rsplit_once('\n').unwrap();
    assert!(
        holds(flags, &format!("{before}\n{then}\n{expectation}")),
        "never true:\n{lines}"
    );
}

#[test]
fn a_leader_must_be_in_contact_with_a_majority() {
    nearly("", "isolate n1\nexpect leader within 500ms", "wait 5s");
    nearly(
        "",
        "pause n1 600ms\nexpect leader n1 within 500ms",
        "wait 200ms",
    );
    nearly(
        "",
        "skew n1 1%\nisolate n1\nexpect leader n1 within 500ms",
        "skew n1 100%\nheal",
    );
    nearly(
        "--check-quorum false",
        "isolate n1\nwait 5s\nexpect leader n1 within 1s",
        "heal\nmove-leader n1",
    );
}

#[test]
fn a_leader_without_its_last_follower_is_still_a_leader() {
    nearly("", "kill n3\nexpect no leader within 3s", "kill n2");
    // n1 has a majority of three, and n3 is the leader of a higher term without one.
    let lines = "isolate n3\nstop n3\nedit-cluster n3 n3,n4\nedit-cluster n4 n3,n4\nisolate n4\nlink n3 n4 delay 1ms\n\
                 start n3\nstart n4\nwait 6s\nkill n4\nexpect no leader within 3s";
    nearly("--check-quorum false", lines, "kill n2");
}

#[test]
fn a_leader_change_needs_another_leader_after_the_wait_began() {
    let stale = "isolate n1\nwait 5s\nexpect 1 leader change within 3s";
    nearly(
        "--check-quorum false",
        stale,
        "heal\nwait 1s\npropose move-leader n1",
    );
    assert!(holds("", "isolate n1\nexpect 1 leader change within 8s"));
    assert!(!holds("", "isolate n1\nexpect 2 leader changes within 8s"));
}

#[test]
fn the_successor_of_a_killed_leader_counts() {
    assert!(holds("", "kill n1\nexpect 1 leader change within 8s"));
    assert!(holds("", "kill n1\nexpect 1 elections within 8s"));
    assert!(!holds("", "kill n1\nexpect 2 elections within 8s"));
}

#[test]
fn a_leader_counts_even_if_it_is_deposed_before_the_next_look() {
    // n2 wins at once. The higher term of n3 reaches it after 12 ms, and n3 lacks its entry, so nobody leads then.
    let brief =
        "link n2 n3 delay 12ms\nlink n1 n3 delay 12ms\ntimeout n3\ntimeout n3\ntimeout n2\n";
    let flags = "--pre-vote false --check-quorum false --link-latency 1ms --sync-latency 1ms";
    let is_true = |what| holds(flags, &format!("{brief}expect {what} within 500ms"));

    assert!(is_true("1 elections"));
    assert!(is_true("1 leader change"));
    assert!(!is_true("2 elections"));
    assert!(!is_true("leader n2"));
}

#[test]
fn an_election_counts_even_if_all_servers_have_lost_their_terms() {
    let wiped = "kill n1\nkill n2\nkill n3\nwipe-disk n1\nwipe-disk n2\nwipe-disk n3\n\
                 start n1\nstart n2\nstart n3\n";
    // n1 has led before. The server whose clock runs at full speed wins now.
    let n1_wins = format!("{wiped}skew n2 10%\nskew n3 10%\n");
    let n2_wins = format!("{wiped}skew n1 10%\nskew n3 10%\n");
    let is_true = |lines, what| holds("", &format!("{lines}expect {what} within 4s"));

    assert!(is_true(&n1_wins, "1 elections"));
    assert!(!is_true(&n1_wins, "2 elections"));
    assert!(!is_true(&n1_wins, "1 leader change"));
    assert!(is_true(&n2_wins, "1 leader change"));
    assert!(!is_true(&n2_wins, "2 elections"));
}

#[test]
fn a_leader_that_is_elected_again_is_neither_a_change_nor_the_same() {
    // n2 deposes n1, but lacks an entry, so only n1 can win.
    let again = "kill n3\nisolate n2\nput x 2 to n1\nwait 200ms\nheal\ntimeout n2\n";
    let flags = "--pre-vote false";
    assert!(holds(
        flags,
        &format!("{again}expect 1 elections within 20s")
    ));
    assert!(!holds(
        flags,
        &format!("{again}expect 2 elections within 20s")
    ));

    let change = "expect 1 leader change within 20s";
    nearly(
        flags,
        &format!("{again}{change}"),
        "wait 20s\npropose move-leader n2",
    );
    nearly(
        flags,
        &format!("{again}expect same leader for 20s"),
        "wait 20s",
    );
}

#[test]
fn a_deposed_leader_is_not_a_second_leader() {
    let lines = "link n2 n1 drop 100% one-way\nlink n3 n1 drop 100% one-way\npropose move-leader n2\n\
                 expect two leaders at once within 3s";
    let then = "heal\nwait 1s\nmove-leader n1\nisolate n3\nstop n3\nedit-cluster n3 n3\nstart n3";
    nearly("", lines, then);
}

#[test]
fn a_server_has_not_caught_up_because_all_forgot_their_commit_index() {
    let lines = "stop n3\nput x 2 as two\nexpect two done within 2s\nstop n1\nstop n2\nstart all\nslow-disk n3 10s\n\
                 expect all caught up within 6s";
    nearly("", lines, "heal");
}

#[test]
fn an_answer_that_was_already_on_its_way_is_no_success() {
    let lines = "link n2 n1 delay 200ms one-way\nlink n3 n1 delay 200ms one-way\nload 4 clients\nwait 1100ms\n\
                 kill n2\nkill n3\nexpect a request succeeds within 5s";
    nearly("", lines, "start all");
}

#[test]
fn a_name_stands_for_the_outcome_of_its_last_request() {
    let isolated = "isolate n1\nput x 2 to n1 as two\n";
    nearly(
        "",
        &format!("{isolated}expect two done within 5s"),
        "wait 4s\nput x 2 as two",
    );
    nearly(
        "",
        &format!("{isolated}expect two failed within 5s"),
        "kill n1\nput x 2 to n1 as two",
    );
    nearly(
        "",
        &format!("{isolated}expect two unknown within 500ms"),
        "wait 4s",
    );
    let reused = "link n1 n2 delay 100ms\nlink n1 n3 delay 100ms\nput x 2 to n1 as two\npause n2 5s\nput x 3 to n2 as two\n\
                  expect two done within 1s";
    nearly("", reused, "put x 4 to n1 as two");
}

#[test]
fn a_read_must_return_the_value() {
    nearly(
        "",
        "put x 12\nwait 1s\nget x as read\nexpect read reads 1 within 1s",
        "put x 1\nwait 1s\nget x as read",
    );
    nearly(
        "",
        "kill n3\nget y to n3 as read\nexpect read reads nothing within 5s",
        "get y as read",
    );
}

#[test]
fn a_value_must_be_applied_by_a_running_server() {
    nearly(
        "",
        "isolate n3\nput x 2\nexpect x = 2 on all within 2s",
        "heal",
    );
    nearly(
        "",
        "stall-disk n2\nstall-disk n3\nput x 2 to n1\nexpect x = 2 on n1 within 500ms",
        "heal",
    );
    nearly(
        "",
        "stop n3\nexpect y = nothing on n3 within 1s",
        "start n3",
    );
    nearly(
        "",
        "stop n1\nstop n2\nstop n3\nexpect y = nothing on all within 1s",
        "start all",
    );
}

#[test]
fn voters_count_when_their_configuration_is_committed() {
    nearly(
        "",
        "slow-disk n2 700ms\npropose remove n3\nexpect 2 voters within 500ms",
        "wait 2s",
    );
    nearly(
        "",
        "propose add n4\nexpect 4 voters within 2s",
        "wait 1s\npropose promote n4",
    );
}

#[test]
fn a_server_is_down_when_its_process_has_ended() {
    nearly(
        "",
        "isolate n3\npause n3 5s\nexpect n3 down within 2s",
        "kill n3",
    );
    nearly(
        "",
        "propose-add n4\nexpect n4 down within 1s",
        "start n4\nkill n4",
    );
}

#[test]
fn only_conflicting_entries_are_truncated() {
    nearly(
        "",
        "isolate n1\nput x 2 to n1\nwait 5s\nexpect n1 truncated within 2s",
        "heal",
    );
    let behind = "isolate n1\nwait 5s\nput x 2\nwait 1s\nheal\nexpect n1 truncated within 3s";
    nearly(
        "",
        behind,
        "move-leader n1\nisolate n1\nput x 3 to n1\nwait 5s\nheal",
    );
}

#[test]
fn a_snapshot_from_the_own_disk_is_not_installed() {
    let load = "load 4 clients reads 1:9 rate 200 for 2s\nwait 3s\n";
    let lines = format!("{load}stop n3\nstart n3\nexpect n3 installed a snapshot within 3s");
    nearly(
        "--snapshot-count 50",
        &lines,
        &format!("stop n3\n{load}start n3"),
    );
}

#[test]
fn pinned_clients_are_served_by_a_leader_that_joined_later() {
    let lines = "load 4 clients rate 100\nadd n4\nmove-leader n4\nwait 1s\nexpect a request succeeds within 5s";
    assert!(holds("--pin-clients true", lines));
}

#[test]
fn lag_pauses_and_silence_are_noticed() {
    let load = "load 4 clients reads 0:1 rate 100\nwait 100ms\n";
    nearly(
        "",
        &format!("{load}link n1 n3 delay 400ms\nexpect n3 lags at most 20 entries for 1s"),
        "heal\nwait 1s",
    );
    nearly(
        "",
        &format!("{load}pause n1 400ms\nexpect a request succeeds every 300ms for 1s"),
        "wait 1s",
    );
    nearly(
        "",
        "wait 1s\nexpect n3 silent for 3s",
        "propose remove n3\nwait 5s",
    );
}

#[test]
fn snapshots_are_counted() {
    let lines = |most| {
        format!(
            "load 4 clients reads 0:1 rate 100\nexpect n2 takes at most {most} snapshots for 3500ms"
        )
    };
    assert_eq!(
        [2, 3].map(|most| holds("--snapshot-count 100", &lines(most))),
        [false, true]
    );
}

/// The leader compacts every 1.2 s. It once started the transfer again each time, and never finished it.
#[test]
fn a_distant_follower_installs_a_snapshot_while_clients_write() {
    let lines = "load 8 clients for 1s reads 0:1 keys 80 rate 100 values 30KB\nwait 2s\n\
                 link n1 n3 delay 50ms\nlink n2 n3 delay 50ms\nload 16 clients reads 0:1 keys 16 rate 400\nwait 2s\n\
                 kill n3\nput marker here\nwait 4s\nstart n3\n\
                 expect marker = here on n3 within 5s\nexpect n3 installed a snapshot within 0s\n\
                 wait 1s\nexpect n3 lags at most 100 entries for 2s";
    assert!(holds("--snapshot-count 500 --kept-bytes 0", lines));
}
