//! An outage is blamed on the faults that have caused it, and on no others.

use std::collections::BTreeSet;

use raftlab_common::random::Rng;
use raftlab_runner::judge::Outage;
use raftlab_runner::{Record, Report, Verdict};
use raftlab_workload::operation::Operation;

use crate::{built_in, judge, run};

/// The arguments of `up`, the lines that cause an outage while n1 leads, and the faults to blame.
#[rustfmt::skip]
const INCIDENTS: &[(&str, &str, &[&str])] = &[
    ("3", "kill n1", &["kill n1"]),
    ("3", "isolate n1", &["isolate n1"]),
    ("3", "pause n1 3s", &["pause n1 3s"]),
    ("3", "kill n2; wait 2s; kill n3", &["kill n2", "kill n3"]),
    ("3 --check-quorum false", "kill n2; kill n3", &["kill n2", "kill n3"]),
    ("3 --check-quorum false", "partition n2,n3 | n1 one-way", &["partition n2,n3 | n1 one-way"]),
    ("3", "stall-disk n2; wait 1s; isolate n3", &["stall-disk n2", "isolate n3"]),
    ("3", "kill n2; fail-write n3", &["kill n2", "fail-write n3"]),
    ("3", "kill n2; isolate n2; kill n3", &["kill n2", "kill n3"]),
    ("3", "kill n3; link n1 n2 drop 90%", &["kill n3", "link n1 n2 drop 90%"]),
    ("3", "kill n3; propose force-remove n2", &["kill n3", "propose force-remove n2"]),
    ("3 --disk-io inline", "slow-disk n1 2500ms", &["slow-disk n1 2500ms"]),
    ("3", "stall-disk n1; slow-disk n2 2500ms; wait 12s", &["stall-disk n1", "slow-disk n2 2500ms"]),
    ("3", "cut-power all; wait 2s; start all", &["cut-power all"]),
    ("5", "kill n5; wait 1s; kill n1", &["kill n1"]),
    ("5", "partition n4 | n5; kill n1; wait 100ms; kill n2; kill n3", &["kill n1", "kill n2", "kill n3"]),
    ("5", "kill n3; partition n1,n2 | n4,n5", &["kill n3", "partition n1,n2 | n4,n5"]),
];

/// Faults that are over before the incident. `F` stands for a follower.
const HEALED: [&str; 3] = [
    "kill F; wait 300ms; start F; wait 1s",
    "isolate F; wait 500ms; heal; wait 1s",
    "stall-disk F; wait 300ms; heal; wait 1s",
];

/// Faults that a cluster does not notice. `S` and `T` stand for any two servers.
const HARMLESS: [&str; 8] = [
    "skew S 101%",
    "jump S +30ms",
    "pause S 20ms",
    "slow-disk S 10ms",
    "link S T delay 10ms jitter 5ms",
    "link S T drop 2%",
    "link S T duplicate 20%",
    "copy-disk S",
];

fn report(lines: &str) -> Report {
    judge(&run(&lines.replace("; ", "\n")))
}

fn harmless_faults(random: &mut Rng) -> String {
    let mut lines = vec![
        random
            .one_of(&HEALED)
            .replace('F', random.one_of(&["n2", "n3"])),
    ];
    for fault in HARMLESS {
        let (first, second) = random.one_of(&[("n1", "n2"), ("n2", "n3"), ("n3", "n1")]);
        if random.one_in(2) {
            lines.push(fault.replace('S', first).replace('T', second));
        }
    }
    lines.push(format!("wait {}ms", 1 + random.below(300)));
    lines.join("; ")
}

