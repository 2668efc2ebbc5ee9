//! Scenarios and random runs reach everything that ships. A new operation or setting fails a test here until they
//! have it too.

use std::collections::BTreeSet;
use std::time::Duration;

use raftlab_api::protocol::FLAGS;
use raftlab_api::{Consistency, KvRequest, MemberRequest};
use raftlab_judge::journals::brief;
use raftlab_replica::replica::ReplicaLimits;
use raftlab_runner::judge::Check;
use raftlab_runner::record::{Fact, Samples, ServerFailure};
use raftlab_runner::spec;
use raftlab_runner::{Setup, Verdict, simulate};
use raftlab_scenario::plan::Plan;
use raftlab_sim::Spec;
use strum::VariantNames;

use crate::{START, judge, run};

/// Returns the names of all operations of the server's API that reach its replica.
fn operations() -> BTreeSet<String> {
    let requests = KvRequest::VARIANTS.iter().chain(MemberRequest::VARIANTS);
    let mut names: BTreeSet<_> = requests.map(ToString::to_string).collect();

    // Each kind of read counts as an operation of its own.
    names.remove("get");
    let reads = Consistency::VARIANTS.iter();
    names.extend(reads.map(|consistency| format!("get {consistency}")));
    names
}

fn plan(seed: u64) -> Plan {
    Plan::simulated(seed, Duration::from_secs(20))
}

#[test]
fn every_operation_of_the_api_can_be_written_in_a_scenario() {
    let requests = [
        ("put x 2", "done"),
        ("cas x 2 3", "done"),
        ("get x", "reads 3"),
        ("get x stale to n1", "reads 3"),
        ("get x lease", "failed"),
        ("delete x", "done"),
    ];
    let requests =
        requests.map(|(line, outcome)| format!("{line} as it\nexpect it {outcome} within 5s\n"));
    let run = run(&format!(
        "up 3\n{START}{}add n4\ndemote n2\nexpect 3 voters within 5s\npromote n2\nremove n4\nadd n5\npropose force-remove n5\nwait 1s\nmove-leader n3\n\
         restart all --read-mode lease\nget x lease\nexpect x reads nothing within 5s",
        requests.concat()
    ));
    let verdict = judge(&run).verdict;
    assert_eq!(verdict.verdict, Verdict::Passed, "{}", verdict.summary());

    let mut missing = operations();
    missing.retain(|name| !run.operations.contains_key(name.as_str()));
    assert!(
        missing.is_empty(),
        "add {missing:?} to the language, and to this scenario"
    );
}

#[test]
#[ignore = "slow"]
fn random_runs_send_every_operation_of_the_api() {
    let mut missing = operations();
    for seed in 1..100 {
        let run = simulate(Setup {
            samples: Samples::None,
            ..Setup::new(plan(seed).scenario())
        })
        .unwrap();
        missing.retain(|name| !run.operations.contains_key(name.as_str()));
        if missing.is_empty() {
            return;
        }
    }
    panic!("no random run sends {missing:?}: draw that in checks/lab/scenario/src/plan");
}

#[test]
fn random_runs_vary_every_setting_of_the_protocol() {
    let flags: String = (1..100).map(|seed| plan(seed).flags + " ").collect();
    let words: Vec<_> = flags.split_whitespace().collect();
    for (name, ..) in FLAGS {
        let uses = words
            .windows(2)
            .filter(|pair| pair[0] == format!("--{name}"));
        let values: BTreeSet<_> = uses.map(|pair| pair[1]).collect();
        assert!(
            values.len() > 1,
            "draw `--{name}` in checks/lab/scenario/src/plan/settings.rs"
        );
    }
}

/// Returns every limit of a simulated server. The patterns name all fields, so a new limit does not compile without a row.
fn limits(spec: &Spec) -> [(&'static str, u64); 11] {
    let ReplicaLimits {
        wait,
        uncommitted,
        applied_at_once,
        // This one is small only on servers that join, so it has no flag.
        log_bytes: _,
    } = spec.replica_limits;
    let raftlab_core::Limits {
        message_entries,
        message_bytes,
        chunk_bytes,
        window_bytes_min,
        window_bytes_max,
        kept_bytes,
    } = spec.limits;
    [
        ("wait", wait.0),
        ("uncommitted", uncommitted),
        ("applied_at_once", applied_at_once as u64),
        ("message_entries", message_entries as u64),
        ("message_bytes", message_bytes),
        ("chunk_bytes", chunk_bytes),
        ("window_bytes_min", window_bytes_min),
        ("window_bytes_max", window_bytes_max),
        ("kept_bytes", kept_bytes),
        ("sessions_max", spec.sessions_max.get() as u64),
        ("segment_bytes", spec.segment_bytes),
    ]
}

#[test]
fn random_runs_make_every_limit_small() {
    let limits_of = |flags: &str| {
        let flags: Vec<_> = flags.split_whitespace().map(String::from).collect();
        limits(&spec::settings(&flags).unwrap().spec)
    };
    let drawn: Vec<_> = (1..100)
        .flat_map(|seed| limits_of(&plan(seed).flags))
        .collect();
    for (name, default) in limits_of("") {
        let is_small = drawn
            .iter()
            .any(|(limit, value)| *limit == name && *value <= default / 3);
        assert!(
            is_small,
            "draw a small `{name}` in checks/lab/scenario/src/plan/settings.rs"
        );
    }
}

#[test]
fn a_cluster_is_not_idle_while_a_write_waits() {
    let stalled = run(&format!(
        "up 3\n{START}expect members idle within 1s\nstall-disk n3\nput y 1\nwait 1s\nexpect members idle within 1s"
    ));
    let results: Vec<_> = stalled
        .record
        .expectations
        .iter()
        .rev()
        .take(2)
        .map(|result| result.holds)
        .collect();
    assert_eq!(results, [false, true]);
}

#[test]
fn a_leader_writes_its_damaged_snapshot_again_and_its_follower_catches_up() {
    let run = run(&format!(
        "up 3 --snapshot-count 20 --kept-bytes 0\n{START}kill n3\nload 4 clients for 2s rate 100\nwait 3s\n\
         rot-disk n1 snapshot\nstart n3\nexpect n3 installed a snapshot within 1s\nrestart all"
    ));
    let ends = run
        .record
        .changes
        .iter()
        .filter(|change| change.failure() == Some(ServerFailure::Ended));
    assert_eq!(ends.count(), 0);
    let verdict = judge(&run).verdict;
    assert_eq!(verdict.verdict, Verdict::Passed, "{}", verdict.summary());
}

#[test]
fn an_impossible_reply_is_a_violation() {
    let mut run = run(&format!("up 3\n{START}"));
    run.record.add(raftlab_runner::record::Entry {
        at_us: 0,
        fact: Fact::ImpossibleReply("why".into()),
    });
    let verdict = judge(&run).verdict;
    assert_eq!(verdict.verdict, Verdict::Violated);
    assert!(verdict.of_check(&Check::Replies).is_some());
}

#[test]
fn long_logs_and_values_do_not_hide_the_point_of_a_violation() {
    let entries: Vec<_> = (1..=500)
        .map(|index| format!("{index}@2:0x{}", "ab".repeat(600)))
        .collect();
    let text = format!(
        "n1 has the log [{}], but n2 applied {}, too early",
        entries.join(" "),
        entries[6]
    );
    let shortened = brief(&text);
    assert!(
        shortened.starts_with("n1 has the log [1@2 … 500@2], but n2 applied 7@2:0xab"),
        "{shortened}"
    );
    assert!(
        shortened.ends_with("…, too early") && shortened.len() < 120,
        "{shortened}"
    );
}
