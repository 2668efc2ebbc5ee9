//! Tests that take long to build and to run: those with generated inputs.

mod clock;
mod endpoint;
mod kv;
mod wal;
mod wire;
mod writes;
