//! The model checker for the Raft core: explores every reachable state of small clusters, and finds a short
//! execution that violates a property. The program `check` is its command line.
//!
//! This crate decides what to search. [`raftlab_search`] and [`raftlab_guided`] do the searching, and [`raftlab_traces`]
//! explains the executions that they find. Start with [`catalogue`], which lists what is explored.
//!
//! | module | subject |
//! |---|---|
//! | [`catalogue`] | the checks: small clusters, and what a search of them must show |
//! | [`main_checks`] | the searches behind the four rows of `check` |
//! | [`second_opinion`] | the same four properties, checked by stateright's own checker |
//! | [`experiment`] | one world, searched without a rule and with it |
//! | [`samples`] | the random searches of `check`: short ones, and the whole one for a changed core |
//! | [`allowances`] | what a user can allow to be broken |
//! | [`walk`] | plain random walks, for tests |

pub mod allowances;
pub mod catalogue;
pub mod experiment;
pub mod main_checks;
pub mod samples;
pub mod second_opinion;
pub mod walk;
