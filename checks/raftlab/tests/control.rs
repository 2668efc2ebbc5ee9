//! The control port of a run, and what the terminal shows of its servers.

use std::ops::RangeInclusive;

use raftlab::commands::live;
use raftlab::live::control::{Connection, FILE, Reply, RunStatus, ServerStatus, listen};
use raftlab::live::show::screen;
use raftlab_viewer::stream::{EntryKind, LogEntry, ServerState};

#[tokio::test]
async fn the_port_of_a_killed_run_is_not_trusted() {
    let dir = tempfile::Builder::new()
        .prefix(&"long ".repeat(30))
        .tempdir()
        .unwrap();
    let dir = dir.path();
    let port = listen(dir).await.unwrap();
    Connection::open(Some(dir)).unwrap();
    assert!(listen(dir).await.is_err());

    // A copy names a port that is open, but no run has locked it.
    let killed = tempfile::tempdir().unwrap();
    std::fs::copy(dir.join(FILE), killed.path().join(FILE)).unwrap();
    let refusal = Connection::open(Some(killed.path())).unwrap_err();
    assert!(refusal.message.ends_with("its run has ended"), "{refusal}");
    drop(port);
}

#[test]
fn the_status_fits_into_80_columns() {
    let server = ServerStatus {
        server: "n1".into(),
        http: "127.0.0.1:54321".parse().unwrap(),
        pid: Some(1_234_567),
        role: "follower in term 1234".into(),
        commit: Some(123_456),
        faults: Vec::new(),
    };
    let status = RunStatus {
        dir: "runs/latest".into(),
        servers: vec![server],
        done: 5,
        declared: Vec::new(),
    };
    let text = live::text(&Reply::Status(Box::new(status)));
    assert!(
        text.lines().all(|line| line.chars().count() <= 80),
        "{text}"
    );
}

#[test]
fn the_screen_of_the_demo_marks_the_entries_that_it_leaves_out() {
    let row = |indexes: RangeInclusive<u64>| {
        let write = |index| LogEntry {
            index,
            value: format!("x={index}"),
            kind: EntryKind::Command,
            ..LogEntry::default()
        };
        let state = ServerState {
            commit: *indexes.end(),
            log: indexes.map(write).collect(),
            ..ServerState::default()
        };
        screen::row("n1", &state, 1, 56)
    };
    assert!(row(1..=2).ends_with("2  x=1 x=2"));
    assert!(row(2..=3).ends_with("3  x=2 x=3"));
    assert!(row(3..=4).ends_with("(older entries) x=3 x=4"));
    assert!(row(1..=9).ends_with("(older entries) x=7 x=8 x=9"));
}
