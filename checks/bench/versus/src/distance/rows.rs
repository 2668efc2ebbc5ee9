//! The rows of the table, their goals, and the table in Markdown.

use std::time::Duration;

use raftlab_common::format::float;

use crate::system::System;
use crate::table::median;

/// Longest outage that is measured.
pub const OUTAGE_MAX: Duration = Duration::from_secs(10);

/// Longest time that a learner gets to catch up.
pub const JOIN_MAX: Duration = Duration::from_secs(60);

/// The rows in their order: title, decimal places, and goal.
#[rustfmt::skip]
const ROWS: [(Quantity, &str, usize, Goal); 15] = [
    (Quantity::ManyClients, "25 ms each way, 512 clients, 1 KB: writes/s", 0, Goal::TimesEtcd(1.5)),
    (Quantity::LargeValues, "25 ms each way, 64 clients, 16 KB: writes/s", 0, Goal::TimesEtcd(1.2)),
    (Quantity::SmallValues, "25 ms each way, 64 clients, 1 KB: writes/s", 0, Goal::TimesEtcd(0.95)),
    (Quantity::BytesSent, "the same: bytes sent per byte of value and follower", 2, Goal::AtMost(1.2)),
    (Quantity::Lag, "one follower 25 ms away, 250 writes/s of 16 KB: its highest lag in entries", 0, Goal::Below(50.0)),
    (Quantity::Outage, "then the near follower is killed: seconds without a write", 2, Goal::Below(0.3)),
    (Quantity::WithoutLoss, "no delay, no loss, 64 clients, 1 KB: writes/s", 0, Goal::None),
    (Quantity::WithLoss, "1 % loss, 64 clients, 1 KB: writes/s", 0, Goal::HalfOfLossless),
    (Quantity::LargeWithLoss, "1 % loss, 64 clients, 16 KB: writes/s", 0, Goal::Progress),
    (Quantity::LossElections, "the same: elections", 0, Goal::Zero),
    (Quantity::StoreGap, "a store of {size} MB under load: longest gap between writes in seconds", 2, Goal::Below(0.5)),
    (Quantity::StoreElections, "the same: elections", 0, Goal::Zero),
    (Quantity::Memory, "the same: peak memory of a server in MB", 0, Goal::BelowTimesData(1.5)),
    (Quantity::DiskBytes, "the same: bytes written to the leader's disk per byte of new values", 1, Goal::AtMost(6.0)),
    (Quantity::Join, "an empty server joins that cluster under load: seconds", 1, Goal::NoSlowerThanEtcd),
];

/// A measured quantity. [`ROWS`] describes each one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantity {
    ManyClients,
    LargeValues,
    SmallValues,
    BytesSent,
    Lag,
    Outage,
    WithoutLoss,
    WithLoss,
    LargeWithLoss,
    LossElections,
    StoreGap,
    StoreElections,
    Memory,
    DiskBytes,
    Join,
}

/// Values of all rounds. A time is infinite if the benchmark stopped waiting.
#[derive(Default)]
pub struct Results(Vec<Measurement>);

struct Measurement {
    row: Quantity,
    system: System,
    value: f64,
}

/// A goal for raftlab's value.
#[derive(Clone, Copy)]
enum Goal {
    None,
    TimesEtcd(f64),
    AtMost(f64),
    Below(f64),
    HalfOfLossless,
    Progress,
    Zero,
    BelowTimesData(f64),
    NoSlowerThanEtcd,
}

impl Results {
    /// Adds the value of one round.
    pub fn add(&mut self, row: Quantity, system: System, value: f64) {
        self.0.push(Measurement { row, system, value });
    }

    /// Prints the medians of the rows that were measured. A dash stands for a missing value or verdict.
    pub fn print(&self, store_mb: u64) {
        println!("| row | raftlab | etcd | goal | met? |\n|---|--:|--:|---|---|");
        for (row, title, places, goal) in ROWS {
            if !self.0.iter().any(|measurement| measurement.row == row) {
                continue;
            }

            let title = title.replace("{size}", &store_mb.to_string());
            let ours = cell(row, self.median(row, System::Raftlab), places);
            let theirs = cell(row, self.median(row, System::Etcd), places);
            let met = match self.is_met(row, goal, store_mb) {
                Some(true) => "yes",
                Some(false) => "**no**",
                None => "-",
            };
            println!("| {title} | {ours} | {theirs} | {} | {met} |", goal.text());
        }
    }

    /// Returns whether raftlab meets a goal. `None` if there is no goal, or a value is missing.
    fn is_met(&self, row: Quantity, goal: Goal, store_mb: u64) -> Option<bool> {
        let ours = self.median(row, System::Raftlab);
        let etcd = self.median(row, System::Etcd);
        let lossless = self.median(Quantity::WithoutLoss, System::Raftlab);

        // A missing value is NaN, which has no order.
        let compared_to = |limit: f64| ours.partial_cmp(&limit);
        let is_within_limit = match goal {
            Goal::None => return None,
            Goal::TimesEtcd(factor) => compared_to(factor * etcd)?.is_ge(),
            Goal::AtMost(limit) => compared_to(limit)?.is_le(),
            Goal::Below(limit) => compared_to(limit)?.is_lt(),
            Goal::HalfOfLossless => compared_to(lossless / 2.0)?.is_ge(),
            Goal::Progress => compared_to(0.0)?.is_gt(),
            Goal::Zero => compared_to(0.0)?.is_le(),
            Goal::BelowTimesData(factor) => compared_to(factor * float(store_mb))?.is_lt(),
            Goal::NoSlowerThanEtcd => compared_to(etcd)?.is_le(),
        };
        Some(ours.is_finite() && is_within_limit)
    }

    fn median(&self, row: Quantity, system: System) -> f64 {
        let rounds = self
            .0
            .iter()
            .filter(|measurement| measurement.row == row && measurement.system == system);
        median(rounds.map(|measurement| measurement.value))
    }
}

impl Goal {
    fn text(self) -> String {
        match self {
            Goal::None => "-".into(),
            Goal::TimesEtcd(factor) => format!("at least {factor} × etcd"),
            Goal::AtMost(limit) => format!("at most {limit}"),
            Goal::Below(limit) => format!("below {limit}"),
            Goal::HalfOfLossless => "at least half of that without loss".into(),
            Goal::Progress => "progress".into(),
            Goal::Zero => "none".into(),
            Goal::BelowTimesData(factor) => format!("below {factor} × the data"),
            Goal::NoSlowerThanEtcd => "no slower than etcd".into(),
        }
    }
}

/// Returns the text of a value.
fn cell(row: Quantity, value: f64, places: usize) -> String {
    match row {
        _ if value.is_nan() => "-".into(),
        Quantity::Outage if value.is_infinite() => format!("> {}", OUTAGE_MAX.as_secs()),
        Quantity::Join if value.is_infinite() => format!("> {}", JOIN_MAX.as_secs()),
        _ => format!("{value:.places$}"),
    }
}
