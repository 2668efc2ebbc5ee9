//! etcd's write-ahead log.
//!
//! Each record is a length in 8 bytes, a protobuf message, and padding.

mod messages;

use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::path::{Path, PathBuf};

use fs_err as fs;
use prost::Message;
use raftlab_common::Failure;
use raftlab_judge::journals::is_generated;
use raftlab_runner::record::disk_log::{DiskWrite, KeyWrite};
use raftlab_viewer::stream::EntryKind;

use self::messages::{ConfChange, Entry, HardState, Operation, Record, Request, Snapshot};

/// Maximum length of an entry's text, in characters.
const VALUE_MAX: usize = 60;

/// Reads the log in `dir`, and returns its writes in order: each record, followed by the keys that its command writes.
/// `name` looks up the server that has a given member id. A file ends before its first incomplete record.
///
/// # Errors
///
/// If a file cannot be read.
pub fn read(dir: &Path, name: &dyn Fn(u64) -> Option<String>) -> Result<Vec<DiskWrite>, Failure> {
    let mut writes = Vec::new();
    let mut is_certain = true;
    for path in segments(dir)? {
        let bytes = fs::read(&path)?;
        let mut rest = &bytes[..];
        while let Some(Ok(record)) = next_record(&mut rest).map(Record::decode) {
            writes.extend(disk_write(&record, name));
            let Some((entry, request)) = request_in(&record) else {
                continue;
            };

            // After an alarm, or with authentication, etcd may refuse a write that is already in its log. So from such
            // an entry on, it is unknown whether a write has any effect.
            if request.alarm.is_some() || request.auth_enable.is_some() {
                is_certain = false;
            }
            let template = KeyWrite {
                index: entry.index,
                term: entry.term,
                has_effect: is_certain.then_some(true),
                ..KeyWrite::default()
            };
            let operation = Operation {
                put: request.put,
                delete: request.delete,
                transaction: request.transaction,
            };
            writes.extend(
                key_writes(&operation, &template)
                    .into_iter()
                    .map(DiskWrite::Key),
            );
        }
    }
    Ok(writes)
}

/// Returns the files of the log, oldest first.
pub fn segments(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths: Vec<_> = fs::read_dir(dir)?
        .flatten()
        .map(|file| file.path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "wal"))
        .collect();
    paths.sort();
    Ok(paths)
}

/// Splits off the next record. The end of a file is filled with zeros.
fn next_record<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    // The lower 7 bytes of the head are the length. If the highest bit is set, the highest byte has the padding.
    let (head, body) = rest.split_first_chunk()?;
    let head = u64::from_le_bytes(*head);
    let length = usize::try_from(head & (u64::MAX >> 8)).ok()?;
    let padding = if head >> 63 == 1 {
        usize::try_from(head >> 56 & 7).ok()?
    } else {
        0
    };
    if length == 0 {
        return None;
    }

    let record = body.get(..length)?;
    *rest = body.get(length + padding..)?;
    Some(record)
}

/// Returns the entry, the state or the snapshot in a record. `None` for other records, such as checksums.
fn disk_write(record: &Record, name: &dyn Fn(u64) -> Option<String>) -> Option<DiskWrite> {
    let data = &record.data[..];
    match record.kind {
        Record::ENTRY => Some(entry_write(&Entry::decode(data).ok()?, name)),
        Record::HARD_STATE => {
            let HardState { term, vote, commit } = HardState::decode(data).ok()?;
            let vote = name(vote);
            Some(DiskWrite::State { term, vote, commit })
        }
        Record::SNAPSHOT => {
            let Snapshot { index, term } = Snapshot::decode(data).ok()?;
            Some(DiskWrite::Snapshot { index, term })
        }
        _ => None,
    }
}

