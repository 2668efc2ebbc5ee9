//! Reader for journals.

use std::fmt::Debug;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::io::{Seek, SeekFrom};
use std::path::Path;

use flate2::read::GzDecoder;
use raftlab_core::ServerId;

use super::record::{self, FILE_HEAD_BYTES, FORMAT, HEAD_BYTES, Head, Kind, MAGIC, Record};
use crate::storage::wal::Identity;

/// Reason why a journal cannot be read, or not to its end.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The operating system reported an error.
    #[error("{file}: {error}")]
    Io {
        /// Name of the file.
        file: String,
        /// Error of the operating system.
        error: io::Error,
    },
    /// The file is empty.
    #[error("{0} is empty: nothing was recorded")]
    Empty(String),
    /// The file was changed after it was written.
    #[error("{file} is damaged at byte {offset}, in record {record}: {what}")]
    Damaged {
        /// Name of the file.
        file: String,
        /// Offset in the file, in bytes.
        offset: u64,
        /// Number of the record, from 0. Also 0 for the file header.
        record: u64,
        /// Description of the damage.
        what: &'static str,
    },
    /// The file ends in the middle of a record.
    #[error("{file} is truncated: record {record} at byte {offset} is incomplete")]
    Cut {
        /// Name of the file.
        file: String,
        /// Offset of the incomplete record.
        offset: u64,
        /// Number of the incomplete record.
        record: u64,
    },
    /// Another version of the program wrote the file.
    #[error(
        "{file} has format {found}, but this program reads format {known}: use the version that recorded it"
    )]
    OtherFormat {
        /// Name of the file.
        file: String,
        /// Format of the file.
        found: u32,
        /// The format that this program reads.
        known: u32,
    },
}

/// Reader that returns the records of a journal one by one.
#[derive(Debug)]
pub struct Reader {
    file: String,
    bytes: BufReader<Box<dyn Contents>>,
    head: Head,
    /// Length of the journal, before compression.
    len: u64,
    /// Offset of the next record.
    offset: u64,
    /// Number of the next record, from 0.
    record: u64,
    has_ended: bool,
    payload: Vec<u8>,
}

/// First bytes of a compressed journal.
const GZIP: [u8; 2] = [0x1f, 0x8b];

/// Length of an empty file in gzip.
const GZIP_BYTES_MIN: u64 = 20;

/// Source of the bytes of a journal: its file, or a decompressor.
trait Contents: Read + Debug + Send {}

impl<T: Read + Debug + Send> Contents for T {}

/// Opens a file. Returns its contents, and their length.
fn open_contents(path: &Path) -> io::Result<(Box<dyn Contents>, u64)> {
    let mut file = File::open(path)?;
    let len = file.metadata()?.len();

    let mut magic = [0; 2];
    let mut original_len = [0; 4];
    if len >= GZIP_BYTES_MIN {
        file.read_exact(&mut magic)?;
        // The last four bytes of a compressed file are the original length.
        file.seek(SeekFrom::Start(len - 4))?;
        file.read_exact(&mut original_len)?;
        file.rewind()?;
    }

    if magic == GZIP {
        let original_len = u32::from_le_bytes(original_len);
        Ok((Box::new(GzDecoder::new(file)), original_len.into()))
    } else {
        Ok((Box::new(file), len))
    }
}

impl Reader {
    /// Opens a journal and reads its header.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is not a journal, or if its header is damaged.
    pub fn open(path: &Path) -> Result<Reader, ReadError> {
        const BUFFER_BYTES: usize = 64 << 10;

        let file = path
            .file_name()
            .unwrap_or(path.as_os_str())
            .to_string_lossy()
            .into_owned();
        let io_error = |error| ReadError::Io {
            file: file.clone(),
            error,
        };

        let (contents, len) = open_contents(path).map_err(io_error)?;
        if len == 0 {
            return Err(ReadError::Empty(file));
        }
        if len < FILE_HEAD_BYTES as u64 {
            return Err(ReadError::Cut {
                file,
                offset: 0,
                record: 0,
            });
        }

        let mut bytes = BufReader::with_capacity(BUFFER_BYTES, contents);
        let mut head = [0; FILE_HEAD_BYTES];
        bytes.read_exact(&mut head).map_err(io_error)?;
        let head = decode_head(&file, &head)?;

        Ok(Reader {
            file,
            bytes,
            head,
            len,
            offset: FILE_HEAD_BYTES as u64,
            record: 0,
            has_ended: false,
            payload: Vec::new(),
        })
    }

    /// Makes the records readable that a running server has appended since its file at `path` was opened. This also
    /// recovers from [`ReadError::Cut`].
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be opened.
    pub fn resume(&mut self, path: &Path) -> Result<(), ReadError> {
        let reopen = || {
            let mut file = File::open(path)?;
            file.seek(SeekFrom::Start(self.offset))?;
            Ok((file.metadata()?.len(), file))
        };
        let (len, file) = reopen().map_err(|error| self.io(error))?;
        self.len = len.max(self.offset);
        self.bytes = BufReader::new(Box::new(file));
        Ok(())
    }

