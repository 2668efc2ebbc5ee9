//! Tests that take long to build and to run: searches with and without reductions, leases, and pictures.

mod reads;
mod reductions;
mod render;
