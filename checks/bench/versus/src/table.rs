//! The table that compares the systems: medians of all runs, and the ratio of the throughputs.

use std::collections::BTreeMap;

use serde_json::Value;

/// The key of a row: storage medium, operation, and number of clients.
type Row = (String, String, u64);

/// The pairs of columns after the ratio: heading, field of a run, and decimal places.
const PAIRS: [(&str, &str, usize); 4] = [
    ("p50 ms", "p50_ms", 2),
    ("p99 ms", "p99_ms", 2),
    ("fsync p50us", "fsync_p50_us", 0),
    ("cpu leader %", "leader_cpu_percent", 0),
];

/// Prints the table for lines of JSON.
pub fn print(lines: &str) -> Result<(), serde_json::Error> {
    let mut runs: BTreeMap<Row, BTreeMap<String, Vec<Value>>> = BTreeMap::new();
    for line in lines.lines().filter(|line| !line.trim().is_empty()) {
        let run: Value = serde_json::from_str(line)?;
        let text = |name: &str| run[name].as_str().unwrap_or_default().to_string();
        let row = (
            text("medium"),
            text("operation"),
            run["clients"].as_u64().unwrap_or(0),
        );
        runs.entry(row)
            .or_default()
            .entry(text("system"))
            .or_default()
            .push(run);
    }
    let headings = PAIRS
        .map(|(heading, ..)| format!("   {heading:>12} {heading:>12}"))
        .concat();
    println!("medium   op     clients    raftlab/s       etcd/s  ratio{headings}  runs");
    for ((medium, operation, clients), systems) in &runs {
        let value = |system: &str, field: &str| {
            median(
                systems
                    .get(system)
                    .into_iter()
                    .flatten()
                    .filter_map(|run| run[field].as_f64()),
            )
        };
        let (ours, theirs) = (value("raftlab", "per_second"), value("etcd", "per_second"));
        print!(
            "{medium:8} {operation:5} {clients:>8} {ours:>12.0} {theirs:>12.0} {:>6.2}",
            ours / theirs
        );
        for (_, field, places) in PAIRS {
            print!(
                "   {:>12.places$} {:>12.places$}",
                value("raftlab", field),
                value("etcd", field)
            );
        }
        println!(" {:>5}", systems.values().map(Vec::len).min().unwrap_or(0));
    }
    let errors: u64 = runs
        .values()
        .flat_map(BTreeMap::values)
        .flatten()
        .filter_map(|run| run["errors"].as_u64())
        .sum();
    println!(
        "\nIn each pair of columns, raftlab is on the left and etcd on the right. Failed operations: {errors}."
    );
    Ok(())
}

/// Returns the median, or NaN if there are no values.
pub fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}
