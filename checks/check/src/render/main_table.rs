//! The table of the main properties in the terminal, where each row appears as soon as it is known.

use raftlab_common::Verdict;
use raftlab_suites::main_checks::MAIN_CHECKS;
use raftlab_terminal::console::{Console, wrap_list, wrap_words};

use super::text::mark;
use crate::report::main_properties::{LEGEND, MainRow};

const HEADING: &str =
    "  exhaustive search       servers terms writes crashes   features, other limits\n";

/// Column in which the features of a row start.
const FEATURES_COLUMN: usize = 57;

/// The rows so far, in the order of [`MAIN_CHECKS`].
#[derive(Default)]
pub(crate) struct MainTable([Option<MainRow>; MAIN_CHECKS.len()]);

impl MainTable {
    /// Stores a row, and returns the text of each one that is no longer waiting for an earlier one.
    pub fn add(&mut self, row: MainRow, console: &Console) -> String {
        let shown = self.finished().count();
        let position = MAIN_CHECKS.iter().position(|main| main.rule == row.rule);
        self.0[position.unwrap_or_default()] = Some(row);

        let mut text = String::new();
        for (position, row) in self.finished().enumerate().skip(shown) {
            if position == 0 {
                text += HEADING;
            }
            text += &lines(row, console);
            if position + 1 == MAIN_CHECKS.len() {
                text.extend(LEGEND.map(|line| format!("  {line}\n")));
            }
        }
        text
    }

    /// Returns the rows up to the first one that is missing. A search that another job has ended counts as missing,
    /// because the violation of that job is what matters.
    fn finished(&self) -> impl Iterator<Item = &MainRow> {
        let rows = self.0.iter().map_while(Option::as_ref);
        rows.take_while(|row| row.verdict != Verdict::Incomplete)
    }
}

fn lines(row: &MainRow, console: &Console) -> String {
    let [servers, terms, writes, crashes] = row.maxima;
    let without = format!("without the rule {}, {}", row.rule, row.outcome);
    format!(
        "{} {:24}{servers:>7} {terms:>5} {writes:>6} {crashes:>7}   {}\n    {}\n",
        mark(row.verdict, console),
        row.name,
        wrap_list(&row.others, FEATURES_COLUMN),
        wrap_words(&without, 4)
    )
}
