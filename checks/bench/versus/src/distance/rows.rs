//! The rows of the table, their goals, and the table in Markdown.

use crate::system::System;
use crate::table::median;

/// The rows in their order: title, decimal places, and goal.
#[rustfmt::skip]
const ROWS: [(Quantity, &str, usize, Goal); 8] = [
    (Quantity::ManyClients, "25 ms each way, 512 clients, 1 KB: writes/s", 0, Goal::TimesEtcd(1.5)),
    (Quantity::LargeValues, "25 ms each way, 64 clients, 16 KB: writes/s", 0, Goal::TimesEtcd(1.2)),
    (Quantity::SmallValues, "25 ms each way, 64 clients, 1 KB: writes/s", 0, Goal::TimesEtcd(0.95)),
    (Quantity::BytesSent, "the same: bytes sent per byte of value and follower", 2, Goal::AtMost(1.2)),
    (Quantity::WithoutLoss, "no delay, no loss, 64 clients, 1 KB: writes/s", 0, Goal::None),
    (Quantity::WithLoss, "1 % loss, 64 clients, 1 KB: writes/s", 0, Goal::HalfOfLossless),
    (Quantity::LargeWithLoss, "1 % loss, 64 clients, 16 KB: writes/s", 0, Goal::Progress),
    (Quantity::LossElections, "the same: elections", 0, Goal::Zero),
];

/// A measured quantity. [`ROWS`] describes each one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantity {
    ManyClients,
    LargeValues,
    SmallValues,
    BytesSent,
    WithoutLoss,
    WithLoss,
    LargeWithLoss,
    LossElections,
}

/// Values of all rounds.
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
    HalfOfLossless,
    Progress,
    Zero,
}

impl Results {
    /// Adds the value of one round.
    pub fn add(&mut self, row: Quantity, system: System, value: f64) {
        self.0.push(Measurement { row, system, value });
    }

    /// Prints the medians of the rows that were measured. A dash stands for a missing value or verdict.
    pub fn print(&self) {
        println!("| row | raftlab | etcd | goal | met? |\n|---|--:|--:|---|---|");
        for (row, title, places, goal) in ROWS {
            if !self.0.iter().any(|measurement| measurement.row == row) {
                continue;
            }

            let ours = cell(self.median(row, System::Raftlab), places);
            let theirs = cell(self.median(row, System::Etcd), places);
            let met = match self.is_met(row, goal) {
                Some(true) => "yes",
                Some(false) => "**no**",
                None => "-",
            };
            println!("| {title} | {ours} | {theirs} | {} | {met} |", goal.text());
        }
    }

    /// Returns whether raftlab meets a goal. `None` if there is no goal, or a value is missing.
    fn is_met(&self, row: Quantity, goal: Goal) -> Option<bool> {
        let ours = self.median(row, System::Raftlab);
        let etcd = self.median(row, System::Etcd);
        let lossless = self.median(Quantity::WithoutLoss, System::Raftlab);

        // A missing value is NaN, which has no order.
        let compared_to = |limit: f64| ours.partial_cmp(&limit);
        Some(match goal {
            Goal::None => return None,
            Goal::TimesEtcd(factor) => compared_to(factor * etcd)?.is_ge(),
            Goal::AtMost(limit) => compared_to(limit)?.is_le(),
            Goal::HalfOfLossless => compared_to(lossless / 2.0)?.is_ge(),
            Goal::Progress => compared_to(0.0)?.is_gt(),
            Goal::Zero => compared_to(0.0)?.is_le(),
        })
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
            Goal::HalfOfLossless => "at least half of that without loss".into(),
            Goal::Progress => "progress".into(),
            Goal::Zero => "none".into(),
        }
    }
}

/// Returns the text of a value.
fn cell(value: f64, places: usize) -> String {
    if value.is_nan() {
        "-".into()
    } else {
        format!("{value:.places$}")
    }
}
