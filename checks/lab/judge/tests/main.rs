//! The integration tests of `raftlab-judge`.

mod fuzz;
mod journals;
mod linearizable;
mod recorded_driver;
mod shipped_settings;
