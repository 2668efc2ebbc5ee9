//! A disk in memory, with a page cache, for crash tests.
//!
//! | event | what remains |
//! |---|---|
//! | the process ends ([`MemoryDisk::process_exit`]) | everything it wrote, synced or not: the next process reads it from the page cache |
//! | the machine crashes ([`MemoryDisk::crash`]) | everything that was synced, and any subset of the other sectors and name changes |
//!
//! When a sync fails, its sectors and name changes stay in the cache, but are marked as clean. So a later sync succeeds
//! without writing them, as on Linux. Only writing them again helps.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use super::{Disk, File, SECTOR_BYTES};

/// Disk in memory. Clones share the same disk.
#[derive(Clone, Debug, Default)]
pub struct MemoryDisk(Arc<Mutex<State>>);

/// File on a [`MemoryDisk`], open for writing.
#[derive(Debug)]
pub struct MemoryFile {
    disk: MemoryDisk,
    file: usize,
}

/// Fault of one disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The process is killed before the operation.
    Killed,
    /// The operation fails without effect. A failed sync also marks its sectors as clean.
    Error,
    /// The disk is full. About half of the bytes are written, up to the end of a sector.
    Full,
}

#[derive(Clone, Debug, Default)]
struct State {
    files: Vec<Contents>,
    names: BTreeMap<String, usize>,
    /// File names as they are on disk, where they survive a crash. The later `changes` may be lost.
    synced_names: BTreeMap<String, usize>,
    changes: Vec<(NameChange, CacheState)>,
    operations: u64,
    /// Injected fault, and the number of the operation that it hits.
    fault: Option<(u64, Fault)>,
    /// True if an injected fault has made an operation of this process fail.
    has_failed: bool,
    /// True if syncs do nothing, but report success.
    skips_syncs: bool,
    /// True if every write finds the disk full.
    is_full: bool,
    /// Number of the operation before which `copy` is made.
    copies_before: u64,
    copy: Option<Box<State>>,
}

/// State of a file creation, rename or removal: whether it has reached the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CacheState {
    /// The change is only in the page cache. The next sync writes it to disk.
    Dirty,
    /// A sync failed. The cache considers the change written, but it is not on disk.
    Lost,
    /// The change is on disk.
    Synced,
}

#[derive(Clone, Debug)]
enum NameChange {
    Create(String, usize),
    Rename(String, String),
    Remove(String),
}

#[derive(Clone, Debug, Default)]
struct Contents {
    /// Bytes in the page cache, which a read returns.
    cached: Vec<u8>,
    /// Bytes on the disk, which survive a crash.
    synced: Vec<u8>,
    /// Sectors that the next sync writes.
    dirty: BTreeSet<usize>,
    /// Sectors of a failed sync. No later sync writes them.
    lost: BTreeSet<usize>,
}

impl MemoryDisk {
    /// Returns a copy of the disk as it is after a crash of the machine. `survives` is called for each unsynced sector
    /// and each unsynced file creation, rename or removal, and returns whether to keep it.
    #[must_use]
    pub fn crash(&self, mut survives: impl FnMut() -> bool) -> MemoryDisk {
        let State {
            files,
            synced_names,
            changes,
            ..
        } = self.0.lock().clone();

        let files = files
            .into_iter()
            .map(|file| file.crash(&mut survives))
            .collect();

        let mut names = synced_names;
        for (change, cached) in changes {
            if cached == CacheState::Synced || survives() {
                change.apply(&mut names);
            }
        }

        let synced_names = names.clone();
        MemoryDisk::of(State {
            files,
            names,
            synced_names,
            ..State::default()
        })
    }

    /// Returns the disk as the next process finds it after this one has ended. The page cache is unchanged, and so is
    /// `self`.
    #[must_use]
    pub fn process_exit(&self) -> MemoryDisk {
        MemoryDisk::of(State {
            operations: 0,
            fault: None,
            has_failed: false,
            skips_syncs: false,
            ..self.0.lock().clone()
        })
    }

    fn of(mut state: State) -> MemoryDisk {
        state.free_unnamed();
        MemoryDisk(Arc::new(Mutex::new(state)))
    }

    /// Injects a fault into a later write, sync or name change. `operations` says which one: 1 is the next.
    pub fn inject_fault(&self, operations: u64, fault: Fault) {
        let mut state = self.0.lock();
        state.fault = Some((state.operations.saturating_add(operations), fault));
    }

    /// Returns whether an injected fault has made an operation of this process fail.
    pub fn has_failed(&self) -> bool {
        self.0.lock().has_failed
    }

