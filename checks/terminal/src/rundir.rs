//! The directory for a run's report. It is created before the search starts, so that a path that cannot be written is
//! reported at once.

use std::any::TypeId;
use std::fs;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use clap::Command;
use clap::builder::{PathBufValueParser, TypedValueParser};
use raftlab_common::{Failure, os, text};

use crate::written::{self, LIST, MARK, PAGE, REPORT, Written};

/// Link to the newest run. Where links cannot be made, it is a file that contains their target.
const LATEST: &str = "runs/latest";

/// Text before the target in such a file.
const LINK_PREFIX: &str = "The latest run is ";

/// The directory of one run.
#[derive(Debug)]
pub struct RunDir(PathBuf);

impl RunDir {
    /// Creates the directory `given`. If that is `None`, creates `runs/<utc>-<command>-<process id>`, and links
    /// `runs/latest` to it.
    ///
    /// Scripts look for some `outputs` by their names, so these files cannot be given others. The outputs and the
    /// reports of an earlier run are deleted now. Otherwise they would pass for those of this run, if it is killed.
    ///
    /// # Errors
    ///
    /// Fails if the directory cannot be created or written, or if a file of the user has the name of an output.
    pub fn create(
        given: Option<&Path>,
        command: &str,
        outputs: &[&str],
    ) -> Result<RunDir, Failure> {
        let dir = given.map_or_else(|| fresh(command), Path::to_path_buf);
        fs::create_dir_all(&dir).map_err(|error| Failure::at(&dir, &error))?;

        let written = Written::in_dir(&dir);
        for name in outputs {
            written.check_free(name)?;
        }
        for name in [REPORT, PAGE].iter().chain(outputs) {
            if written.has(name) {
                let path = dir.join(name);
                match fs::remove_file(&path) {
                    Err(error) if error.kind() != ErrorKind::NotFound => {
                        return Err(Failure::at(&path, &error));
                    }
                    _ => {}
                }
            }
        }
        written::add(&dir, &[])?;

        if given.is_none()
            && let Some(name) = dir.file_name()
        {
            fs::write(dir.join(MARK), name.as_encoded_bytes())
                .map_err(|error| Failure::at(&dir, &error))?;
            link_latest(Path::new(name));
        }
        Ok(RunDir(dir))
    }

    /// Writes a file into the directory and returns its path. If a file of the user has its name, it gets a number.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be written.
    pub fn write(&self, name: &str, text: &str) -> Result<PathBuf, Failure> {
        let (stem, extension) = name.rsplit_once('.').unwrap_or((name, ""));
        self.write_together(stem, &[(extension, text)])
    }

    /// Writes files whose names differ only in their extensions, such as a trace and its page. Returns the path of the first.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be written.
    pub fn write_together(&self, stem: &str, files: &[(&str, &str)]) -> Result<PathBuf, Failure> {
        written::write_numbered(&self.0, stem, files)
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

/// Links `runs/latest` to a run's directory, given as a name in `runs` or as an absolute path. Errors are ignored,
/// because the link is only a convenience.
pub fn link_latest(to: &Path) {
    let _ = fs::create_dir_all("runs");
    let link = Path::new(LATEST);
    // A link of the user leads to something that raftlab has not made.
    let has_run = || {
        [LIST, MARK, "record.jsonl"]
            .iter()
            .any(|name| link.join(name).exists())
    };
    let is_own_link = link.is_symlink() && (!link.exists() || has_run());
    if is_own_link || target_in_file(link).is_some() {
        let _ = fs::remove_file(link);
    }
    if os::link_dir(to, link).is_err()
        && let Ok(mut file) = fs::File::create_new(link)
    {
        let _ = writeln!(file, "{LINK_PREFIX}{}", to.display());
    }
}

/// Lets every path on the command line of a program lead through `runs/latest`, also where that is a file.
pub fn following_latest(program: Command) -> Command {
    let program = program.mut_args(|argument| {
        if argument.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
            argument.value_parser(PathBufValueParser::new().map(follow_latest))
        } else {
            argument
        }
    });
    program.mut_subcommands(following_latest)
}

/// Replaces `runs/latest` in a path by its target, if it is a file instead of a link.
pub fn follow_latest(path: PathBuf) -> PathBuf {
    let link = path.ancestors().find(|part| part.ends_with(LATEST));
    let followed = link.and_then(|link| {
        let mut target = target_in_file(link)?;
        target.extend(path.strip_prefix(link).ok()?);
        Some(target)
    });
    followed.unwrap_or(path)
}

fn target_in_file(link: &Path) -> Option<PathBuf> {
    let text = text::read(link.components().as_path()).ok()?;
    let target = text.lines().next()?.strip_prefix(LINK_PREFIX)?;
    Some(link.parent()?.join(target))
}

fn fresh(command: &str) -> PathBuf {
    let now = timestamp(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
    Path::new("runs").join(format!("{now}-{command}-{}", std::process::id()))
}

/// Formats seconds since 1970 as `20261226T074109Z`. A library for dates would add two packages to the build of `check`.
pub fn timestamp(seconds: u64) -> String {
    // Count off whole months, until the remaining days are within one.
    let mut year = 1970;
    let mut month = 1;
    let mut days = seconds / 86_400;
    while days >= days_in_month(year, month) {
        days -= days_in_month(year, month);
        month += 1;
        if month > 12 {
            month = 1;
            year += 1;
        }
    }

    let day = days + 1;
    let hour = seconds / 3600 % 24;
    let minute = seconds / 60 % 60;
    let second = seconds % 60;
    format!("{year}{month:02}{day:02}T{hour:02}{minute:02}{second:02}Z")
}

/// Returns the length of a month. January is 1.
fn days_in_month(year: u64, month: u64) -> u64 {
    let is_leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    match month {
        2 if is_leap => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}
