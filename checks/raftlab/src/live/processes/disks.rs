//! Logs of stopped servers: moved to another directory, repaired, or damaged.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use fs_err as fs;
use raftlab_api::chaos::Damage;
use raftlab_common::{Failure, os};
use raftlab_replica::storage::disk::{Directory, LOCK, PROFILE};
use raftlab_replica::storage::wal;

use raftlab_scenario::DataFault;

/// Moves the log of a stopped server to a new directory in `parent`, and returns that. The injected faults stay behind,
/// so the new disk has none.
///
/// # Errors
///
/// If the directory cannot be created, or a file cannot be moved.
pub fn move_log(from: &Path, parent: &Path) -> Result<PathBuf, Failure> {
    let to = create_log_dir(parent)?;
    move_files(from, &to)?;
    Ok(to)
}

/// Removes the faults of a stopped server's disk.
///
/// # Errors
///
/// If the file with the faults cannot be removed.
pub fn heal(log: &Path) -> Result<(), Failure> {
    let profile = log.join(PROFILE);
    match fs::remove_file(&profile) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Failure::at(&profile, &error)),
        _ => Ok(()),
    }
}

/// Damages, copies or replaces the data of a server. Returns the place of the damage, if it has one.
///
/// # Errors
///
/// If there is no log or no copy, or a file cannot be read or written.
pub fn inject(fault: DataFault, data_dir: &Path, log: &Path) -> Result<Option<String>, Failure> {
    let copy = data_dir.with_extension("copy");
    match fault {
        DataFault::Rot(damage) => return rot(damage, log).map(Some),
        DataFault::Wipe => {
            empty(log).map_err(failed_at(log))?;
            empty(data_dir).map_err(failed_at(log))?;
        }
        DataFault::Copy => replace_files(log, &copy).map_err(failed_at(log))?,
        DataFault::Restore => {
            if !copy.is_dir() {
                return Err(Failure::data("there is no copy: `copy-disk` first"));
            }
            replace_files(&copy, log).map_err(failed_at(log))?;
        }
    }
    Ok(None)
}

/// Damages a log or a snapshot at a random place, and describes that place.
fn rot(damage: Damage, log: &Path) -> Result<String, Failure> {
    let failed = |error: io::Error| Failure::at(log, &error);
    let random = usize::try_from(RandomState::new().build_hasher().finish()).unwrap_or(0);
    let opened = if DataFault::Rot(damage).needs_stopped_server() {
        Directory::open_to_read(log)
    } else {
        Directory::open_unlocked(log)
    };
    let files = opened.map_err(failed)?;

    let Some((file, offset)) = wal::inject(damage, &files, random).map_err(failed)? else {
        let missing = if damage == Damage::Snapshot {
            "snapshot"
        } else {
            "log"
        };
        return Err(Failure::data(format!(
            "{} has no {missing} yet",
            log.display()
        )));
    };
    Ok(format!("{file}, byte {offset}"))
}

/// Leaves an empty directory at this path.
fn empty(dir: &Path) -> io::Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    fs::create_dir_all(dir)
}

/// Replaces the files in `to` with copies of those in `from`.
fn replace_files(from: &Path, to: &Path) -> io::Result<()> {
    let files = fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()?;
    empty(to)?;
    // The lock of a running server may be unreadable.
    for file in files.iter().filter(|file| file.file_name() != LOCK) {
        fs::copy(file.path(), to.join(file.file_name()))?;
    }
    Ok(())
}

/// Flips one bit in the log of another system. Returns the file and the offset, or `None` if the file has only zeros.
///
/// The bit is in the middle of the bytes that are not 0, because the server would take damage at the end of its log for
/// an interrupted write.
///
/// # Errors
///
/// If the file cannot be read or written.
pub(crate) fn flip_bit(path: &Path) -> Result<Option<String>, Failure> {
    let failed = |error: io::Error| Failure::at(path, &error);
    let mut bytes = fs::read(path).map_err(failed)?;
    let used: Vec<_> = (0..bytes.len())
        .filter(|offset| bytes[*offset] != 0)
        .collect();
    let Some(&offset) = used.get(used.len() / 2) else {
        return Ok(None);
    };

    bytes[offset] ^= 1;
    fs::write(path, bytes).map_err(failed)?;
    let file = path.file_name().unwrap_or_default();
    Ok(Some(format!("{}, byte {offset}", file.display())))
}

/// Creates `log-2` in `parent`, or the next name that is free. The lab may wipe a log, so it must never adopt a
/// directory that exists.
fn create_log_dir(parent: &Path) -> io::Result<PathBuf> {
    fs::create_dir_all(parent)?;
    let parent = dunce::canonicalize(parent)?;
    let mut number = 2;
    loop {
        let dir = parent.join(format!("log-{number}"));
        match fs::create_dir(&dir) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            created => return created.map(|()| dir),
        }
    }
}

/// Moves the files of a log, except its lock and the injected faults of its disk.
fn move_files(from: &Path, to: &Path) -> Result<(), Failure> {
    let files = fs::read_dir(from)
        .and_then(Iterator::collect::<io::Result<Vec<_>>>)
        .map_err(failed_at(from))?;

    for file in files {
        let name = file.file_name();
        // The new directory can be inside the old one.
        let stays = name == LOCK || name == PROFILE || file.path() == to;
        if !stays {
            move_file(&file.path(), &to.join(name))?;
        }
    }
    sync(to)
}

/// Moves a file, also to another file system.
fn move_file(from: &Path, to: &Path) -> Result<(), Failure> {
    match os::rename(from, to) {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => {
            fs::copy(from, to).map_err(failed_at(to))?;
            sync(to)?;
            fs::remove_file(from).map_err(failed_at(from))
        }
        moved => moved.map_err(failed_at(to)),
    }
}

fn sync(path: &Path) -> Result<(), Failure> {
    os::sync(path).map_err(failed_at(path))
}

/// Returns a function that adds a path to an error.
fn failed_at(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::at(path, &error)
}
