//! Tests that take long to build and to run: searches with and without reductions, and leases.

mod reads;
mod reductions;
