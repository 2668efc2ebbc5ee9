//! Fuzz tests of trace files. `impl/testing/src/fuzz.rs` says how to run them.

mod trace;

use raftlab_testing::fuzz_target;

fuzz_target!(trace, 10_000, ["traces" 300, "traces with a valid world" 300, "traces that replay" 15, "rejected after the first line" 2]);
