//! The integration tests of `raftlab-judge`.

mod fuzz;
mod journals;
mod linearizable;
mod quorums;
#[path = "../../../model/raft/tests/share.rs"]
mod share;

use std::path::{Path, PathBuf};

/// Returns the repository's directory.
fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}
