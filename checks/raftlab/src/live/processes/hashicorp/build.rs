//! The server's program, which is built once.

use std::env;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

use etcetera::BaseStrategy;
use fs_err as fs;
use parking_lot::Mutex;
use raftlab_common::Failure;

const SOURCE: &str = include_str!("../../../../hashicorp-raft/main.go");

/// Versions of the libraries, for a machine without Debian's packages.
const MODULES: &str = include_str!("../../../../hashicorp-raft/go.mod");

/// Directory of Debian's Go packages.
const PACKAGES: &str = "/usr/share/gocode";

/// Command that installs everything for a build on Debian.
const INSTALL: &str = "`apt-get install golang-go golang-github-hashicorp-raft-boltdb-dev`";

/// Held during a build, because several runs may start at the same time.
static BUILDING: Mutex<()> = Mutex::new(());

/// Returns the path of the program. Builds it, unless this was done before.
///
/// # Errors
///
/// If Go is not installed, or the program cannot be built. The message says what to install.
pub fn build() -> Result<PathBuf, Failure> {
    // The name changes with everything that goes into the program, so an old build is never used.
    let version = package();
    let mut hasher = DefaultHasher::new();
    (SOURCE, MODULES, &version).hash(&mut hasher);
    let name = format!("hashicorp-{:016x}", hasher.finish());
    let dir = cache_dir().join("raftlab");
    let program = dir.join(&name);

    let _building = BUILDING.lock();
    if program.exists() {
        return Ok(program);
    }
    if Command::new("go").arg("version").output().is_err() {
        return Err(Failure::data(format!(
            "hashicorp/raft needs Go, which is not installed: {INSTALL}"
        )));
    }
    eprintln!(
        "building a server on hashicorp/raft {version}: this takes about a minute, and happens only once"
    );

    // Another process may be building too, so the program gets its name only when it is complete.
    let source = dir.join(format!("{name}-{}", std::process::id()));
    let result = compile(&source, &version).and_then(|built| {
        fs::rename(&built, &program).map_err(|error| Failure::at(&program, &error))
    });
    let _ = fs::remove_dir_all(&source);
    result?;
    Ok(program)
}

/// Returns whether the program that [`build`] makes has pre-vote, which came with version 1.7.
pub fn has_pre_vote() -> bool {
    let version = package();
    let numbers: Vec<u64> = version
        .split('.')
        .map_while(|number| number.parse().ok())
        .collect();
    version.is_empty() || numbers[..] >= [1, 7][..]
}

/// Returns the user's directory for caches.
fn cache_dir() -> PathBuf {
    etcetera::choose_base_strategy().map_or_else(|_| env::temp_dir(), |dirs| dirs.cache_dir())
}

/// Returns the version of Debian's package. Empty if it is not installed.
fn package() -> String {
    let sources = Path::new(PACKAGES).join("src/github.com/hashicorp/raft-boltdb");
    if !sources.exists() {
        return String::new();
    }

    let query = ["-W", "-f", "${Version}", "golang-github-hashicorp-raft-dev"];
    let Ok(output) = Command::new("dpkg-query").args(query).output() else {
        return String::new();
    };
    // Debian's own revision follows the hyphen.
    let version = String::from_utf8_lossy(&output.stdout);
    version.split('-').next().unwrap_or_default().to_string()
}

/// Compiles the program in a new directory, and returns its path there. `version` is the version of Debian's package of
/// hashicorp/raft, or empty if that is not installed.
fn compile(dir: &Path, version: &str) -> Result<PathBuf, Failure> {
    fs::create_dir_all(dir)?;
    fs::write(dir.join("main.go"), SOURCE)?;
    fs::write(dir.join("go.mod"), MODULES)?;

    // Without Debian's packages, Go downloads the libraries.
    let mut go = Command::new("go");
    go.current_dir(dir).args(["build", "-o", "server"]);
    if version.is_empty() {
        go.args(["-mod=mod", "."]);
    } else {
        go.env("GO111MODULE", "off").env("GOPATH", PACKAGES);
        go.args(["-ldflags", &format!("-X main.version={version}"), "main.go"]);
    }
    let output = go
        .output()
        .map_err(|error| Failure::io(format!("running go: {error}")))?;
    if output.status.success() {
        return Ok(dir.join("server"));
    }

    let errors = String::from_utf8_lossy(&output.stderr);
    let first = errors
        .lines()
        .find(|line| !line.starts_with('#'))
        .unwrap_or_default();
    Err(Failure::data(format!(
        "cannot build the server on hashicorp/raft: {first}; try {INSTALL}"
    )))
}
