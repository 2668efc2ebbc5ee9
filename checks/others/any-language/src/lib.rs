//! Presents a Raft that runs in another process to the engine's [`Check`](raftlab_node::raft::Check). `raftlab-others node` is
//! the command, and `README.md` specifies what that process reads and writes.
//!
//! | modules | purpose |
//! |---|---|
//! | `protocol`, `process`, `program` | talk to the process, and remember its answers |
//! | `remote` | the process as a node of the engine |

mod process;
mod program;
mod protocol;
mod remote;

use std::time::Duration;

pub use self::remote::{Remote, check};

/// The program to check.
#[derive(Clone, Debug)]
pub struct Options {
    /// The program that runs a node, and its arguments.
    pub program: Vec<String>,
    /// Time within which the program must answer each request.
    pub answer_timeout: Duration,
}