    /// Sets whether syncs report success without doing anything.
    ///
    /// What is written in the meantime becomes durable with the next real sync of the same file or directory.
    pub fn skip_syncs(&self, skips: bool) {
        self.0.lock().skips_syncs = skips;
    }

    /// Sets whether every write to a file finds the disk [full](Fault::Full).
    pub fn set_full(&self, is_full: bool) {
        self.0.lock().is_full = is_full;
    }

    /// Runs `work`, and returns its result with a copy of the disk from before its operation with this number, counted
    /// from 1. There is no copy if it has fewer operations.
    pub fn copy_during<T>(
        &self,
        operation: u64,
        work: impl FnOnce() -> T,
    ) -> (T, Option<MemoryDisk>) {
        let before = self.operations() + operation;
        self.0.lock().copies_before = before;

        let result = work();

        let mut state = self.0.lock();
        state.copies_before = 0;
        let copy = state.copy.take().map(|copy| MemoryDisk::of(*copy));
        (result, copy)
    }

    /// Returns the number of writes, syncs and name changes so far.
    pub fn operations(&self) -> u64 {
        self.0.lock().operations
    }

    /// Returns a copy of the disk, completely synced, in which `change` has changed one file.
    #[must_use]
    pub fn with_changed_file(&self, name: &str, change: impl FnOnce(&mut Vec<u8>)) -> MemoryDisk {
        let copy = self.crash(|| true);
        {
            let mut state = copy.0.lock();
            let file = state.names.get(name).copied();
            if let Some(file) = file.and_then(|file| state.files.get_mut(file)) {
                change(&mut file.cached);
                file.synced = file.cached.clone();
            }
        }
        copy
    }

    /// Counts an operation, and returns its fault, if one is due.
    fn operation(&self) -> (MutexGuard<'_, State>, Option<Fault>) {
        let mut state = self.0.lock();
        state.operations += 1;
        let number = state.operations;

        if number == state.copies_before {
            state.copy = Some(Box::new(State {
                copies_before: 0,
                ..state.clone()
            }));
        }

        let fault = match state.fault {
            Some((due, fault)) if due == number => Some(fault),
            Some(_) | None => None,
        };
        state.has_failed |= fault.is_some();
        (state, fault)
    }

    /// Creates, renames or removes a file, unless an injected fault makes this operation fail.
    fn change(&self, change: NameChange) -> io::Result<()> {
        let (mut state, fault) = self.operation();
        fail_on(fault)?;
        change.apply(&mut state.names);
        state.changes.push((change, CacheState::Dirty));
        Ok(())
    }

    fn file(&self, name: &str) -> io::Result<usize> {
        self.0
            .lock()
            .names
            .get(name)
            .copied()
            .ok_or_else(|| io::Error::from(ErrorKind::NotFound))
    }
}

impl State {
    /// Frees the contents of the files that have no name, and cannot get one back in a crash.
    fn free_unnamed(&mut self) {
        let named = self
            .names
            .values()
            .chain(self.synced_names.values())
            .copied();
        let created = self.changes.iter().filter_map(|(change, _)| match change {
            NameChange::Create(_, file) => Some(*file),
            NameChange::Rename(..) | NameChange::Remove(_) => None,
        });
        let used: BTreeSet<usize> = named.chain(created).collect();

        for (index, file) in self.files.iter_mut().enumerate() {
            if !file.cached.is_empty() && !used.contains(&index) {
                *file = Contents::default();
            }
        }
    }
}

impl Fault {
    fn error(self) -> io::Error {
        match self {
            Fault::Killed => io::Error::other("the process was killed"),
            Fault::Error => io::Error::other("injected error"),
            Fault::Full => io::Error::from(ErrorKind::StorageFull),
        }
    }
}

/// Returns the error of an operation that had a fault, or `Ok` if it had none.
fn fail_on(fault: Option<Fault>) -> io::Result<()> {
    match fault {
        Some(fault) => Err(fault.error()),
        None => Ok(()),
    }
}

impl NameChange {
    fn apply(&self, names: &mut BTreeMap<String, usize>) {
        match self {
            NameChange::Create(name, file) => _ = names.insert(name.clone(), *file),
            // `from` may not exist, if a crash has undone its creation.
            NameChange::Rename(from, to) => {
                if let Some(file) = names.remove(from) {
                    names.insert(to.clone(), file);
                }
            }
            NameChange::Remove(name) => _ = names.remove(name),
        }
    }
}

