//! Scenarios that cost too much, or have extreme numbers.

use std::sync::Arc;

use raftlab_course::{Call, Cancel, Question, answer, search, session};
use raftlab_runner::Verdict;

use crate::verdict;

fn is_too_large(call: Call, scenario: &str) -> bool {
    let question = Question {
        scenario: scenario.into(),
        rule: "persist-vote".into(),
        ..Question::default()
    };
    answer(call, &question, &Cancel::default(), &|_| ()).is_err_and(|refused| refused.is_too_large)
}

#[test]
#[ignore = "slow"]
fn a_session_is_limited_by_its_steps_whatever_causes_them() {
    for (call, scenario) in [
        (Call::Play, "up 9 --heartbeat-interval 1us\nwait 900s"),
        (Call::Page, "up 1\nkill n1\nwait 24h"),
        (
            Call::Break,
            "up 1\nrestart all --heartbeat-interval 1us\nexpect no leader within 10s",
        ),
        (
            Call::Follow,
            "up 1 --heartbeat-interval 10us\nmeasure m: 1 clients for 1h",
        ),
    ] {
        assert!(is_too_large(call, scenario), "{scenario}");
    }
}

/// No answer arrives, so the leader repeats its probe. That has one large entry, or as many small ones as fit into a packet.
#[test]
fn a_session_is_limited_by_the_size_of_its_messages() {
    let up = "up 3 --heartbeat-interval 5ms --check-quorum false";
    let start = format!("{up}\nmove-leader n1\npartition n2,n3 | n1 one-way\n");
    let writes = |count, bytes| {
        let write = format!("put x {} to n1\n", "v".repeat(bytes));
        format!("{start}{}wait 30s", write.repeat(count))
    };

    assert!(!is_too_large(Call::Play, &writes(1, 1)));
    assert!(is_too_large(Call::Play, &writes(1, 50_000)));
    assert!(
        !is_too_large(Call::Play, &writes(100, 1)),
        "entries are not sent again with each heartbeat"
    );
}

/// Each start of a server puts a copy of its log into its journal.
#[test]
#[ignore = "slow"]
fn a_session_is_limited_by_the_size_of_its_journals() {
    let restarts = "kill n1\nstart n1\n".repeat(3000);
    assert!(is_too_large(
        Call::Play,
        &format!("up 1\nload 8 clients for 200ms reads 0:1\nwait 300ms\n{restarts}wait 1ms")
    ));
}

#[test]
fn the_model_takes_no_long_log_and_no_long_path() {
    assert!(is_too_large(
        Call::Break,
        "up 1\nload 8 clients rate 1000 reads 0:1\nwait 5s"
    ));
    let followed = search::follow(
        "",
        "persist-vote",
        &"crash n1\n".repeat(10_000),
        &Cancel::default(),
    );
    assert!(followed.is_err_and(|refused| refused.is_too_large));
}

#[test]
fn a_cancelled_session_ends() {
    assert!(
        session::play("up 3\nwait 1s", &Arc::new(true.into()))
            .is_err_and(|refused| refused.is_too_large)
    );
}

/// Each `N` is replaced by extreme numbers. The line must be refused or carried out, and must not panic.
#[test]
fn extreme_numbers_cause_no_panic() {
    let lines = [
        "add nN\ngrow 5",
        "propose add nN\ngrow 5",
        "propose-add nN\nadd nN",
        "edit-cluster nN n1,nN\ngrow 5",
        "grow N",
        "load N clients for 10ms",
        "load 1 clients for 10ms reads N:N",
        "load 1 clients for 10ms reads N:1 keys N",
        "load 1 clients for Nus rate 1",
        "load 1 clients for 10ms rate N",
        "measure m: 16 clients for 1ms reads N:1",
        "measure m: 1 clients for Nus reads 1:0 keys 1",
        "pause n1 Nus",
        "link n1 n2 delay Nus jitter Nus drop N%",
        "link n1 n2 delay Nus jitter Nus",
        "slow-disk n1 Nus jitter Nus",
        "skew n1 N%",
        "jump n1 +Nus\njump n2 -Nus",
        "deliver n1 n2 N",
        "expect N leader changes within 1ms",
        "restart all --snapshot-count N",
        "restart all --read-mode lease --max-clock-drift N%",
        "restart all --election-timeout Nus",
    ];
    let numbers = [
        0,
        1,
        100,
        200,
        u32::MAX.into(),
        86_400_000_000,
        u64::MAX - 1,
        u64::MAX,
    ];

    let mut played = 0;
    for line in lines {
        for number in numbers {
            // A long measurement would only run into the limit of steps.
            if number > 200 && line.contains("measure m: 1 clients") {
                continue;
            }

            let extreme = line.replace('N', &number.to_string());
            let text = format!("up 3\n{extreme}\nput x 1\nwait 200ms");
            let Ok(session) = session::play(&text, &Cancel::default()) else {
                continue;
            };
            // A session shows a panic as the verdict ERROR.
            assert_ne!(verdict(&session), Some(Verdict::Error), "{text}");
            played += 1;
        }
    }
    assert!(played > 60, "only {played} scenarios were played");
}
