//! Fuzz tests of the journals that a run leaves. `impl/node/tests/fuzz/harness/mod.rs` says how to run them.

#[path = "../../../impl/node/tests/fuzz/harness/mod.rs"]
mod harness;
mod journal;

use harness::target;

target!(journal, 1_000, ["records" 1000, "damaged journals" 100, "violated runs" 30,
    "runs with errors" 100]);
