//! Verdicts of simulated scenarios: expectations that are nearly true, excuses, and expected violations.

mod excuses;
mod expectations;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// Lines after which n1 leads, and all servers have applied x = 1.
const START: &str = "move-leader n1\nexpect leader n1 within 4s\nput x 1 as one\nexpect one done within 2s\n\
                     expect x = 1 on all within 2s\n";

/// Runs a scenario, and returns its directory.
fn run(name: &str, script: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("verdicts-{name}"));
    let file = dir.with_extension("scenario");
    let _ = fs::remove_dir_all(&dir);
    fs::write(&file, script).unwrap();
    let output = crate::lab().arg("run").arg(&file).arg("--dir").arg(&dir).output().unwrap();
    assert!(dir.join("report.json").exists(), "{script}\n{}", String::from_utf8_lossy(&output.stderr));
    dir
}

fn json(dir: &Path, name: &str) -> Value {
    serde_json::from_slice(&fs::read(dir.join(name)).unwrap()).unwrap()
}

/// Judges a run again. Returns its verdict and the exit code.
fn verdict(dir: &Path) -> (String, Option<i32>) {
    let exit = crate::lab().arg("report").arg(dir).output().unwrap().status.code();
    (json(dir, "report.json")["verdict"].as_str().unwrap().into(), exit)
}

fn built_in(name: &str) -> String {
    raftlab_lab::scenario::library::find(name).unwrap().to_string()
}

#[test]
fn an_expected_violation_is_never_called_verified() {
    for name in ["lease", "bypassed"] {
        let dir = run(name, &built_in(name));
        assert_eq!(verdict(&dir), ("VIOLATED, as expected".into(), Some(0)));
        let page = raftlab_lab::report::story(&dir).unwrap();
        assert!(page.events.iter().any(|event| event.violation.is_some()));
        assert_eq!(page.verdict.unwrap().name, raftlab_viewer::Verdict::ViolatedAsExpected);
        assert_eq!(json(&dir, "scenario.json")["verdict"], "VIOLATED, as expected");
    }
}

#[test]
fn no_saved_page_is_verified_and_shows_a_violation() {
    let mut violations = 0;
    for dir in ["checks/evidence", "counterexamples"] {
        for file in fs::read_dir(crate::repository().join(dir)).unwrap() {
            let path = file.unwrap().path();
            let text = fs::read_to_string(&path).unwrap_or_default();
            let Some((_, data)) = text.split_once("id=\"data\">") else { continue };
            let page: Value = serde_json::from_str(data.split("</script>").next().unwrap()).unwrap();
            if page["events"].as_array().unwrap().iter().any(|event| event.get("violation").is_some()) {
                assert_ne!(page["verdict"]["name"], "VERIFIED", "{}", path.display());
                violations += 1;
            }
        }
    }
    assert!(violations >= 2);
}

#[test]
fn the_keys_of_a_measurement_can_be_read() {
    let lines = "measure a reads 1:1 clients 2 keys 1 for 100ms\nget measure/0 as read\nwait 1s";
    let dir = run("measured", &format!("up 3\n{START}{lines}\n"));
    assert_eq!(verdict(&dir), ("VERIFIED".into(), Some(0)));
}
