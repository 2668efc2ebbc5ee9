//! Write-ahead log: stores a server's term, vote and log entries on disk, and which snapshot they follow.
//!
//! Each [`write`](Wal::write) appends one record, with a batch of the core's writes, and syncs it. Messages that depend
//! on these writes may be sent only after it has returned.
//!
//! # Files
//!
//! | file | contents |
//! |---|---|
//! | `log-<number>` | segment: a header, then records |
//! | `snapshot-<index>-<term>` | snapshot up to this entry |
//! | `newest-<number>` | nothing: its name shows that this segment has existed |
//! | `spare.tmp` | free space, prepared to become the next segment |
//! | `*.tmp` | file that is still being written, or an old segment that waits to be reused; the next start removes it |
//!
//! When a segment is full, the next one begins. A snapshot begins a new log, with a **checkpoint**: a segment that
//! contains the term, the vote, and the snapshot's length and checksum. If only a few entries follow the snapshot, it
//! contains these too, and needs no earlier segment. Many entries stay in their segments, which the checkpoint names.
//!
//! The modules `segment` and `frame` describe the file formats. Snapshot files are written by
//! [`snapshots`](crate::storage::snapshots), before the log hears of them.
//!
//! # Crashes while writing
//!
//! New files are always written under a temporary name, synced, and then renamed. So at every moment the directory
//! contains one complete log:
//!
//! | crash while | what the next start uses |
//! |---|---|
//! | a record is appended | the log up to the record before it; the new one as well if all of it reached the disk |
//! | the next segment is created | all earlier segments |
//! | a snapshot is written | the old log; the snapshot is removed |
//! | the checkpoint is written | the old log; the snapshot is removed |
//! | files before the checkpoint are removed | the checkpoint and its snapshot; older files are removed |
//!
//! In each case, no message depends on what is lost, because `write` had not returned.
//!
//! # Recovery
//!
//! What a start reads may not be on disk. If only the process was killed, between a write and its sync, then the bytes
//! come from the page cache. Another sync does not help: after a failed sync, Linux marks the pages as clean although
//! they are not on disk, and the next sync succeeds without writing them (Rebello et al., "Can Applications Recover
//! from fsync Failures?", ATC 2020).
//!
//! Only the last segment can contain such records, because a new segment begins only after all earlier ones were
//! synced. So every start copies the records of the last segment to a new file, syncs it, and renames it over the old
//! one. Only then does the server use what it has read. A record that was torn by a crash is not copied.
//!
//! | found | action |
//! |---|---|
//! | an empty directory, or files of an interrupted first start | start a new log |
//! | complete records, then free space | replay them |
//! | last record is incomplete in a way that a crash explains | drop it and report it: it had not been synced, so no message depended on it |
//! | damaged record before a valid one | refuse, with file, offset and record: it had been synced |
//! | last record is damaged, but none of its sectors is missing | refuse: a crash does not cause this |
//! | segment shorter than its header says | refuse: it was truncated |
//! | zeros in place of records | refuse: free space is not zeros |
//! | missing segment, also the last one | refuse |
//! | missing or damaged snapshot | refuse |
//! | file of another server or cluster, or a renamed file | refuse |
//! | another format | refuse |
//! | other files, but no log | refuse: the directory is used for something else |
//! | directory in use by another process | refused by [`Directory::open`](crate::storage::disk::Directory::open) |
//! | files left by an interrupted write or removal | remove them |
//!
//! # Limitations
//!
//! - A start needs free disk space for a copy of the last segment.
//! - An empty directory and an old copy of the whole directory are valid logs. Only other servers can tell that writes
//!   are missing: see [`amnesia`](crate::storage::amnesia).

mod audit;
mod damage;
mod error;
mod frame;
mod inspect;
mod recover;
mod segment;
mod spare;

use std::collections::BTreeMap;
use std::io::ErrorKind;

use raftlab_core::{Durable, Entry, LogId, Write};

pub use self::damage::inject;
pub use self::error::{Identity, OpenError, Recovery, Torn, WriteError};
pub use self::inspect::{Inspected, inspect};
pub use self::recover::Record;
pub(crate) use self::recover::verify;
use self::recover::{Last, Recovered, Starts};
use self::segment::{
    HEADER_BYTES, Header, UNFINISHED, is_unfinished, marker_name, marker_number, segment_name,
};
pub use self::segment::{segment_number, snapshot_index, snapshot_name};
use self::spare::Spare;
use crate::storage::amnesia::KnownWrites;
use crate::storage::disk::{Disk, File, SECTOR_BYTES, remove_if_present};

