//! Protection against a changed `--initial-cluster` flag and against a lost log.
//!
//! The log contains the membership. Until the first change of members, that is the membership of the flag
//! `--initial-cluster`, which every start passes again. If someone edits the flag on some servers, these count other
//! majorities than the rest, and two majorities may share no server. So the first start saves the members, and later
//! starts must name the same ones.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use raftlab_core::{Config, NodeId};
use raftlab_node::disk::{Directory, replace_file};
use raftlab_node::snapshots::RESTORING;
use raftlab_node::wal;

use super::StartError;

/// Name of the file in the data directory that contains the initial members. Existing directories depend on it.
const FILE: &str = "founders";

/// Checks that the initial members are those of the first start. At the first start, saves them. `allow_others` accepts
/// other members at later starts.
///
/// # Errors
///
/// Returns an error if the members differ, or the file cannot be read or written.
pub fn check(data_dir: &Path, config: &Config, allow_others: bool) -> Result<(), StartError> {
    let members = config.initial_membership().to_string();
    let path = data_dir.join(FILE);
    let failed = StartError::at(&path);
    match fs::read_to_string(&path) {
        Ok(first) if first.trim() == members || allow_others => Ok(()),
        Ok(first) => Err(StartError::OtherMembers { first: first.trim().to_string(), now: members }),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            replace_file(&path, members + "\n").map_err(failed)
        }
        Err(error) => Err(failed(error)),
    }
}

/// Checks that the log of a server that has run before still exists. With a new log, the server would forget its
/// votes and the entries that it acknowledged.
///
/// The file with the initial members is written after the log, so it proves that there was one.
///
/// # Errors
///
/// Returns an error if the log is gone or only partly restored from a backup, or a directory cannot be read.
pub fn check_log(
    disk: &Directory,
    log_dir: &Path,
    data_dir: &Path,
    server: NodeId,
) -> Result<(), StartError> {
    if data_dir.join(RESTORING).exists() {
        return Err(StartError::HalfRestored(data_dir.to_path_buf()));
    }
    if data_dir.join(FILE).exists() && wal::is_new(disk).map_err(StartError::at(log_dir))? {
        let (log_dir, data_dir) = (log_dir.to_path_buf(), data_dir.to_path_buf());
        return Err(StartError::LogGone { server, log_dir, data_dir });
    }
    Ok(())
}
