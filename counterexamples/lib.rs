//! The traces in this folder, so that the programs need no checkout. `raftlab-traces` parses them.

/// Name and text of each annotated counterexample, sorted by name.
pub const STORIES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/stories.rs"));

/// Name and text of each trace in `rules/`, sorted by name.
pub const RULES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/rules.rs"));
