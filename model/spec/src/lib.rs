//! The proof obligations of a Raft server: what it may do in one step. `RULES.md` states them as the "rules of a step".
//! The code calls them obligations, because a `Rule` is a condition in the core that can be disabled.
//!
//! [`language`] translates that page, and three things use the translation:
//!
//! | | question |
//! |---|---|
//! | [`proof`] | Do the obligations make a cluster of any size safe? |
//! | [`Transition`] | Does this step of the real core obey them? |
//! | [`one_server`] | Does every step obey them, for every input within some bounds? |

pub mod language;
pub mod one_server;
pub mod proof;
mod step;

pub use step::{ConfigScan, OBLIGATIONS, ProofObligation, Transition, obligation};

// `raftlab-check` uses these two names.
pub use step::{OBLIGATIONS as RULES, ProofObligation as StepRule};
