//! Sessions in the simulator.

use std::time::Duration;

use raftlab_course::catalogue::{BuiltInScenario, catalogue};
use raftlab_course::{Cancel, session};
use raftlab_runner::{Report, Setup, Verdict, simulate};
use raftlab_scenario::Scenario;
use raftlab_scenario::plan::Plan;

use crate::{events, play, verdict};

/// The course reduces the load of its built-in scenarios. Their expectations must still hold.
#[test]
fn a_built_in_scenario_plays_to_its_end() {
    for BuiltInScenario { name, scenario, .. } in catalogue().stories {
        // This line is reached only if the last expectation holds.
        let text = scenario.replace("\ndown", "\nwait 1ms");
        let steps = Scenario::parse(name, &text).expect(name).statements;
        let lines = play(&text).lines;
        assert_eq!(
            lines.len(),
            steps.len(),
            "{name} ends after {:?}",
            lines.last()
        );
    }
}

#[test]
fn every_rule_has_a_line_of_code() {
    let rules = catalogue().rules;
    for rule in raftlab_core::Rule::ALL {
        let name = rule.name();
        assert!(rules.iter().any(|listed| listed.name == name), "{name}");
    }
    for rule in rules {
        let code = rule.code.as_ref().expect(rule.name);
        // The lines of rules are looked up, and have numbers. Those of host bugs are quoted.
        if !code.place.contains(':') {
            let source = std::fs::read_to_string(format!("../../{}", code.place)).unwrap();
            assert!(source.contains(&code.text), "{}: {code:?}", rule.name);
        }
    }
}

#[test]
fn a_failure_of_random_repeats_exactly() {
    let failure = |seed| {
        let mut plan = Plan::simulated(seed, Duration::from_secs(20));
        plan.flags += " --without majority-commits";
        let run = simulate(Setup::new(Scenario::parse("random", &plan.text()).unwrap())).unwrap();
        let report = Report::new(run.record, &run.journals);
        (report.verdict.verdict == Verdict::Violated).then(|| (plan.text(), report.stream()))
    };
    // Seed 1 is the default.
    let (text, expected) = (2..50).find_map(failure).expect("a failure");

    let report = session::report(&text, &Cancel::default()).expect("it can be played");
    assert_eq!(report.events, expected.events);

    // The stage has other events than the report, but the same violation at the same time.
    let on_stage = play(&text);
    assert_eq!(verdict(&on_stage), Some(Verdict::Violated));
    let [shown, expected] = [on_stage.observed.stream.events, expected.events].map(|events| {
        events
            .into_iter()
            .find_map(|event| Some((event.at, event.violation?)))
            .expect("a violation")
    });
    assert_eq!(shown, expected);
}

#[test]
fn a_request_has_no_answer_before_the_end_of_a_session() {
    let answers = |rest| {
        events(&format!("up 3\nmove-leader n1\nput x 1 to n1\n{rest}"))
            .into_iter()
            .filter_map(|event| Some(event.request?.is_done))
            .collect::<Vec<_>>()
    };
    assert_eq!(answers(""), [false]);
    assert_eq!(answers("wait 1s"), [false, true]);
}

#[test]
fn a_request_names_only_its_own_server() {
    let events = events("up 3\nput x 1 to n1\nget x\n");
    let servers: Vec<_> = events
        .into_iter()
        .filter_map(|event| Some(event.request?.server))
        .collect();
    assert_eq!(servers, [Some("n1".into()), None]);
}

#[test]
fn a_mistake_is_refused_with_its_line() {
    for text in ["up 3\nwait 1s\nkil n1", "up 3\nkill n1\nkill n1"] {
        let refused = session::play(text, &Cancel::default()).expect_err(text);
        assert_eq!(refused.line, Some(3));
    }
}

