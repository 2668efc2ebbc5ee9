//! The files of a run, and what follows directly from them: who led when, and when each fault was in force.

pub mod clock;
pub mod disk_log;
pub mod fault_windows;
pub mod files;
pub mod fired;
pub mod measured;
pub mod narrator;
pub mod read;
pub mod roles;
pub mod seed;
