//! Tells the files that raftlab has written from those of the user, which it must never replace or delete.
//!
//! A directory of results has a list with the name and the checksum of each file that was written into it. Only that list
//! decides, for each file on its own. So a file that was edited is the user's, and so is one that is not listed, whatever
//! it looks like.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::hash::Hasher;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};

use raftlab_common::{Failure, os, text};
use siphasher::sip::SipHasher13;

/// Name of the list.
pub const LIST: &str = ".raftlab-files";

/// File that marks a directory as created and named by raftlab. It contains that name.
pub const MARK: &str = ".raftlab";

/// Name of the report for programs.
pub const REPORT: &str = "report.json";

/// Name of the report for people.
pub const PAGE: &str = "index.html";

/// The files that raftlab has written into one directory, as the lines of its list.
#[derive(Debug)]
pub struct Written<'a> {
    dir: &'a Path,
    lines: BTreeSet<String>,
}

impl Written<'_> {
    /// Reads the list of a directory. A directory without one has only files of the user.
    pub fn in_dir(dir: &Path) -> Written<'_> {
        let list = text::read(&dir.join(LIST)).unwrap_or_default();
        Written {
            dir,
            lines: list.lines().map(|line| line.trim().to_string()).collect(),
        }
    }

    /// Returns whether there is a file with this name, exactly as raftlab has written it.
    pub fn has(&self, name: &str) -> bool {
        line_of(self.dir, name).is_some_and(|line| self.lines.contains(&line))
    }

    /// Returns whether a file with this name can be written without loss.
    pub fn is_free(&self, name: &str) -> bool {
        !exists(&self.dir.join(name)) || self.has(name)
    }

    /// Fails if a file of the user has this name.
    ///
    /// # Errors
    ///
    /// The message names that file.
    pub fn check_free(&self, name: &str) -> Result<(), Failure> {
        if self.is_free(name) {
            return Ok(());
        }
        Err(Failure::data(format!(
            "{} would be replaced, but it {}: move it, or choose another --dir",
            self.dir.join(name).display(),
            self.why_kept(name)
        )))
    }

    /// Says why a file counts as the user's, in the words that follow its name.
    pub fn why_kept(&self, name: &str) -> &'static str {
        let mut listed = self.lines.iter().filter_map(|line| line.split_once(' '));
        if listed.any(|(_, listed)| listed == name) {
            "was edited"
        } else {
            "may be yours"
        }
    }

    /// Returns the path of a file of the user at any depth of the directory, and [why it is one](Written::why_kept).
    pub fn users_file(&self) -> Option<(PathBuf, &'static str)> {
        for name in contents(self.dir) {
            if name == LIST || name == MARK {
                continue;
            }
            let path = self.dir.join(&name);
            if !self.has(&name) {
                return Some((path, self.why_kept(&name)));
            }
            if path.is_dir()
                && let Some(found) = Written::in_dir(&path).users_file()
            {
                return Some(found);
            }
        }
        None
    }
}

/// Writes a file into a directory, and adds it to the list. Returns its path.
///
/// # Errors
///
/// Fails if a file of the user has this name, or if the file cannot be written.
pub fn write(dir: &Path, name: &str, text: &str) -> Result<PathBuf, Failure> {
    Written::in_dir(dir).check_free(name)?;

    // The file gets its name last, so that an interruption leaves none that differs from the list.
    let path = dir.join(name);
    let unfinished = dir.join(format!("{LIST}-{}-{name}", std::process::id()));
    let written = line(name, text.as_bytes())
        .and_then(|line| append(dir, &[line]))
        .and_then(|()| fs::write(&unfinished, text))
        .and_then(|()| os::rename(&unfinished, &path));
    if let Err(error) = written {
        let _ = fs::remove_file(unfinished);
        return Err(Failure::at(&path, &error));
    }
    Ok(path)
}

/// Writes files whose names differ only in their extensions, such as a trace and its page. If a file of the user has one of
/// these names, all of them get a number. Returns the path of the first.
///
/// # Errors
///
/// Fails if a file cannot be written.
pub fn write_numbered(dir: &Path, stem: &str, files: &[(&str, &str)]) -> Result<PathBuf, Failure> {
    let written = Written::in_dir(dir);
    let is_free = |stem: &String| {
        let mut names = files
            .iter()
            .map(|(extension, _)| format!("{stem}.{extension}"));
        names.all(|name| written.is_free(&name))
    };
    let stem = numbered(stem).find(is_free).unwrap_or_default();

    for (extension, text) in files {
        write(dir, &format!("{stem}.{extension}"), text)?;
    }
    Ok(dir.join(format!("{stem}.{}", files[0].0)))
}

/// Adds files to the list that raftlab has just finished in another way, such as the log of a server. A directory among
/// them gets a list of its own. Creates the list if there is none.
///
/// # Errors
///
/// Fails if the list cannot be written.
pub fn add(dir: &Path, names: &[String]) -> Result<(), Failure> {
    let lines: Vec<_> = names.iter().filter_map(|name| line_of(dir, name)).collect();
    append(dir, &lines).map_err(|error| Failure::at(dir, &error))
}

/// Returns the names of all files at any depth of a directory, such as `journals/n1-1.journal`, in order. A directory
/// that has a list of its own, or cannot be read, counts as one file.
pub fn contents(dir: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        if path.is_symlink() || fs::read_dir(&path).is_err() || exists(&path.join(LIST)) {
            names.push(name);
        } else {
            let below = contents(&path).into_iter();
            names.extend(below.map(|below| format!("{name}/{below}")));
        }
    }
    names.sort();
    names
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

fn append(dir: &Path, lines: &[String]) -> io::Result<()> {
    let path = dir.join(LIST);
    let mut text: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
    // A full disk can have cut the last line short.
    if fs::read(&path).is_ok_and(|list| list.last().is_some_and(|byte| *byte != b'\n')) {
        text.insert(0, '\n');
    }

    let mut list = OpenOptions::new().create(true).append(true).open(path)?;
    list.write_all(text.as_bytes())
}

/// Returns the line that the list would have for a plain file or a directory. Returns `None` for anything else.
fn line_of(dir: &Path, name: &str) -> Option<String> {
    let path = dir.join(name);
    let kind = path.symlink_metadata().ok()?.file_type();
    if kind.is_dir() {
        line(&format!("{name}/"), io::empty()).ok()
    } else if kind.is_file() {
        line(name, BufReader::new(File::open(path).ok()?)).ok()
    } else {
        None
    }
}

fn line(name: &str, mut contents: impl BufRead) -> io::Result<String> {
    // A journal can be too large to read at once.
    let mut checksum = SipHasher13::new();
    loop {
        let part = contents.fill_buf()?;
        if part.is_empty() {
            return Ok(format!("{:016x} {name}", checksum.finish()));
        }
        checksum.write(part);
        let length = part.len();
        contents.consume(length);
    }
}
