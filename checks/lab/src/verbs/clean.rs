//! `raftlab clean`: deletes old runs.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use clap::Args;
use raftlab_cli::console::Console;
use raftlab_units::{Failure, exit};
use rustix::process::{Pid, test_kill_process};

/// Arguments of `raftlab clean`.
#[derive(Clone, Debug, Args)]
pub struct CleanArgs {
    /// Number of runs to keep, the newest ones
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub keep: usize,
    /// List the runs, and delete none
    #[arg(long)]
    pub dry_run: bool,
}

/// Deletes all runs in `runs/` except the newest ones. Runs that have not ended stay, and so do directories that a person
/// named with `--dir`.
///
/// # Errors
///
/// If a directory cannot be deleted.
pub fn clean(args: &CleanArgs, console: &Console) -> Result<u8, Failure> {
    let entries = fs::read_dir("runs").into_iter().flatten().flatten();
    // `latest` is a link.
    let is_run = |path: &PathBuf| {
        !path.is_symlink() && (path.join("verdict.txt").exists() || is_drill(path)) && process(path).is_some()
    };
    let mut runs: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(is_run).collect();
    // The names start with the time.
    runs.sort();
    runs.truncate(runs.len().saturating_sub(args.keep));
    runs.retain(|run| !is_running(run));
    let mut bytes = 0;
    for run in &runs {
        let size = size(run);
        bytes += size;
        console.print(&format!("{:>9}  {}\n", megabytes(size), run.display()));
        if !args.dry_run {
            fs::remove_dir_all(run).map_err(|error| Failure::at(run, &error))?;
        }
    }
    let done = if args.dry_run { "would be deleted" } else { "deleted" };
    let count = match runs.len() {
        1 => "1 run".to_string(),
        count => format!("{count} runs"),
    };
    console.print(&format!("{count} {done}, {}\n", megabytes(bytes)));
    Ok(exit::OK)
}

/// Returns the process that created a run, from the name of its directory, such as `20261231T235959Z-election-4711`.
/// Returns `None` for any other name.
fn process(run: &Path) -> Option<Pid> {
    let (time, rest) = run.file_name()?.to_str()?.split_once('-')?;
    let (date, time) = time.strip_suffix('Z')?.split_once('T')?;
    let is_number =
        |text: &str, digits| text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit());
    let id = rest.rsplit('-').next()?.parse().ok()?;
    (is_number(date, 8) && is_number(time, 6)).then(|| Pid::from_raw(id)).flatten()
}

/// Returns whether `raftlab drill` wrote this directory. It has no verdict file, which would give away the answer.
fn is_drill(run: &Path) -> bool {
    run.file_name().is_some_and(|name| name.to_string_lossy().contains("-drill"))
}

/// Returns whether a run has no verdict yet, and its process is still working on it.
fn is_running(run: &Path) -> bool {
    let verdict = fs::read_to_string(run.join("verdict.txt")).unwrap_or_default();
    verdict.starts_with("UNFINISHED") && process(run).is_some_and(|id| test_kill_process(id).is_ok())
}

/// Returns the total size of all files in a directory, in bytes.
pub(crate) fn size(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(data) if data.is_dir() => size(&entry.path()),
        // The servers' logs are sparse files: count only the allocated blocks.
        Ok(data) => data.len().min(data.blocks() * 512),
        Err(_) => 0,
    });
    sizes.sum()
}

fn megabytes(bytes: u64) -> String {
    format!("{}.{} MB", bytes / 1_000_000, bytes / 100_000 % 10)
}
