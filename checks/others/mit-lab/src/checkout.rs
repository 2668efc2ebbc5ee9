//! The lab's place in a directory, and the rules of its year.

use std::path::{Path, PathBuf};

use fs_err as fs;
use raftlab_common::Failure;

/// Names of the directory with the solution: since 2025, and before.
const PACKAGES: [&str; 2] = ["raft1", "raft"];

/// Files of the course's tester that lie beside the solution.
const TESTER_FILES: [&str; 3] = ["config.go", "config_test.go", "server.go"];

/// Number of directory levels in which the lab is looked for.
const DEPTH_MAX: usize = 5;

/// A checkout of the lab.
#[derive(Debug)]
pub struct Checkout {
    /// Directory that contains the packages, usually `src`.
    pub(crate) root: PathBuf,
    /// Directory of the solution.
    pub(crate) package: PathBuf,
    /// Name in the solution's `package` clause.
    pub(crate) package_name: String,
    /// Prefix of the solution's import of `labrpc`: `6.5840/`, `../` or nothing.
    pub(crate) import_prefix: String,
    pub(crate) edition: Edition,
}

/// The editions of the lab, as far as their testers treat a solution differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Edition {
    /// The Raft lab has no snapshots.
    Until2020,
    /// The service asks `CondInstallSnapshot`, and ignores entries that it has applied before.
    Of2021,
    /// The service restores the saved snapshot, and demands each entry after it exactly once.
    Of2022,
    /// `CondInstallSnapshot` is gone.
    From2023To2025,
    /// Each server is a process of its own, and `Kill` is gone.
    Of2026,
}

impl Checkout {
    /// Finds the lab in a directory or below it.
    ///
    /// # Errors
    ///
    /// If there is no lab, or more than one.
    pub fn find(dir: &Path) -> Result<Checkout, Failure> {
        let package = match &packages_in(&fs::canonicalize(dir)?)[..] {
            [package] => package.clone(),
            [] => {
                return Err(Failure::data(format!(
                    "{} contains no Raft lab: there must be a directory `raft` or `raft1` beside `labrpc`",
                    dir.display()
                )));
            }
            several => {
                let lines: Vec<_> = several
                    .iter()
                    .map(|dir| dir.display().to_string())
                    .collect();
                return Err(Failure::usage(format!(
                    "there are several Raft labs; name one of them:\n{}",
                    lines.join("\n")
                )));
            }
        };

        let sources: String = go_files(&package)?
            .into_iter()
            .map(|(_, text)| text + "\n")
            .collect();
        let missing = |what| Failure::data(format!("no Go file in {} {what}", package.display()));
        Ok(Checkout {
            root: package.parent().unwrap_or(&package).to_path_buf(),
            package_name: package_name(&sources).ok_or_else(|| missing("names its package"))?,
            import_prefix: import_prefix(&sources).ok_or_else(|| missing("imports labrpc"))?,
            edition: Edition::of(&package),
            package,
        })
    }

    /// Returns whether the lab is a Go module. Until 2020, it was not.
    pub(crate) fn is_module(&self) -> bool {
        self.has_module_per_package() || !matches!(self.import_prefix.as_str(), "" | "../")
    }

    /// Returns whether the student has made each package a module of its own.
    pub(crate) fn has_module_per_package(&self) -> bool {
        let packages = [self.package.clone(), self.root.join("labrpc")];
        self.import_prefix != "../" && packages.iter().all(|dir| dir.join("go.mod").exists())
    }
}

impl Edition {
    /// Tells the edition from the tester's code, because neither the directory nor `go.mod` names the year.
    fn of(package: &Path) -> Edition {
        let read = |file| fs::read_to_string(package.join(file)).unwrap_or_default();
        let tester = TESTER_FILES.map(read).concat();

        if tester.contains("func NewRfsrv(") {
            Edition::Of2026
        } else if !tester.contains("SnapshotValid") {
            Edition::Until2020
        } else if !tester.contains("ingestSnap") {
            Edition::Of2021
        } else if tester.contains(".CondInstallSnapshot(") {
            Edition::Of2022
        } else {
            Edition::From2023To2025
        }
    }
}

/// Returns the solutions that are nearest to `dir`. Deeper ones are usually backups.
fn packages_in(dir: &Path) -> Vec<PathBuf> {
    let mut level = vec![dir.to_path_buf()];
    for _ in 0..=DEPTH_MAX {
        let packages: Vec<_> = level
            .iter()
            .filter(|dir| is_package(dir))
            .cloned()
            .collect();
        if !packages.is_empty() {
            return packages;
        }
        level = level.iter().flat_map(|dir| visible_entries(dir)).collect();
    }
    Vec::new()
}

/// Returns whether a directory holds the solution.
fn is_package(dir: &Path) -> bool {
    let has_sibling = |name| dir.with_file_name(name).is_dir();

    // If both names exist, one is left over from another year. The package `raftapi` came with the new name.
    let [new, old] = PACKAGES;
    let is_new = has_sibling(new) && (has_sibling("raftapi") || !has_sibling(old));
    has_sibling("labrpc") && dir.is_dir() && dir.ends_with(if is_new { new } else { old })
}

/// Returns the sorted entries of a directory, without those that Go ignores.
pub fn visible_entries(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let visible =
        entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with(['.', '_']));
    let mut paths: Vec<_> = visible.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// Returns whether a file in the solution's directory belongs to the course's tester.
pub fn is_tester(path: &Path) -> bool {
    TESTER_FILES.iter().any(|name| path.ends_with(name))
}

/// Returns the Go files of a directory, with their texts.
pub fn go_files(dir: &Path) -> Result<Vec<(PathBuf, String)>, Failure> {
    let mut files = Vec::new();
    for path in visible_entries(dir) {
        if path.extension().is_some_and(|extension| extension == "go") {
            let text = String::from_utf8_lossy(&fs::read(&path)?).into_owned();
            files.push((path, text));
        }
    }
    Ok(files)
}

fn package_name(sources: &str) -> Option<String> {
    let clauses = sources
        .lines()
        .filter_map(|line| line.strip_prefix("package "));
    let mut names = clauses.filter_map(|rest| rest.split_whitespace().next());
    names
        .find(|name| *name != "main" && !name.ends_with("_test"))
        .map(String::from)
}

fn import_prefix(sources: &str) -> Option<String> {
    let code = sources
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let mut strings = code.filter_map(|line| line.split('"').nth(1));
    strings
        .find_map(|string| string.strip_suffix("labrpc"))
        .map(String::from)
}
