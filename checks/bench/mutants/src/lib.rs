//! Lists the mutants of the Raft core, and writes sources that contain all of them. `main.rs` runs the checks on them.

#![expect(
    clippy::missing_errors_doc,
    clippy::must_use_candidate,
    reason = "only this package calls these"
)]

pub mod equivalent;
pub mod list;
pub mod macros;
pub mod switches;
