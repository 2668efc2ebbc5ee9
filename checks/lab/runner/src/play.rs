//! Carries out a scenario on a cluster, step by step.

pub mod act;
pub mod expect;
mod measure;
pub mod members;
mod script;

pub use self::script::play;
