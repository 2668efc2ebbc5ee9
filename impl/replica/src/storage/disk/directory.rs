//! A directory of the real file system.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raftlab_common::os;

use super::profile::ProfiledFile;
use super::{Disk, SharedDiskFault};

/// Name of the lock file, which does not belong to the log.
pub const LOCK: &str = "lock";

/// Name of the directory that a new ext4 file system has at its root. It does not count as content.
pub const LOST_AND_FOUND: &str = "lost+found";

/// Name of the file that stores the injected disk faults ([`SharedDiskFault`]). It does not
/// belong to the log.
pub const PROFILE: &str = "disk-profile.json";

/// Directory that is locked by this process as long as the value or a clone exists.
#[derive(Clone, Debug)]
pub struct Directory {
    path: PathBuf,
    /// Lock file; `None` if no server has ever used the directory. The operating system releases the lock when the
    /// process ends, even after a crash.
    _lock: Option<Arc<Lock>>,
    profile: Arc<SharedDiskFault>,
}

/// Exclusive lock on a file.
#[derive(Debug)]
struct Lock(fs::File);

impl Directory {
    /// Applies the faults of `profile` to this directory.
    #[must_use]
    pub fn with_faults(self, profile: Arc<SharedDiskFault>) -> Directory {
        Directory { profile, ..self }
    }

    /// Returns the same directory without its injected faults, which stand for the disk under the log.
    #[must_use]
    pub fn without_faults(&self) -> Directory {
        let healthy = SharedDiskFault::default();
        let profile = if self.profile.skips_syncs {
            healthy.without_syncs()
        } else {
            healthy
        };
        self.clone().with_faults(profile.into())
    }

    /// Returns whether a sync can take time. It cannot if the directory is in memory (`tmpfs` or `ramfs`), and fault
    /// injection is disabled.
    pub fn sync_takes_time(&self) -> bool {
        let accepts_faults = self.profile.path.is_some();
        accepts_faults || !os::is_in_memory(&self.path)
    }

    /// Locks the directory, and creates it if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error; [`ErrorKind::WouldBlock`] if another process uses the directory.
    pub fn open(path: impl Into<PathBuf>) -> io::Result<Directory> {
        let path = path.into();
        create_durably(&path)?;

        let lock_path = path.join(LOCK);
        let lock = match os::create_private(&lock_path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => open_existing(&lock_path)?,
            created => created?,
        };
        let lock = Lock::take(lock, &path)?;
        Ok(Directory {
            path,
            _lock: Some(lock.into()),
            profile: Arc::default(),
        })
    }

    /// Locks an existing directory for reading. Creates and changes nothing.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error; [`ErrorKind::WouldBlock`] if another process uses the directory.
    pub fn open_to_read(path: impl Into<PathBuf>) -> io::Result<Directory> {
        let path = path.into();
        fs::read_dir(&path)?;
        let lock = match fs::File::open(path.join(LOCK)) {
            Ok(file) => Some(Lock::take(file, &path)?),
            // No server has ever used this directory.
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        Ok(Directory {
            path,
            _lock: lock.map(Arc::new),
            profile: Arc::default(),
        })
    }

    /// Opens a directory without its lock, to inject a fault into the files of a running server.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    pub fn open_unlocked(path: impl Into<PathBuf>) -> io::Result<Directory> {
        let path = path.into();
        fs::read_dir(&path)?;
        Ok(Directory {
            path,
            _lock: None,
            profile: Arc::default(),
        })
    }

    fn open_file(&self, name: &str, is_new: bool) -> io::Result<ProfiledFile> {
        let path = self.path.join(name);
        let file = if is_new {
            os::create_private(&path)?
        } else {
            open_existing(&path)?
        };
        Ok(ProfiledFile {
            file,
            profile: Arc::clone(&self.profile),
        })
    }
}

fn open_existing(path: &Path) -> io::Result<fs::File> {
    OpenOptions::new().read(true).write(true).open(path)
}

impl Lock {
    /// Locks `file`, the lock file of the directory at `path`.
    fn take(file: fs::File, path: &Path) -> io::Result<Lock> {
        match file.try_lock() {
            Ok(()) => Ok(Lock(file)),
            Err(fs::TryLockError::WouldBlock) => {
                let message = format!("{} is in use by another process", path.display());
                Err(io::Error::new(ErrorKind::WouldBlock, message))
            }
            Err(fs::TryLockError::Error(error)) => Err(error),
        }
    }
}

impl Drop for Lock {
    /// Closing the file is not enough. If another thread is just starting a program, that child process has a copy of
    /// the descriptor, which keeps the lock (flock(2)).
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

/// Creates a private directory and its missing parents, and makes their names durable.
///
/// The parent is synced even if the directory exists: an earlier start may have been killed between creating and
/// syncing it.
///
/// # Errors
///
/// Returns the operating system's error.
pub fn create_durably(path: &Path) -> io::Result<()> {
    let existed = path.try_exists()?;
    if let Some(parent) = std::path::absolute(path)?.parent()
        && !parent.try_exists()?
    {
        create_durably(parent)?;
    }
    os::create_private_dir(path)?;
    match sync_parent(path) {
        // This server may not open the parent to sync it. Accept that if the directory already existed.
        Err(error) if existed && error.kind() == ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    }
}

/// Replaces a file by a private one, atomically and durably: a reader finds the old contents or the new ones, even after a crash.
///
/// # Errors
///
/// Returns the operating system's error.
pub fn replace_file(path: &Path, contents: impl AsRef<[u8]>) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_os_string();
    temporary.push(".tmp");
    os::recreate_private(temporary.as_ref())?.write_all(contents.as_ref())?;
    os::sync(temporary.as_ref())?;
    os::rename(&temporary, path)?;
    sync_parent(path)
}

/// Makes the name of a file or directory durable.
///
/// # Errors
///
/// Returns the operating system's error.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    os::sync(parent.unwrap_or(Path::new(".")))
}

impl Disk for Directory {
    type File = ProfiledFile;

    fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if ![LOCK, PROFILE, LOST_AND_FOUND].contains(&name.as_str()) {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn read_at(&self, name: &str, offset: u64, len_max: u64) -> io::Result<Vec<u8>> {
        let mut file = fs::File::open(self.path.join(name))?;
        let end = file.metadata()?.len();
        let start = offset.min(end);
        let len = len_max.min(end - start);

        let mut bytes = vec![0; usize::try_from(len).map_err(io::Error::other)?];
        file.seek(SeekFrom::Start(start))?;
        file.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        fs4::available_space(&self.path)
    }

    fn create(&self, name: &str) -> io::Result<ProfiledFile> {
        self.open_file(name, true)
    }

    fn open(&self, name: &str) -> io::Result<ProfiledFile> {
        self.open_file(name, false)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        os::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        self.profile.sync()?;
        if self.profile.skips_syncs {
            Ok(())
        } else {
            os::sync(&self.path)
        }
    }
}
