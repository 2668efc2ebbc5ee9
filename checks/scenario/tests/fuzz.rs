//! Fuzz tests of scenario files. `impl/node/tests/fuzz/harness/mod.rs` says how to run them.

#[path = "../../../impl/node/tests/fuzz/harness/mod.rs"]
mod harness;
mod scenario;

use harness::target;

target!(scenario, 4_000, ["commands" 500, "rejected lines" 500, "scenarios" 100]);
