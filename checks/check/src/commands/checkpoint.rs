//! Keeps `--checkpoint` from replacing what another search has saved.

use std::fs::{self, File, TryLockError};
use std::path::Path;

use raftlab_common::{Failure, os};
use raftlab_terminal::written;

use crate::plan::Plan;

/// Checks the directories of `--resume` and `--checkpoint`. Returns a locked file, if the plan saves its search. As long
/// as that file is open, no other search can claim the same directory.
pub(super) fn claim(plan: &Plan) -> Result<Option<File>, Failure> {
    let args = &plan.request.exhaustive;
    if let Some(dir) = args.resume.as_ref().filter(|dir| !dir.is_dir()) {
        return Err(Failure::io(format!(
            "{}: directory not found; --resume needs a directory that --checkpoint has written",
            dir.display()
        )));
    }
    let Some(dir) = &args.checkpoint else {
        return Ok(None);
    };

    // Processes that share a search can share the directory, too. The engine gives each of them a part of it.
    let cluster = plan.worlds().find_map(|job| job.method.cluster.as_ref());
    let saved = dir.join(match cluster {
        Some(cluster) => format!("{}-of-{}", cluster.process, cluster.hosts.len()),
        None => "checkpoint".into(),
    });
    let lock = lock(dir, &saved.with_extension("lock"))?;

    // The engine resumes only its own search, so a checkpoint that is resumed may be replaced.
    let mut resumed = args.resume.iter();
    if written::exists(&saved) && !resumed.any(|resumed| os::is_same_file(resumed, dir)) {
        return Err(Failure::data(format!(
            "{} would be replaced: choose another --checkpoint, or add --resume {} to continue a search \
             that is saved there",
            saved.display(),
            os::quoted(&dir.to_string_lossy())
        )));
    }
    Ok(Some(lock))
}

/// Creates a directory, and locks the file with this `path` in it.
fn lock(dir: &Path, path: &Path) -> Result<File, Failure> {
    fs::create_dir_all(dir).map_err(|error| Failure::at(dir, &error))?;
    let opened = File::options()
        .create(true)
        .append(true)
        .read(true)
        .open(path);
    let file = opened.map_err(|error| Failure::at(path, &error))?;

    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(Failure::data(format!(
            "a search that is still running saves its checkpoints in {}: choose another --checkpoint",
            dir.display()
        ))),
        // Some network file systems have no locks, which is no reason to do without checkpoints.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}
