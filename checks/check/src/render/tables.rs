//! The tables of a run.

use raftlab_actors::occasion::ROLES;
use raftlab_common::Verdict;
use raftlab_common::format::{float, grouped};
use raftlab_viewer::overview::{Cell, Table, Tone};

use crate::report::coverage::CoverageRow;
use crate::report::job::JobReport;
use crate::report::main_properties::MainRow;
use crate::report::properties::PropertyRow;

/// Returns the symbol of a verdict, and its tone.
pub(super) fn symbol(verdict: Verdict) -> (&'static str, Tone) {
    match verdict {
        Verdict::Verified | Verdict::Passed | Verdict::ViolatedAsExpected => ("✔", Tone::Good),
        Verdict::Incomplete => ("…", Tone::Doubtful),
        Verdict::Vacuous => ("–", Tone::Doubtful),
        Verdict::Violated | Verdict::Unexpected | Verdict::Error => ("✗", Tone::Bad),
    }
}

fn marked(verdict: Verdict, text: &str) -> Cell {
    let (symbol, tone) = symbol(verdict);
    Cell::text(format!("{symbol}\u{a0}{text}")).in_tone(tone)
}

pub(super) fn main_properties(rows: &[MainRow]) -> Table {
    let cells = |row: &MainRow| {
        let mut cells = vec![marked(row.verdict, row.name)];
        cells.extend(row.maxima.map(Cell::count));
        cells.push(Cell::text(&row.others));
        cells.push(Cell::text(format!("`{}`: {}", row.rule, row.outcome)));
        cells
    };
    let numbers = ["servers", "terms", "writes", "crashes"];
    let others = ["features, other limits", "without the rule"];
    let head = [&["exhaustive search"][..], &numbers, &others].concat();
    Table::new(&head, rows.iter().map(cells))
}

pub(super) fn properties<'a>(rows: impl Iterator<Item = &'a PropertyRow>) -> Table {
    let cells = |row: &PropertyRow| vec![marked(row.verdict, row.name), Cell::text(row.outcome)];
    Table::new(&[], rows.map(cells))
}

/// Returns the coverage, without the roles in which nothing has happened. The shade of a cell grows with the number of
/// digits of its changes.
pub(super) fn coverage(rows: &[CoverageRow]) -> Table {
    let is_used = |role: &usize| rows.iter().any(|row| row.arrived[*role] > 0);
    let roles: Vec<_> = (0..ROLES.len()).filter(is_used).collect();
    let most = rows.iter().flat_map(|row| row.changed).max().unwrap_or(0);

    let cell = |arrived: u64, changed: u64| match (arrived, changed) {
        (0, _) => Cell::default(),
        _ => Cell {
            text: format!("{} of {}", grouped(changed), grouped(arrived)),
            tone: Tone::Shade(float(changed).ln_1p() / float(most.max(1)).ln_1p()),
            ..Cell::count(changed)
        },
    };
    let cells = |row: &CoverageRow| {
        let name = if row.is_idle {
            Cell::text(format!("⚠ {}", row.kind)).in_tone(Tone::Doubtful)
        } else {
            Cell::text(row.kind)
        };
        let counts = roles
            .iter()
            .map(|role| cell(row.arrived[*role], row.changed[*role]));
        std::iter::once(name).chain(counts).collect()
    };
    let mut head = vec!["message or event"];
    head.extend(roles.iter().map(|role| ROLES[*role]));
    Table::new(&head, rows.iter().map(cells))
}

pub(super) fn jobs(jobs: &[JobReport]) -> Table {
    let cells = |job: &JobReport| {
        let (count, unit) = job.count;
        let commands = job.commands.iter().map(|command| command.text.clone());
        vec![
            marked(job.verdict, &job.verdict.to_string()),
            Cell::text(job.name),
            Cell {
                commands: commands.collect(),
                ..Cell::text(&job.subject)
            },
            Cell {
                text: format!("{} {unit}", grouped(count)),
                ..Cell::count(count)
            },
            Cell {
                number: Some(job.seconds),
                ..Cell::text(format!("{:.1}", job.seconds))
            },
        ]
    };
    let head = ["verdict", "suite", "world", "size", "seconds"];
    Table {
        is_sortable: true,
        ..Table::new(&head, jobs.iter().rev().map(cells))
    }
}