/// The stage leaves out heartbeats under load, so it cannot work out when a timer was started.
#[test]
fn an_election_under_load_says_how_long_the_timer_ran() {
    let text = "up 3\nload 1 clients rate 20\nwait 5s\nkill leader\nwait 3s\n";
    let events = events(text);
    let timeout = events
        .iter()
        .filter(|event| event.at > 5_000_000)
        .find_map(|event| event.timeout);
    assert!(
        matches!(timeout, Some(1_000_000..=2_000_000)),
        "{timeout:?}"
    );
}

#[test]
fn a_cluster_without_a_leader_can_be_watched() {
    let scenario = "up 3 --without pre-vote-promises-nothing\nwait 1s\n";
    let session = play(scenario);
    assert_eq!(session.lines.len(), 2);
}

/// Its readers have neither the directory of the run nor the file of the scenario.
#[test]
fn a_shared_page_contains_the_scenario_and_no_path() {
    let text = "up 3\nput x 1 as w1\nwait 100ms\n";
    let details = session::report(text, &Cancel::default())
        .expect("it can be played")
        .details;
    assert!(
        details
            .iter()
            .any(|detail| detail.lines.iter().eq(text.lines())),
        "{details:?}"
    );

    let dir = std::env::temp_dir().display().to_string();
    let lines = details.iter().flat_map(|detail| &detail.lines);
    assert_eq!(
        lines.filter(|line| line.contains(&dir)).count(),
        0,
        "{details:?}"
    );
}

#[test]
fn a_server_forgets_its_vote_without_a_rule_of_the_host() {
    for (flags, vote) in [("", Some("n1")), ("--without persist-vote", None)] {
        let scenario =
            format!("up 3 {flags}\nmove-leader n1\nwait 1s\nkill n3\nstart n3\nwait 1ms\n");
        let events = events(&scenario);
        let state = events
            .iter()
            .rev()
            .find_map(|event| event.after.get("n3"))
            .expect("n3 restarts");
        assert_eq!(state.vote.as_deref(), vote, "{scenario}");
    }
}

#[test]
fn a_long_session_shows_its_latest_heartbeats() {
    let session = play("up 3\nwait 60s\n");
    let events = session
        .observed
        .stream
        .events
        .iter()
        .filter(|event| event.sent.iter().any(|message| message.is_heartbeat));
    let seconds: Vec<_> = events.map(|event| event.at / 1_000_000).collect();
    assert!(
        seconds.contains(&60) && !seconds.contains(&30),
        "{seconds:?}"
    );
}

/// Votes wait for the disk, so the step that sends them changes no role.
#[test]
fn an_outage_under_load_shows_votes_and_no_latency() {
    let scenario = "up 3\nload 8 clients rate 400\nwait 2s\nkill follower\nkill leader\nwait 3s\n";
    let stream = play(scenario).observed.stream;
    assert!(!stream.notes.is_empty(), "only key steps are shown");
    let mut messages = stream.events.iter().flat_map(|event| &event.sent);
    assert!(messages.any(|message| message.kind == "VoteReply"));

    let median = stream
        .curves
        .iter()
        .find(|curve| curve.name == "median")
        .expect("a curve");
    assert!(
        median.points.iter().any(|(_, ms)| ms.is_none()),
        "{median:?}"
    );
}

#[test]
fn a_failed_expectation_is_the_last_line_of_a_session() {
    let session = play("up 3\nexpect no leader within 1s\nwait 1s\n");
    let last = session.lines.last().expect("a line");
    assert_eq!(last.statement.line, 2);
    assert_eq!(last.span.until_us, session.end);
}

/// Heartbeats are equal, so their content does not tell which one has arrived.
#[test]
fn no_message_is_shown_to_cross_a_partition() {
    let stream = play("up 3\nmove-leader n1\nisolate n3\nwait 800ms\nheal\nwait 1s")
        .observed
        .stream;
    for event in &stream.events {
        let sent = stream.events.iter().find(|sent| {
            sent.sent
                .iter()
                .any(|message| Some(message.id) == event.delivered)
        });
        assert!(
            sent.is_none_or(|sent| event.at - sent.at < 10_000),
            "{event:?}"
        );
    }
}
