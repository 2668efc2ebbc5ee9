//! The figures and the page of a report.

use raftlab_api::chaos::ChaosRequest;
use raftlab_api::event::EventKind;
use raftlab_api::role::{Role, RoleReason};
use raftlab_runner::judge::Failover;
use raftlab_runner::monitoring::roles::{RoleInterval, State, Timeline};
use raftlab_runner::monitoring::{Sample, Span};
use raftlab_runner::record::{ChangeKind, Entry, Fact, ServerFailure};
use raftlab_runner::transcript::transcript;
use raftlab_runner::{Record, Setup, Verdict};
use raftlab_scenario::Scenario;
use raftlab_viewer::stream::{EntryKind, Kind, Mark};
use raftlab_viewer::{BYTES_MAX, page};
use raftlab_workload::operation::{Action, Operation, Outcome};

use super::scene::{Scene, report, sample, us};
use super::{built_in, judge, run};

#[test]
fn a_record_and_its_report_survive_json() {
    let mut run = run(built_in("membership"));
    let before = judge(&run);

    let mut again = Record::new(run.record.setup.clone(), run.record.start_us);
    for entry in run.record.entries() {
        again.add(Entry::from_json(entry.to_json().as_bytes()).unwrap());
    }
    again.sort();
    run.record = again;

    let after = judge(&run);
    assert!(
        before.text() == after.text()
            && before.json() == after.json()
            && before.stream() == after.stream()
    );
}

#[test]
fn a_seed_determines_the_record() {
    let [first, second] = [(); 2].map(|()| run(built_in("truncated")).record);
    assert_eq!(first, second);
}

#[test]
fn leadership_is_measured() {
    let analysis = report(Scene::short().ended()).analysis;
    // n1 led from 0.445 s to 2 s, n2 from 3.2 s to the end at 7 s. n3 was not the leader when it was isolated.
    let outages: Vec<_> = analysis.outages.iter().map(|outage| outage.span).collect();
    assert_eq!(outages, [Span::new(us(2000), us(3200))]);
    let [failover] = &analysis.failovers[..] else {
        panic!("{:?}", analysis.failovers)
    };
    assert_eq!(
        (
            failover.server.as_str(),
            &failover.faults[..],
            failover.took_us()
        ),
        ("n1", &[0][..], 1_200_000)
    );
    assert_eq!(analysis.clients.done, 2800);
}

#[test]
fn a_role_change_without_an_event_is_taken_from_samples() {
    let mut record = Scene::short().ended();
    record
        .monitoring
        .events
        .retain(|line| line.event.server != "n2");
    let last = report(record).analysis.timeline.leaderships.pop().unwrap();
    assert_eq!(
        (last.server.as_str(), last.term, last.span.from_us),
        ("n2", 2, us(3200))
    );
}

/// Returns the roles of a server, each with its term and its start in milliseconds.
fn roles(timeline: &Timeline) -> Vec<(Role, u64, u64)> {
    let role = |interval: &RoleInterval| match interval.state {
        State::Up { role, term } => Some((role, term, (interval.span.from_us - us(0)) / 1000)),
        State::Unheard | State::Down => None,
    };
    timeline.intervals.iter().filter_map(role).collect()
}

#[test]
fn late_events_and_samples_do_not_confuse_the_roles() {
    let mut scene = Scene::short();
    // An event from before n1 was killed, recorded after.
    scene.role(2050, 1, Role::Follower, 1);
    let mut record = scene.ended();
    // The state of n2 just before it became leader, with a slightly later timestamp.
    record
        .monitoring
        .samples
        .push(sample(3210, "n2", Role::Candidate, 2, 3210));
    let silent = [(5300, "n2"), (6300, "n3"), (6350, "n3")];
    record
        .monitoring
        .samples
        .extend(silent.map(|(at_ms, server)| Sample::silent(us(at_ms), server.into())));

    let all = report(record).analysis.timeline.roles;
    assert_eq!(
        roles(&all[0])[2..],
        [
            (Role::Leader, 1, 445),
            (Role::Follower, 1, 4200),
            (Role::Follower, 2, 4600)
        ]
    );
    assert_eq!(
        roles(&all[1])[2..],
        [(Role::Candidate, 2, 3155), (Role::Leader, 2, 3200)]
    );
}