fn assert_causes_are_named(rounds: u64) {
    for (number, (up, incident, causes)) in (0..).zip(INCIDENTS) {
        for round in 0..rounds {
            let seed = 100 * round + number;
            let harmless = harmless_faults(&mut Rng::for_walk(seed, 0));
            let lines = format!(
                "up {up}; seed {seed}; move-leader n1; load 2 clients rate 20; {harmless}; {incident}; wait 8s"
            );
            let Report {
                record,
                analysis,
                verdict,
                ..
            } = report(&lines);

            let mut named = BTreeSet::new();
            for outage in analysis
                .outages
                .iter()
                .filter(|outage| outage.is_notable(&record))
            {
                let cause = outage
                    .cause
                    .as_ref()
                    .unwrap_or_else(|| panic!("{lines}: {outage:?}"));
                named.extend(
                    cause
                        .faults
                        .iter()
                        .map(|index| record.changes[*index].to_string()),
                );
            }
            assert_eq!(
                named,
                causes.iter().map(ToString::to_string).collect(),
                "{lines}"
            );

            // The headline names the same faults. If a harmless fault has never fired, it is about that instead.
            let first_sentence = verdict.headline.split(". ").next().unwrap();
            let quoted = first_sentence.split('`').skip(1).step_by(2);
            let quoted: BTreeSet<_> = quoted.map(String::from).collect();
            if verdict.verdict == Verdict::Passed {
                assert_eq!(quoted, named, "{lines}: {}", verdict.headline);
            }
        }
    }
}

#[test]
fn harmless_faults_are_never_blamed() {
    assert_causes_are_named(1);
}

#[test]
#[ignore = "slow"]
fn harmless_faults_are_never_blamed_in_many_runs() {
    assert_causes_are_named(12);
}

#[test]
fn a_run_that_ends_in_an_outage_says_so_first() {
    let incident =
        "up 3; move-leader n1; load 1 clients rate 20; kill n2; wait 5s; kill n3; wait 10s";
    for ending in ["down", "expect leader within 1s"] {
        let headline = report(&format!("{incident}; {ending}")).verdict.headline;
        assert!(
            headline.starts_with("The run ends in an outage of 1")
                && headline.contains("`kill n2` and `kill n3` took away the majority"),
            "{headline}"
        );
    }
}

#[test]
fn a_run_that_ends_right_after_an_election_does_not_end_in_an_outage() {
    let headline = report("up 3; wait 1s; kill leader; expect leader within 5s")
        .verdict
        .headline;
    assert!(!headline.contains("ends in an outage"), "{headline}");
}

#[test]
fn an_outage_that_no_fault_explains_has_no_cause() {
    // Without this rule, a follower that has missed an entry never gets it.
    let lines = "up 3 --without rejection-goes-back; move-leader n1; load 1 clients reads 0:1 rate 20; \
                 isolate n2; wait 300ms; heal; kill n3; skew n1 101%; wait 6s";
    let headline = report(lines).verdict.headline;
    assert!(
        headline.contains("no injected fault accounts for that"),
        "{headline}"
    );
}

#[test]
fn the_wait_for_a_success_is_measured_between_requests() {
    let longest_wait_ms = |lines: &str| {
        let clients = report(&format!("up 3; {lines}")).analysis.clients;
        clients.longest_pause_us.unwrap() / 1000
    };
    let of_election = longest_wait_ms("load 4 clients rate 100; wait 1500ms; kill leader; wait 5s");
    assert!((1000..2000).contains(&of_election), "{of_election}");

    // Clients that send nothing do not wait.
    let of_idle_clients = longest_wait_ms(
        "load 1 clients rate 1; wait 3s; stop-load; wait 5s; load 1 clients; wait 1s",
    );
    assert!(of_idle_clients < 100, "{of_idle_clients}");
}

#[test]
fn harm_that_is_no_outage_is_named_with_its_fault() {
    let stranded = "up 3; move-leader n1; stop n2; isolate n2; start n2; wait 3s";
    let headline = report(stranded).verdict.headline;
    assert!(
        headline.starts_with("No outage was seen. The cluster works without n2."),
        "{headline}"
    );

    let undeclared = built_in("bypassed").replace("violates", "# violates");
    let headline = judge(&run(&undeclared)).verdict.headline;
    assert!(
        headline.contains("Raft does not tolerate `edit-cluster"),
        "{headline}"
    );
}

