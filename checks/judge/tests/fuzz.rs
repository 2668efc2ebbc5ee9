//! Fuzz tests of the files that a run leaves. `impl/node/tests/fuzz/harness/mod.rs` says how to run them.

#[path = "../../../impl/node/tests/fuzz/harness/mod.rs"]
mod harness;
mod history;
mod journal;

use harness::target;

target!(history, 4_000, ["histories" 250, "linearizable" 100, "not linearizable" 60, "rejected after the first line" 300]);
target!(journal, 1_000, ["records" 1000, "damaged journals" 100, "violated runs" 30,
    "runs with errors" 100]);
