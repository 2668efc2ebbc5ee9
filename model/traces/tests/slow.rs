//! Tests that take long to build and to run: executions in every output format.

mod render;
