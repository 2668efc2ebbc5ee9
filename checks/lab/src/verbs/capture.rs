//! `raftlab run all --capture DIR`: saves the evidence of all scenarios in the simulator, as text. The same program
//! always writes the same bytes, so every change of behaviour shows in these files.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use raftlab_cli::Common;
use raftlab_cli::console::Console;
use raftlab_units::{Failure, exit};

use super::cli::RunArgs;
use super::{run, start};
use crate::scenario::library;

/// Scenarios that also run with five servers.
const WITH_FIVE: [&str; 5] = ["replication", "election", "truncated", "survives", "minority"];

/// Scenarios whose page is saved, for readers who do not run the program.
const WITH_PAGE: [&str; 3] = ["truncated", "survives", "lease"];

/// Runs all scenarios, and saves their evidence. The exit code is the first that is not 0.
///
/// # Errors
///
/// If other options contradict `--capture`, or a file cannot be written.
pub fn all(args: &RunArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    if args.scenario.as_deref() != Some("all") || args.on != super::cli::On::Sim {
        let says = "`--capture` works only with `all`, in the simulator: raftlab run all --capture DIR";
        return Err(Failure::usage(says));
    }
    if common.seed.is_some() {
        return Err(Failure::usage(
            "`--capture` always uses the default seed of each scenario: leave out --seed",
        ));
    }
    let Some(to) = &args.capture else { return Ok(exit::OK) };
    fs::create_dir_all(to).map_err(|error| Failure::at(to, &error))?;
    let runs = start::directory(args.run.dir.as_deref().or(common.out.as_deref()), "capture")?;
    let (mut worst, mut rows) = (exit::OK, String::new());
    for (name, _) in library::SCENARIOS {
        for servers in [None, Some(5)] {
            if servers.is_some() && !WITH_FIVE.contains(name) {
                continue;
            }
            let called = servers.map_or((*name).to_string(), |servers| format!("{name}-{servers}"));
            let mut args = args.clone();
            args.run.dir = Some(runs.join(&called));
            args.run.is_part = true;
            args.set = servers.map(|servers| format!("servers={servers}")).into_iter().collect();
            let quiet = Common { out: None, quiet: true, ..common.clone() };
            let ended = run::run_silently(name, &args, &quiet)?;
            let from = runs.join(&called);
            let verdict = format!("\nVERDICT {}\n", ended.line());
            let text = read(&from.join("evidence.txt"))? + &verdict;
            write(&to.join(format!("{called}.txt")), &text)?;
            let mut links = format!("[text]({called}.txt)");
            if WITH_PAGE.contains(&called.as_str()) {
                let page = format!("{called}.html");
                // Readers do not have the directory of this run.
                let text = read(&from.join("index.html"))?.replace(&from.display().to_string(), "DIR");
                write(&to.join(&page), &text)?;
                let _ = write!(links, " · [story]({page})");
            }
            // In a table, `|` would start the next cell.
            let cell = |text: &str| text.replace('|', "\\|");
            let (title, verdict) = (cell(library::find(name)?.title()), cell(&ended.line()));
            // Writing to a string never fails.
            let _ = writeln!(rows, "| `{called}` | {title} | {links} | {verdict} |");
            console.print(&format!("{called:24}  {}\n", ended.line()));
            worst = if worst == exit::OK { ended.exit } else { worst };
        }
    }
    write(&to.join("README.md"), &index(&rows))?;
    console.print(&format!("saved   {}\n", to.display()));
    Ok(worst)
}

fn index(rows: &str) -> String {
    format!(
        "# Evidence of each scenario\n\n\
         From the simulator, with the default seed of each scenario. Each text has the scenario at the top. Below it are the\n\
         events, every configuration with its quorum, the terms of each server, its log before and after, the matchIndex\n\
         behind each commitIndex, the applied entries, the faults with their counts, the responses to clients, and the\n\
         verdicts. One command writes all of it, and a test repeats it and compares:\n\n\
         ```sh\ncargo run --release --bin raftlab -- run all --capture checks/evidence\n```\n\n\
         | scenario | | evidence | verdict |\n|---|---|---|---|\n{rows}"
    )
}

fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(|error| Failure::at(path, &error))
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    fs::write(path, text).map_err(|error| Failure::at(path, &error))
}
