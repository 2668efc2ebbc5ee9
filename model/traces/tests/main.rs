//! The integration tests of traces, and of the gallery.

mod core_files;
mod fuzz;
mod gallery;
mod guarantees;
mod long;
mod releases;

use std::path::{Path, PathBuf};

/// Returns the repository's directory.
fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}
