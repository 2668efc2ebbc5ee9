//! The directory for a run's report. It is created before the search starts, so that a path that cannot be written is
//! reported at once.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use raftlab_units::Failure;

/// The directory of one run.
#[derive(Debug)]
pub struct RunDir(PathBuf);

impl RunDir {
    /// Creates the directory `out`. If that is `None`, creates `runs/<utc>-<command>-<process id>`, and links
    /// `runs/latest` to it.
    ///
    /// # Errors
    ///
    /// Fails if the directory cannot be created or written.
    pub fn create(out: Option<&Path>, command: &str) -> Result<RunDir, Failure> {
        let dir = out.map_or_else(|| fresh(command), Path::to_path_buf);
        let probe = dir.join(format!(".probe-{}", std::process::id()));
        let written = fs::create_dir_all(&dir)
            .and_then(|()| fs::write(&probe, ""))
            .and_then(|()| fs::remove_file(&probe));
        written.map_err(|error| Failure::at(&dir, &error))?;
        if let (None, Some(name)) = (out, dir.file_name()) {
            link_latest(Path::new(name));
        }
        Ok(RunDir(dir))
    }

    /// Writes a file into the directory and returns its path.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be written.
    pub fn write(&self, name: &str, text: &str) -> Result<PathBuf, Failure> {
        let path = self.0.join(name);
        fs::write(&path, text).map_err(|error| Failure::at(&path, &error))?;
        Ok(path)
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
    let link = Path::new("runs/latest");
    let _ = fs::remove_file(link);
    #[cfg(unix)]
    let _ = std::os::unix::fs::symlink(to, link);
}

fn fresh(command: &str) -> PathBuf {
    let now = timestamp(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
    Path::new("runs").join(format!("{now}-{command}-{}", std::process::id()))
}

/// Formats seconds since 1970 as `20261226T074109Z`. A library for dates would add two packages to the build of `check`,
/// which has a limit of 100.
pub fn timestamp(seconds: u64) -> String {
    let (mut year, mut month, mut day) = (1970_u64, 0, seconds / 86_400);
    loop {
        let is_leap =
            year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
        let days = [
            31,
            28 + u64::from(is_leap),
            31,
            30,
            31,
            30,
            31,
            31,
            30,
            31,
            30,
            31,
        ][month];
        if day < days {
            break;
        }
        (year, month, day) = (year + u64::from(month == 11), (month + 1) % 12, day - days);
    }
    let (hour, minute, second) = (seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
    format!(
        "{year}{:02}{:02}T{hour:02}{minute:02}{second:02}Z",
        month + 1,
        day + 1
    )
}
