//! The roles of the servers over time, and the page of a report.

use std::fs;

use raftlab_lab::run::roles::timelines;
use raftlab_observe::Role;
use raftlab_observe::roles::{RoleInterval, State, Timeline};

use super::runs::short;
use super::scene::us;
use super::{read, report, stream};

/// Returns the roles of a server, each with its term and its start in milliseconds.
fn roles(timeline: &Timeline) -> Vec<(Role, u64, u64)> {
    let role = |own: &RoleInterval| match own.state {
        State::Up { role, term } => Some((role, term, (own.span.from_us - us(0)) / 1000)),
        State::Unheard | State::Down => None,
    };
    timeline.intervals.iter().filter_map(role).collect()
}

#[test]
fn late_events_and_samples_do_not_confuse_the_roles() {
    let mut scene = short();
    // An event from before n1 was killed, recorded after.
    scene.event(
        2050,
        "n1",
        1,
        serde_json::json!({"kind": "role", "from": "leader", "to": "follower", "reason": "no-majority"}),
    );
    let dir = scene.write("late");
    let sample = |at_ms, server: &str, rest: &str| {
        format!("{{\"at_us\":{},\"server\":\"{server}\",{rest}}}\n", us(at_ms))
    };
    let samples = read(&dir, "samples.jsonl")
        // The state of n2 just before it became leader, with a slightly later timestamp.
        + &sample(3210, "n2", r#""reachable":true,"role":"candidate","term":2,"commit":1"#)
        // n2 misses one scrape, and n3 misses two.
        + &sample(5300, "n2", r#""reachable":false"#)
        + &sample(6300, "n3", r#""reachable":false"#)
        + &sample(6350, "n3", r#""reachable":false"#);
    fs::write(dir.join("samples.jsonl"), samples).expect("a file can be written");
    let all = timelines(&raftlab_lab::run::read::read(&dir).expect("a run"));
    assert_eq!(
        roles(&all[0])[2..],
        [(Role::Leader, 1, 445), (Role::Follower, 1, 4200), (Role::Follower, 2, 4600)]
    );
    assert_eq!(roles(&all[1])[2..], [(Role::Candidate, 2, 3155), (Role::Leader, 2, 3200)]);
    let silences: Vec<_> = all.iter().flat_map(|own| &own.silences).map(|span| span.from_us).collect();
    assert_eq!(silences, [us(6300)], "one missed sample is not an outage, two are");
}

#[test]
fn the_page_has_faults_measurements_and_checks() {
    let dir = short().write("page");
    report(&dir);
    let stream = stream(&dir);
    let faults: Vec<_> = stream
        .faults
        .iter()
        .map(|fault| (fault.text.as_str(), fault.from, fault.to, fault.cut.len()))
        .collect();
    let second = 1_000_000;
    assert_eq!(
        faults,
        [("kill n1", 2 * second, Some(4 * second), 0), ("isolate n3", 5 * second, Some(6 * second), 4)]
    );
    let done = stream.curves.iter().find(|curve| curve.name == "done").expect("a curve");
    let load: Vec<_> =
        read(&dir, "load.jsonl").lines().map(|line| super::json(line)["done"].as_f64()).collect();
    assert_eq!(done.points.iter().map(|(_, value)| *value).collect::<Vec<_>>(), load);
    let lines: Vec<_> = stream.details.iter().flat_map(|detail| &detail.lines).collect();
    for expected in ["Election Safety", "every effect equal", "lab report ", "lab up --nodes 3 --seed 7"] {
        assert!(lines.iter().any(|line| line.contains(expected)), "{expected}");
    }
}

#[test]
fn text_from_a_run_cannot_become_markup() {
    let mut scene = short();
    scene.fault(6500, "member", Some("n<3>"), "</script><b> & \"x\"");
    let dir = scene.write("escaped");
    report(&dir);
    assert_eq!(read(&dir, "index.html").matches("</script>").count(), 2);
    assert!(stream(&dir).events.iter().any(|event| event.label == "</script><b> & \"x\""));
}
