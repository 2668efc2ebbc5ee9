//! Recovery of a log from its files. The table in [`wal`](super) lists all cases.

use raftlab_core::{Durable, Entry, LogId, Span, Write, is_continuation};

use super::error::{OpenError, Recovery, Torn};
use super::frame::{self, Found};
use super::segment::{
    HEADER_BYTES, Header, UNFINISHED, marker_number, segment_name, segment_number, snapshot_name,
};
use super::snapshot;
use super::{Identity, is_obsolete};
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
    /// Last segment, if there is one.
    pub last: Option<Last>,
    /// Files that are no longer needed.
    pub leftovers: Vec<String>,
    /// Summary for people.
    pub report: Recovery,
}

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
    let names = disk.names().map_err(OpenError::io("listing the directory"))?;
    let numbers: Vec<u64> = names.iter().filter_map(|name| segment_number(name)).collect();
    let newest = names.iter().filter_map(|name| marker_number(name)).max();
    if let Some(missing) = newest.filter(|newest| numbers.last() < Some(newest)) {
        return Err(OpenError::Missing(segment_name(missing)));
    }
    let Some(first) = first_needed(disk, identity, &numbers)? else {
        return new_log(names);
    };
    let mut recovered = Recovered::begin(disk, identity, first)?;
    for number in first..=numbers.last().copied().unwrap_or(first) {
        let is_last = numbers.last() == Some(&number);
        recovered.segment(disk, identity, number, is_last, show)?;
    }
    let is_leftover =
        |name: &String| is_obsolete(name, first, &recovered.durable) || name.ends_with(UNFINISHED);
    recovered.leftovers = names.into_iter().filter(is_leftover).collect();
    Ok(recovered)
}

/// Returns the state of a new, empty log. The directory may contain only files of an interrupted start.
fn new_log(names: Vec<String>) -> Result<Recovered, OpenError> {
    if let Some(snapshot) =
        names.iter().find(|name| name.starts_with("snapshot-") && !name.ends_with(UNFINISHED))
    {
        return Err(OpenError::Missing(format!("the log that belongs to {snapshot}")));
    }
    if let Some(foreign) = names.iter().find(|name| !name.ends_with(UNFINISHED)) {
        return Err(OpenError::NoLog(foreign.clone()));
    }
    let report = Recovery { is_new: true, ..Recovery::default() };
    Ok(Recovered { leftovers: names, report, ..Recovered::default() })
}

/// Returns the number of the first segment that recovery must read: the last checkpoint, which needs no earlier one.
fn first_needed<D: Disk>(disk: &D, identity: Identity, numbers: &[u64]) -> Result<Option<u64>, OpenError> {
    for number in numbers.iter().rev() {
        if read_segment(disk, identity, *number, HEADER_BYTES as u64)?.0.is_checkpoint {
            return Ok(Some(*number));
        }
    }
    numbers.first().map_or(Ok(None), |first| Err(OpenError::Missing(segment_name(first.saturating_sub(1)))))
}

/// Returns the owner of a log, according to its newest segment. Returns `None` if there is no segment.
///
/// # Errors
///
/// Returns an error if the header of this segment is damaged or has another format.
pub fn owner<D: Disk>(disk: &D) -> Result<Option<Identity>, OpenError> {
    let names = disk.names().map_err(OpenError::io("listing the directory"))?;
    let Some(file) = names.iter().rev().find(|name| segment_number(name).is_some()) else { return Ok(None) };
    let head = read(disk, file, HEADER_BYTES as u64)?;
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
    let bytes = read(disk, &file, len_max)?;
    let header = Header::decode(&file, &bytes)?;
    if header.identity != identity {
        return Err(OpenError::Foreign { file, found: header.identity, expected: identity });
    }
    let damaged = |what| OpenError::Damaged { file: file.clone(), offset: 0, record: 0, what };
    if header.number != number {
        return Err(damaged("the file was renamed: it contains another segment"));
    }
    if header.len.min(len_max) != bytes.len() as u64 {
        return Err(damaged("the file does not have its original length"));
    }
    Ok((header, bytes))
}

