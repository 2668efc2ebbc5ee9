//! Saves space in the directory of a run that has just ended, and lists its files as raftlab's own.
//!
//! The record, the journals, and the logs and data of real servers grow while a run goes on. So they can enter
//! [the list](written) only at its end, by their names. The user may have put other files beside them in the meantime,
//! which are left alone.

use std::io;
use std::path::Path;

use fs_err::{self as fs, File};
use raftlab_api::peers::server_name;
use raftlab_common::Failure;
use raftlab_replica::storage::disk::{LOCK, PROFILE};
use raftlab_replica::telemetry::journal;
use raftlab_runner::Record;
use raftlab_runner::record::{Entry, Fact};
use raftlab_terminal::written;
use rayon::prelude::*;

use super::directory::{JOURNALS, RECORD, RecordFile, entries};
use super::processes::udp::KEY;
use super::{control, show};

/// Total size of a run's journals in bytes above which they are compressed.
const JOURNAL_BYTES_MAX: u64 = 4_000_000;

/// Adds the files of the run to the list of its directory. From then on, a change counts as an edit of the user.
///
/// # Errors
///
/// If the list cannot be written.
pub fn list_files(dir: &Path) -> Result<(), Failure> {
    let mut names = written::contents(dir);
    names.retain(|name| is_of_run(name));
    written::add(dir, &names)
}

/// Compresses long journals, and deletes the servers' data. If `keeps_data`, that stays, and only the space that the logs
/// have reserved but not used is freed.
///
/// Errors are ignored, because their only consequence is that the files take more space.
pub fn save_space(dir: &Path, keeps_data: bool) {
    compress_journals(&dir.join(JOURNALS));

    for entry in entries(dir) {
        let data_dir = entry.path();
        if server_name(&entry.file_name().to_string_lossy()).is_err() || data_dir.is_symlink() {
            continue;
        }

        let names = written::contents(&data_dir);
        for name in names.iter().filter(|name| is_data_of_server(name)) {
            let file = data_dir.join(name);
            let is_spare = file.extension().is_some_and(|extension| extension == "tmp");
            let _ = if keeps_data && !is_spare {
                free_zeros(&file)
            } else {
                fs::remove_file(file)
            };
        }
        if !keeps_data {
            remove_empty_dirs(&data_dir);
        }
    }
}

/// Deletes the journals of a run that was checked, and the history in its record.
///
/// # Errors
///
/// If the record cannot be written.
pub fn trim(dir: &Path, record: &Record) -> Result<(), Failure> {
    let journals = dir.join(JOURNALS);
    for file in entries(&journals) {
        if is_journal(&file.file_name().to_string_lossy()) {
            let _ = fs::remove_file(file.path());
        }
    }
    let _ = fs::remove_dir(journals);

    let file = RecordFile::create(dir)?;
    for mut entry in record.entries() {
        match &mut entry.fact {
            Fact::Operation(_) => continue,
            // Otherwise `load` would report the operations as missing.
            Fact::End { operations, .. } => *operations = 0,
            _ => {}
        }
        file.append(&entry);
    }
    file.append(&Entry {
        at_us: record.end_us,
        fact: Fact::Trimmed,
    });
    file.check()
}

/// Returns whether a run or its servers give this name to a file in the run's directory, such as `n1/log/lock`.
fn is_of_run(name: &str) -> bool {
    let is_server = |name: &str| server_name(name).is_ok();
    match (name.split_once('/'), name.split_once('.')) {
        (Some((JOURNALS, file)), _) => is_journal(file),
        (Some((dir, file)), _) => {
            is_server(dir.trim_end_matches(".copy")) && is_data_of_server(file)
        }
        (None, Some((server, "log" | "strace"))) => is_server(server),
        (None, _) => [RECORD, KEY, control::FILE, show::page::SHORTCUT].contains(&name),
    }
}

/// Returns whether a file has the name of a journal, or that of the writes of another system's server.
fn is_journal(name: &str) -> bool {
    let server = name.strip_suffix(".jsonl");
    journal::named(name).is_some() || server.is_some_and(|server| server_name(server).is_ok())
}

/// Returns whether our servers, or those of etcd or hashicorp/raft, give this name to a file in their data directory.
fn is_data_of_server(path: &str) -> bool {
    const FIXED: [&str; 6] = [
        "founders",
        "incarnation",
        "addresses.json",
        "removed",
        LOCK,
        PROFILE,
    ];
    const UNFINISHED: [&str; 5] = ["spare", "taking", "receiving", "probe", "disk-profile"];
    const OF_OTHER_SYSTEMS: [&str; 4] = ["db", "raft.db", "meta.json", "state.bin"];

    let name = path.rsplit('/').next().unwrap_or(path);
    let name = match name.strip_suffix(".tmp") {
        Some(stem) if UNFINISHED.contains(&stem) => return true,
        Some(stem) => stem.trim_end_matches(".old"),
        None => name,
    };
    FIXED.contains(&name) || OF_OTHER_SYSTEMS.contains(&name) || is_numbered(name)
}

/// Returns whether this is the name of a segment or a snapshot, such as `log-000000000000002a`.
fn is_numbered(name: &str) -> bool {
    let mut numbers = name;
    for prefix in ["log-", "newest-", "snapshot-"] {
        numbers = numbers.trim_start_matches(prefix);
    }
    for suffix in [".broken", ".wal", ".db", ".snap"] {
        numbers = numbers.trim_end_matches(suffix);
    }

    // etcd prepares its next segment under one of these two names.
    let is_spare = name == "0" || name == "1";
    let is_number =
        |digits: &str| digits.len() == 16 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_spare || numbers.split('-').all(is_number)
}

/// Deletes a directory and those in it, unless they contain a file.
fn remove_empty_dirs(dir: &Path) {
    for entry in entries(dir) {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove_empty_dirs(&entry.path());
        }
    }
    let _ = fs::remove_dir(dir);
}

/// Compresses the journals, if they are large together.
fn compress_journals(dir: &Path) {
    let mut paths = Vec::new();
    let mut total_bytes = 0;
    for file in entries(dir) {
        let is_journal = journal::named(&file.file_name().to_string_lossy()).is_some();
        if is_journal && let Ok(metadata) = file.metadata() {
            paths.push(file.path());
            total_bytes += metadata.len();
        }
    }

    if total_bytes > JOURNAL_BYTES_MAX {
        paths
            .par_iter()
            .for_each(|path| _ = journal::compress(path));
    }
}

/// Turns the zeros at the end of a file into a hole, which needs no space. Its contents stay the same.
fn free_zeros(path: &Path) -> io::Result<()> {
    let bytes = fs::read(path)?;
    // Compare whole blocks with zeros: etcd reserves 128 MB, which is too much to look at byte by byte.
    let zeros = [0; 4096];
    let last_used_block = bytes
        .chunks(zeros.len())
        .rposition(|block| block != &zeros[..block.len()]);
    let used_bytes = last_used_block.map_or(0, |index| (index + 1) * zeros.len());

    // Cut the zeros off, and extend the file to its old length again. The file system makes the new part a hole.
    let file = File::options().write(true).open(path)?;
    file.set_len(used_bytes as u64)?;
    file.set_len(bytes.len() as u64)
}
