//! Tests that take long to build: whole clusters whose journals are replayed, also after they were tampered with.

mod forged;
mod journals;
mod recorded_driver;
