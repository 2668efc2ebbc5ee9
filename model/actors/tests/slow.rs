//! Tests that take long to build and to run: the reductions, and random bounds and messages.

mod bounds;
mod dead;
mod forged_messages;
mod symmetry;