/// Returns the only failover of a run in which n1 leads first, and then `story` happens.
fn failover(story: impl FnOnce(&mut Scene)) -> Failover {
    let mut scene = Scene::new(3, 12);
    scene.elect(400, 1, 1, &[2, 3]);
    scene.members(500, 1, 1, &[], 0);
    story(&mut scene);
    let [failover] = report(scene.ended()).analysis.failovers.try_into().unwrap();
    failover
}

#[test]
fn an_election_is_blamed_only_on_a_fault_that_explains_it() {
    let removed = failover(|scene| {
        scene.fault(1000, "slow-disk n1 2500ms");
        scene.fault(1200, "heal");
        scene.role_because(1500, 1, Role::Follower, 1, RoleReason::Removed);
        scene.elect(2600, 2, 2, &[3]);
    });
    assert!(removed.is_planned && removed.faults.is_empty());

    // The first fault was replaced, and the second one is too weak.
    let slow = failover(|scene| {
        scene.fault(1000, "slow-disk n1 2s");
        scene.fault(3000, "slow-disk n1 150ms");
        scene.fault(8000, "kill n1");
        scene.elect(9500, 2, 2, &[3]);
    });
    assert_eq!(slow.faults, [2]);

    // The leader steps down because of an isolated follower's term.
    let rejoins = failover(|scene| {
        scene.fault(1000, "isolate n3");
        scene.role(2500, 3, Role::Candidate, 2);
        scene.fault(6000, "heal");
        scene.role(6010, 1, Role::Follower, 2);
        scene.elect(7500, 2, 3, &[1, 3]);
    });
    assert_eq!(rejoins.faults, [0]);

    let unexplained = failover(|scene| {
        scene.fault(1000, "slow-disk n3 2500ms");
        scene.elect(3500, 2, 2, &[1, 3]);
    });
    assert!(unexplained.faults.is_empty());
}

#[test]
fn a_failover_begins_when_the_leader_last_worked() {
    for fault in ["kill n1", "partition n1 | n2,n3", "pause n1 3s"] {
        let report = judge(&run(&format!(
            "up 3\nmove-leader n1\nwait 1s\n{fault}\nwait 4s"
        )));
        let failover = report.analysis.failovers.last().unwrap();
        let fault_us = report.record.changes[failover.faults[0]].at_us;
        assert!(
            fault_us.abs_diff(failover.at_us) <= 200_000,
            "{fault}: {failover:?}"
        );
    }
}

/// Without a scenario, a person sends them. Those of a load are too many.
#[test]
fn single_requests_are_part_of_the_story() {
    let mut scene = Scene::short();
    scene.add(700, Fact::Request(String::new(), 2, None));
    for (client, at_ms) in [(1, 600), (2, 700)] {
        let times = (us(at_ms), us(at_ms + 10));
        scene.add(
            at_ms,
            Fact::Operation(Operation::new(
                client,
                "x".into(),
                Action::Put("1".into()),
                times,
                Outcome::Done,
            )),
        );
    }

    let events = report(scene.ended())
        .stream()
        .events
        .into_iter()
        .filter(|event| event.kind == Kind::Client);
    assert_eq!(
        events.map(|event| event.at).collect::<Vec<_>>(),
        [700_000, 710_000]
    );
}

