//! Snapshot files: the slow work that a [`Replica`](crate::replica::Replica) hands to its host as [`Job`]s, so that neither the core
//! nor the log waits for it.
//!
//! A file `snapshot-<index>-<term>` next to the log contains the store as a stream, and nothing else. The log records its
//! length and checksum. A file is written under a temporary name, synced and renamed, and only then does the core hear of
//! it. The old file is removed after the log has recorded the new one.
//!
//! If the disk is full, only the snapshot is given up: its file is removed, and the log goes on. A large snapshot from
//! the leader is given up at its first chunk if it will not fit.
//!
//! A file can rot. Its server notices that at a regular [check](Job::Check), or when it sends the file, and writes a new
//! one from its store. A follower that has received damaged bytes drops them, and the leader starts again.

use std::io::{self, BufReader, ErrorKind};
use std::ops::ControlFlow;
use std::sync::Arc;

use raftlab_core::{Chunk, ChunkToSend, Index, Input, LogId, Message, ServerId, Snapshot};

use crate::storage::disk::{Disk, File, Reader, remove_if_present};
use crate::storage::wal::{WriteError, is_reusable, snapshot_index, snapshot_name, verify};
use crate::store::{RestoreError, Store, Summary};

/// Number of bytes after which a snapshot file is synced. The log's syncs wait for the same disk, and would otherwise
/// wait for the whole file.
const SYNC_BYTES: u64 = 2 << 20;

/// Free space at which a large snapshot is given up, so that the log never finds the disk full because of it.
const RESERVE_BYTES: u64 = 16 << 20;

/// crc32c of any bytes that end with their own crc32c, as a snapshot does.
const INTACT_CHECKSUM: u32 = 0x4867_4bc7;

/// Temporary names of the files that are being written.
const TAKING: &str = "taking.tmp";
const RECEIVING: &str = "receiving.tmp";

/// Work on snapshot files. Jobs must be run in order, except that both steps of [`Take`](Job::Take) may run beside the
/// others.
#[derive(Debug)]
pub enum Job {
    /// Write this store to a file.
    Take(Store),
    /// Give the file that was written its name: the second [step](Snapshots::step) of `Take`.
    Publish(LogId, Summary),
    /// Read a part of a file, for a follower.
    Send(ChunkToSend),
    /// Append a part of the leader's snapshot to a file. The last one comes with the present store, with which the new
    /// one shares memory.
    Receive(Chunk, Option<Store>),
    /// Remove the files of snapshots before this index.
    Remove(Index),
    /// Check the file of this snapshot.
    Check(Arc<Snapshot>),
    /// Remove the files that only a busy server needs: an unfinished transfer, and old segments that wait for reuse.
    Tidy,
}

/// Result of a [`Job`].
#[derive(Clone, Debug)]
pub enum Done {
    /// Message to send.
    Message(ServerId, Message),
    /// Input for the replica.
    Input(SnapshotInput),
    /// The job has no result.
    Nothing,
}

/// Result of a [`Job`] that the replica must hear of.
#[derive(Clone, Debug)]
pub enum SnapshotInput {
    /// A snapshot is taken, or a chunk is stored. After the last chunk, the store comes with it.
    Finished(Input, Option<Box<Store>>),
    /// The disk is full: the server's own snapshot is given up, or the one that this chunk belongs to.
    DiskFull(Option<Chunk>),
    /// The snapshot that this chunk completes does not match its checksum, and is given up.
    Damaged(Chunk),
    /// The file of this server's own snapshot up to this entry is damaged, or cannot be read.
    Rotten(LogId),
}

