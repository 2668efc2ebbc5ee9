//! Tables and bar charts of an overview page.

use std::fmt::Write;

use raftlab_common::format::{float, grouped};

use super::marked;
use crate::escape;

/// A table. It is left out of its page if it has no rows.
#[derive(Clone, Debug, Default)]
pub struct Table {
    /// Headings of the columns. There may be none.
    pub head: Vec<String>,
    /// The cells of each row.
    pub rows: Vec<Vec<Cell>>,
    /// True if a click on a heading sorts the rows.
    pub is_sortable: bool,
}

/// A cell of a [`Table`].
#[derive(Clone, Debug, Default)]
pub struct Cell {
    /// Contents. What is between backquotes becomes code.
    pub text: String,
    /// Value by which the cell is sorted. Cells that have one are aligned to the right.
    pub number: Option<f64>,
    /// Emphasis.
    pub tone: Tone,
    /// Commands that a click on the cell shows.
    pub commands: Vec<String>,
}

/// The emphasis of a [`Cell`].
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Tone {
    /// None.
    #[default]
    Plain,
    /// Bold text.
    Strong,
    /// A success.
    Good,
    /// A failure.
    Bad,
    /// Something that deserves a second look.
    Doubtful,
    /// A background whose strength, from 0 to 1, shows an amount.
    Shade(f64),
}

impl Cell {
    /// Creates a cell with a text.
    pub fn text(text: impl Into<String>) -> Cell {
        Cell {
            text: text.into(),
            ..Cell::default()
        }
    }

    /// Creates a cell with a count.
    pub fn count(count: u64) -> Cell {
        Cell {
            number: Some(float(count)),
            ..Cell::text(grouped(count))
        }
    }

    /// Gives the cell a `tone`.
    #[must_use]
    pub fn in_tone(self, tone: Tone) -> Cell {
        Cell { tone, ..self }
    }

    fn html(&self) -> String {
        let tone = match self.tone {
            Tone::Plain => String::new(),
            Tone::Strong => r#" class="strong""#.into(),
            Tone::Good => r#" class="good""#.into(),
            Tone::Bad => r#" class="bad""#.into(),
            Tone::Doubtful => r#" class="doubtful""#.into(),
            Tone::Shade(strength) => format!(r#" class="shade" style="--shade: {strength:.2}""#),
        };
        let number = self
            .number
            .map_or_default(|number| format!(r#" data-number="{number}""#));

        let mut text = marked(&self.text);
        if !self.commands.is_empty() {
            let commands: Vec<_> = self.commands.iter().map(|line| escape(line)).collect();
            let commands = commands.join("\n");
            text = format!("<details><summary>{text}</summary><pre>{commands}</pre></details>");
        }
        format!("<td{tone}{number}>{text}</td>")
    }
}

impl Table {
    /// Creates a table that cannot be sorted.
    pub fn new(head: &[&str], rows: impl IntoIterator<Item = Vec<Cell>>) -> Table {
        Table {
            head: head.iter().map(ToString::to_string).collect(),
            rows: rows.into_iter().collect(),
            is_sortable: false,
        }
    }

    /// Returns whether a `column` has numbers.
    pub fn has_numbers(&self, column: usize) -> bool {
        let mut cells = self.rows.iter().filter_map(|row| row.get(column));
        cells.any(|cell| cell.number.is_some())
    }

    pub(super) fn html(&self) -> String {
        if self.rows.is_empty() {
            return String::new();
        }

        let mut html = String::from(r#"<div class="scroll" tabindex="0"><table><thead><tr>"#);
        for (column, heading) in self.head.iter().enumerate() {
            let class = if self.has_numbers(column) {
                r#" class="number""#
            } else {
                ""
            };
            let mut heading = marked(heading);
            if self.is_sortable {
                heading = format!("<button>{heading}</button>");
            }
            let _ = write!(html, "<th{class}>{heading}</th>");
        }
        html += "</tr></thead><tbody>\n";
        for row in &self.rows {
            let cells: String = row.iter().map(Cell::html).collect();
            let _ = writeln!(html, "<tr>{cells}</tr>");
        }
        html + "</tbody></table></div>\n"
    }
}

/// Returns a chart with a bar for each of these `values`, which are numbered from 0. It is empty if there are none.
pub(super) fn bars(values: &[u64]) -> String {
    let label_every = match values.len() {
        ..=12 => 1,
        bars => 5 * bars.div_ceil(50),
    };
    let Some(highest) = values.iter().copied().max() else {
        return String::new();
    };
    let mut html = format!(
        r#"<figure><small>{}</small><ol class="bars">"#,
        grouped(highest)
    );
    for (position, value) in values.iter().enumerate() {
        let percent = 100.0 * float(*value) / float(highest.max(1));
        let title = format!("{position}: {}", grouped(*value));
        let _ = write!(
            html,
            r#"<li style="height: {percent:.1}%" title="{title}">"#
        );
        if position.is_multiple_of(label_every) {
            let _ = write!(html, "<small>{position}</small>");
        }
    }
    html + "</ol></figure>\n"
}
