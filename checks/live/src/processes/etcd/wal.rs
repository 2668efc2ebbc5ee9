//! etcd's write-ahead log.
//!
//! Each record is a length in 8 bytes, a protobuf message, and padding. The messages are `walpb.Record`, and inside of it
//! `raftpb.Entry`, `raftpb.HardState` or `walpb.Snapshot`.

use std::hash::{DefaultHasher, Hasher};
use std::path::Path;

use fs_err as fs;
use raftlab_units::Failure;

use raftlab_judge::journals::is_generated;
use raftlab_runner::record::disk_log::{DiskWrite, KeyWrite};
use raftlab_viewer::stream::EntryKind;

/// Maximum length of an entry's text, in characters.
const VALUE_MAX: usize = 60;

/// The fields of a protobuf message, each with its number. Numbers and bytes that are missing count as 0 and empty.
struct Message<'a>(Vec<(u64, Field<'a>)>);

enum Field<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// Reads all writes in a directory, in order. `name` returns the server with a member id.
///
/// # Errors
///
/// If a file cannot be read.
pub fn read(dir: &Path, name: &dyn Fn(u64) -> Option<String>) -> Result<Vec<DiskWrite>, Failure> {
    let files = fs::read_dir(dir)?.flatten();
    let files = files
        .map(|file| file.path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "wal"));
    let mut files: Vec<_> = files.collect();
    files.sort();
    let (mut writes, mut is_certain) = (Vec::new(), true);
    for path in files {
        let bytes = fs::read(&path)?;
        let mut rest = &bytes[..];
        while let Some(record) = record(&mut rest) {
            let record = Message::parse(record);
            writes.extend(write(&record, name));
            let entry = Message::parse(record.bytes(3));
            let request = Message::parse(entry.bytes(4));
            // Configuration changes, and requests of the old API, have other fields.
            if record.number(1) == 2 && entry.number(1) == 0 && request.bytes(2).is_empty() {
                // After an alarm, or with authentication, etcd may refuse a write that is already in its log.
                is_certain &= !request
                    .0
                    .iter()
                    .any(|(field, _)| matches!(field, 10 | 1000));
                let (index, term, has_effect) =
                    (entry.number(3), entry.number(2), is_certain.then_some(true));
                let entry = KeyWrite {
                    index,
                    term,
                    has_effect,
                    ..KeyWrite::default()
                };
                writes.extend(
                    key_writes(&request, [4, 5, 6], &entry)
                        .into_iter()
                        .map(DiskWrite::Key),
                );
            }
        }
    }
    Ok(writes)
}

/// Splits off the next record. The end of a file is filled with zeros.
fn record<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (head, body) = rest.split_first_chunk()?;
    let head = u64::from_le_bytes(*head);
    let length = usize::try_from(head & (u64::MAX >> 8))
        .ok()
        .filter(|length| *length > 0)?;
    let padding = if head >> 63 == 1 {
        usize::try_from(head >> 56 & 7).ok()?
    } else {
        0
    };
    let record = body.get(..length)?;
    *rest = body.get(length + padding..)?;
    Some(record)
}

fn write(record: &Message<'_>, name: &dyn Fn(u64) -> Option<String>) -> Option<DiskWrite> {
    let data = Message::parse(record.bytes(3));
    match record.number(1) {
        2 => {
            let mut hasher = DefaultHasher::new();
            hasher.write(data.bytes(4));
            let is_change = data.number(1) > 0;
            let (kind, value) = if is_change {
                (EntryKind::Configuration, change(data.bytes(4), name))
            } else {
                command(data.bytes(4))
            };
            let value = value.chars().take(VALUE_MAX).collect();
            Some(DiskWrite::Entry {
                index: data.number(3),
                term: data.number(2),
                kind,
                value,
                digest: hasher.finish(),
            })
        }
        3 => {
            let (term, vote, commit) = (data.number(1), name(data.number(2)), data.number(3));
            Some(DiskWrite::State { term, vote, commit })
        }
        5 => Some(DiskWrite::Snapshot {
            index: data.number(1),
            term: data.number(2),
        }),
        _ => None,
    }
}

