//! The integration tests of `raftlab-judge`.

mod fuzz;
mod journals;
mod linearizable;
#[path = "../../../model/raft/tests/share.rs"]
mod share;
#[path = "../../../impl/units/tests/wording/mod.rs"]
mod wording;
