//! Tells the files that raftlab has written from those of the user, which it must never replace or delete.
//!
//! A directory of results has a list with the name and the checksum of each file that was written into it. So a file that
//! the user has edited is the user's, too. Version 0.7.0 kept no list: its files are recognized by how they begin.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

use raftlab_common::{Failure, text};
use siphasher::sip::SipHasher13;

/// Name of the list.
pub const LIST: &str = ".raftlab-files";

/// File that marks a directory as created and named by raftlab. It contains that name.
pub const MARK: &str = ".raftlab";

/// Name of the report for programs.
pub const REPORT: &str = "report.json";

/// Name of the report for people.
pub const PAGE: &str = "index.html";

/// Schemas of the reports of `check`, without their versions.
const SCHEMAS_OF_CHECK: [&str; 6] = [
    "raftlab-check/",
    "raftlab-steps/",
    "raftlab-weaken/",
    "raftlab-ask/",
    "raftlab-prove/",
    "raftlab-logs/",
];

/// The files that raftlab has written into one directory, as the lines of its list.
#[derive(Debug)]
pub struct Written<'a> {
    dir: &'a Path,
    lines: BTreeSet<String>,
}

impl Written<'_> {
    /// Reads the list of a directory. If raftlab has written there without keeping a list, guesses that list.
    pub fn in_dir(dir: &Path) -> Written<'_> {
        let list = text::read(&dir.join(LIST));
        let lines = list.iter().flat_map(|list| list.lines());
        let mut written = Written {
            dir,
            lines: lines.map(|line| line.trim().to_string()).collect(),
        };

        let has_unlisted_report =
            has_schema(&dir.join(REPORT), &SCHEMAS_OF_CHECK) && !written.has(REPORT);
        if has_unlisted_report || (list.is_err() && dir.join(MARK).exists()) {
            let files = fs::read_dir(dir).into_iter().flatten().flatten();
            for file in files.filter(|file| looks_generated(&file.path())) {
                written
                    .lines
                    .extend(line_of(dir, &file.file_name().to_string_lossy()));
            }
        }
        written
    }

    /// Returns whether there is a file with this name, exactly as raftlab has written it.
    pub fn has(&self, name: &str) -> bool {
        line_of(self.dir, name).is_some_and(|line| self.lines.contains(&line))
    }

    /// Returns whether a file with this name can be written without loss.
    pub fn is_free(&self, name: &str) -> bool {
        !exists(&self.dir.join(name)) || self.has(name)
    }

    /// Creates the list if there is none, and adds the lines that were guessed.
    pub(crate) fn save(&self) -> io::Result<()> {
        let saved = text::read(&self.dir.join(LIST)).unwrap_or_default();
        let guessed = self.lines.iter().filter(|line| !saved.contains(*line));
        append(
            self.dir,
            &guessed.flat_map(|line| [line, "\n"]).collect::<String>(),
        )
    }
}

/// Writes a file into a directory, and adds it to the list.
pub(crate) fn write(dir: &Path, name: &str, text: &str) -> io::Result<()> {
    // The file gets its name last, so that an interruption leaves none that differs from the list.
    append(dir, &(line(name, text.as_bytes()) + "\n"))?;
    let unfinished = dir.join(format!("{LIST}-{}-{name}", std::process::id()));
    fs::write(&unfinished, text)?;
    raftlab_common::os::rename(unfinished, dir.join(name))
}

/// Returns the error for a file that is in the way of one that a command must write.
pub fn in_the_way(path: &Path, remedy: &str) -> Failure {
    Failure::data(format!(
        "{} would be replaced, but this program has not written it as it is: move it, or {remedy}",
        path.display()
    ))
}

/// Returns `stem`, and then `stem-2`, `stem-3` and so on: the names to try until one is free.
pub fn numbered(stem: &str) -> impl Iterator<Item = String> {
    (1..u32::MAX).map(move |number| match number {
        1 => stem.to_string(),
        _ => format!("{stem}-{number}"),
    })
}

/// Returns whether anything has this name, even a link to nothing.
pub fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

/// Returns whether a file is a JSON document whose schema begins with one of these `prefixes`.
pub fn has_schema(path: &Path, prefixes: &[&str]) -> bool {
    let text = text::decode(&fs::read(path).unwrap_or_default());
    let document: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
    let schema = document["schema"].as_str().unwrap_or_default();
    prefixes.iter().any(|prefix| schema.starts_with(prefix))
}

/// Returns whether a file has the form of one that raftlab generates.
pub fn looks_generated(path: &Path) -> bool {
    let contains =
        |part: &str| fs::read(path).is_ok_and(|bytes| text::decode(&bytes).contains(part));
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("json") => name == REPORT && has_schema(path, &["raftlab-"]),
        // The page of an execution, or an overview.
        Some("html") => contains("<body class=\"rv-colors\">") || contains("--expected: #8a5a00;"),
        Some("trace") => contains("\nformat    1\n"),
        Some("smt2") => name == "open.smt2" && contains("|$"),
        Some("scenario") => name.starts_with("seed-"),
        _ => false,
    }
}

fn append(dir: &Path, lines: &str) -> io::Result<()> {
    let mut list = OpenOptions::new()
        .create(true)
        .append(true)
        .open(dir.join(LIST))?;
    list.write_all(lines.as_bytes())
}

/// Returns the line that the list would have for a file. Returns `None` unless it is a plain file.
fn line_of(dir: &Path, name: &str) -> Option<String> {
    let path = dir.join(name);
    path.symlink_metadata().ok().filter(fs::Metadata::is_file)?;
    Some(line(name, &fs::read(path).ok()?))
}

fn line(name: &str, contents: &[u8]) -> String {
    format!("{:016x} {name}", SipHasher13::new().hash(contents))
}
