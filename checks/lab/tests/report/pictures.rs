//! The roles of the servers over time, and the page of a report.

use std::fs;

use raftlab_lab::run::roles::{State, Timeline, timelines};

use super::runs::short;
use super::scene::us;
use super::{read, report, stream};

/// Returns the states of a server from the third one on, each with its start in milliseconds.
fn later_states(timeline: &Timeline) -> Vec<(u64, State)> {
    timeline.intervals.iter().map(|own| ((own.span.from_us - us(0)) / 1000, own.state)).collect()
}

#[test]
fn late_events_and_samples_do_not_confuse_the_roles() {
    let mut scene = short();
    // An event from before n1 was killed, recorded after.
    scene.event(2050, "n1", 1, "role", "leader ⇨ follower in term 1: it is a test");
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
    panic!("{all:?}");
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