/// Length of a segment that is prepared in the background.
pub const SEGMENT_BYTES: u64 = 32 << 20;

/// Bytes of free space in a segment that must be created on demand, at startup or during a write. It is small, because
/// the server waits while this space is filled.
const ROOM_BYTES: u64 = 1 << 20;

/// A checkpoint copies the entries after its snapshot if they fit this many times into a segment.
const COPIED_SHARE: u64 = 32;

/// Free disk space, besides room for two snapshots, below which old segments are removed instead of reused.
const AMPLE_BYTES: u64 = 1 << 30;

/// Number of bytes of free space written at once.
///
/// Linux caches a file in units as large as the writes that created it, and a later sync handles whole units.
const FILL_BYTES: usize = 16 << 10;

/// End of the name of an old segment that waits for reuse. An idle server [removes](crate::storage::snapshots::Job::Tidy) those.
const REUSABLE: &str = ".old.tmp";

/// Log that is open for writing.
#[derive(Debug)]
pub struct Wal<D: Disk> {
    disk: D,
    identity: Identity,
    segment_bytes: u64,
    /// State that the files contain. The next checkpoint is created from it.
    durable: Durable,
    /// Ids of writes that the files contain, for the amnesia guard. They go into the next checkpoint, too.
    write_ids: KnownWrites,
    /// Segments in which the entries were written, so that a checkpoint knows which earlier segments it needs.
    entry_segments: Starts,
    /// Header of the segment that is being written.
    header: Header,
    file: D::File,
    /// Offset of the next record.
    offset: u64,
    /// Buffer for the payload of a record.
    payload: Vec<u8>,
    /// Buffer for a record.
    frame: Vec<u8>,
    /// Next segment, prepared in the background.
    spare: Option<Spare<D::File>>,
    /// True if the disk was too full for a spare segment. The next attempt follows after a snapshot has freed space.
    is_disk_full: bool,
    /// Number of bytes written to each earlier segment of full length, by its number.
    finished: BTreeMap<u64, u64>,
    /// Old segments that can become the spare segment.
    reusable: Vec<Reusable>,
    /// Error of the first write that failed. No write follows it.
    failed: Option<WriteError>,
}

/// File of an old segment.
#[derive(Debug)]
struct Reusable {
    name: String,
    /// Number of bytes that were written to it. The rest is still free space.
    written: u64,
}

/// Result of opening a log.
#[derive(Debug)]
pub struct Opened<D: Disk> {
    /// Log, open for writing.
    pub wal: Wal<D>,
    /// Contents of the log. All of it is durable.
    pub durable: Durable,
    /// Summary of the recovery.
    pub recovery: Recovery,
}

impl<D: Disk> Wal<D> {
    /// Opens the log of a server, or creates one. Everything that it returns survives a power failure.
    ///
    /// The log is a series of files, its *segments*. If only the process was killed, the last segment may have records
    /// that can be read from the page cache but are not on disk. So this writes that segment again, and syncs it.
    ///
    /// # Errors
    ///
    /// Returns an error in the cases that the table in [`wal`](crate::storage::wal) lists.
    pub fn open(disk: D, identity: Identity, segment_bytes: u64) -> Result<Opened<D>, OpenError> {
        let Recovered {
            durable,
            known: write_ids,
            starts: entry_segments,
            last,
            leftovers,
            report: recovery,
            ..
        } = recover::recover(&disk, identity, &mut |_| {})?;

        // Two kinds of files are left over. Recovery never reads unfinished files, so they can be removed at once. Old
        // segments and snapshots, which the last checkpoint has superseded, are removed below.
        let (unfinished, superseded): (Vec<_>, Vec<_>) =
            leftovers.into_iter().partition(|name| is_unfinished(name));
        remove(&disk, &unfinished)?;

        // Write the last segment again, with room for further records. A new log has no segment yet, and begins with a
        // checkpoint (a segment that starts with the whole state) of the empty state.
        let Last { header, payloads } = last.unwrap_or_else(|| {
            // A checkpoint either contains the log's entries, or names the earlier segment in which they begin. There
            // is no earlier segment, so this checkpoint contains the (empty) log, and names itself.
            let has_entries = true;
            let writes = recover::checkpoint(&durable, has_entries);
            let number = 1;
            Last {
                header: checkpoint_header(identity, number, LogId::ZERO, number),
                payloads: vec![encode(Vec::new(), &writes, &write_ids)],
            }
        });
        let room = ROOM_BYTES.min(segment_bytes);
        let (header, bytes) = new_segment(&header, &payloads, |used| used + room);
        let name = segment_name(header.number);
        write_file(&disk, &name, &bytes, header.len)?;
        mark_newest(&disk, header.number)?;

        // Remove the superseded files only now: recovery needed them until the new segment's name was durable.
        remove(&disk, &superseded)?;
        let file = disk
            .open(&name)
            .map_err(OpenError::io(format!("opening {name} for writing")))?;

        let wal = Wal {
            disk,
            identity,
            segment_bytes,
            durable: durable.clone(),
            write_ids,
            entry_segments,
            offset: header.initial_end,
            header,
            file,
            payload: Vec::new(),
            frame: Vec::new(),
            spare: None,
            is_disk_full: false,
            finished: BTreeMap::new(),
            reusable: Vec::new(),
            failed: None,
        };
        Ok(Opened {
            wal,
            durable,
            recovery,
        })
    }

