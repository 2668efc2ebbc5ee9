//! The program `check`.

use std::process::ExitCode;
use std::sync::atomic::Ordering;

use clap::Parser;
use raftlab_check::cli::Cli;
use raftlab_check::search::INTERRUPTED;
use raftlab_check::verdict::exit;
use raftlab_check::{commands, console};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let cli = Cli::parse();
    console::log_to_stderr(&cli.common);
    // The first Ctrl-C stops the search and prints the results so far. The second one ends the program.
    let _ = ctrlc::set_handler(|| {
        if INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(130);
        }
    });
    match commands::dispatch(cli) {
        Ok(code) => ExitCode::from(code),
        Err(failure) => {
            console::print_error(&failure.message);
            if failure.exit == exit::USAGE {
                eprintln!("\nFor more information, try '--help'.");
            }
            ExitCode::from(failure.exit)
        }
    }
}
