//! The proof obligations of a Raft server: what it may do in one step. `OBLIGATIONS.md` states them.
//!
//! [`language`] translates that page, and three things use the translation:
//!
//! | | question |
//! |---|---|
//! | [`proof`] | Do the obligations make a cluster of any size safe? |
//! | [`Transition`] | Does this step of the real core meet them? |
//! | [`one_server`] | Does every step meet them, for every input within some bounds? |

pub mod language;
pub mod one_server;
pub mod proof;
mod step;

pub use step::{ConfigScan, OBLIGATIONS, ProofObligation, Transition, obligation};
