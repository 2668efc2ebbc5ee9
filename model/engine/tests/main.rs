//! The quick tests of the engine. The others are in `slow.rs`.

mod automatic;
mod dropped;
mod nodes;
mod raft;
mod raft_terms;
mod tables;

// For its allocator.
use raftlab_testing as _;
