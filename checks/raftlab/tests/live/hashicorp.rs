//! Scenarios on hashicorp/raft.

use std::io::Write;
use std::path::Path;

use super::support::{all_output, check_truncated, fresh_dir, run_lab};

/// Directory of Debian's package.
const LIBRARY: &str = "/usr/share/gocode/src/github.com/hashicorp/raft-boltdb";

/// Returns whether Go and the library are installed. If not, says so, although the test passes.
pub fn can_run() -> bool {
    let is_installed = Path::new("/usr/bin/go").exists() && Path::new(LIBRARY).exists();
    if !is_installed {
        // Unlike `eprintln!`, this is shown for tests that pass.
        let missing = "skipped: Go or hashicorp/raft is missing \
                       (apt-get install golang-go golang-github-hashicorp-raft-boltdb-dev)\n";
        let _ = std::io::stderr().write_all(missing.as_bytes());
    }
    is_installed
}

#[test]
fn scenarios_run_on_hashicorp_raft() {
    if !can_run() {
        return;
    }
    let home = fresh_dir("hashicorp");
    check_truncated(&home, "hashicorp");
    let output = run_lab(&home, &["run", "rejoin-quiet", "--on", "hashicorp"]);
    let text = all_output(&output);
    assert_eq!(output.status.code(), Some(3), "{text}");
    assert!(text.contains("has no pre-vote"), "{text}");
}
