//! The tests of `raftlab-node`. The package `raftlab-others` builds them, because it is not optimized.

mod automatic;
mod nodes;
mod raft;
mod raft_terms;
mod verdicts;

// For its allocator.
use raftlab_testing as _;