#[test]
fn the_page_has_faults_and_curves_and_heal_ends_no_crash() {
    let mut scene = Scene::short();
    scene.fault(5500, "kill n1");
    let stream = report(scene.ended()).stream();
    let faults: Vec<_> = stream
        .faults
        .iter()
        .map(|fault| {
            (
                fault.from / 1000,
                fault.to.map(|to| to / 1000),
                fault.cut.len(),
            )
        })
        .collect();
    assert_eq!(
        faults,
        [
            (2000, Some(4000), 0),
            (5000, Some(6000), 4),
            (5500, None, 0)
        ]
    );
    assert_eq!(
        stream.curves[0].points[..2],
        [(1_000_000, Some(100.0)), (2_000_000, Some(200.0))]
    );
}

#[test]
fn text_from_a_run_cannot_become_markup() {
    let mut scene = Scene::short();
    scene.fail(6500, 3, ServerFailure::Ended, "</script><b> & \"x\"");
    assert_eq!(
        page(&report(scene.ended()).stream())
            .matches("</script>")
            .count(),
        3
    );
}

#[test]
fn the_command_that_repeats_a_run_is_one_command_with_its_seed() {
    let rerun = |command: &str| {
        Setup {
            command: command.into(),
            seed: 7,
            ..Setup::by_hand(3)
        }
        .rerun()
    };
    assert_eq!(
        rerun("raftlab up --set pre-vote=off"),
        "raftlab up --set pre-vote=off --seed 7"
    );
    assert_eq!(
        rerun("raftlab up\necho evil"),
        "raftlab up echo evil --seed 7"
    );
}

#[test]
fn a_configuration_is_told_once_and_again_after_a_rollback() {
    let mut scene = Scene::new(3, 1);
    let mut lines = Vec::new();
    for since in [1, 12, 1] {
        scene.members(100, 1, 1, &[4], since);
        scene.members(100, 2, 1, &[4], since);
        lines.push(transcript(&scene.record).len());
    }
    assert_eq!(lines, [2, 3, 4]);
}

#[test]
#[ignore = "slow"]
fn the_page_of_half_an_hour_is_small() {
    let mut scene = Scene::new(5, 1800);
    for (term, at_ms) in (1..).zip((1000..1_790_000).step_by(6000)) {
        let leader = term % 5 + 1;
        scene.elect(
            at_ms,
            leader,
            term,
            &(1..=5)
                .filter(|server| *server != leader)
                .collect::<Vec<_>>(),
        );
        scene.fault(at_ms + 4000, &format!("kill n{leader}"));
        scene.fault(at_ms + 5500, &format!("start n{leader}"));
    }
    let report = report(scene.ended());
    assert_eq!(
        report.verdict.verdict,
        Verdict::Passed,
        "{:?}",
        report.verdict
    );
    assert!(page(&report.stream()).len() < BYTES_MAX);
}

/// The events that a report gives to its web page have fields for these three things, so that the page need not parse
/// them out of a text.
#[test]
fn a_page_gets_kinds_of_entries_sections_and_violating_servers_as_values() {
    let events = |scenario| judge(&run(built_in(scenario))).stream().events;

    // Each log entry in the servers' states has its kind.
    let replication = events("replication");
    let entries = replication
        .iter()
        .flat_map(|event| event.after.values())
        .flat_map(|server| &server.log);
    let kinds: Vec<_> = entries
        .map(|entry| (entry.kind, entry.value.as_str()))
        .collect();
    for kind in [
        (EntryKind::NoOp, "no-op"),
        (EntryKind::Session, "session"),
        (EntryKind::Command, "color=blue"),
    ] {
        assert!(kinds.contains(&kind), "{kind:?}");
    }

    // An election names the section of the Raft paper that explains it.
    let election = replication
        .iter()
        .find(|event| event.mark == Some(Mark::Election))
        .unwrap();
    assert_eq!(Vec::from_iter(&election.sections), ["§5.2"]);

    // A violation names the servers that are involved, none of them twice. The stale read in `lease` is the fault of
    // the replaced leader alone, while each violation in `bypassed` is a conflict between two servers.
    for (name, property, server_count) in [
        ("lease", "linearizability", 1),
        ("bypassed", "Leader Completeness", 2),
        ("bypassed", "State Machine Safety", 2),
    ] {
        let mut violations = events(name).into_iter().filter_map(|event| event.violation);
        let servers = violations
            .find(|violation| violation.property == property)
            .unwrap()
            .servers;
        assert!(
            servers.len() == server_count && servers.get(1) != servers.first(),
            "{name}: {servers:?}"
        );
    }
}

