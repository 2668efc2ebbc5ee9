//! Fuzz tests of trace files. `impl/node/tests/fuzz/harness/mod.rs` says how to run them.

#[path = "../../../impl/node/tests/fuzz/harness/mod.rs"]
mod harness;
mod trace;

use harness::target;

target!(trace, 10_000, ["traces" 300, "traces with a valid world" 300, "traces that replay" 15, "rejected after the first line" 200]);