fn read<D: Disk>(disk: &D, file: &str, len_max: u64) -> Result<Vec<u8>, OpenError> {
    disk.read(file, len_max).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => OpenError::Missing(file.to_string()),
        _ => OpenError::Io { operation: format!("reading {file}"), error },
    })
}

impl Recovered {
    /// Reads the snapshot that the first segment builds on, if any.
    fn begin<D: Disk>(disk: &D, identity: Identity, first: u64) -> Result<Recovered, OpenError> {
        let (header, _) = read_segment(disk, identity, first, HEADER_BYTES as u64)?;
        let mut recovered = Recovered::default();
        if header.snapshot != LogId::ZERO {
            let bytes = read(disk, &snapshot_name(header.snapshot), u64::MAX)?;
            recovered.durable.apply(&Write::Snapshot(snapshot::decode(identity, header.snapshot, &bytes)?));
            recovered.report.snapshot = Some(header.snapshot);
        }
        Ok(recovered)
    }

    fn segment<D: Disk>(
        &mut self,
        disk: &D,
        identity: Identity,
        number: u64,
        is_last: bool,
        show: &mut dyn FnMut(&Record<'_>),
    ) -> Result<(), OpenError> {
        let file = segment_name(number);
        let (header, bytes) = read_segment(disk, identity, number, u64::MAX)?;
        let (seed, initial_end) = (header.seed(), usize::try_from(header.initial_end).unwrap_or(usize::MAX));
        let (mut at, mut record, mut payloads) = (HEADER_BYTES, 0, Vec::new());
        loop {
            record += 1;
            let damaged = |what| OpenError::Damaged { file: file.clone(), offset: at as u64, record, what };
            match frame::read(&bytes, seed, at) {
                Found::Record { payload, next } => {
                    let writes = apply(&mut self.durable, &mut self.known, &payload)
                        .ok_or_else(|| OpenError::Contradictory { file: file.clone(), record })?;
                    show(&Record { file: &file, offset: at as u64, record, writes: &writes });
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
                    self.report.torn = Some(Torn { file: file.clone(), offset: at as u64 });
                    break;
                }
                Found::Torn => return Err(damaged("it had been synced, because a later segment exists")),
            }
        }
        self.report.segments += 1;
        self.last = Some(Last { header, payloads });
        Ok(())
    }
}

/// Applies a record to `durable` and `known`, and returns its writes. Returns `None` if the record is invalid or contradicts
/// earlier ones.
fn apply(durable: &mut Durable, known: &mut KnownWrites, payload: &[u8]) -> Option<Vec<Write>> {
    let ((writes, later), rest) = postcard::take_from_bytes::<(Vec<Write>, KnownWrites)>(payload).ok()?;
    known.extend(&later);
    for write in writes.iter().filter(|_| rest.is_empty()) {
        let follows = match write {
            Write::Vote { .. } | Write::Promise(_) => true,
            Write::Log { after, entries } => {
                let prev = durable.log.term_at(*after).map(|term| LogId::new(term, *after));
                prev.is_some_and(|prev| is_continuation(prev, entries))
            }
            // Snapshots are never in a record. They have their own files.
            Write::Snapshot(_) => false,
        };
        follows.then_some(())?;
        durable.apply(write);
    }
    rest.is_empty().then_some(writes)
}

/// Returns the writes that turn an empty log into `durable`, except for its snapshot.
pub fn checkpoint(durable: &Durable) -> Vec<Write> {
    let entries: Vec<Entry> = durable.log.entries().to_vec();
    let mut writes = vec![Write::Vote { term: durable.term, voted_for: durable.voted_for }];
    if !entries.is_empty() {
        writes.push(Write::Log { after: durable.log.base().index, entries });
    }
    if durable.promise != Span(0) {
        writes.push(Write::Promise(durable.promise));
    }
    writes
}