    /// Appends these writes as one record. When it returns, they are durable.
    ///
    /// # Errors
    ///
    /// Returns the disk's error. After that, every write returns the same error, and the process must end.
    pub fn write(&mut self, writes: &[Write]) -> Result<(), WriteError> {
        self.write_with(writes, &KnownWrites::default())
    }

    /// Appends these writes, which may be none, and ids of writes. The ids become durable with the last of the writes.
    ///
    /// # Errors
    ///
    /// Returns the disk's error, as [`write`](Wal::write) does.
    pub fn write_with(&mut self, writes: &[Write], known: &KnownWrites) -> Result<(), WriteError> {
        if let Some(failed) = &self.failed {
            return Err(failed.clone());
        }
        let written = self.write_all(writes, known);
        self.failed = written.as_ref().err().cloned();
        written
    }

    /// Prepares a part of the next segment, which takes as long as a few syncs. Returns whether there is more to
    /// prepare.
    ///
    /// Call it when nothing waits for the disk. Without these calls, a write takes longer when a segment is full.
    ///
    /// # Errors
    ///
    /// Returns the disk's error, as [`write`](Wal::write) does. A lack of space for a spare segment is not an error.
    pub fn prepare(&mut self) -> Result<bool, WriteError> {
        if let Some(failed) = &self.failed {
            return Err(failed.clone());
        }

        let prepared = self.prepare_some();
        match prepared.map_err(WriteError::of("preparing the next segment")) {
            Err(full) if full.is_full => {
                self.delete_spare();
                Ok(false)
            }
            Err(failed) => {
                self.failed = Some(failed.clone());
                Err(failed)
            }
            Ok(has_more) => Ok(has_more),
        }
    }

    fn prepare_some(&mut self) -> std::io::Result<bool> {
        if !self.reusable.is_empty() && !self.has_ample_space()? {
            self.remove_reusable()?;
        }
        if self.is_disk_full {
            return Ok(false);
        }

        if let Some(spare) = &mut self.spare {
            return spare.clean_some();
        }
        let spare = match self.reusable.pop() {
            Some(old) => {
                match Spare::recycle(&self.disk, &old.name, self.segment_bytes, old.written) {
                    Err(error) if error.kind() == ErrorKind::NotFound => return Ok(true),
                    recycled => recycled?,
                }
            }
            None => Spare::create(&self.disk, self.segment_bytes)?,
        };
        self.spare.insert(spare).clean_some()
    }

    /// Returns whether the disk has room for two more snapshots besides [`AMPLE_BYTES`].
    fn has_ample_space(&self) -> std::io::Result<bool> {
        let snapshot = self.durable.snapshot.as_ref();
        let snapshot_bytes = snapshot.map_or(0, |snapshot| snapshot.length);
        let room = self.disk.free_bytes()?.saturating_sub(AMPLE_BYTES);
        Ok(room / 2 >= snapshot_bytes)
    }

    fn remove_reusable(&mut self) -> std::io::Result<()> {
        for old in self.reusable.drain(..) {
            remove_if_present(&self.disk, &old.name)?;
        }
        Ok(())
    }

