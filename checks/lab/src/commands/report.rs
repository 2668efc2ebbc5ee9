//! `raftlab report`: checks a run again, and rewrites its report.

use std::path::PathBuf;

use clap::Args;
use raftlab_cli::console::{Console, fit, wrap_words};
use raftlab_judge::journals::{self, IncarnationId, Journals, Options};
use raftlab_live::directory::{self, PAGE};
use raftlab_node::journal;
use raftlab_units::Failure;

use super::start::{is_good, print_verdict};

/// Arguments of `raftlab report`.
#[derive(Clone, Debug, Args)]
pub struct ReportArgs {
    /// Directory of a run, or one with the journals of all servers (`raftlab-server --record DIR`)
    dir: PathBuf,
    /// For journals alone: a process that was killed, so its journal may end abruptly. `n1-2` is the second start of n1
    #[arg(long, value_name = "INCARNATION", value_parser = incarnation)]
    killed: Vec<IncarnationId>,
}

/// Checks a run, or the journals of servers that were started by hand.
pub fn report(ReportArgs { dir, killed }: ReportArgs, console: &Console) -> Result<u8, Failure> {
    let mut files = fs_err::read_dir(&dir).into_iter().flatten().flatten();
    if files.any(|file| file.file_name().to_str().and_then(journal::named).is_some()) {
        let options = Options {
            killed: killed.into_iter().collect(),
            ..Options::default()
        };
        let replayed = journals::judge(&Journals::Directory(dir), &options);
        replayed
            .findings
            .iter()
            .for_each(|finding| console.print(&fit(&format!("✗ {finding}\n"))));
        return Ok(print_verdict(replayed.verdict, replayed.summary(), console));
    }
    if !killed.is_empty() {
        return Err(Failure::usage(
            "a run knows which processes it killed: leave out --killed",
        ));
    }
    let report = directory::judge(&dir)?;
    directory::save_report(&dir, &report)?;
    if !is_good(&report) {
        // The text is long, and what is wrong must not hide at its end.
        console.print(&format!(
            "✗ {}\n\n",
            wrap_words(&report.verdict.headline, 2)
        ));
    }
    console.print(&fit(&format!(
        "{}\nreport  {}\n",
        report.text(),
        dir.join(PAGE).display()
    )));
    Ok(print_verdict(
        report.verdict.verdict,
        &report.verdict.summary(),
        console,
    ))
}

fn incarnation(text: &str) -> Result<IncarnationId, String> {
    let named = journal::named(&format!("{text}{}", journal::SUFFIX));
    named.ok_or_else(|| format!("`{text}` is not an incarnation such as n1-2"))
}
