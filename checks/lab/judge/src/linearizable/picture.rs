//! Draws operations as bars, with time from left to right and one or more lanes for each client.
//!
//! Only the order of starts and ends is correct, not their distance: each has a column of its own, and a bar is as long
//! as its text. The times are listed below the drawing.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::history::Operation;

/// Number of characters of an operation that fit into its bar.
const LABEL_CHARS_MAX: usize = 40;

/// The columns of an operation's start and end, counted from 0.
#[derive(Clone, Copy, Default)]
struct Columns {
    start: usize,
    end: usize,
}

/// An operation as it is drawn.
struct Bar {
    columns: Columns,
    text: String,
}

/// Bars that do not overlap, from left to right.
type Lane = Vec<Bar>;

/// One of the two ends of a bar. An operation that starts when another one ends is concurrent with it, so starts are
/// sorted first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Edge {
    Start,
    End,
}

/// Draws the operations.
pub fn draw(operations: &[Operation]) -> String {
    let lanes_by_client = lanes(operations);
    let digits = lanes_by_client
        .keys()
        .map(|client| client.to_string().len());
    // A client's name is `c` followed by its number.
    let name_width = digits.max().unwrap_or(0) + 1;

    let mut picture = String::new();
    for (client, lanes) in &lanes_by_client {
        for lane in lanes {
            let mut line = format!("  {:name_width$}  ", format!("c{client}"));
            let margin = line.chars().count();
            for bar in lane {
                let gap = margin + bar.columns.start - line.chars().count();
                line.extend(std::iter::repeat_n(' ', gap));
                line.push_str(&bar.text);
            }
            picture.push_str(line.trim_end());
            picture.push('\n');
        }
    }

    for operation in operations {
        let client = format!("c{}", operation.client);
        let when = match definite_end(operation) {
            Some(end) => format!("{} to {end} µs", operation.start_us),
            None => format!("from {} µs on", operation.start_us),
        };
        let _ = writeln!(picture, "  {client:name_width$}  {when}: {operation}");
    }
    picture
}

/// Puts each operation into the first lane of its client that has room for it.
fn lanes(operations: &[Operation]) -> BTreeMap<u64, Vec<Lane>> {
    let mut lanes_by_client: BTreeMap<u64, Vec<Lane>> = BTreeMap::new();
    for (operation, columns) in operations.iter().zip(columns(operations)) {
        let text = bar(operation, columns.end - columns.start);
        let bar = Bar { columns, text };

        let lanes = lanes_by_client.entry(operation.client).or_default();
        let has_room = |lane: &Lane| {
            lane.last()
                .is_none_or(|last| last.columns.end < columns.start)
        };
        match lanes.iter().position(has_room) {
            Some(index) => lanes[index].push(bar),
            None => lanes.push(vec![bar]),
        }
    }
    lanes_by_client
}

/// Assigns columns to the operations, so that all starts and ends are in the order of their times.
fn columns(operations: &[Operation]) -> Vec<Columns> {
    let mut edges = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        let end_us = definite_end(operation).unwrap_or(u64::MAX);
        edges.push((operation.start_us, Edge::Start, index));
        edges.push((end_us, Edge::End, index));
    }
    edges.sort_unstable();

    let mut columns = vec![Columns::default(); operations.len()];
    let mut next_free = 0;
    for (_, edge, index) in edges {
        let bar = &mut columns[index];
        match edge {
            Edge::Start => {
                bar.start = next_free;
                next_free += 2;
            }
            Edge::End => {
                // The bar is `|-`, the label, at least one `-`, and the closing character in the column `end`.
                let length_min = label(&operations[index]).chars().count() + 3;
                bar.end = next_free.max(bar.start + length_min);
                next_free = bar.end + 1;
            }
        }
    }
    columns
}

/// Returns the time of the response, if the operation is known to have taken effect by then.
fn definite_end(operation: &Operation) -> Option<u64> {
    operation.end_us.filter(|_| operation.is_done())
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
