//! Tables as lines of text. They are narrow enough to be read without scrolling.

use comfy_table::{CellAlignment, presets};

/// Cell without a value.
pub const NONE: &str = "–";

/// A table, built column by column.
#[derive(Debug, Default)]
pub struct Table {
    columns: Vec<Column>,
}

#[derive(Debug)]
struct Column {
    /// Heading. It may have several lines.
    title: String,
    cells: Vec<String>,
    alignment: CellAlignment,
}

impl Table {
    /// Adds a column of words, which are aligned to the left.
    pub fn words(&mut self, title: &str, cells: impl Iterator<Item = String>) {
        self.add(title, cells.collect(), CellAlignment::Left);
    }

    /// Adds a column of figures, which are aligned to the right.
    pub fn figures(&mut self, title: &str, cells: impl Iterator<Item = String>) {
        self.add(title, cells.collect(), CellAlignment::Right);
    }

    /// Adds a column, unless none of its cells has a value.
    fn add(&mut self, title: &str, cells: Vec<String>, alignment: CellAlignment) {
        if cells.iter().any(|cell| cell != NONE) {
            self.columns.push(Column {
                title: title.to_string(),
                cells,
                alignment,
            });
        }
    }

    /// Drops the columns with these titles, in this order, until the table is at most `width` characters wide.
    pub fn fit(&mut self, width: usize, dispensable: &[&str]) {
        for title in dispensable {
            if self.lines().iter().any(|line| line.chars().count() > width) {
                self.columns.retain(|column| column.title != *title);
            }
        }
    }

    /// Returns the lines of the heading and of all rows. A table without rows has no lines.
    pub fn lines(&self) -> Vec<String> {
        let title_heights = self
            .columns
            .iter()
            .map(|column| column.title.lines().count());
        let heading_height = title_heights.max().unwrap_or(0);

        let mut rows: Vec<Vec<&str>> = Vec::new();
        for column in &self.columns {
            // A short title stands directly above its cells.
            let mut texts = vec![""; heading_height - column.title.lines().count()];
            texts.extend(column.title.lines());
            texts.extend(column.cells.iter().map(String::as_str));
            rows.resize(texts.len(), Vec::new());
            rows.iter_mut()
                .zip(texts)
                .for_each(|(row, text)| row.push(text));
        }

        let mut table = comfy_table::Table::new();
        table.load_style(presets::NOTHING).add_rows(rows);
        for (shown, column) in table.column_iter_mut().zip(&self.columns) {
            shown
                .set_padding((0, 2))
                .set_cell_alignment(column.alignment);
        }
        table.trim_fmt().lines().map(String::from).collect()
    }
}
