//! `raftlab clean`: deletes old runs.

use std::path::Path;

use clap::Args;
use fs_err as fs;
use raftlab_common::{Failure, exit, format, os, text};
use raftlab_terminal::console::{Console, fit};
use raftlab_terminal::written::{MARK, Written};

use crate::live::directory::{REPORT, entries, size};

/// Arguments of `raftlab clean`.
#[derive(Clone, Debug, Args)]
pub struct CleanArgs {
    /// Keep this many of the newest runs
    #[arg(long, value_name = "N", default_value_t = 1)]
    keep: usize,
    /// List the runs that would be deleted, but do not delete them
    #[arg(long)]
    dry_run: bool,
}

/// Deletes all runs in `runs/` except the newest ones. Runs that have not ended stay, and so do directories that a person
/// has named with `--dir`, or in which a file may be the user's.
pub fn clean(args: &CleanArgs, console: &Console) -> Result<u8, Failure> {
    let paths = entries(Path::new("runs")).map(|entry| entry.path());
    let mut runs: Vec<_> = paths
        .filter(|path| !path.is_symlink() && process(path).is_some())
        .collect();
    runs.sort_by_cached_key(|run| age(run));
    runs.truncate(runs.len().saturating_sub(args.keep));
    runs.retain(|run| has_ended(run));
    let old_runs = runs.len();
    runs.retain(|run| {
        let Some((file, why)) = Written::in_dir(run).users_file() else {
            return true;
        };
        let file = file.strip_prefix(run).unwrap_or(&file).display();
        let line = format!("{:>9}  {}  {file} {why}\n", "kept", run.display());
        console.print(&fit(&line));
        false
    });

    let mut total = 0;
    for run in &runs {
        let bytes = size(run);
        total += bytes;
        console.print(&format!("{:>9}  {}\n", format::size(bytes), run.display()));
        if !args.dry_run {
            fs::remove_dir_all(run)?;
        }
    }

    let count = runs.len();
    let noun = if count == 1 { "run" } else { "runs" };
    let outcome = if args.dry_run {
        "would be deleted"
    } else {
        "deleted"
    };
    console.print(&format!(
        "{count} {noun} {outcome}, {}\n",
        format::size(total)
    ));
    if count < old_runs {
        console.note(
            "raftlab deletes only files that it has listed as its own, and that are unchanged. A run that was killed, or \
             that 0.8.0 or an earlier version has made, may lack that list. If you no longer need a run that was kept, \
             delete it yourself.",
        );
    }
    Ok(exit::OK)
}

/// Returns a key that sorts the oldest run first. A name begins with the second of the start, and the mark's time is exact.
fn age(run: &Path) -> impl Ord + use<> {
    let name = run.file_name().unwrap_or_default().to_string_lossy();
    let second = name.split('-').next().map(String::from);
    let marked = fs::metadata(run.join(MARK)).and_then(|mark| mark.modified());
    (second, marked.ok(), process(run))
}

/// Returns whether a run has written its report, or its process is gone.
fn has_ended(run: &Path) -> bool {
    run.join(REPORT).exists() || !process(run).is_some_and(os::is_running)
}

/// Returns the process that created a run, from the name of its directory, such as `20261231T235959Z-election-4711`.
/// Returns `None` unless raftlab has created the directory under this very name.
fn process(run: &Path) -> Option<u32> {
    let name = text::read(&run.join(MARK)).ok()?;
    let name = name.trim();
    if run.file_name()? != name {
        return None;
    }
    name.rsplit('-').next()?.parse().ok()
}
