//! The integration tests of the model.

mod properties;
mod space;
mod stories;
