//! `raftlab diagnose`: reads the sources, and prints their diagnosis.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use raftlab_cli::console::{Console, fit};
use raftlab_cli::{Common, WriteOut};
use raftlab_diagnose::{Diagnosis, Health, Input};
use raftlab_live::directory;
use raftlab_units::{Failure, exit};

/// Arguments of `raftlab diagnose`.
#[derive(Clone, Debug, Args)]
pub struct DiagnoseArgs {
    /// Sources: servers, files, directories, or Prometheus servers.
    #[arg(
        required_unless_present = "alerts",
        value_name = "SERVER|FILE|DIR|URL",
        help = "Running servers as host:port, files with their metrics or logs, a directory of such files or of a run, or \
                a Prometheus server as http://HOST:9090/api/v1/query_range"
    )]
    what: Vec<String>,
    /// Time to watch running servers
    #[arg(long = "for", value_name = "TIME", default_value = "5s", value_parser = raftlab_units::duration)]
    duration: Duration,
    /// Print Prometheus alerts for the same causes instead
    #[arg(long, value_name = "SYSTEM", value_parser = raftlab_diagnose::SYSTEMS_WITH_ALERTS, conflicts_with = "what")]
    alerts: Option<String>,
}

/// Prints the diagnosis. The exit code is 3 if it is undecided.
pub(super) fn diagnose(args: &DiagnoseArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    if let Some(system) = &args.alerts {
        console.print(&raftlab_diagnose::alerts(system));
        return Ok(exit::OK);
    }
    let input = match args.what.as_slice() {
        [dir] if directory::is_run(Path::new(dir)) => of_run(Path::new(dir))?,
        sources => Input::gather(sources, args.duration, |note| console.note(note))?,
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
    Ok(Input::recorded(directory::load(dir)?.monitoring.without_faults())?.with_logs(dir))
}
