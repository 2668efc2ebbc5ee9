//! The integration tests of `raftlab-judge`. More are in `slow.rs`.

mod forged;
mod fuzz;
mod linearizable;
mod recorded_driver;
mod shipped_settings;