    /// Deletes the spare segment, so that its space is available for records.
    fn delete_spare(&mut self) {
        self.is_disk_full = true;
        self.spare = None;
        // If this fails, the next start removes the file.
        let _ = self.disk.remove(&spare::name());
    }

    /// Returns the disk that contains the log.
    pub fn disk(&self) -> &D {
        &self.disk
    }

    /// Returns the free space of the last segment, in bytes.
    pub fn room(&self) -> u64 {
        self.header.len - self.offset
    }

    /// Returns the files on the disk that are neither a part of the log, nor its snapshot, nor the spare segment.
    pub fn unneeded_files(&self) -> Vec<String> {
        let snapshot = self.durable.snapshot.as_ref();
        let snapshot = snapshot.map(|snapshot| snapshot_name(snapshot.last));
        let others = [
            Some(spare::name()),
            Some(marker_name(self.header.number)),
            snapshot,
        ];

        let mut names = self.disk.names().unwrap_or_default();
        names.retain(|name| match segment_number(name) {
            Some(number) => number < self.header.entries_from,
            None => !others.iter().flatten().any(|needed| needed == name),
        });
        names
    }

    /// Returns the name of a segment that was deleted, moved or replaced while the log was open, if there is one. Writes to
    /// such a file still succeed, but the next start would not find them.
    ///
    /// Other errors, such as a lack of file descriptors, prove no loss, and are ignored.
    pub fn lost_segment(&self) -> Option<String> {
        let lacks = |name: &str, offset, expected: &[u8]| match self.disk.read_at(
            name,
            offset,
            expected.len() as u64,
        ) {
            Ok(found) => found != expected,
            Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        };

        // A copy in place of the open file has the same name, but not the latest record.
        let newest = segment_name(self.header.number);
        if self.offset > self.header.initial_end {
            let record_offset = self.offset - self.frame.len() as u64;
            let beginning = &self.frame[..self.frame.len().min(SECTOR_BYTES)];
            if lacks(&newest, record_offset, beginning) {
                return Some(newest);
            }
        }

        let needed = self.header.entries_from..=self.header.number;
        needed.map(segment_name).find(|name| lacks(name, 0, &[]))
    }

    /// Returns the contents of the log.
    pub fn durable(&self) -> &Durable {
        &self.durable
    }

    /// Returns the ids of writes that the log contains.
    pub(crate) fn known_writes(&self) -> &KnownWrites {
        &self.write_ids
    }

    /// Returns the cluster and the server that the log belongs to.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Writes a checkpoint for each snapshot, and all writes between two snapshots as one record.
    fn write_all(&mut self, mut writes: &[Write], known: &KnownWrites) -> Result<(), WriteError> {
        let is_snapshot = |write: &Write| matches!(write, Write::Snapshot(_));
        while let Some(position) = writes.iter().position(is_snapshot) {
            self.append(&writes[..position], &KnownWrites::default())?;
            self.durable.apply(&writes[position]);
            writes = &writes[position + 1..];

            // The ids become durable with the last write, even if that is a snapshot.
            if writes.is_empty() {
                self.write_ids.extend(known);
                return self.checkpoint();
            }
            self.checkpoint()?;
        }
        self.append(writes, known)
    }

    /// Appends one record and syncs it, unless it would be empty. The record has the core's `writes`, and the `new_ids`
    /// by which the [amnesia guard](crate::storage::amnesia) detects lost writes.
    fn append(&mut self, writes: &[Write], new_ids: &KnownWrites) -> Result<(), WriteError> {
        if writes.is_empty() && new_ids.is_empty() {
            return Ok(());
        }

        // Update the copy in memory, from which the next checkpoint is created. This can precede the write, because the
        // log accepts no more writes after a failure.
        for write in writes {
            self.durable.apply(write);
        }
        self.write_ids.extend(new_ids);

        // Encode the record into the reused buffer. A record never spans segments, so begin a new segment if the record
        // does not fit.
        self.payload.clear();
        self.payload = encode(std::mem::take(&mut self.payload), writes, new_ids);
        let record_len = frame::framed_len(self.payload.len()) as u64;
        let segment_end = self.header.len;
        if self.offset + record_len > segment_end {
            self.next_segment(record_len)?;
        }
        // Remember the segment of these entries, so that a later checkpoint does not remove it while they are needed.
        self.entry_segments.note(self.header.number, writes);

        // Frame the payload: add a header whose checksum covers the segment (by its seed) and the offset. That is
        // possible only now that both are known.
        self.frame.clear();
        frame::append(
            &mut self.frame,
            &self.payload,
            self.header.seed(),
            self.offset,
        );

        let failed = |error| {
            let name = segment_name(self.header.number);
            WriteError::of(format!("writing to {name} at byte {}", self.offset))(error)
        };
        self.file
            .write_at(self.offset, &self.frame)
            .map_err(failed)?;
        self.file.sync().map_err(failed)?;
        self.offset += record_len;
        Ok(())
    }

