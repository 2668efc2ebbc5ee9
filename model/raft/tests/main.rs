//! The integration tests of the model.

mod bounds;
mod dead;
mod forged_messages;
mod properties;
mod space;
mod stories;
mod symmetry;
