//! Seeds for runs without `--seed`, and the command lines that repeat such runs.

use std::hash::{BuildHasher, Hasher, RandomState};

/// Returns a random seed that is short enough to type.
pub fn draw_seed() -> u64 {
    RandomState::new().build_hasher().finish() >> 32
}

/// Adds `--seed` to a command line that has none. It goes before `--`, because what follows that is for the servers.
pub fn with_seed(command: &str, seed: u64) -> String {
    let (own, for_servers) = command.split_at(command.find(" -- ").unwrap_or(command.len()));
    if own.contains("--seed") { command.to_string() } else { format!("{own} --seed {seed}{for_servers}") }
}
