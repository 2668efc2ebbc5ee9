//! Carries out a scenario on a cluster, step by step.

pub mod act;
pub mod expect;
mod measure;
pub mod members;
mod script;
mod states;

pub use self::script::play;
