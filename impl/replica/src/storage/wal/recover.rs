//! Recovery of a log from its files. The table in [`wal`](super) lists all cases.

use std::collections::BTreeMap;

use raftlab_core::{Durable, Entry, Index, Log, LogId, Snapshot, Span, Write, is_continuation};

use super::Identity;
use super::error::{OpenError, Recovery, Torn};
use super::frame::{self, Found};
use super::segment::{
    HEADER_BYTES, Header, is_unfinished, marker_number, segment_name, segment_number,
    snapshot_index, snapshot_name,
};
use crate::storage::amnesia::KnownWrites;
use crate::storage::disk::Disk;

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

/// For each segment, the lowest index after which a write in it has replaced entries. A checkpoint looks up here in
/// which segment the entries after its snapshot start.
#[derive(Debug, Default)]
pub struct Starts(BTreeMap<u64, Index>);

/// Last segment. Only this one can contain records that were written but never synced.
pub struct Last {
    /// Header of the segment.
    pub header: Header,
    /// Payloads of all complete records in the segment.
    pub payloads: Vec<Vec<u8>>,
}

/// Part that a segment plays in a recovery.
#[derive(Clone, Copy)]
struct Placement {
    number: u64,
    /// For a segment before the checkpoint, the last index of the snapshot. Only the entries after it count.
    only_entries_after: Option<Index>,
    is_last: bool,
}

