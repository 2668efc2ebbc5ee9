//! The proof obligations of a Raft server: what it may do in one step. `OBLIGATIONS.md` states them.
//!
//! The build translates that page into Rust, and a [`Transition`] checks whether a step of the real core meets it. The
//! crate `raftlab-prover` proves from the same page that the obligations make a cluster of any size safe.

mod step;

pub use step::{ConfigScan, OBLIGATIONS, ProofObligation, Transition, obligation};

/// The text of the page with the obligations.
pub const OBLIGATIONS_TEXT: &str = include_str!("../OBLIGATIONS.md");

/// The text of the page that proves them to be enough.
pub const PROOF_TEXT: &str = include_str!("../PROOF.md");
