//! `raftlab compare`: two runs with the same seed and different settings, side by side.

mod figures;

use std::sync::atomic::Ordering;

use clap::Args;
use raftlab_cli::Common;
use raftlab_cli::console::{Console, columns, rerun, wrap_words};
use raftlab_live::directory::PAGE;
use raftlab_live::supervise;
use raftlab_runner::Report;
use raftlab_units::{Failure, exit};
use raftlab_viewer::overview::{self, Part, Row};

use self::figures::{capitalized, figures};
use super::run::{Variant, options};
use super::start::{self, is_good};

/// Arguments of `raftlab compare`.
#[derive(Clone, Debug, Args)]
#[command(
    after_help = "≠ marks what differs by more than noise: facts always, numbers of operations by more than 10 % and at \
                  least 5, times by more than 10 % and at least 1 ms, percentages by at least 5."
)]
pub struct CompareArgs {
    /// File, or name of a built-in scenario
    scenario: String,
    /// Second scenario [default: the first one again]
    other: Option<String>,
    #[command(flatten)]
    variant: Variant,
    /// Like --set, which changes the first run, for the second run
    #[arg(long, value_name = "KEY=VALUE")]
    vs: Vec<String>,
}

/// One of the two runs.
struct Side {
    /// Heading of its column, such as `pre-vote=on`.
    label: String,
    /// Phrase that tells it from the other run, such as "with pre-vote=on".
    place: String,
    report: Report,
}

/// Runs two scenarios, and prints a table that compares the runs.
pub fn compare(args: &CompareArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let CompareArgs {
        scenario,
        other,
        variant,
        vs,
    } = args;
    let (second, seed) = (other.as_ref().unwrap_or(scenario), common.seed.unwrap_or(1));
    if second == scenario && variant.set == *vs {
        return Err(Failure::usage(
            "the two runs would be the same: give another scenario, or a difference, as in \
             `raftlab compare rejoin --set pre-vote=off --vs pre-vote=on`",
        ));
    }
    // Mistakes are reported before a directory is created.
    let first_run = variant.named(scenario, Some(seed))?;
    let second_run = Variant {
        on: variant.on,
        set: vs.clone(),
    }
    .named(second, Some(seed))?;
    let (dir, interrupted) = (
        start::directory(common, "compare")?,
        supervise::interrupted()?,
    );
    let mut sides = Vec::new();
    for (start, set, name) in [(first_run, &variant.set, "a"), (second_run, vs, "b")] {
        let report = start.run_in(&dir.join(name))?;
        if interrupted.load(Ordering::Relaxed) {
            return Err(Failure {
                exit: exit::INCOMPLETE,
                message: "interrupted: there is nothing to compare".into(),
            });
        }
        start.trim(&dir.join(name), &report);
        sides.push(Side::new(report, set, second == scenario));
    }
    let sides @ [a, b] = [&sides[0], &sides[1]];
    let (conclusion, table) = (conclusion(sides), rows(sides));
    console.print(&format!(
        "{}\n\n{}\n",
        wrap_words(&conclusion, 0),
        columns(table.iter().map(cells))
    ));
    let title = match other {
        Some(_) => format!("{} and {}", a.label, b.label),
        None => format!("{scenario}: {} or {}", a.label, b.label),
    };
    let parts = [
        a.part("a"),
        b.part("b"),
        Part {
            title: "In figures".into(),
            table,
            ..Part::default()
        },
    ];
    fs_err::write(
        dir.join(PAGE),
        overview::page(&title, &[conclusion], &parts),
    )?;
    let other = other
        .as_ref()
        .map_or(String::new(), |other| format!(" {other}"));
    let settings = options("--set", &variant.set) + &options("--vs", vs) + &variant.on.option();
    let page = dir.join(PAGE).display().to_string();
    console.print(&format!("page    {page}\n"));
    console.print(&rerun(&format!(
        "raftlab compare {scenario}{other}{settings} --seed {seed}"
    )));
    Ok(a.report
        .verdict
        .verdict
        .worse(b.report.verdict.verdict)
        .exit())
}

impl Side {
    fn new(report: Report, set: &[String], is_same_scenario: bool) -> Side {
        let scenario = report
            .record
            .setup
            .scenario
            .as_ref()
            .map_or("", |scenario| &scenario.name);
        let set = set.join(" ");
        let named = format!("{scenario} {set}").trim_end().to_string();
        let (place, label) = match (is_same_scenario, set.is_empty()) {
            (true, true) => ("as written".into(), "as written".into()),
            (true, false) => (format!("with {set}"), set),
            (false, _) => (format!("in `{named}`"), named),
        };
        Side {
            label,
            place,
            report,
        }
    }

    fn part(&self, dir: &str) -> Part {
        Part::of_run(
            dir,
            &self.label,
            self.report.verdict.verdict,
            &self.report.verdict.summary(),
        )
    }
}

/// Returns the differences that matter, in a few sentences.
fn conclusion(sides: [&Side; 2]) -> String {
    let failure = |side: &Side| {
        format!(
            "{}, the run fails: {}.",
            capitalized(&side.place),
            side.report.verdict.summary()
        )
    };
    let failures: Vec<_> = sides
        .into_iter()
        .filter(|side| !is_good(&side.report))
        .map(failure)
        .collect();
    if failures.is_empty() {
        figures::conclusion(
            &sides.map(|side| figures(&side.report)),
            sides.map(|side| side.place.as_str()),
        )
    } else {
        failures.join(" ") + " The figures of a failed run end there."
    }
}

/// Returns the rows of the table: the settings, the verdicts, and each figure that one of the runs has.
fn rows([a, b]: [&Side; 2]) -> Vec<Row> {
    let head = Row {
        cells: [String::new(), a.label.clone(), b.label.clone()],
        differs: false,
    };
    let [one, two] = [a, b].map(|side| side.report.verdict.verdict);
    let verdict = Row {
        cells: ["verdict".into(), one.to_string(), two.to_string()],
        differs: one != two,
    };
    let both = figures(&a.report).into_iter().zip(figures(&b.report));
    let rows = both
        .filter(|(a, b)| !(a.value.is_nothing() && b.value.is_nothing()))
        .map(|(a, b)| Row {
            cells: [a.name.to_string(), a.value.to_string(), b.value.to_string()],
            differs: a.value.differs(&b.value),
        });
    [head, verdict].into_iter().chain(rows).collect()
}

fn cells(
    Row {
        cells: [name, a, b],
        differs,
    }: &Row,
) -> Vec<String> {
    [name.as_str(), if *differs { "≠" } else { "" }, a, b]
        .map(String::from)
        .into()
}
