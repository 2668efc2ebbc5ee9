//! The rules of one step of a Raft server. `RULES.md` states them, [`language`] translates them, and three things use
//! that text:
//!
//! | | question |
//! |---|---|
//! | [`proof`] | Do the rules make a cluster of any size safe? |
//! | [`Step`] | Does this step of the real core obey them? |
//! | [`one_server`] | Does every step obey them, for every input within some bounds? |

pub mod language;
pub mod one_server;
pub mod proof;
mod step;

pub use step::{ConfigScan, RULES, Step, StepRule, rule};
