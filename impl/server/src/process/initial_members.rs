//! Protection against a changed `--initial-cluster` flag, and against a log that is lost or overlooked.
//!
//! The log contains the membership. Until the first membership change, that is the membership of the flag
//! `--initial-cluster`, which every start passes again. If someone edits the flag on some servers, these count other
//! majorities than the rest, and two majorities may share no server. So the first start saves the members, and later
//! starts must name the same ones.

use std::io::ErrorKind;
use std::path::Path;

use raftlab_common::text;
use raftlab_core::Config;
use raftlab_replica::storage::disk::{Directory, replace_file};
use raftlab_replica::storage::wal;

use super::{Options, StartError};

/// Name of the file in the data directory that contains the initial members. Existing directories depend on it.
const FILE: &str = "founders";

/// Name of the file in the data directory that lists the last known addresses.
pub const ADDRESSES_FILE: &str = "addresses.json";

/// Name of the empty file in the data directory of a server that was removed. Its log may lack that entry.
pub const REMOVED_FILE: &str = "removed";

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
    match text::read(&path) {
        Ok(first) if first.trim() == members || allow_others => Ok(()),
        Ok(first) => Err(StartError::OtherMembers {
            first: first.trim().to_string(),
            now: members,
        }),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            replace_file(&path, members + "\n").map_err(failed)
        }
        Err(error) => Err(failed(error)),
    }
}

/// Checks that the flags do not make the server overlook a log in its data directory, or take over a file of the user.
/// Creates nothing.
///
/// # Errors
///
/// Returns an error if the directory has a log, although `--wal-dir` names a directory without one, or if it has
/// the files of a server before any has run there.
pub fn check_directories(options: &Options) -> Result<(), StartError> {
    let has = |name: &&str| options.data_dir.join(name).exists();
    let has_run = has(&FILE) || has(&super::incarnation::FILE);
    if let Some(name) = [ADDRESSES_FILE, REMOVED_FILE]
        .into_iter()
        .find(|name| !has_run && has(name))
    {
        return Err(StartError::ForeignFile(options.data_dir.join(name)));
    }

    let default_log_dir = options.data_dir.join("log");
    if has_log(&default_log_dir) && !has_log(&options.log_dir()) {
        return Err(StartError::OtherLogDir {
            found: default_log_dir,
            given: options.log_dir(),
        });
    }
    Ok(())
}

/// Returns whether a directory can be read, and has contents from which no new log would be created.
fn has_log(dir: &Path) -> bool {
    let is_new = Directory::open_unlocked(dir).and_then(|disk| wal::is_new(&disk));
    matches!(is_new, Ok(false))
}

/// Checks that a server may create a new log, if there is none. One that has run before would forget its votes and the
/// entries that it acknowledged.
///
/// The file with the initial members is written after the log, so it proves that there was one.
///
/// # Errors
///
/// Returns an error if the log is gone, or the directory cannot be read.
pub fn check_log(disk: &Directory, options: &Options) -> Result<(), StartError> {
    let log_dir = options.log_dir();
    if !wal::is_new(disk).map_err(StartError::at(&log_dir))? {
        return Ok(());
    }

    if options.data_dir.join(FILE).exists() {
        return Err(StartError::LogGone {
            server: options.config.id(),
            log_dir,
            data_dir: options.data_dir.clone(),
        });
    }
    Ok(())
}
