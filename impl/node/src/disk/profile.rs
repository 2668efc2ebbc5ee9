//! Injected disk faults: slow and blocked syncs, and power cuts.
//!
//! A slow disk stays slow when its server restarts. So the fault is stored in a file next to the log. If the log moves
//! to another directory, the fault stays behind, as if the log had moved to another disk.

use std::fs;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use super::directory::PROFILE;
use super::{Directory, Disk, File};
use crate::chaos::{DiskFault, Fault, FaultCounters};

/// Interval at which a blocked sync checks whether the process is stopping.
const STALL_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Fault of a disk, shared by the threads that write to the disk and the one that injects faults.
#[derive(Debug)]
pub struct SharedDiskFault {
    /// File that stores the fault; `None` if fault injection is disabled.
    path: Option<PathBuf>,
    fault: Mutex<DiskFault>,
    /// Writes since the last sync of a slow or stalled disk; `None` after a power cut. A healthy disk syncs too soon for
    /// a power cut to hit.
    unsynced: Mutex<Option<Vec<Overwritten>>>,
    /// False if syncs are disabled, so that a crash of the machine can lose data.
    syncs: bool,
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

/// Directory on a disk with injected faults.
#[derive(Debug)]
pub struct FaultyDirectory {
    directory: Directory,
    profile: Arc<SharedDiskFault>,
}

/// File on a disk with injected faults.
#[derive(Debug)]
pub struct ProfiledFile {
    file: fs::File,
    profile: Arc<SharedDiskFault>,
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
        let fault = path.as_deref().map(load).transpose()?.unwrap_or_default();
        Ok(SharedDiskFault {
            path,
            fault: Mutex::new(fault),
            unsynced: Mutex::new(Some(Vec::new())),
            syncs: true,
            changed: Condvar::new(),
            fired,
            is_stopping,
        })
    }

    /// Disables all syncs. This is fast, but a crash of the machine loses acknowledged data.
    #[must_use]
    pub fn without_syncs(self) -> SharedDiskFault {
        SharedDiskFault { syncs: false, ..self }
    }

    /// Sets the fault. It is stored in a file before it takes effect, and so survives a restart.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    pub fn set(&self, fault: DiskFault) -> io::Result<()> {
        if let Some(path) = &self.path {
            if fault == DiskFault::default() {
                match fs::remove_file(path) {
                    Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                    _ => {}
                }
            } else {
                // Write a temporary file and rename it, so that a reader finds the old or the new fault.
                let temporary = path.with_extension("tmp");
                fs::write(&temporary, serde_json::to_vec(&fault).map_err(io::Error::other)?)?;
                fs::rename(&temporary, path)?;
            }
        }
        *self.fault.lock().unwrap_or_else(PoisonError::into_inner) = fault;
        self.changed.notify_all();
        Ok(())
    }

    /// Returns the current fault.
    pub fn fault(&self) -> DiskFault {
        *self.fault.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes back the writes that wait for a slow or stalled sync, and blocks all later writes and syncs.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    pub fn cut_power(&self) -> io::Result<()> {
        let mut unsynced = self.unsynced.lock().unwrap_or_else(PoisonError::into_inner);
        let mut newest_first = unsynced.take().into_iter().flatten().rev();
        newest_first.try_for_each(|Overwritten { file, offset, bytes }| file.write_all_at(&bytes, offset))
    }

    /// Calls `operation` with the unsynced writes. After a power cut, waits for the end of the process instead.
    fn with_power(&self, operation: impl FnOnce(&mut Vec<Overwritten>) -> io::Result<()>) -> io::Result<()> {
        if let Some(unsynced) = &mut *self.unsynced.lock().unwrap_or_else(PoisonError::into_inner) {
            return operation(unsynced);
        }
        while !self.is_stopping.load(Ordering::Relaxed) {
            thread::sleep(STALL_POLL_INTERVAL);
        }
        Err(io::Error::other("the power was cut"))
    }

    /// Waits for as long as the current fault delays or blocks a sync.
    fn sync(&self) -> io::Result<()> {
        let mut fault = self.fault.lock().unwrap_or_else(PoisonError::into_inner);
        if *fault == DiskFault::default() {
            return Ok(());
        }
        if fault.stall {
            self.fired.increment(Fault::DiskStall);
        }
        while fault.stall {
            if self.is_stopping.load(Ordering::Relaxed) {
                return Err(io::Error::new(
                    ErrorKind::TimedOut,
                    "the disk was blocked until the process ended",
                ));
            }
            fault = self
                .changed
                .wait_timeout(fault, STALL_POLL_INTERVAL)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
            // During startup a server cannot receive the request that ends the fault. So read the file again.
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
    let bits = RandomState::new().build_hasher().finish();
    f64::from(u32::try_from(bits >> 32).unwrap_or(0)) / f64::from(u32::MAX)
}

/// Loads the stored fault. Returns the default, no fault, if there is no file.
fn load(path: &Path) -> io::Result<DiskFault> {
    match fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(io::Error::other),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(DiskFault::default()),
        Err(error) => Err(error),
    }
}

impl FaultyDirectory {
    /// Applies the faults of `profile` to a directory.
    pub fn new(directory: Directory, profile: Arc<SharedDiskFault>) -> FaultyDirectory {
        FaultyDirectory { directory, profile }
    }

    /// Returns whether a sync can take time. It cannot if the directory is in memory and fault injection is disabled.
    pub fn sync_takes_time(&self) -> bool {
        self.profile.path.is_some() || !self.directory.is_in_memory()
    }

    fn file(&self, file: fs::File) -> ProfiledFile {
        ProfiledFile { file, profile: Arc::clone(&self.profile) }
    }
}

impl Disk for FaultyDirectory {
    type File = ProfiledFile;

    fn names(&self) -> io::Result<Vec<String>> {
        self.directory.names()
    }

    fn read(&self, name: &str, len_max: u64) -> io::Result<Vec<u8>> {
        self.directory.read(name, len_max)
    }

    fn create(&self, name: &str) -> io::Result<ProfiledFile> {
        self.directory.create(name).map(|file| self.file(file))
    }

    fn open(&self, name: &str) -> io::Result<ProfiledFile> {
        self.directory.open(name).map(|file| self.file(file))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.directory.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.directory.remove(name)
    }

    fn sync(&self) -> io::Result<()> {
        self.profile.sync()?;
        if self.profile.syncs { self.directory.sync() } else { Ok(()) }
    }
}

impl File for ProfiledFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let is_slow = self.profile.fault() != DiskFault::default();
        self.profile.with_power(|unsynced| {
            if is_slow {
                let mut old = vec![0; bytes.len()];
                let len = self.file.read_at(&mut old, offset)?;
                old.truncate(len);
                unsynced.push(Overwritten { file: self.file.try_clone()?, offset, bytes: old });
            }
            self.file.write_all_at(bytes, offset)
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        self.profile.sync()?;
        self.profile.with_power(|unsynced| {
            unsynced.clear();
            Ok(())
        })?;
        if self.profile.syncs { self.file.sync() } else { Ok(()) }
    }
}
