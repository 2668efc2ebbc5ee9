//! Journal: a recording of everything that a server's core received and did.
//!
//! A replay gives the same inputs to another core and compares the outcomes. So a journal shows whether a live server
//! behaved as the protocol requires.
//!
//! Each file holds one incarnation of a server, that is, one run of its process: `n1-3.journal` is the third that was
//! recorded of `n1` in this directory. The host passes the [`Recorder`] to its [`Replica`](crate::replica::Replica). After each
//! round of steps it calls [`Journal::flush`], *before* it sends messages and replies or passes a batch to the disk. So
//! even if the process is killed, its journal contains everything that others have seen of it.
//!
//! A journal is not synced. It survives the process, but not a crash of the machine. After the run, [`compress`] makes it
//! smaller; a [`Reader`] reads both forms.
//!
//! # File format
//!
//! | bytes | header field |
//! |---|---|
//! | 8 | `raftjnl` and a line feed |
//! | 4 | format |
//! | 4 | crc32c of the rest of the header |
//! | 16 | cluster |
//! | 8 | server |
//! | 8 | incarnation, from 1 |
//! | 24 | zeros |
//!
//! The records follow without gaps. Their checksums bind each record to its file and its position:
//!
//! | bytes | record field |
//! |---|---|
//! | 4 | length of the payload |
//! | 4 | crc32c of the payload |
//! | 4 | crc32c of the file header, the number of the record from 0 (8 bytes), and the two fields before |
//! | length | payload: one byte for the kind of record, then its contents in postcard |
//!
//! | kind | contents | position |
//! |---|---|---|
//! | 1, begin | real time; configuration of the core; contents of the disk; [outcome](StepDigest) | first record |
//! | 2, step | real time, the core's time, input, [outcome](StepDigest) | one for each step |
//! | 3, output | empty: the host took the output of the driver | between steps |
//! | 4, end | number of steps | last record after a clean stop |
//! | 5, unfinished | real time, the core's time, and the input in which the core panicked | last record |
//!
//! Integers in headers are little-endian. Real time is the machine's monotonic clock in microseconds. All processes of
//! a machine share it, and it is read before the step. An outcome holds the main state of the core after the step, and
//! a crc32c of each part of its effects. It does not hold the effects, because a replay produces them again.

mod read;
mod record;

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::Arc;

use flate2::Compression;
use flate2::write::GzEncoder;
use parking_lot::Mutex;
use raftlab_common::os;
use raftlab_core::{Config, DiskIo, Durable, Effects, Input, Raft, ServerId, Time};

pub use self::read::{ReadError, Reader};
pub use self::record::{CoreConfig, CoreStart, Kind, Record, RecordedInput, StepDigest};
use self::record::{HEAD_BYTES, Head};
use crate::replica::Observer;
use crate::storage::wal::Identity;

/// File extension of journals: recordings of everything that a core received.
pub const SUFFIX: &str = ".journal";

/// File that records the core's inputs during one run of a server process. [`flush`](Journal::flush) writes to it.
#[derive(Debug)]
pub struct Journal {
    file: File,
    incarnation: u64,
    buffer: Arc<Mutex<Buffer>>,
    has_failed: bool,
}

/// Observer that records the inputs of a core. Pass it to
/// [`Replica::recover`](crate::replica::Replica::recover).
#[derive(Debug)]
pub struct Recorder(Arc<Mutex<Buffer>>);

/// Source of real time in microseconds.
type TrueTime = Box<dyn FnMut() -> u64 + Send>;

/// Records that are not in the file yet.
struct Buffer {
    bytes: Vec<u8>,
    /// Offset in `bytes` of a record that is not complete yet, for example because the core has not returned from its
    /// step.
    open_record: Option<usize>,
    scratch: Vec<u8>,
    seed: u32,
    records: u64,
    steps: u64,
    true_time: TrueTime,
}

/// Returns the file name of the journal for this incarnation of `server`, such as `n1-3.journal`.
pub fn name(server: ServerId, incarnation: u64) -> String {
    format!("{server}-{incarnation}{SUFFIX}")
}

/// Parses the file name of a journal into the server and the number of its incarnation.
pub fn named(name: &str) -> Option<(ServerId, u64)> {
    let (server, incarnation) = name
        .strip_suffix(SUFFIX)?
        .strip_prefix('n')?
        .split_once('-')?;
    let server = ServerId(server.parse().ok()?);
    let incarnation = incarnation.parse().ok()?;

    // Other spellings of the numbers, such as `n01`, are not names of journals.
    let is_canonical = self::name(server, incarnation) == name;
    is_canonical.then_some((server, incarnation))
}

/// Compresses a finished journal with gzip. The file keeps its name.
///
/// # Errors
///
/// Returns the operating system's error. The journal has not changed then.
pub fn compress(path: &Path) -> io::Result<()> {
    let mut journal = File::open(path)?;
    // Leave 4 GiB or more uncompressed: the reader needs the original length, which gzip stores in 32 bits.
    if journal.metadata()?.len() > u64::from(u32::MAX) {
        return Ok(());
    }

    let compressed = path.with_extension("gz");
    let mut encoder = GzEncoder::new(File::create(&compressed)?, Compression::fast());
    io::copy(&mut journal, &mut encoder)?;
    encoder.finish()?;

    // Not every system replaces a file that is open.
    drop(journal);
    os::rename(compressed, path)
}

