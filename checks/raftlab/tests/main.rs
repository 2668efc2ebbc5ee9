//! Integration tests of `raftlab`. Tests of live clusters are in `live/main.rs`, a program of its own.

mod clean;
mod control;
mod directory;
mod disks;
mod etcd_versions;
mod evidence;
mod hostile;
mod journals;
mod links;
mod one_replica;
mod ports;
mod random;
mod serve;
mod shown;
mod simulated;
mod stored;

use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns the repository's directory.
fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the command `raftlab`, run in a temporary directory, where it may write files.
fn lab() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftlab"));
    command.env_remove("COLUMNS");
    command.current_dir(env!("CARGO_TARGET_TMPDIR"));
    command
}
