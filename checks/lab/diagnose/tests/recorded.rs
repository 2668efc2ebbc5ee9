//! Diagnoses of recorded runs of real processes over UDP. Unlike in simulated runs, disks are slow now and then, and a
//! process whose core is paused still answers its scrapes.

use std::fs;

use raftlab_diagnose::{Assessment, Diagnosis, Health, MONITORING};
use raftlab_monitoring::Monitoring;
use raftlab_replica::event::EventKind;

use super::{assert_golden, diagnose, fixture, fresh};

/// Returns the first named cause, and its servers.
fn first(diagnosis: &Diagnosis) -> (&str, &[String]) {
    assert_eq!(diagnosis.health, Health::Explained, "{diagnosis}");
    let first = diagnosis.named().next().expect("a cause is named");
    (first.cause.name.as_str(), &first.evidence.servers)
}

fn diagnosed(run: &str) -> Diagnosis {
    diagnose(&[&fixture("udp").join(run)])
}

/// Returns whether a cause is not named, and there is evidence against it.
fn is_ruled_out(diagnosis: &Diagnosis, name: &str) -> bool {
    let has_name = |assessment: &Assessment| assessment.cause.name.as_str() == name;
    let is_contradicted = diagnosis
        .causes
        .iter()
        .any(|assessment| has_name(assessment) && !assessment.evidence.contra.is_empty());
    is_contradicted && !diagnosis.named().any(has_name)
}

#[test]
fn a_stalled_disk_of_etcd() {
    let diagnosis = diagnosed("etcd-stalled");
    assert_eq!(first(&diagnosis), ("stalled-disk", &["n1".to_string()][..]));
}

#[test]
fn an_isolated_leader_with_briefly_slow_disks() {
    let diagnosis = diagnosed("isolate");
    assert_golden(&diagnosis, "isolated-leader");
    assert_eq!(
        first(&diagnosis),
        ("leader-cut-off", &["n1".to_string()][..])
    );
    for other in [
        "slow-shared-storage",
        "slow-disk",
        "stalled-disk",
        "leader-died",
        "leader-paused",
    ] {
        assert!(is_ruled_out(&diagnosis, other), "{other}\n{diagnosis}");
    }
}

#[test]
fn a_paused_core_is_not_a_stalled_disk() {
    let diagnosis = diagnosed("pause");
    assert_eq!(
        first(&diagnosis),
        ("leader-paused", &["n1".to_string()][..])
    );
    for other in ["stalled-disk", "leader-cut-off", "leader-died"] {
        assert!(is_ruled_out(&diagnosis, other), "{other}\n{diagnosis}");
    }
}

#[test]
fn one_slow_disk_is_neither_shared_nor_stalled() {
    let diagnosis = diagnosed("slow");
    assert_eq!(first(&diagnosis), ("slow-disk", &["n1".to_string()][..]));
    for other in [
        "slow-shared-storage",
        "stalled-disk",
        "leader-cut-off",
        "leader-paused",
    ] {
        assert!(is_ruled_out(&diagnosis, other), "{other}\n{diagnosis}");
    }
}

#[test]
fn lossy_links_do_not_isolate_a_server() {
    let diagnosis = diagnosed("loss");
    assert_eq!(first(&diagnosis).0, "bad-links", "{diagnosis}");
    for other in [
        "leader-cut-off",
        "server-cut-off",
        "majority-lost",
        "stalled-disk",
    ] {
        assert!(is_ruled_out(&diagnosis, other), "{other}\n{diagnosis}");
    }
}

#[test]
fn a_leader_whose_followers_crashed_is_not_isolated() {
    let diagnosis = diagnosed("majority");
    assert_eq!(first(&diagnosis).0, "majority-lost", "{diagnosis}");
    assert!(is_ruled_out(&diagnosis, "leader-cut-off"), "{diagnosis}");
}

fn monitoring(run: &str) -> Monitoring {
    let text = fs::read_to_string(fixture("udp").join(run).join(MONITORING)).expect("a recording");
    serde_json::from_str(&text).expect("JSON")
}

#[test]
fn a_diagnosis_does_not_use_the_injected_faults() {
    let dir = fresh("faults");
    let mut monitoring = monitoring("pause");
    let mut fault = monitoring.events[0].clone();
    fault.event.kind = EventKind::Fault {
        request: raftlab_replica::chaos::ChaosRequest::Heal,
    };
    monitoring.events.push(fault);
    fs::write(
        dir.join(MONITORING),
        serde_json::to_string(&monitoring).unwrap(),
    )
    .unwrap();
    for name in ["record.jsonl", "report.json", "index.html"] {
        fs::write(dir.join(name), "no JSON: {").unwrap();
    }

    let with = diagnose(&[&dir]);
    let without = diagnosed("pause");
    assert_eq!(
        serde_json::to_value(with).unwrap(),
        serde_json::to_value(without).unwrap()
    );
}
