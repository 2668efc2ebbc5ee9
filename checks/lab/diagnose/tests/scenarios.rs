//! Diagnoses of incidents with a known cause.
//!
//! They come from scenarios, simulated with several seeds each. That needs the program `raftlab`, so its package builds
//! these tests: `cargo test --test diagnose`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use raftlab::commands::diagnose::of_run;
use raftlab::scenario::library::SCENARIOS;
use raftlab_diagnose::evidence::Confidence;
use raftlab_diagnose::{CAUSES, Diagnosis, Health};

/// Creates an empty directory.
fn fresh(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join("diagnose")
        .join(name);
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("a directory");
    dir
}

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../lab/diagnose/tests/fixtures")
}

/// Runs `raftlab`.
fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftlab"));
    command.current_dir(env!("CARGO_TARGET_TMPDIR"));
    command
}

fn lab(args: &[&str]) -> Output {
    program().args(args).output().expect("the command starts")
}

/// Simulates a scenario, and returns its directory.
fn run(scenario: &str, seed: u64, options: &[&str]) -> PathBuf {
    let dir = fresh(&format!("{scenario}-{seed}-{}", options.join("-")));
    fs::remove_dir_all(&dir).expect("it is there");
    let seed = seed.to_string();
    let path = dir.to_str().expect("UTF-8");
    let mut args = vec!["run", scenario, "--dir", path, "--seed", &seed, "-q"];
    args.extend(options);
    lab(&args);
    assert!(
        dir.join("record.jsonl").exists(),
        "{scenario} left no record"
    );
    dir
}

/// Diagnoses a directory.
fn diagnose(dir: &Path) -> Diagnosis {
    Diagnosis::of(of_run(dir).unwrap_or_else(|failure| panic!("{}: {failure}", dir.display())))
}

/// Returns the named causes.
fn named(diagnosis: &Diagnosis) -> Vec<&'static str> {
    diagnosis
        .named()
        .map(|named| named.cause.name.as_str())
        .collect()
}

/// Checks that `cause` is named first for a scenario, and that the causes in `not` are ruled out.
fn check(scenario: &str, cause: &str, server: Option<&str>, not: &[&str]) {
    for (seed, options) in [(1, &[][..]), (2, &[]), (3, &["--servers=5"])] {
        if !options.is_empty() && ["membership-bypassed", "slow-shared-storage"].contains(&cause) {
            // These name all their servers.
            continue;
        }

        let diagnosis = diagnose(&run(scenario, seed, options));
        let text = diagnosis.to_string();
        assert_eq!(
            named(&diagnosis).first(),
            Some(&cause),
            "seed {seed}:\n{text}"
        );
        assert_eq!(diagnosis.health, Health::Explained);

        let first = &diagnosis.causes[0];
        assert!(!first.evidence.pro.is_empty());
        if let Some(server) = server {
            assert_eq!(first.evidence.servers, [server], "seed {seed}:\n{text}");
        }

        for other in &diagnosis.causes {
            if not.contains(&other.cause.name.as_str()) {
                assert_eq!(
                    other.confidence,
                    Confidence::RuledOut,
                    "{}:\n{text}",
                    other.cause.name
                );
                assert!(
                    !other.evidence.contra.is_empty(),
                    "why not {}?\n{text}",
                    other.cause.name
                );
            }
        }
    }
}

const DISKS: [&str; 3] = ["slow-disk", "stalled-disk", "slow-shared-storage"];

#[test]
fn an_isolated_leader() {
    let not = [
        &DISKS[..],
        &[
            "leader-died",
            "leader-paused",
            "majority-lost",
            "rejoin-disruptive",
            "bad-links",
        ],
    ];
    check("minority", "leader-cut-off", Some("n1"), &not.concat());
}

#[test]
fn one_slow_disk() {
    let not = [
        "stalled-disk",
        "slow-shared-storage",
        "leader-cut-off",
        "leader-died",
        "rejoin-disruptive",
        "bad-links",
    ];
    check("slow-disk", "slow-disk", Some("n1"), &not);
}

