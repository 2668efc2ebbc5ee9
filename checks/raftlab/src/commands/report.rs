//! `raftlab report`: checks a run again, and rewrites its report.

use std::path::{Path, PathBuf};

use clap::Args;
use raftlab_common::Failure;
use raftlab_judge::journals::{self, FindingKind, IncarnationId, Journals, Options};
use raftlab_replica::telemetry::journal;
use raftlab_runner::Report;
use raftlab_terminal::console::{Console, fit, wrap_words};
use raftlab_terminal::written::{self, Written};

use super::start::{is_good, print_verdict};
use crate::live::directory::{self, PAGE};

/// Arguments of `raftlab report`.
#[derive(Clone, Debug, Args)]
pub struct ReportArgs {
    /// The directory of a run, or a directory with the journals (recorded inputs) of all servers (see `raftlab-server --record DIR`)
    dir: PathBuf,
    /// A process that was killed, whose journal is therefore allowed to end abruptly. For example, `n1-2` is the second start of
    /// n1. Use this only for journals that are not in the directory of a run
    #[arg(long, value_name = "INCARNATION", value_parser = incarnation)]
    killed: Vec<IncarnationId>,
}

/// Checks a run, or the journals of servers that were started by hand.
pub fn report(
    ReportArgs { mut dir, killed }: ReportArgs,
    console: &Console,
) -> Result<u8, Failure> {
    // A run prints the path of its page, so that is what people paste.
    if dir.ends_with(directory::PAGE) {
        dir.set_file_name(".");
    }

    // A run keeps its journals in a subdirectory, so journals in `dir` itself come from servers started by hand.
    let is_journal = |name: &str| journal::named(name).is_some();
    if directory::entries(&dir).any(|file| file.file_name().to_str().is_some_and(is_journal)) {
        return Ok(check_journals(dir, killed, console));
    }
    if !killed.is_empty() {
        return Err(Failure::usage(
            "a run knows which processes it killed: leave out --killed",
        ));
    }

    let report = directory::judge(&dir)?;
    let saved = save(&dir, &report)?;

    if !is_good(&report) {
        // The report is long, so print the problem first, where it cannot be overlooked.
        console.print(&format!(
            "✗ {}\n\n",
            wrap_words(&report.verdict.headline, 2)
        ));
    }
    console.print(&fit(&format!("{}\n{saved}", report.text())));
    Ok(print_verdict(
        report.verdict.verdict,
        &report.verdict.summary(),
        console,
    ))
}

/// Saves a report, and returns the lines that say where. A file of the user stays, and the new one gets a number.
fn save(dir: &Path, report: &Report) -> Result<String, Failure> {
    let mut lines = Vec::new();
    for (name, text) in directory::report_files(report) {
        let (stem, extension) = name.split_once('.').unwrap_or_default();
        let path = written::write_numbered(dir, stem, &[(extension, &text)])?;

        let is_renamed = !path.ends_with(name);
        if is_renamed {
            let why = Written::in_dir(dir).why_kept(name);
            lines.push(format!("kept    {name}, which {why}\n"));
        }
        if is_renamed || name == PAGE {
            lines.push(format!("report  {}\n", path.display()));
        }
    }
    Ok(lines.concat())
}

/// Checks the journals of servers that were started by hand. Returns the exit code.
fn check_journals(dir: PathBuf, killed: Vec<IncarnationId>, console: &Console) -> u8 {
    let options = Options {
        killed: killed.into_iter().collect(),
        ..Options::default()
    };
    let replayed = journals::judge(&Journals::Directory(dir), &options);
    for finding in &replayed.findings {
        console.print(&fit(&format!("✗ {finding}\n")));
    }
    if replayed.worst() == Some(FindingKind::Diverged) {
        console.print(&fit(
            "This counts only if the servers were built from the same Raft core as this program.\n",
        ));
    }
    print_verdict(replayed.verdict, replayed.summary(), console)
}

fn incarnation(text: &str) -> Result<IncarnationId, String> {
    let named = journal::named(&format!("{text}{}", journal::SUFFIX));
    named.ok_or_else(|| format!("`{text}` is not an incarnation such as n1-2"))
}
