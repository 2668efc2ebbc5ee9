//! Starts other programs so that the kernel kills them when `raftlab` ends.
//!
//! `raftlab die-with PID PROGRAM …` asks the kernel to kill it when process PID ends, and then becomes the program.

use std::ffi::OsString;
use std::process::{Command, ExitCode};

use raftlab_common::{exit, os};

/// Subcommand that replaces its own process with another program (`exec`).
pub const VERB: &str = "die-with";

/// Returns the arguments with which `raftlab` becomes a program that ends with this process.
///
/// The kernel kills it when the *thread* that started it ends, so this must be a thread that lives as long as the run.
pub fn arguments(program: &str) -> Vec<String> {
    vec![VERB.into(), std::process::id().to_string(), program.into()]
}

/// Becomes the program in the arguments `die-with PID PROGRAM …`. Returns only if that fails.
pub fn exec(arguments: &[OsString]) -> ExitCode {
    let [_, parent, program, arguments @ ..] = arguments else {
        return ExitCode::from(exit::USAGE);
    };
    let Ok(parent) = parent.to_string_lossy().parse() else {
        return ExitCode::from(exit::USAGE);
    };

    let error = os::exec_until_end_of(parent, Command::new(program).args(arguments));
    eprintln!("error: {}: {error}", program.to_string_lossy());
    ExitCode::from(exit::IO)
}
