//! Diagnoses of recorded runs of real processes over UDP. Unlike in simulated runs, disks are slow now and then, and a
//! process whose core is paused still answers its scrapes.

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_lab::diagnose::{Diagnosis, Outcome};
use raftlab_observe::Sample;

fn captured(run: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/diagnose/udp").join(run)
}

/// Returns the first named cause, and its servers.
fn first(diagnosis: &Diagnosis) -> (&str, &[String]) {
    assert_eq!(diagnosis.outcome, Outcome::Named, "{}", diagnosis.text());
    let first = diagnosis.named().next().expect("a cause is named");
    (first.cause.name, &first.argument.servers)
}

fn diagnosed(run: &str) -> Diagnosis {
    Diagnosis::of_directory(&captured(run)).expect("it can be read")
}

/// Returns whether a cause is not named, and there is evidence against it.
fn is_ruled_out(diagnosis: &Diagnosis, cause: &str) -> bool {
    !diagnosis.named().any(|item| item.cause.name == cause)
        && diagnosis.causes.iter().any(|item| item.cause.name == cause && !item.argument.contra.is_empty())
}

#[test]
fn a_recorded_run_on_etcd_contains_the_number_of_fsyncs() {
    let page = "etcd_disk_wal_fsync_duration_seconds_sum 2.5\netcd_disk_wal_fsync_duration_seconds_count 2\n";
    let sample = Sample::of_page(0, "n1".into(), page);
    assert_eq!((sample.fsyncs, sample.fsync_sum_us), (Some(2), Some(2_500_000)));
}

#[test]
fn a_stalled_disk_of_etcd() {
    let diagnosis = diagnosed("etcd-stalled");
    assert_eq!(first(&diagnosis), ("stalled-disk", &["n1".to_string()][..]));
}

#[test]
fn an_isolated_leader_with_briefly_slow_disks() {
    let diagnosis = diagnosed("isolate");
    assert_eq!(first(&diagnosis), ("leader-cut-off", &["n1".to_string()][..]));
    for other in ["slow-shared-storage", "slow-disk", "stalled-disk", "leader-died", "leader-paused"] {
        assert!(is_ruled_out(&diagnosis, other), "{other}\n{}", diagnosis.text());
    }
}

#[test]
fn a_paused_core_is_not_a_stalled_disk() {
    let diagnosis = diagnosed("pause");
    assert_eq!(first(&diagnosis), ("leader-paused", &["n1".to_string()][..]));
    for other in ["stalled-disk", "leader-cut-off", "leader-died"] {
        assert!(is_ruled_out(&diagnosis, other), "{other}\n{}", diagnosis.text());
    }
}

#[test]
fn one_slow_disk_is_neither_shared_nor_stalled() {
    let diagnosis = diagnosed("slow");
    assert_eq!(first(&diagnosis), ("slow-disk", &["n1".to_string()][..]));
    for other in ["slow-shared-storage", "stalled-disk", "leader-cut-off", "leader-paused"] {
        assert!(is_ruled_out(&diagnosis, other), "{other}\n{}", diagnosis.text());
    }
}

#[test]
fn lossy_links_do_not_isolate_a_server() {
    let diagnosis = diagnosed("loss");
    assert_eq!(first(&diagnosis).0, "bad-links", "{}", diagnosis.text());
    for other in ["leader-cut-off", "server-cut-off", "majority-lost", "stalled-disk"] {
        assert!(is_ruled_out(&diagnosis, other), "{other}\n{}", diagnosis.text());
    }
}

#[test]
fn a_leader_whose_followers_crashed_is_not_isolated() {
    let diagnosis = diagnosed("majority");
    assert_eq!(first(&diagnosis).0, "majority-lost", "{}", diagnosis.text());
    assert!(is_ruled_out(&diagnosis, "leader-cut-off"), "{}", diagnosis.text());
}

#[test]
fn a_diagnosis_does_not_use_the_injected_faults() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("diagnosed");
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(dir.join("journals")).expect("a directory can be made");
    for name in ["samples.jsonl", "events.jsonl", "load.jsonl"] {
        fs::copy(captured("pause").join(name), dir.join(name)).expect("a file can be copied");
    }
    let text = |dir: &Path| {
        let text = Diagnosis::of_directory(dir).expect("it can be read").text();
        text.replace(&dir.display().to_string(), "DIR")
    };
    let before = text(&dir);
    for name in ["faults.jsonl", "declared.json", "scenario.json", "run.json", "journals/n1-1.journal"] {
        fs::write(dir.join(name), "no JSON: {").expect("a file can be written");
    }
    let mut events = fs::read_to_string(dir.join("events.jsonl")).expect("events");
    events += "{\"at_us\":1,\"unix_us\":1,\"server\":\"n2\",\"term\":1,\"kind\":\"fault\",\"text\":\"disk stalls\"}\n";
    fs::write(dir.join("events.jsonl"), events).expect("a file can be written");
    assert_eq!(text(&dir), before);
}

#[test]
fn a_truncated_line_is_reported_with_its_file() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("diagnosed-cut");
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("a directory can be made");
    let samples = fs::read_to_string(captured("pause").join("samples.jsonl")).expect("samples");
    fs::write(dir.join("samples.jsonl"), &samples[..samples.len() - 20]).expect("a file can be written");
    let failure = Diagnosis::of_directory(&dir).expect_err("its last line is cut");
    let line = samples.lines().count();
    assert_eq!(failure.exit, 65);
    assert!(failure.message.contains(&format!("samples.jsonl:{line}: truncated")), "{}", failure.message);
}
