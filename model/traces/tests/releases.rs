//! The traces that earlier releases have published still replay.
//!
//! `stored/VERSION/checksums.txt` lists all traces of a release. Those that differ from today's are stored beside it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use raftlab_counterexamples::{RULES, STORIES};
use raftlab_traces::trace::{Outcome, Trace, redefinition};
use siphasher::sip::SipHasher13;

const CHECKSUMS: &str = "checksums.txt";

fn stored() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored")
}

fn files_in(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).unwrap().map(|file| file.unwrap().path())
}

/// Returns the path and the text of each stored trace.
fn stored_traces() -> Vec<(PathBuf, String)> {
    let files = files_in(&stored()).flat_map(|release| files_in(&release));
    let traces = files.filter(|path| !path.ends_with(CHECKSUMS));
    traces
        .map(|path| (path.clone(), fs::read_to_string(path).unwrap()))
        .collect()
}

fn checksum(text: &str) -> String {
    format!("{:016x}", SipHasher13::new().hash(text.as_bytes()))
}

#[test]
fn every_stored_trace_reproduces_unless_its_property_was_redefined() {
    for (path, text) in stored_traces() {
        let trace = Trace::parse(&text).unwrap();
        let outcome = trace.attempt().unwrap().outcome;
        let is_redefined = redefinition(trace.property().unwrap()).is_some();
        assert!(
            outcome == Outcome::Reproduced || (outcome == Outcome::Outdated && is_redefined),
            "{}: {outcome:?}",
            path.display()
        );
    }
}

#[test]
fn every_trace_of_a_release_is_unchanged_or_stored() {
    let of_today = RULES.iter().chain(STORIES).map(|(_, text)| checksum(text));
    let of_stored = stored_traces().into_iter().map(|(_, text)| checksum(&text));
    let replayed: BTreeSet<_> = of_today.chain(of_stored).collect();

    for release in files_in(&stored()) {
        for line in fs::read_to_string(release.join(CHECKSUMS)).unwrap().lines() {
            let (released, name) = line.split_once(' ').unwrap();
            assert!(
                replayed.contains(released),
                "{name}.trace has changed: copy the file as it was in that release to {}",
                release.display()
            );
        }
    }
}

#[test]
fn the_traces_of_this_version_are_listed() {
    let list = stored().join(env!("CARGO_PKG_VERSION")).join(CHECKSUMS);
    let traces = RULES.iter().chain(STORIES);
    let lines: Vec<_> = traces
        .map(|(name, text)| format!("{} {name}", checksum(text)))
        .collect();
    assert!(
        list.exists(),
        "for a new release, save these lines as {}:\n{}",
        list.display(),
        lines.join("\n")
    );
}
