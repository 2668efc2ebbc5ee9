//! The integration tests of `raftlab-judge`.

mod fuzz;
mod journals;
mod linearizable;
mod quorums;
#[path = "../../../model/raft/tests/share.rs"]
mod share;
