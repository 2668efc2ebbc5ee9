//! The integration tests of `raftlab-judge`.

mod fuzz;
mod journals;
mod linearizable;
mod recorded_driver;
#[path = "../../../model/raft/tests/share.rs"]
mod share;
#[path = "../../../impl/units/tests/wording/mod.rs"]
mod wording;
