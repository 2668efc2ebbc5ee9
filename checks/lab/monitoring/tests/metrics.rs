//! Pages of metrics in the Prometheus text format.

use std::collections::BTreeMap;

use raftlab_monitoring::metrics::{Page, fired, together};
use raftlab_monitoring::{Role, Sample, System};

const PAGE: &str = "# HELP raftlab_term The term.\n# TYPE raftlab_term gauge\nraftlab_term 3\n\
    # TYPE raftlab_faults_fired counter\nraftlab_faults_fired_total{fault=\"link_cut\"} 12\n\
    raftlab_faults_fired_total{fault=\"pause\"} 0\n# EOF\n";

#[test]
fn a_metric_is_found_by_its_complete_name() {
    assert_eq!(Page::new(PAGE).value("raftlab_term", &[]), Some(3.0));
    assert_eq!(Page::new(PAGE).value("raftlab_ter", &[]), None);
    let fired = fired(PAGE);
    assert_eq!(
        (fired[0].fault.as_str(), fired[0].fired, fired.len()),
        ("link_cut", 12, 2)
    );
}

#[test]
fn merged_pages_have_an_instance_label() {
    let pages = ["n1", "n2"].map(|server| (server.to_string(), PAGE.to_string()));
    let page = together(&BTreeMap::from(pages));
    let start = "# HELP raftlab_term The term.\n# TYPE raftlab_term gauge\nraftlab_term{instance=\"n1\"} 3\n\
        raftlab_term{instance=\"n2\"} 3\n";
    assert!(page.starts_with(start), "{page}");
    assert!(page.contains("raftlab_faults_fired_total{instance=\"n2\",fault=\"link_cut\"} 12\n"));
    assert_eq!(page.matches("# TYPE raftlab_faults_fired ").count(), 1);
    assert!(page.ends_with("0\n# EOF\n"));
    // A label set by the server itself is kept.
    let member = "raftlab_member{server=\"n3\",standing=\"voter\"} 1";
    let pages = BTreeMap::from([(
        "n1".to_string(),
        format!("# TYPE raftlab_member gauge\n{member}\n"),
    )]);
    for (text, instance) in [(together(&pages), Some("n1")), (member.to_string(), None)] {
        let pages = Page::new(&text).by_instance();
        assert_eq!(pages.len(), 1);
        assert_eq!(
            pages[&instance].value("raftlab_member", &[("server", "n3")]),
            Some(1.0)
        );
    }
}

#[test]
fn a_timestamp_is_not_the_value() {
    let page = Page::new(
        "plain 3 1700000000000\nlabelled{a=\"b\"} 4 1700000000000\nspaced  {a = \"b\" , }\t5\n",
    );
    let values = ["plain", "labelled", "spaced"].map(|name| page.value(name, &[]));
    assert_eq!(values, [Some(3.0), Some(4.0), Some(5.0)]);
}

#[test]
fn a_label_may_contain_commas_braces_and_quotes() {
    let page = Page::new(r#"m{list="x,role=y",odd="} 7 \"{\\",role="z"} 2 # {trace="a"} 9"#);
    let (labels, value) = page.values("m").next().expect("a value");
    let labels = ["list", "odd", "role", "trace"].map(|label| labels.get(label));
    assert_eq!(
        (labels, Some(value)),
        (
            [Some("x,role=y"), Some(r#"} 7 \"{\\"#), Some("z"), None],
            Some(2.0)
        )
    );
}

#[test]
fn comments_and_damaged_lines_are_skipped() {
    let page = Page::new("# m 1\nm{a=\"b 2\nm{a=b} 3\nm\nm x\nother 4\nm{} 5\n");
    assert_eq!(
        page.values("m").map(|(_, value)| value).collect::<Vec<_>>(),
        [5.0]
    );
}

#[test]
fn a_quantile_is_the_bound_of_its_bucket() {
    let page = Page::new("h{le=\"0.2\"} 9\nh{le=\"0.1\"} 5\nh{le=\"+Inf\"} 10\n");
    assert_eq!(
        [0.5, 0.9, 0.99].map(|share| page.quantile("h", share)),
        [Some(0.1), Some(0.2), None]
    );
}

#[test]
fn the_pages_of_all_systems_become_the_same_sample() {
    let wal = |prefix: &str| {
        format!(
            "{prefix}_fsync_duration_seconds_sum 2.5\n{prefix}_fsync_duration_seconds_count 2\n"
        )
    };
    let store = |prefix: &str| {
        format!("{prefix}_boltdb_storeLogs_sum 2500\n{prefix}_boltdb_storeLogs_count 2\n")
    };
    for (system, page) in [
        (
            System::Raftlab,
            wal("raftlab_wal") + "raftlab_role{role=\"leader\"} 1\n",
        ),
        (
            System::Etcd,
            wal("etcd_disk_wal") + "etcd_server_is_leader 1\n",
        ),
        (
            System::Hashicorp,
            store("consul_raft") + "consul_server_isLeader 1\n",
        ),
    ] {
        let sample = Sample::of_page(0, "n1", Page::new(&page)).expect("a sample");
        assert_eq!(
            (sample.system, sample.role),
            (Some(system), Some(Role::Leader))
        );
        assert_eq!(
            (sample.fsyncs, sample.fsync_sum_us),
            (Some(2), Some(2_500_000)),
            "{system:?}"
        );
    }
    assert_eq!(Sample::of_page(0, "n1", Page::new("up 1\n")), None);
}
