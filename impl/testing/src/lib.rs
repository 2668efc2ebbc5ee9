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

/// Copies a directory with all that it contains, so that a test can change committed files.
///
/// # Panics
///
/// If a file cannot be copied.
pub fn copy_dir(from: &std::path::Path, to: &std::path::Path) {
    std::fs::create_dir_all(to).expect("a directory");
    for entry in std::fs::read_dir(from).expect("a directory").flatten() {
        let copy = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_dir(&entry.path(), &copy);
        } else {
            std::fs::copy(entry.path(), copy).expect("a copy");
        }
    }
}

/// Returns a text in the forms in which people and their editors save it, each with its name.
pub fn saved_forms(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let with_mark = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf_16 = |bytes: fn(u16) -> [u8; 2]| with_mark.encode_utf16().flat_map(bytes).collect();
    vec![
        ("UTF-16 LE", utf_16(u16::to_le_bytes)),
        ("UTF-16 BE", utf_16(u16::to_be_bytes)),
        ("a byte order mark and CRLF", with_mark.clone().into()),
        ("CR", text.replace('\n', "\r").into()),
        ("trailing spaces", text.replace('\n', " \t\n").into()),
        (
            "blank lines",
            format!("\n{}", text.replace('\n', "\n  \n\n")).into(),
        ),
        (
            "indentation",
            format!("  {}", text.replace('\n', "\n  ")).into(),
        ),
        ("no last line break", text.trim_end().into()),
    ]
}

// Every test program that uses this crate gets the allocator of the programs.
use raftlab_allocator as _;