impl Contents {
    fn write(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        self.cached.resize(self.cached.len().max(end), 0);
        self.cached[offset..end].copy_from_slice(bytes);
        for sector in offset / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES) {
            self.dirty.insert(sector);
            self.lost.remove(&sector);
        }
    }

    fn sync(&mut self) {
        for sector in std::mem::take(&mut self.dirty) {
            self.sync_sector(sector);
        }
    }

    fn fail_to_sync(&mut self) {
        self.lost.append(&mut self.dirty);
    }

    fn sync_sector(&mut self, sector: usize) {
        let start = sector * SECTOR_BYTES;
        let end = self.cached.len().min(start + SECTOR_BYTES);
        self.synced.resize(self.synced.len().max(end), 0);
        self.synced[start..end].copy_from_slice(&self.cached[start..end]);
    }

    fn crash(mut self, survives: &mut impl FnMut() -> bool) -> Contents {
        // Every unsynced sector may or may not have reached the disk, whether or not a sync has failed for it.
        self.fail_to_sync();
        for sector in std::mem::take(&mut self.lost) {
            if survives() {
                self.sync_sector(sector);
            }
        }

        Contents {
            cached: self.synced.clone(),
            synced: self.synced,
            ..Contents::default()
        }
    }
}

impl Disk for MemoryDisk {
    type File = MemoryFile;

    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.0.lock().names.keys().cloned().collect())
    }

    fn read_at(&self, name: &str, offset: u64, len_max: u64) -> io::Result<Vec<u8>> {
        let file = self.file(name)?;
        let state = self.0.lock();
        let bytes = &state.files[file].cached;

        let clamp = |position: u64| {
            usize::try_from(position)
                .unwrap_or(usize::MAX)
                .min(bytes.len())
        };
        let start = clamp(offset);
        let end = clamp(offset.saturating_add(len_max));
        Ok(bytes[start..end].to_vec())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }

    fn create(&self, name: &str) -> io::Result<MemoryFile> {
        if self.file(name).is_ok() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        let file = {
            let mut state = self.0.lock();
            state.files.push(Contents::default());
            state.files.len() - 1
        };
        self.change(NameChange::Create(name.to_string(), file))?;
        Ok(MemoryFile {
            disk: self.clone(),
            file,
        })
    }

    fn open(&self, name: &str) -> io::Result<MemoryFile> {
        Ok(MemoryFile {
            disk: self.clone(),
            file: self.file(name)?,
        })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.file(from)?;
        self.change(NameChange::Rename(from.to_string(), to.to_string()))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.file(name)?;
        self.change(NameChange::Remove(name.to_string()))
    }

    fn sync(&self) -> io::Result<()> {
        let (mut state, fault) = self.operation();
        let new_state = match fault {
            Some(Fault::Killed) => return Err(Fault::Killed.error()),
            Some(Fault::Error | Fault::Full) => CacheState::Lost,
            None if state.skips_syncs => return Ok(()),
            None => CacheState::Synced,
        };
        for (_, cached) in &mut state.changes {
            if *cached == CacheState::Dirty {
                *cached = new_state;
            }
        }

        let State {
            changes,
            synced_names,
            ..
        } = &mut *state;
        // Apply the changes only up to the first one that is not on disk. All later changes stay in the list, even
        // synced ones, because `crash` must replay them in order.
        let first_unsynced = changes
            .iter()
            .position(|(_, cached)| *cached != CacheState::Synced);
        for (change, _) in changes.drain(..first_unsynced.unwrap_or(changes.len())) {
            change.apply(synced_names);
        }

        state.free_unnamed();
        fail_on(fault)
    }
}

impl File for MemoryFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let (mut state, fault) = self.disk.operation();
        let fault = fault.or(state.is_full.then_some(Fault::Full));
        let offset = usize::try_from(offset).map_err(io::Error::other)?;

        let written = match fault {
            None => bytes,
            Some(Fault::Killed | Fault::Error) => &[],
            Some(Fault::Full) => {
                let end = (offset + bytes.len() / 2) / SECTOR_BYTES * SECTOR_BYTES;
                &bytes[..end.saturating_sub(offset)]
            }
        };
        state.files[self.file].write(offset, written);
        fail_on(fault)
    }

    fn sync(&mut self) -> io::Result<()> {
        let (mut state, fault) = self.disk.operation();
        let skips = state.skips_syncs;
        let file = &mut state.files[self.file];
        match fault {
            Some(Fault::Killed) => {}
            Some(Fault::Error | Fault::Full) => file.fail_to_sync(),
            None if skips => {}
            None => file.sync(),
        }
        fail_on(fault)
    }
}
