//! Recovery of a log from its files. The table in [`wal`](super) lists all cases.

use std::collections::BTreeMap;

use raftlab_core::{Durable, Entry, Index, Log, LogId, Snapshot, Span, Write, is_continuation};

use super::Identity;
use super::error::{OpenError, Recovery, Torn};
use super::frame::{self, Found};
use super::segment::{
    HEADER_BYTES, Header, UNFINISHED, marker_number, segment_name, segment_number, snapshot_index,
    snapshot_name,
};
use crate::amnesia::KnownWrites;
use crate::disk::Disk;

/// Record with its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Record<'a> {
    /// Name of the segment.
    pub file: &'a str,
    /// Offset of the record in its segment, in bytes.
    pub offset: u64,
    /// Number of the record in its segment, from 1.
    pub record: u64,
    /// Writes in this record. They became durable together.
    pub writes: &'a [Write],
}

/// Result of a recovery.
#[derive(Default)]
pub struct Recovered {
    /// State from which the core starts.
    pub durable: Durable,
    /// Ids of this server's writes, and of its peers'.
    pub known: KnownWrites,
    /// Positions of the writes in the segments.
    pub starts: Starts,
    /// Entries after the snapshot, from the segments before the checkpoint.
    earlier: Vec<Entry>,
    /// Last segment, if there is one.
    pub last: Option<Last>,
    /// Files that are no longer needed.
    pub leftovers: Vec<String>,
    /// Summary for people.
    pub report: Recovery,
}

/// For each segment, the lowest index after which a write in it has replaced entries.
#[derive(Debug, Default)]
pub struct Starts(BTreeMap<u64, Index>);

/// Last segment. Only this one can contain records that were written but never synced.
pub struct Last {
    /// Header of the segment.
    pub header: Header,
    /// Payloads of all complete records in the segment.
    pub payloads: Vec<Vec<u8>>,
}

