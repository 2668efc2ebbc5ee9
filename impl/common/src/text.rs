//! Text files, as people and their editors save them.

use std::io::{self, ErrorKind};
use std::path::Path;

use crate::Failure;

/// Turns the bytes of a file into text whose lines end with `\n`. The encoding is UTF-8, unless a byte order mark says
/// UTF-16. Invalid bytes become replacement characters.
pub fn decode(bytes: &[u8]) -> String {
    let (text, ..) = encoding_rs::UTF_8.decode(bytes);
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Reads a text file.
///
/// # Errors
///
/// Returns the operating system's error, or [`ErrorKind::InvalidData`] with the first line that is no text.
pub fn read(path: &Path) -> io::Result<String> {
    let text = decode(&std::fs::read(path)?);
    let is_no_text = |line: &str| line.contains(['\0', char::REPLACEMENT_CHARACTER]);
    match text.lines().position(is_no_text) {
        None => Ok(text),
        Some(index) => Err(io::Error::new(
            ErrorKind::InvalidData,
            format!(
                "line {}: this is no text in UTF-8, or in UTF-16 with a byte order mark: save the file as UTF-8",
                index + 1
            ),
        )),
    }
}

/// Reads a text file that a user has named.
///
/// # Errors
///
/// As for [`read`], but the message names the file, and the exit code says whether its contents are to blame.
pub fn read_input(path: &Path) -> Result<String, Failure> {
    read(path).map_err(|error| match error.kind() {
        ErrorKind::InvalidData => Failure::data(format!("{}: {error}", path.display())),
        _ => Failure::at(path, &error),
    })
}
