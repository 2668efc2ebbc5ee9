//! `check list`: lists the checks, rules, properties and witnesses.

use comfy_table::{ColumnConstraint, Table, Width, presets};
use raftlab_checker::catalogue::{CHECKS, Check, Scope};
use raftlab_checker::gallery::{self, Counterexample};
use raftlab_cli::WriteOut;
use raftlab_cli::console::{self, text_width};
use raftlab_model::{Property, WITNESSES, Witness};
use serde_json::{Value, json};

use super::Context;
use crate::cli::Listed;

/// Minimum width for all columns of a list. In a narrower terminal, the last one is left out.
const WIDTH_FOR_ALL: usize = 100;

/// Prints a list: a short one for people, or all details for programs and with `--verbose`.
pub(super) fn list(what: Listed, Context { common, console, .. }: &Context) {
    let (columns, rows) = rows(what, common.verbose == 0 && common.write_out == WriteOut::Table);
    match common.write_out {
        WriteOut::Json => {
            let object = |row: Vec<String>| columns.iter().copied().zip(row).collect::<Value>();
            let rows: Value = rows.into_iter().map(object).collect();
            console.print(&format!("{:#}\n", json!({"schema": "raftlab-list/1", "rows": rows})));
        }
        WriteOut::Simple => console.print(&rows.iter().map(|row| row.join("\t") + "\n").collect::<String>()),
        WriteOut::Table => {
            console.print(&format!("{}\n", table(columns, rows)));
            console.note(match what {
                Listed::Checks => {
                    "`check run NAME` runs one of them. See also: check list rules, properties, witnesses"
                }
                Listed::Rules => "`check weaken NAME` disables one of them and shows what breaks",
                Listed::Properties => "every check tests these properties in every state",
                Listed::Witnesses => "if a check misses one of its witnesses, its verdict is VACUOUS",
            });
        }
    }
}

/// Returns a table that fits into the terminal. The names in the first column are typed in other commands, so they are
/// never split.
fn table(columns: &[&str], rows: Vec<Vec<String>>) -> Table {
    let longest = rows.iter().flat_map(|row| row[0].split(' ')).map(str::len).max().unwrap_or(0);
    let mut table = console::table(presets::UTF8_BORDERS_ONLY);
    table.set_header(columns).add_rows(rows);
    table.set_constraints([ColumnConstraint::LowerBoundary(Width::Fixed(
        u16::try_from(longest + 2).unwrap_or(0),
    ))]);
    if let Some(last) = table.column_iter_mut().skip(2).last().filter(|_| text_width() < WIDTH_FOR_ALL) {
        last.set_constraint(ColumnConstraint::Hidden);
    }
    table
}

/// Returns the names of the columns, which are also those of the JSON fields, and the rows.
fn rows(what: Listed, is_short: bool) -> (&'static [&'static str], Vec<Vec<String>>) {
    let row = |cells: &[&str]| cells.iter().map(ToString::to_string).collect::<Vec<_>>();
    match what {
        Listed::Checks if is_short => {
            let rows = CHECKS.iter().map(|check| row(&[check.name, check.explores, check.why]));
            (&["check", "what happens", "what could go wrong"], rows.collect())
        }
        Listed::Checks => {
            let worlds = CHECKS.iter().flat_map(|check| {
                let row = |tier| move |scope: &Scope| row(&[check.name, tier, scope.bounds, check.explores]);
                let explored = check.quick.iter().map(row("quick")).chain(check.deep.iter().map(row("deep")));
                explored.chain(check.walked.iter().map(row("walked")))
            });
            (&["check", "tier", "bounds", "about"], worlds.collect())
        }
        Listed::Rules => {
            let count = if is_short { 3 } else { 6 };
            let rows = gallery::all().map(
                |Counterexample { name, statement, property, weakening, section, bug, .. }| {
                    row(&[*name, statement, property, &weakening.to_string(), section, bug][..count])
                },
            );
            (&["rule", "statement", "violated without it", "way", "section", "bug"][..count], rows.collect())
        }
        Listed::Properties => {
            let rows =
                Property::all().map(|property| row(&[property.name, property.statement, property.section]));
            (&["property", "statement", "section"], rows.collect())
        }
        Listed::Witnesses => {
            let rows = WITNESSES.iter().map(|Witness { name, .. }| {
                let uses = |check: &&Check| {
                    check.worlds().flat_map(|scope| scope.witnesses).any(|used| used.name == *name)
                };
                let checks: Vec<_> = CHECKS.iter().filter(uses).map(|check| check.name).collect();
                row(&[name, &checks.join(", ")])
            });
            (&["witness", "checks"], rows.collect())
        }
    }
}
