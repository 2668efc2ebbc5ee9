//! `raftlab assignment` and `raftlab grade`. The tests of `raftlab-course` try more forgeries, and a browser test does the whole assignment.

use std::fs;
use std::path::Path;

use raftlab_course::hand_in::review::Review;
use raftlab_course::hand_in::{self, HandIn, Recording, Source, page};
use raftlab_course::{Cancel, example};
use raftlab_testing::wording;
use tempfile::TempDir;

/// Runs `raftlab` in a directory, and returns its exit code and its output with single spaces.
fn lab(dir: &Path, command: &str) -> (Option<i32>, String) {
    let output = crate::lab()
        .current_dir(dir)
        .args(command.split(' '))
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (
        output.status.code(),
        text.split_whitespace().collect::<Vec<_>>().join(" "),
    )
}

fn expect(dir: &Path, command: &str, exit: i32, said: &str) {
    let (code, text) = lab(dir, command);
    assert!(
        code == Some(exit) && text.contains(said),
        "{command}: {code:?}: {text}"
    );
}

fn file(hand_in: &HandIn) -> String {
    page::write(&Review::of(hand_in, &Cancel::default()).unwrap())
}

#[test]
#[ignore = "slow"]
fn the_example_is_a_hand_in_that_solves_every_task() {
    let dir = TempDir::new().unwrap();
    let dir = dir.path();
    expect(dir, "assignment example.html", 0, "example.html");
    expect(
        dir,
        "grade example.html --require all",
        0,
        "16 of 16 required",
    );
    expect(
        dir,
        "grade example.html --require elections",
        2,
        "did you mean `election`",
    );

    // The example must not overwrite a hand-in.
    let (exit, text) = lab(dir, "assignment example.html");
    assert_eq!(exit, Some(65));
    wording(&text);
}

#[test]
fn the_built_in_scenarios_solve_their_tasks_with_the_seed_that_the_guide_names() {
    let dir = TempDir::new().unwrap();
    let dir = dir.path();
    expect(dir, "assignment example.html --on sim", 0, "example.html");
    expect(dir, "grade example.html", 0, "7 recorded and not replayed");

    let guide = fs::read_to_string(crate::repository().join("checks/course/README.md")).unwrap();
    assert!(guide.contains(&format!("--seed {}", hand_in::seed(example::NAME))));
}

#[test]
fn a_run_is_imported_and_its_evidence_is_recomputed_from_the_record() {
    let dir = TempDir::new().unwrap();
    let dir = dir.path();
    let seed = hand_in::seed("Ada");
    let import = "assignment mine.html --name Ada --import runs/latest --task";

    expect(dir, "run truncated", 0, "VERIFIED");
    expect(
        dir,
        &format!("{import} truncated"),
        65,
        &format!("raftlab run truncated --seed {seed}"),
    );
    expect(dir, &format!("run truncated --seed {seed}"), 0, "VERIFIED");
    expect(
        dir,
        &format!("{import} minority"),
        65,
        "confirm a write”. This scenario solves the task: rerun raftlab run minority --on udp --seed",
    );
    expect(
        dir,
        &format!("{import} truncated"),
        0,
        "counts for the task truncated",
    );
    expect(
        dir,
        "grade mine.html",
        3,
        "recorded on the simulator, not replayed",
    );

    // Each change of the record changes the result, even if the file is made again afterwards.
    let imported = page::read(&fs::read_to_string(dir.join("mine.html")).unwrap()).unwrap();
    let check_changed = |change: fn(&mut Recording), exit, said| {
        let mut hand_in = imported.clone();
        let Source::Recorded(recording) = &mut hand_in.solutions[0].run else {
            panic!("the run is recorded");
        };
        change(recording);
        fs::write(dir.join("changed.html"), file(&hand_in)).unwrap();
        expect(dir, "grade changed.html", exit, said);
    };
    check_changed(
        |recording| recording.observed.crashes.clear(),
        20,
        "does not reach the goal",
    );
    check_changed(lower_a_term, 20, "goes back from term");
    check_changed(
        |recording| recording.observed.figures.commits[0].matched.clear(),
        20,
        "without a majority",
    );
    check_changed(change_an_applied_command, 20, "applies y=forged");
    check_changed(
        hide_match_indexes,
        3,
        "missing where hashicorp/raft does not report matchIndex",
    );
}