/// Reads a log without changing it, and calls `show` for each valid record.
///
/// # Errors
///
/// Returns an error if the log is damaged or belongs to another server.
pub fn recover<D: Disk>(
    disk: &D,
    identity: Identity,
    show: &mut dyn FnMut(&Record<'_>),
) -> Result<Recovered, OpenError> {
    let names = disk
        .names()
        .map_err(OpenError::io("listing the directory"))?;
    let numbers: Vec<u64> = names
        .iter()
        .filter_map(|name| segment_number(name))
        .collect();
    let newest = names.iter().filter_map(|name| marker_number(name)).max();
    if let Some(missing) = newest.filter(|newest| numbers.last() < Some(newest)) {
        return Err(OpenError::Missing(segment_name(missing)));
    }
    let Some(checkpoint) = last_checkpoint(disk, identity, &numbers)? else {
        return new_log(names);
    };
    let (first, base) = (checkpoint.entries_from, checkpoint.snapshot);
    if first > checkpoint.number {
        return Err(OpenError::Contradictory {
            file: segment_name(checkpoint.number),
            record: 1,
        });
    }
    let mut recovered = Recovered::default();
    for number in first..=numbers.last().copied().unwrap_or(first) {
        if number == checkpoint.number {
            recovered.begin(&checkpoint)?;
        }
        let before = (number < checkpoint.number).then_some(base.index);
        recovered.segment(
            disk,
            (identity, number),
            before,
            numbers.last() == Some(&number),
            show,
        )?;
    }
    recovered
        .durable
        .snapshot
        .as_ref()
        .map_or(Ok(()), |snapshot| verify(disk, snapshot))?;
    let is_leftover = |name: &String| {
        let is_other_snapshot = snapshot_index(name).is_some() && *name != snapshot_name(base);
        segment_number(name).is_some_and(|number| number < first)
            || is_other_snapshot
            || name.ends_with(UNFINISHED)
    };
    recovered.leftovers = names.into_iter().filter(is_leftover).collect();
    Ok(recovered)
}

/// Checks that the file of a snapshot has the length and the checksum that the log has recorded.
pub fn verify(disk: &impl Disk, snapshot: &Snapshot) -> Result<(), OpenError> {
    const SLICE_BYTES: u64 = 1 << 20;
    let (file, end) = (
        snapshot_name(snapshot.last),
        snapshot.length.saturating_sub(4),
    );
    let mut checksum = 0;
    for offset in (0..end.div_ceil(SLICE_BYTES)).map(|slice| slice * SLICE_BYTES) {
        checksum = crc32c::crc32c_append(
            checksum,
            &read(disk, &file, offset, SLICE_BYTES.min(end - offset))?,
        );
    }
    if *snapshot.reference == checksum.to_le_bytes()
        && read(disk, &file, end, 5)? == checksum.to_le_bytes()
    {
        return Ok(());
    }
    Err(OpenError::Damaged {
        file,
        offset: 0,
        record: 0,
        what: "it does not match its checksum",
    })
}

/// Returns the state of a new, empty log. The directory may contain only files of an interrupted start.
fn new_log(names: Vec<String>) -> Result<Recovered, OpenError> {
    if let Some(snapshot) = names
        .iter()
        .find(|name| name.starts_with("snapshot-") && !name.ends_with(UNFINISHED))
    {
        return Err(OpenError::Missing(format!(
            "the log that belongs to {snapshot}"
        )));
    }
    if let Some(foreign) = names.iter().find(|name| !name.ends_with(UNFINISHED)) {
        return Err(OpenError::NoLog(foreign.clone()));
    }
    let report = Recovery {
        is_new: true,
        ..Recovery::default()
    };
    Ok(Recovered {
        leftovers: names,
        report,
        ..Recovered::default()
    })
}

/// Returns the header of the last checkpoint, or `None` if there are no segments.
fn last_checkpoint<D: Disk>(
    disk: &D,
    identity: Identity,
    numbers: &[u64],
) -> Result<Option<Header>, OpenError> {
    for number in numbers.iter().rev() {
        let (header, _) = read_segment(disk, identity, *number, HEADER_BYTES as u64)?;
        if header.is_checkpoint {
            return Ok(Some(header));
        }
    }
    numbers.first().map_or(Ok(None), |first| {
        Err(OpenError::Missing(segment_name(first.saturating_sub(1))))
    })
}

/// Returns the owner of a log, according to its newest segment. Returns `None` if there is no segment.
///
/// # Errors
///
/// Returns an error if the header of this segment is damaged or has another format.
pub fn owner<D: Disk>(disk: &D) -> Result<Option<Identity>, OpenError> {
    let names = disk
        .names()
        .map_err(OpenError::io("listing the directory"))?;
    let Some(file) = names
        .iter()
        .rev()
        .find(|name| segment_number(name).is_some())
    else {
        return Ok(None);
    };
    let head = read(disk, file, 0, HEADER_BYTES as u64)?;
    Header::decode(file, &head).map(|header| Some(header.identity))
}

/// Reads a segment up to `len_max` bytes, and checks its header.
fn read_segment<D: Disk>(
    disk: &D,
    identity: Identity,
    number: u64,
    len_max: u64,
) -> Result<(Header, Vec<u8>), OpenError> {
    let file = segment_name(number);
    let bytes = read(disk, &file, 0, len_max)?;
    let header = Header::decode(&file, &bytes)?;
    if header.identity != identity {
        return Err(OpenError::Foreign {
            file,
            found: header.identity,
            expected: identity,
        });
    }
    let damaged = |what| OpenError::Damaged {
        file: file.clone(),
        offset: 0,
        record: 0,
        what,
    };
    if header.number != number {
        return Err(damaged("the file was renamed: it contains another segment"));
    }
    if header.len.min(len_max) != bytes.len() as u64 {
        return Err(damaged("the file does not have its original length"));
    }
    Ok((header, bytes))
}

fn read<D: Disk>(disk: &D, file: &str, offset: u64, len_max: u64) -> Result<Vec<u8>, OpenError> {
    disk.read_at(file, offset, len_max)
        .map_err(|error| match error.kind() {
            std::io::ErrorKind::NotFound => OpenError::Missing(file.to_string()),
            _ => OpenError::Io {
                operation: format!("reading {file}"),
                error,
            },
        })
}

impl Recovered {
    /// Starts the log at a checkpoint, with the entries from earlier segments that follow its snapshot.
    fn begin(&mut self, checkpoint: &Header) -> Result<(), OpenError> {
        let (base, entries) = (checkpoint.snapshot, std::mem::take(&mut self.earlier));
        if !is_continuation(base, &entries) {
            return Err(OpenError::Contradictory {
                file: segment_name(checkpoint.number),
                record: 1,
            });
        }
        self.durable.log = Log::starting_after(base);
        self.durable.log.replace_after(base.index, &entries);
        self.report.snapshot = Some(base).filter(|base| *base != LogId::ZERO);
        Ok(())
    }

    /// Reads a segment. If it is before the checkpoint, only the entries after the index `before` count.
    fn segment<D: Disk>(
        &mut self,
        disk: &D,
        (identity, number): (Identity, u64),
        before: Option<Index>,
        is_last: bool,
        show: &mut dyn FnMut(&Record<'_>),
    ) -> Result<(), OpenError> {
        let file = segment_name(number);
        let (header, bytes) = read_segment(disk, identity, number, u64::MAX)?;
        let (seed, initial_end) = (
            header.seed(),
            usize::try_from(header.initial_end).unwrap_or(usize::MAX),
        );
        let (mut at, mut record, mut payloads) = (HEADER_BYTES, 0, Vec::new());
        loop {
            record += 1;
            let damaged = |what| OpenError::Damaged {
                file: file.clone(),
                offset: at as u64,
                record,
                what,
            };
            match frame::read(&bytes, seed, at) {
                Found::Record { payload, next } => {
                    let writes =
                        self.apply(&payload, before)
                            .ok_or_else(|| OpenError::Contradictory {
                                file: file.clone(),
                                record,
                            })?;
                    self.starts.note(number, &writes);
                    show(&Record {
                        file: &file,
                        offset: at as u64,
                        record,
                        writes: &writes,
                    });
                    self.report.records += 1;
                    self.report.bytes += (next - at) as u64;
                    at = next;
                    if is_last {
                        payloads.push(payload);
                    }
                }
                Found::Damaged(what) => return Err(damaged(what)),
                _ if at < initial_end => {
                    return Err(damaged("it had been synced when the segment was created"));
                }
                Found::End => break,
                Found::Torn if is_last => {
                    self.report.torn = Some(Torn {
                        file: file.clone(),
                        offset: at as u64,
                    });
                    break;
                }
                Found::Torn => {
                    return Err(damaged(
                        "it had been synced, because a later segment exists",
                    ));
                }
            }
        }
        self.report.segments += 1;
        self.last = Some(Last { header, payloads });
        Ok(())
    }

    /// Applies a record, and returns its writes. Returns `None` if the record is invalid or contradicts earlier ones.
    fn apply(&mut self, payload: &[u8], before: Option<Index>) -> Option<Vec<Write>> {
        let ((writes, known), []) =
            postcard::take_from_bytes::<(Vec<Write>, KnownWrites)>(payload).ok()?
        else {
            return None;
        };
        if let Some(base) = before {
            for write in &writes {
                self.collect(write, base);
            }
            return Some(writes);
        }
        self.known.extend(&known);
        for write in &writes {
            let log = &self.durable.log;
            let follows = match write {
                Write::Vote { .. } | Write::Promise(_) => true,
                Write::Log { after, entries } => {
                    let prev = log.term_at(*after).map(|term| LogId::new(term, *after));
                    prev.is_some_and(|prev| is_continuation(prev, entries))
                }
                Write::Snapshot(snapshot) => snapshot.last == log.base(),
            };
            follows.then_some(())?;
            self.durable.apply(write);
        }
        Some(writes)
    }

    /// Applies a write from before the checkpoint to the entries after `base`.
    ///
    /// Until the first write that reaches back to `base`, these may have gaps, or conflict with the snapshot. That write
    /// replaces them all.
    fn collect(&mut self, write: &Write, base: Index) {
        if let Write::Log { after, entries } = write {
            self.earlier.truncate(
                self.earlier
                    .partition_point(|entry| entry.id.index <= *after),
            );
            self.earlier.extend(
                entries
                    .iter()
                    .filter(|entry| entry.id.index > base)
                    .cloned(),
            );
        }
    }
}

impl Starts {
    /// Records writes to the segment `number`.
    pub fn note(&mut self, number: u64, writes: &[Write]) {
        for write in writes {
            if let Write::Log { after, .. } = *write {
                self.0
                    .entry(number)
                    .and_modify(|lowest| *lowest = after.min(*lowest))
                    .or_insert(after);
            }
        }
    }

    /// Returns the segment from which on all entries after `index` were written.
    pub fn segment_after(&self, index: Index) -> Option<u64> {
        self.0
            .iter()
            .rfind(|(_, lowest)| **lowest <= index)
            .map(|(number, _)| *number)
    }

    /// Forgets the segments before `number`.
    pub fn forget_before(&mut self, number: u64) {
        self.0 = self.0.split_off(&number);
    }
}

/// Returns the first record of a checkpoint for `durable`. Unless it `has_entries`, it only says where they end.
pub fn checkpoint(durable: &Durable, has_entries: bool) -> Vec<Write> {
    let mut writes = Vec::from_iter(durable.snapshot.clone().map(Write::Snapshot));
    writes.push(Write::Vote {
        term: durable.term,
        voted_for: durable.voted_for,
    });
    let after = if has_entries {
        durable.log.base()
    } else {
        durable.log.last()
    }
    .index;
    if !durable.log.entries().is_empty() {
        writes.push(Write::Log {
            after,
            entries: durable.log.after(after, usize::MAX).to_vec(),
        });
    }
    if durable.promise != Span(0) {
        writes.push(Write::Promise(durable.promise));
    }
    writes
}