/// Reads a log without changing it, and calls `show` for each valid record.
///
/// The log consists of numbered files, its *segments*. Each snapshot begins a *checkpoint*: a segment that starts with
/// the term, the vote and a reference to the snapshot. If the entries after the snapshot take little space, the
/// checkpoint has a copy of them. Otherwise it names the earlier segment in which they begin (`entries_from`).
///
/// # Errors
///
/// Returns an error if the log is damaged or belongs to another server.
pub fn recover<D: Disk>(
    disk: &D,
    identity: Identity,
    show: &mut dyn FnMut(&Record<'_>),
) -> Result<Recovered, OpenError> {
    // The disk lists the names in order, so `numbers` is ascending.
    let names = disk
        .names()
        .map_err(OpenError::io("listing the directory"))?;
    let numbers: Vec<u64> = names
        .iter()
        .filter_map(|name| segment_number(name))
        .collect();

    // A marker file names the newest segment. Check that this segment exists, because a log that has lost its last
    // segments would otherwise look complete.
    let marked = names.iter().filter_map(|name| marker_number(name)).max();
    let last_number = numbers.last().copied();
    if let Some(marked) = marked
        && last_number.is_none_or(|last| last < marked)
    {
        return Err(OpenError::Missing(segment_name(marked)));
    }

    // The log begins at the last checkpoint, or at the earlier segment in which that checkpoint has left its entries.
    let Some(checkpoint) = last_checkpoint(disk, identity, &numbers)? else {
        return new_log(names);
    };
    let first = checkpoint.entries_from;
    if first > checkpoint.number {
        return Err(OpenError::Contradictory {
            file: segment_name(checkpoint.number),
            record: 1,
        });
    }

    // The segments before the checkpoint only supply entries. From the checkpoint on, every write is replayed.
    let mut recovered = Recovered::default();
    for number in first..=last_number.unwrap_or(first) {
        if number == checkpoint.number {
            recovered.begin(&checkpoint)?;
        }
        let placement = Placement {
            number,
            only_entries_after: (number < checkpoint.number).then_some(checkpoint.snapshot.index),
            is_last: last_number == Some(number),
        };
        recovered.replay_segment(disk, identity, placement, show)?;
    }

    // The snapshot is a file of its own, which must match the length and the checksum in the log.
    if let Some(snapshot) = &recovered.durable.snapshot {
        verify(disk, snapshot)?;
    }

    // Recovery changes nothing, so only list the obsolete files for the caller to remove.
    recovered.leftovers = names;
    recovered
        .leftovers
        .retain(|name| is_leftover(name, &checkpoint));
    Ok(recovered)
}

/// Returns whether a log with this checkpoint no longer needs the file `name`.
fn is_leftover(name: &str, checkpoint: &Header) -> bool {
    let is_old_segment =
        segment_number(name).is_some_and(|number| number < checkpoint.entries_from);
    let is_other_snapshot =
        snapshot_index(name).is_some() && name != snapshot_name(checkpoint.snapshot);
    is_old_segment || is_other_snapshot || is_unfinished(name)
}

/// Checks that the file of a snapshot has the length and the checksum that the log has recorded.
pub fn verify(disk: &impl Disk, snapshot: &Snapshot) -> Result<(), OpenError> {
    const SLICE_BYTES: u64 = 1 << 20;
    const CHECKSUM_BYTES: u64 = 4;

    // The last four bytes of the file are the checksum of all others.
    let file = snapshot_name(snapshot.last);
    let end = snapshot.length.saturating_sub(CHECKSUM_BYTES);
    let mut checksum = 0;
    for slice in 0..end.div_ceil(SLICE_BYTES) {
        let offset = slice * SLICE_BYTES;
        let bytes = read(disk, &file, offset, SLICE_BYTES.min(end - offset))?;
        checksum = crc32c::crc32c_append(checksum, &bytes);
    }

    // Read one byte more than the checksum, so that the comparison also fails if the file is too long.
    let checksum = checksum.to_le_bytes();
    if *snapshot.reference == checksum && read(disk, &file, end, CHECKSUM_BYTES + 1)? == checksum {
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
        .find(|name| name.starts_with("snapshot-") && !is_unfinished(name))
    {
        return Err(OpenError::Missing(format!(
            "the log that belongs to {snapshot}"
        )));
    }
    if let Some(foreign) = names.iter().find(|name| !is_unfinished(name)) {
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

    // Every log has a checkpoint, so it must have been in an earlier segment.
    match numbers.first() {
        Some(first) => Err(OpenError::Missing(segment_name(first.saturating_sub(1)))),
        None => Ok(None),
    }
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
    let Some(file) = names.iter().rfind(|name| segment_number(name).is_some()) else {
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
        let base = checkpoint.snapshot;
        let entries = std::mem::take(&mut self.earlier);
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

    /// Reads a segment, and applies its records.
    ///
    /// A record is *torn* if a crash has interrupted its write. Only the last record of the last segment can be torn,
    /// and not if it lies before `initial_end`: a new segment is written up to there under a temporary name, and is
    /// renamed only after a sync.
    fn replay_segment<D: Disk>(
        &mut self,
        disk: &D,
        identity: Identity,
        placement: Placement,
        show: &mut dyn FnMut(&Record<'_>),
    ) -> Result<(), OpenError> {
        let file = segment_name(placement.number);
        let (header, bytes) = read_segment(disk, identity, placement.number, u64::MAX)?;
        let seed = header.seed();
        let initial_end = usize::try_from(header.initial_end).unwrap_or(usize::MAX);

        let mut payloads = Vec::new();
        let mut offset = HEADER_BYTES;
        for record in 1_u64.. {
            let damaged = |what| OpenError::Damaged {
                file: file.clone(),
                offset: offset as u64,
                record,
                what,
            };

            // Read the next record, or leave the loop at the end of the records. They may end only in free space, or in
            // a record that a crash has torn before it was synced. Any other end means that the log is damaged.
            let (payload, next) = match frame::read(&bytes, seed, offset) {
                Found::Record { payload, next } => (payload, next),
                Found::Damaged(what) => return Err(damaged(what)),
                Found::End | Found::Torn if offset < initial_end => {
                    return Err(damaged("it had been synced when the segment was created"));
                }
                Found::End => break,
                Found::Torn if placement.is_last => {
                    self.report.torn = Some(Torn {
                        file,
                        offset: offset as u64,
                    });
                    break;
                }
                Found::Torn => {
                    return Err(damaged(
                        "it had been synced, because a later segment exists",
                    ));
                }
            };

            // From a segment before the checkpoint, only the entries after the snapshot are applied.
            let Some(writes) = self.apply(&payload, placement.only_entries_after) else {
                return Err(OpenError::Contradictory { file, record });
            };
            // Remember which segment has these entries, so that the next checkpoint can refer to it.
            self.starts.note(placement.number, &writes);
            show(&Record {
                file: &file,
                offset: offset as u64,
                record,
                writes: &writes,
            });

            self.report.records += 1;
            self.report.bytes += (next - offset) as u64;
            // `Wal::open` writes the last segment again, and needs the payloads for that.
            if placement.is_last {
                payloads.push(payload);
            }
            offset = next;
        }

        self.report.segments += 1;
        self.last = Some(Last { header, payloads });
        Ok(())
    }

    /// Applies a record, and returns its writes. Returns `None` if the record is invalid or contradicts earlier ones.
    fn apply(&mut self, payload: &[u8], only_entries_after: Option<Index>) -> Option<Vec<Write>> {
        let ((writes, known), rest) =
            postcard::take_from_bytes::<(Vec<Write>, KnownWrites)>(payload).ok()?;
        if !rest.is_empty() {
            return None;
        }

        if let Some(base) = only_entries_after {
            for write in &writes {
                self.collect(write, base);
            }
            return Some(writes);
        }

        self.known.extend(&known);
        for write in &writes {
            if !can_follow(&self.durable.log, write) {
                return None;
            }
            self.durable.apply(write);
        }
        Some(writes)
    }

    /// Applies a write from before the checkpoint to the entries after `base`.
    ///
    /// Until the first write that reaches back to `base`, these may have gaps, or conflict with the snapshot. That write
    /// replaces them all.
    fn collect(&mut self, write: &Write, base: Index) {
        let Write::Log { after, entries } = write else {
            return;
        };

        let kept = self
            .earlier
            .partition_point(|entry| entry.id.index <= *after);
        self.earlier.truncate(kept);
        let after_base = entries.iter().filter(|entry| entry.id.index > base);
        self.earlier.extend(after_base.cloned());
    }
}

/// Returns whether a write is consistent with the log that the writes before it have produced.
fn can_follow(log: &Log, write: &Write) -> bool {
    match write {
        Write::Vote { .. } | Write::Promise(_) => true,
        Write::Log { after, entries } => match log.term_at(*after) {
            Some(term) => is_continuation(LogId::new(term, *after), entries),
            None => false,
        },
        Write::Snapshot(snapshot) => snapshot.last == log.base(),
    }
}

impl Starts {
    /// Records writes to the segment `number`.
    pub fn note(&mut self, number: u64, writes: &[Write]) {
        for write in writes {
            if let Write::Log { after, .. } = *write {
                let lowest = self.0.entry(number).or_insert(after);
                *lowest = after.min(*lowest);
            }
        }
    }

    /// Returns the segment from which on all entries after `index` were written.
    pub(crate) fn segment_after(&self, index: Index) -> Option<u64> {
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
        durable.log.base().index
    } else {
        durable.log.last().index
    };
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
