//! Results of measurements as a table: each mean with half of its confidence interval.

use std::fmt;

use raftlab_units::format::grouped;

use super::{Document, Interval, Row};

/// Column titles.
pub const HEAD: [&str; 10] = [
    "measured",
    "reads:writes",
    "clients",
    "n",
    "operations/s",
    "read p50, ms",
    "read p99, ms",
    "fsync p50, ms",
    "rounds/read",
    "fsyncs/read",
];

/// Columns that a narrow table lacks, the least important first: n, fsync p50, read p99, and read p50.
const LEAST_IMPORTANT: [usize; 4] = [3, 7, 6, 5];

impl Row {
    /// Returns the cells of the row, one for each column of [`HEAD`].
    pub fn cells(&self) -> [String; 10] {
        let ms = |own: Interval| with_half(own, |us| format!("{:.3}", us / 1000.0));
        let count = |own: Option<Interval>| {
            own.map_or("–".into(), |own| with_half(own, |count| format!("{count:.3}")))
        };
        [
            self.name.clone(),
            format!("{}:{}", self.reads, self.writes),
            self.clients.to_string(),
            self.operations_per_second.n.to_string(),
            with_half(self.operations_per_second, whole),
            ms(self.read_p50_us),
            ms(self.read_p99_us),
            ms(self.fsync_p50_us),
            count(self.rounds_per_read),
            count(self.fsyncs_per_read),
        ]
    }
}

impl Document {
    /// Returns an aligned table, without a line break at the end. If it is wider than `width`, it has fewer columns.
    pub fn table(&self, width: usize) -> String {
        let rows: Vec<_> =
            std::iter::once(HEAD.map(String::from)).chain(self.rows.iter().map(Row::cells)).collect();
        let wide = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        let mut columns: Vec<_> = (0..HEAD.len()).collect();
        for least in LEAST_IMPORTANT {
            if columns.iter().map(|column| wide(*column) + 2).sum::<usize>() - 2 > width {
                columns.retain(|column| *column != least);
            }
        }
        let line = |row: &[String; HEAD.len()]| {
            let numbers = columns[1..].iter().map(|column| format!("  {:>1$}", row[*column], wide(*column)));
            format!("{:1$}", row[0], wide(0)) + &numbers.collect::<String>()
        };
        rows.iter().map(line).collect::<Vec<_>>().join("\n")
    }
}

impl fmt::Display for Document {
    /// Formats the table with all columns.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.table(usize::MAX))
    }
}

fn with_half(own: Interval, write: impl Fn(f64) -> String) -> String {
    let mean = write(own.mean);
    own.half().map_or(mean.clone(), |half| format!("{mean} ± {}", write(half)))
}

/// Formats a rate as a whole number with thousands separators.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a rate, which is at least 0")]
pub fn whole(value: f64) -> String {
    grouped(value.max(0.0).round() as u64)
}
