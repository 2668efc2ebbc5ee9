//! `raftlab compare`: two runs with the same seed and different settings, side by side.

mod figures;

use std::sync::atomic::Ordering;

use clap::Args;
use raftlab_common::{Failure, exit};
use raftlab_runner::{Report, Verdict};
use raftlab_terminal::console::{Console, columns, rerun, wrap_words};
use raftlab_terminal::{Common, written};
use raftlab_viewer::overview::{self, Cell, Part, Table, Tone};

use self::figures::{capitalized, figures};
use super::run::Variant;
use super::settings::{SERVERS_MAX, Setting, Settings};
use super::start::{self, Start, is_good};
use crate::live::directory::PAGE;
use crate::live::supervise;

/// Arguments of `raftlab compare`.
#[derive(Clone, Debug, Args)]
#[command(
    after_help = "In the table, ≠ marks the rows that differ by more than noise. Any difference in the events of the two runs \
                  counts. Numbers of operations must differ by more than 10 % and by at least 5, times by more than \
                  10 % and by at least 1 ms, and percentages by at least 5 points."
)]
pub struct CompareArgs {
    /// A scenario file, or the name of a built-in scenario
    scenario: String,
    /// The scenario of the second run [default: the same as that of the first]
    other: Option<String>,
    #[command(flatten)]
    variant: Variant,
    /// Change a setting of the second run, as --set does for the first. `servers=N` changes the size of the second cluster,
    /// and `without=RULE` disables a rule in it
    #[arg(long, value_name = "KEY=VALUE")]
    vs: Vec<Setting>,
}

/// One of the two runs.
struct Side {
    /// Heading of its column, such as `pre-vote=on`.
    label: String,
    /// Phrase that tells it from the other run, such as "with pre-vote=on".
    place: String,
    report: Report,
}

/// Makes two runs with the same seed, and prints a table that compares them. The runs differ in their scenario, or in
/// their variant (the servers' settings and the disabled rule), or in both.
pub fn compare(args: &CompareArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let first_scenario = &args.scenario;
    let second_scenario = args.other.as_ref().unwrap_or(first_scenario);
    let is_same_scenario = second_scenario == first_scenario;
    let seed = common.seed.unwrap_or(1);
    let second_variant = args.second_variant()?;
    if is_same_scenario && args.variant == second_variant {
        return Err(Failure::usage(
            "the two runs would be the same: give a second scenario or different settings, as in \
             `raftlab compare rejoin --set pre-vote=off --vs pre-vote=on`",
        ));
    }

    // Prepare both runs first, so that a mistake in the arguments is reported before a directory is created.
    let first_run = args.variant.named(first_scenario, Some(seed))?;
    let second_run = second_variant.named(second_scenario, Some(seed))?;
    let dir = start::directory(common, "compare")?;

    let interrupted = supervise::interrupted();
    let run = |start: Start, variant: &Variant, subdir: &str| {
        let report = start.run_in(&dir, subdir)?;
        if interrupted.load(Ordering::Relaxed) {
            return Err(Failure {
                exit: exit::INCOMPLETE,
                message: "interrupted: there is nothing to compare".into(),
            });
        }
        Ok(Side::new(report, variant, is_same_scenario))
    };
    let a = run(first_run, &args.variant, "a")?;
    let b = run(second_run, &second_variant, "b")?;

    // The terminal gets the conclusion and the table. The page also has a part for each of the two runs.
    let conclusion = conclusion(&a, &b);
    let table = rows(&a, &b);
    console.print(&format!(
        "{}\n\n{}\n",
        wrap_words(&conclusion, 0),
        columns(table.iter().map(cells))
    ));

    let title = match args.other {
        Some(_) => format!("{} and {}", a.label, b.label),
        None => format!("{first_scenario}: {} or {}", a.label, b.label),
    };
    let in_figures = Part {
        title: "In figures".into(),
        tables: vec![page_table(&table)],
        ..Part::default()
    };
    let parts = [a.part("a"), b.part("b"), in_figures];
    let page = written::write(&dir, PAGE, &overview::page(&title, &[conclusion], &parts))?;

    console.print(&format!("page    {}\n", page.display()));
    console.print(&rerun(&args.command_line(seed)));
    Ok(a.verdict().worse(b.verdict()).exit())
}