/// Reason why a job failed, and the process must end.
#[derive(Debug, thiserror::Error)]
pub enum JobError {
    /// The disk failed, other than by being full.
    #[error("the disk failed: {0}. Check the disk, and restart the server")]
    Disk(#[from] WriteError),
    /// The leader's snapshot matches its checksum, but does not contain a valid store.
    #[error("the leader has sent a snapshot that this server cannot use: {0}")]
    Invalid(#[from] RestoreError),
}

/// Runner of jobs.
#[derive(Debug)]
pub struct Snapshots<D: Disk> {
    disk: D,
    /// File that the leader's snapshot is written to.
    receiving: Option<Writer<D>>,
    /// crc32c of the chunks in that file.
    received_checksum: u32,
    /// Snapshot whose file was checked since the last transfer began.
    checked: Option<LogId>,
}

/// Snapshot file that is being written.
#[derive(Debug)]
struct Writer<D: Disk> {
    file: D::File,
    length: u64,
    synced: u64,
}

impl<D: Disk> Snapshots<D> {
    /// Returns a runner for the directory of a log.
    pub fn new(disk: D) -> Snapshots<D> {
        Snapshots {
            disk,
            receiving: None,
            received_checksum: 0,
            checked: None,
        }
    }

    /// Runs a job.
    ///
    /// # Errors
    ///
    /// Returns an error if the process must end.
    pub fn run(&mut self, job: Job) -> Result<Done, JobError> {
        match self.step(job)? {
            ControlFlow::Break(done) => Ok(done),
            ControlFlow::Continue(rest) => self.run(rest),
        }
    }

    /// Runs a job up to a point at which other jobs may run. Returns `Break` with the result if the job is finished,
    /// and otherwise `Continue` with a job for the remaining work. A simulator calls this in place of a second thread.
    ///
    /// # Errors
    ///
    /// Returns an error if the process must end.
    pub fn step(&mut self, job: Job) -> Result<ControlFlow<Done, Job>, JobError> {
        // The result if the disk is too full for this server's own snapshot (so there is no received chunk to name).
        // In that case, `unless_full` removes the temporary file `TAKING`, and returns `None`.
        const FULL: Done = Done::Input(SnapshotInput::DiskFull(None));

        let done = match job {
            // A snapshot is taken in two steps. The first writes the file under a temporary name.
            Job::Take(store) => {
                let last = store.applied();
                match self.unless_full(TAKING, write(&self.disk, store))? {
                    Some(summary) => return Ok(ControlFlow::Continue(Job::Publish(last, summary))),
                    None => FULL,
                }
            }
            // The second step renames the file. Only then may the core compact its log.
            Job::Publish(last, Summary { length, checksum }) => {
                let compact = Input::Compact {
                    through: last.index,
                    length,
                    reference: checksum.into(),
                };
                match self.unless_full(TAKING, publish(&self.disk, TAKING, last))? {
                    Some(()) => Done::Input(SnapshotInput::Finished(compact, None)),
                    None => FULL,
                }
            }
            // If the file is damaged ("rotten"), the replica writes a new snapshot from its store.
            Job::Send(chunk) => match self.read_chunk(&chunk) {
                Some(data) => Done::Message(chunk.to, chunk.message(data.into())),
                None => Done::Input(SnapshotInput::Rotten(chunk.snapshot.last)),
            },
            Job::Receive(chunk, present) => self.receive(chunk, present.as_ref())?,
            Job::Remove(index) => {
                self.remove(|name| snapshot_index(name).is_some_and(|other| other < index))?;
                Done::Nothing
            }
            Job::Check(snapshot) => match verify(&self.disk, &snapshot) {
                Ok(()) => Done::Nothing,
                Err(_) => Done::Input(SnapshotInput::Rotten(snapshot.last)),
            },
            // An idle server gives up an unfinished transfer, and frees the old log segments that it kept for reuse.
            Job::Tidy => {
                self.receiving = None;
                self.remove(|name| name == RECEIVING || is_reusable(name))?;
                Done::Nothing
            }
        };
        Ok(ControlFlow::Break(done))
    }

    /// Removes the files with these names.
    fn remove(&self, is_obsolete: impl Fn(&str) -> bool) -> Result<(), WriteError> {
        let names = self
            .disk
            .names()
            .map_err(WriteError::of("listing the directory"))?;
        for name in names.iter().filter(|name| is_obsolete(name)) {
            remove_if_present(&self.disk, name)
                .map_err(WriteError::of(format!("removing {name}")))?;
        }
        Ok(())
    }

    /// Reads a chunk, or returns `None` if the file is damaged. Before the last chunk, checks the whole file: a follower
    /// must not complete a damaged snapshot.
    fn read_chunk(&mut self, chunk: &ChunkToSend) -> Option<Vec<u8>> {
        let ChunkToSend {
            snapshot,
            offset,
            length,
            ..
        } = chunk;
        let name = snapshot_name(snapshot.last);
        let data = self.disk.read_at(&name, *offset, *length).ok()?;

        // An earlier check counts only for the same snapshot, and only until a new transfer begins.
        if *offset == 0 || self.checked != Some(snapshot.last) {
            self.checked = None;
        }

        let is_last = *length > 0 && offset + length == snapshot.length;
        let is_cut_short = data.len() as u64 != *length;
        if is_cut_short || (is_last && self.checked.is_none()) {
            verify(&self.disk, snapshot).ok()?;
            self.checked = Some(snapshot.last);
        }
        Some(data)
    }

    /// Stores a chunk of the leader's snapshot. After the last chunk, it also loads the new store from the file.
    ///
    /// `present` is given only with the last chunk. It is the current store, with which the new store shares memory.
    fn receive(&mut self, chunk: Chunk, present: Option<&Store>) -> Result<Done, JobError> {
        // Ignore the remaining chunks of a snapshot that this server has given up.
        if chunk.offset > 0 && self.receiving.is_none() {
            return Ok(Done::Nothing);
        }

        let checksum_before = if chunk.offset == 0 {
            0
        } else {
            self.received_checksum
        };
        self.received_checksum = crc32c::crc32c_append(checksum_before, &chunk.data);
        if chunk.is_last() && self.received_checksum != INTACT_CHECKSUM {
            self.receiving = None;
            // If this fails, the next attempt or the next start removes it.
            let _ = self.disk.remove(RECEIVING);
            return Ok(Done::Input(SnapshotInput::Damaged(chunk)));
        }

        let appended = self.append(&chunk);
        if self.unless_full(RECEIVING, appended)?.is_none() {
            return Ok(Done::Input(SnapshotInput::DiskFull(Some(chunk))));
        }

        let Some(present) = present else {
            return Ok(Done::Input(SnapshotInput::Finished(chunk.stored(), None)));
        };
        let (store, checksum) = read(&self.disk, chunk.last, present)?;
        let completed = chunk.completed(checksum.into());
        Ok(Done::Input(SnapshotInput::Finished(
            completed,
            Some(store.into()),
        )))
    }

    /// Writes a chunk to the file [`RECEIVING`]. After the last one, syncs the file and gives it its name.
    fn append(&mut self, chunk: &Chunk) -> io::Result<()> {
        let unfinished = self.receiving.take().filter(|_| chunk.offset > 0);
        let mut writer = match unfinished {
            Some(writer) => writer,
            None => Writer::create(&self.disk, RECEIVING)?,
        };

        // Give up a large snapshot at its first chunk if it will not fit.
        let is_large = chunk.offset == 0 && chunk.length >= SYNC_BYTES;
        if is_large && self.disk.free_bytes()?.saturating_sub(RESERVE_BYTES) < chunk.length {
            return Err(ErrorKind::StorageFull.into());
        }

        writer.append(&self.disk, &chunk.data)?;
        if chunk.is_last() {
            writer.file.sync()?;
            return publish(&self.disk, RECEIVING, chunk.last);
        }
        self.receiving = Some(writer);
        Ok(())
    }

    /// Returns the result of writing the file `name`. If the disk is full, removes the file and returns `None`.
    fn unless_full<T>(&self, name: &str, written: io::Result<T>) -> Result<Option<T>, WriteError> {
        match written.map_err(WriteError::of("writing a snapshot")) {
            Err(error) if error.is_full => {
                // If this fails, the next attempt or the next start removes it.
                let _ = self.disk.remove(name);
                Ok(None)
            }
            written => written.map(Some),
        }
    }
}

/// Returns the store that a server starts with: that of its snapshot, or an empty one.
///
/// # Errors
///
/// Returns an error if the file cannot be read.
pub fn load(disk: &impl Disk, snapshot: Option<&Snapshot>) -> Result<Store, RestoreError> {
    let empty = Store::default();
    let Some(snapshot) = snapshot else {
        return Ok(empty);
    };

    let (store, _) = read(disk, snapshot.last, &empty)?;
    Ok(store)
}

/// Reads the snapshot up to `last`, and returns its store and its checksum. The store shares memory with `similar`.
fn read(disk: &impl Disk, last: LogId, similar: &Store) -> Result<(Store, [u8; 4]), RestoreError> {
    let file = BufReader::with_capacity(256 << 10, Reader::new(disk, snapshot_name(last)));
    let (store, checksum) = Store::restore(file, similar)?;
    if store.applied() == last {
        Ok((store, checksum))
    } else {
        Err(RestoreError::Malformed)
    }
}

/// Writes a store to the file [`TAKING`], and syncs it.
fn write<D: Disk>(disk: &D, store: Store) -> io::Result<Summary> {
    let mut writer = Writer::create(disk, TAKING)?;
    let mut summary = Summary::default();
    for piece in store.into_pieces() {
        summary.add(&piece);
        writer.append(disk, &piece)?;
    }
    writer.file.sync()?;
    Ok(summary)
}

/// Makes a synced file the snapshot up to `last`.
fn publish(disk: &impl Disk, name: &str, last: LogId) -> io::Result<()> {
    disk.rename(name, &snapshot_name(last))?;
    // A failed sync of the directory may lose the log's new names too, so it is never just a full disk.
    disk.sync()
        .map_err(|error| io::Error::other(error.to_string()))
}

impl<D: Disk> Writer<D> {
    /// Creates a file, in place of an unfinished one.
    fn create(disk: &D, name: &str) -> io::Result<Writer<D>> {
        remove_if_present(disk, name)?;
        Ok(Writer {
            file: disk.create(name)?,
            length: 0,
            synced: 0,
        })
    }

    fn append(&mut self, disk: &D, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(self.length, bytes)?;
        self.length += bytes.len() as u64;

        if self.length - self.synced >= SYNC_BYTES {
            self.file.sync()?;
            self.synced = self.length;
            if disk.free_bytes()? < RESERVE_BYTES {
                return Err(ErrorKind::StorageFull.into());
            }
        }
        Ok(())
    }
}
