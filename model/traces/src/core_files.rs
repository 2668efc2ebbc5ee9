//! The source files of the core that is built into this program, and whether a whole search has passed on them.
//!
//! `searched-core.txt` has a checksum of each file as it was in that search. `.ci/record` writes it.

use std::collections::BTreeSet;

use siphasher::sip::SipHasher13;

/// The text of each module by its name, such as `driver/timers`. No line ends in a carriage return.
const MODULES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/core.rs"));

/// The [`checksums`] of the last core that has passed a whole search.
const RECORDED: &str = include_str!("../searched-core.txt");

/// Returns a line for each file of this core, with its checksum and its path in the repository.
pub fn checksums() -> Vec<String> {
    let line = |(name, text): &(&str, &str)| {
        let checksum = SipHasher13::new().hash(text.as_bytes());
        format!("{checksum:016x} impl/core/src/{name}.rs")
    };
    MODULES.iter().map(line).collect()
}

/// Returns the paths of the files that were changed, added or deleted since the last whole search.
pub fn changed() -> Vec<String> {
    differing(&checksums(), RECORDED)
}

/// Returns the paths in which the `present` [`checksums`] differ from the `recorded` lines.
pub fn differing(present: &[String], recorded: &str) -> Vec<String> {
    let present: BTreeSet<_> = present.iter().map(String::as_str).collect();
    let recorded: BTreeSet<_> = recorded.lines().collect();
    let paths: BTreeSet<_> = present
        .symmetric_difference(&recorded)
        .filter_map(|line| Some(line.split_once(' ')?.1))
        .collect();
    paths.into_iter().map(String::from).collect()
}
