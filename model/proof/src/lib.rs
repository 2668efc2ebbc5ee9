//! The proof obligations of a Raft server: what it may do in one step. `OBLIGATIONS.md` states them.
//!
//! [`language`] translates that page, and two things use the translation:
//!
//! | | question |
//! |---|---|
//! | [`proof`] | Do the obligations make a cluster of any size safe? |
//! | [`Transition`] | Does this step of the real core meet them? |

pub mod language;
pub mod proof;
mod step;

pub use step::{ConfigScan, OBLIGATIONS, ProofObligation, Transition, obligation};
