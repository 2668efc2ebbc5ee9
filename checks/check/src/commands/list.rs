//! `check list`: lists the checks, rules, properties and witnesses, and where features meet.

use std::cmp::Ordering;
use std::fmt::Write;

use comfy_table::{ColumnConstraint, Table, Width, presets};
use raftlab_checker::catalogue::matrix::{self, Cell, FEATURES, SIZES};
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
pub(super) fn list(
    what: Listed,
    Context {
        common, console, ..
    }: &Context,
) {
    let (columns, rows) = rows(
        what,
        common.verbose == 0 && common.write_out == WriteOut::Table,
    );
    match common.write_out {
        WriteOut::Json => {
            let object = |row: Vec<String>| columns.iter().copied().zip(row).collect::<Value>();
            let rows: Value = rows.into_iter().map(object).collect();
            console.print(&format!(
                "{:#}\n",
                json!({"schema": "raftlab-list/1", "rows": rows})
            ));
        }
        WriteOut::Simple => console.print(
            &rows
                .iter()
                .map(|row| row.join("\t") + "\n")
                .collect::<String>(),
        ),
        WriteOut::Table => {
            let is_grid = what == Listed::Matrix && common.verbose == 0;
            console.print(&if is_grid {
                grid()
            } else {
                format!("{}\n", table(columns, rows))
            });
            console.note(match what {
                Listed::Checks => {
                    "`check run NAME` runs one of them. See also: check list rules, properties, witnesses, matrix"
                }
                Listed::Rules => "`check weaken NAME` disables one of them and shows what breaks",
                Listed::Properties => "every check tests these properties in every state",
                Listed::Witnesses => "if a check misses one of its witnesses, its verdict is VACUOUS",
                Listed::Matrix => "`check run features --world N` explores the world with this number",
            });
        }
    }
}

/// Returns a table that fits into the terminal. The names in the first column are typed in other commands, so they are
/// never split.
fn table(columns: &[&str], rows: Vec<Vec<String>>) -> Table {
    let longest = rows
        .iter()
        .flat_map(|row| row[0].split(' '))
        .map(str::len)
        .max()
        .unwrap_or(0);
    let mut table = console::table(presets::UTF8_BORDERS_ONLY);
    table.set_header(columns).add_rows(rows);
    table.set_constraints([ColumnConstraint::LowerBoundary(Width::Fixed(
        u16::try_from(longest + 2).unwrap_or(0),
    ))]);
    if let Some(last) = table
        .column_iter_mut()
        .skip(2)
        .last()
        .filter(|_| text_width() < WIDTH_FOR_ALL)
    {
        last.set_constraint(ColumnConstraint::Hidden);
    }
    table
}

/// Returns the names of the columns, which are also those of the JSON fields, and the rows.
fn rows(what: Listed, is_short: bool) -> (&'static [&'static str], Vec<Vec<String>>) {
    let row = |cells: &[&str]| cells.iter().map(ToString::to_string).collect::<Vec<_>>();
    match what {
        Listed::Checks if is_short => {
            let rows = CHECKS
                .iter()
                .map(|check| row(&[check.name, check.explores, check.why]));
            (
                &["check", "what happens", "what could go wrong"],
                rows.collect(),
            )
        }
        Listed::Checks => {
            let worlds = CHECKS.iter().flat_map(|check| {
                let row = move |tier| {
                    move |(number, scope): (usize, &Scope)| {
                        let liveness = if scope.liveness.is_empty() {
                            "no"
                        } else {
                            "yes"
                        };
                        row(&[
                            check.name,
                            tier,
                            &number.to_string(),
                            scope.bounds,
                            liveness,
                            check.explores,
                        ])
                    }
                };
                let tiers = [
                    ("quick", check.quick),
                    ("deep", check.deep),
                    ("long", check.long),
                ];
                tiers
                    .into_iter()
                    .flat_map(move |(tier, scopes)| (1..).zip(scopes).map(row(tier)))
            });
            (
                &["check", "tier", "world", "bounds", "liveness", "about"],
                worlds.collect(),
            )
        }
        Listed::Rules => {
            let count = if is_short { 3 } else { 6 };
            let rows = gallery::all().map(
                |Counterexample {
                     name,
                     statement,
                     property,
                     weakening,
                     section,
                     bug,
                     ..
                 }| {
                    row(&[
                        *name,
                        statement,
                        property,
                        &weakening.to_string(),
                        section,
                        bug,
                    ][..count])
                },
            );
            (
                &[
                    "rule",
                    "statement",
                    "violated without it",
                    "way",
                    "section",
                    "bug",
                ][..count],
                rows.collect(),
            )
        }
        Listed::Properties => {
            let rows = Property::all()
                .map(|property| row(&[property.name, property.statement, property.section]));
            (&["property", "statement", "section"], rows.collect())
        }
        Listed::Witnesses => {
            let rows = WITNESSES.iter().map(|Witness { name, .. }| {
                let uses = |check: &&Check| {
                    check
                        .worlds()
                        .flat_map(|scope| scope.witnesses)
                        .any(|used| used.name == *name)
                };
                let checks: Vec<_> = CHECKS.iter().filter(uses).map(|check| check.name).collect();
                row(&[name, &checks.join(", ")])
            });
            (&["witness", "checks"], rows.collect())
        }
        Listed::Matrix => {
            let cells = FEATURES
                .iter()
                .zip(matrix::cells())
                .flat_map(|(feature, cells)| {
                    cells.into_iter().map(
                        |Cell {
                             with,
                             worlds,
                             why_empty,
                         }| {
                            let worlds: Vec<_> = worlds.iter().map(ToString::to_string).collect();
                            row(&[feature.name, &with, why_empty.unwrap_or(&worlds.join(", "))])
                        },
                    )
                });
            (&["feature", "with", "worlds"], cells.collect())
        }
    }
}

/// Returns the matrix as a grid with the first world of each cell, and below it why the others are empty.
fn grid() -> String {
    let letter = |at: usize| char::from(b'a' + u8::try_from(at).unwrap_or_default());
    let sizes = SIZES.iter().map(|size| format!("{size:>4}"));
    let letters = (0..FEATURES.len() - 1).map(|at| format!("{:>3}", letter(at)));
    let head: String = sizes.chain(["  ".to_string()]).chain(letters).collect();
    let mut lines = vec![
        format!("{:18}{:17}with feature", "", "servers"),
        format!("{:15}{head}", ""),
    ];
    let mut reasons = Vec::new();
    for (at, (feature, cells)) in FEATURES.iter().zip(matrix::cells()).enumerate() {
        let mut line = format!("{} {:13}", letter(at), feature.name);
        for (
            column,
            Cell {
                worlds, why_empty, ..
            },
        ) in cells.into_iter().enumerate()
        {
            reasons.extend(why_empty.filter(|why| !reasons.contains(why)));
            let mark = reasons
                .iter()
                .position(|why| Some(*why) == why_empty)
                .map(|at| "*".repeat(at + 1));
            let text = mark
                .or(worlds.first().map(ToString::to_string))
                .unwrap_or_default();
            let width = match column.cmp(&SIZES.len()) {
                Ordering::Less => 4,
                Ordering::Equal => 5,
                Ordering::Greater => 3,
            };
            let _ = write!(line, "{text:>width$}");
        }
        lines.push(line);
    }
    lines.push(String::new());
    lines.extend(
        reasons
            .iter()
            .enumerate()
            .map(|(at, why)| format!("{:3}{why}", "*".repeat(at + 1))),
    );
    lines.join("\n") + "\n"
}