    /// Returns the name of the file.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// Returns the cluster and server that the journal belongs to.
    pub fn identity(&self) -> Identity {
        self.head.identity
    }

    /// Returns the number of the incarnation that the journal records.
    pub fn incarnation(&self) -> u64 {
        self.head.incarnation
    }

    /// Returns the next record, or `None` at the end of the file.
    ///
    /// # Errors
    ///
    /// Returns an error if the next record is damaged or incomplete.
    pub fn next_record(&mut self) -> Result<Option<Record>, ReadError> {
        let Some(len) = self.read_payload()? else {
            return Ok(None);
        };
        if self.has_ended {
            return Err(self.damaged("it follows the end record"));
        }

        let record = self.payload.get(..len).and_then(record::decode);
        let record =
            record.ok_or_else(|| self.damaged("this version of the program cannot decode it"))?;
        self.advance(len);
        self.has_ended = matches!(record, Record::End { .. });
        Ok(Some(record))
    }

    /// Skips the next record and returns its kind, or `None` at the end of the file. Checks its bytes, but does not
    /// decode them.
    ///
    /// # Errors
    ///
    /// Returns an error if the next record is damaged or incomplete.
    pub fn skip_record(&mut self) -> Result<Option<Kind>, ReadError> {
        let Some(len) = self.read_payload()? else {
            return Ok(None);
        };
        let kind = self.payload.first().and_then(|kind| Kind::from_repr(*kind));
        let kind = kind.ok_or_else(|| self.damaged("its kind is unknown"))?;
        self.advance(len);
        Ok(Some(kind))
    }

    /// Reads the next record into `self.payload`, checks it, and returns its length, or `None` at the end of the file.
    fn read_payload(&mut self) -> Result<Option<usize>, ReadError> {
        let remaining = self.len - self.offset;
        if remaining == 0 {
            return Ok(None);
        }

        // Check the header first: a damaged length must not look like a truncated file.
        if remaining < HEAD_BYTES as u64 {
            return Err(self.cut());
        }
        let mut head = [0; HEAD_BYTES];
        self.bytes
            .read_exact(&mut head)
            .map_err(|error| self.io(error))?;
        let len = u32::from_le_bytes(head[..4].try_into().unwrap_or_default());
        let checksum = u32::from_le_bytes(head[4..8].try_into().unwrap_or_default());
        // Encoding the header again gives the same bytes only if it is intact, and belongs at this place in this file.
        if head != record::head(self.head.seed(), self.record, len, checksum) {
            return Err(
                self.damaged("its header does not match its checksum, its position or its file")
            );
        }

        if remaining - (HEAD_BYTES as u64) < u64::from(len) {
            return Err(self.cut());
        }
        self.payload.resize(len as usize, 0);
        self.bytes
            .read_exact(&mut self.payload)
            .map_err(|error| self.io(error))?;
        if crc32c::crc32c(&self.payload) != checksum {
            return Err(self.damaged("it does not match its checksum"));
        }
        Ok(Some(len as usize))
    }

    /// Moves on to the next record, after one whose payload has `len` bytes.
    fn advance(&mut self, len: usize) {
        self.offset += (HEAD_BYTES + len) as u64;
        self.record += 1;
    }

    fn io(&self, error: io::Error) -> ReadError {
        ReadError::Io {
            file: self.file.clone(),
            error,
        }
    }

    fn cut(&self) -> ReadError {
        ReadError::Cut {
            file: self.file.clone(),
            offset: self.offset,
            record: self.record,
        }
    }

    fn damaged(&self, what: &'static str) -> ReadError {
        ReadError::Damaged {
            file: self.file.clone(),
            offset: self.offset,
            record: self.record,
            what,
        }
    }
}

/// Decodes and checks the header of a journal. `file` is the name for error messages.
fn decode_head(file: &str, bytes: &[u8; FILE_HEAD_BYTES]) -> Result<Head, ReadError> {
    let damaged = |what| ReadError::Damaged {
        file: file.to_string(),
        offset: 0,
        record: 0,
        what,
    };

    if &bytes[..8] != MAGIC {
        return Err(damaged("it is not a journal"));
    }
    let found = u32::from_le_bytes(bytes[8..12].try_into().unwrap_or_default());
    if found != FORMAT {
        return Err(ReadError::OtherFormat {
            file: file.to_string(),
            found,
            known: FORMAT,
        });
    }

    // From offset 16 on, the header has the cluster (two words), the server and the incarnation.
    let word = |offset: usize| {
        u64::from_le_bytes(bytes[offset..offset + 8].try_into().unwrap_or_default())
    };
    let cluster = u128::from(word(16)) | u128::from(word(24)) << 64;
    let head = Head {
        identity: Identity {
            cluster,
            server: ServerId(word(32)),
        },
        incarnation: word(40),
    };

    // Encoding the decoded header must give the same bytes. This also checks the checksum and the zeros.
    if head.encode() == *bytes {
        Ok(head)
    } else {
        Err(damaged("its header does not match its checksum"))
    }
}
