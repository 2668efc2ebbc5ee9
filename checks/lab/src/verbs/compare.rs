//! `raftlab compare`: two runs with the same seed and different settings, side by side.

mod figures;

use std::path::Path;
use std::sync::atomic::Ordering;

use raftlab_cli::console::{Console, columns, fit, wrap_words};
use raftlab_cli::{Common, WriteOut};
use raftlab_units::{Failure, exit};
use raftlab_viewer::Verdict;
use raftlab_viewer::overview::{self, Part, Row};
use serde::Serialize;

use super::cli::{CompareArgs, On, RunArgs, RunOptions};
use super::{run, start};
use raftlab_live::supervise;
use crate::scenario::library;
use figures::{Figure, capitalized};

/// Output of `raftlab compare` as JSON.
#[derive(Serialize)]
struct Document<'a> {
    schema: &'static str,
    seed: u64,
    /// The differences that matter.
    conclusion: &'a str,
    runs: [Column<'a>; 2],
}

#[derive(Serialize)]
struct Column<'a> {
    scenario: &'a str,
    set: &'a [String],
    evidence: String,
    exit: u8,
    verdict: String,
    /// Cells of the table, by the names of their rows.
    values: std::collections::BTreeMap<&'static str, String>,
}

/// One of the two runs.
struct Side {
    scenario: String,
    set: Vec<String>,
    dir: std::path::PathBuf,
    exit: u8,
    verdict: Verdict,
    says: String,
    figures: Vec<Figure>,
}

/// Runs two scenarios, and prints a table that compares the runs.
///
/// # Errors
///
/// If a run fails before its verdict.
pub fn compare(args: &CompareArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let other = args.other.as_deref().unwrap_or(&args.scenario);
    if other == args.scenario && args.set == args.vs {
        let says = "the two runs would be the same: give another scenario, or a difference, as in \
                    `raftlab compare rejoin --set pre-vote=off --vs pre-vote=on`";
        return Err(Failure::usage(says));
    }
    // Mistakes are reported before a directory is created.
    run::scenario(&args.scenario, &args.set)?;
    run::scenario(other, &args.vs)?;
    let seed = common.seed.unwrap_or(1);
    let parent = start::directory(common.out.as_deref(), "compare")?;
    let side =
        |name: &str, set: &[String], dir: &str| run(name, set, &parent.join(dir), args.on, seed, common);
    let interrupted = supervise::interrupted()?;
    let one = side(&args.scenario, &args.set, "a")?;
    if interrupted.load(Ordering::Relaxed) {
        return Err(Failure {
            exit: exit::INCOMPLETE,
            message: "interrupted: there is nothing to compare".into(),
        });
    }
    let two = side(other, &args.vs, "b")?;
    let worst = if one.verdict.worse(two.verdict) == one.verdict { &one } else { &two };
    let path = parent.join("verdict.txt");
    std::fs::write(&path, format!("{}\n", worst.line())).map_err(|error| Failure::at(&path, &error))?;
    let conclusion = conclusion(&one, &two);
    if common.write_out == WriteOut::Json {
        let runs = [one.column(), two.column()];
        let document = Document { schema: "raftlab-compare/1", seed, conclusion: &conclusion, runs };
        let json =
            serde_json::to_string_pretty(&document).map_err(|error| Failure::internal(error.to_string()))?;
        console.print(&(json + "\n"));
    } else {
        console.print(&format!("{}\n\n{}\n", wrap_words(&conclusion, 0), table(&rows(&one, &two))));
        let set = |flag: &str, all: &[String]| {
            let typed: Vec<_> = all.iter().map(|set| format!(" --{flag} {set}")).collect();
            typed.concat()
        };
        let second = args.other.as_ref().map_or(String::new(), |other| format!(" {other}"));
        let on = args.on.typed();
        let sides = [(&one, &two, "a"), (&two, &one, "b")];
        let parts =
            sides.map(|(side, other, dir)| Part::of_run(dir, &side.label(other), side.verdict, &side.says));
        let figures = Part { title: "In figures".into(), table: rows(&one, &two), ..Part::default() };
        let page = parent.join("index.html");
        let labels = (one.label(&two), two.label(&one));
        let title = match &args.other {
            Some(_) => format!("{} and {}", labels.0, labels.1),
            None => format!("{}: {} or {}", args.scenario, labels.0, labels.1),
        };
        let model = (one.scenario == "lost-write").then(|| counterexample(&parent, &title)).transpose()?;
        let parts: Vec<_> = parts.into_iter().chain([figures]).chain(model).collect();
        std::fs::write(&page, overview::page(&title, &[conclusion], &parts))
            .map_err(|error| Failure::at(&page, &error))?;
        console.print(&fit(&format!(
            "page    {}\nrerun   raftlab compare {}{second}{}{}{on} --seed {seed}\n",
            page.display(),
            args.scenario,
            set("set", &args.set),
            set("vs", &args.vs),
        )));
    }
    Ok(worst.exit)
}

