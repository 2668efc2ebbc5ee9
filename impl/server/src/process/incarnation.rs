//! Incarnation number of this server, which grows with each start.
//!
//! Peers refuse datagrams of earlier incarnations, so the number must be on disk before the first datagram leaves. It
//! also follows the clock: a server whose data directory was lost still gets a higher number.

use std::io::{self, ErrorKind};
use std::path::Path;

use raftlab_common::text;
use raftlab_replica::storage::disk::replace_file;

use super::StartError;

/// Name of the file in the data directory that contains the latest incarnation number.
pub const FILE: &str = "incarnation";

/// Returns whether this server has been started before.
pub fn exists(data_dir: &Path) -> bool {
    data_dir.join(FILE).exists()
}

/// Returns the incarnation number of this start, and saves it for the next one.
///
/// # Errors
///
/// Returns an error if the file cannot be read or written.
pub fn next(data_dir: &Path) -> Result<u64, StartError> {
    let path = data_dir.join(FILE);
    let last = read(&path).map_err(StartError::at(&path))?;

    let next = super::shared::unix_micros().max(last.saturating_add(1));
    replace_file(&path, format!("{next}\n")).map_err(StartError::at(&path))?;
    Ok(next)
}

/// Returns the number in the file, or 0 if there is no file.
fn read(path: &Path) -> io::Result<u64> {
    let text = match text::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
        Err(error) => return Err(error),
    };

    let advice = "the file must contain a number. If the machine's clock is right, delete the file";
    text.trim()
        .parse()
        .map_err(|_| io::Error::new(ErrorKind::InvalidData, advice))
}
