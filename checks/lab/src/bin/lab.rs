//! The program `lab`, which runs simulated and live clusters.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Parser;
use raftlab_check::console;
use raftlab_check::verdict::exit;
use raftlab_lab::cluster::processes::tied;
use raftlab_lab::serve::job;
use raftlab_lab::verbs::{self, Cli};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // A whole cluster needs one program: `lab node` is a server, `lab ctl` a client.
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    match arguments.first().and_then(|verb| verb.to_str()) {
        Some(tied::VERB) => return tied::exec(&arguments),
        Some(job::VERB) => return job::main(),
        Some("node") => return raftlab_server::program::main(arguments),
        Some("ctl") => {
            return match verbs::control::operate(&arguments) {
                Some(exit) => ExitCode::from(exit),
                None => raftlab_client::ctl::run(verbs::control::with_endpoints(arguments)),
            };
        }
        _ => {}
    }
    let cli = Cli::parse();
    console::log_to_stderr(&cli.common);
    match verbs::dispatch(cli) {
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
