//! The model checker for the Raft core: explores every reachable state of small clusters, and finds the shortest
//! execution that violates a property. The program `check` is its command line.
//!
//! Start with [`catalogue`], which lists what is explored.
//!
//! | module | subject |
//! |---|---|
//! | [`catalogue`] | the checks: small clusters, and what a search of them must show |
//! | [`one_server`] | the checks of a single server, under any input |
//! | [`main_checks`] | the searches behind the four rows of `check` |
//! | [`recount`] | one world, counted again by stateright's own checker |
//! | [`gallery`] | the rules of Raft that can be disabled, and what breaks without each of them |
//! | [`search`], [`walk`], [`mod@shrink`] | exhaustive search, random walks, and how to shorten what they find |
//! | [`execution`], [`trace`] | one execution, step by step, and the file that records it |
//! | [`browse`] | executions that a person chooses step by step |
//! | [`explain`], [`stream`] | a step in plain words, and an execution as the events that the viewer draws |

pub mod browse;
pub mod catalogue;
pub mod execution;
pub mod explain;
pub mod gallery;
pub mod main_checks;
pub mod one_server;
pub mod recount;
pub mod search;
pub mod shrink;
pub mod stream;
pub mod trace;
pub mod walk;