impl Journal {
    /// Creates the journal of the server's next incarnation. Creates the directory if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    #[cfg(not(target_family = "wasm"))]
    pub fn create(dir: &Path, identity: Identity) -> io::Result<(Journal, Recorder)> {
        os::create_private_dir(dir)?;
        Journal::create_with_clock(dir, identity, os::monotonic_micros)
    }

    /// Creates a journal with another source of real time, in microseconds. The time must never decrease, and it must
    /// be the same for all servers whose journals are compared.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    pub fn create_with_clock(
        dir: &Path,
        identity: Identity,
        true_time: impl FnMut() -> u64 + Send + 'static,
    ) -> io::Result<(Journal, Recorder)> {
        fs::create_dir_all(dir)?;
        let incarnation = next_incarnation(dir, identity.server)?;
        let path = dir.join(name(identity.server, incarnation));
        let mut file = OpenOptions::new()
            .append(true)
            .create_new(true)
            .open(path)?;

        let head = Head {
            identity,
            incarnation,
        };
        file.write_all(&head.encode())?;

        let buffer = Buffer {
            bytes: Vec::new(),
            open_record: None,
            scratch: Vec::new(),
            seed: head.seed(),
            records: 0,
            steps: 0,
            true_time: Box::new(true_time),
        };
        let buffer = Arc::new(Mutex::new(buffer));
        let recorder = Recorder(Arc::clone(&buffer));
        let journal = Journal {
            file,
            incarnation,
            buffer,
            has_failed: false,
        };
        Ok((journal, recorder))
    }

    /// Returns the number of the incarnation that this journal records. It is 1 for the first recorded incarnation of a
    /// server.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Writes all new records to the file, in one system call.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error. After that, every call fails, because the file may end with a partial
    /// record.
    pub fn flush(&mut self) -> io::Result<()> {
        let mut buffer = self.buffer.lock();
        if self.has_failed {
            return Err(io::Error::other("an earlier write to the journal failed"));
        }
        if buffer.bytes.is_empty() {
            return Ok(());
        }

        let written = self.file.write_all(&buffer.bytes);
        self.has_failed = written.is_err();
        buffer.bytes.clear();
        written
    }

    /// Writes the end record and closes the journal. Call it when the process stops.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    pub fn close(mut self) -> io::Result<()> {
        {
            let mut buffer = self.buffer.lock();
            let steps = buffer.steps;
            buffer.begin(Kind::End);
            buffer.put(&steps);
            buffer.seal();
        }
        self.flush()
    }
}

impl Drop for Journal {
    /// Writes the remaining records. If the core panicked, the last one is the input that caused it.
    fn drop(&mut self) {
        self.buffer.lock().seal_unfinished();
        // A destructor cannot report errors.
        let _ = self.flush();
    }
}

impl Observer for Recorder {
    fn before_recovery(&mut self, config: &Config, disk_io: DiskIo, durable: &Durable) {
        let mut buffer = self.0.lock();
        let real = (buffer.true_time)();
        buffer.begin(Kind::Begin);
        buffer.put(&(real, CoreConfig::of(config, disk_io), durable));
    }

    fn before_step(&mut self, now: Time, input: &Input) {
        let mut buffer = self.0.lock();
        let real = (buffer.true_time)();
        buffer.begin(Kind::Step);
        buffer.put(&(real, now, input));
        buffer.steps += 1;
    }

    fn after_step(&mut self, raft: &Raft, effects: &Effects) {
        let mut buffer = self.0.lock();
        let outcome = StepDigest::of(raft, effects, &mut buffer.scratch);
        buffer.put(&outcome);
        buffer.seal();
    }

    fn output_taken(&mut self) {
        let mut buffer = self.0.lock();
        buffer.begin(Kind::Output);
        buffer.seal();
    }
}

impl Buffer {
    /// Begins a record, with room for its header.
    fn begin(&mut self, kind: Kind) {
        let start = self.bytes.len();
        self.open_record = Some(start);
        self.bytes.resize(start + HEAD_BYTES, 0);
        self.bytes.push(kind as u8);
    }

    fn put(&mut self, value: &impl serde::Serialize) {
        record::put(&mut self.bytes, value);
    }

    /// Completes the open record by filling in its header.
    fn seal(&mut self) {
        if let Some(start) = self.open_record.take() {
            record::seal(&mut self.bytes[start..], self.seed, self.records);
            self.records += 1;
        }
    }

    /// Closes the record of a step in which the core panicked, if there is one, and marks it as unfinished.
    fn seal_unfinished(&mut self) {
        let Some(start) = self.open_record else {
            return;
        };

        let kind = &mut self.bytes[start + HEAD_BYTES];
        if *kind == Kind::Step as u8 {
            *kind = Kind::Unfinished as u8;
            self.seal();
        } else {
            self.bytes.truncate(start);
            self.open_record = None;
        }
    }
}

impl fmt::Debug for Buffer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} records, {} bytes not written yet",
            self.records,
            self.bytes.len()
        )
    }
}

/// Returns the number for the next incarnation of `server`: one more than that of its last journal in `dir`.
fn next_incarnation(dir: &Path, server: ServerId) -> io::Result<u64> {
    let mut last = 0;
    for entry in fs::read_dir(dir)? {
        if let Some((owner, incarnation)) = entry?.file_name().to_str().and_then(named)
            && owner == server
        {
            last = last.max(incarnation);
        }
    }
    Ok(last + 1)
}