/// A link that loses much is harmless while the cluster can do without it.
#[test]
fn a_lossy_link_beside_the_real_cause_is_not_blamed() {
    for (seed, percent) in (1..).zip([20, 30, 40, 50, 60]) {
        for (up, link, incident) in [
            (5, "n4 n5", "kill n1"),
            (5, "n1 n5", "isolate n1"),
            (3, "n1 n2", "pause n1 3s"),
            (3, "n2 n3", "partition n1 | n2,n3; isolate n2"),
        ] {
            let lines = format!(
                "up {up}; seed {seed}; move-leader n1; load 2 clients rate 20; link {link} drop {percent}%; wait 2s; \
                 {incident}; wait 8s"
            );
            let Report {
                record, analysis, ..
            } = report(&lines);
            let outage = analysis
                .outages
                .iter()
                .find(|outage| outage.is_notable(&record));
            let told = [
                outage.unwrap().why.clone(),
                analysis.failovers.last().unwrap().cause.clone(),
            ];
            assert!(
                told[0].contains('`') && !told.concat().contains("drop"),
                "{lines}: {told:?}"
            );
        }
    }
}

#[test]
fn lossy_links_of_a_leader_are_blamed_for_its_outages_and_its_end_alike() {
    for percent in [30, 45, 60] {
        let lines = format!(
            "up 3 --pre-vote false --heartbeat-interval 400ms; move-leader n1; load 1 clients rate 1; wait 2s; \
             link n1 n2 drop {percent}%; link n1 n3 drop {percent}%; wait 120s"
        );
        let Report {
            record, analysis, ..
        } = report(&lines);
        let unplanned = analysis
            .failovers
            .iter()
            .filter(|failover| !failover.is_planned);
        let mut told: Vec<_> = unplanned.map(|failover| failover.cause.clone()).collect();
        let outages = analysis
            .outages
            .iter()
            .filter(|outage| outage.is_notable(&record));
        told.extend(outages.map(|outage| outage.why.clone()));
        assert!(
            !told.is_empty() && told.iter().all(|cause| cause.contains("drop")),
            "{lines}: {told:#?}"
        );
    }
}

#[test]
fn the_cause_of_an_outage_is_what_has_blocked_the_cluster() {
    for (lines, why) in [
        (
            "link n1 n2 delay 200ms; link n2 n3 delay 200ms; propose move-leader n2; wait 300ms; kill n2; wait 5s",
            "`kill n2` made a transfer of leadership fail",
        ),
        (
            "slow-disk n2 3s; propose move-leader n2; wait 8s",
            "`slow-disk n2 3s` made a transfer of leadership fail",
        ),
        (
            "jump n2 -12s; jump n3 -12s; kill n1; wait 15s",
            "`jump n2 -12s`, `jump n3 -12s` and `kill n1` left no majority that works in time",
        ),
        (
            "stop-load; load 2 clients reads 0:1 rate 20 values 2KB; link n1 n2 mtu 600; link n1 n3 mtu 600; wait 20s",
            "`link n1 n2 mtu 600` and `link n1 n3 mtu 600` stalled the leader",
        ),
    ] {
        let analysis = report(&format!(
            "up 3; move-leader n1; load 2 clients rate 50; wait 1s; {lines}"
        ))
        .analysis;
        let longest = analysis
            .outages
            .iter()
            .max_by_key(|outage| outage.span.us());
        assert_eq!(longest.unwrap().why, why);
    }
}

#[test]
fn a_leader_that_commits_between_two_samples_ends_an_outage() {
    let with_load = built_in("failover");
    for scenario in [with_load.replace("\nload", "\n# load"), with_load.into()] {
        let Report { analysis, .. } = judge(&run(&scenario));
        assert_eq!(analysis.outages.len(), 10, "{:#?}", analysis.outages);
    }
}

