//! The directory in which a run works.
//!
//! `go test` works in the solution's directory, and some solutions read settings or write logs there. We must not change
//! that directory, and runs must not see each other's files. So each run gets a new one that looks like it.

use std::path::{Path, PathBuf};

use fs_err as fs;
use raftlab_common::Failure;

use crate::checkout::{Checkout, visible_entries};

/// Limits on what is copied for each run. What exceeds them is usually old output.
const ENTRIES_MAX: usize = 100;
const FILE_BYTES_MAX: u64 = 16 * 1024;

/// What a run finds around it. All paths are relative to the directory of the lab's packages.
#[derive(Debug)]
pub struct Template {
    package: PathBuf,
    directories: Vec<PathBuf>,
    files: Vec<(PathBuf, Vec<u8>)>,
}

impl Template {
    /// Takes the small files and the directories within the solution's own, and those beside it that have no code.
    pub fn new(checkout: &Checkout) -> Template {
        let relative = |path: &Path| {
            path.strip_prefix(&checkout.root)
                .unwrap_or(path)
                .to_path_buf()
        };
        let is_code = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "go");
        let has_no_code =
            |path: &PathBuf| path.is_dir() && !visible_entries(path).iter().any(is_code);

        let mut template = Template {
            package: relative(&checkout.package),
            directories: Vec::new(),
            files: Vec::new(),
        };
        let siblings = visible_entries(&checkout.root)
            .into_iter()
            .filter(has_no_code);
        template
            .directories
            .extend(siblings.map(|path| relative(&path)));

        let mut pending = vec![checkout.package.clone()];
        while let Some(directory) = pending
            .pop()
            .filter(|_| template.directories.len() < ENTRIES_MAX)
        {
            template.directories.push(relative(&directory));
            for path in visible_entries(&directory) {
                let is_small = path
                    .metadata()
                    .is_ok_and(|metadata| metadata.len() <= FILE_BYTES_MAX);
                if path.is_dir() {
                    pending.push(path);
                } else if is_small && !is_code(&path) && template.files.len() < ENTRIES_MAX {
                    template
                        .files
                        .extend(fs::read(&path).map(|bytes| (relative(&path), bytes)));
                }
            }
        }
        template
    }

    /// Fills an empty directory, and returns the one inside it that stands for the solution's.
    pub fn fill(&self, root: &Path) -> Result<PathBuf, Failure> {
        for directory in &self.directories {
            fs::create_dir_all(root.join(directory))?;
        }
        for (path, bytes) in &self.files {
            fs::write(root.join(path), bytes)?;
        }
        Ok(root.join(&self.package))
    }
}
