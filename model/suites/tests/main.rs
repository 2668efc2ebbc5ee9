//! The integration tests of the searches.

mod catalogue;
mod engines;
mod mixes;
mod one_server;
mod outcomes;
mod own_properties;
mod sampler;
mod samples;
