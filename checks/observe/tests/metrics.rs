//! Pages of metrics in the Prometheus text format.

use std::collections::BTreeMap;

use raftlab_observe::metrics::{apart, fired, together, value};

const PAGE: &str = "# HELP raftlab_term The term.\n# TYPE raftlab_term gauge\nraftlab_term 3\n\
    # TYPE raftlab_faults_fired counter\nraftlab_faults_fired_total{fault=\"link_cut\"} 12\n\
    raftlab_faults_fired_total{fault=\"pause\"} 0\n# EOF\n";

#[test]
fn a_metric_is_found_by_its_complete_name() {
    assert_eq!(value(PAGE, "raftlab_term"), Some(3.0));
    assert_eq!(value(PAGE, "raftlab_ter"), None);
    let fired = fired(PAGE);
    assert_eq!((fired[0].fault.as_str(), fired[0].fired, fired.len()), ("link_cut", 12, 2));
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
    let pages = BTreeMap::from([("n1".to_string(), format!("# TYPE raftlab_member gauge\n{member}\n"))]);
    assert_eq!(apart(&together(&pages)), [(Some("n1".to_string()), format!("{member}\n"))]);
    assert_eq!(apart(member), [(None, format!("{member}\n"))]);
}
