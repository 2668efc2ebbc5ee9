//! Injected disk faults: slow and blocked syncs, and power cuts.
//!
//! A slow disk stays slow when its server restarts. So the fault is stored in a file next to the log. If the log moves
//! to another directory, the fault stays behind, as if the log had moved to another disk.

use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use raftlab_api::chaos::DiskFault;
use raftlab_common::os;

use super::File;
use super::directory::PROFILE;
use crate::faults::chaos::{Fault, FaultCounters};

/// Interval at which a blocked sync checks whether the process is stopping.
const STALL_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Fault of a disk, shared by the threads that write to the disk and the one that injects faults. The
/// default is a disk into which no faults can be injected.
#[derive(Debug, Default)]
pub struct SharedDiskFault {
    /// File that stores the fault; `None` if fault injection is disabled.
    pub(super) path: Option<PathBuf>,
    fault: Mutex<DiskFault>,
    /// Writes since the last sync of a slow or stalled disk. A healthy disk syncs too soon for a power cut to hit.
    unsynced: Mutex<Vec<Overwritten>>,
    /// True after a power cut. It changes only while `unsynced` is locked.
    is_cut: AtomicBool,
    /// True if syncs are disabled, so that a crash of the machine can lose data.
    pub(super) skips_syncs: bool,
    changed: Condvar,
    fired: Arc<FaultCounters>,
    is_stopping: Arc<AtomicBool>,
}

/// Bytes that an unsynced write has replaced.
#[derive(Debug)]
struct Overwritten {
    file: fs::File,
    offset: u64,
    bytes: Vec<u8>,
}

/// File on a disk with injected faults.
#[derive(Debug)]
pub struct ProfiledFile {
    pub(super) file: fs::File,
    pub(super) profile: Arc<SharedDiskFault>,
}

impl SharedDiskFault {
    /// Loads the disk fault stored in the log's directory. If fault injection is disabled, the disk has none.
    ///
    /// # Errors
    ///
    /// Returns an error if the file exists but cannot be read, or is invalid.
    pub fn read(
        directory: &Path,
        is_enabled: bool,
        fired: Arc<FaultCounters>,
        is_stopping: Arc<AtomicBool>,
    ) -> io::Result<SharedDiskFault> {
        let path = is_enabled.then(|| directory.join(PROFILE));
        let fault = match &path {
            Some(path) => load(path)?,
            None => DiskFault::default(),
        };
        Ok(SharedDiskFault {
            path,
            fault: Mutex::new(fault),
            fired,
            is_stopping,
            ..SharedDiskFault::default()
        })
    }

    /// Disables all syncs. This is fast, but a crash of the machine loses acknowledged data.
    #[must_use]
    pub fn without_syncs(self) -> SharedDiskFault {
        SharedDiskFault {
            skips_syncs: true,
            ..self
        }
    }

    /// Sets the fault. It is stored in a file before it takes effect, and so survives a restart.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    pub fn set(&self, fault: DiskFault) -> io::Result<()> {
        if let Some(path) = &self.path {
            store(path, fault)?;
        }

        *self.fault.lock() = fault;
        self.changed.notify_all();
        Ok(())
    }

    /// Returns the current fault.
    pub fn fault(&self) -> DiskFault {
        *self.fault.lock()
    }

    /// Takes back the writes that wait for a slow or stalled sync, and blocks all later writes and syncs.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    pub fn cut_power(&self) -> io::Result<()> {
        let mut unsynced = self.unsynced.lock();
        self.is_cut.store(true, Ordering::Relaxed);

        // Newest first, because writes may overlap.
        for old in unsynced.drain(..).rev() {
            at(&old.file, old.offset)?.write_all(&old.bytes)?;
        }
        Ok(())
    }

    /// Calls `operation` with the unsynced writes. After a power cut, waits for the end of the process instead.
    fn with_power(
        &self,
        operation: impl FnOnce(&mut Vec<Overwritten>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut unsynced = self.unsynced.lock();
        if !self.is_cut.load(Ordering::Relaxed) {
            return operation(&mut unsynced);
        }

        drop(unsynced);
        while !self.is_stopping.load(Ordering::Relaxed) {
            thread::sleep(STALL_POLL_INTERVAL);
        }
        Err(io::Error::other("the power was cut"))
    }

    /// Waits for as long as the current fault delays or blocks a sync.
    pub(super) fn sync(&self) -> io::Result<()> {
        let mut fault = self.fault.lock();
        if fault.stall {
            self.fired.increment(Fault::DiskStall);
        }

        while fault.stall {
            if self.is_stopping.load(Ordering::Relaxed) {
                return Err(io::Error::other(
                    "the disk was blocked until the process ended",
                ));
            }
            self.changed.wait_for(&mut fault, STALL_POLL_INTERVAL);
            // A server that is still starting cannot receive the request that ends the stall. So also check whether the
            // file that stores the fault has changed.
            if let Some(Ok(stored)) = self.path.as_deref().map(load) {
                *fault = stored;
            }
        }

        let delay = fault.delay(random_fraction());
        drop(fault);
        if !delay.is_zero() {
            self.fired.increment(Fault::DiskSlow);
            thread::sleep(delay);
        }
        Ok(())
    }
}

/// Returns a random number from 0 to 1. It has no seed, because a run on a real disk cannot be repeated anyway.
fn random_fraction() -> f64 {
    let bits = RandomState::new().hash_one(());
    f64::from(u32::try_from(bits >> 32).unwrap_or(0)) / f64::from(u32::MAX)
}

/// Stores a fault in its file. A disk without a fault has no file.
fn store(path: &Path, fault: DiskFault) -> io::Result<()> {
    if fault == DiskFault::default() {
        return match fs::remove_file(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        };
    }

    // Write a temporary file and rename it, so that a reader finds the old or the new fault.
    let temporary = path.with_extension("tmp");
    let json = serde_json::to_vec(&fault).map_err(io::Error::other)?;
    fs::write(&temporary, json)?;
    os::rename(&temporary, path)
}

/// Loads the stored fault. Returns the default, no fault, if there is no file.
fn load(path: &Path) -> io::Result<DiskFault> {
    match fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(io::Error::other),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(DiskFault::default()),
        Err(error) => Err(error),
    }
}

impl File for ProfiledFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let is_slow = self.profile.fault() != DiskFault::default();
        self.profile.with_power(|unsynced| {
            // Keep the old bytes, so that a power cut can take this write back.
            if is_slow {
                let mut old = vec![0; bytes.len()];
                let len = at(&self.file, offset)?.read(&mut old)?;
                old.truncate(len);
                unsynced.push(Overwritten {
                    file: self.file.try_clone()?,
                    offset,
                    bytes: old,
                });
            }
            at(&self.file, offset)?.write_all(bytes)
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        self.profile.sync()?;
        self.profile.with_power(|unsynced| {
            unsynced.clear();
            Ok(())
        })?;
        if self.profile.skips_syncs {
            Ok(())
        } else {
            self.file.sync_data()
        }
    }
}

/// Returns the file, ready to be read or written at `offset`.
fn at(mut file: &fs::File, offset: u64) -> io::Result<&fs::File> {
    file.seek(SeekFrom::Start(offset))?;
    Ok(file)
}
