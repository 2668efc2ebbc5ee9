//! Protection against a changed `--initial-cluster` flag, a lost log, and flags that miss a restored backup.
//!
//! The log contains the membership. Until the first membership change, that is the membership of the flag
//! `--initial-cluster`, which every start passes again. If someone edits the flag on some servers, these count other
//! majorities than the rest, and two majorities may share no server. So the first start saves the members, and later
//! starts must name the same ones.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use raftlab_core::{Config, Durable};
use raftlab_replica::disk::{Directory, replace_file};
use raftlab_replica::{backup, wal};

use super::{Options, StartError};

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

/// Checks that the flags do not make the server overlook a token or a log in its data directory. Creates nothing.
///
/// # Errors
///
/// Returns an error if the directory was restored for another token, or has a log although `--wal-dir` names a
/// directory without one.
pub fn check_directories(options: &Options) -> Result<(), StartError> {
    let data_dir = options.data_dir.clone();
    let token_file = data_dir.join(backup::TOKEN_FILE);
    match fs::read_to_string(&token_file) {
        Ok(token) if token.trim() != options.token => {
            return Err(StartError::OtherToken {
                data_dir,
                token: token.trim().to_string(),
            });
        }
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            let with_path = StartError::at(&token_file);
            return Err(with_path(error));
        }
        _ => {}
    }

    let default_log_dir = data_dir.join("log");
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
/// Returns an error if the log is gone, a backup is missing, or the directory cannot be read.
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
    check_backup(options, &Durable::default())
}

/// Checks that an initial member of a restored cluster has the backup in its log.
///
/// # Errors
///
/// Returns an error if the backup is missing.
pub fn check_backup(options: &Options, durable: &Durable) -> Result<(), StartError> {
    if backup::is_missing(&options.token, &options.config, durable) {
        return Err(StartError::NotRestored {
            token: options.token.clone(),
            log_dir: options.log_dir(),
        });
    }
    Ok(())
}
