//! The integration tests of `check`.

mod agreement;
mod allow;
mod always;
mod ask;
mod claims;
mod command;
mod damage;
mod explorer;
mod files;
mod fixed;
mod follow_up;
mod options;
mod plan;
mod progress;
mod prove;
mod random;
mod random_flags;
mod readme;
mod replay;
mod report;
mod search;
mod transcripts;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;

/// Returns the repository's directory.
fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the program, to be run from the repository's directory.
fn check() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_check"));
    command.env_remove("COLUMNS");
    command.current_dir(repository());
    command
}

/// Runs `check` with these arguments, and puts its files into a directory of this `name`.
fn run(name: &str, arguments: &str) -> Output {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    let mut check = self::check();
    check.args(words(arguments));
    // A replay has no directory, and refuses one.
    if !arguments.starts_with("replay") {
        check.arg("--dir").arg(dir);
    }
    check.output().expect("check runs")
}

/// Returns the exit code and the JSON report of a command.
fn json_report(name: &str, arguments: &str) -> (i32, Value) {
    let output = run(name, &format!("{arguments} -w json"));
    let report = serde_json::from_slice(&output.stdout).expect("the output is JSON");
    (output.status.code().expect("an exit code"), report)
}

/// Splits a command line into its words. Text in single quotes is one word.
fn words(line: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for (position, part) in line.split('\'').enumerate() {
        if position % 2 == 1 {
            words.push(part);
        } else {
            words.extend(part.split_whitespace());
        }
    }
    words
}
