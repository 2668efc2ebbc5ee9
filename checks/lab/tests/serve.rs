//! The server of the web lab. `checks/lab/browser` tests its pages.

use raftlab_checker::gallery;
use raftlab_lab::scenario::{Command, Scenario};
use raftlab_lab::serve::catalogue::catalogue;
use raftlab_lab::serve::search::{counterexample, follow, from};
use raftlab_lab::serve::session::{Purpose, play};

/// The web lab reduces the load of its stories. Their expectations must still hold.
#[test]
fn a_story_plays_to_its_end() {
    let catalogue = serde_json::to_value(catalogue("no runs".as_ref())).expect("plain data");
    for story in catalogue["stories"].as_array().expect("stories") {
        let (name, text) = (&story["name"], story["scenario"].as_str().expect("a scenario"));
        // This line is reached only if the last expectation holds.
        let text = text.replace("\ndown", "\nwait 1ms");
        let scenario = Scenario::parse("story", &text).expect("a valid scenario");
        let steps = scenario.steps.iter().filter(|step| step.command != Command::Down).count();
        let session = play(&scenario.to_string(), Purpose::Stage).expect("it can be played");
        assert_eq!(session.lines.len(), steps, "{name} ends after {:?}", session.lines.last());
    }
}

#[test]
fn every_rule_has_a_line_of_code() {
    let catalogue = serde_json::to_value(catalogue("no runs".as_ref())).expect("plain data");
    for rule in catalogue["counterexamples"].as_array().expect("rules") {
        assert!(rule["code"]["line"].is_u64(), "{}", rule["name"]);
    }
}

/// The stage leaves out heartbeats under load, so it cannot work out when a timer was started.
#[test]
fn an_election_under_load_says_how_long_the_timer_ran() {
    let text = "up 3\nload 1 clients rate 20\nwait 5s\nkill leader\nwait 3s\n";
    let events = play(text, Purpose::Stage).expect("it can be played").stream.events;
    let timeout = events.iter().filter(|event| event.at > 5_000_000).find_map(|event| event.timeout);
    assert!(matches!(timeout, Some(1_000_000..=2_000_000)), "{timeout:?}");
}

/// The servers of a running cluster are not interchangeable: the execution must be possible from the cluster on the stage,
/// whichever server leads it. It is found there, and not only in a new cluster.
#[test]
fn a_running_cluster_breaks_without_a_rule() {
    let one_vote = ("one-vote-per-term", "Election Safety");
    let stale_read = ("read-confirms-leadership", "Linearizability of reads");
    // Without the newest entry, n2 cannot win an election. So the leader must campaign again, two terms later.
    let lagging = "isolate n2\nput x 1 as w1\nwait 100ms\n";
    // The indexes are higher than in any new cluster.
    let writes: Vec<_> = (1..=8).map(|at| format!("put x {at} as w{at}\nwait 50ms\n")).collect();
    let writes = writes.concat();
    for ((rule, property), leader, rest) in [
        (one_vote, "n1", "wait 1s\n"),
        (one_vote, "n3", "wait 1s\n"),
        (("majority-elects", "Election Safety"), "n2", "wait 1s\n"),
        (("truncate-only-on-conflict", "committed on a quorum"), "n3", "wait 1s\n"),
        (stale_read, "n2", "wait 1s\n"),
        (("persist-vote", "Election Safety"), "n2", "wait 1s\n"),
        (one_vote, "n1", lagging),
        (stale_read, "n1", &*writes),
    ] {
        let scenario = format!("up 3 --without {rule}\nmove-leader {leader}\n{rest}");
        let text = from(&scenario, rule).expect("the scenario can be played").text;
        assert!(text.starts_with(&format!("“{property}” is violated after")), "{scenario}{text}");
    }
}

#[test]
fn a_running_cluster_breaks_without_a_rule_for_client_sessions() {
    for rule in gallery::all().filter(|rule| rule.bounds.max_resends > 0) {
        // With snapshots, a search of three servers reaches the web lab's memory limit.
        let servers = if rule.bounds.max_compactions > 0 { 1 } else { 3 };
        let text = from(&format!("up {servers}\nput x 1 as w1\nwait 1s\n"), rule.name).expect(rule.name).text;
        assert!(text.starts_with(&format!("“{}” is violated after", rule.property)), "{}: {text}", rule.name);
        assert!(!text.ends_with(" 0 steps"), "{}: the cluster was correct until the search began", rule.name);
    }
}

