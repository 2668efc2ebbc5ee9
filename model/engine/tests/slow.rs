//! Tests that take long to build and to run: the engine against naive searches and stateright, and at its limits.

#[cfg(feature = "distributed")]
mod distributed;
mod equality;
mod limits;
mod model_faults;
mod random_systems;
mod spill;
mod support;
mod symmetry;
mod term_order;
mod verdicts;

// For its allocator.
use raftlab_testing as _;
