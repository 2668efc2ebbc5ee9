//! Fuzz tests of scenario files. `impl/testing/src/fuzz.rs` says how to run them.

mod scenario;

use raftlab_testing::fuzz_target;

fuzz_target!(scenario, 4_000, ["commands" 500, "rejected lines" 500, "scenarios" 100]);
