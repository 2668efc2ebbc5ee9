//! The integration tests of the model.

mod lost_reads;
mod properties;
mod space;
mod stories;
