//! The integration tests of `raftlab-judge`.

mod fuzz;
mod journals;
mod linearizable;
mod recorded_driver;
#[path = "../../../model/raft/tests/share.rs"]
mod share;
mod shipped_settings;
#[path = "../../../impl/units/tests/wording/mod.rs"]
mod wording;
