//! The program `check`: arguments and printing for [`raftlab_checker`], which explores every reachable state of small
//! Raft clusters.
//!
//! [`cli`] is the command line, [`commands`] has one file for each command, and [`report`] formats their results.

pub mod cli;
pub mod commands;
pub mod report;

use raftlab_checker::search;
use raftlab_cli::console;
use raftlab_units::exit;

/// Runs the program, and returns its exit code. The first argument is the program's name.
pub fn main(arguments: Vec<std::ffi::OsString>) -> std::process::ExitCode {
    let cli = <cli::Cli as clap::Parser>::parse_from(arguments);
    console::log_to_stderr(&cli.common);
    // The first Ctrl-C stops the search and prints the results so far. The second one ends the program.
    let _ = ctrlc::set_handler(|| {
        if search::INTERRUPTED.swap(true, std::sync::atomic::Ordering::Relaxed) {
            std::process::exit(130);
        }
    });
    let exit = commands::dispatch(cli).unwrap_or_else(|failure| {
        console::print_error(&failure.message);
        if failure.exit == exit::USAGE {
            eprintln!("\nFor more information, try '--help'.");
        }
        failure.exit
    });
    exit.into()
}
