//! The table that compares the systems: medians of all runs, and the ratio of the throughputs.

use std::collections::BTreeMap;

use serde_json::Value;

/// The conditions that the runs in one row share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Conditions {
    medium: String,
    operation: String,
    clients: u64,
}

/// The results of runs, by the name of their system.
type Runs = BTreeMap<String, Vec<Value>>;

/// The pairs of columns after the ratio: heading, field of a run, and decimal places.
const PAIRS: [(&str, &str, usize); 4] = [
    ("p50 ms", "p50_ms", 2),
    ("p99 ms", "p99_ms", 2),
    ("fsync p50us", "fsync_p50_us", 0),
    ("cpu leader %", "leader_cpu_percent", 0),
];

/// Prints the table for lines of JSON.
pub fn print(lines: &str) -> Result<(), serde_json::Error> {
    let mut rows: BTreeMap<Conditions, Runs> = BTreeMap::new();
    for line in lines.lines().filter(|line| !line.trim().is_empty()) {
        let run: Value = serde_json::from_str(line)?;
        let text = |name: &str| run[name].as_str().unwrap_or_default().to_string();
        let row = Conditions {
            medium: text("medium"),
            operation: text("operation"),
            clients: run["clients"].as_u64().unwrap_or(0),
        };
        let runs = rows.entry(row).or_default();
        runs.entry(text("system")).or_default().push(run);
    }

    let headings = PAIRS
        .map(|(heading, ..)| format!("   {heading:>12} {heading:>12}"))
        .concat();
    println!("medium   op     clients    raftlab/s       etcd/s  ratio{headings}  runs");
    for (row, runs) in &rows {
        print_row(row, runs);
    }

    let all_runs = rows.values().flat_map(BTreeMap::values).flatten();
    let errors: u64 = all_runs.filter_map(|run| run["errors"].as_u64()).sum();
    println!(
        "\nIn each pair of columns, raftlab is on the left and etcd on the right. Failed operations: {errors}."
    );
    Ok(())
}

fn print_row(row: &Conditions, runs: &Runs) {
    let value = |system: &str, field: &str| {
        let of_system = runs.get(system).into_iter().flatten();
        median(of_system.filter_map(|run| run[field].as_f64()))
    };

    let Conditions {
        medium,
        operation,
        clients,
    } = row;
    let ours = value("raftlab", "per_second");
    let theirs = value("etcd", "per_second");
    let ratio = ours / theirs;
    print!("{medium:8} {operation:5} {clients:>8} {ours:>12.0} {theirs:>12.0} {ratio:>6.2}");

    for (_, field, places) in PAIRS {
        let ours = value("raftlab", field);
        let theirs = value("etcd", field);
        print!("   {ours:>12.places$} {theirs:>12.places$}");
    }
    println!(" {:>5}", runs.values().map(Vec::len).min().unwrap_or(0));
}

/// Returns the median, or NaN if there are no values.
pub fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}
