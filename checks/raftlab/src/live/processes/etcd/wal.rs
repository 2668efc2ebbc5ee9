//! etcd's write-ahead log.
//!
//! Each record is a length in 8 bytes, a protobuf message, and padding. The messages are `walpb.Record`, and inside of it
//! `raftpb.Entry`, `raftpb.HardState` or `walpb.Snapshot`.

use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::path::{Path, PathBuf};

use fs_err as fs;
use raftlab_common::Failure;

use raftlab_judge::journals::is_generated;
use raftlab_runner::record::disk_log::{DiskWrite, KeyWrite};
use raftlab_viewer::stream::EntryKind;

/// Maximum length of an entry's text, in characters.
const VALUE_MAX: usize = 60;

/// The fields of `walpb.Record`, and the values of its type.
mod record {
    pub const TYPE: u64 = 1;
    pub const DATA: u64 = 3;

    pub const ENTRY_TYPE: u64 = 2;
    pub const STATE_TYPE: u64 = 3;
    pub const SNAPSHOT_TYPE: u64 = 5;
}

/// The fields of `raftpb.Entry`.
mod entry {
    /// Its value is 0 for a command, and higher for a configuration change.
    pub const TYPE: u64 = 1;
    pub const TERM: u64 = 2;
    pub const INDEX: u64 = 3;
    pub const DATA: u64 = 4;
}

/// The fields of `raftpb.HardState`.
mod hard_state {
    pub const TERM: u64 = 1;
    pub const VOTE: u64 = 2;
    pub const COMMIT: u64 = 3;
}

/// The fields of `walpb.Snapshot`.
mod snapshot {
    pub const INDEX: u64 = 1;
    pub const TERM: u64 = 2;
}

/// The fields of `raftpb.ConfChange`.
mod conf_change {
    pub const TYPE: u64 = 2;
    pub const NODE_ID: u64 = 3;
}

/// The fields of `etcdserverpb.InternalRaftRequest`.
mod request {
    /// A request of the old API, which etcd uses for the names and versions of members.
    pub const V2: u64 = 2;
    pub const PUT: u64 = 4;
    pub const DELETE: u64 = 5;
    pub const TRANSACTION: u64 = 6;
    pub const ALARM: u64 = 10;
    pub const AUTH_ENABLE: u64 = 1000;
}

/// The fields of `PutRequest` and `DeleteRangeRequest`.
mod key_value {
    pub const KEY: u64 = 1;
    pub const VALUE: u64 = 2;
    pub const RANGE_END: u64 = 2;
    pub const LEASE: u64 = 3;
    pub const IGNORE_VALUE: u64 = 5;
}

/// The fields of `TxnRequest`. Each is a list of `RequestOp`.
mod transaction {
    pub const SUCCESS: u64 = 2;
    pub const FAILURE: u64 = 3;
}

/// The numbers of the fields in which a message has each kind of write.
struct WriteFields {
    put: u64,
    delete: u64,
    transaction: u64,
}

/// The writes in an `InternalRaftRequest`.
const IN_REQUEST: WriteFields = WriteFields {
    put: request::PUT,
    delete: request::DELETE,
    transaction: request::TRANSACTION,
};

/// The writes in a `RequestOp`, which is a part of a transaction.
const IN_OPERATION: WriteFields = WriteFields {
    put: 2,
    delete: 3,
    transaction: 4,
};

/// The fields of a protobuf message, each with its number. Numbers and bytes that are missing count as 0 and empty.
struct Message<'a>(Vec<(u64, Field<'a>)>);

