//! The harness of the fuzz tests, which cover all input from the network, from disk and from people. No input may cause
//! a panic, and valid input must be processed correctly. Each target is in `tests/fuzz/` of the crate that it tests.
//!
//! | target | crate | input | tested code |
//! |---|---|---|---|
//! | `datagram` | `raftlab-replica` | datagrams | wire format, and Raft cores in every role |
//! | `log` | `raftlab-replica` | files on disk | recovery |
//! | `trace` | `raftlab-traces` | text | parser and replay of counterexamples |
//! | `history` | `raftlab-judge` | text | client histories, and the linearizability check |
//! | `scenario` | `raftlab-scenario` | text | parser of scenarios |
//! | `journal` | `raftlab-judge` | files on disk | recorded inputs of servers, and their replay |
//! | `body` | `raftlab-replica` | text | HTTP bodies, and the flag that lists the servers |
//! | `store` | `raftlab-replica` | bytes from the log | commands and snapshots of the key-value store |
//!
//! Each target is a function of some bytes, which it uses both for decisions and as content ([`Source`]). Pure noise
//! fails at the first check. Most cases therefore start from valid input, change a little of it, and update the
//! checksums. [`drive::run`] counts how far the cases get, and fails if too few of them get far enough.
//!
//! # Usage
//!
//! ```text
//! # all targets, in a few seconds
//! cargo test --workspace fuzz::
//! # one target with more cases
//! RAFTLAB_FUZZ_CASES=10000000 cargo test --release -p raftlab-tests fuzz::datagram -- --nocapture
//! # one case of one target
//! RAFTLAB_FUZZ_FIRST=123456 RAFTLAB_FUZZ_CASES=1 cargo test -p raftlab-tests fuzz::datagram
//! # with libFuzzer, AFL or Honggfuzz
//! cargo bolero test -p raftlab-tests fuzz::datagram
//! ```
//!
//! Without a fuzzer, `ChaCha8` generates each case from its number. Every run therefore tests the same cases, and
//! prints the number of one that fails.
//!
//! # New targets
//!
//! A new target needs a file in `tests/fuzz/` of its crate, a `fuzz_target!` in `tests/fuzz.rs`, and a line in the table
//! above.

pub mod drive;
mod source;

pub use self::drive::Reached;
pub use self::source::Source;

/// Defines the test of a target: the number of cases, and how many of 1,000 cases must reach each situation. It runs
/// that many cases, or `RAFTLAB_FUZZ_CASES` cases, or under a fuzzer.
#[macro_export]
macro_rules! fuzz_target {
    ($name:ident, $cases:literal, [$($what:literal $of_thousand:literal),*]) => {
        #[test]
        fn $name() {
            #[cfg(fuzzing)]
            bolero::check!().for_each(|input: &[u8]| $name::run(input, &mut $crate::fuzz::Reached::default()));
            #[cfg(not(fuzzing))]
            $crate::fuzz::drive::run(
                stringify!($name),
                $crate::fuzz::drive::Cases::from_environment($cases),
                &[$(($what, $of_thousand)),*],
                $name::run,
            );
        }
    };
}
