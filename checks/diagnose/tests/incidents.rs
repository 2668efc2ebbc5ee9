//! Small inputs that were written after public reports and after runs on real servers. Each was once diagnosed wrongly.

use raftlab_diagnose::{Health, StepKind};
use raftlab_units::exit;

use super::{assert_first, assert_golden, diagnose, fixture, gather};

fn incident(name: &str) -> raftlab_diagnose::Diagnosis {
    diagnose(&[&fixture("incidents").join(name)])
}

#[test]
fn the_cause_is_named_first() {
    for (name, cause, servers) in [
        // https://github.com/etcd-io/etcd/issues/15740
        ("cert-expired", "certificate-expired", &["n1"][..]),
        // https://github.com/etcd-io/etcd/issues/6998
        ("cluster-id", "other-cluster", &[]),
        // https://github.com/hashicorp/consul/issues/4084
        ("consul-partition", "server-cut-off", &["n3"]),
        // https://github.com/k3s-io/k3s/issues/10215
        ("firewall", "unreachable", &["192.0.2.2:2379"]),
        // https://github.com/k3s-io/k3s/issues/3511
        ("follower-down", "server-down", &["bbbbbbbbbbbbbbb2"]),
        // https://github.com/etcd-io/etcd/issues/5870
        ("fsync-histogram", "slow-disk", &["n1"]),
        ("k3s-first-20-lines", "slow-disk", &["n1"]),
        (
            "leader-sees-dead-peer",
            "server-down",
            &["ccccccccccccccc3"],
        ),
        // https://github.com/kubernetes/kubeadm/issues/2188
        (
            "lost-quorum",
            "majority-lost",
            &["192.0.2.2:2380", "192.0.2.3:2380"],
        ),
        // https://github.com/rancher/rke2/issues/1874
        ("member-removed", "member-removed", &["n1"]),
        // https://github.com/hashicorp/nomad/issues/4864
        ("nomad-oom", "out-of-memory", &["n1"]),
        ("nospace-healthy", "quota-exceeded", &["n1"]),
        // https://github.com/etcd-io/etcd/issues/11947
        ("nospace-journal", "quota-exceeded", &["n1"]),
        // https://github.com/etcd-io/etcd/issues/3504
        ("wiped-disk", "data-lost", &["n1"]),
    ] {
        let diagnosis = incident(name);
        assert_first(&diagnosis, cause, servers);
        assert_eq!(diagnosis.named().count(), 1, "{diagnosis}");
    }
}

#[test]
fn planned_work_and_a_late_gauge_are_no_faults() {
    for (name, planned) in [
        ("move-leader", &["a transfer of leadership from n1"][..]),
        ("two-members-removed", &["the removal of n4, n5"]),
        ("nomad-late-gauge", &[]),
    ] {
        let diagnosis = incident(name);
        assert_eq!(diagnosis.health, Health::NoFault, "{diagnosis}");
        assert_eq!(diagnosis.planned, planned);
    }
}

#[test]
fn empty_pages_are_an_error() {
    let failure = gather(&[&fixture("incidents/empty-pages")])
        .err()
        .expect("there is no data");
    assert_eq!(failure.exit, exit::DATA);
}

#[test]
fn a_histogram_on_one_page_is_quoted_with_its_numbers() {
    let text = &incident("fsync-histogram").causes[0].evidence.pro[0].text;
    assert_eq!(
        text,
        "n1: 50 % of the fsyncs since the start took over 256 ms"
    );
}

#[test]
fn a_wiped_disk_is_replaced_after_a_check_and_a_backup() {
    let diagnosis = incident("wiped-disk");
    let kinds: Vec<StepKind> = diagnosis.causes[0]
        .plan
        .next
        .iter()
        .map(|step| step.kind)
        .take(4)
        .collect();
    assert_eq!(
        kinds,
        [
            StepKind::Check,
            StepKind::Check,
            StepKind::Backup,
            StepKind::Repair
        ]
    );
    assert_golden(&diagnosis, "wiped-disk");
}
