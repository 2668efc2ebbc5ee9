//! `check list`: lists the checks, rules, properties and witnesses.

use comfy_table::{ColumnConstraint, Table, Width, presets};
use raftlab_checker::catalogue::{CHECKS, Check, Scope};
use raftlab_checker::gallery;
use raftlab_cli::console::{self, Console, text_width};
use raftlab_cli::{Common, WriteOut};
use raftlab_model::{Property, WITNESSES};
use raftlab_units::Failure;
use serde_json::{Value, json};

use crate::cli::Listed;

/// Minimum width for all columns of a list. In a narrower terminal, the last one is left out.
const WIDTH_FOR_ALL: usize = 100;

/// A list: column names and rows.
struct List {
    columns: &'static [&'static str],
    rows: Vec<Vec<String>>,
}

/// Prints a list: a short one for people, or all details for programs and with `--verbose`.
pub fn list(what: Listed, common: &Common, console: &Console) -> Result<u8, Failure> {
    match common.write_out {
        WriteOut::Json => console.print(&super::json(&details(what).json())?),
        WriteOut::Simple => {
            for row in &details(what).rows {
                console.print(&(row.join("\t") + "\n"));
            }
        }
        WriteOut::Table => {
            let list = if common.verbose > 0 { details(what) } else { overview(what) };
            console.print(&format!("{}\n", list.table()));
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
    Ok(0)
}

impl List {
    /// Returns the list as a table that fits into the terminal. The names in the first column are typed in other commands,
    /// so they are never split.
    fn table(self) -> Table {
        let names = self.rows.iter().flat_map(|row| row[0].split(' '));
        let longest = names.map(|name| name.chars().count()).max().unwrap_or(0);
        let mut table = console::table(presets::UTF8_BORDERS_ONLY);
        table.set_header(self.columns);
        table.add_rows(self.rows);
        let last = self.columns.len() - 1;
        for column in table.column_iter_mut() {
            if column.index == 0 {
                let width = u16::try_from(longest).unwrap_or(u16::MAX).saturating_add(column.padding_width());
                column.set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(width)));
            } else if column.index == last && last > 1 && text_width() < WIDTH_FOR_ALL {
                column.set_constraint(ColumnConstraint::Hidden);
            }
        }
        table
    }

    /// Returns the list as JSON. The column names are field names, and never change.
    fn json(&self) -> Value {
        let object = |row: &Vec<String>| -> Value {
            let fields = self.columns.iter().zip(row).map(|(key, value)| ((*key).to_string(), json!(value)));
            Value::Object(fields.collect())
        };
        json!({"schema": "raftlab-list/1", "rows": self.rows.iter().map(object).collect::<Vec<_>>()})
    }
}

fn strings<const N: usize>(row: [&str; N]) -> Vec<String> {
    row.iter().map(ToString::to_string).collect()
}

/// Returns a list with only the most important columns.
fn overview(what: Listed) -> List {
    match what {
        Listed::Checks => List {
            columns: &["check", "what happens", "what could go wrong"],
            rows: CHECKS.iter().map(|check| strings([check.name, check.explores, check.why])).collect(),
        },
        Listed::Rules => List {
            columns: &["rule", "what it says", "violated without it"],
            rows: gallery::all()
                .map(|counterexample| {
                    strings([counterexample.name, counterexample.statement, counterexample.property])
                })
                .collect(),
        },
        Listed::Properties => List {
            columns: &["property", "what it says", "section"],
            rows: Property::all()
                .map(|property| strings([property.name, property.statement, property.section]))
                .collect(),
        },
        Listed::Witnesses => details(what),
    }
}

/// Returns a list with all columns.
fn details(what: Listed) -> List {
    match what {
        Listed::Checks => {
            let worlds = CHECKS.iter().flat_map(|check| {
                let row =
                    |tier| move |scope: &Scope| strings([check.name, tier, scope.bounds, check.explores]);
                let explored = check.quick.iter().map(row("quick")).chain(check.deep.iter().map(row("deep")));
                explored.chain(check.walked.iter().map(row("walked")))
            });
            List { columns: &["check", "tier", "bounds", "about"], rows: worlds.collect() }
        }
        Listed::Rules => {
            let row = |counterexample: &gallery::Counterexample| {
                let way = counterexample.weakening.to_string();
                let (section, statement) = (counterexample.section, counterexample.statement);
                strings([
                    counterexample.name,
                    &way,
                    section,
                    statement,
                    counterexample.property,
                    counterexample.bug,
                ])
            };
            let columns = &["rule", "way", "section", "says", "without it falls", "bug"];
            List { columns, rows: gallery::all().map(row).collect() }
        }
        Listed::Properties => {
            let row = |property: &Property| strings([property.name, property.section, property.statement]);
            List { columns: &["property", "section", "says"], rows: Property::all().map(row).collect() }
        }
        Listed::Witnesses => {
            let users = |name: &str| {
                let uses = |check: &&Check| check.worlds().any(|scope| scope.witnesses.contains(&name));
                CHECKS.iter().filter(uses).map(|check| check.name).collect::<Vec<_>>().join(", ")
            };
            let rows =
                WITNESSES.iter().map(|witness| strings([witness.name, &users(witness.name)])).collect();
            List { columns: &["witness", "checks"], rows }
        }
    }
}
