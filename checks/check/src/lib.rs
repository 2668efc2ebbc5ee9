//! The program `check`, which explores every reachable state of small Raft clusters. A command that searches passes
//! through five stages, of which none imports a later one:
//!
//! ```text
//! arguments ─▶ request ─▶ plan ─▶ results ─▶ report ─▶ text, JSON, page
//!   cli         request    plan     run        report     render
//! ```
//!
//! `commands` leads each command through them, and prints. `explorer` is the web server behind stateright's Explorer.

pub mod cli;
mod commands;
mod explorer;
pub mod plan;
mod render;
pub mod report;
pub mod request;
pub mod run;

use std::error::Error;
use std::ffi::OsString;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use raftlab_common::{Failure, exit};
use raftlab_terminal::{console, rundir};

use crate::cli::Cli;

/// Runs the program, and returns its exit code. The first argument is the program's name.
pub fn main(arguments: Vec<OsString>) -> ExitCode {
    let program = rundir::following_latest(Cli::command());
    let parsed = program
        .try_get_matches_from(arguments)
        .and_then(|matches| Cli::from_arg_matches(&matches));
    let cli = match parsed {
        Ok(cli) => cli,
        // The failure of an unknown name has said all that clap would.
        Err(error) => match error.source().and_then(|source| source.downcast_ref()) {
            Some(failure) => return report_failure(failure),
            None => error.exit(),
        },
    };
    console::log_to_stderr(&cli.common, &["off", "warn", "info", "debug"]);

    commands::dispatch(&cli).map_or_else(|failure| report_failure(&failure), ExitCode::from)
}

/// Prints a failure, and returns its exit code.
fn report_failure(failure: &Failure) -> ExitCode {
    console::print_error(&failure.message);
    if failure.exit == exit::USAGE {
        eprintln!("\nFor more information, try '--help'.");
    }
    failure.exit.into()
}