#[test]
fn an_outage_is_what_a_client_would_have_seen() {
    for (faults, seconds) in [
        ("wait 1s", 0),
        ("kill n2", 0),
        ("stall-disk n2", 0),
        ("pause n1 8s\npause n2 8s\npause n3 8s", 8),
        ("kill n2\nkill n3", 8),
        ("isolate n2\nisolate n3", 8),
        ("stall-disk n2\nstall-disk n3\nput x 1", 8),
    ] {
        let script =
            format!("up 3 --check-quorum false\nmove-leader n1\nwait 1s\n{faults}\nwait 8s");
        let longest_us = judge(&run(&script)).analysis.longest_outage_us();
        assert!(
            longest_us.abs_diff(seconds * 1_000_000) < 300_000,
            "{faults}: {longest_us}"
        );
    }
}

#[test]
fn servers_that_something_else_has_frozen_are_an_outage() {
    let mut record = Scene::short().ended();
    let frozen = Span::new(us(4001), us(6999));
    record
        .monitoring
        .samples
        .retain(|sample| !frozen.covers(sample.at_us));
    assert_eq!(report(record).analysis.longest_outage_us(), 3_000_000);
}

#[test]
fn a_leader_that_commits_nothing_does_not_count_as_working() {
    let mut record = Scene::short().ended();
    for sample in &mut record.monitoring.samples {
        if sample.at_us > us(4000) {
            sample.commit = Some(1000);
            sample.last = Some(1001);
        }
    }
    assert!(report(record).analysis.longest_outage_us() > 2_000_000);
}

#[test]
fn a_leader_without_contact_is_not_the_same_leader() {
    let script =
        "up 3\nmove-leader n1\npause n1 8s\npause n2 8s\npause n3 8s\nexpect same leader for 5s";
    assert_eq!(judge(&run(script)).verdict.verdict, Verdict::Unexpected);
}

#[test]
fn a_long_value_is_abridged_in_the_history_and_still_checked() {
    let report = judge(&run("up 3\nload 2 clients values 30KB rate 50\nwait 1s"));
    assert_eq!(report.verdict.verdict, Verdict::Passed);
    let sizes = report
        .record
        .history
        .iter()
        .map(|operation| operation.action.value_bytes());
    assert!((1..300).contains(&sizes.max().unwrap()));
}

#[test]
fn a_session_is_repeated_with_its_leaders_and_only_what_took_effect() {
    let mut scene = Scene::short();
    scene.change(6100, 4, ChangeKind::Joining);
    let lines = report(scene.ended()).repetition();
    Scenario::parse("repeated", &lines.join("\n")).unwrap();

    let commands: Vec<_> = lines[3..]
        .iter()
        .filter(|line| !line.starts_with("wait"))
        .collect();
    let expected = [
        "move-leader n1",
        "try kill n1",
        "move-leader n2",
        "try start n1",
        "try isolate n3",
        "try heal",
        "try propose add n4",
        "down",
    ];
    assert_eq!(commands, expected);
}

#[test]
fn a_fault_ends_when_its_server_reports_a_heal() {
    let mut scene = Scene::short();
    scene.fault(6100, "stall-disk n3");
    scene.event(
        6500,
        3,
        2,
        EventKind::Fault {
            request: ChaosRequest::Heal,
        },
    );
    let windows = report(scene.ended()).analysis.fault_windows;
    assert_eq!(windows.last().unwrap().span, Span::new(us(6100), us(6500)));
}