    /// Creates the next segment, with space for a record of `len` bytes.
    fn next_segment(&mut self, len: u64) -> Result<(), WriteError> {
        let header = Header {
            number: self.header.number + 1,
            is_checkpoint: false,
            snapshot: LogId::ZERO,
            ..self.header.clone()
        };
        let (header, bytes) = new_segment(&header, &[], |used| self.segment_len(used + len));
        self.continue_in(header, &bytes)
    }

    /// Creates a checkpoint, and removes the segments that it does not need, or keeps them for reuse.
    fn checkpoint(&mut self) -> Result<(), WriteError> {
        let number = self.header.number + 1;
        let log = &self.durable.log;

        // If the entries of the log take little space, copy them into the checkpoint. Otherwise leave them in their
        // segments, and let the checkpoint name the first of those segments.
        let entry_bytes: u64 = log.entries().iter().map(Entry::size).sum();
        let entries_from = if entry_bytes <= self.segment_bytes / COPIED_SHARE {
            number
        } else {
            self.entry_segments
                .segment_after(log.base().index)
                .unwrap_or(number)
        };

        let has_entries = entries_from == number;
        let writes = recover::checkpoint(&self.durable, has_entries);
        let header = checkpoint_header(self.identity, number, log.base(), entries_from);
        let payload = encode(Vec::new(), &writes, &self.write_ids);
        let (header, bytes) = new_segment(&header, &[payload], |used| self.segment_len(used));
        self.continue_in(header, &bytes)?;

        self.entry_segments.forget_before(entries_from);
        self.entry_segments.note(number, &writes);
        self.is_disk_full = false;
        self.retire_before(entries_from)
            .map_err(WriteError::of("removing old segments"))
    }

    /// Keeps the segments before this number for reuse, or removes them if they are short. Those that were not reused since
    /// the last checkpoint are more than the log needs, and are removed too.
    fn retire_before(&mut self, first: u64) -> std::io::Result<()> {
        self.remove_reusable()?;

        for name in self.disk.names()? {
            let Some(number) = segment_number(&name).filter(|number| *number < first) else {
                continue;
            };
            if let Some(written) = self.finished.remove(&number) {
                let temporary = format!("{name}{REUSABLE}");
                self.disk.rename(&name, &temporary)?;
                self.reusable.push(Reusable {
                    name: temporary,
                    written,
                });
            } else {
                self.disk.remove(&name)?;
            }
        }
        Ok(())
    }

    /// Returns the file length for a new segment that starts with `used` bytes of data.
    ///
    /// This is the full length if the spare segment is ready and at least half of it stays free. Otherwise the segment
    /// is short, because a write is waiting for it.
    fn segment_len(&self, used: u64) -> u64 {
        let is_ready = self
            .spare
            .as_ref()
            .is_some_and(|spare| spare.is_ready(self.segment_bytes));
        if is_ready && 2 * used <= self.segment_bytes {
            self.segment_bytes
        } else {
            used + ROOM_BYTES.min(self.segment_bytes)
        }
    }

    /// Creates a segment that starts with `bytes`, and makes it the one to which later records are appended.
    fn continue_in(&mut self, header: Header, bytes: &[u8]) -> Result<(), WriteError> {
        let name = segment_name(header.number);
        let spare = self.spare.take_if(|spare| spare.is_ready(header.len));
        self.file = if let Some(spare) = spare {
            spare
                .become_segment(&self.disk, &name, bytes)
                .map_err(WriteError::of(format!("writing {name}")))?
        } else {
            write_file(&self.disk, &name, bytes, header.len)?;
            self.disk
                .open(&name)
                .map_err(WriteError::of(format!("opening {name} for writing")))?
        };
        mark_newest(&self.disk, header.number)?;

        // Only a segment of full length can be reused later.
        if self.header.len == self.segment_bytes {
            self.finished.insert(self.header.number, self.offset);
        }
        self.header = header;
        self.offset = bytes.len() as u64;
        Ok(())
    }
}

