//! Reads the pages of the proof, which are in `model/proof`, and translates them.
//!
//! - [`language`] parses a page. The build of `raftlab-proof` uses it to translate the obligations into Rust.
//! - [`proof`] writes the queries with which `check prove` asks a solver whether the obligations make any cluster safe.
//!
//! None of this runs during a search. It is a crate of its own so that it can be built without optimization.

pub mod language;
pub mod proof;
