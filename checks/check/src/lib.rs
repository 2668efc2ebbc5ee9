//! The program `check`: arguments and printing for [`raftlab_suites`], which explores every reachable state of small
//! Raft clusters.
//!
//! `cli` is the command line, and `search` turns it into one description of a search. [`commands`] has one file for each
//! command, and [`report`] formats their results. `explorer` is the web server behind stateright's Explorer.

mod cli;
pub mod commands;
mod explorer;
pub mod report;
mod search;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use raftlab_common::{exit, os};
use raftlab_suites::search::Cancellation;
use raftlab_terminal::{console, rundir};

use crate::cli::{Cli, CommandLine};

/// Runs the program, and returns its exit code. The first argument is the program's name.
pub fn main(arguments: Vec<OsString>) -> ExitCode {
    let program = rundir::following_latest(Cli::command());
    let matches = program.get_matches_from(arguments);
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    console::log_to_stderr(&cli.common);

    // The first Ctrl-C stops the search and prints the results so far. The second one ends the program.
    let cancellation = Cancellation::default();
    let on_ctrl_c = cancellation.clone();
    let _ = os::on_interrupt(move |_| {
        if on_ctrl_c.is_cancelled() {
            std::process::exit(130);
        }
        on_ctrl_c.cancel();
    });

    let line = CommandLine::of(&matches);
    let exit = commands::dispatch(cli, line, cancellation).unwrap_or_else(|failure| {
        console::print_error(&failure.message);
        if failure.exit == exit::USAGE {
            eprintln!("\nFor more information, try '--help'.");
        }
        failure.exit
    });
    exit.into()
}
