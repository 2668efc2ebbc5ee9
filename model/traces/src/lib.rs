//! Executions of the Raft model: takes their steps, explains them, and reads and writes their files. This crate never
//! searches; `raftlab-search` does.
//!
//! Start with [`execution`].
//!
//! | module | subject |
//! |---|---|
//! | [`execution`], [`trace`] | one execution, step by step, and the file that records it |
//! | [`browse`] | executions that a person chooses step by step |
//! | [`explain`], [`stream`] | a step in plain words, and an execution as the events that the viewer draws |
//! | [`playable`] | the steps of an execution as real servers can take them |
//! | [`gallery`] | the rules of Raft that can be disabled, and what breaks without each of them |
//! | [`core_files`] | the files of the core that have changed since its last whole search |

pub mod browse;
pub mod core_files;
pub mod execution;
pub mod explain;
pub mod gallery;
pub mod playable;
pub mod stream;
pub mod trace;
