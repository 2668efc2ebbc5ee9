//! Missing and damaged input files, and the files that a report writes.

use std::fs;
use std::path::Path;

use raftlab_lab::report::{self, SCHEMA};
use raftlab_lab::run::roles::timelines;
use raftlab_observe::roles::leaderships;
use raftlab_viewer::BYTES_MAX;
use raftlab_viewer::Verdict;
use raftlab_viewer::stream::{Kind, Mark};

use super::runs::{half_an_hour, minute, short};
use super::scene::{START_US, Scene, lines, us};
use super::{json, judgements, read, reason, report, stream};

/// Files that a report writes.
const REPORT_FILES: [&str; 4] = ["index.html", "report.json", "verdict.txt", "evidence.txt"];

#[test]
fn a_missing_file_is_an_error() {
    for name in ["run.json", "faults.jsonl", "events.jsonl", "samples.jsonl", "load.jsonl", "history.jsonl"] {
        let dir = short().write(&format!("missing-{name}"));
        fs::remove_file(dir.join(name)).expect("the file exists");
        let verdict = report(&dir);
        assert_eq!((verdict.verdict, verdict.exit), (Verdict::Error, 65), "{name}: {}", verdict.says);
        assert!(reason(&verdict, "files").says.starts_with(&format!("{name}: missing")), "{}", verdict.says);
        assert!(
            read(&dir, "index.html").contains(&format!("{name}: missing")),
            "the page does not report {name}"
        );
        assert!(read(&dir, "verdict.txt").starts_with("ERROR  files: "));
    }
    let dir = short().write("missing-journals");
    fs::remove_dir_all(dir.join("journals")).expect("the file exists");
    assert_eq!(reason(&report(&dir), "files").says, "journals: missing");
    fs::create_dir(dir.join("journals")).expect("a directory can be made");
    assert_eq!(reason(&report(&dir), "files").says, "journals: contains no journal");
    fs::write(dir.join("journals/n1-1.journal"), "").expect("a file can be written");
    assert_eq!(reason(&report(&dir), "files").says, "journals: n1-1.journal is empty");
}

#[test]
fn missing_files_without_influence_on_the_verdict_are_only_reported() {
    let dir = short().write("missing-metrics");
    fs::remove_file(dir.join("metrics.prom")).expect("the file exists");
    let verdict = report(&dir);
    assert_eq!(verdict.verdict, Verdict::Verified, "{}", verdict.says);
    let page = read(&dir, "index.html");
    assert!(page.contains("metrics.prom: missing"));
}

#[test]
fn errors_name_file_and_number_of_a_damaged_line() {
    for name in ["faults.jsonl", "events.jsonl", "samples.jsonl", "load.jsonl", "history.jsonl"] {
        let dir = short().write(&format!("cut-{name}"));
        let text = read(&dir, name);
        let lines = text.lines().count();
        fs::write(dir.join(name), &text[..text.len() - 9]).expect("a file can be written");
        let says = reason(&report(&dir), "files").says.clone();
        assert_eq!(says, format!("{name}:{lines}: truncated: the line is incomplete"));
        // Without its line break, a line may be truncated even if it is valid JSON.
        fs::write(dir.join(name), text.trim_end()).expect("a file can be written");
        let says = reason(&report(&dir), "files").says.clone();
        assert_eq!(says, format!("{name}:{lines}: truncated: the line has no line break"));
        let broken = text.replacen('{', "[", 1);
        fs::write(dir.join(name), broken).expect("a file can be written");
        let verdict = report(&dir);
        assert!(reason(&verdict, "files").says.starts_with(&format!("{name}:1: ")), "{}", verdict.says);
        assert_eq!(verdict.exit, 65);
    }
}

