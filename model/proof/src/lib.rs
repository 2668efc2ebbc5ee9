//! The proof obligations of a Raft server: what it may do in one step. `OBLIGATIONS.md` states them.
//!
//! The build translates that page into Rust, and a [`Transition`] checks whether a step of the real core meets it. The
//! crate `raftlab-prover` proves from the same page that the obligations make a cluster of any size safe.

mod step;

use raftlab_prover::language::Error;
use raftlab_prover::proof::Proof;

pub use self::step::{ConfigScan, OBLIGATIONS, ProofObligation, Transition, obligation};

/// The text of the page with the obligations.
pub const OBLIGATIONS_TEXT: &str = include_str!("../OBLIGATIONS.md");

/// Returns the proof that the obligations are enough, optionally `without` one of them.
///
/// # Errors
///
/// Returns the first mistake in the two pages, with its line.
pub fn proof(without: Option<&str>) -> Result<Proof, Error> {
    Proof::new(OBLIGATIONS_TEXT, include_str!("../PROOF.md"), without)
}