#[test]
fn a_recording_with_a_huge_text_is_refused() {
    let mut observed = raftlab_course::session::play("up 1", &Cancel::default())
        .unwrap()
        .observed;
    observed.stream = raftlab_viewer::stream::Stream::default();
    let is_valid = |command: String| {
        let recording = Recording {
            scripted_us: None,
            backend: "udp".into(),
            command,
            seed: 1,
            observed: observed.clone(),
        };
        let mut hand_in = HandIn {
            name: "Ada".into(),
            ..HandIn::default()
        };
        hand_in.solve("write", Source::Recorded(Box::new(recording)));
        hand_in.validate().is_ok()
    };

    assert!(is_valid("raftlab run replication".into()));
    assert!(!is_valid("x".repeat(1_000_000)));
}

fn lower_a_term(recording: &mut Recording) {
    let mut states = recording
        .observed
        .stream
        .events
        .iter_mut()
        .flat_map(|event| event.after.values_mut());
    states.next_back().unwrap().disk.term = 0;
}

fn change_an_applied_command(recording: &mut Recording) {
    let mut states = recording
        .observed
        .stream
        .events
        .iter_mut()
        .flat_map(|event| event.after.values_mut());
    states.next_back().unwrap().log[0].value = "y=forged".into();
}

fn hide_match_indexes(recording: &mut Recording) {
    recording.observed.system = Some("hashicorp/raft".into());
    recording.observed.figures.commits.clear();
}

#[test]
#[ignore = "slow"]
fn a_hand_in_that_takes_too_much_gets_a_row_with_an_error() {
    let dir = TempDir::new().unwrap();
    let dir = dir.path();
    let mut hand_in = example::hand_in("Eve").unwrap();
    hand_in.solutions.truncate(1);
    let honest = file(&hand_in);

    let load = r#"load 1000 clients values 30KB keys 10000\nwait 100s"},"guarantee""#;
    fs::write(
        dir.join("greedy.html"),
        honest.replace(r#""},"guarantee""#, load),
    )
    .unwrap();
    fs::write(dir.join("honest.html"), honest).unwrap();

    let (exit, text) = lab(dir, "grade . --require write");
    assert_eq!(exit, Some(65));
    assert!(
        text.contains("greedy.html: its check was stopped, because"),
        "{text}"
    );
    assert!(text.contains("1 complete, 1 unreadable"), "{text}");
}

#[test]
#[ignore = "slow"]
fn each_file_of_a_class_gets_its_own_row() {
    let dir = TempDir::new().unwrap();
    let dir = dir.path();
    let class = dir.join("class");
    fs::create_dir_all(class.join("grace")).unwrap();

    let of = |name: &str| {
        let mut hand_in = example::hand_in(name).unwrap();
        hand_in.solutions.truncate(2);
        for solution in &mut hand_in.solutions {
            solution.explanation = format!("{name} on {}.", solution.lesson);
        }
        hand_in
    };
    let ada = file(&of("Ada"));
    let mut endless = of("Eve");
    let seed = hand_in::seed("Eve");
    endless.solutions[0].run = Source::Session(format!("up 7\nseed {seed}\nwait 900s"));
    for (name, text) in [
        ("ada.html", ada.clone()),
        ("copy.html", ada.replace("Ada", "Bob")),
        ("cut.html", ada[..ada.len() - 100].into()),
        ("endless.html", file(&endless)),
        ("formula.html", file(&of("=cmd|\u{1b}[2J\n\"x"))),
        ("grace/hand-in.html", file(&of("Grace"))),
        (
            "nested.html",
            ada.replace(
                "\"solutions\":[",
                &format!("\"solutions\":{}", "[".repeat(100_000)),
            ),
        ),
    ] {
        fs::write(class.join(name), text).unwrap();
    }
    #[cfg(unix)]
    std::os::unix::fs::symlink("/dev/zero", class.join("zero.html")).unwrap();
    #[cfg(windows)]
    fs::write(class.join("zero.html"), [0]).unwrap();

    // The second check must neither overwrite the first one's result, nor take it for a hand-in.
    for _ in 0..2 {
        let summary =
            "8 files: 3 complete, 2 with false claims, 3 unreadable. With identical parts: 2.";
        expect(dir, "grade class --require write,election", 20, summary);
    }
    expect(dir, "grade class/grace --require write", 0, "1 complete");
    assert!(class.join("grades.csv").exists());
    let csv = fs::read_to_string(class.join("grades-2.csv")).unwrap();
    let row = |file: &str| {
        csv.lines()
            .find(|line| line.starts_with(&format!("\"{file}")))
            .unwrap()
    };
    assert_eq!(csv.lines().count(), 1 + 8);
    assert!(
        row("copy").contains("2 sessions identical to ada.html"),
        "{csv}"
    );
    assert!(
        row("formula").contains("\"'=cmd|") && !csv.contains('\u{1b}'),
        "{csv}"
    );

    fs::write(dir.join("marks.csv"), "a teacher's own file").unwrap();
    expect(dir, "grade class --csv marks.csv", 65, "already exists");
}
