//! The part of a file system that the log needs.
//!
//! A process runs on a real [`Directory`], a test or simulator on a [`MemoryDisk`]. The log code is the same.
//!
//! The guarantees are the weakest that file systems give. After a crash, each 512-byte sector that was written but not
//! synced holds either its old or its new bytes. Creating, renaming or removing a file may be undone, until
//! [`Disk::sync`] has returned.

#[cfg(not(target_family = "wasm"))]
mod directory;
mod memory;
#[cfg(not(target_family = "wasm"))]
mod profile;

use std::io;

#[cfg(not(target_family = "wasm"))]
pub use directory::{
    Directory, LOCK, LOST_AND_FOUND, PROFILE, create_durably, replace_file, sync_parent,
};
pub use memory::{Fault, MemoryDisk};
#[cfg(not(target_family = "wasm"))]
pub use profile::SharedDiskFault;

/// Number of bytes that the disk writes atomically.
pub(crate) const SECTOR_BYTES: usize = 512;

/// Flat directory that belongs to one process.
pub trait Disk {
    /// File that is open for writing.
    type File: File + std::fmt::Debug;

    /// Returns all file names in ascending order.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    fn names(&self) -> io::Result<Vec<String>>;

    /// Reads a file from `offset` on, up to `len_max` bytes.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error; [`io::ErrorKind::NotFound`] if the file does not exist.
    fn read_at(&self, name: &str, offset: u64, len_max: u64) -> io::Result<Vec<u8>>;

    /// Reads a file from its beginning, up to `len_max` bytes.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error; [`io::ErrorKind::NotFound`] if the file does not exist.
    fn read(&self, name: &str, len_max: u64) -> io::Result<Vec<u8>> {
        self.read_at(name, 0, len_max)
    }

    /// Returns the number of bytes that can still be written.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    fn free_bytes(&self) -> io::Result<u64>;

    /// Creates a file.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error; [`io::ErrorKind::AlreadyExists`] if the file exists.
    fn create(&self, name: &str) -> io::Result<Self::File>;

    /// Opens an existing file for writing.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    fn open(&self, name: &str) -> io::Result<Self::File>;

    /// Renames a file, and replaces the file that has the new name.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Syncs the directory: when this returns, all earlier file creations, renames and removals survive a crash.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error. Then it is unknown which changes survive.
    fn sync(&self) -> io::Result<()>;
}

/// File that is open for writing.
pub trait File {
    /// Writes all of `bytes` at `offset`.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error; [`io::ErrorKind::StorageFull`] if the disk is full. Some of the bytes may
    /// have been written.
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes all written bytes durable: when this returns, they survive a crash.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error. Then it is unknown which bytes survive. If a second sync succeeds, the
    /// bytes that the first one lost are still lost.
    fn sync(&mut self) -> io::Result<()>;
}

/// File that is read from its beginning to its end.
#[derive(Debug)]
pub struct Reader<'a, D> {
    disk: &'a D,
    name: String,
    offset: u64,
}

impl<'a, D> Reader<'a, D> {
    /// Returns a reader for the file `name`. If that does not exist, the first read fails.
    pub fn new(disk: &'a D, name: String) -> Reader<'a, D> {
        Reader {
            disk,
            name,
            offset: 0,
        }
    }
}

impl<D: Disk> io::Read for Reader<'_, D> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self
            .disk
            .read_at(&self.name, self.offset, buffer.len() as u64)?;
        buffer[..bytes.len()].copy_from_slice(&bytes);
        self.offset += bytes.len() as u64;
        Ok(bytes.len())
    }
}

/// Removes a file, unless it is gone already.
pub(crate) fn remove_if_present(disk: &impl Disk, name: &str) -> io::Result<()> {
    match disk.remove(name) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
