//! Starts other programs so that the kernel kills them when `lab` ends.
//!
//! `lab tied PID PROGRAM …` asks the kernel to kill it when process PID ends, and then becomes the program.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use raftlab_units::exit;
use rustix::process::{Signal, getppid, set_parent_process_death_signal};

/// Subcommand that replaces its own process with another program (`exec`).
pub const VERB: &str = "tied";

/// Returns the arguments with which `lab` becomes a program that ends with this process.
///
/// The kernel kills it when the *thread* that started it ends, so this must be a thread that lives as long as the run.
pub fn arguments(program: &str) -> Vec<String> {
    vec![VERB.into(), std::process::id().to_string(), program.into()]
}

/// Becomes the program in the arguments `tied PID PROGRAM …`. Returns only if that fails.
pub fn exec(arguments: &[OsString]) -> ExitCode {
    let [_, parent, program, arguments @ ..] = arguments else { return ExitCode::from(exit::USAGE) };
    let tied = set_parent_process_death_signal(Some(Signal::KILL));
    let is_orphan = getppid().is_none_or(|pid| *parent != *pid.as_raw_nonzero().to_string());
    if tied.is_err() || is_orphan {
        return ExitCode::from(exit::IO);
    }
    let error = Command::new(program).args(arguments).exec();
    eprintln!("error: {}: {error}", program.to_string_lossy());
    ExitCode::from(exit::IO)
}