#[test]
fn a_majority_of_slow_disks() {
    let not = [
        "stalled-disk",
        "slow-disk",
        "leader-died",
        "rejoin-disruptive",
        "membership-bypassed",
        "bad-links",
    ];
    check("flapping", "slow-shared-storage", None, &not);
}

#[test]
fn a_stalled_disk() {
    let not = [
        "slow-disk",
        "slow-shared-storage",
        "leader-died",
        "leader-cut-off",
        "rejoin-disruptive",
        "bad-links",
    ];
    check("stalled-disk", "stalled-disk", Some("n1"), &not);
}

#[test]
fn a_server_that_rejoins_with_a_higher_term() {
    let not = [
        &DISKS[..],
        &[
            "leader-cut-off",
            "leader-died",
            "leader-paused",
            "server-cut-off",
            "bad-links",
        ],
    ];
    check(
        "rejoin-disruptive",
        "rejoin-disruptive",
        Some("n3"),
        &not.concat(),
    );
}

#[test]
fn a_bypassed_membership_change() {
    let not = [
        &DISKS[..],
        &["leader-cut-off", "leader-died", "rejoin-disruptive"],
    ];
    check("bypassed", "membership-bypassed", None, &not.concat());
}

#[test]
fn a_crashed_leader() {
    let not = [
        &DISKS[..],
        &[
            "leader-cut-off",
            "leader-paused",
            "majority-lost",
            "rejoin-disruptive",
            "bad-links",
        ],
    ];
    check("election", "leader-died", None, &not.concat());
}

#[test]
fn a_paused_leader() {
    let not = [
        &DISKS[..],
        &["leader-died", "rejoin-disruptive", "bad-links"],
    ];
    check("lease-pause", "leader-paused", Some("n1"), &not.concat());
}

#[test]
fn a_slow_disk_that_follows_the_leader() {
    let not = [
        &DISKS[..],
        &[
            "leader-paused",
            "leader-cut-off",
            "leader-died",
            "bad-links",
        ],
    ];
    check(
        "flapping-follows",
        "slow-disk-of-leader",
        None,
        &not.concat(),
    );
}

#[test]
fn a_removed_leader() {
    for seed in 1..5 {
        let diagnosis = diagnose(&run("membership", seed, &[]));
        // With some seeds the election takes so long that clients finish nothing for a second.
        let expected = if diagnosis.impact.is_empty() {
            &[][..]
        } else {
            &["leader-removed"]
        };
        assert_eq!(named(&diagnosis), expected, "seed {seed}:\n{diagnosis}");
        assert_ne!(diagnosis.health, Health::Undecided);
        // The disks were slow before, but too briefly to matter.
        let is_noted = |what: &str| diagnosis.notes.iter().any(|note| note.contains(what));
        assert!(
            is_noted("were briefly slow") && is_noted("was removed"),
            "{diagnosis}"
        );
    }
}

#[test]
fn a_healthy_cluster() {
    for scenario in ["replication", "rejoin-quiet", "snapshot"] {
        for seed in [1, 2] {
            let diagnosis = diagnose(&run(scenario, seed, &[]));
            let text = diagnosis.to_string();
            assert_eq!(diagnosis.health, Health::Healthy, "{scenario}:\n{text}");
            assert!(named(&diagnosis).is_empty() && diagnosis.impact.is_empty());
            let is_noted = diagnosis.notes.iter().any(|note| note.starts_with("n3 "));
            assert_eq!(
                is_noted,
                scenario != "replication",
                "a note about n3 in {scenario}:\n{text}"
            );
        }
    }
}

#[test]
fn a_diagnosis_does_not_use_the_injected_faults() {
    for scenario in ["slow-disk", "bypassed", "election"] {
        let dir = run(scenario, 4, &[]);
        let mut monitoring = raftlab::live::directory::load(&dir).unwrap().monitoring;
        monitoring.events.retain(|line| {
            !matches!(
                line.event.kind,
                raftlab_replica::event::EventKind::Fault { .. }
            )
        });
        let blind = Diagnosis::of(raftlab_diagnose::Input::recorded(monitoring).unwrap());
        assert_eq!(diagnose(&dir).to_string(), blind.to_string());
    }
}

