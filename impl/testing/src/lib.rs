//! What the tests of several crates share. No program depends on this crate.
//!
//! - [`wording`] compares a message with a golden file.
//! - [`long_test!`] defines a test that usually runs only a [`Share`] of its cases.
//! - [`assert_brief_help`] checks the help of a program.
//! - [`fuzz`] is the harness of the fuzz tests.
//! - `cluster`, with the feature of that name, is a cluster of replicas in which a test controls every event.

#[cfg(feature = "cluster")]
pub mod cluster;
pub mod fuzz;
mod generated;
mod help;
mod share;
mod wording;

pub use crate::generated::{assert_saved, typescript};
pub use crate::help::assert_brief_help;
pub use crate::share::Share;
pub use crate::wording::wording;

/// Writes a shell script that can be run as a program, on the systems that have such a shell.
///
/// # Panics
///
/// If the file cannot be written.
pub fn write_script(path: &std::path::Path, commands: &str) {
    std::fs::write(path, format!("#!/bin/sh\n{commands}\n")).expect("a script");
    #[cfg(unix)]
    {
        let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(path, executable).expect("a program");
    }
}

/// Every test program that uses this crate gets the allocator of the programs. The system's took a fifth of their time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
