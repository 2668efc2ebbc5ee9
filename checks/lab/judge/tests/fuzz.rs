//! Fuzz tests of the journals that a run leaves. `impl/testing/src/fuzz.rs` says how to run them.

mod journal;

use raftlab_testing::fuzz_target;

fuzz_target!(journal, 1_000, ["records" 1000, "damaged journals" 100, "violated runs" 30,
    "runs with errors" 100]);
