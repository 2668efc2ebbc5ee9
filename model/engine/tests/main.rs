//! The integration tests of the engine.

mod annotated;
mod complete;
#[cfg(feature = "distributed")]
mod distributed;
mod dropped;
mod equality;
mod limits;
mod liveness;
mod model_faults;
mod network_laws;
mod nodes;
mod plain;
mod protocols;
mod protocols_equal;
mod raft;
mod raft_terms;
mod random_systems;
mod spill;
mod support;
mod symmetry;
mod tables;
mod term_order;
mod verdicts;
mod wrong_engines;

// For its allocator.
use raftlab_testing as _;