/// Returns the entry in a record and its request, if it has one that can write keys.
fn request_in(record: &Record) -> Option<(Entry, Request)> {
    if record.kind != Record::ENTRY {
        return None;
    }
    let entry = Entry::decode(&record.data[..]).ok()?;
    let request = current_request(&entry.data).filter(|_| entry.kind == 0)?;
    Some((entry, request))
}

/// Decodes a command. Returns `None` for one of the old API, which etcd stores with or without a `Request` around it.
fn current_request(command: &[u8]) -> Option<Request> {
    Request::decode(command)
        .ok()
        .filter(|request| request.v2.is_empty())
}

fn entry_write(entry: &Entry, name: &dyn Fn(u64) -> Option<String>) -> DiskWrite {
    let is_change = entry.kind > 0;
    let (kind, description) = if is_change {
        (EntryKind::Configuration, change(&entry.data, name))
    } else {
        command(&entry.data)
    };

    let mut hasher = DefaultHasher::new();
    hasher.write(&entry.data);
    DiskWrite::Entry {
        index: entry.index,
        term: entry.term,
        kind,
        value: description.chars().take(VALUE_MAX).collect(),
        digest: hasher.finish(),
    }
}

/// Returns the writes of keys in an operation. Each starts as a copy of `template`, which has what the caller knows, such
/// as index and term.
fn key_writes(operation: &Operation, template: &KeyWrite) -> Vec<KeyWrite> {
    let mut writes = Vec::new();

    if let Some(put) = &operation.put {
        let mut write = KeyWrite {
            key: text(&put.key),
            ..template.clone()
        };
        // A put with a lease fails if the lease is gone, so its effect is unknown. The key is also deleted whenever the
        // lease ends, so record a possible deletion too: a write without a value.
        if put.lease != 0 {
            write.has_effect = None;
            writes.push(write.clone());
        }
        // With `ignore_value`, the key keeps its current value.
        if !put.ignore_value {
            write.value = Some(text(&put.value));
            writes.push(write);
        }
    }

    if let Some(delete) = &operation.delete {
        let range_end = text(&delete.range_end);
        writes.push(KeyWrite {
            key: text(&delete.key),
            until: (!range_end.is_empty()).then_some(range_end),
            ..template.clone()
        });
    }

    // The log does not show which branch of a transaction is taken, so record the writes of both as uncertain.
    if let Some(transaction) = &operation.transaction {
        let in_branch = KeyWrite {
            is_conditional: true,
            has_effect: None,
            ..template.clone()
        };
        for operation in transaction.success.iter().chain(&transaction.failure) {
            writes.extend(key_writes(operation, &in_branch));
        }
    }
    writes
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Describes an encoded [`ConfChange`].
fn change(bytes: &[u8], name: &dyn Fn(u64) -> Option<String>) -> String {
    let Ok(change) = ConfChange::decode(bytes) else {
        return "a membership change".into();
    };
    let verb = match change.kind {
        0 => "add voter",
        1 => "remove",
        2 => "update",
        _ => "add learner",
    };
    let server = name(change.node_id).unwrap_or_default();
    format!("{verb} {server}")
}

/// Describes an encoded [`Request`].
fn command(bytes: &[u8]) -> (EntryKind, String) {
    if bytes.is_empty() {
        return (EntryKind::NoOp, "no-op".into());
    }
    let Some(request) = current_request(bytes) else {
        return (EntryKind::Bookkeeping, "members' data".into());
    };

    let kind = |key| {
        if is_generated(key) {
            EntryKind::Routine
        } else {
            EntryKind::Command
        }
    };
    if let Some(put) = &request.put {
        (
            kind(&put.key),
            format!("{}={}", text(&put.key), text(&put.value)),
        )
    } else if let Some(delete) = &request.delete {
        (kind(&delete.key), format!("delete {}", text(&delete.key)))
    } else if request.transaction.is_some() {
        (EntryKind::Routine, "transaction".into())
    } else {
        (EntryKind::Bookkeeping, "other".into())
    }
}
