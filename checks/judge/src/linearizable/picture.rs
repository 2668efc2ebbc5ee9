//! Draws operations as bars, with time from left to right and one or more lanes for each client.
//!
//! Only the order of starts and ends is correct, not their distance: each has a column of its own, and a bar is as long
//! as its text. The times are listed below the drawing.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::history::Operation;

/// Number of characters of an operation that fit into its bar.
const LABEL_CHARS_MAX: usize = 40;

/// A bar with the columns of its start and end.
struct Bar {
    from: usize,
    to: usize,
    text: String,
}

/// Draws the operations.
pub fn draw(operations: &[Operation]) -> String {
    let mut picture = String::new();
    let mut lanes: BTreeMap<u64, Vec<Vec<Bar>>> = BTreeMap::new();
    for (operation, (from, to)) in operations.iter().zip(columns(operations)) {
        let bar = Bar {
            from,
            to,
            text: bar(operation, to - from),
        };
        let of_client = lanes.entry(operation.client).or_default();
        match of_client
            .iter_mut()
            .find(|lane| lane.last().is_none_or(|last| last.to < bar.from))
        {
            Some(lane) => lane.push(bar),
            None => of_client.push(vec![bar]),
        }
    }
    let width = lanes
        .keys()
        .map(|client| client.to_string().len())
        .max()
        .unwrap_or(0)
        + 1;
    for (client, lanes) in &lanes {
        for lane in lanes {
            let mut line = format!("  {:width$}  ", format!("c{client}"));
            let begin = line.chars().count();
            for bar in lane {
                let gap = begin + bar.from - line.chars().count();
                line.extend(std::iter::repeat_n(' ', gap));
                line.push_str(&bar.text);
            }
            picture.push_str(line.trim_end());
            picture.push('\n');
        }
    }
    for operation in operations {
        let client = format!("c{}", operation.client);
        let when = match operation.end_us.filter(|_| operation.is_done()) {
            Some(end) => format!("{} to {end} µs", operation.start_us),
            None => format!("from {} µs on", operation.start_us),
        };
        let _ = writeln!(picture, "  {client:width$}  {when}: {operation}");
    }
    picture
}

/// Returns the columns of each operation's start and end, from 0.
fn columns(operations: &[Operation]) -> Vec<(usize, usize)> {
    // If one operation starts when another one ends, they are concurrent, so starts come first.
    let mut moments: Vec<(u64, bool, usize)> = Vec::new();
    for (at, operation) in operations.iter().enumerate() {
        moments.push((operation.start_us, false, at));
        moments.push((
            operation
                .end_us
                .filter(|_| operation.is_done())
                .unwrap_or(u64::MAX),
            true,
            at,
        ));
    }
    moments.sort_unstable();
    let mut columns = vec![(0, 0); operations.len()];
    let mut next = 0;
    for (_, is_end, at) in moments {
        if is_end {
            columns[at].1 = next.max(columns[at].0 + label(&operations[at]).chars().count() + 3);
            next = columns[at].1 + 1;
        } else {
            columns[at].0 = next;
            next += 2;
        }
    }
    columns
}

/// Returns the text of a bar, such as `|-get → "a"---|`. The end stays open if the outcome is not definite.
fn bar(operation: &Operation, length: usize) -> String {
    let label = label(operation);
    let fill = "-".repeat(length - 2 - label.chars().count());
    let end = if operation.is_done() { '|' } else { '…' };
    format!("|-{label}{fill}{end}")
}

fn label(operation: &Operation) -> String {
    let whole = operation.to_string();
    if whole.chars().count() <= LABEL_CHARS_MAX {
        return whole;
    }
    whole
        .chars()
        .take(LABEL_CHARS_MAX - 1)
        .chain(['…'])
        .collect()
}
