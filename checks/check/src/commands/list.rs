//! `check list`: lists the checks, rules, properties and witnesses.

use comfy_table::{ColumnConstraint, Table, Width, presets};
use raftlab_actors::{Property, WITNESSES};
use raftlab_suites::catalogue::{SUITES, Suite};
use raftlab_suites::main_checks::MAIN_CHECKS;
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{self, text_width};
use raftlab_traces::gallery;
use serde_json::{Value, json};

use super::context::Context;
use crate::cli::{Listed, ONE_SERVER};

/// Minimum width for all columns of a list. In a narrower terminal, the last one is left out.
const WIDTH_FOR_ALL: usize = 100;

/// The contents of a list.
struct List {
    /// Names of the columns, which are also those of the JSON fields.
    columns: &'static [&'static str],
    rows: Vec<Vec<String>>,
}

/// Prints a list: a short one for people, or all details for programs and with `--verbose`.
pub(super) fn list(what: Listed, context: &Context) {
    let Context {
        common, console, ..
    } = context;
    let is_short = common.verbose == 0 && common.write_out == WriteOut::Table;
    let list = match what {
        Listed::Suites if is_short => checks(),
        Listed::Suites => worlds(),
        Listed::Rules if is_short => rules().first_columns(3),
        Listed::Rules => rules(),
        Listed::Properties => properties(),
        Listed::Witnesses => witnesses(),
    };

    let text = match common.write_out {
        WriteOut::Json => format!("{:#}\n", list.json()),
        WriteOut::Simple => list.rows.iter().map(|row| row.join("\t") + "\n").collect(),
        WriteOut::Table => format!("{}\n", list.table()),
    };
    console.print(&text);

    if common.write_out == WriteOut::Table {
        console.note(hint(what));
    }
}

/// Returns the line below a list, which says what to do with it.
fn hint(what: Listed) -> &'static str {
    match what {
        Listed::Suites => {
            "`check run NAME` runs one of them. See also: check list rules, properties, witnesses"
        }
        Listed::Rules => "`check weaken NAME` disables one of them and shows what breaks",
        Listed::Properties => {
            "`check run NAME` checks one of them in a world that exercises it, and `--property NAME` in any other"
        }
        Listed::Witnesses => {
            "`check ask 'NAME'` shows how one of them comes about. A suite that misses one of its own is VACUOUS"
        }
    }
}

impl List {
    fn new(columns: &'static [&'static str]) -> List {
        List {
            columns,
            rows: Vec::new(),
        }
    }

    fn push(&mut self, cells: &[&str]) {
        self.rows
            .push(cells.iter().map(ToString::to_string).collect());
    }

    fn first_columns(mut self, count: usize) -> List {
        self.columns = &self.columns[..count];
        for row in &mut self.rows {
            row.truncate(count);
        }
        self
    }

    fn json(self) -> Value {
        let object = |row: Vec<String>| self.columns.iter().copied().zip(row).collect::<Value>();
        let rows: Value = self.rows.into_iter().map(object).collect();
        json!({"schema": "raftlab-list/1", "rows": rows})
    }

    /// Returns a table that fits into the terminal.
    fn table(self) -> Table {
        // The names in the first column are typed in other commands, so they are never split.
        let words = self.rows.iter().flat_map(|row| row[0].split(' '));
        let longest = words.map(str::len).max().unwrap_or(0);
        let padded = Width::Fixed(u16::try_from(longest + 2).unwrap_or(0));

        let mut table = console::table(presets::UTF8_BORDERS_ONLY);
        table.set_header(self.columns).add_rows(self.rows);
        table.set_constraints([ColumnConstraint::LowerBoundary(padded)]);

        // The first two columns are always shown.
        if text_width() < WIDTH_FOR_ALL
            && let Some(last) = table.column_iter_mut().skip(2).last()
        {
            last.set_constraint(ColumnConstraint::Hidden);
        }
        table
    }
}

fn checks() -> List {
    let mut list = List::new(&["suite", "what happens", "what could go wrong"]);
    list.push(&[
        ONE_SERVER,
        "a single server gets random inputs, with all features on",
        "a step breaks a rule on which the proof relies",
    ]);
    for suite in SUITES.iter() {
        list.push(&[suite.name, suite.explores, suite.why]);
    }
    for main in &MAIN_CHECKS {
        let about = format!("only this property, which needs the rule {}", main.rule);
        list.push(&[
            &main.property.slug(),
            &about,
            "this main property is violated",
        ]);
    }
    list
}

fn worlds() -> List {
    let mut list = List::new(&["suite", "tier", "world", "bounds", "liveness", "about"]);
    for suite in SUITES.iter() {
        let tiers = [("quick", suite.quick), ("deep", suite.deep)];

        for (tier, scopes) in tiers {
            for (number, scope) in (1_usize..).zip(scopes) {
                let number = number.to_string();
                let liveness = if scope.liveness.is_empty() {
                    "no"
                } else {
                    "yes"
                };
                list.push(&[
                    suite.name,
                    tier,
                    &number,
                    scope.bounds,
                    liveness,
                    suite.explores,
                ]);
            }
        }
    }
    list
}

fn rules() -> List {
    let mut list = List::new(&[
        "rule",
        "statement",
        "violated without it",
        "way",
        "section",
        "bug",
    ]);
    for entry in gallery::all() {
        let way = entry.weakening.to_string();
        list.push(&[
            entry.name,
            entry.statement,
            entry.property,
            &way,
            entry.section,
            entry.bug,
        ]);
    }
    list
}

fn properties() -> List {
    let mut list = List::new(&["property", "class", "statement", "section"]);
    for property in Property::all() {
        list.push(&[
            property.name,
            &property.class.to_string(),
            property.statement,
            property.section,
        ]);
    }
    list
}

fn witnesses() -> List {
    let mut list = List::new(&["witness", "suites"]);
    for witness in WITNESSES {
        let needs_it = |suite: &&Suite| {
            let mut needed = suite.worlds().flat_map(|scope| scope.witnesses);
            needed.any(|needed| needed.name == witness.name)
        };
        let suites: Vec<_> = SUITES
            .iter()
            .filter(needs_it)
            .map(|suite| suite.name)
            .collect();
        list.push(&[witness.name, &suites.join(", ")]);
    }
    list
}
