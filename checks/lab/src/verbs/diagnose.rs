//! `raftlab diagnose`: reads the sources, and prints their diagnosis.

use std::path::Path;

use raftlab_cli::console::{Console, fit};
use raftlab_cli::{Common, WriteOut};
use raftlab_diagnose::{Diagnosis, Health, Input};
use raftlab_live::directory;
use raftlab_units::{Failure, exit};

use super::cli::DiagnoseArgs;

/// Prints the diagnosis. The exit code is 3 if it is undecided.
pub(super) fn diagnose(args: &DiagnoseArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let input = match args.what.as_slice() {
        [dir] if directory::is_run(Path::new(dir)) => of_run(Path::new(dir))?,
        sources => Input::gather(sources, args.lasts, |note| console.note(note))?,
    };
    let diagnosis = Diagnosis::of(input);
    console.print(&match common.write_out {
        WriteOut::Json => serde_json::to_string_pretty(&diagnosis).unwrap_or_default() + "\n",
        WriteOut::Simple => format!("{}\n", diagnosis.conclusion),
        WriteOut::Table => fit(&diagnosis.to_string()),
    });
    Ok(if diagnosis.health == Health::Undecided { exit::INCOMPLETE } else { exit::OK })
}

/// Reads of a run only what an operator would have: its monitoring and the servers' logs.
///
/// # Errors
///
/// Returns an error if the run's files are missing or damaged.
pub fn of_run(dir: &Path) -> Result<Input, Failure> {
    Ok(Input::recorded(directory::load(dir)?.monitoring)?.with_logs(dir))
}
