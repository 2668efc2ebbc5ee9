//! The program `check`: explores every reachable state of small Raft clusters, and prints the shortest execution that
//! violates a property.
//!
//! Start with [`catalogue`], which lists what is explored.
//!
//! | module | subject |
//! |---|---|
//! | [`catalogue`] | the checks: small clusters, and what a search of them must show |
//! | [`gallery`] | the rules of Raft that can be disabled, and what breaks without each of them |
//! | [`search`], [`walk`], [`mod@shrink`] | exhaustive search, random walks, and how to shorten what they find |
//! | [`story`], [`trace`] | one execution, step by step, and the file that records it |
//! | [`render`] | an execution as text, as a picture, or as JSON |
//! | [`stream`], [`viewer`] | events of any run, and the web page that plays them |
//! | [`report`], [`verdict`] | results, for people and for programs |
//! | [`cli`], [`commands`] | the command line, and one file for each command |

pub mod catalogue;
pub mod cli;
pub mod commands;
pub mod console;
pub mod failure;
pub mod gallery;
pub mod index;
pub mod memory;
pub mod nearest;
pub mod overview;
pub mod render;
pub mod report;
pub mod rundir;
pub mod search;
pub mod shrink;
pub mod story;
pub mod stream;
pub mod trace;
pub mod verdict;
pub mod walk;

pub use raftlab_viewer as viewer;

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
        if failure.exit == verdict::exit::USAGE {
            eprintln!("\nFor more information, try '--help'.");
        }
        failure.exit
    });
    exit.into()
}