/// Writes the page of the counterexample behind `lost-write`, with a link to the comparison. Returns a part that links to
/// that page.
fn counterexample(dir: &Path, comparison: &str) -> Result<Part, Failure> {
    const NAME: &str = "single-voter-syncs-first";
    let trace = include_str!("../../../../counterexamples/single-voter-syncs-first.trace");
    let part = |text: &str, to: &str| Part {
        title: "The model checker finds the lost write in two steps".into(),
        links: vec![(text.into(), to.into())],
        ..Part::default()
    };
    let steps =
        Part { evidence: trace.lines().map(String::from).collect(), ..part(comparison, "index.html") };
    let file = format!("{NAME}.html");
    std::fs::write(dir.join(&file), overview::page(NAME, &[], &[steps]))
        .map_err(|error| Failure::at(dir, &error))?;
    Ok(part(NAME, &file))
}

fn run(name: &str, set: &[String], dir: &Path, on: On, seed: u64, common: &Common) -> Result<Side, Failure> {
    let run = RunOptions { dir: Some(dir.to_path_buf()), is_part: true, ..RunOptions::default() };
    let args = RunArgs { scenario: Some(name.to_string()), on, set: set.to_vec(), run, ..RunArgs::default() };
    let common = Common { seed: Some(seed), out: None, quiet: true, ..common.clone() };
    let ended = run::run_silently(name, &args, &common)?;
    let path = dir.join("report.json");
    let text = std::fs::read_to_string(&path).map_err(|error| Failure::at(&path, &error))?;
    let report = serde_json::from_str(&text).map_err(|error| Failure::internal(error.to_string()))?;
    let violated = if ended.verdict == Verdict::ViolatedAsExpected { &ended.says } else { "none" };
    Ok(Side {
        scenario: library::find(name)?.name,
        set: set.to_vec(),
        exit: ended.exit,
        figures: figures::figures(&report, violated, dir),
        verdict: ended.verdict,
        says: ended.says,
        dir: dir.to_path_buf(),
    })
}

impl Side {
    fn line(&self) -> String {
        self.verdict.line(&self.says, self.exit)
    }

    fn label(&self, other: &Side) -> String {
        let set = self.set.join(" ");
        match (self.scenario == other.scenario, set.is_empty()) {
            (true, true) => "as written".into(),
            (true, false) => set,
            (false, true) => self.scenario.clone(),
            (false, false) => format!("{} {set}", self.scenario),
        }
    }

    /// Returns a phrase that tells this run from `other`, such as "with pre-vote=on" or "as written".
    fn place(&self, other: &Side) -> String {
        match (self.scenario == other.scenario, self.set.is_empty()) {
            (true, true) => "as written".into(),
            (true, false) => format!("with {}", self.label(other)),
            (false, _) => format!("in `{}`", self.label(other)),
        }
    }

    fn column(&self) -> Column<'_> {
        Column {
            scenario: &self.scenario,
            set: &self.set,
            evidence: self.dir.display().to_string(),
            exit: self.exit,
            verdict: self.line(),
            values: self.figures.iter().map(|own| (own.name, own.value.to_string())).collect(),
        }
    }
}

/// Returns the differences that matter, in a few sentences.
fn conclusion(one: &Side, two: &Side) -> String {
    let places = [one.place(two), two.place(one)];
    let failed = [one, two].into_iter().zip(&places).filter(|(side, _)| side.exit != exit::OK);
    let failed = failed.map(|(side, place)| format!("{}, the run fails: {}.", capitalized(place), side.says));
    let mut sentences: Vec<_> = failed.collect();
    if sentences.is_empty() {
        sentences = figures::conclusion([&one.figures, &two.figures], places.each_ref().map(|own| &**own));
    } else {
        sentences.push("The figures of a failed run end there.".into());
    }
    sentences.join(" ")
}

/// Returns the rows of the table: a name, and the values of both runs. The first two rows have the settings and
/// verdicts. Rows in which both values are missing, 0 or `none` are left out.
fn rows(one: &Side, two: &Side) -> Vec<Row> {
    let word = |side: &Side| side.verdict.to_string();
    let head = Row { cells: [String::new(), one.label(two), two.label(one)], differs: false };
    let verdict = Row { differs: word(one) != word(two), cells: ["verdict".into(), word(one), word(two)] };
    let both = one.figures.iter().zip(&two.figures);
    let both = both.filter(|(one, two)| !(one.value.is_nothing() && two.value.is_nothing()));
    let rows = both.map(|(one, two)| Row {
        cells: [one.name.to_string(), one.value.to_string(), two.value.to_string()],
        differs: one.value.differs(&two.value),
    });
    [head, verdict].into_iter().chain(rows).collect()
}

fn table(rows: &[Row]) -> String {
    let row = |Row { cells: [name, one, two], differs }: &Row| {
        let mark = if *differs { "≠" } else { "" };
        [name.as_str(), mark, one, two].map(String::from).to_vec()
    };
    columns(rows.iter().map(row))
}
