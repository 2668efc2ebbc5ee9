//! The program `raftlab-others`: arguments and printing for the crates in this folder.

mod flags;
mod node;
mod test;

use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use raftlab_common::os;
use raftlab_terminal::console::{self, Console};
use raftlab_terminal::{Common, help};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// True after the first Ctrl-C, which ends the search and prints the results so far.
static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Checks your own implementation of Raft.
#[derive(Parser)]
#[command(name = "raftlab-others", version, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    common: Common,
}

#[derive(Subcommand)]
enum Command {
    /// Model-check a Raft implementation written in any language
    ///
    /// Your program runs one node, and exchanges lines of JSON with the checker, which explores every state that a small
    /// cluster of such nodes can reach.
    Node(flags::NodeArgs),
    /// Test your Go solution to MIT's Raft lab, on a simulated clock
    #[command(after_help = test::EXAMPLES)]
    Test(test::TestArgs),
}

fn main() -> ExitCode {
    os::run_main(run)
}

fn run() -> ExitCode {
    let matches = help::brief(Cli::command()).get_matches();
    let Cli { command, common } =
        Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    console::log_to_stderr(&common);

    let _ = os::on_interrupt(|_| {
        if INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(130);
        }
    });

    let console = Console::new(&common);
    let result = match command {
        Command::Node(args) => node::node(&args, &common, &console),
        Command::Test(args) => test::test(&args, &common, &console),
    };
    let exit = result.unwrap_or_else(|failure| {
        console::print_error(&failure.message);
        failure.exit
    });
    exit.into()
}