impl CompareArgs {
    /// Returns the settings of the second run. It has as many servers as the first, unless `--vs` says otherwise.
    fn second_variant(&self) -> Result<Variant, Failure> {
        let mut settings = Settings {
            servers: self.variant.settings.servers,
            set: Vec::new(),
        };
        let mut without = None;
        for setting in &self.vs {
            if setting.key == "without" {
                without = Some(setting.value.clone());
            } else if setting.key != "servers" {
                settings.set.push(setting.clone());
            } else if let Ok(servers @ 1..=SERVERS_MAX) = setting.value.parse() {
                settings.servers = Some(servers);
            } else {
                return Err(Failure::usage(format!(
                    "--vs {setting}: a cluster has 1 to {SERVERS_MAX} servers"
                )));
            }
        }
        Ok(Variant {
            on: self.variant.on,
            settings,
            without,
        })
    }

    /// Returns the command that repeats this comparison.
    fn command_line(&self, seed: u64) -> String {
        let scenarios = match &self.other {
            Some(other) => format!("{} {other}", self.scenario),
            None => self.scenario.clone(),
        };
        let variant = &self.variant;
        let vs: String = self
            .vs
            .iter()
            .flat_map(|setting| [" --vs ".to_string(), setting.to_string()])
            .collect();
        format!("raftlab compare {scenarios}{variant}{vs} --seed {seed}")
    }
}

impl Side {
    fn new(report: Report, variant: &Variant, is_same_scenario: bool) -> Side {
        let Variant {
            settings, without, ..
        } = variant;
        let scenario = report.record.setup.scenario.as_ref();
        let scenario = scenario.map_or("", |scenario| &scenario.name);
        let servers = settings.servers.map(|servers| format!("servers={servers}"));
        let flags = settings.set.iter().map(Setting::to_string);
        let set = servers
            .into_iter()
            .chain(flags)
            .chain(without.iter().map(|rule| format!("without={rule}")))
            .collect::<Vec<_>>()
            .join(" ");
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

    fn verdict(&self) -> Verdict {
        self.report.verdict.verdict
    }

    fn part(&self, dir: &str) -> Part {
        Part::of_run(
            dir,
            &self.label,
            self.verdict(),
            &self.report.verdict.summary(),
        )
    }
}

/// Returns the differences that matter, in a few sentences.
fn conclusion(a: &Side, b: &Side) -> String {
    let mut failures = Vec::new();
    for side in [a, b] {
        if !is_good(&side.report) {
            let place = capitalized(&side.place);
            let summary = side.report.verdict.summary();
            failures.push(format!("{place}, the run fails: {summary}."));
        }
    }
    if !failures.is_empty() {
        return failures.join(" ") + " The figures of a failed run end there.";
    }

    figures::conclusion(
        &[figures(&a.report), figures(&b.report)],
        [&a.place, &b.place],
    )
}

/// A row of the table: a name, and a value for each run.
struct Comparison {
    cells: [String; 3],
    /// True if the difference matters.
    differs: bool,
}

/// Returns the rows of the table: the settings, the verdicts, and each figure that one of the runs has.
fn rows(a: &Side, b: &Side) -> Vec<Comparison> {
    let head = Comparison {
        cells: [String::new(), a.label.clone(), b.label.clone()],
        differs: false,
    };
    let verdicts = Comparison {
        cells: [
            "verdict".into(),
            a.verdict().to_string(),
            b.verdict().to_string(),
        ],
        differs: a.verdict() != b.verdict(),
    };

    let mut rows = vec![head, verdicts];
    for (first, second) in figures(&a.report).into_iter().zip(figures(&b.report)) {
        if first.value.is_nothing() && second.value.is_nothing() {
            continue;
        }
        rows.push(Comparison {
            cells: [
                first.name.to_string(),
                first.value.to_string(),
                second.value.to_string(),
            ],
            differs: first.value.differs(&second.value),
        });
    }
    rows
}

/// Returns the cells of a row for the terminal, where a column of its own marks a difference.
fn cells(row: &Comparison) -> Vec<String> {
    let [name, a, b] = row.cells.clone();
    let mark = if row.differs { "≠" } else { "" };
    vec![name, mark.into(), a, b]
}

/// Returns the table for the page, where a difference is bold. The first of the `rows` is its head.
fn page_table(rows: &[Comparison]) -> Table {
    let cells = |row: &Comparison| {
        let [name, a, b] = row.cells.clone().map(Cell::text);
        let tone = if row.differs {
            Tone::Strong
        } else {
            Tone::Plain
        };
        vec![name, a.in_tone(tone), b.in_tone(tone)]
    };
    let head = rows[0].cells.each_ref().map(String::as_str);
    Table::new(&head, rows[1..].iter().map(cells))
}
