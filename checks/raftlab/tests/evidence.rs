//! The pages in `checks/evidence` still show what they claim.
//!
//! A page introduces each recording with one line: its [`Kind`], its command, and a link to its whole report. The text
//! blocks and block quotes after that line quote the report. `UPDATE_GOLDENFILES=1` rewrites the simulated reports and
//! their charts, but of a quotation only the time. So a lost claim cannot be regenerated away.

mod charts;
mod svg;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use raftlab_runner::judge::Check;
use raftlab_runner::{Report, Verdict};
use raftlab_testing::assert_saved;
use rayon::prelude::*;

/// Number of characters that GitHub shows of a line in a text block without a scroll bar.
const WIDTH_MAX: usize = 96;

/// The kind of a recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A simulated run that supports a claim.
    Simulated,
    /// A simulated run that shows that the claim can fail.
    Failing,
    /// A run on real processes. It cannot be repeated exactly, so its quotations are compared with its saved report.
    Real,
}

/// A recording, as a page introduces it.
#[derive(Debug)]
struct Recording {
    kind: Kind,
    /// Arguments of `cargo`, up to those of `raftlab`.
    cargo: String,
    /// Arguments of `raftlab`.
    arguments: String,
    /// Name of the file with its report, without directory and extension.
    name: String,
}

impl Recording {
    /// Parses the line that introduces a recording. Returns `None` for any other line.
    fn parse(line: &str) -> Option<Recording> {
        let (label, rest) = line.split_once("** `cargo ")?;
        let kind = match label {
            "**Simulated:" => Kind::Simulated,
            "**Fails:" => Kind::Failing,
            "**Real processes:" => Kind::Real,
            _ => panic!("unknown kind of recording: {line}"),
        };
        let (cargo, rest) = rest.split_once(" -- ").expect(line);
        let (arguments, rest) = rest.split_once("` ([report](recordings/").expect(line);
        Some(Recording {
            kind,
            cargo: cargo.into(),
            arguments: arguments.into(),
            name: rest.strip_suffix(".txt))").expect(line).into(),
        })
    }

    fn file(&self) -> PathBuf {
        dir().join(format!("recordings/{}.txt", self.name))
    }

    /// Runs the recording with `program`, which must be a `raftlab`. `page` names the directory of the run.
    fn run(&self, mut program: Command, page: &str) -> Report {
        let run =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("evidence-{page}-{}", self.name));
        let _ = fs::remove_dir_all(&run);
        program
            .args(self.arguments.split(' '))
            .arg("--dir")
            .arg(&run);
        if self.arguments.starts_with("run ") {
            // A large run could otherwise not be judged again.
            program.arg("--keep-data");
        }
        let errors = String::from_utf8(program.output().unwrap().stderr).unwrap();
        let mut report = raftlab::live::directory::judge(&run)
            .unwrap_or_else(|failure| panic!("{failure}: {errors}"));

        // Leave out the properties that hold. Otherwise a new property would change every recording.
        report.verdict.checks.retain(|result| {
            !matches!(
                (&result.check, result.verdict),
                (Check::Property(_), Verdict::Passed)
            )
        });
        report
    }

    /// Returns the text of the report. A simulated recording is run again, and compared with its files.
    fn checked_text(&self, page: &str) -> String {
        if self.kind == Kind::Real {
            return read(&self.file());
        }

        let report = self.run(crate::lab(), page);
        let verdict = report.verdict.verdict;
        let allowed = match self.kind {
            Kind::Failing => [Verdict::Violated, Verdict::Unexpected],
            _ => [Verdict::Passed, Verdict::ViolatedAsExpected],
        };
        assert!(allowed.contains(&verdict), "{self:?} is {verdict}");

        for (path, content) in self.files(&report) {
            assert_saved(path, &content);
        }
        text(&report)
    }

    /// Returns the report and the charts of the recording, each with its path.
    fn files(&self, report: &Report) -> Vec<(PathBuf, String)> {
        let mut files = vec![(self.file(), text(report))];
        for (name, svg) in charts::of(&self.name, report) {
            files.push((dir().join(format!("charts/{name}.svg")), svg));
        }
        files
    }
}

fn dir() -> PathBuf {
    crate::repository().join("checks/evidence")
}

fn read(path: &Path) -> String {
    fs_err::read_to_string(path).unwrap().replace('\r', "")
}

/// Returns a report as it is published, without the path of the checkout.
fn text(report: &Report) -> String {
    format!("{}\nVERDICT {}\n", report.text(), report.verdict.verdict)
        .replace(env!("CARGO_TARGET_TMPDIR"), "target/tmp")
}