/// Returns a scenario in which clients write for a minute under `faults`, with this election `timeout`.
fn writes_under(faults: &str, timeout: &str, seed: u64) -> String {
    format!(
        "up 3 --disk-io inline; seed {seed}; restart all --election-timeout {timeout}; expect leader within 20s; \
         move-leader n1; load 4 clients reads 0:1 rate 20 timeout 15s; wait 1s; {faults}; wait 60s"
    )
}

/// Checks that a `record` has outages, and that none of the `writes` is confirmed in the middle of one.
fn assert_writes_end_outages(record: Record, writes: &[Operation], lines: &str) {
    // Samples place a commit only roughly.
    const MARGIN_US: u64 = 500_000;

    let analysis = super::scene::report(record).analysis;
    assert!(analysis.longest_outage_us() > 2 * MARGIN_US, "{lines}");
    let confirmed = writes.iter().filter(|write| write.is_done());
    for end_us in confirmed.filter_map(|write| write.end_us) {
        let around = analysis.outages.iter().find(|Outage { span, .. }| {
            span.from_us + MARGIN_US < end_us && end_us + MARGIN_US < span.until_us
        });
        assert_eq!(around, None, "{lines}: a write is confirmed at {end_us}");
    }
}

#[test]
fn a_commit_that_only_samples_show_ends_an_outage() {
    let all_slow =
        "slow-disk n1 100ms jitter 2s; slow-disk n2 100ms jitter 2s; slow-disk n3 100ms jitter 2s";
    for seed in 1..=10 {
        for (faults, timeout) in [
            (all_slow, "1s"),
            (all_slow, "5s"),
            ("slow-disk n1 2500ms", "5s"),
        ] {
            let lines = writes_under(faults, timeout, seed);
            let mut record = report(&lines).record;
            let writes = std::mem::take(&mut record.history);
            assert_writes_end_outages(record, &writes, &lines);
        }
    }
}

#[test]
fn a_commit_that_only_clients_show_ends_an_outage() {
    let lines = writes_under("slow-disk n1 2500ms", "5s", 1);
    let mut record = report(&lines).record;
    for sample in &mut record.monitoring.samples {
        sample.commit = Some(0);
    }
    let writes = record.history.clone();
    assert_writes_end_outages(record, &writes, &lines);
}

#[test]
fn what_a_former_leader_learns_later_does_not_split_an_outage() {
    let lines = "up 3; move-leader n1; load 2 clients reads 0:1 rate 20 values 2KB; wait 1s; \
                 link n1 n2 mtu 600; link n1 n3 mtu 600; wait 5s; kill n1; wait 4s; heal; start n1; wait 2s";
    let Report {
        record, analysis, ..
    } = report(lines);
    let outages = analysis.outages.iter();
    let notable: Vec<_> = outages
        .filter(|outage| outage.is_notable(&record))
        .collect();
    assert_eq!(notable.len(), 1, "{notable:#?}");
}

#[test]
fn only_servers_that_are_seen_to_take_part_count_for_a_quorum() {
    for (faults, tolerates) in [
        ("wait 1s", Some(2)),
        ("stall-disk n2", Some(2)),
        ("stall-disk n2; put x 1", Some(1)),
        ("pause n2 5s; kill n3", Some(0)),
        (
            "partition n1,n2,n3 | n4,n5; slow-disk n2 2500ms; put x 1",
            None,
        ),
        ("partition n2,n3 | n1 one-way", Some(0)),
    ] {
        let stream = report(&format!("up 5; move-leader n1; wait 1s; {faults}; wait 2s")).stream();
        assert_eq!(
            stream.quorums.last().unwrap().tolerates,
            tolerates,
            "{faults}"
        );
    }
}

#[test]
fn a_server_that_returns_just_before_the_end_is_not_called_absent() {
    for (end, is_absent) in [("", true), ("heal\nexpect all caught up within 5s", false)] {
        let script = format!("up 3\nmove-leader n1\nisolate n3\nput x 1\nwait 3s\n{end}");
        let summary = judge(&run(&script)).verdict.headline;
        assert_eq!(summary.contains("works without n3"), is_absent, "{summary}");
    }
}
