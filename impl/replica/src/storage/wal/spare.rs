//! Spare segment: a file of free space, prepared in the background to become the next segment.
//!
//! Filling a whole segment takes as long as hundreds of syncs, and no write should wait for it. So it is
//! done in small parts between batches ([`Wal::prepare`](super::Wal::prepare)).
//!
//! If possible, a segment that is no longer needed after a snapshot is reused. Then only its used part must be
//! overwritten, and the file system neither frees nor allocates blocks, which would delay the log's syncs. After a crash,
//! a partly overwritten segment may have its old name again. This is harmless, because recovery never reads segments
//! before the last checkpoint.

use std::io;

use super::segment::UNFINISHED;
use super::write_free;
use crate::storage::disk::{Disk, File};

/// Number of bytes written in one call. This takes about as long as a few syncs.
const SLICE_BYTES: u64 = 512 << 10;

/// Spare segment. If it is still unused at the next start, it is removed.
#[derive(Debug)]
pub struct Spare<F> {
    file: F,
    len: u64,
    /// Offset up to which the file has been filled and synced.
    clean: u64,
    /// Offset up to which the file must be filled. Any bytes after it are already free.
    end: u64,
}

impl<F: File> Spare<F> {
    /// Creates a new file. Nothing is written to it yet.
    ///
    /// # Errors
    ///
    /// Returns the disk's error.
    pub fn create<D: Disk<File = F>>(disk: &D, len: u64) -> io::Result<Spare<F>> {
        Ok(Spare {
            file: disk.create(&name())?,
            len,
            clean: 0,
            end: len,
        })
    }

    /// Reuses a segment of `len` bytes that is no longer needed. Only its first `written` bytes are in use.
    ///
    /// # Errors
    ///
    /// Returns the disk's error.
    pub fn recycle<D: Disk<File = F>>(
        disk: &D,
        segment: &str,
        len: u64,
        written: u64,
    ) -> io::Result<Spare<F>> {
        disk.rename(segment, &name())?;
        Ok(Spare {
            file: disk.open(&name())?,
            len,
            clean: 0,
            end: written,
        })
    }

    /// Returns whether the file consists of free space and has this length.
    pub fn is_ready(&self, len: u64) -> bool {
        self.clean == self.end && self.len == len
    }

    /// Overwrites another part with free space. Returns whether there is more to do.
    ///
    /// # Errors
    ///
    /// Returns the disk's error.
    pub fn clean_some(&mut self) -> io::Result<bool> {
        let to = self.end.min(self.clean + SLICE_BYTES);
        if self.clean < to {
            write_free(&mut self.file, self.clean, to)?;
            self.file.sync()?;
            self.clean = to;
        }
        Ok(self.clean < self.end)
    }

    /// Turns the file into the segment with the name `segment`, which begins with `bytes`.
    ///
    /// # Errors
    ///
    /// Returns the disk's error.
    pub fn become_segment<D: Disk<File = F>>(
        mut self,
        disk: &D,
        segment: &str,
        bytes: &[u8],
    ) -> io::Result<F> {
        self.file.write_at(0, bytes)?;
        self.file.sync()?;
        disk.rename(&name(), segment)?;
        disk.sync()?;
        Ok(self.file)
    }
}

/// Returns the file name of the spare segment.
pub fn name() -> String {
    format!("spare{UNFINISHED}")
}
