//! The source of the core that is built into this program, and how it differs from the last one that passed a whole search.
//!
//! `searched-core.txt` has a checksum of each file and each function as it was in that search. `.ci/record` writes it.

use std::collections::BTreeSet;

use raftlab_core::SOURCE;
use serde::Serialize;
use siphasher::sip::SipHasher13;

/// The [`checksums`] of the last core that has passed a whole search.
const RECORDED: &str = include_str!("../searched-core.txt");

/// A place in the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Code {
    /// Path in the repository.
    pub file: &'static str,
    /// Number of the line, from 1.
    pub line: usize,
    /// What stands there.
    pub text: String,
}

/// Returns a line for each file of this core, with its checksum and its path, and one for each of its functions, which
/// also has the name.
pub fn checksums() -> Vec<String> {
    SOURCE.iter().flat_map(|file| checksums_of(*file)).collect()
}

/// Returns the lines of [`checksums`] for one file, which is given by its path and its text.
pub fn checksums_of((path, text): (&'static str, &str)) -> Vec<String> {
    let of_functions = functions(path, text).into_iter().map(|(_, line)| line);
    let of_file = format!("{} {path}", checksum(text));
    [of_file].into_iter().chain(of_functions).collect()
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
        .filter_map(|line| line.split(' ').nth(1))
        .collect();
    paths.into_iter().map(String::from).collect()
}

/// Returns the functions that are changed or new since the last whole search.
pub fn edits() -> Vec<Code> {
    let of_file = |file: &(&'static str, &str)| edits_in(*file, RECORDED);
    SOURCE.iter().flat_map(of_file).collect()
}

/// Returns the functions of a file whose [`checksums`] are not `recorded`. If it has changed elsewhere, returns its first line.
pub fn edits_in((file, text): (&'static str, &str), recorded: &str) -> Vec<Code> {
    let is_new = |line: &str| recorded.lines().all(|known| known != line);
    if !is_new(&format!("{} {file}", checksum(text))) {
        return Vec::new();
    }

    let changed = functions(file, text)
        .into_iter()
        .filter(|(_, line)| is_new(line));
    let mut edits: Vec<_> = changed.map(|(function, _)| function).collect();
    if edits.is_empty() {
        edits.push(Code {
            file,
            line: 1,
            text: "changed outside its functions".into(),
        });
    }
    edits
}

/// Returns each function of a file, with its line among the [`checksums`].
fn functions(file: &'static str, text: &str) -> Vec<(Code, String)> {
    let lines: Vec<_> = text.lines().collect();
    let mut functions = Vec::new();
    for (index, first) in lines.iter().enumerate() {
        let Some(name) = declared(first) else {
            continue;
        };

        // As rustfmt writes it, a function ends at the next brace that has its own indentation.
        let indentation = &first[..first.len() - first.trim_start().len()];
        let is_last = |line: &&str| line.strip_prefix(indentation) == Some("}");
        let length = if first.ends_with([';', '}']) {
            0
        } else {
            lines[index..].iter().position(is_last).unwrap_or(0)
        };

        let checksum = checksum(&lines[index..=index + length].join("\n"));
        let function = Code {
            file,
            line: index + 1,
            text: format!("fn {name}"),
        };
        functions.push((function, format!("{checksum} {file} {name}")));
    }
    functions
}

/// Returns the name of the function that begins in this line.
fn declared(line: &str) -> Option<&str> {
    let (modifiers, rest) = line.split_once("fn ")?;
    let is_code = !modifiers.contains("//");
    rest.split(['(', '<']).next().filter(|_| is_code)
}

fn checksum(text: &str) -> String {
    format!("{:016x}", SipHasher13::new().hash(text.as_bytes()))
}
