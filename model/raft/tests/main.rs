//! The integration tests of the model.

mod bounds;
mod dead;
mod forged_messages;
mod properties;
mod share;
mod space;
mod stories;
mod symmetry;
#[path = "../../../impl/units/tests/wording/mod.rs"]
mod wording;