#[test]
fn every_cause_has_an_existing_scenario() {
    for cause in CAUSES {
        if let Some(scenario) = &cause.scenario {
            assert!(
                SCENARIOS.iter().any(|(name, _)| name == scenario),
                "{}: {scenario}",
                cause.name
            );
        }
    }
}

#[test]
fn the_diagnosis_is_available_as_json() {
    let dir = run("minority", 5, &[]);
    let path = dir.to_str().unwrap();
    let output = lab(&["diagnose", path, "-w", "json"]);
    assert_eq!(
        output.status.code(),
        Some(1),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );

    let document: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(document["health"], "explained");
    let first = &document["causes"][0];
    assert_eq!(first["name"], "leader-cut-off");
    assert_eq!(first["scenario"], "minority");
    assert_eq!(first["servers"], serde_json::json!(["n1"]));
    assert!(first["pro"].as_array().is_some_and(|signs| signs.len() > 1));
    assert_eq!(document["causes"].as_array().unwrap().len(), CAUSES.len());

    let simple = lab(&["diagnose", path, "-w", "simple"]);
    assert_eq!(
        String::from_utf8_lossy(&simple.stdout),
        "leader-cut-off at n1 (almost certain)\n"
    );
}

#[test]
fn the_report_fits_into_twenty_rows_and_the_rest_follows_with_v() {
    let printed = |arguments: &[&str]| {
        let output = program()
            .arg("diagnose")
            .args(arguments)
            .env("COLUMNS", "80")
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    };

    for name in ["etcd/paused", "udp/majority"] {
        let path = fixtures().join(name);
        let short = printed(&[path.to_str().unwrap()]);
        let rows: usize = short
            .lines()
            .map(|line| line.chars().count().div_ceil(80))
            .sum();
        assert!(
            rows <= 20 && short.starts_with("DIAGNOSIS") && short.contains("\nnext  "),
            "{short}"
        );
        assert!(short.contains("MEMBER"), "{short}");
        assert!(
            printed(&[path.to_str().unwrap(), "-v"]).contains("\nobserved\n"),
            "{name}"
        );
    }
}

#[test]
fn metrics_on_standard_input() {
    let page = fs::File::open(fixtures().join("pages/fsync-histogram/n1.prom")).unwrap();
    let output = program()
        .args(["diagnose", "-w", "simple", "-"])
        .stdin(page)
        .output();
    assert_eq!(
        String::from_utf8_lossy(&output.unwrap().stdout),
        "slow-disk at stdin (almost certain)\n"
    );
}

#[test]
fn the_exit_code_is_0_only_without_a_fault() {
    let dir = fresh("exit");
    let log = dir.join("n1.log");
    fs::write(&log, "etcdserver: mvcc: database space exceeded\n").unwrap();

    for (source, exit) in [
        (fixtures().join("etcd/healthy"), 0),
        (fixtures().join("etcd/slow-disk"), 1),
        (log, 65),
        ("no/such/thing".into(), 65),
        ("127.0.0.1:1".into(), 69),
    ] {
        let source = source.to_str().unwrap();
        let output = lab(&["diagnose", source, "--for", "1s"]);
        assert_eq!(output.status.code(), Some(exit), "{source}");
    }
}

#[test]
fn a_server_is_not_called_isolated_if_the_others_are_down_or_stalled() {
    let text =
        "up 3\nmove-leader n2\nwait 5s\nkill n3\nwait 3s\nstall-disk n2\nput x 1 to n2\nwait 20s";
    let file = fresh("stalled-majority").join("two-faults");
    fs::write(&file, text).unwrap();
    let dir = file.with_file_name("run");
    lab(&[
        "run",
        file.to_str().unwrap(),
        "--dir",
        dir.to_str().unwrap(),
    ]);

    let diagnosis = diagnose(&dir);
    assert!(named(&diagnosis).contains(&"stalled-disk"));
    for cause in diagnosis.named() {
        assert!(
            !cause.evidence.servers.contains(&"n1".to_string()),
            "{cause:?}"
        );
    }
}
