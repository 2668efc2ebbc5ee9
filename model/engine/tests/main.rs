//! The quick tests of the engine. The others are in `slow.rs`.

mod audits;
mod dropped;
mod tables;

// For its allocator.
use raftlab_testing as _;