enum Field<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// Reads the log in `dir`, and returns its writes in order: each record, followed by the keys that its command writes.
/// `name` looks up the server that has a given member id.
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
        while let Some(record) = next_record(&mut rest) {
            let record = Message::parse(record);
            writes.extend(disk_write(&record, name));

            // Only commands of the current API write keys.
            let entry = Message::parse(record.bytes(record::DATA));
            let request = Message::parse(entry.bytes(entry::DATA));
            let is_command =
                record.number(record::TYPE) == record::ENTRY_TYPE && entry.number(entry::TYPE) == 0;
            if !is_command || !request.bytes(request::V2).is_empty() {
                continue;
            }

            // After an alarm, or with authentication, etcd may refuse a write that is already in its log. So from such
            // an entry on, it is unknown whether a write has any effect.
            if request.has(request::ALARM) || request.has(request::AUTH_ENABLE) {
                is_certain = false;
            }
            let template = KeyWrite {
                index: entry.number(entry::INDEX),
                term: entry.number(entry::TERM),
                has_effect: is_certain.then_some(true),
                ..KeyWrite::default()
            };
            let keys = key_writes(&request, &IN_REQUEST, &template);
            writes.extend(keys.into_iter().map(DiskWrite::Key));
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
fn disk_write(record: &Message<'_>, name: &dyn Fn(u64) -> Option<String>) -> Option<DiskWrite> {
    let data = Message::parse(record.bytes(record::DATA));
    match record.number(record::TYPE) {
        record::ENTRY_TYPE => Some(entry_write(&data, name)),
        record::STATE_TYPE => Some(DiskWrite::State {
            term: data.number(hard_state::TERM),
            vote: name(data.number(hard_state::VOTE)),
            commit: data.number(hard_state::COMMIT),
        }),
        record::SNAPSHOT_TYPE => Some(DiskWrite::Snapshot {
            index: data.number(snapshot::INDEX),
            term: data.number(snapshot::TERM),
        }),
        _ => None,
    }
}

fn entry_write(entry: &Message<'_>, name: &dyn Fn(u64) -> Option<String>) -> DiskWrite {
    let data = entry.bytes(entry::DATA);
    let is_change = entry.number(entry::TYPE) > 0;
    let (kind, description) = if is_change {
        (EntryKind::Configuration, change(data, name))
    } else {
        command(data)
    };

    let mut hasher = DefaultHasher::new();
    hasher.write(data);
    DiskWrite::Entry {
        index: entry.number(entry::INDEX),
        term: entry.number(entry::TERM),
        kind,
        value: description.chars().take(VALUE_MAX).collect(),
        digest: hasher.finish(),
    }
}

/// Returns the writes of keys in an `InternalRaftRequest` or a `RequestOp`. `fields` has the field numbers of that type
/// of message. Each write starts as a copy of `template`, which has what the caller knows, such as index and term.
fn key_writes(request: &Message<'_>, fields: &WriteFields, template: &KeyWrite) -> Vec<KeyWrite> {
    let mut writes = Vec::new();

    let put = Message::parse(request.bytes(fields.put));
    if !put.is_empty() {
        let mut write = KeyWrite {
            key: text(put.bytes(key_value::KEY)),
            ..template.clone()
        };
        // A put with a lease fails if the lease is gone, so its effect is unknown. The key is also deleted whenever the
        // lease ends, so record a possible deletion too: a write without a value.
        if put.number(key_value::LEASE) != 0 {
            write.has_effect = None;
            writes.push(write.clone());
        }
        if put.number(key_value::IGNORE_VALUE) == 0 {
            write.value = Some(text(put.bytes(key_value::VALUE)));
            writes.push(write);
        }
    }

    let delete = Message::parse(request.bytes(fields.delete));
    if !delete.is_empty() {
        let range_end = text(delete.bytes(key_value::RANGE_END));
        writes.push(KeyWrite {
            key: text(delete.bytes(key_value::KEY)),
            until: (!range_end.is_empty()).then_some(range_end),
            ..template.clone()
        });
    }

    // The log does not show which branch of a transaction is taken, so record the writes of both as uncertain.
    let in_branch = KeyWrite {
        is_conditional: true,
        has_effect: None,
        ..template.clone()
    };
    for field in Message::parse(request.bytes(fields.transaction)).0 {
        if let (transaction::SUCCESS | transaction::FAILURE, Field::Bytes(operation)) = field {
            let operation = Message::parse(operation);
            writes.extend(key_writes(&operation, &IN_OPERATION, &in_branch));
        }
    }
    writes
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Describes a `raftpb.ConfChange`.
fn change(bytes: &[u8], name: &dyn Fn(u64) -> Option<String>) -> String {
    let change = Message::parse(bytes);
    let verb = match change.number(conf_change::TYPE) {
        0 => "add voter",
        1 => "remove",
        2 => "update",
        _ => "add learner",
    };
    let server = name(change.number(conf_change::NODE_ID)).unwrap_or_default();
    format!("{verb} {server}")
}

/// Describes an `etcdserverpb.InternalRaftRequest`.
fn command(bytes: &[u8]) -> (EntryKind, String) {
    let request = Message::parse(bytes);
    let put = Message::parse(request.bytes(request::PUT));
    let delete = Message::parse(request.bytes(request::DELETE));
    let kind = |key| {
        if is_generated(key) {
            EntryKind::Routine
        } else {
            EntryKind::Command
        }
    };

    if bytes.is_empty() {
        (EntryKind::NoOp, "no-op".into())
    } else if !request.bytes(request::V2).is_empty() {
        (EntryKind::Routine, "members' data".into())
    } else if !put.is_empty() {
        let key = put.bytes(key_value::KEY);
        let value = put.bytes(key_value::VALUE);
        (kind(key), format!("{}={}", text(key), text(value)))
    } else if !delete.is_empty() {
        let key = delete.bytes(key_value::KEY);
        (kind(key), format!("delete {}", text(key)))
    } else if !request.bytes(request::TRANSACTION).is_empty() {
        (EntryKind::Routine, "transaction".into())
    } else {
        (EntryKind::Routine, "other".into())
    }
}

impl<'a> Message<'a> {
    /// Parses a message, up to the first mistake.
    fn parse(mut bytes: &'a [u8]) -> Message<'a> {
        let mut fields = Vec::new();
        while let Some(tag) = varint(&mut bytes) {
            // A tag has the field's number, and in its lowest three bits the type of its value. Type 0 is a varint.
            let number = tag >> 3;
            let wire_type = tag & 7;
            if wire_type == 0 {
                if let Some(value) = varint(&mut bytes) {
                    fields.push((number, Field::Number(value)));
                }
                continue;
            }

            // The other types are 64 bits, a length with its bytes, and 32 bits.
            let length = match wire_type {
                1 => Some(8),
                2 => varint(&mut bytes).and_then(|length| usize::try_from(length).ok()),
                5 => Some(4),
                _ => None,
            };
            let Some(value) = length.and_then(|length| bytes.split_off(..length)) else {
                break;
            };
            fields.push((number, Field::Bytes(value)));
        }
        Message(fields)
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn has(&self, field: u64) -> bool {
        self.get(field).is_some()
    }

    fn get(&self, field: u64) -> Option<&Field<'a>> {
        self.0
            .iter()
            .rfind(|(number, _)| *number == field)
            .map(|(_, field)| field)
    }

    fn number(&self, field: u64) -> u64 {
        if let Some(Field::Number(number)) = self.get(field) {
            *number
        } else {
            0
        }
    }

    fn bytes(&self, field: u64) -> &'a [u8] {
        if let Some(Field::Bytes(bytes)) = self.get(field) {
            bytes
        } else {
            &[]
        }
    }
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}