#[test]
fn valid_json_with_wrong_fields_is_an_error() {
    for (name, line, expected) in [
        (
            "samples.jsonl",
            r#"{"at_us":1,"server":"n1","reachable":true}"#,
            "a reachable server must have `role`",
        ),
        (
            "samples.jsonl",
            r#"{"at_us":1,"server":"n1","reachable":true,"role":"king","term":1}"#,
            "unknown variant `king`",
        ),
        (
            "events.jsonl",
            r#"{"at_us":1,"unix_us":1,"server":"n1","term":1,"kind":"role","from":"leader","to":"king","reason":"votes"}"#,
            "unknown variant `king`",
        ),
        (
            "events.jsonl",
            r#"{"at_us":1,"server":"n1","term":1,"kind":"role","from":"candidate","to":"leader","reason":"votes"}"#,
            "missing field `unix_us`",
        ),
        ("load.jsonl", r#"{"at_us":1,"done":1,"failed":0}"#, "missing field `unknown`"),
    ] {
        let dir = short().write("nonsense");
        let text = read(&dir, name);
        fs::write(dir.join(name), format!("{line}\n{text}")).expect("a file can be written");
        let found = reason(&report(&dir), "files").says.clone();
        assert!(found.starts_with(&format!("{name}:1: ")) && found.contains(expected), "{found}");
    }
}

#[test]
fn many_broken_lines_are_counted() {
    let dir = short().write("many-broken");
    fs::write(dir.join("load.jsonl"), "?\n".repeat(40)).expect("a file can be written");
    let verdict = report(&dir);
    let says = &reason(&verdict, "files").says;
    assert!(says.starts_with("load.jsonl:1: ") && says.ends_with("(and 39 more)"), "{says}");
}

#[test]
fn a_missing_directory_is_an_error() {
    let failure = report::write(Path::new("there/is/none"), &judgements()).unwrap_err();
    assert_eq!(failure.exit, 65);
    assert!(failure.message.starts_with("there/is/none: not a directory"), "{failure}");
}

#[test]
fn two_reports_of_one_run_are_identical() {
    let dir = minute().write("twice");
    report(&dir);
    let first: Vec<Vec<u8>> = REPORT_FILES.iter().map(|name| fs::read(dir.join(name)).expect(name)).collect();
    for name in REPORT_FILES {
        fs::remove_file(dir.join(name)).expect("the report wrote the file");
    }
    report(&dir);
    for (name, first) in REPORT_FILES.iter().zip(first) {
        assert!(fs::read(dir.join(name)).expect(name) == first, "{name} differs");
    }
}

#[test]
fn a_role_change_without_an_event_is_taken_from_samples() {
    let dir = short().write("without-events");
    let events = read(&dir, "events.jsonl");
    let kept = lines(events.lines().filter(|line| !line.contains("\"n2\"")));
    fs::write(dir.join("events.jsonl"), kept).expect("a file can be written");
    let run = raftlab_lab::run::read::read(&dir).expect("a run");
    let last = leaderships(&timelines(&run)).pop().expect("a leader");
    assert_eq!((last.server.as_str(), last.term, last.span.from_us), ("n2", 2, START_US + 3_200_000));
}

#[test]
fn the_json_contains_all_results() {
    let dir = short().write("json");
    report(&dir);
    let document = json(&read(&dir, "report.json"));
    assert_eq!(document["schema"], SCHEMA);
    assert_eq!((document["verdict"].as_str(), document["exit"].as_u64()), (Some("VERIFIED"), Some(0)));
    assert_eq!((document["on"].as_str(), document["seed"].as_u64()), (Some("udp"), Some(7)));
    let faults = document["faults"].as_array().expect("a list");
    let fired: Vec<_> =
        faults.iter().map(|fault| (fault["name"].as_str().unwrap_or(""), fault["fired"].as_u64())).collect();
    assert_eq!(fired, [("kill n1 (kill)", Some(1)), ("isolate n3 (link_cut)", Some(42))]);
    let failovers = document["failovers"].as_array().expect("a list");
    assert_eq!(failovers.len(), 1, "n3 was not the leader when it was isolated");
    let failover = &failovers[0];
    assert_eq!((failover["server"].as_str(), failover["next_leader"].as_str()), (Some("n1"), Some("n2")));
    assert_eq!(
        (failover["took_ms"].as_f64(), failover["election_timeouts"].as_f64()),
        (Some(1200.0), Some(1.2))
    );
    let servers = document["servers"].as_array().expect("a list");
    assert_eq!(servers[0]["restarts"], 1);
    assert_eq!(servers[0]["terms_led"], serde_json::json!([1]));
    // n1 led from 0.445 s to 2 s, n2 from 3.2 s to the end at 7 s.
    assert_eq!(document["leadership"]["led_seconds"], 5.355);
    assert_eq!(document["leadership"]["longest_without_seconds"], 1.2);
    assert!(
        document["expectations"]
            .as_array()
            .is_some_and(|all| all.iter().all(|expectation| expectation["holds"] == true))
    );
    let done = document["clients"]["done"].as_u64().expect("a number");
    let lines: u64 =
        read(&dir, "load.jsonl").lines().map(|line| json(line)["done"].as_u64().expect("a number")).sum();
    assert_eq!(done, lines);
}

#[test]
fn all_failovers_of_a_minute_are_reported() {
    let dir = minute().write("minute");
    let verdict = report(&dir);
    assert_eq!(verdict.verdict, Verdict::Verified, "{}", verdict.says);
    let document = json(&read(&dir, "report.json"));
    let failovers = document["failovers"].as_array().expect("a list");
    let found: Vec<String> = failovers
        .iter()
        .map(|failover| {
            format!(
                "{} {} {} {}",
                failover["fault"], failover["server"], failover["next_leader"], failover["took_ms"]
            )
        })
        .collect();
    assert_eq!(
        found,
        [r#""kill" "n1" "n2" 1355.0"#, r#""link" "n2" "n3" 2945.0"#, r#""pause" "n3" "n1" 1425.0"#,]
    );
    let configurations = document["configurations"].as_array().expect("a list");
    let members: Vec<_> =
        configurations.iter().map(|configuration| configuration["members"].as_str().unwrap_or("")).collect();
    assert_eq!(members, ["{n1 n2 n3}", "{n1 n2 n3 | n4}", "{n1 n2 n3 n4}"]);
    let page = read(&dir, "index.html");
    assert!(page.len() < BYTES_MAX, "{}", page.len());
    for expected in [
        "n1 led term 1; n2 leads term 2 after 1.35 s",
        "n3 stayed leader in term 4",
        "{n1 n2 n3 | n4} since 131072, at 46.56 s",
        "ends `partition n2 | n1,n3` after 7.00 s",
    ] {
        assert!(page.contains(expected), "{expected}");
    }
}

/// Returns the causes of all changes of leader.
fn causes(scene: &Scene, name: &str) -> Vec<String> {
    let dir = scene.write(name);
    report(&dir);
    let evidence = read(&dir, "evidence.txt");
    let changes = evidence.lines().filter_map(|line| line.split_once("loses leadership of term "));
    changes.map(|(_, cause)| cause.split(';').next().unwrap_or_default().to_string()).collect()
}

#[test]
fn an_election_is_blamed_only_on_a_fault_that_explains_it() {
    let led = || {
        let mut scene = Scene::new(&["n1", "n2", "n3"], 12);
        scene.elect(400, "n1", 1, &["n2", "n3"]);
        scene
    };
    let mut removed = led();
    removed.fault(1000, "disk", Some("n1"), "slow-disk n1 2500ms");
    removed.fault(1200, "heal", None, "heal");
    let removal =
        serde_json::json!({"kind": "role", "from": "leader", "to": "follower", "reason": "removed"});
    removed.event(1500, "n1", 1, removal);
    removed.elect(2600, "n2", 2, &["n3"]);
    assert_eq!(causes(&removed, "removed"), ["1: its removal is committed (dissertation 4.2.2)"]);

    // The first fault was replaced, and the second one is too weak.
    let mut slow = led();
    slow.fault(1000, "disk", Some("n1"), "slow-disk n1 2s");
    slow.fault(3000, "disk", Some("n1"), "slow-disk n1 150ms");
    slow.fault(8000, "kill", Some("n1"), "kill n1");
    slow.elect(9500, "n2", 2, &["n3"]);
    assert_eq!(causes(&slow, "slow"), ["1: `kill n1`"]);

    // The leader steps down because of an isolated follower's term.
    let mut rejoins = led();
    rejoins.fault(1000, "link", Some("n3"), "isolate n3");
    rejoins.role(2500, "n3", "candidate", 2);
    rejoins.fault(6000, "heal", None, "heal");
    rejoins.event(6010, "n1", 2, serde_json::json!({"kind": "role", "from": "leader", "to": "follower", "reason": {"newer-term": [3, 2]}}));
    rejoins.elect(7500, "n2", 3, &["n1", "n3"]);
    assert_eq!(causes(&rejoins, "rejoins"), ["1: n3 is in term 2 (§5.1), after `isolate n3`"]);

    let mut unexplained = led();
    unexplained.fault(1000, "disk", Some("n3"), "slow-disk n3 2500ms");
    unexplained.elect(3500, "n2", 2, &["n1", "n3"]);
    assert_eq!(causes(&unexplained, "unexplained"), ["1: n2 hears from no leader (§5.2)"]);
}

/// A leader with a slow disk can lead for a long time.
#[test]
fn a_failover_begins_when_the_leader_steps_down() {
    let mut scene = Scene::new(&["n1", "n2", "n3"], 12);
    scene.elect(400, "n1", 1, &["n2", "n3"]);
    scene.fault(1000, "disk", Some("n1"), "slow-disk n1 2500ms");
    scene.role(8000, "n1", "follower", 1);
    scene.elect(9455, "n2", 2, &["n1", "n3"]);
    let dir = scene.write("steps-down");
    report(&dir);
    let failover = &json(&read(&dir, "report.json"))["failovers"][0];
    assert_eq!(failover["cause"], "`slow-disk n1 2500ms`");
    assert_eq!((failover["at_seconds"].as_f64(), failover["took_ms"].as_f64()), (Some(8.0), Some(1500.0)));
    let story = stream(&dir);
    let fault = story.events.iter().find(|event| event.mark == Some(Mark::Fault)).expect("an event");
    assert_eq!(fault.because, ["n1 led term 1; n2 leads term 2 after 8.50 s"]);
}

/// Without a scenario, a person sends them. Those of a load are too many.
#[test]
fn single_requests_are_part_of_the_story() {
    let dir = short().write("requests");
    let put = |client, key, at_ms| {
        let (start, end) = (us(at_ms), us(at_ms + 10));
        format!(
            r#"{{"client":{client},"key":"{key}","op":"put","argument":"hello","start_us":{start},"end_us":{end},"outcome":"done"}}"#
        )
    };
    let (head, end) = (r#"{"schema":"raftlab-history/1"}"#.to_string(), r#"{"operations":2}"#.to_string());
    let history = [head, put(1, "load/3", 600), put(2, "greeting", 700), end];
    fs::write(dir.join("history.jsonl"), lines(history)).expect("a file can be written");
    report(&dir);
    let story = stream(&dir);
    let requests = story.events.iter().filter(|event| event.kind == Kind::Client);
    let requests: Vec<_> = requests.map(|event| event.label.as_str()).collect();
    assert_eq!(requests, ["client: write greeting = hello", "client: write greeting = hello: done"]);
}

#[test]
fn heal_ends_no_crash() {
    let mut scene = short();
    scene.fault(5500, "kill", Some("n1"), "kill n1");
    scene.fault(6000, "start", Some("n1"), "start n1");
    let dir = scene.write("heals");
    report(&dir);
    let story = stream(&dir);
    let heal = story.events.iter().find(|event| event.label == "heal").expect("an event");
    assert_eq!(heal.because, ["ends `isolate n3` after 1.00 s"]);
}

#[test]
fn the_seed_is_not_passed_to_the_servers() {
    let dir = short().write("server-flags");
    let text = read(&dir, "run.json").replace("lab up --nodes 3", "lab up -- --pre-vote=false");
    fs::write(dir.join("run.json"), text).expect("a file can be written");
    report(&dir);
    assert_eq!(json(&read(&dir, "report.json"))["rerun"][0], "lab up --seed 7 -- --pre-vote=false");
}

#[test]
fn a_line_break_in_the_command_line_does_not_add_a_command() {
    let dir = short().write("script-lines");
    let text = read(&dir, "run.json").replace("lab up --nodes 3", "lab up --nodes 3\\necho evil");
    fs::write(dir.join("run.json"), text).expect("a file can be written");
    report(&dir);
    assert_eq!(json(&read(&dir, "report.json"))["rerun"][0], "lab up --nodes 3 echo evil --seed 7");
}

#[test]
fn the_page_of_half_an_hour_is_small() {
    let dir = half_an_hour().write("half-an-hour");
    let verdict = report(&dir);
    assert_eq!(verdict.verdict, Verdict::Verified, "{}", verdict.says);
    let page = read(&dir, "index.html");
    assert!(page.len() < BYTES_MAX, "{}", page.len());
}
