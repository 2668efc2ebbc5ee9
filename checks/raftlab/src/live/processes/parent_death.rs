//! Starts other programs so that the kernel kills them when `raftlab` ends.
//!
//! `raftlab die-with PID PROGRAM …` asks the kernel to kill it when process PID ends, and then becomes the program.
//! Only Linux can do that: elsewhere, the program outlives a `raftlab` that was killed.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use raftlab_common::exit;
use rustix::process::getppid;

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
    #[cfg(target_os = "linux")]
    if rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
        .is_err()
    {
        return ExitCode::from(exit::IO);
    }

    // If the parent ended before the call above, the kernel will never send the signal. So check that it is still
    // there.
    let is_orphan = getppid().is_none_or(|pid| *parent != *pid.as_raw_nonzero().to_string());
    if is_orphan {
        return ExitCode::from(exit::IO);
    }

    let error = Command::new(program).args(arguments).exec();
    eprintln!("error: {}: {error}", program.to_string_lossy());
    ExitCode::from(exit::IO)
}
