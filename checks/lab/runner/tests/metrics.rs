//! Pages of metrics in the Prometheus text format.

use std::collections::BTreeMap;

use raftlab_runner::monitoring::metrics::{fired, together, values};

const PAGE: &str = "# HELP raftlab_term The term.\n# TYPE raftlab_term gauge\nraftlab_term 3\n\
    # TYPE raftlab_faults_fired counter\nraftlab_faults_fired_total{fault=\"link_cut\"} 12\n\
    raftlab_faults_fired_total{fault=\"pause\"} 0\n# EOF\n";

/// Returns the values of a metric, without their labels.
fn numbers(page: &str, name: &str) -> Vec<f64> {
    values(page, name).map(|(_, value)| value).collect()
}

#[test]
fn a_metric_is_found_by_its_complete_name() {
    assert_eq!(numbers(PAGE, "raftlab_term"), [3.0]);
    assert!(numbers(PAGE, "raftlab_ter").is_empty());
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
}

#[test]
fn a_timestamp_is_not_the_value() {
    let page = "m 3 1700000000000\nm{a=\"b\"} 4 1700000000000\nm  {a = \"b\" , }\t5\n";
    assert_eq!(numbers(page, "m"), [3.0, 4.0, 5.0]);
}

#[test]
fn a_label_may_contain_commas_braces_and_quotes() {
    let page = r#"m{list="x,role=y",odd="} 7 \"{\\",role="z"} 2 # {trace="a"} 9"#;
    let (labels, value) = values(page, "m").next().expect("a value");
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
    let page = "# m 1\nm{a=\"b 2\nm{a=b} 3\nm\nm x\nother 4\nm{} 5\n";
    assert_eq!(numbers(page, "m"), [5.0]);
}
