//! `raftlab clean`.

use std::fs;
use std::path::Path;

use raftlab_terminal::written::{self, MARK};

/// Returns the names in a directory, in order.
fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap();
    let mut names: Vec<_> = entries
        .map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned())
        .collect();
    names.sort();
    names
}

#[test]
fn only_old_runs_are_deleted() {
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join("clean");
    let _ = fs::remove_dir_all(&home);
    let runs = home.join("runs");

    // A run has ended if it has a report, or if the process whose id ends its name is gone. No process has the id
    // 999999999. Only `killed` and `old` may be deleted: the first run is still going, the newest is always kept, and
    // the last is outside `runs`.
    let running = format!("20260101T000000Z-up-{}", std::process::id());
    for (name, has_report) in [
        (running.as_str(), false),
        ("20260102T000000Z-killed-999999999", false),
        ("20260103T000000Z-old-1", true),
        ("20260104T000000Z-newest-1", true),
        ("../elsewhere", true),
    ] {
        fs::create_dir_all(runs.join(name)).unwrap();
        let file = if has_report {
            "report.json"
        } else {
            "record.jsonl"
        };
        written::write(&runs.join(name), file, "{}").unwrap();
        fs::write(runs.join(name).join(MARK), name).unwrap();
    }

    // These look like old runs, but must stay. raftlab writes a run's name into the file `MARK`, so a directory without
    // that file, or with another name in it, is a person's own. Symbolic links stay too.
    fs::create_dir(runs.join("20260101T000000Z-notes-999999999")).unwrap();
    let renamed = runs.join("20260103T000000Z-renamed-999999999");
    fs::create_dir(&renamed).unwrap();
    fs::write(renamed.join(MARK), "20260103T000000Z-up-999999999").unwrap();
    #[cfg(unix)]
    for (target, link) in [
        ("../elsewhere", "20260101T000000Z-link-1"),
        ("20260104T000000Z-newest-1", "latest"),
    ] {
        std::os::unix::fs::symlink(target, runs.join(link)).unwrap();
    }

    let clean = |arguments: &[&str]| {
        let output = crate::lab()
            .current_dir(&home)
            .arg("clean")
            .args(arguments)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };

    // A dry run changes nothing, and a real one deletes exactly the two runs.
    let mut expected = names(&runs);
    assert!(clean(&["--dry-run"]).contains("2 runs would be deleted"));
    assert_eq!(names(&runs), expected);

    assert!(clean(&[]).contains("2 runs deleted"));
    expected.retain(|name| !name.contains("killed") && !name.contains("old"));
    assert_eq!(names(&runs), expected);
    assert!(home.join("elsewhere/report.json").exists());
}

#[test]
fn the_newest_run_stays_and_so_does_each_with_a_file_of_the_user() {
    let home = tempfile::TempDir::new().unwrap();
    let lab = |arguments: &str| {
        let output = crate::lab()
            .current_dir(&home)
            .args(arguments.split(' '))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    let runs = home.path().join("runs");
    let mut made = Vec::new();
    fs::write(home.path().join("z.scenario"), "up 1\nput x 1\nwait 1s\n").unwrap();
    fs::copy(
        home.path().join("z.scenario"),
        home.path().join("a.scenario"),
    )
    .unwrap();

    // All runs get the same second in their names, so that the newest one comes first in the alphabet.
    for (number, command) in [
        "run z.scenario",
        "run z.scenario",
        "compare z.scenario a.scenario",
        "run a.scenario",
    ]
    .iter()
    .enumerate()
    {
        lab(command);
        let name = format!("20260101T000000Z-{}-999999999", 9 - number);
        let run = raftlab_terminal::rundir::follow_latest(runs.join("latest"));
        fs::rename(fs::canonicalize(run).unwrap(), runs.join(&name)).unwrap();
        fs::write(runs.join(&name).join(MARK), &name).unwrap();
        let marked = std::time::UNIX_EPOCH + std::time::Duration::from_millis(number as u64);
        let mark = fs::File::options()
            .write(true)
            .open(runs.join(&name).join(MARK));
        mark.unwrap().set_modified(marked).unwrap();
        made.push(runs.join(name));
    }
    fs::write(made[0].join("notes.txt"), "mine").unwrap();

    lab("clean");
    let kept: Vec<_> = made.iter().map(|run| run.exists()).collect();
    assert_eq!(kept, [true, false, false, true]);
}

#[test]
fn a_run_stays_if_any_file_was_edited_or_added() {
    let home = tempfile::TempDir::new().unwrap();
    let lab = |arguments: &str| {
        let mut lab = crate::lab();
        let output = lab.current_dir(&home).args(arguments.split(' ')).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    fs::write(home.path().join("a.scenario"), "up 1\nput x 1\nwait 1s\n").unwrap();
    lab("compare a.scenario --vs pre-vote=off");
    let latest = raftlab_terminal::rundir::follow_latest(home.path().join("runs/latest"));
    let run = fs::canonicalize(latest).unwrap();

    for name in [
        "index.html",
        "a/index.html",
        "a/report.json",
        "a/record.jsonl",
        "a/metrics.prom",
        "a/n1.log",
        "b/journals/n1-1.journal",
        "b/n1.yaml",
        "b/n1/notes.txt",
        "b/n2.log",
    ] {
        let file = run.join(name);
        let original = fs::read(&file).ok();
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(
            &file,
            [original.as_deref().unwrap_or_default(), b"\n"].concat(),
        )
        .unwrap();

        let text = lab("clean --keep 0");
        let base_name = name.rsplit('/').next().unwrap();
        assert!(file.exists() && text.contains(base_name), "{name}: {text}");

        match original {
            Some(bytes) => fs::write(&file, bytes).unwrap(),
            None => fs::remove_file(&file).unwrap(),
        }
    }

    // A new report is raftlab's own, too.
    lab("report runs/latest/a");
    lab("clean --keep 0");
    assert!(!run.exists());
}