/// Returns whether [`Wal::open`] would create a new log on this disk.
///
/// # Errors
///
/// Returns the disk's error.
pub fn is_new(disk: &impl Disk) -> std::io::Result<bool> {
    Ok(disk.names()?.iter().all(|name| is_unfinished(name)))
}

/// Returns whether a file is an old segment that waits for reuse.
pub(crate) fn is_reusable(name: &str) -> bool {
    name.ends_with(REUSABLE) && is_unfinished(name)
}

/// Appends the payload of a record to `bytes`.
fn encode(mut bytes: Vec<u8>, writes: &[Write], known: &KnownWrites) -> Vec<u8> {
    postcard::to_extend(&(writes, known), &mut bytes).expect("writes can be encoded");
    bytes
}

/// Encodes a segment that begins with these records. Returns its header, and its bytes up to the end of the records.
/// `len` computes the length of the file from the number of these bytes.
fn new_segment(
    header: &Header,
    payloads: &[Vec<u8>],
    len: impl Fn(u64) -> u64,
) -> (Header, Vec<u8>) {
    let records: usize = payloads
        .iter()
        .map(|payload| frame::framed_len(payload.len()))
        .sum();
    let initial_end = (HEADER_BYTES + records) as u64;
    let header = Header {
        initial_end,
        len: len(initial_end),
        ..header.clone()
    };

    let seed = header.seed();
    let mut bytes = header.encode().to_vec();
    for payload in payloads {
        let offset = bytes.len() as u64;
        frame::append(&mut bytes, payload, seed, offset);
    }
    (header, bytes)
}

/// Returns the header of a checkpoint, without its lengths.
fn checkpoint_header(
    identity: Identity,
    number: u64,
    snapshot: LogId,
    entries_from: u64,
) -> Header {
    Header {
        identity,
        number,
        len: 0,
        initial_end: 0,
        is_checkpoint: true,
        snapshot,
        entries_from,
    }
}

/// Records that a segment exists, so that recovery notices its loss. The segment's name must already be durable, and
/// no write to it may have returned yet.
fn mark_newest<D: Disk>(disk: &D, number: u64) -> Result<(), WriteError> {
    let name = marker_name(number);
    let mark = || {
        let names = disk.names()?;
        let old_marker = names.iter().rfind(|old| marker_number(old).is_some());
        match old_marker {
            Some(old) if *old == name => {}
            Some(old) => disk.rename(old, &name)?,
            None => drop(disk.create(&name)?),
        }
        disk.sync()
    };
    mark().map_err(WriteError::of(format!("writing {name}")))
}

/// Writes a file with these bytes, and free space up to `len`, under a temporary name, syncs it, and renames it. When it
/// returns, the new name is durable.
fn write_file<D: Disk>(disk: &D, name: &str, bytes: &[u8], len: u64) -> Result<(), WriteError> {
    let temporary = format!("{name}{UNFINISHED}");
    let write = || {
        let mut file = disk.create(&temporary)?;
        file.write_at(0, bytes)?;
        write_free(&mut file, bytes.len() as u64, len)?;
        file.sync()?;
        disk.rename(&temporary, name)?;
        disk.sync()
    };
    write().map_err(WriteError::of(format!("writing {name}")))
}

/// Fills a file with free space between two offsets.
fn write_free(file: &mut impl File, from: u64, to: u64) -> std::io::Result<()> {
    let next_len = |offset: u64| {
        let remaining = usize::try_from(to.saturating_sub(offset)).unwrap_or(usize::MAX);
        remaining.min(FILL_BYTES)
    };
    let free = vec![frame::FREE; next_len(from)];

    let mut offset = from;
    while offset < to {
        let len = next_len(offset);
        file.write_at(offset, &free[..len])?;
        offset += len as u64;
    }
    Ok(())
}

fn remove<D: Disk>(disk: &D, names: &[String]) -> Result<(), WriteError> {
    for name in names {
        disk.remove(name)
            .map_err(WriteError::of(format!("removing {name}")))?;
    }
    Ok(())
}