/// Read in the model's format, a real snapshot would look like a damaged log.
#[test]
fn a_snapshot_on_the_stage_is_no_violation() {
    let scenario = "up 3 --snapshot-count 5\nload 1 clients rate 20\nwait 1s\nstop-load\nwait 1s\n";
    for rule in ["majority-commits", "chunks-in-order"] {
        let start = serde_json::to_value(follow(scenario, rule, "/0").expect(rule)).expect("plain data");
        assert!(start["stream"]["verdict"].is_null(), "{rule}: {}", start["stream"]["verdict"]);
    }
}

#[test]
fn a_cluster_without_a_leader_can_be_watched() {
    let scenario = "up 3 --without pre-vote-promises-nothing\nwait 1s\n";
    let session = play(scenario, Purpose::Stage).expect("the scenario can be played");
    assert_eq!(session.lines.len(), 2);
}

/// Its readers have neither the directory of the run nor the file of the scenario.
#[test]
fn a_shared_page_contains_the_scenario_and_no_path() {
    let session = play("up 3\nput x 1 as w1\nwait 100ms\n", Purpose::Report).expect("it can be played");
    let details = &session.stream.details;
    let repeat = details.iter().find(|detail| detail.title == "Repeat it").expect("how to repeat it");
    assert!(repeat.lines.contains(&"put x 1 as w1".to_string()), "{repeat:?}");
    let dir = std::env::temp_dir().display().to_string();
    let lines = details.iter().flat_map(|detail| &detail.lines);
    assert_eq!(lines.filter(|line| line.contains(&dir)).count(), 0, "{details:?}");
}

#[test]
fn a_server_forgets_its_vote_without_a_rule_of_the_host() {
    for (flags, vote) in [("", Some("n1")), ("--without persist-vote", None)] {
        let scenario = format!("up 3 {flags}\nmove-leader n1\nwait 1s\nkill n3\nstart n3\nwait 1ms\n");
        let events = play(&scenario, Purpose::Stage).expect("it can be played").stream.events;
        let state = events.iter().rev().find_map(|event| event.after.get("n3")).expect("n3 restarts");
        assert_eq!(state.vote.as_deref(), vote, "{scenario}");
    }
}

#[test]
fn a_long_session_shows_its_latest_heartbeats() {
    let session = play("up 3\nwait 60s\n", Purpose::Stage).expect("it can be played");
    let events =
        session.stream.events.iter().filter(|event| event.sent.iter().any(|own| own.label == "heartbeat"));
    let seconds: Vec<_> = events.map(|event| event.at / 1_000_000).collect();
    assert!(seconds.contains(&60) && !seconds.contains(&30), "{seconds:?}");
}

/// Votes wait for the disk, so the step that sends them changes no role.
#[test]
fn an_outage_under_load_shows_votes_and_no_latency() {
    let scenario = "up 3\nload 8 clients rate 400\nwait 2s\nkill follower\nkill leader\nwait 3s\n";
    let stream = play(scenario, Purpose::Stage).expect("it can be played").stream;
    assert!(!stream.notes.is_empty(), "only key steps are shown");
    assert!(stream.events.iter().flat_map(|event| &event.sent).any(|own| own.kind == "VoteReply"));
    let median = stream.curves.iter().find(|curve| curve.name == "median").expect("a curve");
    assert!(median.points.iter().any(|(_, ms)| ms.is_none()), "{median:?}");
}

#[test]
fn a_failed_expectation_is_the_last_line_of_a_session() {
    let session =
        play("up 3\nexpect no leader within 1s\nwait 1s\n", Purpose::Stage).expect("it can be played");
    assert_eq!(session.lines.last().map(|last| (last.line, last.until)), Some((2, session.end)));
}

#[test]
fn every_counterexample_opens() {
    for name in gallery::all().map(|own| own.name) {
        let text = counterexample(name).expect(name).text;
        assert!(text.contains("is violated after"), "{name}: {text}");
    }
}