/// Returns the writes in an `InternalRaftRequest` or a `RequestOp`, given the numbers of its fields for a put, a delete and
/// a transaction. `entry` has what is known from outside of the request.
fn key_writes(request: &Message<'_>, fields: [u64; 3], entry: &KeyWrite) -> Vec<KeyWrite> {
    let [put, delete, transaction] = fields.map(|field| Message::parse(request.bytes(field)));
    let mut writes = Vec::new();
    if !put.0.is_empty() {
        let (key, has_lease) = (text(put.bytes(1)), put.number(3) != 0);
        let write = KeyWrite {
            key,
            has_effect: entry.has_effect.filter(|_| !has_lease),
            ..entry.clone()
        };
        // The put fails if its lease is gone, and the key is deleted at any time when the lease ends.
        writes.extend(has_lease.then(|| write.clone()));
        let keeps_value = put.number(5) != 0;
        writes.extend((!keeps_value).then(|| KeyWrite {
            value: Some(text(put.bytes(2))),
            ..write
        }));
    }
    if !delete.0.is_empty() {
        let until = Some(text(delete.bytes(2))).filter(|until| !until.is_empty());
        writes.push(KeyWrite {
            key: text(delete.bytes(1)),
            until,
            ..entry.clone()
        });
    }
    // The log does not show which branch of a transaction is taken.
    let branch = KeyWrite {
        is_conditional: true,
        has_effect: None,
        ..entry.clone()
    };
    for field in &transaction.0 {
        if let (2 | 3, Field::Bytes(operation)) = field {
            writes.extend(key_writes(&Message::parse(operation), [2, 3, 4], &branch));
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
    let verb = match change.number(2) {
        0 => "add voter",
        1 => "remove",
        2 => "update",
        _ => "add learner",
    };
    format!("{verb} {}", name(change.number(3)).unwrap_or_default())
}

/// Describes an `etcdserverpb.InternalRaftRequest`.
fn command(bytes: &[u8]) -> (EntryKind, String) {
    let request = Message::parse(bytes);
    let (put, delete) = (
        Message::parse(request.bytes(4)),
        Message::parse(request.bytes(5)),
    );
    let kind = |key| {
        if is_generated(key) {
            EntryKind::Routine
        } else {
            EntryKind::Command
        }
    };
    if bytes.is_empty() {
        (EntryKind::NoOp, "no-op".into())
    } else if !request.bytes(2).is_empty() {
        // A request of the old API, which etcd uses for names and versions of members.
        (EntryKind::Routine, "members' data".into())
    } else if !put.0.is_empty() {
        (
            kind(put.bytes(1)),
            format!("{}={}", text(put.bytes(1)), text(put.bytes(2))),
        )
    } else if !delete.0.is_empty() {
        (
            kind(delete.bytes(1)),
            format!("delete {}", text(delete.bytes(1))),
        )
    } else if !request.bytes(6).is_empty() {
        (EntryKind::Routine, "transaction".into())
    } else {
        (EntryKind::Routine, "other".into())
    }
}

impl<'a> Message<'a> {
    /// Parses a message, up to the first mistake.
    fn parse(mut bytes: &'a [u8]) -> Message<'a> {
        let mut fields = Vec::new();
        while let Some(key) = varint(&mut bytes) {
            let length = match key & 7 {
                0 => {
                    fields
                        .extend(varint(&mut bytes).map(|number| (key >> 3, Field::Number(number))));
                    continue;
                }
                1 => Some(8),
                2 => varint(&mut bytes).and_then(|length| usize::try_from(length).ok()),
                5 => Some(4),
                _ => None,
            };
            let Some(field) = length.and_then(|length| bytes.split_off(..length)) else {
                break;
            };
            fields.push((key >> 3, Field::Bytes(field)));
        }
        Message(fields)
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
