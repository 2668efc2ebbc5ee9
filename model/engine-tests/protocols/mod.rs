//! Models for tests: new implementations of three examples that are published with stateright.
//!
//! Their behaviour is known, and their numbers of states were published or can be counted with stateright. Each
//! module has one function that returns a plain [`ActorModel`](stateright::actor::ActorModel) with its properties.
//! Use the model's own methods to enable message loss and crashes.
//!
//! | module | created by | state space | exercises |
//! |---|---|---|---|
//! | [`paxos`] | [`paxos::paxos`] | finite | a history, checked for linearizability |
//! | [`single_copy`] | [`single_copy::single_copy`] | finite | not linearizable with two servers |
//! | [`raft`] | [`raft::raft`] | infinite | timers, crashes, and a panic deep in the state space |
//!
//! # Comparing state counts
//!
//! Two tools only count the same number of states if both visit all of them:
//!
//! - stateright stops as soon as every property has a discovery. So each model has a property that always holds, on
//!   every network and with crashes.
//! - In stateright the initial state has depth 1. `target_max_depth(n)` counts states at depth `n`, but neither
//!   checks nor expands them. So `n` is the number of states on the longest path, one more than its steps. The limit
//!   is exact only with one thread.
//! - stateright's own hash merges different states. Use `support/complete.rs` to count them all.
//!
//! # Symmetry
//!
//! Only the servers of [`raft`] are interchangeable: they compare ids for nothing but equality. In [`paxos`], the order
//! of ids breaks ties. In both register models, a client chooses its servers by number.

pub mod paxos;
pub mod raft;
pub mod register;
pub mod single_copy;
