//! Diagnoses of incidents with a known cause. Those of simulated scenarios are tested with the program `raftlab`.

mod etcd;
mod evidence;
mod files;
mod live;
mod recorded;
mod synthetic;

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_common::Failure;
use raftlab_diagnose::{Diagnosis, Input, Options};

/// Creates an empty directory.
fn fresh(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join("diagnose")
        .join(name);
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("a directory");
    dir
}

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/fixtures")
        .join(name)
}

/// Reads files, directories or servers.
fn gather(sources: &[&Path]) -> Result<Input, Failure> {
    let sources: Vec<String> = sources
        .iter()
        .map(|source| source.display().to_string())
        .collect();
    Input::gather(&sources, &Options::default(), |_| ())
}

fn diagnose(sources: &[&Path]) -> Diagnosis {
    Diagnosis::of(gather(sources).expect("the sources can be read"))
}

/// Returns the named causes.
fn named(diagnosis: &Diagnosis) -> Vec<&'static str> {
    diagnosis
        .named()
        .map(|named| named.cause.name.as_str())
        .collect()
}

/// Checks the first named cause, and its servers.
#[track_caller]
fn assert_first(diagnosis: &Diagnosis, cause: &str, servers: &[&str]) {
    assert_eq!(named(diagnosis).first(), Some(&cause), "{diagnosis}");
    assert_eq!(diagnosis.causes[0].evidence.servers, servers, "{diagnosis}");
}

/// Compares the text of a diagnosis with a file in `tests/golden`. `UPDATE_GOLDENFILES=1` writes the file instead.
#[track_caller]
fn assert_golden(diagnosis: &Diagnosis, name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/golden/{name}.txt"));
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(&path, diagnosis.to_string()).expect("the file can be written");
    }
    assert_eq!(
        diagnosis.to_string(),
        fs::read_to_string(&path).expect("a golden file"),
        "{name}"
    );
}
