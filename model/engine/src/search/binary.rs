//! Files that consist of values in postcard, each with its length before it and a checksum after it.
//!
//! A checksum covers everything since the start of the file, and is verified before its value is decoded. A damaged
//! number could otherwise be a length that exhausts the memory, or an index out of bounds.

use std::fs::File;
use std::hash::Hasher;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use siphasher::sip::SipHasher13;

/// Number of items of a long list that are encoded as one value, to limit the memory for that.
const BATCH: usize = 1 << 16;

/// Writer for a file of values.
pub(crate) struct Writer {
    file: BufWriter<File>,
    checksum: SipHasher13,
}

/// Reader for a file that a [`Writer`] wrote. The values must be read with the types that they were written with.
pub(crate) struct Reader {
    file: BufReader<File>,
    checksum: SipHasher13,
}

impl Writer {
    pub fn create(path: &Path) -> io::Result<Writer> {
        Ok(Writer {
            file: BufWriter::new(File::create(path)?),
            checksum: SipHasher13::new(),
        })
    }

    pub fn put(&mut self, value: &impl Serialize) -> io::Result<()> {
        let bytes = postcard::to_vec(value).map_err(io::Error::other)?;
        self.checksum.write(&bytes);
        self.file.write_all(&(bytes.len() as u64).to_le_bytes())?;
        self.file.write_all(&bytes)?;
        self.file.write_all(&self.checksum.finish().to_le_bytes())
    }

    /// Writes a list of any length, in batches. The last batch is not full.
    pub fn put_all<T: Serialize>(&mut self, mut items: impl Iterator<Item = T>) -> io::Result<()> {
        loop {
            let batch: Vec<T> = items.by_ref().take(BATCH).collect();
            self.put(&batch)?;
            if batch.len() < BATCH {
                return Ok(());
            }
        }
    }

    /// Waits until everything is on disk.
    pub fn finish(self) -> io::Result<()> {
        self.file.into_inner()?.sync_all()
    }
}

impl Reader {
    pub fn open(path: &Path) -> io::Result<Reader> {
        Ok(Reader {
            file: BufReader::new(File::open(path)?),
            checksum: SipHasher13::new(),
        })
    }

    pub fn get<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let length = self.number()?;
        let mut bytes = Vec::new();
        self.file.by_ref().take(length).read_to_end(&mut bytes)?;

        self.checksum.write(&bytes);
        if self.number()? != self.checksum.finish() {
            return Err(damaged());
        }
        postcard::from_bytes(&bytes)
            .map_err(|_| io::Error::other("not a checkpoint, or written by another version"))
    }

    /// Reads a list that [`Writer::put_all`] wrote, and calls `each` for each item.
    pub(crate) fn get_all<T: DeserializeOwned>(
        &mut self,
        mut each: impl FnMut(T) -> io::Result<()>,
    ) -> io::Result<()> {
        loop {
            let batch: Vec<T> = self.get()?;
            let is_last = batch.len() < BATCH;
            for item in batch {
                each(item)?;
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Reads a list like `get_all`, for items that cannot be wrong.
    pub(crate) fn get_each<T: DeserializeOwned>(
        &mut self,
        mut each: impl FnMut(T),
    ) -> io::Result<()> {
        self.get_all(|item| {
            each(item);
            Ok(())
        })
    }

    /// Returns an error if the file contains more than was read.
    pub fn finish(mut self) -> io::Result<()> {
        if self.file.fill_buf()?.is_empty() {
            Ok(())
        } else {
            Err(damaged())
        }
    }

    fn number(&mut self) -> io::Result<u64> {
        let mut bytes = [0; 8];
        match self.file.read_exact(&mut bytes) {
            Ok(()) => Ok(u64::from_le_bytes(bytes)),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(damaged()),
            Err(error) => Err(error),
        }
    }
}

fn damaged() -> io::Error {
    io::Error::other("the checksum is wrong: the file is damaged")
}
