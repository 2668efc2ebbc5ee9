//! The simulated recordings in `checks/evidence` still show what they claim.
//!
//! A recording's page has a claim, a command, quotations from that command's report, and a link to the whole report.
//! `UPDATE_GOLDENFILES=1` rewrites the report and the charts, but of a quotation only the time. So a lost claim cannot be
//! regenerated away.

mod charts;

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_runner::report::Check;
use raftlab_runner::{Report, Setup, Verdict, simulate};
use raftlab_scenario::library::built_in;
use raftlab_testing::assert_saved;

/// Text before the arguments of a simulated recording's command.
const COMMAND: &str = "**Simulated.** To repeat it: `cargo run --bin raftlab -- ";

/// Text before the name of the file with the whole report.
const LINK: &str = "[The whole recording](";

fn dir() -> PathBuf {
    crate::repository().join("checks/evidence")
}

#[test]
fn each_simulated_recording_shows_its_claim() {
    let mut checked = 0;
    for file in fs::read_dir(dir()).unwrap() {
        let path = file.unwrap().path();
        let page = fs::read_to_string(&path).unwrap().replace('\r', "");
        let Some((_, rest)) = page.split_once(COMMAND) else {
            continue;
        };
        let (arguments, _) = rest.split_once('`').unwrap();
        let report = report_of(arguments);

        let (_, rest) = page.split_once(LINK).unwrap();
        let (whole, _) = rest.split_once(')').unwrap();
        assert_saved(path, &with_current_quotations(&page, &report));
        assert_saved(dir().join(whole), &report);
        checked += 1;
    }
    assert_eq!(checked, 19);
}

#[test]
fn the_charts_are_drawn_from_their_run() {
    let run = simulate(Setup::new(built_in("minority-5").unwrap())).unwrap();
    let stream = Report::new(run.record, &run.journals).stream();

    let applied = charts::server_chart(&stream, "last applied index", |state| state.applied);
    let terms = charts::server_chart(&stream, "term of each server", |state| state.disk.term);
    assert_saved(dir().join("applied.svg"), &applied);
    assert_saved(dir().join("terms.svg"), &terms);
    assert_saved(dir().join("commits.svg"), &charts::commit_chart(&stream));
}

/// Runs `raftlab`, which must succeed, and returns its report as text.
fn report_of(arguments: &str) -> String {
    let run = Path::new(env!("CARGO_TARGET_TMPDIR")).join("evidence");
    let _ = fs::remove_dir_all(&run);

    let mut lab = crate::lab();
    lab.args(arguments.split(' ')).arg("--dir").arg(&run);
    assert!(lab.output().unwrap().status.success(), "{arguments}");

    // Leave out the properties that hold. Otherwise a new property would change every recording.
    let mut report = raftlab::live::directory::judge(&run).unwrap();
    report.verdict.checks.retain(|result| {
        !matches!(
            (&result.check, result.verdict),
            (Check::Property(_), Verdict::Verified)
        )
    });
    report.text()
}

/// Replaces each quoted line by the line of `report` that says the same. The lines of one block must occur in order.
fn with_current_quotations(page: &str, report: &str) -> String {
    let mut lines = Vec::new();
    let mut unread = None;
    for mut line in page.lines() {
        match (line, &mut unread) {
            ("```text", _) => unread = Some(report.lines()),
            ("```", _) => unread = None,
            (quoted, Some(unread)) => {
                let found = unread.find(|line| without_time(line) == without_time(quoted));
                line = found.unwrap_or_else(|| panic!("{page}\nThe run no longer shows: {quoted}"));
            }
            (_, None) => {}
        }
        lines.push(line);
    }
    lines.join("\n") + "\n"
}

/// Returns a line without the time at its start.
fn without_time(line: &str) -> &str {
    line.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.' || c == ' ')
}
