//! Runs on real processes of this machine: raftlab's own servers, etcd, or a server on hashicorp/raft. Also the
//! directory in which any run is saved.
//!
//! | module | contents |
//! |---|---|
//! | [`supervise`] | a run from its start to its report |
//! | [`processes`] | the [`Backend`](raftlab_runner::backend::Backend) on processes, and each system |
//! | [`control`] | the HTTP port through which other commands reach a run |
//! | [`show`] | the live page, the story of the demo, and its screen in the terminal |
//! | [`directory`] | the files of a run |
//! | [`tidy`] | what happens to them when the run has ended |
//! | [`limits`] | the memory and the disk space that a run may take |

pub mod clock;
pub mod control;
pub mod directory;
pub mod limits;
pub mod processes;
mod secret;
pub mod show;
pub mod supervise;
pub mod tidy;
