//! The integration tests of the model.

mod bounds;
mod chunks;
mod dead;
mod forged_messages;
mod properties;
mod quorum;
mod sessions;
mod share;
mod space;
mod stories;
mod symmetry;
mod timers;