/// Returns the file name and the text of each page.
fn pages() -> Vec<(String, String)> {
    let mut pages = Vec::new();
    for file in fs::read_dir(dir()).unwrap() {
        let name = file.unwrap().file_name().into_string().unwrap();
        if name.contains(".md") {
            pages.push((name.clone(), read(&dir().join(name))));
        }
    }
    pages
}

fn recordings(page: &str) -> Vec<Recording> {
    page.lines().filter_map(Recording::parse).collect()
}

#[test]
fn each_recording_shows_its_claim() {
    pages().par_iter().for_each(|(name, page)| {
        assert_saved(dir().join(name), &with_current_quotations(name, page));
    });
}

#[test]
fn a_failing_run_differs_from_a_recording_only_in_its_disabled_rule() {
    let pages = pages();
    let all: Vec<_> = pages
        .iter()
        .flat_map(|(_, page)| recordings(page))
        .collect();
    let of_kind = |kind| all.iter().filter(move |recording| recording.kind == kind);

    assert!(of_kind(Kind::Failing).count() > 10);
    for failing in of_kind(Kind::Failing) {
        if let Some((same, _)) = failing.arguments.split_once(" --without ") {
            let mut passing = of_kind(Kind::Simulated);
            assert!(
                passing.any(|passing| passing.arguments == same),
                "{failing:?}"
            );
        }
    }
}

#[test]
fn the_index_lists_every_page_and_every_file_is_used() {
    let pages = pages();
    let index = read(&dir().join("README.md"));
    for (name, _) in pages.iter().filter(|(name, _)| name != "README.md") {
        assert!(
            index.contains(&format!("]({name}")),
            "the index lacks {name}"
        );
    }

    for folder in ["charts", "recordings"] {
        for file in fs::read_dir(dir().join(folder)).unwrap() {
            let link = format!("{folder}/{}", file.unwrap().file_name().display());
            assert!(
                pages.iter().any(|(_, page)| page.contains(&link)),
                "no page uses {link}"
            );
        }
    }
}

/// Rewrites the reports and charts of real processes, or only the one that `RAFTLAB_RECORDING` names. Their quotations
/// must then be updated by hand.
#[test]
#[ignore = "rewrites the evidence, in real time"]
fn real_processes_are_recorded_again() {
    let only = std::env::var("RAFTLAB_RECORDING").ok();
    for (name, page) in pages() {
        for recording in recordings(&page) {
            let is_wanted = only.as_ref().is_none_or(|only| *only == recording.name);
            if recording.kind != Kind::Real || !is_wanted {
                continue;
            }

            let mut cargo = Command::new(std::env::var_os("CARGO").expect("cargo runs this test"));
            cargo.current_dir(crate::repository());
            cargo.args(recording.cargo.split(' ')).arg("--");
            for (path, content) in recording.files(&recording.run(cargo, &name)) {
                fs::write(path, content).unwrap();
            }
        }
    }
}

/// Checks the recordings of a page. Returns the page with each quotation replaced by the line of the report that says the
/// same. The lines of one text block must occur in order.
fn with_current_quotations(name: &str, page: &str) -> String {
    let mut report = String::new();
    // Number of lines of the report that the current text block has passed. `None` outside a block.
    let mut position = None;

    let mut lines = Vec::new();
    for line in page.lines() {
        let mut current = line.to_string();
        if let Some(recording) = Recording::parse(line) {
            report = recording.checked_text(name);
        } else if line == "```text" {
            position = Some(0);
        } else if line == "```" {
            position = None;
        } else if let Some(position) = &mut position {
            current = next_quoted(&report, position, line, name).to_string();
            assert!(
                current.chars().count() <= WIDTH_MAX,
                "{name}: too wide: {current}"
            );
        } else if let Some(quoted) = line.strip_prefix("> ") {
            current = format!(
                "> {}",
                without_time(next_quoted(&report, &mut 0, quoted, name))
            );
        }
        lines.push(current);
    }
    lines.join("\n") + "\n"
}

/// Finds the first line of `report` from `position` on that says the same as `quoted`, and moves `position` behind it.
fn next_quoted<'a>(report: &'a str, position: &mut usize, quoted: &str, page: &str) -> &'a str {
    let words = |line| without_time(line).split_whitespace();
    let mut unread = report.lines().enumerate().skip(*position);
    let Some((number, line)) = unread.find(|(_, line)| words(line).eq(words(quoted))) else {
        panic!("{page}: the report no longer shows: {quoted}");
    };
    *position = number + 1;
    line
}

/// Returns a line without the time at its start, such as `3.02 s`.
fn without_time(line: &str) -> &str {
    match line.trim_start().split_once(" s  ") {
        Some((seconds, rest)) if seconds.parse::<f64>().is_ok() => rest.trim_start(),
        _ => line.trim_start(),
    }
}
